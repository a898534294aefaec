"""The part of `Admin` that describes the controllers. Source: KIP-595, KIP-836 (times), KIP-853 (endpoints)."""

from dataclasses import dataclass
from typing import Final

from client.admin.calls import AdminCalls
from client.errors import failure
from cluster.errors import ErrorCode
from cluster.ids import Endpoint
from cluster.wire.messages.quorum import DescribeQuorumRequest, DescribeQuorumResponse, QuorumPartition, QuorumTopic

_METADATA_TOPIC: Final = "__cluster_metadata"
_SUBJECT: Final = "controllers"


@dataclass(frozen=True, slots=True, kw_only=True)
class Voter:
    """A controller as the active one sees it. None stands for never since the last election, or not reported."""

    node_id: int
    endpoint: Endpoint | None = None
    #: How long ago it last responded.
    silent_ms: int | None = None
    #: How long ago it last had the whole log.
    behind_ms: int | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class QuorumDescription:
    """The controllers of a cluster, by id."""

    leader_id: int
    voters: tuple[Voter, ...]


class QuorumAdmin(AdminCalls):
    """The calls of `Admin` about controllers."""

    async def describe_quorum(self, *, timeout_ms: int | None = None) -> QuorumDescription:
        """Needs the right to describe the cluster. Raises KafkaError, REQUEST_TIMED_OUT if no controller is active."""
        deadline = self._cluster.deadline(timeout_ms)
        request = DescribeQuorumRequest(
            topics=[QuorumTopic(topic_name=_METADATA_TOPIC, partitions=[QuorumPartition(partition_index=0)])]
        )

        async def attempt() -> QuorumDescription:
            return _description(await self._ask(None, request, deadline))

        return await self._cluster.retrying(attempt, deadline)


def _description(response: DescribeQuorumResponse) -> QuorumDescription:
    """Raises KafkaError."""
    if response.error_code != ErrorCode.NONE:
        raise failure(response.error_code, _SUBJECT, response.error_message)
    log = next((partition for topic in response.topics for partition in topic.partitions), None)
    if log is None:
        raise failure(ErrorCode.UNKNOWN_SERVER_ERROR, _SUBJECT, "the broker's response is empty")
    if log.error_code != ErrorCode.NONE:
        raise failure(log.error_code, _SUBJECT, log.error_message)
    endpoints = {
        node.node_id: Endpoint(node.listeners[0].host, node.listeners[0].port)
        for node in response.nodes
        if node.listeners
    }
    # All times are by the leader's clock, and its own entry has the present one.
    now_ms = max((voter.last_fetch_timestamp for voter in log.current_voters), default=-1)

    def age_ms(timestamp_ms: int) -> int | None:
        return None if timestamp_ms < 0 else max(0, now_ms - timestamp_ms)

    voters = (
        Voter(
            node_id=voter.replica_id,
            endpoint=endpoints.get(voter.replica_id),
            silent_ms=age_ms(voter.last_fetch_timestamp),
            behind_ms=age_ms(voter.last_caught_up_timestamp) if voter.log_end_offset >= 0 else None,
        )
        for voter in sorted(log.current_voters, key=lambda voter: voter.replica_id)
    )
    return QuorumDescription(leader_id=log.leader_id, voters=tuple(voters))
