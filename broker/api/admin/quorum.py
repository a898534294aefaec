"""DescribeQuorum (55): the leader of the controllers, and the replication progress of each voter.

Versions 0-2. Version 1 adds the times of the last contact and of being caught up (KIP-836), version 2 the endpoints
(KIP-853). The log has the name of Kafka's metadata topic. Offsets are indexes of the Raft log, and the high watermark
follows what the leader has applied. Directory ids are not reported.
"""

from collections.abc import Mapping
from typing import Final, Protocol

from broker.requests.registry import serves
from broker.requests.responses import RequestContext
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import Endpoint
from cluster.metadata.messages import StatusResponse
from cluster.wire.messages.quorum import (
    DESCRIBE_QUORUM,
    DescribeQuorumRequest,
    DescribeQuorumResponse,
    QuorumListener,
    QuorumNode,
    QuorumPartitionDescription,
    QuorumTopic,
    QuorumTopicDescription,
    ReplicaState,
)

METADATA_TOPIC: Final = "__cluster_metadata"
METADATA_PARTITION: Final = 0
#: The listener name that is reported for controllers.
CONTROLLER_LISTENER: Final = "CONTROLLER"
#: DescribeQuorum has no timeout field.
STATUS_TIMEOUT_MS: Final = 5000


class Controllers(Protocol):
    """The part of the controller link that DescribeQuorum uses."""

    @property
    def voters(self) -> Mapping[int, Endpoint]:
        """The controllers' addresses, sorted by id."""
        ...

    async def quorum_status(self, timeout_ms: int) -> StatusResponse:
        """Return the active controller's status. Raises KafkaError with REQUEST_TIMED_OUT if there is none."""
        ...


class QuorumApi:
    def __init__(self, *, controllers: Controllers) -> None:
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
        return DescribeQuorumResponse(
            topics=[QuorumTopicDescription(topic_name=METADATA_TOPIC, partitions=[_describe_quorum(status)])],
            nodes=[
                QuorumNode(
                    node_id=voter_id,
                    listeners=[QuorumListener(name=CONTROLLER_LISTENER, host=endpoint.host, port=endpoint.port)],
                )
                for voter_id, endpoint in self._controllers.voters.items()
            ],
        )


def _describe_quorum(status: StatusResponse) -> QuorumPartitionDescription:
    return QuorumPartitionDescription(
        partition_index=METADATA_PARTITION,
        leader_id=status.node_id,
        leader_epoch=status.term,
        high_watermark=status.applied_index + 1,
        current_voters=[
            ReplicaState(
                replica_id=voter.voter_id,
                log_end_offset=voter.log_end_offset,
                last_fetch_timestamp=voter.heard_ms,
                last_caught_up_timestamp=voter.caught_up_ms,
            )
            for voter in status.voters
        ],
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
