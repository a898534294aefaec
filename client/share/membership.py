"""Keeps a share consumer in its group with heartbeats, and receives its assignment. Source: KIP-932."""

from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Final

from client.config import ShareConsumerConfig
from client.errors import heartbeat_failure
from client.group.coordinator import COORDINATOR_RETRIABLE, GROUP_KEY, CoordinatorAddress
from client.network.client import Channel, Cluster
from client.network.outage import Outage
from client.network.retry import Deadline
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicIdPartition
from cluster.tasks.wakeup import Wakeup
from cluster.wire.messages.share_groups import ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse

_JOIN_EPOCH: Final = 0
_LEAVE_EPOCH: Final = -1
#: How long leaving is retried: enough for a coordinator's failover, and bearable if the whole cluster is down.
_LEAVE_MS_MAX: Final = 5000
#: The errors that tell a member to join again.
_REMOVED: Final = (ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.FENCED_MEMBER_EPOCH, ErrorCode.GROUP_ID_NOT_FOUND)


class ShareMembership:
    """`on_assignment` is called when `assignment` is set, and `on_error` with each error that a retry will not fix."""

    def __init__(
        self,
        cluster: Cluster,
        config: ShareConsumerConfig,
        member_id: str,
        on_assignment: Callable[[], None],
        on_error: Callable[[KafkaError], None],
    ) -> None:
        self._cluster = cluster
        self._config = config
        self._member_id = member_id
        self._on_assignment = on_assignment
        self._on_error = on_error
        self._coordinator = CoordinatorAddress(cluster, config.group_id, GROUP_KEY)
        self._wakeup = Wakeup()
        self._epoch = _JOIN_EPOCH
        #: Whether a heartbeat was sent. It may have joined the group even if no response came.
        self._may_be_member = False
        self._topics: list[str] = []
        self.assignment: frozenset[TopicIdPartition] = frozenset()
        #: Whether the group cannot assign all partitions of the topics yet.
        self.has_uninitialized = False
        #: Lasts while the coordinator does not accept the heartbeats.
        self.outage = Outage()

    def subscribe(self, topics: Iterable[str]) -> None:
        self._topics = sorted(set(topics))
        self._wakeup.set()

    @property
    def has_joined(self) -> bool:
        return self._epoch != _JOIN_EPOCH

    async def run(self) -> None:
        """Send heartbeats until cancelled."""
        backoff = self._cluster.backoff()
        while True:
            self.outage.on_request(self._cluster.clock.now_ms())
            try:
                delay_ms: float = await self._heartbeat()
                self.outage.end()
                backoff.reset()
            except KafkaError as error:
                self.outage.on_failure(error)
                delay_ms = backoff.next_ms()
                if error.code in _REMOVED and self._epoch != _JOIN_EPOCH:
                    self._epoch = _JOIN_EPOCH
                    self._cluster.problems.warn("membership", f"the worker must join its group again: {error}")
                elif error.code in COORDINATOR_RETRIABLE:
                    self._coordinator.invalidate()
                else:
                    self._on_error(error)
            await self._wakeup.wait_at_most(self._cluster.clock, delay_ms)

    async def _heartbeat(self) -> int:
        """Send one heartbeat, and return the interval until the next. Raises KafkaError."""
        response = await self._send(self._epoch, self._cluster.deadline(self._config.request_timeout_ms))
        self._epoch, self.has_uninitialized = response.member_epoch, response.has_uninitialized
        if response.assignment is not None:
            rows = response.assignment.topic_partitions
            self.assignment = frozenset(
                TopicIdPartition(row.topic_id, number) for row in rows for number in row.partitions
            )
            self._on_assignment()
        return response.heartbeat_interval_ms

    async def leave(self, deadline: Deadline) -> None:
        """Leave the group. If that fails, the member's partitions may get no other member until it expires."""
        deadline = self._cluster.deadline(deadline.cap(_LEAVE_MS_MAX))

        async def attempt() -> None:
            try:
                await self._send(_LEAVE_EPOCH, deadline)
            except KafkaError:
                self._coordinator.invalidate()
                raise

        if self._may_be_member:
            with suppress(KafkaError):
                await self._cluster.retrying(attempt, deadline, COORDINATOR_RETRIABLE)

    async def _send(self, epoch: int, deadline: Deadline) -> ShareGroupHeartbeatResponse:
        # Every heartbeat has the subscription, so that a lost request or response needs no special handling.
        request = ShareGroupHeartbeatRequest(
            group_id=self._config.group_id,
            member_id=self._member_id,
            member_epoch=epoch,
            rack_id=self._config.client_rack or None,
            subscribed_topic_names=self._topics,
        )
        connection = await self._coordinator.connection(deadline, Channel.GROUP)
        self._may_be_member = True
        response = await connection.call(request, timeout_ms=deadline.cap(self._config.request_timeout_ms))
        if response.error_code:
            how_to_enable = "run `blumfeld feature update share.version 1`"
            raise heartbeat_failure(response.error_code, self._config.group_id, response.error_message, how_to_enable)
        return response
