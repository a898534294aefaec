"""Reads and sets the position of a group of any type: its committed offsets, or the start offsets of a share group."""

from collections.abc import Mapping

from client.admin.admin import Admin
from client.offsets import OffsetAndMetadata
from cluster.errors import KafkaError
from cluster.ids import TopicPartition


async def group_offsets(admin: Admin, group_id: str, *, share: bool) -> dict[TopicPartition, OffsetAndMetadata]:
    if not share:
        return await admin.list_group_offsets(group_id)
    progress = await admin.list_share_group_offsets(group_id)
    return {each.partition: OffsetAndMetadata(each.start_offset) for each in progress if each.start_offset is not None}


async def set_group_offsets(
    admin: Admin, group_id: str, offsets: Mapping[TopicPartition, int], *, share: bool
) -> dict[TopicPartition, KafkaError | None]:
    if share:
        return await admin.alter_share_group_offsets(group_id, offsets)
    return await admin.alter_group_offsets(group_id, {key: OffsetAndMetadata(at) for key, at in offsets.items()})
