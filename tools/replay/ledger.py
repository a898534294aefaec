"""Remembers which records were sent where, in a compacted topic that is written in the same transactions.

A group's offset cannot do that: after a filtered run it would either hide the other records or repeat the sent ones,
and it expires. An entry of the ledger has one bit for each offset of a block:

    key    SOURCE/SOURCE ID/DESTINATION ID/PARTITION/BLOCK/LEADER EPOCH    no destination for a dead letter's origin
    value  the bits, little-endian

With `reported` in place of a destination, `group redrive` has said that these dead letters lack their originals.

A log that lost its end gives the same offsets to new records, but never in the same leader epoch. Release 0.8.0 wrote
keys without an epoch. Those entries still count, and are still written, so that 0.8.0 repeats nothing either.
"""

from collections.abc import AsyncIterator, Iterable
from enum import Enum, auto
from typing import Final, NamedTuple

from client.admin.admin import Admin, ConfigResource, NewTopic, ResourceType
from client.admin.topic_defaults import with_safe_min_isr
from client.consumer.consumer import Consumer
from client.consumer.record_reader import ConsumerRecord
from client.network.metadata import TopicMetadata
from client.offsets import LATEST
from client.producer.producer import Producer
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition, format_uuid
from tools.search.scan import Scan

LEDGER_TOPIC: Final = "_blumfeld_replays"
#: The consumer group with this prefix and a share group's name has the progress of `group redrive` without the ledger.
REDRIVE_GROUP_PREFIX: Final = "blumfeld-redrive."

_PARTITION: Final = TopicPartition(LEDGER_TOPIC, 0)
_BLOCK_OFFSETS: Final = 4096
_SEGMENT_BYTES: Final = 16 * 2**20
_NO_EPOCH: Final = b""

#: (the key up to its block, the leader epoch) -> the bits.
Entries = dict[tuple[bytes, bytes], int]


class Sending(NamedTuple):
    record: ConsumerRecord
    #: None if that topic is missing.
    destination: TopicMetadata | None
    #: Whether the record is a dead letter, and the destination its origin.
    is_return: bool
    #: Whether the record is not sent, but reported as lacking its original.
    is_report: bool = False


class State(Enum):
    WAITING = auto()
    SENT = auto()
    #: Only the offset is noted, which may have been that of another record.
    OFFSET_NOTED = auto()


class Ledger:
    """The sendings of the records of `source`. Methods raise KafkaError."""

    def __init__(self, source: TopicMetadata) -> None:
        self._prefix = f"{source.name}/{format_uuid(source.topic_id)}/".encode()
        self._blocks: dict[bytes, dict[bytes, int]] = {}
        self._labels: dict[str, bytes] = {}
        #: None while the ledger's topic is missing.
        self._start_offset: int | None = None

    def state(self, sending: Sending, *, is_redriven: bool = False) -> State:
        """`is_redriven` says that the consumer group of `group redrive` has passed the offset."""
        bit, epochs = sending.record.offset % _BLOCK_OFFSETS, set()
        for key in self._keys(sending):
            epochs.update([epoch for epoch, bits in self._blocks.get(key, {}).items() if bits >> bit & 1])
        if b"%d" % sending.record.leader_epoch in epochs:
            return State.SENT
        return State.OFFSET_NOTED if epochs == {_NO_EPOCH} or (is_redriven and not epochs) else State.WAITING

    async def load(self, admin: Admin, consumer: Consumer, timeout_ms: int, *, waits: bool) -> AsyncIterator[None]:
        """Read the ledger in steps, with a consumer of committed records.

        An open transaction of another replay hides the entries behind it. With `waits`, its end is awaited.
        """
        described = (await admin.describe_topics([LEDGER_TOPIC]))[LEDGER_TOPIC]
        if isinstance(described, KafkaError):
            if described.code is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION and not waits:
                return
            raise described
        starts, ends = await consumer.beginning_offsets([_PARTITION]), await consumer.end_offsets([_PARTITION])
        self._start_offset = starts[_PARTITION]
        if waits:
            if isinstance(found := (await admin.list_offsets({_PARTITION: LATEST}))[_PARTITION], KafkaError):
                raise found
            ends = {_PARTITION: found.offset}
        async for records in Scan(consumer, starts, ends).batches(timeout_ms):
            for record in records:
                if record.key is not None and record.key.startswith(self._prefix):
                    parts = record.key.split(b"/")
                    place = b"/".join(parts[:5]), b"".join(parts[5:])
                    self.apply({place: int.from_bytes(record.value or b"", "little")})
            yield

    async def notes(self, admin: Admin) -> list[str]:
        """After `load`, say if the ledger has lost entries, or may lose some."""
        if self._start_offset is None:
            return []
        notes = []
        if self._start_offset:
            notes.append(f"entries of {LEDGER_TOPIC} were deleted, so records that wait may have been sent before")
        resource = ConfigResource(ResourceType.TOPIC, LEDGER_TOPIC)
        entries = (await admin.describe_configs([resource], names=("cleanup.policy",)))[resource]
        effect = "retention deletes its entries, and records are then sent again"
        if isinstance(entries, KafkaError):
            notes.append(f"the settings of {LEDGER_TOPIC} cannot be read; unless that topic is compacted, {effect}")
        elif any("delete" in (each.value or "") for each in entries):
            cure = f"blumfeld topic alter {LEDGER_TOPIC} --set cleanup.policy=compact"
            notes.append(f"the cleanup.policy of {LEDGER_TOPIC} has delete, so {effect} -> {cure}")
        return notes

    async def add(self, producer: Producer, sendings: Iterable[Sending]) -> Entries:
        """Write the entries in the producer's open transaction. Pass the result to `apply` after the commit."""
        added: Entries = {}
        for sending in sendings:
            key, record = self._keys(sending)[0], sending.record
            for place in (key, _NO_EPOCH), (key, b"%d" % record.leader_epoch):
                bits = added.get(place) or self._blocks.get(key, {}).get(place[1], 0)
                added[place] = bits | 1 << record.offset % _BLOCK_OFFSETS
        for place, bits in added.items():
            value = bits.to_bytes((bits.bit_length() + 7) // 8, "little")
            await producer.send(LEDGER_TOPIC, value, key=b"/".join(filter(None, place)), partition=_PARTITION.partition)
        return added

    def apply(self, entries: Entries) -> None:
        for (key, epoch), bits in entries.items():
            self._blocks.setdefault(key, {})[epoch] = bits

    def _keys(self, sending: Sending) -> list[bytes]:
        """The first key is written. For `--to ORIGIN`, 0.8.0 wrote the origin's id."""
        record, destination, is_return, is_report = sending
        labels = [b"reported"] if is_report else [b""] if is_return else []
        if destination is not None and not is_report:
            if destination.name not in self._labels:
                self._labels[destination.name] = format_uuid(destination.topic_id).encode()
            labels.append(self._labels[destination.name])
        return [b"%s%s/%d/%d" % (self._prefix, it, record.partition, record.offset // _BLOCK_OFFSETS) for it in labels]


async def create_ledger(admin: Admin) -> None:
    """Create the topic unless it exists. Raises KafkaError."""
    if isinstance((await admin.describe_topics([LEDGER_TOPIC]))[LEDGER_TOPIC], KafkaError):
        replicas = min(3, len((await admin.describe_cluster()).brokers))
        configs = {"cleanup.policy": "compact", "segment.bytes": str(_SEGMENT_BYTES)}
        topic = NewTopic(name=LEDGER_TOPIC, partitions=1, replication_factor=replicas, configs=configs)
        try:
            await admin.create_topic(await with_safe_min_isr(admin, topic))
        except KafkaError as error:
            if error.code is not ErrorCode.TOPIC_ALREADY_EXISTS:
                raise
        await admin.wait_for_topic(LEDGER_TOPIC)


async def end_other_runs(producer: Producer) -> None:
    """Also prove, before any record is sent, that this user may write entries. Raises KafkaError."""
    await producer.begin()
    await producer.send_and_wait(LEDGER_TOPIC, None, key=b"trial", partition=_PARTITION.partition)
    await producer.abort()
