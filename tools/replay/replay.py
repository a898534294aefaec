"""Sends a selection of a topic's committed records to their origins or to another topic, each record once.

`survey` fixes the ends and makes a plan, and `send` reads the same offsets again. Each transaction holds some records
and their entries in the ledger. All runs for one topic have the same transactional id, so a new run ends an older one.
"""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Collection, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from client.admin.admin import Admin, ConfigResource, ResourceType
from client.config import CONSUMER_KEYS, PRODUCER_KEYS, Setting, consumer_config
from client.consumer.consumer import Consumer
from client.consumer.record_reader import ConsumerRecord
from client.errors import AbortableError, ClientError, failure
from client.network.client import Cluster
from client.network.metadata import TopicMetadata
from client.producer.producer import Producer
from client.wording import count
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from tools.positions import Beginning, Position
from tools.replay.dead_letters import DeadLetter, dead_letter_of
from tools.replay.ledger import REDRIVE_GROUP_PREFIX, Ledger, create_ledger
from tools.replay.originals import read_original
from tools.replay.plan import Kind, Plan
from tools.search.decoding import AUTOMATIC, Decodings, RecordDecoding
from tools.search.scan import Offsets, Scan, bounds, open_transaction_notes
from tools.search.selection import Selection

TRANSACTIONAL_ID_PREFIX: Final = "blumfeld-replay."
RECORDS_PER_TRANSACTION = 500
_BYTES_PER_TRANSACTION: Final = 16 * 2**20
_TRANSACTION_TIMEOUT_MS: Final = 60_000
#: The transaction of a killed replay of another topic holds the ledger back until the coordinator aborts it.
_LEDGER_TIMEOUT_MS: Final = _TRANSACTION_TIMEOUT_MS + 30_000
_READ_TIMEOUT_MS: Final = 30_000
_REDRIVES_MAX: Final = 1000
_READING: Final[dict[str, Setting]] = {
    "allow.auto.create.topics": False,
    "auto.offset.reset": "earliest",
    "fetch.max.bytes": 4 * 2**20,
    # A fetch at the end of a partition delays the next one on its connection by this time.
    "fetch.max.wait.ms": 10,
    "isolation.level": "read_committed",
}
_WRITING: Final[dict[str, Setting]] = {
    "acks": "all",
    "enable.idempotence": True,
    "max.request.size": 100 * 2**20,
    "max.block.ms": 20_000,
    "transaction.timeout.ms": _TRANSACTION_TIMEOUT_MS,
}

#: Returns the new value of each record.
Edit = Callable[[Sequence[ConsumerRecord]], Awaitable[Sequence[bytes | None]]]


@dataclass(frozen=True, slots=True, kw_only=True)
class Choice:
    """Which records of `topic` are sent. Without `to`, each goes to the origin that its headers name."""

    topic: str
    to: str | None = None
    #: Empty for all.
    partitions: Collection[int] = ()
    start: Position = field(default_factory=Beginning)
    until: Position | None = None
    #: The ends of an earlier survey, by partition. Records that arrived since were not previewed.
    ends: Mapping[int, int] | None = None
    wanted: Selection = field(default_factory=Selection)
    decodings: Decodings = AUTOMATIC
    #: Parts of a dead letter's error, or of its pattern. The error must have all of them.
    errors: Sequence[str] = ()
    origin: str | None = None
    #: None for all.
    kinds: Collection[Kind] | None = None


class _Item(NamedTuple):
    record: ConsumerRecord
    #: None if the record is copied as it is.
    letter: DeadLetter | None
    kind: Kind
    is_sent: bool


@asynccontextmanager
async def open_replay(
    config: Mapping[str, Setting], decoding: RecordDecoding, choice: Choice
) -> AsyncIterator["Replay"]:
    """`config` may have the settings of consumers and of producers. Raises KafkaError and ConfigError."""
    own = {name: it for name, it in config.items() if name not in ("group.id", "group.instance.id", "transactional.id")}
    writing = {name: it for name, it in own.items() if name in PRODUCER_KEYS or name not in CONSUMER_KEYS} | _WRITING
    reading = {name: it for name, it in own.items() if name in CONSUMER_KEYS or name not in PRODUCER_KEYS} | _READING
    # A share group reads uncommitted records too, and one fetch for an original needs only one batch.
    originals = reading | {"isolation.level": "read_uncommitted", "max.partition.fetch.bytes": 1}
    cluster = Cluster(consumer_config(reading))
    async with AsyncExitStack() as stack:
        stack.push_async_callback(cluster.close)
        await cluster.open(cluster.deadline().remaining_ms())
        admin = Admin(cluster=cluster)
        topics = {each.name: each for each in await admin.list_topics(internal=True)}
        for name in filter(None, (choice.topic, choice.to)):
            if isinstance(described := (await admin.describe_topics([name]))[name], KafkaError):
                raise described
            topics[name] = described
        consumer = await stack.enter_async_context(Consumer(reading, cluster=cluster))
        reader = await stack.enter_async_context(Consumer(originals))
        yield Replay(admin, consumer, reader, writing, decoding, choice, topics)


class Replay:
    """Iterate over `survey`, and then over `send`. Both pause often, outside of transactions, and raise KafkaError."""

    def __init__(
        self,
        admin: Admin,
        consumer: Consumer,
        originals: Consumer,
        writing: Mapping[str, Setting],
        decoding: RecordDecoding,
        choice: Choice,
        topics: Mapping[str, TopicMetadata],
    ) -> None:
        self._admin, self._consumer, self._originals, self._writing = admin, consumer, originals, writing
        self._decoding, self._choice, self._topics = decoding, choice, topics
        self.source = topics[choice.topic]
        self.plan = Plan(choice.topic, topics)
        self._starts: Offsets = {}
        self.ends: Offsets = {}
        #: The present or the last scan of the source.
        self.scan: Scan | None = None
        #: What the filters noted in the survey.
        self.notes: list[str] = []
        self._missing_paths: list[str] = []
        self.sent = 0
        #: The dead letters without a copy whose records no longer exist.
        self.gone = 0
        self._redriven: dict[str, Offsets] = {}

    async def survey(self) -> AsyncGenerator[None, None]:
        choice = self._choice
        for number in set(choice.partitions) - set(self.source.partitions):
            reason = f"the topic has {count(len(self.source.partitions), 'partition')}, numbered from 0"
            raise failure(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, f"{choice.topic}/{number}", reason)
        partitions = [TopicPartition(choice.topic, each) for each in choice.partitions or self.source.partitions]
        self._starts, self.ends = await bounds(self._consumer, partitions, choice.start, choice.until)
        if choice.ends is not None:
            self.ends = {key: min(end, choice.ends.get(key.partition, 0)) for key, end in self.ends.items()}
        ledger = self._new_ledger()
        async for _ in ledger.load(self._admin, self._consumer, _READ_TIMEOUT_MS, waits=False):
            yield
        async for items in self._read(ledger):
            for item in items:
                self.plan.add(item.record, item.kind, is_sent=item.is_sent)
            yield
        self._missing_paths = choice.wanted.missing_paths()
        self.notes = choice.wanted.notes() + choice.wanted.undecoded_notes() + await self._compaction_notes()
        if (choice.errors or choice.origin is not None) and not self.plan.groups:
            self.notes.append("no dead letter has this error and origin -> omit --error and --origin to see the groups")
        self.notes += await open_transaction_notes(self._admin, self._consumer, self.ends)

    async def samples(self, limit: int) -> list[ConsumerRecord]:
        """Return the first record that waits in each of some groups, as `send` would pass it to its `edit`."""
        found = []
        for number, offset in [each.first for each in self.plan.groups if each.first and not each.obstacle][:limit]:
            key = TopicPartition(self._choice.topic, number)
            async for records in Scan(self._consumer, {key: offset}, {key: offset + 1}).batches(_READ_TIMEOUT_MS):
                found += [
                    await self._content(each, None if self._choice.to else dead_letter_of(each)) for each in records
                ]
        return list(filter(None, found))

    async def send(self, edit: Edit | None = None) -> AsyncGenerator[None, None]:
        """Send what waits and has no obstacle."""
        if self._missing_paths:
            problem = f"no record had {self._missing_paths[0]}, so nothing is sent"
            raise ClientError(ErrorCode.INVALID_REQUEST, problem, advice="check the spelling, or omit that filter")
        if not self.plan.sendable:
            return
        await create_ledger(self._admin)
        transactional_id = TRANSACTIONAL_ID_PREFIX + self._choice.topic
        async with Producer({**self._writing, "transactional.id": transactional_id}) as producer:
            # This ends any other run and its transaction. Only then is the ledger final.
            await producer.begin()
            await producer.abort()
            ledger = self._new_ledger()
            async for _ in ledger.load(self._admin, self._consumer, _LEDGER_TIMEOUT_MS, waits=True):
                yield
            async for items in self._read(ledger):
                waiting = [each for each in items if not each.is_sent and not self.plan.obstacle(each.kind.destination)]
                batch: list[tuple[_Item, ConsumerRecord]] = []
                size_bytes = 0
                for item in waiting:
                    if (content := await self._content(item.record, item.letter)) is None:
                        self.gone += 1
                    else:
                        batch.append((item, content))
                        size_bytes += len(content.value or b"")
                    is_full = len(batch) == RECORDS_PER_TRANSACTION or size_bytes >= _BYTES_PER_TRANSACTION
                    if batch and (is_full or item is waiting[-1]):
                        await self._send_batch(producer, ledger, batch, edit)
                        batch, size_bytes = [], 0
                        yield
                    elif content is not item.record:
                        yield
                yield
        # A commit returns before its markers are written, and the next preview should count these records as sent.
        async for _ in ledger.load(self._admin, self._consumer, _LEDGER_TIMEOUT_MS, waits=True):
            yield

    def _new_ledger(self) -> Ledger:
        return Ledger(self.source, None if self._choice.to is None else self._topics[self._choice.to])

    async def _read(self, ledger: Ledger) -> AsyncIterator[list[_Item]]:
        choice = self._choice
        self.scan = Scan(self._consumer, self._starts, self.ends)
        async for records in self.scan.batches(_READ_TIMEOUT_MS):
            if not choice.wanted.is_empty:
                records = [
                    each.record for each in await self._decoding.select(records, choice.wanted, choice.decodings)
                ]
            # The offsets of a new topic with the same name are other records.
            if (await self._consumer.partitions_for(choice.topic)).topic_id != self.source.topic_id:
                raise failure(ErrorCode.UNKNOWN_TOPIC_ID, choice.topic, "the topic was deleted and created again")
            items = []
            for record in records:
                letter = dead_letter_of(record)
                origin, error, pattern = (
                    (letter.origin.topic, letter.error, letter.error_pattern) if letter else ("",) * 3
                )
                kind = Kind(choice.to or origin, pattern)
                if (
                    choice.origin in (None, origin)
                    and all(part in error or part in pattern for part in choice.errors)
                    and (choice.kinds is None or kind in choice.kinds)
                ):
                    letter = None if choice.to else letter
                    items.append(
                        _Item(record, letter, kind, ledger.has(record) or await self._is_redriven(record, letter))
                    )
            yield items

    async def _is_redriven(self, record: ConsumerRecord, letter: DeadLetter | None) -> bool:
        if letter is None or not (group := letter.share_group):
            return False
        if group not in self._redriven:
            if len(self._redriven) == _REDRIVES_MAX:
                self._redriven.clear()
            self._redriven[group] = {}
            try:
                committed = await self._admin.list_group_offsets(REDRIVE_GROUP_PREFIX + group)
                self._redriven[group] = {key: each.offset for key, each in committed.items()}
            except KafkaError as error:
                if error.code not in (ErrorCode.GROUP_AUTHORIZATION_FAILED, ErrorCode.GROUP_ID_NOT_FOUND):
                    raise
        return record.offset < self._redriven[group].get(TopicPartition(record.topic, record.partition), 0)

    async def _compaction_notes(self) -> list[str]:
        names = sorted({each.kind.destination for each in self.plan.groups if each.waiting and not each.obstacle})
        resources = [ConfigResource(ResourceType.TOPIC, name) for name in names]
        notes, effect = [], "the copies replace any newer values of their keys"
        for resource, entries in (await self._admin.describe_configs(resources, names=("cleanup.policy",))).items():
            if isinstance(entries, KafkaError):
                notes.append(f"the settings of {resource.name} cannot be read; if that topic is compacted, {effect}")
            elif any("compact" in (each.value or "") for each in entries):
                notes.append(f"{resource.name} is compacted, so {effect}")
        return notes

    async def _content(self, record: ConsumerRecord, letter: DeadLetter | None) -> ConsumerRecord | None:
        """Return the record whose key and value are sent, or None if that no longer exists."""
        if letter is None or not letter.lacks_copy(record):
            return record
        return await read_original(self._originals, letter.origin, letter.offset, record.timestamp, _READ_TIMEOUT_MS)

    async def _send_batch(
        self, producer: Producer, ledger: Ledger, batch: list[tuple[_Item, ConsumerRecord]], edit: Edit | None
    ) -> None:
        if edit is not None:
            values = await edit([content for _, content in batch])
            batch = [(item, it._replace(value=value)) for (item, it), value in zip(batch, values, strict=True)]
        transaction = asyncio.ensure_future(self._commit(producer, ledger, batch))
        try:
            await asyncio.shield(transaction)
        except asyncio.CancelledError:
            # After an abort, readers of uncommitted records would get these records from the next run again.
            await transaction
            raise

    async def _commit(self, producer: Producer, ledger: Ledger, batch: list[tuple[_Item, ConsumerRecord]]) -> None:
        try:
            async with producer.transaction():
                for (record, letter, kind, _), content in batch:
                    partition = self._partition(record, letter, self._topics[kind.destination])
                    headers = content.headers if letter is None else letter.own_headers(content)
                    # With the old timestamp, retention could delete the copy at once.
                    await producer.send(
                        kind.destination, content.value, key=content.key, partition=partition, headers=headers
                    )
                await ledger.add(producer, (item.record for item, _ in batch))
        except KafkaError as error:
            if error.code in (ErrorCode.PRODUCER_FENCED, ErrorCode.INVALID_PRODUCER_EPOCH):
                problem = "another replay of this topic has begun, or a transaction took too long"
                advice = "run the replay again; it sends only what is left"
                raise ClientError(error.code, problem, subject=self._choice.topic, advice=advice) from None
            if isinstance(error, AbortableError) and isinstance(error.__cause__, KafkaError):
                raise error.__cause__ from None
            raise
        self.sent += len(batch)

    def _partition(self, record: ConsumerRecord, letter: DeadLetter | None, destination: TopicMetadata) -> int | None:
        """Keep the partition where possible, as clients hash keys differently. With None, the key decides."""
        if letter is not None:
            return letter.origin.partition if letter.origin.partition in destination.partitions else None
        is_alike = len(destination.partitions) == len(self.source.partitions)
        # The partition of a dead letter says nothing about its key.
        return record.partition if is_alike and dead_letter_of(record) is None else None
