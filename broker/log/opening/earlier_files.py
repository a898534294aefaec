"""Reads the files with which releases before 0.6.0 described their logs. Only the importer uses this."""

import json
import re
from typing import Any, Final, NamedTuple

from crc32c import crc32c

from broker.log import names
from broker.log.checkpoints import CHECKPOINT_SIZE_MAX
from broker.log.storage.removal import unlink_present
from broker.log.storage.scan import LogCorrupt, scan_batches
from cluster.ids import TopicPartition, Uuid
from cluster.seams import Disk
from cluster.storage import read_optional_file

#: Written at a clean shutdown since 0.3.0, and a second after each change since 0.4.0. The importer deletes them in
#: this order, so either shows that an earlier release has run since.
SUMMARIES: Final = ".blumfeld-logs"
MANIFEST: Final = ".blumfeld-segments"

_REMOVED_LOG_FILE: Final = re.compile(r"([0-9]{20})(?:-([0-9]{1,19}))?(-replaced)?\.log\.deleted")
_SWAP_LOG_FILE: Final = re.compile(r"(?P<base>[0-9]{20})\.log(?P<extra_suffix>(\.(?P<end>[0-9]{20}))?\.swap)")
_SWAPPED_SUFFIXES: Final = (names.INDEX_SUFFIX, names.TIME_INDEX_SUFFIX, names.TXN_INDEX_SUFFIX, names.LOG_SUFFIX)
#: Marks the files that this module removes as newer than any manifest.
_LAST_REMOVAL: Final = 10**18


class Listed(NamedTuple):
    """A log in the manifest or the summaries."""

    topic_id: Uuid
    end_offset: int
    #: By base offset, the least size of the log file, and whether the segment has aborted transactions.
    segments: dict[int, tuple[int, bool]]
    #: The number of the last removal that `segments` reflects. Removed files have their number in their name.
    removals: int
    epochs: list[tuple[int, int]] | None = None

    def without_removed(self, file_names: list[str]) -> dict[int, tuple[int, bool]]:
        """Return `segments` after the later removals and replacements."""
        matches = (_REMOVED_LOG_FILE.fullmatch(name) for name in file_names)
        later = [match for match in matches if match is not None and int(match[2] or 0) > self.removals]
        removed = {int(match[1]) for match in later if not match[3]}
        return {base: (0, False) if later else each for base, each in self.segments.items() if base not in removed}


def read_listed(disk: Disk, clean_epoch: int | None) -> dict[TopicPartition, Listed]:
    logs, removals = {}, 0
    if manifest := _read_lines(disk, MANIFEST):
        removals = manifest[0][1]
        for topic, number, topic_id, end_offset, rows in manifest[1:]:
            logs[TopicPartition(topic, number)] = _listed(topic_id, end_offset, rows, removals)
    if (summaries := _read_lines(disk, SUMMARIES)) and summaries[0][1] == clean_epoch:
        for topic, number, topic_id, end_offset, epochs, rows, *_ in summaries[1:]:
            if end_offset:
                listed = _listed(topic_id, end_offset, rows, removals)
                logs[TopicPartition(topic, number)] = listed._replace(epochs=list(map(tuple, epochs)))
    return logs


def removed_offsets(file_names: list[str]) -> set[int]:
    """Return the base offsets of the segments that were removed on purpose and are not unlinked yet."""
    return {int(match[1]) for match in map(_REMOVED_LOG_FILE.fullmatch, file_names) if match and not match[3]}


def finish_swaps(disk: Disk, directory: str) -> None:
    """Complete each compaction whose log file is named `FIRST.log.END.swap`, and delete the remains of all others."""
    file_names = disk.listdir(directory)
    for match in filter(None, map(_SWAP_LOG_FILE.fullmatch, file_names)):
        base_offset = int(match["base"])
        end_offset = int(match["end"]) if match["end"] else _end_offset(disk, f"{directory}/{match[0]}", base_offset)
        for offset, suffix in filter(None, map(names.parse_segment_file, reversed(file_names))):
            # While an old log file exists, its companion files are either old or already moved away.
            if suffix == names.LOG_SUFFIX and base_offset <= offset < end_offset:
                stem = f"{directory}/{names.segment_file(offset, '')}"
                unlink_present(disk, (stem + each for each in _SWAPPED_SUFFIXES[:-1]))
                label = f"{_LAST_REMOVAL}-replaced" if offset == base_offset else _LAST_REMOVAL
                disk.rename(stem + suffix, f"{stem}-{label}{suffix}{names.DELETED_SUFFIX}")
        for suffix in _SWAPPED_SUFFIXES:
            target = f"{directory}/{names.segment_file(base_offset, suffix)}"
            if disk.exists(target + match["extra_suffix"]):
                disk.rename(target + match["extra_suffix"], target)
    unlink_present(disk, (f"{directory}/{name}" for name in file_names if name.endswith((".cleaned", ".swap"))))


def _end_offset(disk: Disk, path: str, offset: int) -> int:
    file = disk.open(path)
    try:
        for _, header in scan_batches(
            file, 0, file.size(), expected_offset=offset, gap_index=None, verify=False, leader_epoch_min=-1
        ):
            offset = header.next_offset
    except LogCorrupt:
        offset += 1
    finally:
        file.close()
    return offset


def _listed(topic_id: str, end_offset: int, rows: list[list[int]], removals: int) -> Listed:
    segments = {base_offset: (size, bool(txn_index)) for base_offset, size, txn_index in rows}
    return Listed(Uuid(bytes.fromhex(topic_id)), end_offset, segments, removals)


def _read_lines(disk: Disk, name: str) -> Any:
    """Return the lines of JSON that follow a file's checksum, or none if the file is missing or corrupt."""
    checksum, _, body = (read_optional_file(disk, name, CHECKPOINT_SIZE_MAX) or b"").partition(b"\n")
    return json.loads(b"[%s]" % body.replace(b"\n", b",")) if checksum == b"%08x" % crc32c(body) else []
