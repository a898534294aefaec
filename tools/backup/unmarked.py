"""Finds the committed transactions whose markers a log lacks, which a restore would otherwise abort.

A cluster that was restored from a rebuilt or an old manifest has those in the segments that it has inherited. Later
records cannot lack a marker, so each copy is searched once.
"""

import asyncio
from collections.abc import Mapping
from dataclasses import replace

from client.offsets import LATEST, READ_COMMITTED
from cluster.errors import KafkaError
from cluster.ids import TopicIdPartition, TopicPartition
from cluster.metadata.image import MetadataImage
from cluster.metadata.records import NO_LEADER
from tools.backup.folder import Folder
from tools.backup.manifest import Manifest, PartitionCopy
from tools.copying.calls import BackupAdmin
from tools.copying.contents import PRODUCER_ID_MARGIN, user_partitions


async def inherited_ends(admin: BackupAdmin, metadata: MetadataImage) -> dict[TopicIdPartition, int]:
    """Before the cut, return the last stable offset of each partition that may have inherited segments."""
    if metadata.next_producer_id < PRODUCER_ID_MARGIN:
        return {}
    keys = {
        name: key
        for key, name in user_partitions(metadata)
        if (state := metadata.topics[key.topic_id].partitions[key.partition]).is_tiered and state.leader != NO_LEADER
    }
    found = await admin.list_offsets(dict.fromkeys(keys, LATEST), isolation_level=READ_COMMITTED) if keys else {}
    return {keys[name]: each.offset for name, each in found.items() if not isinstance(each, KafkaError)}


async def with_unmarked_commits(
    admin: BackupAdmin, folder: Folder, manifest: Manifest, stable_offsets: Mapping[TopicIdPartition, int]
) -> Manifest:
    """Raises BackupError, KafkaError and OSError."""
    partitions = dict(manifest.partitions)
    for key, name in user_partitions(manifest.metadata):
        if key in stable_offsets and name not in manifest.skipped and partitions[key].unmarked_commits is None:
            committed = []
            for producer_id, offset in (await _unmarked(folder, name, partitions[key])).items():
                if offset < stable_offsets[key]:
                    data = await admin.fetch_batches(name, key.topic_id, offset, -1, 1, READ_COMMITTED)
                    if all(each.producer_id != producer_id for each in data.aborted_transactions or ()):
                        committed.append(producer_id)
            partitions[key] = replace(partitions[key], unmarked_commits=tuple(committed))
    return replace(manifest, partitions=partitions)


async def _unmarked(folder: Folder, name: TopicPartition, copy: PartitionCopy) -> dict[int, int]:
    """Return the last offset of each transaction without a marker, by producer id."""
    offsets: dict[int, int] = {}
    for chunk in folder.read(copy, name):
        for _, header in chunk.batches:
            if header.is_control:
                offsets.pop(header.producer_id, None)
            elif header.is_transactional and header.next_offset > copy.start_offset:
                offsets[header.producer_id] = header.last_offset
        await asyncio.sleep(0)
    return offsets
