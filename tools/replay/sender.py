"""Writes records with their entries in the ledger, so that a record that is refused holds no other back.

A refusal aborts the whole transaction, and readers of uncommitted records would then get its other records twice. So a
record has a transaction of its own unless its destination is known to take such records.
"""

import asyncio
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from client.consumer.record_reader import ConsumerRecord
from client.errors import AbortableError, ClientError
from client.producer.accumulator import record_size
from client.producer.closing import flush_quietly
from client.producer.delivery import RecordMetadata
from client.producer.producer import Producer
from cluster.errors import ErrorCode, KafkaError
from cluster.records.batch import HEADER_SIZE
from cluster.records.record import Headers
from tools.replay.ledger import Ledger, Sending

#: The errors with which a topic refuses a record, while the cluster works.
_REFUSALS: Final = (
    ErrorCode.MESSAGE_TOO_LARGE,
    ErrorCode.RECORD_LIST_TOO_LARGE,
    ErrorCode.INVALID_RECORD,
    ErrorCode.POLICY_VIOLATION,
    ErrorCode.TOPIC_AUTHORIZATION_FAILED,
)


@dataclass(slots=True)
class Outgoing:
    sending: Sending
    topic: str
    #: With None, the key decides.
    partition: int | None
    key: bytes | None
    value: bytes | None
    headers: Headers
    #: Other dead letters of the same record, which count as sent with it.
    twins: Sequence[Sending] = ()

    @property
    def sort(self) -> tuple[str, bool]:
        """A compacted topic refuses records without a key."""
        return self.topic, self.key is None

    @property
    def size_bytes(self) -> int:
        """At least the size of a batch that has only this record."""
        return HEADER_SIZE + record_size((self.key, self.value, 0, self.headers))


class _Refused(Exception):
    def __init__(self, error: KafkaError) -> None:
        self.error = error


class Sender:
    """`limits_bytes` has each topic's max.message.bytes, if that is known. Methods raise KafkaError."""

    def __init__(
        self,
        producer: Producer,
        ledger: Ledger,
        limits_bytes: Mapping[str, int],
        on_sent: Callable[[int, RecordMetadata], None],
        on_refused: Callable[[ConsumerRecord, str], None],
    ) -> None:
        self._producer, self._ledger, self._limits_bytes = producer, ledger, limits_bytes
        self._on_sent, self._on_refused = on_sent, on_refused
        #: For each sort of records, the size up to which they are known to be taken.
        self._taken_bytes: dict[tuple[str, bool], int] = {}
        self._denials: dict[str, KafkaError] = {}
        #: How many records were written in transactions that then failed, at most. A refused one does not count.
        self.aborted = 0

    def transactions(self, records: Sequence[Outgoing]) -> Iterator[list[Outgoing]]:
        """Split the records, in their order. Pass each part to `send` before taking the next."""
        together: list[Outgoing] = []
        for each in records:
            if each.size_bytes <= self._taken_bytes.get(each.sort, 0):
                together.append(each)
                continue
            yield from filter(None, (together, [each]))
            together = []
        if together:
            yield together

    async def send(self, records: Sequence[Outgoing]) -> list[Outgoing]:
        """Return the records that must be sent again, each alone."""
        first = records[0]
        error = self._denials.get(first.topic) if len(records) == 1 else None
        sendings = [each.sending for each in records] + [twin for each in records for twin in each.twins]
        error = error or await self._shielded(records, sendings)
        if error is None:
            known = (self._taken_bytes.get(first.sort, 0), self._limits_bytes.get(first.topic, 0), first.size_bytes)
            self._taken_bytes[first.sort] = max(known)
        elif len(records) > 1:
            self.aborted += len(records) - 1
            # The settings or the rights have changed.
            self._taken_bytes, self._limits_bytes = {}, {}
            return list(records)
        else:
            if error.code is ErrorCode.TOPIC_AUTHORIZATION_FAILED:
                self._denials[first.topic] = error
            self._on_refused(first.sending.record, str(error))
        return []

    async def note(self, sendings: Sequence[Sending]) -> None:
        """Write only the entries, for records that were sent before."""
        await self._shielded((), sendings)

    async def _shielded(self, records: Sequence[Outgoing], sendings: Sequence[Sending]) -> KafkaError | None:
        transaction = asyncio.ensure_future(self._commit(records, sendings))
        try:
            return await asyncio.shield(transaction)
        except asyncio.CancelledError:
            # After an abort, readers of uncommitted records would get these records from the next run again.
            await transaction
            raise

    async def _commit(self, records: Sequence[Outgoing], sendings: Sequence[Sending]) -> KafkaError | None:
        """Return the refusal that has aborted the transaction, if any."""
        try:
            async with self._producer.transaction():
                last = await self._write(records) if records else None
                entries = await self._ledger.add(self._producer, sendings)
        except _Refused as refused:
            return refused.error
        except KafkaError as error:
            self.aborted += len(records)
            if error.code in (ErrorCode.PRODUCER_FENCED, ErrorCode.INVALID_PRODUCER_EPOCH):
                problem = "another replay of this topic has begun, or a transaction took too long"
                advice = "run the replay again; it sends only what is left"
                raise ClientError(error.code, problem, subject=sendings[0].record.topic, advice=advice) from None
            raise _cause(error) from None
        self._ledger.apply(entries)
        if last is not None:
            self._on_sent(len(records), last)
        return None

    async def _write(self, records: Sequence[Outgoing]) -> RecordMetadata:
        try:
            return await _write(self._producer, records)
        except KafkaError as error:
            raise _Refused(error) if error.code in _REFUSALS else error from None


async def _write(producer: Producer, records: Sequence[Outgoing]) -> RecordMetadata:
    """Return the place of the last record. Raises KafkaError, and of several a refusal."""
    failed_before = producer.counters.failed
    try:
        # With the old timestamp, retention could delete a copy at once.
        deliveries = [
            await producer.send(it.topic, it.value, key=it.key, partition=it.partition, headers=it.headers)
            for it in records
        ]
    except KafkaError as error:
        raise _cause(error) from None
    await flush_quietly(producer)
    errors = []
    # Each delivery has its own error.
    if producer.counters.failed > failed_before or producer.counters.pending:
        for delivery in deliveries:
            try:
                await delivery
            except KafkaError as error:
                errors.append(_cause(error))
    if errors:
        raise next((each for each in errors if each.code in _REFUSALS), errors[0])
    return await deliveries[-1]


def _cause(error: KafkaError) -> KafkaError:
    return error.__cause__ if isinstance(error, AbortableError) and isinstance(error.__cause__, KafkaError) else error
