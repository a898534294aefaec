"""Finds what a switch cannot check because the source hides it from this user. Lists omit it without an error."""

from collections.abc import Callable, Iterable
from typing import Final

from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.topic_names import CONSUMER_OFFSETS, REPLAY_LEDGER, SCHEMAS
from cluster.security.acls import Acl, AclResourceType, PatternType, Permission
from tools.copying.calls import BackupAdmin
from tools.mirror.options import MirrorOptions

#: Only a user who may describe all topics learns that this topic does not exist.
_UNUSED_TOPIC: Final = "blumfeld-mirror-permission-check"
_GROUPS_CURE: Final = "grant that right, name each group with --group, or accept the risk: --skip-hidden-groups"


async def find_hidden(
    source: BackupAdmin,
    options: MirrorOptions,
    note: Callable[[str], None],
    *,
    acls: Iterable[Acl],
    may_describe_cluster: bool,
    has_registry: bool,
) -> list[str]:
    """Return sentences with their cures. `has_registry` is about the destination. Raises KafkaError."""

    async def is_denied(topic: str) -> bool:
        return await _is_any_denied(source, [topic])

    hidden = []
    if options.topics.names is None and await _is_any_denied(source, [_UNUSED_TOPIC, *_denied_names(acls, options)]):
        hidden.append(
            "topics may be missing, because the source's ACLs do not let this user describe all topics -> grant "
            "Describe on all topics, or name each topic with --topic"
        )
    if await is_denied(REPLAY_LEDGER):
        note(
            f"this user may not describe {REPLAY_LEDGER} at the source, so what `blumfeld replay` or `group redrive` "
            "has sent there counts as unsent here -> if you have used them, grant Read on that topic before the switch"
        )
    if not options.skip_schemas and await is_denied(SCHEMAS):
        sentence = (
            f"schemas are neither copied nor compared, because this user may not describe {SCHEMAS} at the source; the "
            "destination's registry may misread copied records -> grant Read and DescribeConfigs on that topic, or "
            "add --skip-schemas if the source has no registry"
        )
        if has_registry or options.topics.matches(SCHEMAS):
            hidden.append(sentence)
        else:
            note(sentence)
    if not options.skip_hidden_groups and options.groups.names is None:
        if not may_describe_cluster:
            hidden.append(f"groups may be missing, as this user may not describe the source cluster -> {_GROUPS_CURE}")
        if await is_denied(CONSUMER_OFFSETS):
            hidden.append(
                "the groups of an offline coordinator would be missing, as this user may not describe "
                f"{CONSUMER_OFFSETS} at the source -> {_GROUPS_CURE}"
            )
    return hidden


def _denied_names(acls: Iterable[Acl], options: MirrorOptions) -> set[str]:
    """Return a name for each entry that may deny a selected topic. Only the source knows to whom the entry applies."""
    return {
        acl.resource_name
        for acl in acls
        if (acl.resource_type, acl.permission) == (AclResourceType.TOPIC, Permission.DENY)
        and (acl.pattern_type is PatternType.PREFIXED or options.topics.matches(acl.resource_name))
    }


async def _is_any_denied(source: BackupAdmin, topics: list[str]) -> bool:
    described = (await source.describe_topics(topics)).values()
    return any(isinstance(each, KafkaError) and each.code is ErrorCode.TOPIC_AUTHORIZATION_FAILED for each in described)
