"""Streams groups in a shard, with simulated members that lose responses, die and outlive their coordinator."""

from collections import Counter

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from broker.coordinator.groups.group import CommitAttempt
from broker.coordinator.groups.offsets import OffsetRef
from broker.coordinator.groups.streams.tasks import Tasks
from cluster.errors import ErrorCode, KafkaError
from cluster.wire.messages.streams_groups import (
    StatusCode,
    Subtopology,
    TopicInfo,
    UserEndpoint,
)
from tests.unit.broker.coordinator.groups.consumer_rig import GROUP, REBALANCE_MS, SESSION_MS, Box
from tests.unit.broker.coordinator.groups.streams.members import CALLER, TOPOLOGY, Member, make_rig


def converge(*members):
    for _ in range(5):
        for member in members:
            member.heartbeat()


def statuses(response):
    return [status.status_code for status in response.status]


def test_tasks_are_assigned_only_once_all_topics_exist():
    rig = make_rig()
    rig.set_topics({})
    member = Member(rig, "a")
    assert statuses(member.heartbeat()) == [StatusCode.MISSING_SOURCE_TOPICS]
    rig.set_topics({"in": 3})
    assert statuses(member.heartbeat()) == [StatusCode.MISSING_INTERNAL_TOPICS]
    assert [(topic.name, topic.partitions) for topic in member.result.missing_topics] == [("log", 3)]
    assert (rig.group().state, member.tasks) == ("NotReady", Tasks())
    rig.set_topics({"in": 3, "log": 3})
    assert (statuses(member.heartbeat()), len(member.tasks.active), rig.group().state) == ([], 3, "Stable")


def test_the_first_assignment_waits_for_more_members():
    rig = make_rig(delay_ms=3000)
    first, second = Member(rig, "a"), Member(rig, "b")
    assert statuses(first.heartbeat()) == statuses(second.heartbeat()) == [StatusCode.ASSIGNMENT_DELAYED]
    rig.pass_ms(3000)
    first.heartbeat()
    second.heartbeat()
    assert (len(first.tasks.active), len(second.tasks.active)) == (2, 2)


def test_a_member_whose_source_topics_are_missing_gets_the_full_heartbeat_interval():
    """Kafka Streams waits two intervals for them, and then shuts down."""
    rig = make_rig(delay_ms=3000)
    rig.set_topics({})
    assert Member(rig, "a").heartbeat().heartbeat_interval_ms == rig.context.streams.heartbeat_interval_ms.default


def test_a_topology_is_rejected_if_the_assignment_of_a_member_may_not_fit_in_a_batch(monkeypatch):
    """The record of an assignment names a subtopology once for each role of its tasks."""
    rig = make_rig(partitions=12, standbys=1)
    topics = {"source_topics": ["in"], "state_changelog_topics": [TopicInfo(name="log")]}
    subtopologies = [Subtopology(subtopology_id=name * 30_000, **topics) for name in "abcdefghijklmnop"]
    monkeypatch.setattr(TOPOLOGY, "subtopologies", subtopologies)
    members = [Member(rig, name) for name in "abc"]
    converge(*members[:2])
    converge(*members)
    assert members[0].result.response.error_code == ErrorCode.INVALID_REQUEST


def test_a_member_that_does_not_revoke_in_time_is_removed():
    rig = make_rig()
    slow, other = Member(rig, "a"), Member(rig, "b")
    converge(slow)
    other.heartbeat()
    everything = slow.tasks
    for _ in range(3):
        slow.heartbeat()
        slow.tasks = everything
        assert not other.heartbeat().active_tasks
        rig.pass_ms(REBALANCE_MS // 3)
    other.heartbeat()
    assert (slow.heartbeat().error_code, other.tasks) == (ErrorCode.UNKNOWN_MEMBER_ID, everything)


def test_an_old_epoch_may_commit_only_for_tasks_that_the_member_had_at_that_epoch():
    rig = make_rig()
    first, second = Member(rig, "a"), Member(rig, "b")
    converge(first, second)
    old_epoch, (kept, *_), (gained, *_) = first.epoch, first.tasks.active, second.tasks.active
    second.heartbeat(epoch=-1)
    first.heartbeat()
    rig.fail_over()
    rig.group().check_commit(CommitAttempt(CALLER, "a", None, old_epoch, [OffsetRef(GROUP, "in", kept.partition)]))
    rig.group().check_commit(CommitAttempt(CALLER, "a", None, first.epoch, [OffsetRef(GROUP, "in", gained.partition)]))
    for epoch, task in ((old_epoch, gained), (first.epoch + 1, kept)):
        with pytest.raises(KafkaError, match="STALE_MEMBER_EPOCH"):
            rig.group().check_commit(CommitAttempt(CALLER, "a", None, epoch, [OffsetRef(GROUP, "in", task.partition)]))


def test_endpoints_are_sent_only_when_they_have_changed_also_after_a_failover():
    rig = make_rig(partitions=2)
    first, second = (Member(rig, name, endpoint=UserEndpoint(host=name, port=1)) for name in "ab")
    converge(first, second)
    rig.fail_over()
    assert first.heartbeat().partitions_by_user_endpoint is None
    second.heartbeat(epoch=-1)
    [entry] = first.heartbeat().partitions_by_user_endpoint
    assert (entry.user_endpoint.host, entry.active_partitions[0].partitions) == ("a", [0, 1])


def test_an_endpoint_has_one_entry_with_the_partitions_of_all_its_threads():
    """Kafka Streams keeps only the last entry of an endpoint."""
    rig = make_rig(partitions=4, standbys=1)
    members = [Member(rig, name, name[0], UserEndpoint(host="h", port=ord(name[0]))) for name in ("a1", "a2", "b1")]
    converge(*members)
    members[0].endpoints_epoch = 0
    first, second = members[0].heartbeat().partitions_by_user_endpoint
    assert first.active_partitions == second.standby_partitions
    assert first.standby_partitions == second.active_partitions
    assert sorted([*first.active_partitions[0].partitions, *second.active_partitions[0].partitions]) == [0, 1, 2, 3]


def test_an_endpoint_lists_each_partition_once_if_the_topology_repeats_a_source_topic(monkeypatch):
    monkeypatch.setattr(TOPOLOGY.subtopologies[0], "source_topics", ["in"] * 3)
    member = Member(make_rig(partitions=2), "a", endpoint=UserEndpoint(host="a", port=1))
    [entry] = member.heartbeat().partitions_by_user_endpoint
    assert entry.active_partitions[0].partitions == [0, 1]


def test_the_targets_of_a_large_group_are_written_in_several_batches():
    rig = make_rig(partitions=300, delay_ms=1, batch_bytes_max=2000)
    members = [Member(rig, f"member-{number}") for number in range(60)]
    converge(*members)
    rig.pass_ms(1)
    converge(*members)
    assert {len(member.tasks.active) for member in members} == {5}


def test_the_retention_of_an_offset_is_decided_without_reading_the_topology():
    """The question is asked for every offset of the group, in one turn of the event loop."""
    rig = make_rig()
    converge(Member(rig, "a"))
    rig.fail_over()
    rig.group().stored.topology.subtopologies = None
    assert [rig.group().retention_start_ms(topic, 7) for topic in ("in", "other")] == [None, 7]


def test_a_deleted_group_leaves_only_tombstones():
    rig = make_rig()
    converge(Member(rig, "a"))
    rig.pass_ms(SESSION_MS)
    rig._run(rig.shard.delete_group(GROUP, Box()))
    assert set(dict(rig.log).values()) == {None}
    assert rig.replayed().group_count == 0


STEPS = st.tuples(
    st.sampled_from(["heartbeat"] * 6 + ["lose", "lose", "leave", "die", "failover", "resize"]), st.integers(0, 4)
)


@settings(max_examples=60)
@given(st.lists(STEPS, min_size=20, max_size=80), st.integers(0, 2))
def test_no_task_runs_twice_and_the_group_converges(steps, standbys):
    rig, partitions = make_rig(5, standbys=standbys), 5
    members = [Member(rig, f"m{number}", f"process-{number % 3}") for number in range(5)]
    for serial, (step, number) in enumerate(steps):
        member = members[number]
        if step in ("heartbeat", "lose"):
            assert member.heartbeat(lose_response=step == "lose").error_code in (0, ErrorCode.FENCED_MEMBER_EPOCH)
        elif step == "leave":
            member.heartbeat(epoch=-1)
        elif step == "die":
            members[number] = Member(rig, f"m{number}-{serial}", member.process_id)
        elif step == "resize":
            partitions = 2 + 2 * number
            rig.set_topics({"in": partitions, "log": partitions})
        else:
            # Compaction keeps the latest record of each key.
            latest = {record.key: index for index, record in enumerate(rig.log)}
            rig.log[:] = [rig.log[index] for index in sorted(latest.values())]
            before = rig.group() and rig.group().stored
            rig.fail_over()
            if before:
                after = rig.group().stored
                assert (after.current, after.targets, after.metadata) == (
                    before.current,
                    before.targets,
                    before.metadata,
                )
        active = Counter(task for each in members for task in each.tasks.active)
        in_process = Counter((each.process_id, task) for each in members for tasks in each.tasks for task in tasks)
        assert set(active.values()) | set(in_process.values()) <= {1}
    for _ in range(4):
        converge(*members)
        rig.pass_ms(SESSION_MS // 2)
    converge(*members)
    assert rig.group().state == "Stable"
    assert sum(len(each.tasks.active) for each in members) == partitions
    assert sum(len(each.tasks.standby) for each in members) == partitions * standbys


def with_a_static_member():
    rig = make_rig(standbys=1)
    static, other = Member(rig, "a", instance_id="i"), Member(rig, "b")
    converge(static, other)
    return rig, static, other


@pytest.mark.parametrize("member_id", ["a", "restarted"])
def test_a_static_member_gets_its_tasks_back_without_a_rebalance(member_id):
    rig, static, other = with_a_static_member()
    before = static.tasks, other.tasks, other.epoch
    static.heartbeat(epoch=-2)
    converge(other)
    again = Member(rig, member_id, process_id="a", instance_id="i")
    again.heartbeat(lose_response=True)
    for _ in range(3):
        converge(again, other)
        rig.pass_ms(SESSION_MS // 2)
    assert (again.tasks, other.tasks, other.epoch) == before
    described = rig.group().describe_streams_group()
    assert {each.member_id: each.instance_id for each in described.members} == {member_id: "i", "b": None}


def test_a_static_member_that_returns_in_another_process_gets_no_task_that_the_process_has():
    rig, static, other = with_a_static_member()
    static.heartbeat(epoch=-2)
    moved = Member(rig, "moved", process_id="b", instance_id="i")
    moved.heartbeat()
    assert moved.tasks == Tasks()
    converge(moved, other)
    assert len(moved.tasks.active) == len(other.tasks.active) == 2


def test_an_instance_id_belongs_to_one_member_until_its_session_ends():
    rig, static, other = with_a_static_member()
    rival = Member(rig, "rival", instance_id="i")
    assert rival.heartbeat().error_code == ErrorCode.UNRELEASED_INSTANCE_ID
    assert rival.heartbeat(epoch=-2).error_code == ErrorCode.FENCED_INSTANCE_ID
    static.heartbeat(epoch=-2)
    for _ in range(3):
        rig.pass_ms(SESSION_MS // 2)
        converge(other)
    assert len(other.tasks.active) == 4
    assert rival.heartbeat(epoch=-2).error_code == ErrorCode.UNKNOWN_MEMBER_ID


def test_static_members_can_start_again_after_a_shutdown_of_the_application():
    _, static, other = with_a_static_member()
    static.heartbeat(epoch=-2, shutdown=True)
    assert statuses(other.heartbeat()) == [StatusCode.SHUTDOWN_APPLICATION]
    other.heartbeat(epoch=-1)
    assert statuses(static.heartbeat()) == []
