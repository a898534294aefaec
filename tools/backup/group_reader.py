"""Reads the offsets of all groups for a cut, with little work while commits are held.

All groups are read before the hold. An offset that is older than the cut only makes its group read records again. But
an offset that a transaction has committed must match that transaction's records, so the groups that transactions have
written to since then are read again during the hold. The log of `__consumer_offsets` tells which groups these are.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Final

from client.errors import failure
from client.offsets import LATEST, READ_COMMITTED
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from cluster.metadata.image import MetadataImage
from cluster.metadata.topic_names import CONSUMER_OFFSETS
from cluster.records.batch import iterate_batches
from cluster.records.record import Record, decode_records
from cluster.wire.codec import decode_message
from cluster.wire.messages.internal_records import OffsetCommitKey
from tools.copying.calls import BackupAdmin
from tools.copying.contents import GroupOffsets, only_partitions, user_partitions
from tools.copying.progress import work_through

#: A key of `__consumer_offsets` begins with its version.
_VERSION_SIZE: Final = 2


class GroupReader:
    """Call `read` once, then `scan` at any time, and `finish` during a hold. All raise KafkaError.

    `metadata` must be older than the first call. The partitions in `skipped` are offline.
    """

    def __init__(self, admin: BackupAdmin, metadata: MetadataImage, skipped: Collection[TopicPartition]) -> None:
        self._admin = admin
        self._metadata = metadata
        self._skipped = skipped
        self._groups: Mapping[str, GroupOffsets] = {}
        #: Up to where each partition of `__consumer_offsets` was scanned. None if the user may not read that topic.
        self._positions: dict[TopicPartition, int] | None = None
        #: The partitions whose scan has met a gap. Compaction may have removed a transaction's commit there, so the
        #: group of every later commit, which may be its replacement, counts as transactional.
        self._compacted: set[TopicPartition] = set()
        self._transactional: set[str] = set()

    def is_valid_for(self, metadata: MetadataImage) -> bool:
        """Return whether no coordinator has moved. Otherwise groups may have been missed, or the log truncated."""
        return _coordinator_epochs(metadata) == _coordinator_epochs(self._metadata)

    async def read(self) -> None:
        keys = [TopicPartition(CONSUMER_OFFSETS, number) for number in range(len(_coordinator_epochs(self._metadata)))]
        try:
            # Transactions that are open now have their offsets at or after the last stable offset.
            stable = await self._admin.offsets_at(set(keys).difference(self._skipped), LATEST, READ_COMMITTED)
            self._positions = {key: found.offset for key, found in stable.items()}
        except KafkaError as error:
            if error.code is not ErrorCode.TOPIC_AUTHORIZATION_FAILED:
                raise
        self._groups = await self._admin.all_group_offsets(skip_offline=bool(self._skipped))

    async def scan(self) -> None:
        """Find the groups that transactions have written to since `read` began."""
        if not (positions := self._positions):
            return
        try:
            ends = await self._admin.offsets_at(positions, LATEST)
            await work_through(ends, lambda key: self._scan_log(key, positions, ends[key].offset))
        except KafkaError as error:
            if error.code is not ErrorCode.TOPIC_AUTHORIZATION_FAILED:
                raise
            self._positions = None

    async def finish(self, metadata: MetadataImage) -> Mapping[str, GroupOffsets]:
        """Return the offsets for a cut with this metadata."""
        if not self.is_valid_for(metadata):
            raise failure(ErrorCode.NOT_COORDINATOR, "backup", "a coordinator moved while the groups were read")
        await self.scan()
        if self._positions is None:
            return await self._admin.all_group_offsets(skip_offline=bool(self._skipped))
        groups = self._groups
        if metadata.topic_ids != self._metadata.topic_ids:
            # The offsets of a deleted topic do not apply to a new one with its name.
            lasting = {name for key, name in user_partitions(metadata) if key.topic_id in self._metadata.topics}
            groups = only_partitions(groups, lasting)
        return {**groups, **await self._admin.offsets_of_groups(self._transactional)}

    async def _scan_log(self, key: TopicPartition, positions: dict[TopicPartition, int], end_offset: int) -> None:
        while positions[key] < end_offset:
            data = await self._admin.fetch_batches(key, self._metadata.topic_ids[key.topic], positions[key], -1)
            if not data.records:
                raise failure(ErrorCode.NOT_COORDINATOR, f"{key.topic}/{key.partition}", "its leader has changed")
            assert isinstance(data.records, bytes | bytearray | memoryview), "decoded records are one buffer"
            for position, header in iterate_batches(data.records):
                if header.record_count < header.next_offset - positions[key]:
                    self._compacted.add(key)
                if (header.is_transactional or key in self._compacted) and not header.is_control:
                    records = decode_records(data.records, header, position)
                    self._transactional.update(_committing_groups(records))
                positions[key] = header.next_offset


def _committing_groups(records: Iterable[Record]) -> Iterator[str]:
    """Yield the group of each record that is a committed offset."""
    for record in records:
        if record.key and (version := int.from_bytes(record.key[:_VERSION_SIZE], "big")) in OffsetCommitKey.versions:
            yield decode_message(OffsetCommitKey, version, record.key[_VERSION_SIZE:]).group


def _coordinator_epochs(metadata: MetadataImage) -> list[int]:
    topic = metadata.topic(CONSUMER_OFFSETS)
    return [] if topic is None else [partition.leader_epoch for partition in topic.partitions]
