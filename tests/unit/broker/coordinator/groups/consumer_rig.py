"""A shard with consumer groups, an in-memory log for its records, and simulated clients."""

from collections.abc import Mapping
from typing import Any

from broker.coordinator.effects import Caller, Effects, Now, Record, size_bytes
from broker.coordinator.groups.consumer.assignments import Assignment, assignment_of
from broker.coordinator.groups.consumer.config import ConsumerConfig
from broker.coordinator.groups.consumer.group import ConsumerGroup
from broker.coordinator.groups.group import Group, GroupConfig
from broker.coordinator.groups.shard import GroupShard
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import Uuid
from cluster.metadata.image import MetadataImage, PartitionImage, TopicImage
from cluster.wire.codec import decode_versioned, encode_versioned
from cluster.wire.messages.consumer_groups import (
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse,
    DescribedConsumerGroup,
    TopicPartitions,
)
from cluster.wire.messages.consumer_protocol import (
    ConsumerProtocolAssignment,
    ConsumerProtocolSubscription,
    ConsumerProtocolTopic,
)
from cluster.wire.messages.groups import (
    HeartbeatRequest,
    JoinGroupRequest,
    JoinGroupRequestProtocol,
    JoinGroupResponse,
    LeaveGroupRequest,
    LeaveGroupResponse,
    MemberIdentity,
    SyncGroupRequest,
    SyncGroupRequestAssignment,
)
from tests.sim.simulator.host import SimRng
from tests.unit.broker import unprotected

GROUP = "g"
WALL_MS = 1_700_000_000_000
SESSION_MS = 45_000
REBALANCE_MS = 30_000


def topic_id(name: str) -> Uuid:
    return Uuid(name.encode().ljust(16, b"."))


def image_of(partition_counts: Mapping[str, int], offset: int = 0) -> MetadataImage:
    partition = PartitionImage(replicas=(1,), isr=(1,), leader=1, leader_epoch=0, partition_epoch=0)
    topics = {
        topic_id(name): TopicImage(topic_id=topic_id(name), name=name, partitions=(partition,) * count)
        for name, count in partition_counts.items()
    }
    return MetadataImage(
        offset=offset, topics=topics, topic_ids={topic.name: topic.topic_id for topic in topics.values()}
    )


def holding(**partitions: list[int]) -> Assignment:
    """Build an assignment from topic names."""
    return {topic_id(name): tuple(numbers) for name, numbers in partitions.items()}


class Box:
    """A waiter that stores its response."""

    def __init__(self) -> None:
        self.response: Any = None

    def respond(self, response: Any) -> None:
        assert self.response is None, "a request is answered once"
        self.response = response

    def fail(self, code: ErrorCode) -> None:
        self.respond(code)


class Rig:
    """One shard with a manual clock. As in a broker, the shard handles every event and its records go to `log`."""

    def __init__(self, topics: Mapping[str, int], consumer=None, interval_ms=0, **config: Any) -> None:
        """`interval_ms` is the assignment interval of consumer groups."""
        settings = {"initial_rebalance_delay_ms": 0, "session_timeout_ms_min": 1000, **config}
        self.context = unprotected.group_context(config=GroupConfig(**settings), rng=SimRng(0), image=image_of(topics))
        consumer_config = ConsumerConfig(**(consumer or {}))
        interval = consumer_config.assignment_interval_ms._replace(default=interval_ms)
        self.context.consumer = consumer_config._replace(assignment_interval_ms=interval)
        self.shard = GroupShard(self.context)
        self.log: list[Record] = []
        self.now_ms = 0
        self._run(self.shard.on_loaded(self.now))

    @property
    def now(self) -> Now:
        return Now(self.now_ms, WALL_MS + self.now_ms)

    def set_topics(self, topics: Mapping[str, int]) -> None:
        gone = self.context.image.topic_ids.keys() - topics.keys()
        self.context.image = image_of(topics, self.context.image.offset + 1)
        self._run(self.shard.on_image(self.now, sorted(gone)))

    def pass_ms(self, duration_ms: int) -> None:
        """Advance the time by `duration_ms`, waking the shard at each of its deadlines."""
        end = self.now_ms + duration_ms
        while (deadline := self.shard.next_deadline_ms) is not None and deadline <= end:
            self.now_ms = max(self.now_ms, deadline)
            self._run(self.shard.on_time(self.now))
        self.now_ms = end

    def fail_over(self) -> None:
        """Replace the shard with a new shard loaded from the log."""
        self.shard = self.replayed()
        self._run(self.shard.on_loaded(self.now))

    def replayed(self) -> GroupShard:
        """Return a new shard that has replayed the log."""
        shard = GroupShard(self.context)
        for key, value in self.log:
            shard.replay(key, value)
        return shard

    def group(self, shard: GroupShard | None = None) -> Group:
        return (shard or self.shard)._groups.get(GROUP)

    def consumer_group(self, shard: GroupShard | None = None) -> ConsumerGroup:
        group = self.group(shard)
        assert isinstance(group, ConsumerGroup)
        return group

    def describe(self) -> DescribedConsumerGroup:
        return self.consumer_group().describe_consumer_group()

    # Requests.

    def beat(
        self,
        member_id: str,
        epoch: int,
        *,
        topics: list[str] | None = None,
        pattern: str | None = None,
        owned: Assignment | None = None,
        instance_id: str | None = None,
        assignor: str | None = None,
        rebalance_timeout_ms: int = -1,
    ) -> ConsumerGroupHeartbeatResponse:
        request = ConsumerGroupHeartbeatRequest(
            group_id=GROUP,
            member_id=member_id,
            member_epoch=epoch,
            instance_id=instance_id,
            rebalance_timeout_ms=rebalance_timeout_ms,
            subscribed_topic_names=topics,
            subscribed_topic_regex=pattern,
            server_assignor=assignor,
            topic_partitions=None
            if owned is None
            else [TopicPartitions(topic_id=topic, partitions=numbers) for topic, numbers in owned.items()],
        )
        response = self._ask(self.shard.consumer.heartbeat, request, 1)
        if isinstance(response, ErrorCode):
            return ConsumerGroupHeartbeatResponse(error_code=response)
        assert isinstance(response, ConsumerGroupHeartbeatResponse)
        return response

    def join(self, member_id: str, *topics: str, **more: Any) -> ConsumerGroupHeartbeatResponse:
        named = None if "pattern" in more else list(topics)
        return self.beat(member_id, 0, topics=named, owned={}, rebalance_timeout_ms=REBALANCE_MS, **more)

    def join_classic(self, member_id: str, *topics: str, **more: Any) -> JoinGroupResponse:
        response = self._ask(self.shard.classic.join_group, self.classic_join_request(member_id, *topics, **more), 9)
        if isinstance(response, ErrorCode):
            return JoinGroupResponse(error_code=response)
        assert isinstance(response, JoinGroupResponse)
        return response

    def classic_join_request(
        self, member_id: str, *topics: str, owned: Assignment | None = None, **more: Any
    ) -> JoinGroupRequest:
        names = {identifier: topic.name for identifier, topic in self.context.image.topics.items()}
        subscription = ConsumerProtocolSubscription(
            topics=topics,
            owned_partitions=[
                ConsumerProtocolTopic(topic=names[topic], partitions=numbers)
                for topic, numbers in (owned or {}).items()
            ],
        )
        return JoinGroupRequest(
            group_id=GROUP,
            member_id=member_id,
            session_timeout_ms=10_000,
            rebalance_timeout_ms=REBALANCE_MS,
            protocol_type=more.pop("protocol_type", "consumer"),
            protocols=[
                JoinGroupRequestProtocol(name=name, metadata=encode_versioned(subscription, 1))
                for name in more.pop("protocols", ("range", "roundrobin"))
            ],
            **more,
        )

    def sync_classic(
        self, member_id: str, generation: int, reported: Mapping[str, Assignment] | None = None, **more: Any
    ) -> Assignment:
        """Send SyncGroup and return the member's assignment. A leader passes all assignments in `reported`. Raises
        KafkaError.
        """
        request = self.classic_sync_request(member_id, generation, reported, **more)
        response = self._ask(self.shard.classic.sync_group, request, 5)
        if isinstance(response, ErrorCode):
            raise KafkaError(response)
        if response.error_code:
            raise KafkaError(ErrorCode(response.error_code))
        return self.read(response.assignment)

    def classic_sync_request(
        self,
        member_id: str,
        generation: int,
        reported: Mapping[str, Assignment] | None = None,
        *,
        protocol: str = "range",
        user_data: bytes | None = None,
    ) -> SyncGroupRequest:
        names = {identifier: topic.name for identifier, topic in self.context.image.topics.items()}
        return SyncGroupRequest(
            group_id=GROUP,
            member_id=member_id,
            generation_id=generation,
            protocol_type="consumer",
            protocol_name=protocol,
            assignments=[
                SyncGroupRequestAssignment(member_id=member, assignment=_assignment_bytes(assignment, names, user_data))
                for member, assignment in (reported or {}).items()
            ],
        )

    def read(self, assignment: bytes) -> Assignment:
        value = decode_versioned(ConsumerProtocolAssignment, assignment)
        return holding(**{topic.topic: list(topic.partitions) for topic in value.assigned_partitions})

    def beat_classic(self, member_id: str, generation: int) -> ErrorCode:
        request = HeartbeatRequest(group_id=GROUP, member_id=member_id, generation_id=generation)
        response = self._ask(self.shard.classic.heartbeat, request, 4)
        return response if isinstance(response, ErrorCode) else ErrorCode(response.error_code)

    def leave_classic(self, *member_ids: str) -> list[ErrorCode]:
        identities = [MemberIdentity(member_id=member_id) for member_id in member_ids]
        response = self._ask(self.shard.classic.leave_group, LeaveGroupRequest(group_id=GROUP, members=identities), 5)
        assert isinstance(response, LeaveGroupResponse)
        return [ErrorCode(member.error_code) for member in response.members]

    def _ask(self, event: Any, request: Any, version: int) -> Any:
        """Return the response, or the error code if the request was rejected."""
        waiter = self.send(event, request, version)
        assert waiter.response is not None, "it was answered at once"
        return waiter.response

    def send(self, event: Any, request: Any, version: int) -> Box:
        waiter = Box()
        try:
            self._run([event(self.now, Caller("client", "/127.0.0.1", version), request, waiter)])
        except KafkaError as error:
            waiter.fail(error.code)
        return waiter

    def _run(self, steps: Any) -> None:
        for effects in steps:
            assert isinstance(effects, Effects)
            assert size_bytes(effects.records) <= self.context.config.batch_bytes_max
            self.log += effects.records
            for waiter, response in effects.replies:
                waiter.respond(response)


def assigned(response: ConsumerGroupHeartbeatResponse) -> Assignment | None:
    """Return the assignment in a heartbeat response, or None if the response has none."""
    return None if response.assignment is None else assignment_of(response.assignment.topic_partitions)


class Client:
    """A consumer-protocol member that applies its assignments immediately or when `apply_heartbeat` is called."""

    def __init__(self, rig: Rig, member_id: str, *topics: str, **more: Any) -> None:
        self._rig = rig
        self.member_id = member_id
        self._topics = topics
        self._more = more
        self.epoch = 0
        #: The partitions that the client currently reads.
        self.owned: Assignment = {}
        #: The latest assignment that the client received.
        self.assigned_by_coordinator: Assignment = {}

    @property
    def instance_id(self) -> str | None:
        instance_id: str | None = self._more.get("instance_id")
        return instance_id

    def again(self) -> "Client":
        """Return the same client after a restart."""
        return Client(self._rig, self.member_id, *self._topics, **self._more)

    def beat(self, *, full: bool = False) -> ErrorCode:
        """Send a heartbeat with the owned partitions. A fenced client drops all partitions and must rejoin.

        A full heartbeat has all fields, as clients send after a lost response.
        """
        if self.epoch == 0:
            self.owned, self.assigned_by_coordinator = {}, {}
            response = self._rig.join(self.member_id, *self._topics, **self._more)
        elif full:
            names = None if "pattern" in self._more else list(self._topics)
            response = self._rig.beat(
                self.member_id,
                self.epoch,
                topics=names,
                owned=self.owned,
                rebalance_timeout_ms=REBALANCE_MS,
                **self._more,
            )
        else:
            response = self._rig.beat(self.member_id, self.epoch, owned=self.owned, instance_id=self.instance_id)
        code = ErrorCode(response.error_code)
        if code in (ErrorCode.FENCED_MEMBER_EPOCH, ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.GROUP_ID_NOT_FOUND):
            self.epoch, self.owned, self.assigned_by_coordinator = 0, {}, {}
        elif code is ErrorCode.NONE:
            self.epoch = response.member_epoch
            reported = assigned(response)
            if reported is not None:
                self.assigned_by_coordinator = reported
        return code

    def apply_heartbeat(self) -> None:
        """Apply the latest assignment."""
        self.owned = self.assigned_by_coordinator


def converge(*clients: Client, rounds: int = 12) -> None:
    """Send heartbeats from all clients until their assignments settle."""
    for _ in range(rounds):
        for client in clients:
            assert client.beat() is ErrorCode.NONE
            client.apply_heartbeat()


def _assignment_bytes(assignment: Assignment, names: Mapping[Uuid, str], user_data: bytes | None) -> bytes:
    topics = [ConsumerProtocolTopic(topic=names[topic], partitions=numbers) for topic, numbers in assignment.items()]
    return encode_versioned(ConsumerProtocolAssignment(assigned_partitions=topics, user_data=user_data), 1)
