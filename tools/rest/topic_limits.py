"""What a topic accepts, so that a request is refused before any of its records is written."""

import asyncio
import time
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from client.admin.admin import Admin, ConfigResource, ResourceType
from client.arguments import INT64_MAX
from client.network.client import Cluster
from client.network.metadata import TopicMetadata
from client.producer.accumulator import record_size
from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.topic_names import check_topic_name
from cluster.records.batch import HEADER_SIZE
from cluster.records.record import NewRecord
from cluster.wire.messages.metadata import MetadataRequest, MetadataRequestTopic
from tools.rest.errors import Code, RestError
from tools.rest.keyless import KeylessPartitions

_KEPT_S: Final = 10.0
_TOPICS_MAX: Final = 10_000
#: How often all topics are forgotten, so that those that are no longer written take no memory.
_CLEARED_S: Final = 300.0
#: How long the brokers get to create a topic. Apache Kafka's response does not say whether they do.
_CREATION_S: Final = 1.0
_RETRY_S: Final = 0.05


@dataclass(frozen=True, slots=True)
class TopicLimits:
    topic: str
    partitions: int
    record_bytes_max: int
    needs_keys: bool
    #: By how much a timestamp may lie before and after the present.
    before_ms_max: int
    after_ms_max: int
    keyless: KeylessPartitions

    def check(self, record: NewRecord, partition: int | None, wall_ms: int) -> int:
        """Return the record's size. Raises RestError."""
        if partition is not None and partition >= self.partitions:
            message = f"topic {self.topic} has the partitions 0 to {self.partitions - 1}, but not {partition}"
            raise RestError(Code.PARTITION_NOT_FOUND, message)
        if (size := record_size(record)) > self.record_bytes_max:
            message = f"the record takes up to {size:,} bytes, and topic {self.topic} takes {self.record_bytes_max:,}"
            raise RestError(Code.TOO_LARGE, message)
        if self.needs_keys and record.key is None:
            raise RestError(Code.INVALID_PAYLOAD, f"topic {self.topic} is compacted, so each record needs a key")
        if not -self.before_ms_max <= record.timestamp - wall_ms <= self.after_ms_max:
            message = f"topic {self.topic} refuses the timestamp {record.timestamp}, which is in milliseconds"
            raise RestError(Code.INVALID_PAYLOAD, f"{message}: see its message.timestamp settings")
        return size


class TopicLimitsCache:
    """The limits of the topics to which one caller writes. `request_bytes_max` is that of the caller's producer."""

    def __init__(self, cluster: Cluster, request_bytes_max: int) -> None:
        self._cluster = cluster
        self._admin = Admin(cluster=cluster)
        self._request_bytes_max = request_bytes_max
        self._known: dict[str, tuple[TopicLimits, float]] = {}
        self._cleared_s = time.monotonic()

    async def of(self, topic: str, *, partition_max: int) -> TopicLimits:
        """Have the topic created if the brokers do that. Raises KafkaError."""
        limits, expires_s = self._known.get(topic, (None, 0.0))
        if limits is not None and time.monotonic() < expires_s and partition_max < limits.partitions:
            return limits
        if limits is not None:
            # Other requests use the old limits meanwhile.
            self._known[topic] = limits, time.monotonic() + _KEPT_S
        try:
            limits = self._limits(await self._describe_or_create(topic), await self._configs(topic))
        except KafkaError:
            self._known.pop(topic, None)
            raise
        if len(self._known) >= _TOPICS_MAX or time.monotonic() > self._cleared_s + _CLEARED_S:
            self._known, self._cleared_s = {}, time.monotonic()
        self._known[topic] = limits, time.monotonic() + _KEPT_S
        return limits

    async def cluster_id(self) -> str | None:
        return self._cluster.metadata.cluster_id or (await self._admin.describe_cluster()).cluster_id

    async def _describe_or_create(self, topic: str) -> TopicMetadata:
        check_topic_name(topic)
        until_s: float | None = None
        while isinstance(found := (await self._admin.describe_topics([topic]))[topic], KafkaError):
            is_missing = found.code in (ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, ErrorCode.LEADER_NOT_AVAILABLE)
            if not is_missing or (until_s is not None and time.monotonic() > until_s):
                raise found
            if until_s is None:
                request = MetadataRequest(topics=[MetadataRequestTopic(name=topic)], allow_auto_topic_creation=True)
                (created,) = (await (await self._cluster.any_connection()).call(request)).topics
                is_created = created.error_code in (ErrorCode.NONE, ErrorCode.LEADER_NOT_AVAILABLE)
                until_s = time.monotonic() + _CREATION_S * (10 if is_created else 1)
            await asyncio.sleep(_RETRY_S)
        return found

    async def _configs(self, topic: str) -> dict[str, str]:
        """A user who may not describe them gets the brokers' refusals instead."""
        resource = ConfigResource(ResourceType.TOPIC, topic)
        entries = (await self._admin.describe_configs([resource]))[resource]
        return {} if isinstance(entries, KafkaError) else {each.name: each.value for each in entries if each.value}

    def _limits(self, topic: TopicMetadata, configs: Mapping[str, str]) -> TopicLimits:
        def limit(name: str) -> int:
            return int(configs.get(name, INT64_MAX))

        checks_timestamps = configs.get("message.timestamp.type") != "LogAppendTime"
        return TopicLimits(
            topic.name,
            len(topic.partitions),
            min(self._request_bytes_max, limit("max.message.bytes") - HEADER_SIZE),
            "compact" in configs.get("cleanup.policy", ""),
            limit("message.timestamp.before.max.ms") if checks_timestamps else INT64_MAX,
            limit("message.timestamp.after.max.ms") if checks_timestamps else INT64_MAX,
            KeylessPartitions(self._cluster.rng),
        )
