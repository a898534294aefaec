"""Reads a stray log, with the broker's recovery and checks. Its files never change. All calls block."""

import os
from collections.abc import Collection, Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

from broker.log import names
from broker.log.catalog.catalog import Catalog
from broker.log.catalog.edits import Contents
from broker.log.catalog.entry import EMPTY, Damage, LogEntry
from broker.log.checkpoints import CHECKPOINT_SIZE_MAX, parse_epochs
from broker.log.config import LogConfig
from broker.log.deletion.policy import scratch_policy
from broker.log.files import FileCache
from broker.log.log_dir import read_stray_entry
from broker.log.opening import importer
from broker.log.opening.recovery import load_log
from broker.log.opening.remains import intact_batches
from broker.log.storage.damage import locate_damage
from broker.log.storage.steps import Batch, read_batches, run_blocking
from cluster.ids import TopicPartition
from cluster.seams import Disk
from cluster.storage import read_optional_file
from node.salvage.scratch_disk import ScratchDisk, scratch_copy


class Unavailable(NamedTuple):
    """Offsets whose batches are corrupt or missing. `next_offset` is exclusive, and None at the end of the log."""

    first_offset: int
    next_offset: int | None


class StrayLog:
    """Created by `open_stray`."""

    def __init__(self, disk: ScratchDisk, files: FileCache, partition: TopicPartition) -> None:
        directory = names.partition_directory(partition)
        stored = read_stray_entry(disk, directory)
        #: Without an entry, the start and the end of the log are inferred from its files.
        self.has_entry = stored is not None
        self._entry = stored or _infer_entry(disk, directory)
        self.start_offset = self._entry.claimed_start_offset
        self._disk = disk
        #: The original of each log file by its base offset, from before recovery removes any link.
        self._originals = {
            parsed[0]: os.path.realpath(disk.full_path(f"{directory}/{name}"))
            for name in disk.listdir(directory)
            if (parsed := names.parse_segment_file(name)) and parsed[1] == names.LOG_SUFFIX
        }
        # The log is only read, so its entry need not be stored.
        catalog = Catalog(disk, Contents(0, {directory: self._entry}), {}, lambda error: None)
        self._log = load_log(files, catalog, partition, self._entry, LogConfig(), is_clean=True)
        for segment in self._log.segments:
            for _ in locate_damage(segment, self._log.epochs):
                pass

    def close(self) -> None:
        self._log.close()

    def read(self) -> Iterator[Batch | Unavailable]:
        """Yield the batches that reach beyond the log start offset, and what is missing between and after them."""
        for items in (self._recovered(), self._remains()):
            for item in items:
                next_offset = item.header.next_offset if isinstance(item, Batch) else item.next_offset
                if next_offset is None or next_offset > self.start_offset:
                    yield item

    def is_committed(self, producer_id: int, offset: int) -> bool | None:
        """Return the outcome of the transaction at `offset` according to the indexes, or None if they do not tell."""
        log = self._log
        if not self.has_entry or offset >= log.log_end_offset:
            return None
        for segment in log.segments.from_offset(offset):
            if (aborts := segment.txn_index.entries()) is None:
                return None
            for aborted in aborts:
                if aborted.producer_id == producer_id and aborted.last_offset > offset:
                    return offset < aborted.first_offset
        producer = log.producers.entries.get(producer_id)
        is_open = producer is not None and 0 <= producer.txn_first_offset <= offset
        return True if log.knows_producers and not is_open else None

    def later_outcomes(self, producer_ids: Collection[int]) -> dict[int, bool]:
        """Nothing follows a stray log."""
        return {}

    def _recovered(self) -> Iterator[Batch | Unavailable]:
        for segment in self._log.segments:
            for item in read_batches(segment, self._log.epochs):
                if isinstance(item, Batch):
                    yield item
                elif not isinstance(item, Damage):
                    run_blocking([item])
                elif item.has_offsets:
                    yield Unavailable(item.first_offset, item.next_offset)

    def _remains(self) -> Iterator[Batch | Unavailable]:
        """Yield what the files hold after the end that recovery has found."""
        active, offset = self._log.segments.active, self._log.log_end_offset
        bases = sorted({*self._originals, *(row.base_offset for row in self._entry.segments)})
        del bases[: max(sum(base <= offset for base in bases) - 1, 0)]
        has_gaps = any(segment.gap_index.checksum != EMPTY for segment in self._log.segments)
        is_broken = False
        for base, following in zip(bases, [*bases[1:], None], strict=True):
            if base not in self._originals:
                is_broken |= not self.has_entry or following is not None
                continue
            is_broken |= base > offset and not has_gaps
            position, expected = (active.size, offset) if base == active.base_offset else (0, base)
            with closing(self._disk.open_original(self._originals[base])) as file:
                for batch in intact_batches(file, position, expected, following, has_gaps=has_gaps):
                    is_broken |= batch.position > position
                    if batch.header.base_offset > offset:
                        has_gaps |= not is_broken
                        if is_broken:
                            yield Unavailable(offset, batch.header.base_offset)
                    if batch.header.next_offset > offset:
                        yield batch
                        offset = batch.header.next_offset
                    position, is_broken = batch.position + batch.header.size, False
                # A split leaves surplus bytes after the last batch of a file.
                is_broken |= position < file.size() and offset != following
        if is_broken or offset < max(self._entry.known_end_offset, self._entry.lost_until):
            yield Unavailable(offset, None)


@contextmanager
def open_stray(directory: Path, partition: TopicPartition) -> Iterator[StrayLog]:
    with (
        scratch_copy(directory, names.partition_directory(partition)) as disk,
        closing(FileCache(disk, scratch_policy())) as files,
        closing(StrayLog(disk, files, partition)) as log,
    ):
        yield log


def _infer_entry(disk: Disk, directory: str) -> LogEntry:
    """The first leader epoch begins at the log start offset, of which the directory has no other record."""
    start_offset = 0
    with suppress(ValueError, IndexError):
        content = read_optional_file(disk, f"{directory}/{names.LEADER_EPOCH_CHECKPOINT}", CHECKPOINT_SIZE_MAX)
        start_offset = parse_epochs(content or b"")[0][1]
    return importer.import_log(disk, directory, importer.Hints(start_offset=start_offset, is_earlier=True))
