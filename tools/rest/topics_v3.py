"""The routes of Confluent's v3 that describe the cluster, its topics and their partitions, and that create a topic.

A resource links only to those that this proxy serves.
"""

from collections.abc import Iterable
from contextlib import suppress
from typing import Any, Final

from client.network.metadata import PartitionMetadata, TopicMetadata
from cluster.errors import ErrorCode, KafkaError
from tools.rest import json_text
from tools.rest.call import RESPONDED, Call, Json, existing_partition
from tools.rest.errors import Code, RestError
from tools.rest.new_topics import read_new_topic

_REFUSALS: Final = {
    ErrorCode.TOPIC_ALREADY_EXISTS,
    ErrorCode.INVALID_TOPIC_EXCEPTION,
    ErrorCode.INVALID_PARTITIONS,
    ErrorCode.INVALID_REPLICATION_FACTOR,
    ErrorCode.INVALID_REPLICA_ASSIGNMENT,
    ErrorCode.INVALID_CONFIG,
    ErrorCode.INVALID_REQUEST,
    ErrorCode.POLICY_VIOLATION,
}


class _Resources:
    """Makes the JSON of resources, which has their addresses."""

    def __init__(self, call: Call, cluster_id: str | None) -> None:
        self._cluster_id = cluster_id
        self._clusters_url = f"{call.exchange.base_url}/v3/clusters"

    def list_of(self, kind: str, path: str | None, data: Iterable[Json]) -> Json:
        url = self._clusters_url if path is None else self._url(path)
        return {"kind": f"Kafka{kind}List", "metadata": {"self": url, "next": None}, "data": list(data)}

    def cluster(self) -> Json:
        return self._resource("Cluster", "", "", topics={"related": self._url("/topics")})

    def topic(self, topic: TopicMetadata) -> Json:
        replicas = len(topic.partitions[0].replicas) if topic.partitions else 0
        return self.topic_of(topic.name, len(topic.partitions), replicas, is_internal=topic.is_internal)

    def topic_of(self, name: str, partitions: int, replicas: int, *, is_internal: bool = False) -> Json:
        path = f"/topics/{name}"
        return self._resource(
            "Topic",
            path,
            f"/topic={name}",
            topic_name=name,
            is_internal=is_internal,
            replication_factor=replicas,
            partitions_count=partitions,
            partitions={"related": self._url(f"{path}/partitions")},
            authorized_operations=[],
        )

    def partition(self, topic: str, partition: PartitionMetadata) -> Json:
        path = _path_of(topic, partition)
        leader = {"related": self._url(f"{path}/replicas/{partition.leader_id}")}
        return self._resource(
            "Partition",
            path,
            f"/topic={topic}/partition={partition.partition}",
            topic_name=topic,
            partition_id=partition.partition,
            leader=leader if partition.leader_id >= 0 else None,
            replicas={"related": self._url(f"{path}/replicas")},
        )

    def replica(self, topic: str, partition: PartitionMetadata, broker_id: int) -> Json:
        return self._resource(
            "Replica",
            f"{_path_of(topic, partition)}/replicas/{broker_id}",
            f"/topic={topic}/partition={partition.partition}/replica={broker_id}",
            topic_name=topic,
            partition_id=partition.partition,
            broker_id=broker_id,
            is_leader=broker_id == partition.leader_id,
            is_in_sync=broker_id in partition.isr,
        )

    def _resource(self, kind: str, path: str, name: str, **fields: Any) -> Json:
        metadata = {"self": self._url(path), "resource_name": f"crn:///kafka={self._cluster_id}{name}"}
        return {"kind": f"Kafka{kind}", "metadata": metadata, "cluster_id": self._cluster_id, **fields}

    def _url(self, path: str) -> str:
        return f"{self._clusters_url}/{self._cluster_id}{path}"


async def list_clusters(call: Call) -> Json:
    resources = _Resources(call, (await call.caller.admin.describe_cluster()).cluster_id)
    return resources.list_of("Cluster", None, [resources.cluster()])


async def describe_cluster(call: Call) -> Json:
    return (await _resources(call)).cluster()


async def list_topics(call: Call) -> Json:
    resources = await _resources(call)
    return resources.list_of("Topic", "/topics", map(resources.topic, await call.caller.admin.list_topics()))


async def create_topic(call: Call) -> object:
    if not call.may_create_topics:
        message = "this proxy creates no topics -> start it with --allow-topic-creation"
        raise RestError(Code.METHOD_NOT_ALLOWED, message, methods=["GET"])
    resources = await _resources(call)
    topic, validate_only = read_new_topic(await call.exchange.json())
    try:
        created = await call.caller.admin.create_topic(topic, validate_only=validate_only)
    except KafkaError as error:
        if error.code in _REFUSALS:
            raise RestError(Code.REFUSED_BY_KAFKA, str(error)) from None
        raise
    resource = resources.topic_of(created.name, max(created.partitions, 0), max(created.replication_factor, 0))
    if validate_only:
        return resource
    # The topic exists, even if the caller may not describe it.
    with suppress(KafkaError):
        await call.caller.admin.wait_for_topic(topic.name)
    call.exchange.response_headers.append((b"location", resource["metadata"]["self"].encode()))
    await call.exchange.respond_and_forget(201, json_text.dump(resource), "application/json")
    return RESPONDED


async def describe_topic(call: Call) -> Json:
    return (await _resources(call)).topic(await call.topic())


async def list_partitions(call: Call) -> Json:
    resources, topic = await _resources(call), await call.topic()
    data = (resources.partition(topic.name, each) for each in topic.partitions.values())
    return resources.list_of("Partition", f"/topics/{topic.name}/partitions", data)


async def describe_partition(call: Call) -> Json:
    return (await _resources(call)).partition(*await _partition(call))


async def list_replicas(call: Call) -> Json:
    resources, (topic, partition) = await _resources(call), await _partition(call)
    data = (resources.replica(topic, partition, each) for each in partition.replicas)
    return resources.list_of("Replica", f"{_path_of(topic, partition)}/replicas", data)


async def describe_replica(call: Call) -> Json:
    for replica in (await list_replicas(call))["data"]:
        if str(replica["broker_id"]) == call.path["broker"]:
            return dict(replica)
    raise RestError(Code.NOT_FOUND, "the partition has no replica on this broker")


async def _resources(call: Call) -> _Resources:
    return _Resources(call, await call.cluster_id())


async def _partition(call: Call) -> tuple[str, PartitionMetadata]:
    topic = await call.topic()
    return topic.name, topic.partitions[existing_partition(topic, call.partition_number()).partition]


def _path_of(topic: str, partition: PartitionMetadata) -> str:
    return f"/topics/{topic}/partitions/{partition.partition}"
