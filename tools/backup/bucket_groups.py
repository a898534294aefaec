"""Decides where the groups stand after a restore from the object store. No I/O."""

from collections.abc import Mapping

from client.offsets import OffsetAndMetadata
from cluster.bucket.state import SavedGroup, SavedOffset
from cluster.ids import TopicIdPartition, TopicPartition
from tools.backup.manifest import PartitionCopy
from tools.copying.contents import GroupOffsets

Groups = Mapping[str, SavedGroup]


def not_beyond(point: Groups, latest: Groups, *, is_exact: bool) -> dict[str, SavedGroup]:
    """Return the offsets at the point, as later output may be lost. Unless `is_exact`, a later move back counts.

    Without an offset at the point, a group goes to 0, because auto.offset.reset could make it skip the input.
    """
    groups = dict(point)
    for group_id, group in latest.items():
        earlier = point[group_id].offsets if group_id in point and point[group_id].is_share == group.is_share else ()
        offsets = {each[:2]: each for each in earlier}
        for each in group.offsets:
            known = offsets.get(each[:2], each._replace(offset=0, metadata=""))
            offsets[each[:2]] = each if each.offset < known.offset and not is_exact else known
        groups[group_id] = SavedGroup(group.is_share, tuple(offsets.values()))
    return groups


def behind(groups: Mapping[str, GroupOffsets], others: Mapping[str, GroupOffsets]) -> set[str]:
    """Return the groups that have a lower offset in some partition than in `others`."""
    return {
        group_id
        for group_id in groups.keys() & others.keys()
        if any(at.offset < others[group_id].offsets.get(key, at).offset for key, at in groups[group_id].offsets.items())
    }


def within_logs(
    groups: Groups,
    partitions: Mapping[TopicIdPartition, TopicPartition],
    copies: Mapping[TopicIdPartition, PartitionCopy],
) -> dict[str, GroupOffsets]:
    """A group beyond the restored end would skip the new records, and so may one below the start."""
    by_id = {(key.topic_id.hex(), key.partition): key for key in partitions}

    def place(saved: SavedOffset) -> OffsetAndMetadata:
        copy = copies[by_id[saved[:2]]]
        return OffsetAndMetadata(min(max(saved.offset, copy.start_offset), copy.end_offset), saved.metadata)

    return {
        group_id: GroupOffsets(
            is_share=group.is_share,
            offsets={partitions[by_id[each[:2]]]: place(each) for each in group.offsets if each[:2] in by_id},
        )
        for group_id, group in groups.items()
    }
