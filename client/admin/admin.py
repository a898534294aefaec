"""The `Admin` client and its calls for topics, configs and records.

The other calls come from mixins, one module per subject: offsets, groups, transactions, features, cluster, quorum,
history, users, ACLs and quotas. They translate between the admin APIs and plain values. A call on several resources
returns a result or an error for each; a call on one resource raises its error.

Transient errors are retried, and so is a request whose response was lost. An "already exists" error after a retry may
therefore mean that the first attempt succeeded; the error message points this out.

Source: KIP-4, KIP-107, KIP-195, KIP-339 (incremental configuration), KIP-525, KIP-700.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import IntEnum
from functools import lru_cache, partial
from typing import Final, TypeVar

from client.admin.access_checks import AccessChecksAdmin
from client.admin.acls import AclAdmin
from client.admin.calls import error_or_none
from client.admin.cluster import ClusterAdmin
from client.admin.features import FeatureAdmin
from client.admin.groups import GroupAdmin
from client.admin.history import HistoryAdmin
from client.admin.offsets import OffsetAdmin
from client.admin.quorum import QuorumAdmin
from client.admin.quotas import QuotaAdmin
from client.admin.share_groups import ShareGroupAdmin
from client.admin.signatures import check_arguments, check_fields
from client.admin.transactions import TransactionAdmin
from client.admin.users import UserAdmin
from client.errors import ClientError, failure
from client.network.client import Cluster
from client.network.connection import Connection
from client.network.leader_requests import LeaderEpochs, ask_leaders
from client.network.metadata import TopicMetadata, topic_metadata
from client.network.retry import TRANSIENT, TRANSIENT_OR_UNKNOWN_TOPIC, Deadline
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition, Uuid
from cluster.wire.messages.configs import (
    DescribeConfigsRequest,
    DescribeConfigsResource,
    DescribeConfigsResourceResult,
    IncrementalAlterableConfig,
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResource,
)
from cluster.wire.messages.topics import (
    CreatableReplicaAssignment,
    CreatableTopic,
    CreatableTopicConfig,
    CreatableTopicConfigs,
    CreatePartitionsRequest,
    CreatePartitionsTopic,
    CreateTopicsRequest,
    DeleteRecordsPartition,
    DeleteRecordsPartitionResult,
    DeleteRecordsRequest,
    DeleteRecordsTopic,
    DeleteTopicsRequest,
    DeleteTopicState,
)

ResultT = TypeVar("ResultT")

#: Partition count or replication factor that selects the cluster's default.
BROKER_DEFAULT: Final = -1
#: Offset for `delete_records` that deletes everything below the high watermark.
HIGH_WATERMARK: Final = -1
_RESOURCES_PER_REQUEST: Final = 200


class ResourceType(IntEnum):
    """The types of resource that have a config. The values are the protocol's."""

    TOPIC = 2
    BROKER = 4
    BROKER_LOGGER = 8
    GROUP = 32


class ConfigSource(IntEnum):
    """The origin of a config value. The values are those used by DescribeConfigs."""

    UNKNOWN = -1
    TOPIC = 1
    DYNAMIC_BROKER = 2
    DYNAMIC_DEFAULT_BROKER = 3
    STATIC_BROKER = 4
    DEFAULT = 5


class AlterOperation(IntEnum):
    """An operation on a config key. APPEND and SUBTRACT apply to list values."""

    SET = 0
    DELETE = 1
    APPEND = 2
    SUBTRACT = 3


@dataclass(frozen=True, slots=True)
class ConfigResource:
    """A resource that has a config. For brokers, `name` is the broker id, or "" for the cluster-wide default."""

    type: ResourceType
    name: str


@dataclass(frozen=True, slots=True)
class ConfigEntry:
    """One config key and its value. `value` is None if it is sensitive or unset."""

    name: str
    value: str | None
    source: ConfigSource
    is_read_only: bool = False
    is_sensitive: bool = False


@dataclass(frozen=True, slots=True)
class ConfigChange:
    """A change to one config key. `value` is None only for DELETE."""

    name: str
    value: str | None
    operation: AlterOperation = AlterOperation.SET


@dataclass(frozen=True, slots=True, kw_only=True)
class NewTopic:
    """A topic to create.

    If `assignments` lists the brokers of each partition, leave `partitions` and `replication_factor` at their defaults.
    """

    name: str
    partitions: int = BROKER_DEFAULT
    replication_factor: int = BROKER_DEFAULT
    configs: Mapping[str, str] = field(default_factory=dict)
    assignments: Sequence[Sequence[int]] = ()

    def __post_init__(self) -> None:
        check_fields(self)


@dataclass(frozen=True, slots=True, kw_only=True)
class CreatedTopic:
    """A created or validated topic. Fields that an old broker does not report are the zero UUID, -1 or empty."""

    name: str
    topic_id: Uuid
    partitions: int
    replication_factor: int
    configs: tuple[ConfigEntry, ...]


@check_arguments
class Admin(
    OffsetAdmin,
    GroupAdmin,
    ShareGroupAdmin,
    TransactionAdmin,
    FeatureAdmin,
    ClusterAdmin,
    QuorumAdmin,
    AccessChecksAdmin,
    HistoryAdmin,
    UserAdmin,
    AclAdmin,
    QuotaAdmin,
):
    """The admin client: `Admin({"bootstrap.servers": "host:9092"})` or `Admin(bootstrap_servers="host:9092")`.

    Use it with `async with`. Every call raises KafkaError and takes a `timeout_ms` that covers all retries (default:
    default.api.timeout.ms). If a change fails after an attempt whose response was lost, the error says that the call
    may have succeeded. The constructor raises ConfigError.
    """

    # Topics.

    async def create_topics(
        self, topics: Sequence[NewTopic], *, validate_only: bool = False, timeout_ms: int | None = None
    ) -> dict[str, CreatedTopic | KafkaError]:
        deadline = self._cluster.deadline(timeout_ms)
        request = CreateTopicsRequest(
            topics=[_to_creatable_topic(topic) for topic in topics],
            timeout_ms=self._cluster.broker_timeout_ms(deadline),
            validate_only=validate_only,
        )
        # A validation changes nothing, so it can also be repeated after a timeout.
        retry_on = TRANSIENT | {ErrorCode.REQUEST_TIMED_OUT} if validate_only else TRANSIENT

        async def attempt() -> dict[str, CreatedTopic | KafkaError]:
            response = await self._call_controller(request, deadline)
            results: dict[str, CreatedTopic | KafkaError] = {}
            for item in response.topics:
                if item.error_code != ErrorCode.NONE:
                    results[item.name] = failure(item.error_code, item.name, item.error_message)
                    continue
                results[item.name] = CreatedTopic(
                    name=item.name,
                    topic_id=item.topic_id,
                    partitions=item.num_partitions,
                    replication_factor=item.replication_factor,
                    configs=_entries(item.configs or ()),
                )
            return _raise_transient(results, retry_on)

        return await self._cluster.retrying(attempt, deadline, retry_on)

    async def create_topic(
        self, topic: NewTopic, *, validate_only: bool = False, timeout_ms: int | None = None
    ) -> CreatedTopic:
        results = await self.create_topics([topic], validate_only=validate_only, timeout_ms=timeout_ms)
        return _single_result(results, topic.name)

    async def delete_topics(
        self, names: Collection[str], *, timeout_ms: int | None = None
    ) -> dict[str, KafkaError | None]:
        """Delete topics. Return None for each deleted topic and the error for each other."""
        deadline = self._cluster.deadline(timeout_ms)
        request = DeleteTopicsRequest(
            topics=[DeleteTopicState(name=name) for name in names],
            topic_names=list(names),
            timeout_ms=self._cluster.broker_timeout_ms(deadline),
        )

        async def attempt() -> dict[str, KafkaError | None]:
            response = await self._call_controller(request, deadline)
            return _raise_transient(
                {
                    item.name or "": error_or_none(item.error_code, item.name or "", item.error_message)
                    for item in response.responses
                }
            )

        return await self._cluster.retrying(attempt, deadline)

    async def list_topics(self, *, internal: bool = False, timeout_ms: int | None = None) -> list[TopicMetadata]:
        """Return the topics that this user may see, sorted by name. Set `internal` to include internal topics."""
        response = await self._cluster.describe_topics(None, self._cluster.deadline(timeout_ms))
        topics = [topic_metadata(item) for item in response.topics if item.error_code == ErrorCode.NONE]
        return sorted((topic for topic in topics if internal or not topic.is_internal), key=lambda topic: topic.name)

    async def describe_topics(
        self, names: Collection[str], *, timeout_ms: int | None = None
    ) -> dict[str, TopicMetadata | KafkaError]:
        response = await self._cluster.describe_topics(names, self._cluster.deadline(timeout_ms))
        return {
            item.name: failure(item.error_code, item.name) if item.error_code else topic_metadata(item)
            for item in response.topics
            if item.name is not None
        }

    async def wait_for_topic(self, name: str, *, timeout_ms: int | None = None) -> TopicMetadata:
        """Wait until a newly created topic is visible and each of its partitions has a leader."""
        deadline = self._cluster.deadline(timeout_ms)

        async def attempt() -> TopicMetadata:
            topic = (await self.describe_topics([name], timeout_ms=deadline.remaining_ms()))[name]
            if isinstance(topic, KafkaError):
                raise topic
            for partition in topic.partitions.values():
                if partition.leader_id < 0:
                    raise failure(ErrorCode.LEADER_NOT_AVAILABLE, f"{name}/{partition.partition}")
            return topic

        return await self._cluster.retrying(attempt, deadline, TRANSIENT_OR_UNKNOWN_TOPIC)

    async def create_partitions(
        self, topic: str, total: int, *, validate_only: bool = False, timeout_ms: int | None = None
    ) -> None:
        """Increase the partition count to `total`. This can change the partition to which a key maps."""
        deadline = self._cluster.deadline(timeout_ms)
        request = CreatePartitionsRequest(
            topics=[CreatePartitionsTopic(name=topic, count=total, assignments=None)],
            timeout_ms=self._cluster.broker_timeout_ms(deadline),
            validate_only=validate_only,
        )

        async def attempt() -> None:
            response = await self._call_controller(request, deadline)
            for item in response.results:
                if item.error_code != ErrorCode.NONE:
                    raise failure(item.error_code, item.name, item.error_message)

        await self._cluster.retrying(attempt, deadline)

    # Configuration.

    async def describe_configs(
        self,
        resources: Sequence[ConfigResource],
        *,
        names: Collection[str] | None = None,
        timeout_ms: int | None = None,
    ) -> dict[ConfigResource, tuple[ConfigEntry, ...] | KafkaError]:
        """Return each resource's config, sorted by key and limited to `names` if given.

        A broker's config is requested from that broker. Many resources are requested in pages, so that no request keeps
        a broker busy for long; `timeout_ms` applies to each page.
        """
        results: dict[ConfigResource, tuple[ConfigEntry, ...] | KafkaError] = {}
        for start in range(0, len(resources), _RESOURCES_PER_REQUEST):
            page = resources[start : start + _RESOURCES_PER_REQUEST]
            results |= await self._describe_config_page(page, names, self._cluster.deadline(timeout_ms))
        return results

    async def _describe_config_page(
        self, resources: Sequence[ConfigResource], names: Collection[str] | None, deadline: Deadline
    ) -> dict[ConfigResource, tuple[ConfigEntry, ...] | KafkaError]:
        by_node = _by_node(resources)

        async def describe_on_broker(node_id: int | None) -> dict[ConfigResource, tuple[ConfigEntry, ...] | KafkaError]:
            request = DescribeConfigsRequest(
                resources=[
                    DescribeConfigsResource(
                        resource_type=resource.type,
                        resource_name=resource.name,
                        configuration_keys=None if names is None else list(names),
                    )
                    for resource in by_node[node_id]
                ]
            )
            return {
                ConfigResource(ResourceType(item.resource_type), item.resource_name): (
                    error_or_none(item.error_code, item.resource_name, item.error_message) or _entries(item.configs)
                )
                for item in (await self._cluster.request(node_id, request, deadline)).results
            }

        results = await self._cluster.retrying(partial(describe_on_broker, None), deadline) if None in by_node else {}
        brokers = [node_id for node_id in by_node if node_id is not None]
        for result in (await self._for_each_broker(brokers, describe_on_broker, deadline)).values():
            if isinstance(result, KafkaError):
                raise result
            results |= result
        return results

    async def alter_configs(
        self,
        resource: ConfigResource,
        changes: Iterable[ConfigChange],
        *,
        validate_only: bool = False,
        timeout_ms: int | None = None,
    ) -> None:
        """Change the given config keys and keep all others."""
        deadline = self._cluster.deadline(timeout_ms)
        request = IncrementalAlterConfigsRequest(
            resources=[
                IncrementalAlterConfigsResource(
                    resource_type=resource.type,
                    resource_name=resource.name,
                    configs=[
                        IncrementalAlterableConfig(
                            name=change.name, config_operation=change.operation, value=change.value
                        )
                        for change in changes
                    ],
                )
            ],
            validate_only=validate_only,
        )
        node_id = _responsible_broker(resource)

        async def attempt() -> None:
            if node_id is None:
                response = await self._call_controller(request, deadline)
            else:
                response = await self._cluster.request(node_id, request, deadline)
            for item in response.responses:
                if item.error_code != ErrorCode.NONE:
                    raise failure(item.error_code, item.resource_name, item.error_message)

        await self._cluster.retrying(attempt, deadline)

    # Records.

    async def delete_records(
        self, before: Mapping[TopicPartition, int], *, timeout_ms: int | None = None
    ) -> dict[TopicPartition, int | KafkaError]:
        """Delete the records below each offset (all records for HIGH_WATERMARK). Return the new log start offsets."""
        return await delete_before(self._cluster, before, self._cluster.deadline(timeout_ms))


async def delete_before(
    cluster: Cluster, before: Mapping[TopicPartition, int], deadline: Deadline, *, even_if_compacted: bool = False
) -> dict[TopicPartition, int | KafkaError]:
    def deletion(topic: str, number: int) -> DeleteRecordsPartition:
        offset = before[TopicPartition(topic, number)]
        return DeleteRecordsPartition(partition_index=number, offset=offset, even_if_compacted=even_if_compacted)

    async def ask(connection: Connection, epochs: LeaderEpochs) -> dict[TopicPartition, int | KafkaError]:
        request = DeleteRecordsRequest(
            topics=[
                DeleteRecordsTopic(name=topic, partitions=[deletion(topic, number) for number in numbers])
                for topic, numbers in epochs.items()
            ],
            timeout_ms=cluster.broker_timeout_ms(deadline),
        )
        response = await cluster.request(connection, request, deadline)
        return {
            TopicPartition(topic.name, item.partition_index): _deletion_result(topic.name, item)
            for topic in response.topics
            for item in topic.partitions
        }

    return await ask_leaders(cluster, before, ask, deadline, TRANSIENT)


def _deletion_result(topic: str, item: DeleteRecordsPartitionResult) -> int | KafkaError:
    """A response to DeleteRecords has no message, so this adds the causes that the error code does not name."""
    subject = f"{topic}/{item.partition_index}"
    match item.error_code:
        case ErrorCode.NONE:
            return item.low_watermark
        case ErrorCode.POLICY_VIOLATION:
            cause = "the topic has cleanup.policy=compact, or is a read-only mirrored topic"
            advice = "`blumfeld topic clear` deletes all records of a compacted topic"
        case ErrorCode.REQUEST_TIMED_OUT:
            cause = "the deletion has begun, but is not stored yet, so a crash can still undo it"
            advice = "repeat the deletion; if it fails again, check the disks with `blumfeld cluster status`"
        case _:
            return failure(item.error_code, subject)
    return ClientError(ErrorCode(item.error_code), cause, subject=subject, advice=advice)


def _to_creatable_topic(topic: NewTopic) -> CreatableTopic:
    return CreatableTopic(
        name=topic.name,
        num_partitions=topic.partitions,
        replication_factor=topic.replication_factor,
        assignments=[
            CreatableReplicaAssignment(partition_index=index, broker_ids=list(brokers))
            for index, brokers in enumerate(topic.assignments)
        ],
        configs=[CreatableTopicConfig(name=name, value=value) for name, value in sorted(topic.configs.items())],
    )


def _raise_transient(results: dict[str, ResultT], codes: Collection[ErrorCode] = TRANSIENT) -> dict[str, ResultT]:
    """Raise to trigger a retry if every result is a transient error. Partial success is never retried."""
    errors = [result for result in results.values() if isinstance(result, KafkaError)]
    if errors and len(errors) == len(results) and all(error.code in codes for error in errors):
        raise errors[0]
    return results


def _single_result(results: Mapping[str, ResultT | KafkaError], name: str) -> ResultT:
    result = results.get(name)
    if result is None:
        raise failure(ErrorCode.UNKNOWN_SERVER_ERROR, name, "the broker omitted this topic from its response")
    if isinstance(result, KafkaError):
        raise result
    return result


def _entries(items: Iterable[CreatableTopicConfigs | DescribeConfigsResourceResult]) -> tuple[ConfigEntry, ...]:
    """Convert the config entries of a response, sorted by key."""
    entries = (_entry(item.name, item.value, item.config_source, item.read_only, item.is_sensitive) for item in items)
    return tuple(sorted(entries, key=lambda entry: entry.name))


@lru_cache(maxsize=256)
def _entry(name: str, value: str | None, source: int, is_read_only: bool, is_sensitive: bool) -> ConfigEntry:
    """Most entries are defaults, which thousands of topics share."""
    return ConfigEntry(name, value, _config_source(source), is_read_only, is_sensitive)


def _config_source(number: int) -> ConfigSource:
    try:
        return ConfigSource(number)
    except ValueError:
        return ConfigSource.UNKNOWN


def _responsible_broker(resource: ConfigResource) -> int | None:
    """Return the id of the broker that must handle this resource, or None if any broker can."""
    if resource.type in (ResourceType.BROKER, ResourceType.BROKER_LOGGER) and resource.name:
        return int(resource.name)
    return None


def _by_node(resources: Sequence[ConfigResource]) -> dict[int | None, list[ConfigResource]]:
    groups: dict[int | None, list[ConfigResource]] = {}
    for resource in resources:
        groups.setdefault(_responsible_broker(resource), []).append(resource)
    return groups
