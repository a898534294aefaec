"""Decides what a leader uploads, evicts and deletes. No I/O."""

from bisect import bisect_left
from collections.abc import Callable, Iterable, Iterator, Sequence

from crc32c import crc32c

from broker.clocks import AgreedTime
from broker.log.catalog.entry import Span
from broker.log.config import LogConfig
from broker.log.epochs import LeaderEpochs
from broker.log.partition_log import PartitionLog
from broker.log.retention import SegmentInfo, count_past_limits
from cluster.bucket import names, tree
from cluster.bucket.manifest import Entry, Page, RemoteManifest, RemoteSegment
from cluster.metadata.remote_log import EPOCHS_MAX, EpochStart
from cluster.records.batch import NO_TIMESTAMP
from cluster.storage import is_nearly_full


def pending_bytes_max(free_bytes: int, size_bytes: int, replicas: int) -> int | None:
    """Return how many bytes of a partition may wait for their segment to fill, or None while the disk has room.

    The tiered `replicas` share half of the free space. A limit of 0 would fill the manifests with tiny segments if the
    disk stays nearly full for another reason.
    """
    return free_bytes // (2 * replicas) if is_nearly_full(free_bytes, size_bytes) else None


def bytes_between(log: PartitionLog, first_offset: int, next_offset: int) -> int:
    """Estimate the size of local offsets without reading the disk."""
    size = 0
    for each in log.segments.from_offset(first_offset):
        count = min(each.next_offset, next_offset) - max(each.base_offset, first_offset)
        size += each.size * count // (each.next_offset - each.base_offset) if count > 0 else 0
    return size


def delayed_from(log: PartitionLog, uploaded_offset: int, now_ms: int) -> int:
    """Return the offset from which the topic delays the upload of full segments (KIP-1241), or the log end offset."""
    config = log.config
    lag_ms = config.local_retention_ms if config.remote_copy_lag_ms < 0 else config.remote_copy_lag_ms
    lag_bytes = config.local_retention_bytes if config.remote_copy_lag_bytes < 0 else config.remote_copy_lag_bytes
    pending = list(log.segments.from_offset(uploaded_offset)) if lag_ms and lag_bytes else []
    newer_bytes = sum(each.size for each in pending)
    for each in pending:
        newer_bytes -= each.size
        # A timestamp that is missing or in the future delays nothing.
        is_old = lag_ms > 0 and (each.max_timestamp < 0 or not 0 <= now_ms - each.max_timestamp < lag_ms)
        if not (is_old or 0 < lag_bytes <= newer_bytes):
            return each.base_offset
    return log.log_end_offset


def retention_start(
    uploaded: Sequence[Entry],
    start_offset: int,
    pending: Sequence[SegmentInfo],
    config: LogConfig,
    time: AgreedTime,
    stored_ms: Callable[[int], int | None],
    load: tree.Load,
) -> int:
    """Return the offset below which retention deletes both tiers, or 0.

    `pending` are the local segments without the uploaded bytes, so that no byte counts twice. The last is active.
    """
    if not config.deletes or max(config.retention_ms, config.retention_bytes) < 0:
        return 0

    def aged(info: SegmentInfo) -> SegmentInfo:
        stay_ms, after_max_ms = stored_ms(info.next_offset - 1), config.message_timestamp_after_max_ms
        return info._replace(max_timestamp=time.retained_since(info.max_timestamp, stay_ms, after_max_ms))

    entries = tree.trimmed(uploaded, start_offset, load)
    while True:
        # A page that has not expired by its timestamps alone is opened.
        infos = [_info(each) if isinstance(each, Page) else aged(_info(each)) for each in entries]
        infos += map(aged, pending)
        count = count_past_limits(infos, config.retention_ms, config.retention_bytes, time.earliest_ms)
        if count >= len(entries) or not isinstance(page := entries[count], Page):
            return infos[count - 1].next_offset if count else 0
        entries[count : count + 1] = tree.trimmed(load(page), start_offset, load)


def _info(entry: Entry) -> SegmentInfo:
    """A page expires once all its segments have, which one without a timestamp does only by its arrival."""
    timestamp = NO_TIMESTAMP if entry.min_timestamp == NO_TIMESTAMP else entry.max_timestamp
    return SegmentInfo(entry.base_offset, entry.next_offset, entry.size, timestamp)


def eviction_end(local: Sequence[SegmentInfo], uploaded: Sequence[Entry], config: LogConfig, now_ms: int) -> int:
    """Return the offset below which local retention removes the local copies, or 0. All of them are uploaded.

    A segment is at least as old as its upload, so timestamps that are missing or in the future cannot fill the disk.
    """
    aged, uploaded_count = list(local), 0
    for segment in local:
        at = bisect_left(uploaded, segment.next_offset, key=lambda each: each.next_offset)
        if at == len(uploaded):
            break
        if not NO_TIMESTAMP < segment.max_timestamp <= uploaded[at].uploaded_ms:
            aged[uploaded_count] = segment._replace(max_timestamp=uploaded[at].uploaded_ms)
        uploaded_count += 1
    count = count_past_limits(aged, config.local_retention_ms, config.local_retention_bytes, now_ms)
    count = min(count, uploaded_count)
    return local[count - 1].next_offset if count else 0


def next_manifest(
    old: RemoteManifest, start_offset: int, entries: Iterable[Entry], spans: Iterable[Span], complete_ms: int
) -> RemoteManifest:
    """`spans` are the epochs of the offsets after the old end."""
    epochs = LeaderEpochs(old.epochs)
    for span in spans:
        if span.leader_epoch >= 0:
            epochs.assign(span.leader_epoch, span.first_offset)
    epochs.truncate_from_start(start_offset)
    return RemoteManifest(
        start_offset,
        complete_ms,
        tuple(map(EpochStart._make, epochs.entries[-EPOCHS_MAX:])),
        tuple(entries),
    )


def holes(manifest: RemoteManifest, start_offset: int, local_start_offset: int) -> Iterator[range]:
    """Yield the offsets that are not deleted, and in neither tier."""
    segments = [each for each in manifest.entries if each.next_offset > start_offset]
    if segments:
        bounds = [(max(first, start_offset), end) for first, end in tree.holes(segments)]
        bounds = [(start_offset, segments[0].base_offset), *bounds, (segments[-1].next_offset, local_start_offset)]
        yield from (range(first, end) for first, end in bounds if first < end)


def missing_end(segments: Sequence[RemoteSegment], start_offset: int, end_offset: int) -> int:
    """Return the offset after the last one below `end_offset` that no segment has, or `start_offset` without any."""
    for each in reversed(segments):
        if each.base_offset < end_offset <= each.next_offset:
            end_offset = each.base_offset
    return max(start_offset, end_offset)


def until_slot(directory: str, interval_ms: int, wall_ms: int) -> int:
    """Return the time until a partition's turn at periodic work. An election neither repeats nor postpones that."""
    return interval_ms - (wall_ms - crc32c(directory.encode())) % interval_ms


def foreign_commit(directory: str, listed: Iterable[str], sequence: int, manifest: str) -> str | None:
    """Return a committed manifest in a listing that is not of the history which has led to `manifest`, or None."""
    by_sequence = {sequence: manifest + names.COMMITTED_SUFFIX}
    for name in listed:
        number = names.number_of(name)
        if number is None or not name.endswith(names.COMMITTED_SUFFIX):
            continue
        if number > sequence or by_sequence.setdefault(number, directory + name) != directory + name:
            return directory + name
    return None
