"""Copies the offsets of groups. Leader epochs are left out, because the copied batches have the destination's."""

from collections.abc import Collection, Mapping
from dataclasses import replace
from typing import Final

from client.backup.calls import BackupAdmin
from client.backup.manifest import GroupOffsets
from client.backup.progress import work_through
from client.backup.restore import raise_first
from client.mirror.checkpoints import CHECKPOINT_GROUP
from client.mirror.errors import at_source
from client.mirror.options import Patterns
from client.offsets import LATEST
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition

_HAS_MEMBERS: Final = (ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.NON_EMPTY_GROUP, ErrorCode.REBALANCE_IN_PROGRESS)


async def read_groups(
    source: BackupAdmin, patterns: Patterns, partitions: Collection[TopicPartition]
) -> dict[str, GroupOffsets]:
    """Return the offsets that the selected groups have in `partitions`. Raises KafkaError."""
    with at_source():
        selected = await source.all_group_offsets(is_selected=patterns.matches)
    groups = {}
    for name, group in selected.items():
        offsets = {key: at for key, at in group.offsets.items() if key in partitions}
        if offsets and name != CHECKPOINT_GROUP:
            groups[name] = replace(group, offsets=offsets)
    return groups


async def write_groups(destination: BackupAdmin, groups: Mapping[str, GroupOffsets]) -> dict[str, str]:
    """Commit the offsets that differ, none beyond the copy's end. Return why the other groups were not copied.

    Raises KafkaError.
    """
    if not groups:
        return {}
    # Another run may have copied more than this one. Its offsets must not be lowered to this run's positions.
    ends = await destination.offsets_at({key for group in groups.values() for key in group.offsets}, LATEST)
    present = await destination.all_group_offsets(is_selected=lambda name: name in groups)
    refused = {}

    async def write(name: str) -> None:
        before = present[name].offsets if name in present else {}
        wanted = {key: at._replace(offset=min(at.offset, ends[key].offset)) for key, at in groups[name].offsets.items()}
        changed = {key: at for key, at in wanted.items() if before.get(key) != at}
        try:
            if changed and groups[name].is_share:
                starts = {key: at.offset for key, at in changed.items()}
                raise_first((await destination.alter_share_group_offsets(name, starts)).values())
            elif changed:
                raise_first((await destination.alter_group_offsets(name, changed)).values())
        except KafkaError as error:
            reason = (
                "the group has members at the destination -> stop those consumers"
                if error.code in _HAS_MEMBERS
                else error
            )
            refused[name] = f"the offsets of the group {name} are not copied: {reason}"

    await work_through(groups, write)
    return refused
