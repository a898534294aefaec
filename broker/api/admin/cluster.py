"""DescribeCluster (60), ElectLeaders (43) and UnregisterBroker (64).

DescribeCluster, versions 0-2, returns the brokers as Metadata does, without topics (KIP-700). Version 1 adds the
endpoint type, of which only brokers are supported (KIP-919); version 2 can include fenced brokers (KIP-1073). A
request with the private field `history` gets only the history of decisions.

ElectLeaders, versions 0-2, elects preferred leaders (KIP-183), and from version 1 unclean ones too (KIP-460). A request
without partitions means all of them, and its response omits those that need no election.
"""

from collections.abc import Iterable
from typing import Final

from broker.api.admin.history import HistoryReader
from broker.api.operations import CLUSTER_OPERATIONS, OPERATIONS_NOT_REQUESTED
from broker.metadata.cluster_view import Images, controller_id, fenced_brokers, live_brokers
from broker.metadata.commands import Controller, submit_and_wait
from broker.requests.registry import serves
from broker.requests.responses import HandlerResult, RequestContext
from cluster.errors import ErrorCode
from cluster.ids import TopicPartition
from cluster.metadata.commands import ElectionType, ElectLeaders, UnregisterBroker
from cluster.metadata.results import CommandFailed
from cluster.wire.messages.cluster_admin import (
    DESCRIBE_CLUSTER,
    ELECT_LEADERS,
    UNREGISTER_BROKER,
    DescribeClusterBroker,
    DescribeClusterRequest,
    DescribeClusterResponse,
    ElectLeadersRequest,
    ElectLeadersResponse,
    PartitionResult,
    ReplicaElectionResult,
    UnregisterBrokerRequest,
    UnregisterBrokerResponse,
)
from cluster.wire.messages.history import HistoryFilter

BROKERS: Final = 1
CONTROLLERS: Final = 2
#: UnregisterBroker has no timeout field.
UNREGISTER_TIMEOUT_MS: Final = 30_000


class ClusterApi:
    def __init__(self, *, broker_id: int, images: Images, history: HistoryReader) -> None:
        self._broker_id = broker_id
        self._images = images
        self._history = history

    @serves(DESCRIBE_CLUSTER, "0-2")
    def describe_cluster(
        self, request: DescribeClusterRequest, context: RequestContext
    ) -> HandlerResult[DescribeClusterResponse]:
        if request.history is not None:
            return self._describe_history(request.history, context)
        if request.endpoint_type != BROKERS:
            is_known_type = request.endpoint_type == CONTROLLERS
            return DescribeClusterResponse(
                error_code=ErrorCode.MISMATCHED_ENDPOINT_TYPE if is_known_type else ErrorCode.UNSUPPORTED_ENDPOINT_TYPE,
                error_message="this endpoint is a broker"
                if is_known_type
                else f"unknown endpoint type {request.endpoint_type}",
            )
        image = self._images.image
        brokers = live_brokers(image, context.listener)
        fenced = fenced_brokers(image, context.listener) if request.include_fenced_brokers else []
        return DescribeClusterResponse(
            cluster_id=image.cluster_id,
            controller_id=controller_id(brokers, self._broker_id),
            brokers=[
                DescribeClusterBroker(
                    broker_id=b.node_id,
                    host=b.host,
                    port=b.port,
                    rack=b.rack,
                    is_fenced=b in fenced,
                    machine=image.brokers[b.node_id].machine if request.include_machines else "",
                )
                for b in sorted([*brokers, *fenced])
            ],
            cluster_authorized_operations=(
                CLUSTER_OPERATIONS if request.include_cluster_authorized_operations else OPERATIONS_NOT_REQUESTED
            ),
        )

    async def _describe_history(self, wanted: HistoryFilter, context: RequestContext) -> DescribeClusterResponse:
        return DescribeClusterResponse(history=await self._history.describe(wanted, context))


class ElectionsApi:
    def __init__(self, *, controller: Controller) -> None:
        self._controller = controller

    @serves(ELECT_LEADERS, "0-2")
    async def elect_leaders(self, request: ElectLeadersRequest, context: RequestContext) -> ElectLeadersResponse:
        partitions = tuple(
            TopicPartition(topic.topic, number)
            for topic in request.topic_partitions or ()
            for number in topic.partitions
        )
        if request.election_type not in frozenset(ElectionType):
            return _all_failed(partitions, ErrorCode.INVALID_REQUEST, "unknown election type")
        command = ElectLeaders(
            election=ElectionType(request.election_type),
            partitions=partitions,
            all_partitions=request.topic_partitions is None,
            reason="a client asked for an election",
        )
        result = await submit_and_wait(self._controller, command, request.timeout_ms)
        if isinstance(result, CommandFailed):
            return _all_failed(partitions, result.error_code, result.message)
        by_topic: dict[str, list[PartitionResult]] = {}
        for elected in result.partitions:
            by_topic.setdefault(elected.topic, []).append(
                PartitionResult(
                    partition_id=elected.partition,
                    error_code=elected.error_code,
                    error_message=elected.error_message or None,
                )
            )
        return ElectLeadersResponse(replica_election_results=_results(by_topic))


class UnregisterBrokerApi:
    """UnregisterBroker (64), version 0: removes a broker that is gone for good. A running broker registers again."""

    def __init__(self, *, controller: Controller) -> None:
        self._controller = controller

    @serves(UNREGISTER_BROKER, "0")
    async def unregister_broker(
        self, request: UnregisterBrokerRequest, context: RequestContext
    ) -> UnregisterBrokerResponse:
        result = await submit_and_wait(
            self._controller, UnregisterBroker(broker_id=request.broker_id), UNREGISTER_TIMEOUT_MS
        )
        if isinstance(result, CommandFailed):
            return UnregisterBrokerResponse(error_code=result.error_code, error_message=result.message)
        return UnregisterBrokerResponse()


def _all_failed(partitions: Iterable[TopicPartition], code: ErrorCode, message: str) -> ElectLeadersResponse:
    by_topic: dict[str, list[PartitionResult]] = {}
    for topic, number in partitions:
        result = PartitionResult(partition_id=number, error_code=code, error_message=message)
        by_topic.setdefault(topic, []).append(result)
    return ElectLeadersResponse(error_code=code, replica_election_results=_results(by_topic))


def _results(by_topic: dict[str, list[PartitionResult]]) -> list[ReplicaElectionResult]:
    return [ReplicaElectionResult(topic=topic, partition_result=results) for topic, results in by_topic.items()]
