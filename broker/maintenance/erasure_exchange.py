"""Saves this broker's `Erasures`, serves them to the other brokers, and reads theirs while that matters."""

import asyncio
import logging
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Final

from google.protobuf.message import DecodeError

from broker.log.catalog.catalog import Catalog
from broker.log.deletion.erasures import FILE, FILE_BYTES_MAX, Erasure, parse_erasures, render_erasures
from broker.log.files import FileCache
from cluster.ids import TopicIdPartition, Uuid
from cluster.metadata.image import BrokerImage, MetadataImage
from cluster.rpc.broker_pb2 import ReadErasuresRequest, ReadErasuresResponse
from cluster.seams import Clock, Disk, Net, Unavailable
from cluster.storage import FULL, read_optional_file, replace_file
from cluster.tasks.wakeup import Wakeup

log = logging.getLogger(__name__)

READ_ERASURES: Final = "blumfeld.broker.Broker/ReadErasures"
INTERVAL_MS: Final = 1000
TIMEOUT_MS: Final = 2000
#: The pause between two rounds of calls, and between two writes of the file unless a request waits.
PAUSE_MS: Final = 100


class ErasureExchange:
    """The constructor blocks."""

    def __init__(
        self,
        *,
        broker_id: int,
        files: FileCache,
        catalog: Catalog,
        net: Net,
        clock: Clock,
        image: Callable[[], MetadataImage],
    ) -> None:
        self._broker_id = broker_id
        self._disk = files.disk
        self._catalog = catalog
        self._segments = files.deleted_segments
        self._erasures = erasures = files.deleted_segments.erasures
        self._net = net
        self._clock = clock
        self._image = image
        #: For each other broker, the process that has responded last, and its sequence number.
        self._read: dict[int, tuple[Uuid, int]] = {}
        for key, offset in parse_erasures(read_optional_file(self._disk, FILE, FILE_BYTES_MAX) or b""):
            erasures.add(key, offset)
        self._changed, self._reading_due, self._awaited = Wakeup(), Wakeup(), Wakeup()
        #: The sequence number of the erasures that the file has.
        self._saved_sequence = erasures.sequence
        #: The number of requests that have waited for a write, and how many of them a write has served.
        self._request_count = self._served_count = 0
        self._waiters: list[Wakeup] = []
        net.serve_call(READ_ERASURES, self._serve)

    def save_soon(self) -> None:
        self._changed.set()

    async def save(self) -> None:
        failure = None
        while True:
            if failure is None:
                await self._changed.wait()
            request_count = self._request_count
            try:
                await self._write(with_catalog=request_count > self._served_count)
                failure = None
            except OSError as error:
                log.log(logging.DEBUG if failure else logging.WARNING, "%s is not written yet: %s", FILE, error)
                failure = error
            if failure is None or failure.errno in FULL:
                self._served_count = request_count
                for waiter in self._waiters:
                    waiter.set()
            await self._awaited.wait_at_most(self._clock, PAUSE_MS if failure is None else INTERVAL_MS)

    async def _write(self, *, with_catalog: bool) -> None:
        if (sequence := self._erasures.sequence) > self._saved_sequence:
            await self._disk.start(partial(_save, self._disk, self._erasures.after(0))).wait()
            self._saved_sequence = sequence
        if with_catalog:
            await self._catalog.commit().wait()

    async def wait_until_saved(self, timeout_ms: int) -> bool:
        """Return whether the present erasures, and the logs' start offsets in the catalog, were stored in time.

        On a full disk they count as stored, because that disk needs deletions.
        """
        self._request_count += 1
        number, deadline_ms, waiter = self._request_count, self._clock.now_ms() + timeout_ms, Wakeup()
        self._changed.set()
        self._awaited.set()
        self._waiters.append(waiter)
        try:
            while self._served_count < number and (left_ms := deadline_ms - self._clock.now_ms()) > 0:
                await waiter.wait_at_most(self._clock, left_ms)
        finally:
            self._waiters.remove(waiter)
        return self._served_count >= number

    async def read_others(self) -> None:
        while True:
            await self._reading_due.wait_at_most(self._clock, INTERVAL_MS)
            if self._segments.size_bytes or self._segments.new_paths or self._erasures.may_be_outdated:
                self._erasures.may_be_outdated = False
                others = [each for each in self._image().brokers.values() if each.broker_id != self._broker_id]
                await asyncio.gather(*(self._ask(each) for each in others if not each.fenced))
                await self._clock.sleep_ms(PAUSE_MS)

    def read_soon(self) -> None:
        self._erasures.may_be_outdated = True
        self._reading_due.set()

    async def _ask(self, broker: BrokerImage) -> None:
        incarnation_id, sequence = self._read.get(broker.broker_id, (None, 0))
        request = ReadErasuresRequest(after_sequence=sequence if incarnation_id == broker.incarnation_id else 0)
        with suppress(Unavailable, DecodeError):
            encoded = await self._net.call(
                broker.node_endpoint, READ_ERASURES, request.SerializeToString(), TIMEOUT_MS, receiver=broker.name
            )
            response = ReadErasuresResponse.FromString(encoded)
            for each in response.erasures:
                if len(each.topic_id) == 16:
                    self._segments.add_erasure(TopicIdPartition(Uuid(each.topic_id), each.partition), each.offset)
            self._read[broker.broker_id] = broker.incarnation_id, response.sequence

    async def _serve(self, caller: str, encoded: bytes) -> bytes:
        response = ReadErasuresResponse(sequence=self._erasures.sequence)
        for key, offset in self._erasures.after(ReadErasuresRequest.FromString(encoded).after_sequence):
            response.erasures.add(topic_id=key.topic_id, partition=key.partition, offset=offset)
        return response.SerializeToString()


def _save(disk: Disk, erasures: list[Erasure]) -> None:
    replace_file(disk, FILE, render_erasures(erasures))
