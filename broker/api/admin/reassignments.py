"""AlterPartitionReassignments (45) and ListPartitionReassignments (46): moving partitions between brokers (KIP-455).

AlterPartitionReassignments, versions 0-1. Version 1 can forbid a change of the replication factor (KIP-860). Success
means that the reassignment has started. A null list of replicas cancels the one in progress.

ListPartitionReassignments, version 0. A null list of topics means all. Partitions that are not being reassigned, or do
not exist, are omitted.
"""

from collections.abc import Iterable

from broker.metadata.commands import Controller, submit_and_wait
from broker.requests.registry import serves
from broker.requests.responses import RequestContext
from cluster.metadata.commands import AlterPartitionReassignments, PartitionReassignment
from cluster.metadata.image import PartitionImage, TopicImage
from cluster.metadata.results import CommandFailed
from cluster.wire.messages.cluster_admin import (
    ALTER_PARTITION_REASSIGNMENTS,
    LIST_PARTITION_REASSIGNMENTS,
    AlterPartitionReassignmentsRequest,
    AlterPartitionReassignmentsResponse,
    ListPartitionReassignmentsRequest,
    ListPartitionReassignmentsResponse,
    OngoingPartitionReassignment,
    OngoingTopicReassignment,
    ReassignablePartitionResponse,
    ReassignableTopicResponse,
)


class ReassignmentsApi:
    def __init__(self, *, controller: Controller) -> None:
        self._controller = controller

    @serves(ALTER_PARTITION_REASSIGNMENTS, "0-1")
    async def alter_partition_reassignments(
        self, request: AlterPartitionReassignmentsRequest, context: RequestContext
    ) -> AlterPartitionReassignmentsResponse:
        command = AlterPartitionReassignments(
            partitions=tuple(
                PartitionReassignment(
                    topic=topic.name,
                    partition=item.partition_index,
                    replicas=None if item.replicas is None else tuple(item.replicas),
                )
                for topic in request.topics
                for item in topic.partitions
            ),
            allow_replication_factor_change=request.allow_replication_factor_change,
        )
        result = await submit_and_wait(self._controller, command, request.timeout_ms)
        response = AlterPartitionReassignmentsResponse(
            allow_replication_factor_change=request.allow_replication_factor_change
        )
        if isinstance(result, CommandFailed):
            response.error_code, response.error_message = result.error_code, result.message
            return response
        by_topic: dict[str, list[ReassignablePartitionResponse]] = {}
        for item in result.partitions:
            by_topic.setdefault(item.topic, []).append(
                ReassignablePartitionResponse(
                    partition_index=item.partition,
                    error_code=item.error_code,
                    error_message=item.error_message or None,
                )
            )
        response.responses = [
            ReassignableTopicResponse(name=name, partitions=partitions) for name, partitions in by_topic.items()
        ]
        return response

    @serves(LIST_PARTITION_REASSIGNMENTS, "0")
    def list_partition_reassignments(
        self, request: ListPartitionReassignmentsRequest, context: RequestContext
    ) -> ListPartitionReassignmentsResponse:
        image = self._controller.image
        requested: dict[str, Iterable[int] | None] = dict.fromkeys(sorted(image.topic_ids))
        if request.topics is not None:
            requested = {topic.name: topic.partition_indexes for topic in request.topics}
        listed = []
        for name, numbers in requested.items():
            topic = image.topic(name)
            ongoing = [] if topic is None else _ongoing_reassignments(topic, numbers)
            if ongoing:
                listed.append(OngoingTopicReassignment(name=name, partitions=ongoing))
        return ListPartitionReassignmentsResponse(topics=listed)


def _ongoing_reassignments(topic: TopicImage, numbers: Iterable[int] | None) -> list[OngoingPartitionReassignment]:
    """Return the reassignments in progress among the partitions `numbers`; None means all partitions."""
    partitions = topic.partitions
    existing = range(len(partitions))
    return [
        OngoingPartitionReassignment(
            partition_index=number,
            replicas=partitions[number].replicas,
            adding_replicas=partitions[number].adding_replicas,
            removing_replicas=partitions[number].removing_replicas,
        )
        for number in (existing if numbers is None else numbers)
        if number in existing and _is_reassigning(partitions[number])
    ]


def _is_reassigning(partition: PartitionImage) -> bool:
    return bool(partition.adding_replicas or partition.removing_replicas)
