"""DescribeQuorum (55), AddRaftVoter (80), RemoveRaftVoter (81) and UnregisterController (94): the controllers.

The log has the name of Kafka's metadata topic. Offsets are indexes of the Raft log, and the high watermark follows what
the leader has applied.

Differs from Kafka: a voter has no directory id, so none is reported and any is accepted. A new voter is stored with the
address that it announces itself, not with the listeners of the request.
"""

from collections.abc import Mapping
from typing import Final, Protocol

from broker.requests.registry import serves
from broker.requests.responses import RequestContext
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import ZERO_UUID, Endpoint
from cluster.metadata.features import KRAFT_VERSION, VOTERS_ARE_FIXED
from cluster.metadata.image import BrokerImage, MetadataImage
from cluster.metadata.messages import ChangeVotersRequest, StatusResponse, VoterStatus
from cluster.wire.messages.quorum import (
    ADD_RAFT_VOTER,
    DESCRIBE_QUORUM,
    REMOVE_RAFT_VOTER,
    UNREGISTER_CONTROLLER,
    AddRaftVoterRequest,
    AddRaftVoterResponse,
    DescribeQuorumRequest,
    DescribeQuorumResponse,
    QuorumListener,
    QuorumNode,
    QuorumPartitionDescription,
    QuorumTopic,
    QuorumTopicDescription,
    RemoveRaftVoterRequest,
    RemoveRaftVoterResponse,
    ReplicaState,
    UnregisterControllerRequest,
    UnregisterControllerResponse,
)

METADATA_TOPIC: Final = "__cluster_metadata"
METADATA_PARTITION: Final = 0
#: The listener name that is reported for controllers.
CONTROLLER_LISTENER: Final = "CONTROLLER"
#: DescribeQuorum has no timeout field.
STATUS_TIMEOUT_MS: Final = 5000
#: The timeout of a removal, which has no such field either, and the upper limit for an addition.
CHANGE_TIMEOUT_MS: Final = 20_000


class QuorumControl(Protocol):
    """The part of the controller link that these APIs use."""

    @property
    def image(self) -> MetadataImage: ...

    @property
    def addresses(self) -> Mapping[int, Endpoint]:
        """The controllers' addresses, sorted by id."""
        ...

    async def quorum_status(self, timeout_ms: int) -> StatusResponse:
        """Return the active controller's status. Raises KafkaError with REQUEST_TIMED_OUT if there is none."""
        ...

    async def change_voters(self, request: ChangeVotersRequest, timeout_ms: int) -> None:
        """Add or remove a voter. Raises KafkaError."""
        ...


class QuorumApi:
    def __init__(self, *, controllers: QuorumControl) -> None:
        self._controllers = controllers

    @serves(DESCRIBE_QUORUM, "0-2")
    async def describe_quorum(self, request: DescribeQuorumRequest, context: RequestContext) -> DescribeQuorumResponse:
        requested = [(topic.topic_name, part.partition_index) for topic in request.topics for part in topic.partitions]
        if requested != [(METADATA_TOPIC, METADATA_PARTITION)]:
            return DescribeQuorumResponse(topics=[_unknown_topic(topic) for topic in request.topics])
        try:
            status = await self._controllers.quorum_status(STATUS_TIMEOUT_MS)
        except KafkaError as error:
            return DescribeQuorumResponse(error_code=error.code, error_message=error.message)
        addresses = {each.controller_id: each.endpoint for each in status.controllers} or self._controllers.addresses
        return DescribeQuorumResponse(
            error_message="",
            topics=[
                QuorumTopicDescription(
                    topic_name=METADATA_TOPIC, partitions=[_describe_quorum(status, self._controllers.image)]
                )
            ],
            nodes=[
                QuorumNode(
                    node_id=voter_id,
                    listeners=[QuorumListener(name=CONTROLLER_LISTENER, host=endpoint.host, port=endpoint.port)],
                )
                for voter_id, endpoint in addresses.items()
            ],
        )

    @serves(ADD_RAFT_VOTER, "0-1")
    async def add_raft_voter(self, request: AddRaftVoterRequest, context: RequestContext) -> AddRaftVoterResponse:
        change = ChangeVotersRequest(controller_id=request.voter_id, is_addition=True)
        error = await self._change(request.cluster_id, change, max(1, min(request.timeout_ms, CHANGE_TIMEOUT_MS)))
        return AddRaftVoterResponse(error_code=error.code, error_message=error.message or None)

    @serves(REMOVE_RAFT_VOTER, "0")
    async def remove_raft_voter(
        self, request: RemoveRaftVoterRequest, context: RequestContext
    ) -> RemoveRaftVoterResponse:
        change = ChangeVotersRequest(controller_id=request.voter_id, is_addition=False)
        error = await self._change(request.cluster_id, change, CHANGE_TIMEOUT_MS)
        return RemoveRaftVoterResponse(error_code=error.code, error_message=error.message or None)

    @serves(UNREGISTER_CONTROLLER, "0")
    async def unregister_controller(
        self, request: UnregisterControllerRequest, context: RequestContext
    ) -> UnregisterControllerResponse:
        """Differs from Kafka: the metadata has nothing of a controller that is not a voter, so nothing is removed."""
        try:
            status = await self._controllers.quorum_status(STATUS_TIMEOUT_MS)
        except KafkaError as error:
            return UnregisterControllerResponse(error_code=error.code, error_message=error.message)
        node_id = request.controller_id
        if any(voter.voter_id == node_id for voter in status.voters):
            message = f"controller {node_id} is a voter: remove it with `blumfeld quorum remove {node_id}`"
            return UnregisterControllerResponse(error_code=ErrorCode.INVALID_REQUEST, error_message=message)
        return UnregisterControllerResponse()

    async def _change(self, cluster_id: str | None, change: ChangeVotersRequest, timeout_ms: int) -> KafkaError:
        """Return the outcome, whose code is NONE after a success."""
        image = self._controllers.image
        if cluster_id not in (None, image.cluster_id):
            return KafkaError(ErrorCode.INCONSISTENT_CLUSTER_ID, f"this is cluster {image.cluster_id}")
        if change.controller_id < 0:
            return KafkaError(ErrorCode.INVALID_REQUEST, f"{change.controller_id} is not a valid controller id")
        if not image.features.get(KRAFT_VERSION):
            return KafkaError(ErrorCode.UNSUPPORTED_VERSION, VOTERS_ARE_FIXED)
        try:
            await self._controllers.change_voters(change, timeout_ms)
        except KafkaError as error:
            return error.with_traceback(None)
        return KafkaError(ErrorCode.NONE)


def _describe_quorum(status: StatusResponse, image: MetadataImage) -> QuorumPartitionDescription:
    return QuorumPartitionDescription(
        partition_index=METADATA_PARTITION,
        error_message="",
        leader_id=status.node_id,
        leader_epoch=status.term,
        high_watermark=status.applied_index + 1,
        current_voters=[_replica_state(voter) for voter in status.voters],
        observers=[_replica_state(observer, image.brokers.get(observer.voter_id)) for observer in status.observers],
    )


def _replica_state(voter: VoterStatus, broker: BrokerImage | None = None) -> ReplicaState:
    return ReplicaState(
        replica_id=voter.voter_id,
        replica_directory_id=ZERO_UUID if broker is None else broker.directory_id or ZERO_UUID,
        log_end_offset=voter.log_end_offset,
        last_fetch_timestamp=voter.heard_ms,
        last_caught_up_timestamp=voter.caught_up_ms,
        has_other_history=voter.has_other_history,
    )


def _unknown_topic(topic: QuorumTopic) -> QuorumTopicDescription:
    return QuorumTopicDescription(
        topic_name=topic.topic_name,
        partitions=[
            QuorumPartitionDescription(
                partition_index=partition.partition_index, error_code=ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
            )
            for partition in topic.partitions
        ],
    )
