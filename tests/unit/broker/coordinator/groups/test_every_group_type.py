"""The same stories of stops and restarts for each type of group, with and without a new coordinator in between."""

from dataclasses import replace
from itertools import count

import pytest

from broker.coordinator.effects import Caller
from broker.coordinator.groups.group import GroupConfig
from cluster.wire.codec import decode_versioned, encode_versioned
from cluster.wire.messages import consumer_protocol, groups
from cluster.wire.messages.consumer_groups import ConsumerGroupHeartbeatRequest
from cluster.wire.messages.share_groups import ShareGroupHeartbeatRequest
from cluster.wire.messages.streams_groups import StreamsGroupHeartbeatRequest, Subtopology, Topology
from tests.known_faults import KNOWN_FAULT, known_fault
from tests.unit.broker.coordinator.groups.offsets_rig import DAY_MS, OffsetsRig, RecordingWaiter, image_of


class Member(OffsetsRig):
    """The only member of a group. `start` begins a new process, and returns how many partitions that reads."""

    def __init__(self, fails_over, instance_id=None):
        super().__init__(GroupConfig(initial_rebalance_delay_ms=0, offsets_retention_ms=7 * DAY_MS))
        self.fails_over, self.instance_id, self.version = fails_over, instance_id, 9
        self.ids = map(str, count())

    def send(self, handle, request):
        effects = handle(self.now, Caller("client", "/host", self.version), request, RecordingWaiter())
        return self.carry_out(*([effects] if hasattr(effects, "records") else effects))

    def fail_over(self):
        if self.fails_over:
            self.shard = self.replayed()
            self.context = self.shard._context
            self.carry_out(*self.shard.on_loaded(self.now))

    def add_partition(self):
        self.image = self.context.image = replace(image_of(orders=4, returns=1), offset=self.image.offset + 1)
        self.carry_out(*self.shard.on_image(self.now, ()))

    @property
    def identity(self):
        return {"group_id": "g", "member_id": self.member_id}


class Classic(Member):
    #: The assignor leaves out the partitions from this number on.
    limit = 100

    def start(self, *topics, member_id=""):
        subscription = encode_versioned(consumer_protocol.ConsumerProtocolSubscription(topics=topics), 0)
        join = groups.JoinGroupRequest(
            group_id="g",
            member_id=member_id,
            group_instance_id=self.instance_id,
            session_timeout_ms=45_000,
            protocol_type="consumer",
            protocols=[groups.JoinGroupRequestProtocol(name="own", metadata=subscription)],
        )
        joined = self.send(self.shard.classic.join_group, join)
        if joined.error_code:
            return self.start(*topics, member_id=joined.member_id)
        self.member_id, self.epoch = joined.member_id, joined.generation_id
        numbers = {name: list(range(len(self.image.topic(name).partitions)))[: self.limit] for name in topics}
        rows = [consumer_protocol.ConsumerProtocolTopic(topic=name, partitions=numbers[name]) for name in topics]
        own = encode_versioned(consumer_protocol.ConsumerProtocolAssignment(assigned_partitions=rows), 0)
        sync = groups.SyncGroupRequest(
            **self.identity, generation_id=self.epoch, protocol_type="consumer", protocol_name="own"
        )
        sync.assignments = [groups.SyncGroupRequestAssignment(member_id=self.member_id, assignment=own)]
        received = self.send(self.shard.classic.sync_group, sync).assignment
        assignment = decode_versioned(consumer_protocol.ConsumerProtocolAssignment, received)
        return sum(len(each.partitions) for each in assignment.assigned_partitions)

    def stop(self):
        if self.instance_id is None:
            members = [groups.MemberIdentity(member_id=self.member_id)]
            self.send(self.shard.classic.leave_group, groups.LeaveGroupRequest(group_id="g", members=members))


class Consumer(Member):
    def heartbeat(self, **fields):
        request = ConsumerGroupHeartbeatRequest(**self.identity, instance_id=self.instance_id, **fields)
        return self.send(self.shard.consumer.heartbeat, request)

    def start(self, *topics, **fields):
        self.member_id = next(self.ids)
        joined = self.heartbeat(subscribed_topic_names=topics, rebalance_timeout_ms=9000, topic_partitions=[], **fields)
        self.epoch = joined.member_epoch
        return sum(len(each.partitions) for each in joined.assignment.topic_partitions)

    def stop(self):
        self.heartbeat(member_epoch=-2 if self.instance_id else -1)


class Streams(Consumer):
    def heartbeat(self, **fields):
        request = StreamsGroupHeartbeatRequest(**self.identity, instance_id=self.instance_id, **fields)
        return self.send(self.shard.streams.heartbeat, request).response

    def start(self, *topics):
        self.member_id = next(self.ids)
        topology = Topology(subtopologies=[Subtopology(subtopology_id=each, source_topics=[each]) for each in topics])
        joined = self.heartbeat(topology=topology, process_id="p", rebalance_timeout_ms=9000)
        self.pass_time(5000)
        assigned = self.heartbeat(member_epoch=joined.member_epoch, active_tasks=[], standby_tasks=[])
        self.epoch = assigned.member_epoch
        return sum(len(each.partitions) for each in assigned.active_tasks)


class Share(Member):
    def heartbeat(self, **fields):
        return self.send(self.shard.share.heartbeat, ShareGroupHeartbeatRequest(**self.identity, **fields)).response

    def start(self, *topics):
        self.member_id = next(self.ids)
        self.heartbeat(subscribed_topic_names=topics)
        self.carry_out(
            self.shard.share.change_topics("g", lambda it: it.finish_initializing(it.initializing), RecordingWaiter())
        )
        return sum(
            len(each.partitions) for each in self.heartbeat(subscribed_topic_names=topics).assignment.topic_partitions
        )

    def stop(self):
        self.heartbeat(member_epoch=-1)


pytestmark = pytest.mark.parametrize("fails_over", [False, True])


@pytest.mark.parametrize("kind", [Classic, Consumer, Streams])
@pytest.mark.parametrize("end", ["leave", "timeout", "leave and a later commit"])
def test_offsets_last_for_the_retention_after_the_group_became_empty(kind, end, fails_over):
    member = kind(fails_over)
    member.start("orders")
    assert not member.commit("g", 5, member_id=member.member_id, generation_id_or_member_epoch=member.epoch)
    member.now_ms += 30 * DAY_MS
    member.pass_time(0) if end == "timeout" else member.stop()
    if "commit" in end:
        member.pass_time(6 * DAY_MS)
        assert not member.commit("g", 5)
    for days, offset in ((1, 5), (5, 5), (1, -1)):
        member.fail_over()
        member.pass_time(days * DAY_MS)
        assert member.fetch("g", 0) == [(offset, "")]


@pytest.mark.parametrize("instance_id", [None, "static"])
@pytest.mark.parametrize(
    ("kind", "added"),
    # A Streams group refuses another topology.
    [(Streams, "partition"), *((kind, it) for kind in (Classic, Consumer, Share) for it in ("partition", "topic"))],
)
def test_every_subscribed_partition_gets_a_reader(kind, added, instance_id, fails_over):
    member = kind(fails_over, instance_id)
    assert member.start("orders") == 3
    member.stop()
    if added == "partition":
        member.add_partition()
    member.fail_over()
    assert member.start("orders", *["returns"] * (added == "topic")) == 4


@pytest.mark.parametrize(("kind", "limit"), [(Classic, 3), (Classic, 1), (Consumer, 3), (Streams, 3)])
def test_a_static_member_that_restarts_unchanged_causes_no_rebalance(kind, limit, fails_over):
    member, epochs = kind(fails_over, "static"), set()
    member.limit = limit
    for _ in range(3):
        assert member.start("orders") == limit
        epochs.add(member.epoch)
        member.stop()
        member.fail_over()
    assert len(epochs) == 1


@known_fault
def test_an_added_partition_that_the_assignor_has_left_out_causes_no_further_rebalance(fails_over):
    member = Classic(fails_over, "static")
    member.limit = 1
    member.start("orders")
    member.add_partition()
    member.start("orders", member_id=member.member_id)
    epoch = member.epoch
    member.fail_over()
    member.start("orders")
    assert member.epoch == epoch, KNOWN_FAULT


def test_a_rebalance_with_the_leaders_old_metadata_hides_no_partition(fails_over):
    member = Classic(fails_over, "static")
    member.start("orders")
    member.add_partition()
    member.limit = 3
    member.start("orders", member_id=member.member_id)
    member.fail_over()
    member.limit = 4
    assert member.start("orders") == 4


def test_the_coordinator_watches_for_a_leader_that_was_not_told_of_its_role(fails_over):
    member = Classic(fails_over, "static")
    member.version = 5
    assert member.start("orders") == member.start("orders")
    member.fail_over()
    member.add_partition()
    heartbeat = groups.HeartbeatRequest(**member.identity, generation_id=member.epoch)
    assert member.send(member.shard.classic.heartbeat, heartbeat).error_code.name == "REBALANCE_IN_PROGRESS"


def test_a_static_member_inherits_no_pattern(fails_over):
    member = Consumer(fails_over, "static")
    assert member.start("returns", subscribed_topic_regex="ord.*") == 4
    member.stop()
    member.fail_over()
    assert member.start("returns") == 1
