"""AlterPartitionReassignments (45) and ListPartitionReassignments (46): moving partitions between brokers (KIP-455).

AlterPartitionReassignments, versions 0-1. Version 1 can forbid a change of the replication factor (KIP-860). Success
means that the reassignment has started. A null list of replicas cancels the one in progress.

ListPartitionReassignments, version 0. A null list of topics means all. Partitions that are not being reassigned, or do
not exist, are omitted.
"""

from collections.abc import Iterable

from broker.metadata.commands import Controller, submit_and_wait
from broker.requests.registry import serves
from broker.requests.responses import HandlerResult, RequestContext
from broker.requests.turns import in_turns
from cluster.metadata.commands import AlterPartitionReassignments, PartitionReassignment
from cluster.metadata.image import MetadataImage, PartitionImage
from cluster.metadata.results import CommandFailed
from cluster.tasks.steps import Budget, Steps, collect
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
    ) -> HandlerResult[ListPartitionReassignmentsResponse]:
        return in_turns(_list_reassignments(self._controller.image, request))


def _list_reassignments(
    image: MetadataImage, request: ListPartitionReassignmentsRequest
) -> Steps[ListPartitionReassignmentsResponse]:
    requested: dict[str, Iterable[int] | None]
    if request.topics is None:
        requested = dict.fromkeys(sorted(image.topic_ids))
    else:
        requested = {topic.name: topic.partition_indexes for topic in request.topics}
    listed, budget = [], Budget()
    for name, numbers in requested.items():
        topic = image.topic(name)
        if topic is None:
            continue
        existing = range(len(topic.partitions))
        ongoing = yield from collect(
            _ongoing_reassignment(number, topic.partitions[number]) if number in existing else None
            for number in (existing if numbers is None else numbers)
        )
        if ongoing:
            listed.append(OngoingTopicReassignment(name=name, partitions=ongoing))
        if budget.spend(len(existing)):
            yield
    return ListPartitionReassignmentsResponse(topics=listed)


def _ongoing_reassignment(number: int, partition: PartitionImage) -> OngoingPartitionReassignment | None:
    if not (partition.adding_replicas or partition.removing_replicas):
        return None
    return OngoingPartitionReassignment(
        partition_index=number,
        replicas=partition.replicas,
        adding_replicas=partition.adding_replicas,
        removing_replicas=partition.removing_replicas,
    )
