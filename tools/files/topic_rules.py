"""The configs of a topic that decide whether it takes and keeps the records of a file."""

from typing import Final, NamedTuple

from client.network.client import Cluster
from cluster.wire.messages.configs import DescribeConfigsRequest, DescribeConfigsResource
from tools.files.documents import BadLine

#: `ResourceType.TOPIC`, whose module would slow the start of `produce`.
_TOPIC_RESOURCE: Final = 2
_KEYS: Final = ("cleanup.policy", "max.message.bytes", "message.timestamp.type", "retention.ms")


class TopicRules(NamedTuple):
    """The defaults stand for a topic whose configs the user may not read."""

    is_compacted: bool = False
    message_bytes_max: int | None = None
    #: Retention deletes a record with an earlier timestamp at once. It is 0 if the topic keeps records of any age.
    oldest_ms: int = 0

    def check_age(self, line: int, timestamp_ms: int | None) -> None:
        """Raises BadLine."""
        if timestamp_ms is not None and timestamp_ms < self.oldest_ms:
            problem = "the record is older than the topic's retention.ms, so it would be deleted at once"
            raise BadLine(line, f"{problem} -> raise retention.ms, or remove the timestamps from the input")


async def read_topic_rules(cluster: Cluster, topic: str) -> TopicRules:
    """Raises KafkaError. This avoids the admin client, whose import would slow the start of `produce`."""
    resource = DescribeConfigsResource(resource_type=_TOPIC_RESOURCE, resource_name=topic, configuration_keys=_KEYS)

    async def describe() -> dict[str, str]:
        response = await (await cluster.any_connection()).call(DescribeConfigsRequest(resources=[resource]))
        return {each.name: each.value for result in response.results for each in result.configs if each.value}

    values = await cluster.retrying(describe, cluster.deadline())
    policy, retention_ms = values.get("cleanup.policy", ""), int(values.get("retention.ms", -1))
    expires = "delete" in policy and retention_ms >= 0 and values.get("message.timestamp.type") != "LogAppendTime"
    return TopicRules(
        is_compacted="compact" in policy,
        message_bytes_max=int(values["max.message.bytes"]) if "max.message.bytes" in values else None,
        oldest_ms=max(0, cluster.clock.wall_ms() - retention_ms) if expires else 0,
    )
