"""Remembers which records were sent where, in a compacted topic that is written in the same transactions.

A group's offset cannot do that: after a filtered run it would either hide the other records or repeat the sent ones,
and it expires. `tools/replay_ledger/entries.py` has the format, which restores and mirrors write too.
"""

from collections.abc import AsyncIterator, Iterable, Iterator, Mapping
from dataclasses import dataclass
from enum import Enum, auto
from typing import Final

from client.admin.admin import Admin, ConfigResource, ResourceType
from client.consumer.consumer import Consumer
from client.consumer.record_reader import ConsumerRecord
from client.network.metadata import TopicMetadata
from client.offsets import LATEST
from client.producer.producer import Producer
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import format_uuid
from cluster.metadata.topic_names import REPLAY_LEDGER
from tools.replay_ledger.copy import LEDGER_PARTITION
from tools.replay_ledger.entries import (
    BLOCK_OFFSETS,
    FORMER_IDS,
    LOST_UNTIL,
    NO_EPOCH,
    UNTRANSLATED,
    decode_number,
    encode_number,
    parse_block_key,
    topic_prefix,
)
from tools.search.scan import Scan

LEDGER_TOPIC: Final = REPLAY_LEDGER
#: The consumer group with this prefix and a share group's name has the stored progress of an earlier `group redrive`.
REDRIVE_GROUP_PREFIX: Final = "blumfeld-redrive."

#: (the key up to its block, the leader epoch) -> the bits.
Entries = dict[tuple[bytes, bytes], int]


@dataclass(slots=True)
class Sending:
    record: ConsumerRecord
    #: None if that topic is missing.
    destination: TopicMetadata | None
    #: Whether the record is a dead letter, and the destination its origin.
    is_return: bool
    #: Whether the record is not sent, but reported as lacking its original.
    is_report: bool = False
    #: Whether the consumer group of `group redrive` has passed the record's offset.
    is_redriven: bool = False


class State(Enum):
    WAITING = auto()
    SENT = auto()
    #: Only the offset is noted, which may have been that of another record.
    OFFSET_NOTED = auto()
    #: The record has no entry, but may have been sent.
    IN_DOUBT = auto()


class Ledger:
    """The sendings of the records of `source`. Methods raise KafkaError."""

    def __init__(self, source: TopicMetadata) -> None:
        self._name = f"{source.name}/".encode()
        self._prefix = topic_prefix(source.name, source.topic_id)
        self._blocks: dict[bytes, dict[bytes, int]] = {}
        self._labels: dict[str, list[bytes]] = {}
        #: By the prefix of each topic that is a copy.
        self._former_ids: dict[bytes, list[bytes]] = {}
        #: The numeric facts about the source.
        self._facts = {LOST_UNTIL: 0, UNTRANSLATED: 0}
        #: For earlier topics with the source's name: (partition, block) -> the bits, and the time of the last entry.
        self._namesakes: dict[tuple[int, int], tuple[int, int]] = {}
        #: None while the ledger's topic is missing.
        self._start_offset: int | None = None

    def states(self, sendings: Iterable[Sending]) -> list[State]:
        states: list[State] = []
        has_lost_entries = any(self._facts.values())
        for alike in _runs(sendings):
            own_epoch, sent, noted, others = b"%d" % alike[0].record.leader_epoch, 0, 0, 0
            for key in self._keys(alike[0]):
                for epoch, bits in self._blocks.get(key, {}).items():
                    if epoch == own_epoch:
                        sent |= bits
                    elif epoch == NO_EPOCH:
                        noted |= bits
                    else:
                        others |= bits
            if not (sent or noted or others or has_lost_entries or any(each.is_redriven for each in alike)):
                states += [State.WAITING] * len(alike)
                continue
            for each in alike:
                bit = 1 << each.record.offset % BLOCK_OFFSETS
                if sent & bit:
                    states.append(State.SENT)
                elif (noted & bit or each.is_redriven) and not others & bit:
                    states.append(State.OFFSET_NOTED)
                else:
                    states.append(State.IN_DOUBT if self._may_lack_entry(each.record) else State.WAITING)
        return states

    @property
    def has_untranslated_namesake(self) -> bool:
        """Whether the source was recreated, or copied by a tool that has not translated its entries."""
        return bool(self._namesakes) and not self._blocks and self._prefix not in self._former_ids

    def add_facts(self, facts: Mapping[bytes, int]) -> None:
        self._facts = {name: max(value, facts.get(name, 0)) for name, value in self._facts.items()}

    async def write_facts(self, producer: Producer) -> None:
        async with producer.transaction():
            for name, value in self._facts.items():
                key = self._prefix + name
                await producer.send(LEDGER_TOPIC, encode_number(value), key=key, partition=LEDGER_PARTITION.partition)

    async def load(self, admin: Admin, consumer: Consumer, timeout_ms: int, *, waits: bool) -> AsyncIterator[None]:
        """Read the ledger in steps, with a consumer of committed records.

        An open transaction of another replay hides the entries behind it. With `waits`, its end is awaited.
        """
        described = (await admin.describe_topics([LEDGER_TOPIC]))[LEDGER_TOPIC]
        if isinstance(described, KafkaError):
            if described.code is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION and not waits:
                return
            raise described
        starts, ends = (
            await consumer.beginning_offsets([LEDGER_PARTITION]),
            await consumer.end_offsets([LEDGER_PARTITION]),
        )
        self._start_offset = starts[LEDGER_PARTITION]
        if waits:
            if isinstance(
                found := (await admin.list_offsets({LEDGER_PARTITION: LATEST}))[LEDGER_PARTITION], KafkaError
            ):
                raise found
            ends = {LEDGER_PARTITION: found.offset}
        async for records in Scan(consumer, starts, ends).batches(timeout_ms):
            for record in records:
                self._replay(record.key or b"", record.value or b"", record.timestamp)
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
        for alike in _runs(sendings):
            key, new_bits = self._keys(alike[0])[0], 0
            for each in alike:
                new_bits |= 1 << each.record.offset % BLOCK_OFFSETS
            for place in (key, NO_EPOCH), (key, b"%d" % alike[0].record.leader_epoch):
                added[place] = (added.get(place) or self._blocks.get(key, {}).get(place[1], 0)) | new_bits
        for place, bits in added.items():
            value = encode_number(bits)
            await producer.send(
                LEDGER_TOPIC, value, key=b"/".join(filter(None, place)), partition=LEDGER_PARTITION.partition
            )
        return added

    def apply(self, entries: Entries) -> None:
        for (key, epoch), bits in entries.items():
            self._blocks.setdefault(key, {})[epoch] = bits

    def _replay(self, key: bytes, value: bytes, timestamp: int) -> None:
        if key.endswith(b"/" + FORMER_IDS):
            self._former_ids[key.removesuffix(FORMER_IDS)] = value.split()
        elif not key.startswith(self._name):
            return
        elif (block := parse_block_key(key)) is None:
            self.add_facts({key.removeprefix(self._prefix): decode_number(value)})
        elif block.prefix == self._prefix:
            self.apply({(block._replace(epoch=NO_EPOCH).encode(), block.epoch): decode_number(value)})
        else:
            bits, last_ms = self._namesakes.get((block.partition, block.block), (0, 0))
            self._namesakes[block.partition, block.block] = bits | decode_number(value), max(last_ms, timestamp)

    def _may_lack_entry(self, record: ConsumerRecord) -> bool:
        """A record that is newer than a run was not sent by that run."""
        until_ms = self._facts[LOST_UNTIL]
        if self._facts[UNTRANSLATED]:
            block, bit = divmod(record.offset, BLOCK_OFFSETS)
            bits, last_ms = self._namesakes.get((record.partition, block), (0, 0))
            until_ms = max(until_ms, last_ms if bits >> bit & 1 else 0)
        return until_ms > 0 and record.timestamp <= until_ms

    def _keys(self, sending: Sending) -> list[bytes]:
        """The first key is written. For `--to ORIGIN`, 0.8.0 wrote the origin's id."""
        record, destination, is_report = sending.record, sending.destination, sending.is_report
        labels = [b"reported"] if is_report else [b""] if sending.is_return else []
        if destination is not None and not is_report:
            if destination.name not in self._labels:
                former = self._former_ids.get(topic_prefix(destination.name, destination.topic_id), [])
                self._labels[destination.name] = [format_uuid(destination.topic_id).encode(), *former]
            labels += self._labels[destination.name]
        return [b"%s%s/%d/%d" % (self._prefix, it, record.partition, record.offset // BLOCK_OFFSETS) for it in labels]


def _runs(sendings: Iterable[Sending]) -> Iterator[list[Sending]]:
    """Split the sendings, in their order, into lists whose bits are in the same entries."""
    alike: list[Sending] = []
    last = None
    for each in sendings:
        record = each.record
        block = record.offset // BLOCK_OFFSETS
        entry = record.partition, block, record.leader_epoch, each.destination, each.is_return, each.is_report
        if entry != last and alike:
            yield alike
            alike = []
        alike.append(each)
        last = entry
    if alike:
        yield alike


async def end_other_runs(producer: Producer) -> None:
    """Also prove, before any record is sent, that this user may write entries. Raises KafkaError."""
    await producer.begin()
    await producer.send_and_wait(LEDGER_TOPIC, None, key=b"trial", partition=LEDGER_PARTITION.partition)
    await producer.abort()
