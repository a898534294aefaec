"""Sends the copy of one partition to its leader in a new cluster."""

from functools import partial

from cluster.ids import TopicPartition, Uuid
from tools.backup.folder import Folder
from tools.backup.manifest import PartitionCopy
from tools.copying.calls import BackupAdmin
from tools.copying.fetched_batches import from_offset
from tools.copying.progress import Progress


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
