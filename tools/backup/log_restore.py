"""Sends the copy of one partition to its leader in a new cluster."""

from functools import partial

from cluster.ids import TopicPartition, Uuid
from cluster.records.batch import BatchHeader
from cluster.records.record import trim_batch
from cluster.seams import Buffer
from tools.backup.calls import BackupAdmin
from tools.backup.folder import Folder
from tools.backup.manifest import PartitionCopy
from tools.backup.progress import Progress


async def restore_log(
    admin: BackupAdmin,
    folder: Folder,
    progress: Progress,
    key: TopicPartition,
    topic_id: Uuid,
    copy: PartitionCopy,
    closing_batches: bytes,
) -> None:
    """`topic_id` is that of the new topic. Raises BackupError, KafkaError and OSError."""
    send = partial(admin.restore_batches, key, topic_id, log_start_offset=copy.start_offset)
    end_offset = 0
    for data, batches in folder.read(copy, key):
        first = next((each for each in batches if each[1].next_offset > copy.start_offset), None)
        if first is not None:
            await send(from_offset(data, *first, copy.start_offset), previous_end_offset=end_offset)
            end_offset = batches[-1][1].next_offset
        progress.advance(len(data), len(data))
    if closing_batches:
        await send(closing_batches, previous_end_offset=end_offset)


def from_offset(data: bytes, position: int, header: BatchHeader, start_offset: int) -> Buffer:
    """Return the batches from `position` on, without the records below `start_offset`.

    Every replica's first segment then begins at the log start offset, which no crash can move back.
    """
    if header.base_offset >= start_offset:
        return memoryview(data)[position:]
    return trim_batch(data, header, position, start_offset) + data[position + header.size :]
