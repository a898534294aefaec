"""The responses of one client connection, which are written in the order of their requests.

Each request reserves a slot when it is dispatched. Slots are filled in any order, and a response is written once all
earlier ones are. This module never reads from the connection, and never closes it.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Coroutine
from typing import Any, Final

from broker.quotas.client_quotas import ClientBuckets
from broker.requests.latencies import RequestLatencies
from broker.requests.registry import MergedRequest
from broker.requests.responses import DeferredResponse, Encoded
from cluster.net.payload_writer import PayloadWriter
from cluster.seams import Buffer, Payload, Task
from cluster.wire.schema import Response

#: How many bytes are written to the transport before checking whether it has paused.
_WRITE_STEP: Final = 1024 * 1024
#: Responses up to this total size are joined into one buffer, because the copy is cheaper than a vectored write.
_JOINED_SIZE_MAX: Final = 16 * 1024


class Slot:
    """The place in the response queue for one request, or for several that were merged."""

    __slots__ = (
        "_on_response",
        "api_key",
        "buckets",
        "buffers",
        "correlation_id",
        "deferred",
        "is_sliced",
        "merged",
        "requests",
        "size",
        "started_s",
        "unstarted",
        "version",
    )

    def __init__(
        self,
        on_response: "OnResponse",
        correlation_id: int,
        version: int,
        size: int,
        buckets: ClientBuckets | None,
        merged: MergedRequest | None,
    ) -> None:
        self._on_response = on_response
        self.correlation_id = correlation_id
        self.version = version
        #: The size of the request, plus that of the response once it is encoded.
        self.size = size
        #: The client's quotas; None if the cluster has none.
        self.buckets = buckets
        self.merged = merged
        self.requests = 1 if merged is None else merged.count
        #: Whether the request is served in slices, so that later requests wait for it.
        self.is_sliced = False
        #: The encoded response; None until it is ready. A deque if part of it is still in a file.
        self.buffers: list[Buffer] | deque[Payload] | None = None
        #: The pending response, which is cancelled if the connection closes first.
        self.deferred: DeferredResponse[Any] | Task | None = None
        #: The handler's coroutine, until its task has started it. Python logs one that is neither started nor closed.
        self.unstarted: Coroutine[Any, Any, Any] | None = None
        #: The API and the time of dispatch, if the latency is measured; otherwise `api_key` is -1.
        self.api_key = -1
        self.started_s = 0.0

    def deliver(self, response: Response | Encoded) -> None:
        """Take the handler's response."""
        self.deferred = None
        self._on_response(self, response)


OnResponse = Callable[[Slot, Response | Encoded], None]


class ResponseQueue:
    """The slots of the requests that are in flight, oldest first."""

    def __init__(self, latencies: RequestLatencies | None) -> None:
        self._latencies = latencies
        self._slots: deque[Slot] = deque()
        #: Created with the first response that sends records from a file.
        self._files: PayloadWriter | None = None
        #: Totals over the slots.
        self.size_bytes = 0
        self.requests = 0
        #: How many slots have no response yet, and the API key of the last request that was left without one.
        self.unanswered = 0
        self.unanswered_api_key = -1
        #: Whether the next request waits until every slot has its response.
        self.holds_next_request = False
        #: Whether the transport has paused writing. That can happen during `write_ready`.
        self.is_paused = False

    @property
    def is_empty(self) -> bool:
        return not self._slots

    def append(self, slot: Slot) -> None:
        self._slots.append(slot)
        self.size_bytes += slot.size
        self.requests += slot.requests
        self.unanswered += 1

    def fill(self, slot: Slot, buffers: list[Buffer]) -> None:
        """Store the encoded response of `slot`, which may be empty, and record the latency of its request."""
        self.unanswered -= 1
        if not self.unanswered:
            self.holds_next_request = False
        if len(buffers) == 1:
            slot.buffers, size = buffers, len(buffers[0])
        else:
            is_in_memory = all(isinstance(buffer, Buffer) for buffer in buffers)
            slot.buffers, size = buffers if is_in_memory else deque(buffers), sum(map(len, buffers))
        slot.size += size
        self.size_bytes += size
        latencies = self._latencies
        if latencies is not None and slot.api_key >= 0:
            latencies.by_api_key[slot.api_key].observe(latencies.now_s() - slot.started_s, slot.requests)

    def write_ready(self, transport: asyncio.Transport) -> None:
        """Write the responses at the head of the queue, until one is not ready or the transport pauses.

        Raises OSError if a file cannot be read. Part of its response may have been written by then.
        """
        slots = self._slots
        while slots and not self.is_paused:
            buffers = slots[0].buffers
            if buffers is None:
                return
            if isinstance(buffers, list):
                self._write_from_memory(transport)
                continue
            if self._files is None:
                self._files = PayloadWriter(transport)
            self._files.write(buffers)
            if buffers or transport.is_closing():
                return
            self._pop()

    def close(self) -> None:
        """Drop all slots, and cancel the responses that are pending."""
        slots, self._slots = self._slots, deque()
        self.size_bytes = self.requests = self.unanswered = 0
        for slot in slots:
            # Both kinds refer to their slot, and only the garbage collector would free that cycle.
            pending, slot.deferred = slot.deferred, None
            match pending:
                case None:
                    pass
                case DeferredResponse() as deferred:
                    deferred.abandon()
                case task:
                    task.cancel()
                    if slot.unstarted is not None:
                        slot.unstarted.close()
        if self._files is not None:
            self._files.close()
            self._files = None

    def _write_from_memory(self, transport: asyncio.Transport) -> None:
        """Write several responses with one call."""
        slots = self._slots
        batch: list[Buffer] = []
        size = 0
        while slots and size < _WRITE_STEP:
            buffers = slots[0].buffers
            if not isinstance(buffers, list):
                break
            self._pop()
            size += sum(map(len, buffers))
            batch += buffers
        if len(batch) == 1:
            transport.write(batch[0])
        elif size <= _JOINED_SIZE_MAX:
            transport.write(b"".join(batch))
        else:
            transport.writelines(batch)

    def _pop(self) -> None:
        slot = self._slots.popleft()
        self.size_bytes -= slot.size
        self.requests -= slot.requests
