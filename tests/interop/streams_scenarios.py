"""Requests about Streams groups, for the comparison with Apache Kafka."""

from cluster.wire.messages.groups import DeleteGroupsRequest, DescribeGroupsRequest, ListGroupsRequest
from cluster.wire.messages.streams_groups import (
    CopartitionGroup,
    StreamsGroupDescribeRequest,
    StreamsGroupHeartbeatRequest,
    Subtopology,
    TaskIds,
    TopicInfo,
    Topology,
    UserEndpoint,
)
from cluster.wire.messages.topics import CreatableTopic, CreateTopicsRequest
from tests.e2e.harness import wait_for

NO_TASKS = {"active_tasks": [], "standby_tasks": [], "warmup_tasks": []}
COUNTING = (
    Subtopology(subtopology_id="0", source_topics=["s-two"], repartition_sink_topics=["s-words"]),
    Subtopology(
        subtopology_id="1",
        repartition_source_topics=[TopicInfo(name="s-words")],
        state_changelog_topics=[TopicInfo(name="s-counts")],
    ),
)


def _join(group_id, subtopologies=COUNTING, member_id="a", **changes):
    fields = {
        "topology": Topology(subtopologies=subtopologies),
        "rebalance_timeout_ms": 60_000,
        "process_id": member_id,
    }
    return StreamsGroupHeartbeatRequest(group_id=group_id, member_id=member_id, **(fields | NO_TASKS | changes))


def _heartbeat(member_id, epoch, group_id="s", **fields):
    return StreamsGroupHeartbeatRequest(group_id=group_id, member_id=member_id, member_epoch=epoch, **fields)


def _reading(*topics, **fields):
    return [Subtopology(subtopology_id="0", source_topics=topics, **fields)]


def _response_with_tasks(recorder, heartbeat):
    """Return the response if it assigns tasks. Kafka's coordinator learns of new topics later than clients do."""
    response = recorder.send_unrecorded(heartbeat, 0)
    return response if response.active_tasks else None


def streams_groups(recorder):
    topics = [
        CreatableTopic(name=name, num_partitions=n, replication_factor=1) for name, n in (("s-two", 2), ("s-three", 3))
    ]
    recorder.send_unrecorded(CreateTopicsRequest(topics=topics, timeout_ms=10_000), 7)
    describe = StreamsGroupDescribeRequest(group_ids=["s"])
    recorder.until(
        describe, lambda response: recorder.metadata("s-three").partitions and response.groups[0].error_code == 69
    )
    _invalid_requests(recorder)

    recorder.ask("the first member finds the internal topics missing", _join("s"))
    recorder.ask("not ready", describe)
    recorder.until(
        describe, lambda _: recorder.metadata("s-counts").partitions and recorder.metadata("s-words").partitions
    )
    epoch = recorder.send_unrecorded(describe, 0).groups[0].members[0].member_epoch
    first = wait_for(lambda: _response_with_tasks(recorder, _heartbeat("a", epoch)), "assignment")
    recorder.record("the topics exist", first)
    recorder.ask("stable", describe)
    recorder.ask("listed", ListGroupsRequest(types_filter=["streams"], states_filter=["stable"]))
    recorder.ask("described as a classic group", DescribeGroupsRequest(groups=["s"]))
    recorder.ask("deleted with a member", DeleteGroupsRequest(groups_names=["s"]))
    recorder.ask("nothing has changed", _heartbeat("a", first.member_epoch))
    recorder.ask("a later epoch", _heartbeat("a", first.member_epoch + 1))
    recorder.ask("an unknown member", _heartbeat("x", 1))
    unknown_task = NO_TASKS | {"active_tasks": [TaskIds(subtopology_id="1", partitions=[2])]}
    recorder.ask("an unknown task", _heartbeat("a", first.member_epoch, **unknown_task))
    recorder.ask("another topology", _join("s", _reading("s-two"), "b"))
    second = recorder.send_unrecorded(_join("s", member_id="b", user_endpoint=UserEndpoint(host="b", port=80)), 0)
    recorder.record(
        "a second member waits", [second.member_epoch, second.active_tasks, second.partitions_by_user_endpoint]
    )
    kept = recorder.send_unrecorded(_heartbeat("a", first.member_epoch), 0)
    recorder.record("the first keeps half", [kept.member_epoch, sum(len(row.partitions) for row in kept.active_tasks)])
    recorder.ask("the first leaves and requests a shutdown", _heartbeat("a", -1, shutdown_application=True))
    last = recorder.send_unrecorded(_heartbeat("b", second.member_epoch), 0)
    recorder.record(
        "the second gets all", [last.member_epoch, last.status, last.active_tasks, last.partitions_by_user_endpoint]
    )
    recorder.ask("the second leaves", _heartbeat("b", -1))
    recorder.ask("empty", describe)
    recorder.ask("deleted", DeleteGroupsRequest(groups_names=["s"]))
    recorder.ask("gone", StreamsGroupDescribeRequest(group_ids=["s", ""]))


def _invalid_requests(recorder):
    copartitioned = [CopartitionGroup(source_topics=[0, 1])]
    requests = {
        "no group id": _join(""),
        "no member id": _join("s", member_id=""),
        "no topology": _join("s", topology=None),
        "no rebalance timeout": _join("s", rebalance_timeout_ms=-1),
        "tasks when joining": _join("s", active_tasks=[TaskIds(subtopology_id="0", partitions=[0])]),
        "a pattern": _join("s", _reading("s-two", source_topic_regex=["s.*"])),
        "an internal topic": _join("s", _reading("__consumer_offsets")),
        "an illegal name": _join("s", _reading("a b")),
        "a changelog with a count": _join(
            "s", _reading("s-two", state_changelog_topics=[TopicInfo(name="c", partitions=2)])
        ),
        "a repartition topic without a writer": _join("s", COUNTING[1:]),
        "an unknown group": _heartbeat("a", 1),
        "leaving an unknown group": _heartbeat("a", -1),
        "epoch -3": _heartbeat("a", -3),
        "only one kind of tasks": _heartbeat("a", 1, active_tasks=[]),
        "a missing source": _join("s-missing", _reading("s-none")),
        "not copartitioned": _join("s-uneven", _reading("s-two", "s-three", copartition_groups=copartitioned)),
    }
    for name, request in requests.items():
        recorder.until(
            StreamsGroupDescribeRequest(group_ids=[request.group_id or "s"]), lambda r: r.groups[0].error_code == 69
        )
        recorder.ask(name, request)
    for group_id in ("s-missing", "s-uneven"):
        recorder.send_unrecorded(_heartbeat("a", -1, group_id), 0)
        recorder.send_unrecorded(DeleteGroupsRequest(groups_names=[group_id]), 2)
