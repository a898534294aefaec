"""The schemas of the APIs that describe the controller quorum and change its voters.

Source: KIP-595, KIP-836 (times), KIP-853 (nodes and directories).
"""

from __future__ import annotations

from cluster.ids import Uuid
from cluster.wire.messages.groups import PRIVATE_TAG
from cluster.wire.schema import Api, Array, Request, Response, Struct, field, int16, int32, int64, uint16

#: v1 times of each replica (KIP-836), v2 messages, nodes and directory ids (KIP-853).
DESCRIBE_QUORUM = Api(55, "DescribeQuorum", versions="0-2", flexible="0+")
#: v1 lets a controller that adds itself skip the wait for the commit (KIP-1186).
ADD_RAFT_VOTER = Api(80, "AddRaftVoter", versions="0-1", flexible="0+")
REMOVE_RAFT_VOTER = Api(81, "RemoveRaftVoter", versions="0", flexible="0+")


class DescribeQuorumRequest(Request["DescribeQuorumResponse"], api=DESCRIBE_QUORUM):
    topics: Array[QuorumTopic] = field("0+")


class QuorumTopic(Struct):
    topic_name: str = field("0+")
    partitions: Array[QuorumPartition] = field("0+")


class QuorumPartition(Struct):
    partition_index: int32 = field("0+")


class DescribeQuorumResponse(Response, api=DESCRIBE_QUORUM):
    error_code: int16 = field("0+")
    error_message: str | None = field("2+", nullable="2+")
    topics: Array[QuorumTopicDescription] = field("0+")
    nodes: Array[QuorumNode] = field("2+")


class QuorumTopicDescription(Struct):
    topic_name: str = field("0+")
    partitions: Array[QuorumPartitionDescription] = field("0+")


class QuorumPartitionDescription(Struct):
    partition_index: int32 = field("0+")
    error_code: int16 = field("0+")
    error_message: str | None = field("2+", nullable="2+")
    leader_id: int32 = field("0+")
    leader_epoch: int32 = field("0+")
    high_watermark: int64 = field("0+")
    current_voters: Array[ReplicaState] = field("0+")
    observers: Array[ReplicaState] = field("0+")


class ReplicaState(Struct):
    """The replication progress of one controller. -1 means unknown."""

    replica_id: int32 = field("0+")
    replica_directory_id: Uuid = field("2+")
    log_end_offset: int64 = field("0+")
    last_fetch_timestamp: int64 = field("1+", default=-1)
    last_caught_up_timestamp: int64 = field("1+", default=-1)
    #: Only Blumfeld sends this: the controller has stopped, because its metadata contradicts the leader's.
    has_other_history: bool = field("0+", tag=PRIVATE_TAG)


class QuorumNode(Struct):
    node_id: int32 = field("2+")
    listeners: Array[QuorumListener] = field("2+")


class QuorumListener(Struct):
    name: str = field("2+")
    host: str = field("2+")
    port: uint16 = field("2+")


class AddRaftVoterRequest(Request["AddRaftVoterResponse"], api=ADD_RAFT_VOTER):
    cluster_id: str | None = field("0+", nullable="0+")
    timeout_ms: int32 = field("0+")
    voter_id: int32 = field("0+")
    voter_directory_id: Uuid = field("0+")
    listeners: Array[VoterListener] = field("0+")
    ack_when_committed: bool = field("1+", default=True)


class VoterListener(Struct):
    name: str = field("0+")
    host: str = field("0+")
    port: uint16 = field("0+")


class AddRaftVoterResponse(Response, api=ADD_RAFT_VOTER):
    throttle_time_ms: int32 = field("0+")
    error_code: int16 = field("0+")
    error_message: str | None = field("0+", nullable="0+")


class RemoveRaftVoterRequest(Request["RemoveRaftVoterResponse"], api=REMOVE_RAFT_VOTER):
    cluster_id: str | None = field("0+", nullable="0+")
    voter_id: int32 = field("0+")
    voter_directory_id: Uuid = field("0+")


class RemoveRaftVoterResponse(Response, api=REMOVE_RAFT_VOTER):
    throttle_time_ms: int32 = field("0+")
    error_code: int16 = field("0+")
    error_message: str | None = field("0+", nullable="0+")


UNREGISTER_CONTROLLER = Api(94, "UnregisterController", versions="0", flexible="0+")


class UnregisterControllerRequest(Request["UnregisterControllerResponse"], api=UNREGISTER_CONTROLLER):
    controller_id: int32 = field("0+")


class UnregisterControllerResponse(Response, api=UNREGISTER_CONTROLLER):
    throttle_time_ms: int32 = field("0+")
    error_code: int16 = field("0+")
    error_message: str | None = field("0+", nullable="0+")
