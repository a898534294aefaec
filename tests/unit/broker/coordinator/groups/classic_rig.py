"""A shard with classic groups, and a driver that sends it requests and records the responses."""

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from broker.coordinator.effects import Caller, Effects, Now, Record, Waiter
from broker.coordinator.groups.group import GroupConfig, GroupContext
from broker.coordinator.groups.shard import GroupShard
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import Uuid
from cluster.metadata.image import MetadataImage, PartitionImage, TopicImage
from cluster.wire.messages.groups import (
    DescribedGroup,
    DescribeGroupsRequest,
    DescribeGroupsResponse,
    HeartbeatRequest,
    HeartbeatResponse,
    JoinGroupRequest,
    JoinGroupResponse,
    LeaveGroupRequest,
    LeaveGroupResponse,
    SyncGroupRequest,
    SyncGroupResponse,
)
from cluster.wire.messages.offsets import (
    OffsetCommitRequest,
    OffsetCommitResponse,
    OffsetCommitResponsePartition,
    OffsetCommitResponseTopic,
)
from cluster.wire.schema import Request, Response
from tests.sim.simulator.host import SimRng
from tests.unit.broker import unprotected
from tests.unit.broker.coordinator.groups.classic_table import TOPIC

WALL_MS = 1_700_000_000_000


def context(
    *, initial_rebalance_delay_ms: int = 0, size_max: int = 1000, batch_bytes_max: int = 1_000_000
) -> GroupContext:
    """Return a group context, by default without an initial rebalance delay."""
    config = GroupConfig(
        session_timeout_ms_min=1000,
        initial_rebalance_delay_ms=initial_rebalance_delay_ms,
        size_max=size_max,
        batch_bytes_max=batch_bytes_max,
    )
    topic_id = Uuid(b"what groups read")
    partition = PartitionImage(replicas=(1,), isr=(1,), leader=1, leader_epoch=0, partition_epoch=0)
    topic = TopicImage(topic_id=topic_id, name=TOPIC, partitions=(partition,))
    image = MetadataImage(topics={topic_id: topic}, topic_ids={TOPIC: topic_id})
    return unprotected.group_context(config=config, rng=SimRng(0), image=image)


@dataclass(slots=True, eq=False)
class StoringWaiter:
    """A waiter that stores its response. It also implements `classic_table.Pending`."""

    request: Request[Any]
    response: Any = None

    def respond(self, response: Any) -> None:
        assert self.response is None, f"{self.request} was answered {self.response} and then {response}"
        self.response = response

    def answer(self) -> Any:
        """Return the stored response."""
        assert self.response is not None, f"{self.request} has no answer"
        return self.response

    def fail(self, code: ErrorCode) -> None:
        self.respond(refusal(self.request, code))

    def waits(self) -> bool:
        return self.response is None


def refusal(request: Request[Any], code: ErrorCode) -> Response:
    match request:
        case JoinGroupRequest(member_id=member_id):
            return JoinGroupResponse(error_code=code, member_id=member_id)
        case SyncGroupRequest():
            return SyncGroupResponse(error_code=code)
        case HeartbeatRequest():
            return HeartbeatResponse(error_code=code)
        case LeaveGroupRequest():
            return LeaveGroupResponse(error_code=code)
        case DescribeGroupsRequest(groups=[group_id]):
            described = DescribedGroup(error_code=ErrorCode.NONE, group_id=group_id, group_state="Dead")
            return DescribeGroupsResponse(groups=[described])
        case OffsetCommitRequest(topics=[topic]):
            partition = OffsetCommitResponsePartition(partition_index=0, error_code=code)
            return OffsetCommitResponse(topics=[OffsetCommitResponseTopic(name=topic.name, partitions=[partition])])
        case _:
            raise AssertionError(f"{request} is not of the table")


@dataclass(slots=True)
class ShardClient:
    """A loaded shard. Replies are delivered immediately, as if every record were committed when written."""

    context: GroupContext = field(default_factory=context)
    now_ms: int = 0
    records: list[Record] = field(default_factory=list)
    shard: GroupShard = field(init=False)

    def __post_init__(self) -> None:
        self.shard = GroupShard(self.context)
        self._run(self.shard.on_loaded(self.now))

    @property
    def now(self) -> Now:
        return Now(self.now_ms, WALL_MS + self.now_ms)

    def send(self, request: Request[Any], version: int) -> StoringWaiter:
        waiter = StoringWaiter(request)
        try:
            self._run(iter([self._hand_over(request, version, waiter)]))
        except KafkaError as error:
            waiter.fail(error.code)
        return waiter

    def pass_time(self, duration_ms: int) -> None:
        """Advance the time by `duration_ms`, waking the shard at each of its deadlines."""
        end_ms = self.now_ms + duration_ms
        while (deadline_ms := self.shard.next_deadline_ms) is not None and deadline_ms <= end_ms:
            self.now_ms = max(self.now_ms, deadline_ms)
            self._run(self.shard.on_time(self.now))
        self.now_ms = end_ms

    def fail_over(self) -> None:
        """Replace the shard with a new shard loaded from the log, as in a failover."""
        self.shard.unload(ErrorCode.NOT_COORDINATOR)
        self.shard = GroupShard(self.context)
        for record in self.records:
            self.shard.replay(record.key, record.value)
        self._run(self.shard.on_loaded(self.now))

    def _run(self, effects: Iterator[Effects]) -> None:
        for effect in effects:
            self.records.extend(effect.records)
            for reply in effect.replies:
                reply.waiter.respond(reply.response)

    def _hand_over(self, request: Request[Any], version: int, waiter: Waiter) -> Effects:
        caller = Caller("client", "/127.0.0.1", version)
        match request:
            case JoinGroupRequest():
                return self.shard.classic.join_group(self.now, caller, request, waiter)
            case SyncGroupRequest():
                return self.shard.classic.sync_group(self.now, caller, request, waiter)
            case HeartbeatRequest():
                return self.shard.classic.heartbeat(self.now, caller, request, waiter)
            case LeaveGroupRequest():
                return self.shard.classic.leave_group(self.now, caller, request, waiter)
            case OffsetCommitRequest():
                return self.shard.offsets.commit_offsets(self.now, caller, request, waiter)
            case DescribeGroupsRequest(groups=[group_id]):
                effects = self.shard.classic.describe_group(group_id, waiter)
                effects.replies = [
                    reply._replace(response=DescribeGroupsResponse(groups=[reply.response]))
                    for reply in effects.replies
                ]
                return effects
            case _:
                raise AssertionError(f"{request} is not of the table")
