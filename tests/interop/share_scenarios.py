"""The requests of share groups (KIP-932), valid and not, for the comparison with Apache Kafka."""

from cluster.errors import ErrorCode
from cluster.ids import Uuid, format_uuid
from cluster.records.record import NewRecord, build_batch
from cluster.wire.messages import share_groups, share_state
from cluster.wire.messages.consumer_groups import ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest
from cluster.wire.messages.groups import (
    DeleteGroupsRequest,
    DescribeGroupsRequest,
    FindCoordinatorRequest,
    HeartbeatRequest,
    ListGroupsRequest,
)
from cluster.wire.messages.offsets import OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic
from cluster.wire.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from cluster.wire.messages.share_fetch import (
    AcknowledgementBatch,
    ShareAcknowledgeRequest,
    ShareFetchRequest,
    ShareTopic,
    ShareTopicPartition,
)
from cluster.wire.messages.topics import CreatableTopic, CreateTopicsRequest

#: Settings for both clusters.
SETTINGS = {
    "share.coordinator.state.topic.num.partitions": "1",
    "share.coordinator.state.topic.replication.factor": "1",
    "share.coordinator.state.topic.min.isr": "1",
    "group.share.assignment.interval.ms": "0",
    "group.share.assignor.offload.enable": "false",
}
ALICE, BOB = (format_uuid(Uuid(bytes([number]) * 16)) for number in (1, 2))
UNKNOWN_ID = Uuid(bytes(range(16)))
GAP, ACCEPT, RELEASE, REJECT, RENEW = range(5)


def _topic_with_records(recorder, name, group_id):
    """Create a topic with four batches of five records, wait for both coordinators, and return the topic's id."""
    recorder.send_unrecorded(
        CreateTopicsRequest(
            topics=[CreatableTopic(name=name, num_partitions=1, replication_factor=1)], timeout_ms=10_000
        ),
        7,
    )
    for _ in range(4):
        batch = bytes(build_batch(NewRecord(None, b"job", 1000) for _ in range(5)))
        data = TopicProduceData(name=name, partition_data=[PartitionProduceData(index=0, records=batch)])
        recorder.until(
            ProduceRequest(acks=-1, timeout_ms=10_000, topic_data=[data]),
            lambda response: not response.responses[0].partition_responses[0].error_code,
            9,
        )
    topic_id = recorder.metadata(name).topic_id
    for key_type, key in ((0, group_id), (2, f"{group_id}:{format_uuid(topic_id)}:0")):
        recorder.until(
            FindCoordinatorRequest(key_type=key_type, coordinator_keys=[key]),
            lambda response: not response.coordinators[0].error_code,
        )
    recorder.until(
        share_groups.ShareGroupDescribeRequest(group_ids=[group_id]),
        lambda response: response.groups[0].error_code == ErrorCode.GROUP_ID_NOT_FOUND,
    )
    recorder.until(_summary(group_id, topic_id), lambda response: not response.results[0].partitions[0].error_code)
    return topic_id


def _summary(group_id, topic_id, number=0):
    topic = share_state.ReadStateTopic(topic_id=topic_id, partitions=[share_state.ReadStatePartition(partition=number)])
    return share_state.ReadShareGroupStateSummaryRequest(group_id=group_id, topics=[topic])


def _heartbeat(group_id, member_id, epoch, topics=None, **more):
    return share_groups.ShareGroupHeartbeatRequest(
        group_id=group_id, member_id=member_id, member_epoch=epoch, subscribed_topic_names=topics, **more
    )


def _alter(group_id, topic, offset, number=0):
    partitions = [share_groups.AlterShareOffsetsPartition(partition_index=number, start_offset=offset)]
    return share_groups.AlterShareGroupOffsetsRequest(
        group_id=group_id, topics=[share_groups.AlterShareOffsetsTopic(topic_name=topic, partitions=partitions)]
    )


def _offsets(group_id, topic=None):
    topics = None if topic is None else [share_groups.ShareOffsetsQueryTopic(topic_name=topic, partitions=[0])]
    return share_groups.DescribeShareGroupOffsetsRequest(
        groups=[share_groups.ShareOffsetsQuery(group_id=group_id, topics=topics)]
    )


def _delete_offsets(group_id, topic):
    return share_groups.DeleteShareGroupOffsetsRequest(
        group_id=group_id, topics=[share_groups.DeleteShareOffsetsTopic(topic_name=topic)]
    )


def share_membership(recorder):
    group = "sharers"
    _topic_with_records(recorder, "shared", group)
    for label, request in {
        "no group": _heartbeat("", ALICE, 0, ["shared"]),
        "no member": _heartbeat(group, "", 0, ["shared"]),
        "no subscription": _heartbeat(group, ALICE, 0),
        "an empty subscription": _heartbeat(group, ALICE, 0, []),
        "an empty rack": _heartbeat(group, ALICE, 0, ["shared"], rack_id=""),
        "an invalid epoch": _heartbeat(group, ALICE, -2),
        "an unknown group": _heartbeat(group, ALICE, 3),
        "leaves an unknown group": _heartbeat(group, ALICE, -1),
        "a malformed coordinator key": FindCoordinatorRequest(key_type=2, coordinator_keys=["nonsense"]),
        "offsets of an unknown group": _offsets(group),
        "offsets of an unknown group in a topic": _offsets(group, "shared"),
        "deletes offsets of an unknown group": _delete_offsets(group, "shared"),
        "describes no group": share_groups.ShareGroupDescribeRequest(group_ids=[""]),
    }.items():
        recorder.ask(f"refused: {label}", request)
    recorder.until(_heartbeat(group, ALICE, 0, ["shared"]), lambda response: response.assignment.topic_partitions)
    response = recorder.ask("joins again", _heartbeat(group, ALICE, 0, ["shared"]))
    commit = OffsetCommitRequestTopic(name="shared", partitions=[OffsetCommitRequestPartition(partition_index=0)])
    consumer = {"subscribed_topic_names": ["shared"], "rebalance_timeout_ms": 5, "topic_partitions": []}
    for label, request in {
        "continues": _heartbeat(group, ALICE, response.member_epoch),
        "a higher epoch": _heartbeat(group, ALICE, 99),
        "an unknown member": _heartbeat(group, BOB, 1),
        "described": share_groups.ShareGroupDescribeRequest(group_ids=[group]),
        "listed": ListGroupsRequest(types_filter=["share"]),
        "as a classic group": DescribeGroupsRequest(groups=[group]),
        "as a consumer group": ConsumerGroupDescribeRequest(group_ids=[group]),
        "a classic heartbeat": HeartbeatRequest(group_id=group, member_id="m"),
        "a consumer joins": ConsumerGroupHeartbeatRequest(group_id=group, member_id=BOB, **consumer),
        "offsets before a fetch": _offsets(group),
        "offsets of an unknown topic": _offsets(group, "nothing"),
        "altered with a member": _alter(group, "shared", 3),
        "offsets deleted with a member": _delete_offsets(group, "shared"),
        "deleted with a member": DeleteGroupsRequest(groups_names=[group]),
        "leaves": _heartbeat(group, ALICE, -1),
        "altered": _alter(group, "shared", 3),
        "altered in an unknown topic": _alter(group, "nothing", 3),
        "altered in an unknown partition": _alter(group, "shared", 3, 7),
        "offsets after altering": _offsets(group),
        "offsets deleted in an unknown topic": _delete_offsets(group, "nothing"),
        "offsets deleted": _delete_offsets(group, "shared"),
        "offsets deleted again": _delete_offsets(group, "shared"),
        "offsets after deleting": _offsets(group, "shared"),
    }.items():
        recorder.ask(label, request)
    recorder.ask("a commit", OffsetCommitRequest(group_id=group, generation_id_or_member_epoch=-1, topics=[commit]), 9)
    recorder.ask("altered again", _alter(group, "shared", 3))
    recorder.ask("deleted", DeleteGroupsRequest(groups_names=[group]))
    recorder.ask("offsets of the deleted group", _offsets(group, "shared"))


class _Session:
    """Builds the requests of one member's share session, with the right epochs."""

    def __init__(self, group_id, member_id, topic_id):
        self._ids = {"group_id": group_id, "member_id": member_id}
        self._topic_id = topic_id
        self._epoch = -1

    def _fields(self, batches, epoch, topic_id=None):
        if epoch is None:
            epoch = self._epoch = self._epoch + 1
        rows = [
            AcknowledgementBatch(first_offset=first, last_offset=last, acknowledge_types=types)
            for first, last, *types in batches
        ]
        topic = ShareTopic(
            topic_id=topic_id or self._topic_id, partitions=[ShareTopicPartition(acknowledgement_batches=rows)]
        )
        return {**self._ids, "share_session_epoch": epoch, "topics": [topic]}

    def fetch(self, records, *batches, epoch=None, topic_id=None, max_wait_ms=3000, **more):
        fields = self._fields(batches, epoch, topic_id)
        return ShareFetchRequest(
            **fields, max_wait_ms=max_wait_ms, min_bytes=1, max_records=records, batch_size=500, **more
        )

    def acknowledge(self, *batches, epoch=None, topic_id=None, **more):
        return ShareAcknowledgeRequest(**self._fields(batches, epoch, topic_id), **more)


def share_sessions(recorder):
    group = "fetchers"
    topic_id = _topic_with_records(recorder, "fetched", group)
    recorder.ask("starts at 0", _alter(group, "fetched", 0))
    alice, bob = _Session(group, ALICE, topic_id), _Session(group, BOB, topic_id)
    for label, request in {
        "an unknown session": alice.fetch(1, epoch=5),
        "closes an unknown session": alice.acknowledge(epoch=-1),
        "acknowledges in epoch 0": alice.acknowledge((0, 0, ACCEPT), epoch=0),
        "opens with acknowledgements": alice.fetch(1, (0, 0, ACCEPT), epoch=0),
        "no member": _Session(group, "", topic_id).fetch(1),
        "a long member id": _Session(group, "m" * 37, topic_id).fetch(1),
        "no group": _Session(None, ALICE, topic_id).fetch(1),
        "a whole batch": alice.fetch(3),
        "a wrong epoch": alice.fetch(1, epoch=9),
        "exactly three": bob.fetch(3, share_acquire_mode=1),
        "a record of another member": alice.acknowledge((5, 5, ACCEPT)),
        "a record that was not delivered": alice.acknowledge((50, 50, ACCEPT)),
        "descending offsets": alice.acknowledge((3, 1, ACCEPT)),
        "descending batches": alice.acknowledge((3, 3, ACCEPT), (1, 1, ACCEPT)),
        "no type": alice.acknowledge((1, 1)),
        "too few types": alice.acknowledge((0, 2, ACCEPT, ACCEPT)),
        "an unknown type": alice.acknowledge((1, 1, 9)),
        "a renewal without its flag": alice.acknowledge((1, 1, RENEW)),
        "partly another member's": alice.acknowledge((4, 5, ACCEPT)),
        "an unknown topic": alice.acknowledge((1, 1, ACCEPT), topic_id=UNKNOWN_ID),
        "a renewal that also fetches": alice.fetch(1, (1, 1, RENEW), epoch=11, is_renew_ack=True),
        "renews": alice.acknowledge((0, 4, RENEW), is_renew_ack=True),
        "one type for each": alice.acknowledge((0, 4, ACCEPT, RELEASE, REJECT, GAP, ACCEPT)),
        "accepted twice": alice.acknowledge((4, 4, ACCEPT)),
        "accepted below the start": alice.acknowledge((0, 0, ACCEPT)),
        "lag": _offsets(group),
        "the released record": bob.fetch(1, share_acquire_mode=1),
        "closes": bob.acknowledge((1, 1, ACCEPT), (5, 7, ACCEPT), epoch=-1),
        "after closing": bob.fetch(1),
        "no bytes": alice.fetch(100, max_bytes=0, max_wait_ms=100),
        "the rest": alice.fetch(100),
        "acknowledges in a fetch": alice.fetch(100, (8, 19, ACCEPT), max_wait_ms=100),
        "no lag": _offsets(group),
        "closes in a fetch": alice.fetch(0, epoch=-1),
        "fetches an unknown topic": _Session(group, BOB, UNKNOWN_ID).fetch(1, max_wait_ms=100),
        "fetches for an unknown group": _Session("strangers", BOB, topic_id).fetch(1),
    }.items():
        recorder.ask(label, request)


def share_coordinator(recorder):
    group = "stored"
    topic_id = _topic_with_records(recorder, "states", group)

    def request(api, topic, partition, topic_id=topic_id):
        return api.request(group_id=group, topics=[topic(topic_id=topic_id, partitions=[partition])])

    def initialize(**fields):
        return request(
            share_state.INITIALIZE_SHARE_GROUP_STATE,
            share_state.InitializeStateTopic,
            share_state.InitializeStatePartition(**fields),
        )

    def read(topic_id=topic_id, **fields):
        return request(
            share_state.READ_SHARE_GROUP_STATE,
            share_state.ReadStateTopic,
            share_state.ReadStatePartition(**fields),
            topic_id,
        )

    def write(*batches, state_epoch=3, leader_epoch=2, start_offset=5):
        rows = [
            share_state.StateBatch(first_offset=first, last_offset=last, delivery_state=state, delivery_count=count)
            for first, last, state, count in batches
        ]
        state = share_state.WriteStatePartition(
            state_epoch=state_epoch,
            leader_epoch=leader_epoch,
            start_offset=start_offset,
            delivery_complete_count=2,
            state_batches=rows,
        )
        return request(share_state.WRITE_SHARE_GROUP_STATE, share_state.WriteStateTopic, state)

    delete = request(share_state.DELETE_SHARE_GROUP_STATE, share_state.StateTopic, share_state.StatePartition())
    for label, each in {
        "summary before initializing": _summary(group, topic_id),
        "read before initializing": read(),
        "write before initializing": write(),
        "initialized": initialize(state_epoch=3, start_offset=4),
        "initialized in an older epoch": initialize(state_epoch=2, start_offset=1),
        "an unknown partition": read(partition=7),
        "a negative partition": read(partition=-1),
        "an unknown topic": read(UNKNOWN_ID),
        "read": read(leader_epoch=2),
        "read by an older leader": read(leader_epoch=1),
        "written by an older leader": write(leader_epoch=1),
        "written in an older epoch": write(state_epoch=2),
        "written": write((5, 9, 0, 1)),
        "written over it": write((7, 8, 2, 2), start_offset=6),
        "read again": read(leader_epoch=2),
        "summary": _summary(group, topic_id),
        "deleted": delete,
        "deleted again": delete,
        "summary after deleting": _summary(group, topic_id),
    }.items():
        recorder.ask(label, each)


SCENARIOS = (share_membership, share_sessions, share_coordinator)
