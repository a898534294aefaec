"""Finds the groups that read the origins of dead letters."""

from collections.abc import Collection, Mapping
from typing import Final

from client.admin.admin import Admin
from cluster.errors import ErrorCode, KafkaError
from tools.mirror.checkpoints import CHECKPOINT_GROUP
from tools.replay.audience import Readership
from tools.reports.group_lags import read_topics

_TIMEOUT_MS: Final = 30_000


async def find_readership(admin: Admin, failed: Mapping[str, Collection[str]]) -> Readership:
    """`failed` is that of `Readership`."""
    try:
        # A mirror keeps its checkpoints as offsets, but reads nothing here.
        listed = [each for each in await admin.list_groups() if each.group_id != CHECKPOINT_GROUP]
        topics = await read_topics(admin, listed, _TIMEOUT_MS)
    except KafkaError as error:
        return Readership(failed=failed, problem=str(error))
    known = {group: names for group, names in topics.items() if not isinstance(names, KafkaError)}
    readers = {topic: frozenset(group for group, names in known.items() if topic in names) for topic in failed}
    errors = {group: error for group, error in topics.items() if isinstance(error, KafkaError)}
    # A list omits the groups that this user may not describe, so a failed group that is missing can reveal that.
    if unlisted := {group for groups in failed.values() for group in groups if group} - topics.keys():
        described = await admin.describe_groups([min(unlisted)])
        errors |= {group: it for group, it in described.items() if isinstance(it, KafkaError) and _is_denial(it)}
    problems = (
        f"the group {group} is hidden from this user, so others may be too" if _is_denial(error) else str(error)
        for group, error in errors.items()
    )
    share_groups = frozenset(each.group_id for each in listed if each.type == "share")
    return Readership(failed=failed, readers=readers, share_groups=share_groups, problem=next(problems, None))


def _is_denial(error: KafkaError) -> bool:
    return error.code is ErrorCode.GROUP_AUTHORIZATION_FAILED
