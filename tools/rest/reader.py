"""A consumer whose records stay pending until a response with them has been sent.

A task polls all the time, so a member takes part in rebalances also while its caller sends no request. Partitions are
paused while many records are pending, which bounds the memory.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Collection, Sequence
from contextlib import suppress
from typing import Final

from client.consumer.consumer import Consumer
from client.consumer.record_reader import ConsumerRecord
from cluster.errors import KafkaError
from cluster.ids import TopicPartition

log = logging.getLogger(__name__)

_POLL_MS: Final = 1000
#: No more is polled once so many records or bytes are pending. One full batch of librdkafka is enough.
_RECORDS_MAX: Final = 10_000
_BYTES_MAX: Final = 3 * 2**18
_RETRY_S: Final = 0.2
#: How often a waiting request checks that its caller is still connected.
_CHECK_S: Final = 0.25
_CLOSE_MS: Final = 2000


def _size(record: ConsumerRecord) -> int:
    headers = sum(len(name) + len(data or b"") for name, data in record.headers) if record.headers else 0
    return len(record.key or b"") + len(record.value or b"") + headers


class Reader:
    """Takes over `consumer`."""

    def __init__(self, consumer: Consumer) -> None:
        self.consumer = consumer
        #: Ordered within each partition.
        self.pending: list[ConsumerRecord] = []
        #: The pending records of the response that is being sent.
        self._in_transit: Sequence[ConsumerRecord] = ()
        self.is_full = False
        self._error: Exception | None = None
        self._changed = asyncio.Event()
        self._task = asyncio.create_task(self._poll(), name="poll of the REST proxy")

    async def _poll(self) -> None:
        consumer = self.consumer
        while True:
            (consumer.pause if self.is_full else consumer.resume)(*consumer.assignment)
            try:
                records = await consumer.poll(_POLL_MS, max_records=_RECORDS_MAX)
            except Exception as error:
                self._error = error
                self._changed.set()
                await asyncio.sleep(_RETRY_S)
            else:
                if records:
                    self._set_pending(self.pending + records)
                self._error = None
                self._changed.set()

    def notify(self) -> None:
        """Let `wait_until` check its condition."""
        self._changed.set()

    async def wait_until(self, is_done: Callable[[], object], timeout_s: float) -> None:
        """Return when `is_done`, or after the timeout. Raises what keeps the consumer from reading."""
        loop = asyncio.get_running_loop()
        until_s = loop.time() + timeout_s
        while not is_done():
            if (error := self._error) is not None:
                self._error = None
                raise error
            if (remaining_s := until_s - loop.time()) <= 0:
                return
            self._changed.clear()
            with suppress(TimeoutError):
                async with asyncio.timeout(min(remaining_s, _CHECK_S)):
                    await self._changed.wait()

    async def send(self, records: Sequence[ConsumerRecord], sending: Awaitable[bool]) -> bool:
        """Await the response with these pending records, and return whether it has been sent."""
        self._in_transit = records
        try:
            if is_sent := await sending:
                self.on_sent(records)
            return is_sent
        finally:
            self._in_transit = ()

    def on_sent(self, records: Sequence[ConsumerRecord]) -> None:
        """Forget pending records. A rebalance may have dropped some of them meanwhile."""
        sent = set(map(id, records))
        self._keep(lambda record: id(record) not in sent)

    def forget(self, partitions: Collection[TopicPartition]) -> None:
        """Drop the pending records of partitions that have another position or owner now."""
        dropped = set(partitions)
        self._error = None
        self._keep(lambda record: (record.topic, record.partition) not in dropped)

    def _keep(self, is_kept: Callable[[ConsumerRecord], bool]) -> None:
        self._set_pending(list(filter(is_kept, self.pending)))
        self.consumer.wakeup()

    def _set_pending(self, records: list[ConsumerRecord]) -> None:
        self.pending = records
        self.is_full = len(records) >= _RECORDS_MAX or sum(map(_size, records)) >= _BYTES_MAX

    def positions(self, *, counts_in_transit: bool = False) -> dict[TopicPartition, int]:
        """Return for each assigned partition the first offset that has not been sent, where that is known."""
        sent = set(map(id, self._in_transit)) if counts_in_transit else set()
        unsent = (each for each in reversed(self.pending) if id(each) not in sent)
        positions = {partition: each.offset for partition, each in self.consumer.consumed().items()}
        return positions | {TopicPartition(each.topic, each.partition): each.offset for each in unsent}

    async def close(self) -> None:
        """Leave the group without a commit."""
        self._task.cancel()
        await asyncio.wait([self._task])
        try:
            await self.consumer.close(timeout_ms=_CLOSE_MS)
        except KafkaError as error:
            log.info("a consumer has not left its group: %s", error)
