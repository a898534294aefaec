"""Sends the copy of one partition to its leader in a new cluster."""

from functools import partial

from client.backup.calls import BackupAdmin
from client.backup.folder import Folder
from client.backup.manifest import PartitionCopy
from client.backup.progress import Progress
from cluster.ids import TopicPartition, Uuid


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
        first = next((position for position, header in batches if header.next_offset > copy.start_offset), None)
        if first is not None:
            await send(memoryview(data)[first:], previous_end_offset=end_offset)
            end_offset = batches[-1][1].next_offset
        progress.advance(len(data), len(data))
    if closing_batches:
        await send(closing_batches, previous_end_offset=end_offset)
