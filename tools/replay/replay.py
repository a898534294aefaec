"""Sends a selection of a topic's committed records to their origins or to another topic, each record once.

`survey` fixes the ends and makes a plan, and `send` reads the same offsets again. Each transaction holds some records
and their entries in the ledger. All runs for one topic have the same transactional id, so a new run ends an older one.
`replay`, `group redrive` and the console all send through this module.
"""

from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Collection, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from client.admin.admin import Admin, ConfigResource, ResourceType
from client.config import CONSUMER_KEYS, PRODUCER_KEYS, Setting, consumer_config
from client.consumer.consumer import Consumer
from client.consumer.record_reader import ConsumerRecord
from client.errors import ClientError, failure
from client.network.client import Cluster
from client.network.metadata import TopicMetadata
from client.producer.delivery import RecordMetadata
from client.producer.producer import Producer
from client.wording import count
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from tools.positions import Beginning, Position
from tools.replay.dead_letters import DeadLetter, dead_letter_of
from tools.replay.ledger import REDRIVE_GROUP_PREFIX, Ledger, Sending, State, create_ledger
from tools.replay.originals import NoOriginal, with_original
from tools.replay.plan import Kind, Plan
from tools.replay.sender import Outgoing, Sender
from tools.search.decoding import AUTOMATIC, Decodings, RecordDecoding
from tools.search.scan import Offsets, Scan, bounds, open_transaction_notes
from tools.search.selection import Selection
from tools.search.time_range import TimeRange

TRANSACTIONAL_ID_PREFIX: Final = "blumfeld-replay."
RECORDS_PER_TRANSACTION = 500
_BYTES_PER_TRANSACTION: Final = 16 * 2**20
_TRANSACTION_TIMEOUT_MS: Final = 60_000
#: The transaction of a killed replay of another topic holds the ledger back until the coordinator aborts it.
_LEDGER_TIMEOUT_MS: Final = _TRANSACTION_TIMEOUT_MS + 30_000
_READ_TIMEOUT_MS: Final = 30_000
_REDRIVES_MAX: Final = 1000
_NAMED_MAX: Final = 20
_ORIGINALS_PER_STEP: Final = 100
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
    share_group: str | None = None
    #: Whether records of open and aborted transactions are sent too.
    uncommitted: bool = False
    #: Whether records that were sent before are sent too.
    repeats: bool = False


class _Item(NamedTuple):
    sending: Sending
    letter: DeadLetter | None
    kind: Kind
    state: State


class _Readers(NamedTuple):
    source: Consumer
    ledger: Consumer
    originals: Consumer


@asynccontextmanager
async def open_replay(
    config: Mapping[str, Setting], decoding: RecordDecoding, choice: Choice
) -> AsyncIterator["Replay"]:
    """`config` may have the settings of consumers and of producers. Raises KafkaError and ConfigError."""
    own = {name: it for name, it in config.items() if name not in ("group.id", "group.instance.id", "transactional.id")}
    writing = {name: it for name, it in own.items() if name in PRODUCER_KEYS or name not in CONSUMER_KEYS} | _WRITING
    reading = {name: it for name, it in own.items() if name in CONSUMER_KEYS or name not in PRODUCER_KEYS} | _READING
    # A share group reads uncommitted records too, and one fetch for an original needs only one batch.
    uncommitted = reading | {"isolation.level": "read_uncommitted"}
    originals = uncommitted | {"max.partition.fetch.bytes": 1}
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
        source = ledger = await stack.enter_async_context(Consumer(reading, cluster=cluster))
        if choice.uncommitted:
            source = await stack.enter_async_context(Consumer(uncommitted, cluster=cluster))
        readers = _Readers(source, ledger, await stack.enter_async_context(Consumer(originals)))
        yield Replay(admin, readers, cluster.metadata.cluster_id, writing, decoding, choice, topics)


class Replay:
    """Iterate over `survey`, and then over `send`. Both pause often, outside of transactions, and raise KafkaError."""

    def __init__(
        self,
        admin: Admin,
        readers: _Readers,
        cluster_id: str | None,
        writing: Mapping[str, Setting],
        decoding: RecordDecoding,
        choice: Choice,
        topics: Mapping[str, TopicMetadata],
    ) -> None:
        self._admin, self._readers, self._cluster_id, self._writing = admin, readers, cluster_id, writing
        self._decoding, self._choice, self._topics = decoding, choice, topics
        self.source = topics[choice.topic]
        self.plan = Plan(choice.topic, topics)
        self._starts: Offsets = {}
        self.ends: Offsets = {}
        self._times: TimeRange | None = None
        #: The present or the last scan of the source.
        self.scan: Scan | None = None
        #: What could make the survey misleading.
        self.notes: list[str] = []
        self._missing_paths: list[str] = []
        self._limits_bytes: dict[str, int] = {}
        self._redriven: dict[str, Offsets] = {}
        self._offsets_noted = self._unfiltered = 0
        self.sent = 0
        self.last_written: RecordMetadata | None = None
        #: The records that `send` had to leave out, and that still wait.
        self.unsent = 0
        #: Those of them that are dead letters without a copy, and whose originals no longer exist.
        self.gone = 0
        self._named: list[str] = []
        self._sender: Sender | None = None

    @property
    def problems(self) -> list[str]:
        """What went wrong in `send`. The first records that it left out are named."""
        problems = list(self._named)
        if others := self.unsent - len(problems):
            problems.append(f"{count(others, 'more record')} could not be sent")
        if self._sender is not None and self._sender.aborted:
            records = count(self._sender.aborted, "record")
            problems.append(
                f"a refusal aborted a transaction, so readers of uncommitted records may get {records} twice"
            )
        return problems

    async def survey(self) -> AsyncGenerator[None, None]:
        choice, consumer = self._choice, self._readers.source
        for number in set(choice.partitions) - set(self.source.partitions):
            reason = f"the topic has {count(len(self.source.partitions), 'partition')}, numbered from 0"
            raise failure(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, f"{choice.topic}/{number}", reason)
        partitions = [TopicPartition(choice.topic, each) for each in choice.partitions or self.source.partitions]
        self._starts, self.ends, self._times = await bounds(consumer, partitions, choice.start, choice.until)
        if choice.ends is not None:
            self.ends = {key: min(end, choice.ends.get(key.partition, 0)) for key, end in self.ends.items()}
        ledger = Ledger(self.source)
        async for _ in ledger.load(self._admin, self._readers.ledger, _READ_TIMEOUT_MS, waits=False):
            yield
        async for items in self._read(ledger):
            for item in items:
                self.plan.add(item.sending.record, item.kind, is_sent=item.state is not State.WAITING)
                self._offsets_noted += item.state is State.OFFSET_NOTED
            yield
        self._missing_paths = choice.wanted.missing_paths()
        self.notes = self._selection_notes() + await self._inspect_destinations()
        self.notes += await ledger.notes(self._admin) if self.plan.sendable else []
        self.notes += await open_transaction_notes(self._admin, consumer, self.ends)

    async def samples(self, limit: int) -> list[ConsumerRecord]:
        """Return the first record that waits in each of some groups, as `send` would pass it to its `edit`."""
        found = []
        for number, offset in [each.first for each in self.plan.groups if each.first and not each.obstacle][:limit]:
            key = TopicPartition(self._choice.topic, number)
            scan = Scan(self._readers.source, {key: offset}, {key: offset + 1})
            for record in [record async for records in scan.batches(_READ_TIMEOUT_MS) for record in records]:
                with suppress(NoOriginal):
                    found.append(await self.complete(record))
        return found

    async def complete(self, record: ConsumerRecord) -> ConsumerRecord:
        """Give a dead letter without a copy the content of its original. Raises NoOriginal."""
        is_bare = record.key is None and record.value is None
        if not is_bare or (letter := dead_letter_of(record)) is None or not letter.lacks_copy(record):
            return record
        return await with_original(self._readers.originals, record, letter, self._cluster_id, _READ_TIMEOUT_MS)

    async def send(self, edit: Edit | None = None) -> AsyncGenerator[None, None]:
        """Send what waits and has no obstacle."""
        if self._missing_paths:
            problem = f"no record had {self._missing_paths[0]}, so nothing is sent"
            raise ClientError(ErrorCode.INVALID_REQUEST, problem, advice="check the spelling, or omit that filter")
        if not self.plan.sendable and not self._offsets_noted:
            return
        await create_ledger(self._admin)
        transactional_id = TRANSACTIONAL_ID_PREFIX + self._choice.topic
        async with Producer({**self._writing, "transactional.id": transactional_id}) as producer:
            # This ends any other run and its transaction. Only then is the ledger final.
            await producer.begin()
            await producer.abort()
            ledger = Ledger(self.source)
            async for _ in ledger.load(self._admin, self._readers.ledger, _LEDGER_TIMEOUT_MS, waits=True):
                yield
            self._sender = sender = Sender(producer, ledger, self._limits_bytes, self._on_sent, self._leave_out)
            async for items in self._read(ledger):
                # A group's offsets expire, and without an epoch an entry would also hide later records.
                if noted := [each.sending for each in items if each.state is State.OFFSET_NOTED]:
                    await sender.note(noted)
                async for batch in self._batches(items, edit):
                    for records in sender.transactions(batch):
                        for each in await sender.send(records):
                            await sender.send([each])
                            yield
                        yield
                    yield
                yield
        # A commit returns before its markers are written, and the next preview should count these records as sent.
        async for _ in ledger.load(self._admin, self._readers.ledger, _LEDGER_TIMEOUT_MS, waits=True):
            yield

    async def rehearse(self) -> AsyncGenerator[None, None]:
        """In place of `send`, count as `sent` what waits and, if it has no copy, still has its original."""
        ledger = Ledger(self.source)
        async for _ in ledger.load(self._admin, self._readers.ledger, _READ_TIMEOUT_MS, waits=False):
            yield
        async for items in self._read(ledger):
            async for batch in self._batches(items, None):
                self.sent += len(batch)
                yield
            yield

    async def _read(self, ledger: Ledger) -> AsyncIterator[list[_Item]]:
        choice = self._choice
        self.scan = Scan(self._readers.source, self._starts, self.ends, self._times)
        async for polled in self.scan.batches(_READ_TIMEOUT_MS):
            # The offsets of a new topic with the same name are other records.
            if (await self._readers.source.partitions_for(choice.topic)).topic_id != self.source.topic_id:
                raise failure(ErrorCode.UNKNOWN_TOPIC_ID, choice.topic, "the topic was deleted and created again")
            async for records in self._matches(polled):
                items = []
                for record in records:
                    letter = dead_letter_of(record)
                    origin = letter.origin.topic if letter else ""
                    kind = Kind(choice.to or origin, letter.error_pattern if letter else "")
                    if (
                        choice.origin in (None, origin)
                        and all(letter.has_error(part) if letter else not part for part in choice.errors)
                        and choice.share_group in (None, letter and letter.share_group)
                        and (choice.kinds is None or kind in choice.kinds)
                    ):
                        is_return = letter is not None and kind.destination == origin
                        sending = Sending(record, self._topics.get(kind.destination), is_return)
                        state = ledger.state(sending, is_redriven=is_return and await self._is_redriven(record, letter))
                        items.append(_Item(sending, letter, kind, State.WAITING if choice.repeats else state))
                yield items

    async def _matches(self, records: list[ConsumerRecord]) -> AsyncIterator[list[ConsumerRecord]]:
        """Yield the matches in parts, as the filters need the originals of dead letters without a copy."""
        wanted, decodings = self._choice.wanted, self._choice.decodings
        if wanted.is_empty or not records:
            yield records
            return
        part, originals, size_bytes = [], 0, 0
        for record in records:
            completed = record
            if record.key is None and record.value is None:
                try:
                    completed = await self.complete(record)
                except NoOriginal:
                    self._unfiltered += 1
                originals, size_bytes = originals + 1, size_bytes + len(completed.value or b"")
            part.append(completed)
            if record is records[-1] or originals == _ORIGINALS_PER_STEP or size_bytes >= _BYTES_PER_TRANSACTION:
                yield [each.record for each in await self._decoding.select(part, wanted, decodings)]
                part, originals, size_bytes = [], 0, 0

    async def _batches(self, items: Sequence[_Item], edit: Edit | None) -> AsyncIterator[list[Outgoing]]:
        """Yield what waits, at most a transaction at a time, and an empty list after each read of an original."""
        items = [it for it in items if it.state is State.WAITING and not self.plan.obstacle(it.kind.destination)]
        batch: list[tuple[_Item, ConsumerRecord]] = []
        size_bytes = 0
        for item in items:
            content = None
            try:
                batch.append((item, content := await self.complete(item.sending.record)))
                size_bytes += len(content.value or b"")
            except NoOriginal as error:
                self.gone += error.is_gone
                self._leave_out(item.sending.record, str(error))
            is_full = len(batch) == RECORDS_PER_TRANSACTION or size_bytes >= _BYTES_PER_TRANSACTION
            if batch and (is_full or item is items[-1]):
                contents = [content for _, content in batch]
                values = [each.value for each in contents] if edit is None else await edit(contents)
                yield [self._outgoing(*pair, value) for pair, value in zip(batch, values, strict=True)]
                batch, size_bytes = [], 0
            elif content is not item.sending.record:
                yield []

    def _outgoing(self, item: _Item, content: ConsumerRecord, value: bytes | None) -> Outgoing:
        """Keep the partition where possible, as clients hash keys differently."""
        letter, destination = item.letter, self._topics[item.kind.destination]
        partition, headers = None, content.headers
        if letter is None:
            partition = content.partition if len(destination.partitions) == len(self.source.partitions) else None
        elif item.sending.is_return:
            partition = letter.origin.partition if letter.origin.partition in destination.partitions else None
            headers = letter.own_headers(content)
        return Outgoing(item.sending, destination.name, partition, content.key, value, headers)

    def _on_sent(self, number: int, last: RecordMetadata) -> None:
        self.sent, self.last_written = self.sent + number, last

    def _leave_out(self, record: ConsumerRecord, reason: str) -> None:
        self.unsent += 1
        if len(self._named) < _NAMED_MAX:
            self._named.append(f"{record.topic}/{record.partition} at offset {record.offset} is not sent: {reason}")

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

    def _selection_notes(self) -> list[str]:
        choice = self._choice
        notes = choice.wanted.notes() + choice.wanted.undecoded_notes() + (self._times.notes() if self._times else [])
        if (choice.errors or choice.origin is not None) and not self.plan.groups:
            notes.append("no dead letter has this error and origin -> omit --error and --origin to see the groups")
        if self._unfiltered:
            letters = count(self._unfiltered, "dead letter")
            notes.append(f"the filters saw no key and value of {letters} without a copy, for lack of the original")
        if self._offsets_noted:
            notes.append(
                f"for {count(self._offsets_noted, 'sent record')}, a release before 0.9.0 has noted only the offset -> "
                "if the topic has lost records since, or that release called an original deleted, check these records, "
                "and use Send again in the console"
            )
        return notes

    async def _inspect_destinations(self) -> list[str]:
        """Learn the size limits, and return notes on compaction."""
        names = sorted({each.kind.destination for each in self.plan.groups if each.waiting and not each.obstacle})
        resources = [ConfigResource(ResourceType.TOPIC, name) for name in names]
        described = await self._admin.describe_configs(resources, names=("cleanup.policy", "max.message.bytes"))
        notes, effect = [], "the copies replace any newer values of their keys"
        for resource, entries in described.items():
            if isinstance(entries, KafkaError):
                notes.append(f"the settings of {resource.name} cannot be read; if that topic is compacted, {effect}")
                continue
            settings = {each.name: each.value or "" for each in entries}
            self._limits_bytes[resource.name] = int(settings.get("max.message.bytes") or 0)
            if "compact" in settings.get("cleanup.policy", ""):
                notes.append(f"{resource.name} is compacted, so {effect}")
        return notes
