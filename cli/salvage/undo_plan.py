"""What an undo must restore to succeed, and whether that fits on the disks. No I/O."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from broker.log.deletion.surplus import DiskUsage
from cli.output import format_size, table
from client.admin.cluster import LogDir
from cluster.ids import TopicPartition
from node.salvage.deleted_log import DeletedLog

#: What the small files of a replica need, and how many bytes of batches need one byte of indexes.
_REPLICA_BYTES: Final = 32 * 1024
_INDEX_RATIO: Final = 100


class Plan(NamedTuple):
    #: One for each partition of the old topic, in order.
    logs: Sequence[DeletedLog]
    is_topic_living: bool
    #: Whether the directories of all brokers were read.
    has_all_brokers: bool
    #: False if the records were deleted without a note of their offsets.
    has_notes: bool
    #: That of the old topic, or 0 if it is unknown.
    replication_factor: int
    #: The brokers that are down and whose directories were not read.
    unread_down_brokers: Sequence[int] = ()

    @property
    def is_complete(self) -> bool:
        return not any(log.missing or self.doubt(log) for log in self.logs)

    def doubt(self, log: DeletedLog) -> str:
        """Name what may have been deleted besides the records of `log`, or return nothing."""
        if doubt := self._doubt_of_offsets(log):
            return doubt
        if any(copy.has_later_gaps for copy in log.copies_read):
            return "any tombstones that compaction removed after their keys had expired: deleted keys may be back"
        return ""

    def _doubt_of_offsets(self, log: DeletedLog) -> str:
        if self.is_topic_living:
            return self._doubt_after_retention(log)
        if self.has_notes and not any(copy.last_note for copy in log.copies):
            return "any records that the partition had at its deletion, of which nothing is known here"
        is_end_known = any(copy.was_in_sync_at_deletion for copy in log.copies) or (
            self.has_all_brokers and not any(copy.living for copy in log.copies)
        )
        if self.has_notes and not is_end_known:
            return f"any records from offset {log.offsets.stop} on, as no replica here was known to be in sync"
        if log.uncommitted:
            return f"the offsets {format_offsets(log.uncommitted)}, which no replica here knew to be committed"
        return ""

    def warnings(self, log: DeletedLog) -> Iterator[str]:
        if not self._is_noted(log):
            yield "the deleted offsets are unknown, as brokers before 0.10.0 did not note them: some may be missing"

    def render(self) -> str:
        rows = [
            (
                str(log.partition.partition),
                format_offsets(log.offsets) if self._is_noted(log) and not self._doubt_of_offsets(log) else "unknown",
                format_offsets(*log.missing),
                format_size(log.size_bytes),
                ", ".join(each.disk.root for each in log.copies_read) or "-",
            )
            for log in self.logs
        ]
        return table(("PARTITION", "DELETED OFFSETS", "MISSING", "SIZE", "FROM"), rows)

    def _doubt_after_retention(self, log: DeletedLog) -> str:
        if (start_offset := log.living_start_offset) is None:
            return f"any records from offset {log.offsets.stop} on, as no leader tells where the partition starts"
        if start_offset <= log.erased_offset or self.has_all_brokers:
            return ""
        for copy in log.copies:
            # Without notes, a follower does not know of the expired records in its first segment.
            would_know = copy.living and (self.has_notes or copy.living.segments[0].base_offset == start_offset)
            if copy.segments or copy.notes or would_know:
                return ""
        return f"any records below offset {start_offset}, of which nothing is known here"

    def _is_noted(self, log: DeletedLog) -> bool:
        if log.living_start_offset == log.erased_offset:
            return True
        return any(copy.notes for copy in log.copies) if log.segments else self.has_notes


class Space(NamedTuple):
    """What the new topic needs of one disk."""

    node_ids: list[int]
    needed_bytes: int
    free_bytes: int
    #: What can be written before the brokers remove set-aside segments.
    spare_bytes: int
    set_aside_bytes: int


def space_needed(
    sizes: Mapping[TopicPartition, int],
    replicas: Mapping[int, Collection[int]] | int,
    log_dirs: Mapping[int, LogDir],
    machines: Mapping[int, str | None],
) -> Iterator[Space]:
    """`replicas` has the brokers of each new partition, or only their number while any disk may get them.

    Disks of the same size on one machine count as one disk.
    """
    disks: dict[tuple[str | int, int], dict[int, LogDir]] = {}
    for node_id, log_dir in sorted(log_dirs.items()):
        disks.setdefault((machines.get(node_id) or node_id, log_dir.total_bytes), {})[node_id] = log_dir
    for (_, total_bytes), dirs in disks.items():
        if isinstance(replicas, int):
            due = list(sizes.values()) * min(replicas, len(dirs))
        else:
            due = [
                size - (each.replicas[key].size_bytes if key in each.replicas else 0)
                for key, size in sizes.items()
                for node_id, each in dirs.items()
                if node_id in replicas[key.partition]
            ]
        if needed_bytes := sum(size + size // _INDEX_RATIO + _REPLICA_BYTES for size in due if size > 0):
            free_bytes = min(each.usable_bytes for each in dirs.values())
            spare_bytes = max(-DiskUsage(free_bytes, total_bytes, 0, 0).missing_bytes, 0)
            if not spare_bytes and all(each.set_aside_bytes == 0 for each in dirs.values()):
                # The disk is already too tight to keep a segment, so none can be lost.
                spare_bytes = free_bytes
            yield Space(
                list(dirs),
                needed_bytes,
                free_bytes,
                spare_bytes,
                sum(each.set_aside_bytes or 0 for each in dirs.values()),
            )


def format_offsets(*ranges: range) -> str:
    return ", ".join(f"{each.start} to {each.stop - 1}" for each in ranges if each) or "none"
