"""Kafka's offset checkpoints, made from the catalog. Only tools, earlier releases and the importer read them."""

from broker.log import names
from broker.log.catalog.copies import render_sequence
from broker.log.catalog.edits import Contents
from broker.log.catalog.entry import EMPTY, LogEntry
from broker.log.checkpoints import render_offsets


def exported_files(contents: Contents) -> dict[str, bytes]:
    """Return the content of each file, by its name."""
    logs = [(each, entry) for name, entry in contents.logs.items() if (each := names.parse_partition_directory(name))]
    offsets = {
        names.CLEANER_CHECKPOINT: {each: entry.clean_end_offset for each, entry in logs if _may_have_gaps(entry)},
        names.LOG_START_CHECKPOINT: {each: start for each, entry in logs if (start := entry.claimed_start_offset)},
        names.RECOVERY_POINT_CHECKPOINT: {each: entry.recovery_point for each, entry in logs},
        names.HIGH_WATERMARK_CHECKPOINT: {each: max(entry.high_watermark, entry.lost_until) for each, entry in logs},
    }
    files = {name: render_offsets(each) for name, each in offsets.items()}
    return files | {names.CATALOG_SEQUENCE: render_sequence(contents.sequence)}


def _may_have_gaps(entry: LogEntry) -> bool:
    return entry.clean_end_offset > 0 or any(segment.gap_index != EMPTY for segment in entry.segments)
