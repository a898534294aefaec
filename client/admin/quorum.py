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
    """A controller as seen by the active controller.

    A time is None if it was not reported or the event has not occurred since the last election.
    """

    node_id: int
    endpoint: Endpoint | None = None
    #: Time since the controller last responded.
    silent_ms: int | None = None
    #: Time since the controller was last caught up with the log.
    behind_ms: int | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class QuorumDescription:
    """The controller quorum. `voters` is sorted by id."""

    leader_id: int
    voters: tuple[Voter, ...]


class QuorumAdmin(AdminCalls):
    """Describes the controller quorum."""

    async def describe_quorum(self, *, timeout_ms: int | None = None) -> QuorumDescription:
        """Describe the quorum. Requires the Describe permission on the cluster.

        Raises KafkaError, with REQUEST_TIMED_OUT if no controller is active.
        """
        deadline = self._cluster.deadline(timeout_ms)
        request = DescribeQuorumRequest(
            topics=[QuorumTopic(topic_name=_METADATA_TOPIC, partitions=[QuorumPartition(partition_index=0)])]
        )

        async def attempt() -> QuorumDescription:
            return _description(await self._call(None, request, deadline))

        return await self._cluster.retrying(attempt, deadline)


def _description(response: DescribeQuorumResponse) -> QuorumDescription:
    """Convert a DescribeQuorum response. Raises KafkaError."""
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
    # All timestamps come from the leader's clock, and the leader's own entry holds the current time.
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
