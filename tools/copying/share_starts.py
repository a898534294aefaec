"""Gives a share group a start offset in the partitions for which its cluster reports none.

Kafka stores a start offset only once a record of the partition has been acknowledged. Until then the group's
`share.auto.offset.reset` decides, which a copy of the group does not have.
"""

from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Final

from client.admin.admin import ConfigResource, ResourceType
from client.offsets import EARLIEST, LATEST, OffsetAndMetadata
from client.wording import some_of
from cluster.config.offset_reset import reset_duration_ms
from cluster.errors import KafkaError
from tools.copying.calls import BackupAdmin
from tools.copying.contents import GroupOffsets

_RESET: Final = "share.auto.offset.reset"


async def with_share_starts(
    admin: BackupAdmin, groups: Mapping[str, GroupOffsets], note: Callable[[str], None]
) -> dict[str, GroupOffsets]:
    """Return the groups with an offset for each of their `unstarted` partitions. Raises KafkaError."""
    result = dict(groups)
    resources = [ConfigResource(ResourceType.GROUP, name) for name, group in groups.items() if group.unstarted]
    for resource, entries in (await admin.describe_configs(resources, names=(_RESET,))).items():
        group = groups[resource.name]
        strategy = None if isinstance(entries, KafkaError) else next((each.value for each in entries), None)
        starts = await admin.offsets_at(group.unstarted, EARLIEST if strategy in (None, "earliest") else LATEST)
        if (duration_ms := reset_duration_ms(strategy or "")) is not None:
            recent = await admin.offsets_at(group.unstarted, max(0, admin.cluster.clock.wall_ms() - duration_ms))
            starts |= {key: at for key, at in recent.items() if at.offset >= 0}
        offsets = {**group.offsets, **{key: OffsetAndMetadata(at.offset) for key, at in starts.items()}}
        result[resource.name] = replace(group, offsets=offsets, unstarted=frozenset())
        names = some_of({f"{key.topic}/{key.partition}" for key in group.unstarted})
        rule = f"by {_RESET}={strategy}" if strategy else f"at the earliest record, as its {_RESET} cannot be read"
        note(f"the share group {resource.name} has no start offset in {names}, and begins there {rule}")
    return result
