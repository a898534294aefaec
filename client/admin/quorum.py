"""The part of `Admin` that describes the controllers and changes the voters. Source: KIP-595, KIP-836, KIP-853."""

import asyncio
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import Final, TypeVar

from client.admin.calls import AdminCalls
from client.errors import ClientError, failure
from client.network.client import Cluster
from client.network.dialer import may_lead_to_copy
from client.network.retry import Deadline
from cluster.config.addresses import parse_endpoint
from cluster.config.values import ConfigError
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import ZERO_UUID, Endpoint, Uuid
from cluster.wire.messages.quorum import (
    AddRaftVoterRequest,
    AddRaftVoterResponse,
    DescribeQuorumRequest,
    DescribeQuorumResponse,
    QuorumPartition,
    QuorumTopic,
    RemoveRaftVoterRequest,
    RemoveRaftVoterResponse,
    ReplicaState,
    VoterListener,
)
from cluster.wire.schema import Request

_METADATA_TOPIC: Final = "__cluster_metadata"
#: Errors that say nothing about the controllers: the user may not describe them, or the brokers cannot.
_NOT_AN_OUTAGE: Final = (ErrorCode.CLUSTER_AUTHORIZATION_FAILED, ErrorCode.UNSUPPORTED_VERSION)
#: The subject of the errors that a broker reports about the quorum.
QUORUM_SUBJECT: Final = "controllers"
#: With these errors the controller's message says what to do, and the general advice for the code would mislead.
_REFUSALS: Final = (ErrorCode.UNSUPPORTED_VERSION, ErrorCode.INVALID_REQUEST)

_ChangeResponse = TypeVar("_ChangeResponse", AddRaftVoterResponse, RemoveRaftVoterResponse)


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
    #: The number of committed entries that the controller lacks.
    lag: int | None = None
    #: Zero unless the cluster is Apache Kafka with changeable voters.
    directory_id: Uuid = ZERO_UUID
    #: Whether the controller has stopped, because its metadata contradicts the active controller's.
    has_other_history: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class QuorumDescription:
    """The controller quorum. `voters` and `observers` are sorted by id."""

    leader_id: int
    voters: tuple[Voter, ...]
    #: The nodes that copy the metadata without voting. Apache Kafka also lists its brokers here.
    observers: tuple[Voter, ...] = ()
    epoch: int = -1


def is_outage(quorum: QuorumDescription | KafkaError) -> bool:
    """Return whether describing the quorum failed because no controller is active."""
    return isinstance(quorum, KafkaError) and quorum.code not in _NOT_AN_OUTAGE


#: A broker that responds, and what it says about the quorum.
_Probe = tuple[Endpoint, QuorumDescription | KafkaError]


class QuorumAdmin(AdminCalls):
    """Describes the controller quorum, and changes its voters."""

    async def describe_quorum(self, *, timeout_ms: int | None = None) -> QuorumDescription:
        """Describe the quorum. Requires the Describe permission on the cluster.

        Raises KafkaError, with REQUEST_TIMED_OUT if no controller is active.
        """
        deadline = self._cluster.deadline(timeout_ms)
        request = DescribeQuorumRequest(
            topics=[QuorumTopic(topic_name=_METADATA_TOPIC, partitions=[QuorumPartition(partition_index=0)])]
        )

        async def attempt() -> QuorumDescription:
            return _description(await self._cluster.request(None, request, deadline))

        return await self._cluster.retrying(attempt, deadline)

    async def prefer_current_broker(
        self, endpoints: Iterable[Endpoint] = (), *, timeout_ms: int | None = None
    ) -> QuorumDescription | KafkaError:
        """Send later calls to a broker that reaches the active controller, or else to any that responds.

        A broker that is cut off reports an outdated state. All known brokers and `endpoints` are tried at once. Return
        the quorum, or the error that prevented describing it. Raises KafkaError if no broker responds.
        """
        cluster = self._cluster
        known = {*endpoints, *(broker.endpoint for broker in cluster.metadata.brokers.values())}
        servers = cluster.config.bootstrap_servers
        candidates = {*servers} if may_lead_to_copy(known, servers) else {*known, *servers}
        probes = [asyncio.create_task(self._probe(each, cluster.deadline(timeout_ms))) for each in candidates]
        found: _Probe | None = None
        errors: list[KafkaError] = []
        try:
            for probe in asyncio.as_completed(probes):
                result = await probe
                if isinstance(result, KafkaError):
                    errors.append(result)
                elif not is_outage((found := result)[1]):
                    break
        finally:
            for task in probes:
                task.cancel()
            await asyncio.wait(probes)
        if found is None:
            raise errors[0]
        cluster.preferred_broker, cluster.falls_back = found[0], True
        # The broker that takes administrative requests was named by the previous one.
        cluster.metadata.controller_id = -1
        return found[1]

    async def _probe(self, endpoint: Endpoint, deadline: Deadline) -> _Probe | KafkaError:
        """Describe the quorum through one broker. Return only an error if that broker is unreachable."""
        cluster = Cluster(self._cluster.config, clock=self._cluster.clock, rng=self._cluster.rng)
        cluster.prefer(endpoint, self._cluster)
        async with QuorumAdmin(cluster=cluster) as admin:
            try:
                await admin.open(deadline.cap(deadline.timeout_ms))
            except KafkaError as error:
                return error
            try:
                return endpoint, await admin.describe_quorum(timeout_ms=deadline.cap(deadline.timeout_ms))
            except KafkaError as error:
                return endpoint, error

    async def add_voter(self, node_id: int, *, listener: str | None = None, timeout_ms: int | None = None) -> None:
        """Make a running controller a voter, once it has caught up. Requires the Alter permission on the cluster.

        Only Apache Kafka needs `listener`, as NAME://HOST:PORT. Raises KafkaError, with DUPLICATE_VOTER for a voter.
        After REQUEST_TIMED_OUT the controller may still be added.
        """
        listeners = [] if listener is None else [_parse_listener(listener)]
        deadline = self._cluster.deadline(timeout_ms)
        observers = (await self.describe_quorum(timeout_ms=timeout_ms)).observers
        await self._change_voters(
            lambda: AddRaftVoterRequest(
                cluster_id=None,
                timeout_ms=self._cluster.broker_timeout_ms(deadline),
                voter_id=node_id,
                voter_directory_id=_directory_id(node_id, observers),
                listeners=listeners,
            ),
            ErrorCode.DUPLICATE_VOTER,
            deadline,
        )

    async def remove_voter(self, node_id: int, *, timeout_ms: int | None = None) -> None:
        """Remove a controller, running or not, from the voters. Requires the Alter permission on the cluster.

        Raises KafkaError, with VOTER_NOT_FOUND if it is no voter. After REQUEST_TIMED_OUT it may still be removed.
        """
        deadline = self._cluster.deadline(timeout_ms)
        directory_id = _directory_id(node_id, (await self.describe_quorum(timeout_ms=timeout_ms)).voters)
        request = RemoveRaftVoterRequest(cluster_id=None, voter_id=node_id, voter_directory_id=directory_id)
        await self._change_voters(lambda: request, ErrorCode.VOTER_NOT_FOUND, deadline)

    async def _change_voters(
        self,
        request: Callable[[], Request[_ChangeResponse]],
        already_done: ErrorCode,
        deadline: Deadline,
    ) -> None:
        """Send the request until it succeeds. On a retry, `already_done` means that an earlier attempt has."""
        attempts = 0

        async def attempt() -> None:
            nonlocal attempts
            attempts += 1
            response = await self._cluster.request(None, request(), deadline)
            if response.error_code in _REFUSALS and response.error_message:
                raise ClientError(ErrorCode(response.error_code), response.error_message, subject=QUORUM_SUBJECT)
            if response.error_code != ErrorCode.NONE and not (attempts > 1 and response.error_code == already_done):
                raise failure(response.error_code, QUORUM_SUBJECT, response.error_message)

        await self._cluster.retrying(attempt, deadline)


def _directory_id(node_id: int, controllers: Sequence[Voter]) -> Uuid:
    return next((each.directory_id for each in controllers if each.node_id == node_id), ZERO_UUID)


def _parse_listener(text: str) -> VoterListener:
    name, separator, address = text.partition("://")
    if not separator:
        raise ConfigError(f"listener: {text!r} is not NAME://HOST:PORT")
    endpoint = parse_endpoint(address, "listener")
    return VoterListener(name=name, host=endpoint.host, port=endpoint.port)


def _description(response: DescribeQuorumResponse) -> QuorumDescription:
    """Convert a DescribeQuorum response. Raises KafkaError."""
    if response.error_code != ErrorCode.NONE:
        raise failure(response.error_code, QUORUM_SUBJECT, response.error_message)
    log = next((partition for topic in response.topics for partition in topic.partitions), None)
    if log is None:
        raise failure(ErrorCode.UNKNOWN_SERVER_ERROR, QUORUM_SUBJECT, "the broker's response is empty")
    if log.error_code != ErrorCode.NONE:
        raise failure(log.error_code, QUORUM_SUBJECT, log.error_message)
    endpoints = {
        node.node_id: Endpoint(node.listeners[0].host, node.listeners[0].port)
        for node in response.nodes
        if node.listeners
    }
    # All timestamps come from the leader's clock, and the leader's own entry holds the current time.
    now_ms = max((voter.last_fetch_timestamp for voter in log.current_voters), default=-1)

    def age_ms(timestamp_ms: int) -> int | None:
        return None if timestamp_ms < 0 else max(0, now_ms - timestamp_ms)

    def described(replicas: Sequence[ReplicaState]) -> tuple[Voter, ...]:
        return tuple(
            Voter(
                node_id=replica.replica_id,
                endpoint=endpoints.get(replica.replica_id),
                silent_ms=age_ms(replica.last_fetch_timestamp),
                behind_ms=age_ms(replica.last_caught_up_timestamp) if replica.log_end_offset >= 0 else None,
                lag=max(0, log.high_watermark - replica.log_end_offset) if replica.log_end_offset >= 0 else None,
                directory_id=replica.replica_directory_id,
                has_other_history=replica.has_other_history,
            )
            for replica in sorted(replicas, key=lambda replica: replica.replica_id)
        )

    return QuorumDescription(
        leader_id=log.leader_id,
        voters=described(log.current_voters),
        observers=described(log.observers),
        epoch=log.leader_epoch,
    )
