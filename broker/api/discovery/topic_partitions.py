"""DescribeTopicPartitions (75): topics page by page, with their eligible leader replicas (KIP-966).

Version 0.
- Topics are sorted by name. An empty list means all topics. A page holds at least one partition, and at most as many
  as the client and max.request.partition.size.limit allow. If more remain, a cursor points to the next page.
- A cursor must point to a requested topic, unless all topics are requested. A partition number past the last
  partition is not an error.
- Authorized operations are always included.
"""

from bisect import bisect_left
from collections.abc import Iterable

from broker.api.operations import TOPIC_OPERATIONS
from broker.metadata.cluster_view import Images, is_offline, leader_error
from broker.requests.registry import serves
from broker.requests.responses import HandlerResult, RequestContext
from broker.requests.turns import in_turns
from cluster.errors import ErrorCode
from cluster.metadata.features import ELR_VERSION
from cluster.metadata.image import MetadataImage, PartitionImage, TopicImage
from cluster.metadata.records import NO_LEADER
from cluster.metadata.topic_names import INTERNAL_TOPICS, is_legal_name
from cluster.tasks.steps import Budget, Steps, collect
from cluster.wire.messages.topic_partitions import (
    DESCRIBE_TOPIC_PARTITIONS,
    Cursor,
    DescribeTopicPartitionsRequest,
    DescribeTopicPartitionsResponse,
    DescribeTopicPartitionsResponsePartition,
    DescribeTopicPartitionsResponseTopic,
)


class TopicPartitionsApi:
    """Handles DescribeTopicPartitions. `partitions_max` limits the page size, whatever the client requests."""

    def __init__(self, *, images: Images, partitions_max: int) -> None:
        assert partitions_max > 0
        self._images = images
        self._partitions_max = partitions_max

    @serves(DESCRIBE_TOPIC_PARTITIONS, "0")
    def describe_topic_partitions(
        self, request: DescribeTopicPartitionsRequest, context: RequestContext
    ) -> HandlerResult[DescribeTopicPartitionsResponse]:
        return in_turns(self._describe(request, context.listener))

    def _describe(
        self, request: DescribeTopicPartitionsRequest, listener: str
    ) -> Steps[DescribeTopicPartitionsResponse]:
        requested = set((yield from collect(topic.name for topic in request.topics)))
        image, cursor = self._images.image, request.cursor
        if cursor is not None and (cursor.partition_index < 0 or (requested and cursor.topic_name not in requested)):
            errors = yield from collect(
                DescribeTopicPartitionsResponseTopic(error_code=ErrorCode.INVALID_REQUEST, name=topic.name)
                for topic in request.topics
            )
            return DescribeTopicPartitionsResponse(topics=errors)
        names = sorted(requested or image.topic_ids)
        first = 0
        if cursor is not None:
            names = names[bisect_left(names, cursor.topic_name) :]
            first = cursor.partition_index if names[:1] == [cursor.topic_name] else 0
        limit = max(1, min(request.response_partition_limit, self._partitions_max))
        return (yield from _page(image, listener, names, first, limit))


def _page(
    image: MetadataImage, listener: str, names: Iterable[str], first: int, limit: int
) -> Steps[DescribeTopicPartitionsResponse]:
    """Return at most `limit` partitions of the topics in `names`, starting at partition `first` of the first topic."""
    topics: list[DescribeTopicPartitionsResponseTopic] = []
    remaining, budget = limit, Budget()
    for name in names:
        if remaining == 0:
            return DescribeTopicPartitionsResponse(
                topics=topics, next_cursor=Cursor(topic_name=name, partition_index=0)
            )
        topic = image.topic(name)
        if topic is None:
            topics.append(_missing_topic(name))
        else:
            end = min(first + remaining, len(topic.partitions))
            topics.append((yield from _describe_topic(image, listener, topic, range(first, end))))
            if end < len(topic.partitions):
                return DescribeTopicPartitionsResponse(
                    topics=topics, next_cursor=Cursor(topic_name=name, partition_index=end)
                )
            remaining -= max(end - first, 0)
        first = 0
        if budget.spend(1 + len(topics[-1].partitions)):
            yield
    return DescribeTopicPartitionsResponse(topics=topics)


def _missing_topic(name: str) -> DescribeTopicPartitionsResponseTopic:
    legal = is_legal_name(name)
    return DescribeTopicPartitionsResponseTopic(
        error_code=ErrorCode.UNKNOWN_TOPIC_OR_PARTITION if legal else ErrorCode.INVALID_TOPIC_EXCEPTION,
        name=name,
        is_internal=name in INTERNAL_TOPICS,
        topic_authorized_operations=TOPIC_OPERATIONS,
    )


def _describe_topic(
    image: MetadataImage, listener: str, topic: TopicImage, numbers: Iterable[int]
) -> Steps[DescribeTopicPartitionsResponseTopic]:
    partitions = yield from collect(_partition(image, listener, number, topic.partitions[number]) for number in numbers)
    return DescribeTopicPartitionsResponseTopic(
        name=topic.name,
        topic_id=topic.topic_id,
        is_internal=topic.name in INTERNAL_TOPICS,
        partitions=partitions,
        topic_authorized_operations=TOPIC_OPERATIONS,
    )


def _partition(
    image: MetadataImage, listener: str, number: int, partition: PartitionImage
) -> DescribeTopicPartitionsResponsePartition:
    code = leader_error(image, partition, listener)
    shows_elr = image.feature_level(ELR_VERSION) > 0
    # Kafka names the last leader here, as long as there is none.
    last_known = partition.last_known_elr if partition.last_leader is None else (partition.last_leader,)
    return DescribeTopicPartitionsResponsePartition(
        error_code=code,
        partition_index=number,
        leader_id=partition.leader if code is ErrorCode.NONE else NO_LEADER,
        leader_epoch=partition.leader_epoch,
        replica_nodes=partition.replicas,
        isr_nodes=partition.isr,
        eligible_leader_replicas=partition.elr if shows_elr else (),
        last_known_elr=last_known if shows_elr else (),
        offline_replicas=[replica for replica in partition.replicas if is_offline(image, replica, listener)],
    )
