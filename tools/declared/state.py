"""Reads what a cluster has of the things that a file can declare. Raises KafkaError.

It uses only APIs that Apache Kafka has too.
"""

from collections.abc import Awaitable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Final, TypeVar

from client.admin.admin import Admin, ConfigEntry, ConfigResource, ConfigSource, ResourceType
from client.admin.calls import cluster_of
from client.errors import ClientError
from client.network.metadata import TopicMetadata
from cluster.config.share_defaults import DEAD_LETTER_TOPIC
from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.mirroring import MIRROR_KEY_PREFIX
from cluster.metadata.remote_log import COPIES_MARK, UNFINISHED_RESTORE
from cluster.metadata.topic_names import SYSTEM_TOPICS
from cluster.security.acls import Acl, AclOperation
from cluster.security.principals import user
from cluster.security.scram import ScramMechanism
from cluster.wire.messages.cluster_admin import DescribeClusterRequest
from tools.changes.dead_letter_topics import DeadLetterTopics, read_dead_letter_topics
from tools.changes.settings import is_blumfeld
from tools.configured_groups import configured_groups
from tools.declared.model import Declaration
from tools.reports.topics import OPTIONAL_TIMEOUT_MS
from tools.security.users import list_users

T = TypeVar("T")

#: Tools keep their state in the configs whose keys begin with these texts.
STATE_KEYS: Final = (
    *(MIRROR_KEY_PREFIX, COPIES_MARK, UNFINISHED_RESTORE),
    *("leader.replication.throttled.replicas", "follower.replication.throttled.replicas"),
)
#: The client has no name for the source of a group's own config.
_OWN_SOURCES: Final = (ConfigSource.TOPIC, ConfigSource.UNKNOWN)
_OPEN_WITHOUT_ENTRIES: Final = "allow.everyone.if.no.acl.found"


@dataclass(frozen=True, slots=True, kw_only=True)
class Configs:
    """The configs of a topic or a group."""

    #: The values that apply, including the inherited ones.
    values: Mapping[str, str] = field(default_factory=dict)
    own: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True, kw_only=True)
class Security:
    #: None if the cluster has no authorizer.
    acls: Collection[Acl] | None = ()
    #: Whether all users may use a resource without ACLs, or the brokers hide that. They are asked only if ACLs change.
    is_open_without_entries: bool = False
    mechanisms: Mapping[str, Collection[ScramMechanism]] = field(default_factory=dict)
    #: The limits that apply to one user, whatever the client id.
    quotas: Mapping[str, Mapping[str, float]] = field(default_factory=dict)
    #: The entities of all other quotas.
    other_quotas: Sequence[Mapping[str, str | None]] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterState:
    """A section that the declaration lacks is not read, so that the user needs no permission for it."""

    topics: Mapping[str, TopicMetadata] = field(default_factory=dict)
    #: The configs of the declared topics that exist.
    topic_configs: Mapping[str, Configs] = field(default_factory=dict)
    security: Security = Security()
    queue_configs: Mapping[str, Configs] = field(default_factory=dict)
    #: The groups that have members or offsets, or may have some that the user cannot see.
    groups: Collection[str] = ()
    #: The dead-letter topics of the declared queues.
    dead_letters: DeadLetterTopics = field(default_factory=DeadLetterTopics)
    #: Whether a queue has a dead-letter topic by default, as on Blumfeld.
    has_default_dead_letters: bool = False

    def dead_letter_topic(self, queue: str, declared: Mapping[str, str]) -> str:
        """Return the topic that a queue has once it has the `declared` configs, or nothing."""
        return {**self.queue_configs[queue].values, **declared}.get(DEAD_LETTER_TOPIC, "").strip()


async def read_state(admin: Admin, declared: Declaration, *, only_declared_keys: bool = False) -> ClusterState:
    """A topic has dozens of configs. With `only_declared_keys`, the state does not show which the file omits."""
    topics = await read_topics(admin) if declared.topics else {}
    await _refuse_hidden(admin, declared.topics.keys() - topics.keys())
    keys = {key for each in declared.topics.values() for key in each.configs} if only_declared_keys else None
    state = ClusterState(
        topics=topics,
        topic_configs=await read_configs(admin, ResourceType.TOPIC, declared.topics.keys() & topics.keys(), keys),
        security=await read_security(admin, declared) if declared.services else Security(),
        queue_configs=await read_configs(admin, ResourceType.GROUP, declared.queues),
        groups=await _groups_in_use(admin, declared.queues) if declared.queues else (),
    )
    if only_declared_keys or not (declared.topics or declared.queues):
        return state
    names = {state.dead_letter_topic(*each) for each in declared.queues.items()} - {""}
    found = await read_dead_letter_topics(admin, names)
    return replace(state, dead_letters=found, has_default_dead_letters=await is_blumfeld(admin))


async def _refuse_hidden(admin: Admin, unlisted: Collection[str]) -> None:
    """A list omits the topics that the user may not describe, which would then look missing."""
    described = await admin.describe_topics(sorted(unlisted)) if unlisted else {}
    for name, found in described.items():
        if isinstance(found, KafkaError) and found.code is ErrorCode.TOPIC_AUTHORIZATION_FAILED:
            problem, advice = "this user cannot see whether the topic exists", "allow Describe on the topic"
            raise ClientError(found.code, problem, subject=name, advice=advice)


async def _groups_in_use(admin: Admin, queues: Collection[str]) -> Collection[str]:
    """Without Describe on the cluster, the list omits groups whose configs the user may still change."""
    cluster, request = cluster_of(admin), DescribeClusterRequest(include_cluster_authorized_operations=True)
    deadline = cluster.deadline()
    response = await cluster.retrying(lambda: cluster.request(None, request, deadline), deadline)
    if not response.cluster_authorized_operations & 1 << AclOperation.DESCRIBE:
        return queues
    return {each.group_id for each in await admin.list_groups()}


async def read_topics(admin: Admin) -> dict[str, TopicMetadata]:
    """A partition that is being moved has the replicas at which it will end, if the user may see that."""
    topics = {each.name: each for each in await admin.list_topics() if each.name not in SYSTEM_TOPICS}
    partitions = {name: dict(each.partitions) for name, each in topics.items()}
    with suppress(KafkaError):
        moves = await admin.list_partition_reassignments(timeout_ms=OPTIONAL_TIMEOUT_MS)
        for (name, number), move in moves.items():
            if found := partitions.get(name, {}).get(number):
                staying = tuple(each for each in move.replicas if each not in move.removing)
                partitions[name][number] = replace(found, replicas=staying)
    return {name: replace(each, partitions=partitions[name]) for name, each in topics.items()}


async def read_configs(
    admin: Admin, kind: ResourceType, names: Collection[str], keys: Collection[str] | None = None
) -> dict[str, Configs]:
    described = await admin.describe_configs([ConfigResource(kind, name) for name in sorted(names)], names=keys)
    return {resource.name: _configs_of(entries) for resource, entries in described.items()}


async def read_security(admin: Admin, declared: Declaration | None = None) -> Security:
    """Without a declaration, read everything. Hosted clusters may refuse to describe users or quotas."""
    services = None if declared is None else declared.services.values()
    has_users = services is None or any(each.password for each in services)
    has_quotas = services is None or any(each.quotas for each in services)
    users = await list_users(admin) if has_users else {}
    of_users, others = {}, []
    if has_quotas:
        for quota in await admin.describe_client_quotas():
            if (name := quota.entity.get("user")) is not None and len(quota.entity) == 1:
                of_users[name] = quota.limits
            else:
                others.append(quota.entity)
    acls = await _unless(ErrorCode.SECURITY_DISABLED, admin.describe_acls())
    wanted = {user(name): each.acls for name, each in declared.services.items()} if declared else {}
    present = {each for each in acls or () if each.principal in wanted}
    differs = acls is not None and present != set().union(*wanted.values())
    return Security(
        acls=acls,
        is_open_without_entries=differs and await _is_open_without_entries(admin),
        mechanisms={name: [each.mechanism for each in infos] for name, infos in users.items()},
        quotas=of_users,
        other_quotas=others,
    )


async def _is_open_without_entries(admin: Admin) -> bool:
    """The user may lack the permission to read the setting, and Apache Kafka never shows its value."""
    cluster = await admin.describe_cluster()
    brokers = [ConfigResource(ResourceType.BROKER, str(each.node_id)) for each in cluster.brokers]
    return any(
        isinstance(entries, KafkaError) or [(each.value or "").strip().lower() for each in entries] != ["false"]
        for entries in (await admin.describe_configs(brokers, names=[_OPEN_WITHOUT_ENTRIES])).values()
    )


async def list_configured_groups(admin: Admin) -> list[str] | None:
    """Return None for Apache Kafka before 4.1, which cannot list them."""
    cluster = cluster_of(admin)
    deadline = cluster.deadline()
    listing = cluster.retrying(lambda: configured_groups(cluster, deadline), deadline)
    return await _unless(ErrorCode.UNSUPPORTED_VERSION, listing)


def _configs_of(entries: Sequence[ConfigEntry] | KafkaError) -> Configs:
    if isinstance(entries, KafkaError):
        raise entries
    known = [each for each in entries if each.value is not None]
    return Configs(
        values={each.name: each.value or "" for each in known},
        own={
            each.name: each.value or ""
            for each in known
            if each.source in _OWN_SOURCES and not each.name.startswith(STATE_KEYS)
        },
    )


async def _unless(code: ErrorCode, call: Awaitable[T]) -> T | None:
    try:
        return await call
    except KafkaError as error:
        if error.code is not code:
            raise
        return None
