"""Reads a file of batches that a broker has rescued before deleting them. The file never changes."""

from collections.abc import Callable
from contextlib import closing
from pathlib import Path

from broker.log.deletion.rescue import DIRECTORY, parse_name
from broker.log.opening.remains import intact_batches
from client.consumer.record_reader import ConsumerRecord, read_records
from cluster.errors import KafkaError
from node.salvage.recovery import SalvageError
from node.salvage.scratch_disk import ScratchDisk


def read_deleted(path: Path, on_record: Callable[[ConsumerRecord], object]) -> list[str]:
    """Pass on the records of the intact batches, and return warnings about the file. Raises SalvageError."""
    name = parse_name(path.name)
    if name is None:
        raise SalvageError(f"{path} is not named like the files in DATA/{DIRECTORY}; for a log, see salvage records")
    transactional = 0
    with closing(ScratchDisk(str(path.parent)).open_original(str(path))) as file:
        unread_bytes = file.size()
        for header, data, _ in intact_batches(file, 0, name.first_offset, None, has_gaps=True):
            try:
                records = [] if header.is_control else read_records(name.partition, data, header, 0)
            except KafkaError:
                continue
            for record in records:
                on_record(record)
            unread_bytes -= header.size
            transactional += len(records) if header.is_transactional else 0
    warnings = [f"{unread_bytes} bytes are corrupt, and are left out"] if unread_bytes else []
    if transactional:
        warnings.append(f"{transactional} records are part of transactions, which may not have been committed")
    return warnings
