"""Gives restored and mirrored topics their entries in the replay ledger, so that no record is sent a second time.

A copy has another topic id and other leader epochs than its original, and the entries name both.
"""

from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from contextlib import suppress
from typing import Final, NamedTuple

from client.admin.admin import Admin, ConfigResource, NewTopic, ResourceType
from client.admin.topic_defaults import with_safe_min_isr
from client.offsets import EARLIEST, LATEST
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition, Uuid, format_uuid
from cluster.metadata.image import TopicImage
from cluster.metadata.remote_log import EpochStart
from cluster.metadata.topic_names import REPLAY_LEDGER
from cluster.records.batch import parse_header
from cluster.records.record import NewRecord, build_batch
from tools.copying.calls import BackupAdmin
from tools.copying.fetched_batches import whole_batches
from tools.copying.records import RecordReader
from tools.replay_ledger.entries import (
    FORMER_IDS,
    LOST_UNTIL,
    UNTRANSLATED,
    BlockKey,
    LedgerEntries,
    decode_number,
    encode_number,
    noted_offsets,
    topic_prefix,
    translate,
)

LEDGER_PARTITION: Final = TopicPartition(REPLAY_LEDGER, 0)
_SEGMENT_BYTES: Final = 16 * 2**20
_ENTRIES_PER_BATCH: Final = 100

#: Returns the leader epochs that the original of a partition has at these offsets.
OriginalEpochs = Callable[[TopicPartition, range], Awaitable[Sequence[EpochStart]]]


class CopiedTopic(NamedTuple):
    original: TopicImage
    copy_id: Uuid


class LedgerReader:
    """Follows the replay ledger of one cluster."""

    def __init__(self, admin: BackupAdmin) -> None:
        self._admin = admin
        self._reader: RecordReader | None = None
        self._entries = LedgerEntries()

    async def read(self, topic_id: Uuid) -> LedgerEntries:
        """Raises BackupError and KafkaError."""
        reader, self._reader = self._reader, None
        if reader is None or reader.topic_id != topic_id:
            reader, self._entries = RecordReader(self._admin, LEDGER_PARTITION, topic_id), LedgerEntries()
        async for record in reader.read():
            self._entries.add(record)
        self._reader = reader
        return self._entries


class ReplayCopy:
    """Only adds to the destination's ledger. The partitions in `unreadable` get entries without an epoch."""

    def __init__(
        self, destination: BackupAdmin, original_epochs: OriginalEpochs, unreadable: Collection[TopicPartition] = ()
    ) -> None:
        self._destination = destination
        self._original_epochs = original_epochs
        self._unreadable = unreadable
        self._ledger = LedgerReader(destination)
        #: The blocks of each partition that need no further translation, by the ids of the ledger and the copy.
        self._done: dict[tuple[Uuid, Uuid, int], dict[BlockKey, int]] = {}

    async def write(self, ledger: LedgerEntries, topics: Sequence[CopiedTopic], lost_until_ms: int) -> None:
        """Translate the original's `ledger`, which may lack sendings until `lost_until_ms`.

        Raises BackupError and KafkaError.
        """
        await create_ledger(self._destination)
        ledger_id = (await self._destination.wait_for_topic(REPLAY_LEDGER)).topic_id
        entries, blocks = ledger.values, ledger.blocks()
        present, wanted, timestamps, done = (await self._ledger.read(ledger_id)).values, {}, {}, {}
        for original, copy_id in topics:
            old, new = topic_prefix(original.name, original.topic_id), topic_prefix(original.name, copy_id)
            by_partition, namesakes = dict[int, dict[BlockKey, int]](), {}
            for block, bits in blocks.get(original.name, {}).items():
                if block.prefix == old:
                    by_partition.setdefault(block.partition, {})[block] = bits
                elif block.prefix != new:
                    namesakes[block.encode()] = bits
            if namesakes and (entries.get(old + UNTRANSLATED) or not (by_partition or old + FORMER_IDS in entries)):
                # The original may itself be an untranslated copy. Only records older than these entries are in doubt.
                for key, bits in namesakes.items():
                    wanted[key] = encode_number(bits | decode_number(present.get(key)))
                    timestamps[key] = ledger.timestamps[key]
                wanted[new + UNTRANSLATED] = encode_number(1)
            for number in range(len(original.partitions)):
                own, place = by_partition.get(number), (ledger_id, copy_id, number)
                if own is not None and own != self._done.get(place):
                    translated, is_whole = await self._translate(TopicPartition(original.name, number), copy_id, own)
                    for block, bits in translated:
                        key = block._replace(prefix=new).encode()
                        wanted[key] = encode_number(bits | decode_number(present.get(key)))
                    done[place] = own if is_whole else {}
            known_ms = map(decode_number, (entries.get(old + LOST_UNTIL), present.get(new + LOST_UNTIL)))
            wanted[new + LOST_UNTIL] = encode_number(max(lost_until_ms, *known_ms))
            former = {*entries.get(old + FORMER_IDS, b"").split(), *present.get(new + FORMER_IDS, b"").split()}
            wanted[new + FORMER_IDS] = b" ".join(sorted({format_uuid(original.topic_id).encode(), *former}))
        now_ms = self._destination.cluster.clock.wall_ms()
        records = [
            NewRecord(key, value, timestamps.get(key, now_ms))
            for key, value in wanted.items()
            if value != present.get(key, b"")
        ]
        for start in range(0, len(records), _ENTRIES_PER_BATCH):
            batch = build_batch(records[start : start + _ENTRIES_PER_BATCH])
            await self._destination.append_batch(LEDGER_PARTITION, ledger_id, batch)
        self._done |= done

    async def _translate(
        self, key: TopicPartition, copy_id: Uuid, blocks: Mapping[BlockKey, int]
    ) -> tuple[list[tuple[BlockKey, int]], bool]:
        """Also return whether the copy has reached all noted offsets. Those beyond its end may go to new records."""
        noted = noted_offsets(blocks)
        end_offset = (await self._destination.offsets_at([key], LATEST))[key].offset
        offsets = range(noted.start, min(noted.stop, end_offset))
        old = await self._original_epochs(key, offsets)
        new = [] if key in self._unreadable else await read_epochs(self._destination, key, copy_id, offsets)
        return list(translate(blocks, offsets, old, new)), noted.stop <= end_offset


async def read_epochs(admin: BackupAdmin, key: TopicPartition, topic_id: Uuid, offsets: range) -> list[EpochStart]:
    """Return the leader epochs of the batches at these offsets, by bisection. Raises BackupError and KafkaError."""

    async def epoch_at(offset: int) -> int:
        """Compaction leaves gaps, which count as part of the next batch."""
        while True:
            try:
                batch = whole_batches(key, await admin.fetch_batches(key, topic_id, offset, -1, max_bytes=1))
                return parse_header(batch).leader_epoch if batch else -1
            except KafkaError as error:
                if error.code is not ErrorCode.OFFSET_OUT_OF_RANGE:
                    raise
                # Retention may delete old records at any time.
                if (start_offset := (await admin.offsets_at([key], EARLIEST))[key].offset) <= offset:
                    return -1
                offset = start_offset

    async def changes(low: int, low_epoch: int, high: int, high_epoch: int) -> list[EpochStart]:
        if low_epoch == high_epoch:
            return []
        if high - low <= 1:
            return [EpochStart(high_epoch, high)]
        epoch = await epoch_at(middle := (low + high) // 2)
        return await changes(low, low_epoch, middle, epoch) + await changes(middle, epoch, high, high_epoch)

    if not offsets:
        return []
    first, last = await epoch_at(offsets[0]), await epoch_at(offsets[-1])
    return [EpochStart(first, offsets[0]), *await changes(offsets[0], first, offsets[-1], last)]


def describe_uneven_replays(topics: str) -> str:
    return (
        f"replays of {topics} may count records as sent whose output is lost, or send records again -> check their "
        "destinations; Send again in the console repeats a record"
    )


async def is_ledger_denied(admin: BackupAdmin) -> bool:
    """Return whether this user lacks a right to back up the ledger, which need not exist. Raises KafkaError."""
    topic = (await admin.describe_topics([REPLAY_LEDGER]))[REPLAY_LEDGER]
    if isinstance(topic, KafkaError):
        return topic.code is ErrorCode.TOPIC_AUTHORIZATION_FAILED
    configs = await admin.describe_configs([ConfigResource(ResourceType.TOPIC, REPLAY_LEDGER)])
    codes: list[int] = [each.code for each in configs.values() if isinstance(each, KafkaError)]
    # The backup itself reports a ledger that is offline.
    with suppress(KafkaError):
        fetched = await admin.fetch_many([(LEDGER_PARTITION, topic.topic_id, 0, -1)], max_bytes=1)
        codes += [each.error_code for each in fetched.values()]
    return ErrorCode.TOPIC_AUTHORIZATION_FAILED in codes


async def create_ledger(admin: Admin) -> None:
    """Create the topic unless it exists. Raises KafkaError."""
    if isinstance((await admin.describe_topics([REPLAY_LEDGER]))[REPLAY_LEDGER], KafkaError):
        replicas = min(3, len((await admin.describe_cluster()).brokers))
        configs = {"cleanup.policy": "compact", "segment.bytes": str(_SEGMENT_BYTES)}
        topic = NewTopic(name=REPLAY_LEDGER, partitions=1, replication_factor=replicas, configs=configs)
        try:
            await admin.create_topic(await with_safe_min_isr(admin, topic))
        except KafkaError as error:
            if error.code is not ErrorCode.TOPIC_ALREADY_EXISTS:
                raise
        await admin.wait_for_topic(REPLAY_LEDGER)
