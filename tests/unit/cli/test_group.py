"""Tests for the output, effects and exit codes of `group`, `consume --group` and `cat`."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from cli.group.view import format_age, format_description, group_json, summary_sentences
from client.admin.groups import GroupDescription, GroupMember, PartitionLag, RebalanceEvent
from client.offsets import OffsetAndMetadata
from cluster.ids import TopicPartition
from cluster.wire.messages import streams_groups as streams
from tests.unit.cli.conftest import Run
from tests.unit.client.consumer.rig import fill
from tests.unit.client.fake_cluster import FakeCluster
from tests.unit.client.fake_groups import FakeGroup

A, B = TopicPartition("orders", 0), TopicPartition("orders", 1)


@pytest.fixture
def orders(fake: FakeCluster) -> FakeCluster:
    """Create two partitions with three records each. Group billing has read two records of one and none of the
    other.
    """
    topic = fake.add_topic("orders", 2)
    fill(topic.logs[0], "a", "b", "c")
    fill(topic.logs[1], "d", "e", "f")
    fake.groups.groups["billing"] = FakeGroup(committed={A: (2, ""), B: (0, "")})
    return fake


def member(name: str, *partitions: TopicPartition, target: tuple[TopicPartition, ...] = ()) -> GroupMember:
    return GroupMember(
        member_id=name,
        group_instance_id=None,
        client_id=name,
        host="h",
        assignment=frozenset(partitions),
        target=frozenset(target or partitions),
    )


def group(
    state: str, *members: GroupMember, type: str = "classic", history: tuple[RebalanceEvent, ...] = ()
) -> GroupDescription:
    return GroupDescription(
        group_id="billing",
        type=type,
        protocol_type="consumer",
        state=state,
        assignor="range",
        coordinator=1,
        members=members,
        history=history,
    )


def test_a_newline_in_a_name_adds_no_line_to_a_description() -> None:
    reported = format_description(replace(group("Stable", member("eve\nroot")), group_id="a\nb"), [], 0)
    assert not {"root", "b"} & {line.split()[0] for line in reported.splitlines()}


def test_groups_are_listed(run: Run, orders: FakeCluster) -> None:
    assert run("group", "list").output == "GROUP    STATE  TYPE     PROTOCOL\nbilling  Empty  classic  consumer\n"
    assert run("group", "list", "--format", "kafka").output == "billing\n"
    assert json.loads(run("group", "list", "--format", "json").output)[0]["state"] == "Empty"


def test_lag_is_shown_in_records_and_in_time(run: Run, orders: FakeCluster) -> None:
    output = run("group", "lag", "billing")
    head, columns, first, second = output.output.splitlines()
    assert "TOTAL-LAG 4" in head
    assert "oldest-unread" in head
    assert columns.split()[:6] == ["TOPIC", "P", "CURRENT", "LOG-END", "LAG", "TIME-LAG"]
    assert (first.split()[1:5], second.split()[1:5]) == (["0", "2", "3", "1"], ["1", "0", "3", "3"])
    assert json.loads(run("group", "lag", "billing", "--format", "json").output)[0]["total_lag"] == 4


def test_a_group_is_described_in_text_and_kafka_formats(run: Run, orders: FakeCluster) -> None:
    assert "the group has no members" in run("group", "describe", "billing").output
    head, first, _ = run("group", "describe", "billing", "--format", "kafka").output.splitlines()
    assert head.split()[3:6] == ["CURRENT-OFFSET", "LOG-END-OFFSET", "LAG"]
    assert first.split()[:6] == ["billing", "orders", "0", "2", "3", "1"]


def test_a_task_of_a_streams_group_has_only_the_partitions_that_exist(run: Run, orders: FakeCluster) -> None:
    """A subtopology has as many tasks as its largest input has partitions."""
    orders.add_topic("refunds", 1)
    merging = streams.DescribedSubtopology(subtopology_id="0", source_topics=["orders", "refunds"])
    tasks = streams.DescribedTasks(active_tasks=[streams.TaskIds(subtopology_id="0", partitions=[0, 1])])
    described = streams.DescribedStreamsGroup(
        group_id="app",
        topology=streams.DescribedTopology(subtopologies=[merging]),
        members=[streams.DescribedStreamsMember(member_id="m", assignment=tasks, target_assignment=tasks)],
    )
    api = streams.STREAMS_GROUP_DESCRIBE
    orders.versions[api] = api.versions
    orders.groups.handlers[api] = lambda *_: streams.StreamsGroupDescribeResponse(groups=[described])
    [shown] = json.loads(run("group", "describe", "app", "--format", "json").output)
    assert shown["members"][0]["partitions"] == {"orders": [0, 1], "refunds": [0]}


def test_the_states_of_a_streams_group_are_explained(run: Run, orders: FakeCluster) -> None:
    assert run("group", "list", "--state", "NotReady").exit_code == 0
    assert "topics of its topology are missing" in summary_sentences(group("NotReady", type="streams"), [])[0]
    history = (RebalanceEvent(timestamp=0, generation=3, text="member m2 joined"),)
    moving = group("Reconciling", member("m1", A, B, target=(A,)), type="streams", history=history)
    reported = format_description(moving, [], 0)
    assert "m1 has not yet revoked orders/1" in reported
    assert "EPOCH" in reported


def test_a_missing_group_exits_with_3(run: Run, orders: FakeCluster) -> None:
    for words in (("describe", "absent"), ("lag", "absent"), ("delete", "absent")):
        ended = run("group", *words)
        assert ended.exit_code == 3
        assert "GROUP_ID_NOT_FOUND absent" in ended.output


def test_seek_sets_the_committed_offsets(run: Run, orders: FakeCluster) -> None:
    committed = orders.groups.groups["billing"].committed
    dry = run("group", "seek", "billing", "--to", "beginning", "--dry-run")
    assert dry.exit_code == 0
    assert committed[A] == (2, "")
    assert run("group", "seek", "billing", "--to", "end", "-t", "orders:0").exit_code == 0
    assert (committed[A], committed[B]) == ((3, ""), (0, ""))
    assert run("group", "seek", "fresh", "--to", "1", "-t", "orders").exit_code == 0
    assert orders.groups.groups["fresh"].committed == {A: (1, ""), B: (1, "")}


def test_seek_is_rejected_for_a_group_with_members(run: Run, orders: FakeCluster) -> None:
    orders.groups.groups["billing"].member_id = "m"
    refused = run("group", "seek", "billing", "--to", "beginning")
    assert refused.exit_code == 1
    assert "NON_EMPTY_GROUP billing: the group has 1 member" in refused.output


def test_groups_are_deleted(run: Run, orders: FakeCluster) -> None:
    assert run("group", "delete", "billing").output == "deleted billing\n"
    assert "billing" not in orders.groups.groups


def test_consuming_with_a_group_resumes_and_commits_the_printed_records(run: Run, orders: FakeCluster) -> None:
    output = run("consume", "orders", "--group", "billing", "-n", "3", "-q")
    assert output.exit_code == 0, output.output
    assert len(output.output.split()) == 3
    assert sum(offset for offset, _ in orders.groups.groups["billing"].committed.values()) == 5
    rest = run("consume", "orders", "--group", "billing", "-e", "-q")
    assert len(rest.output.split()) == 1


@pytest.mark.parametrize("end", [("-n", "3"), ("-e",)])
def test_a_group_commits_the_records_after_one_that_may_have_a_schema_id(run: Run, fake: FakeCluster, end) -> None:
    fake.add_topic("orders", 1)
    run("produce", "orders", "-H", "h=1", given="a\nb\nc\n")
    output = run("consume", "orders", "--group", "billing", "--registry", "http://127.0.0.1:1", *end)
    assert output.exit_code == 0, output.output
    assert fake.groups.groups["billing"].committed == {A: (3, "")}


@pytest.mark.parametrize(
    ("line", "printed"),
    [
        ("consume orders -g billing", "c d e f"),
        ("cat -G billing orders", "c d e f"),
        ("consume orders -g billing --from end", "c"),
        ("cat -G billing orders -o end", "c"),
        ("cat -G billing orders -X auto.offset.reset=latest", "c"),
        ("cat -G billing orders -X auto.offset.reset=latest -o beginning", "c d e f"),
    ],
)
def test_a_group_skips_the_records_of_a_new_partition_only_if_it_is_told_to(run, orders, line, printed):
    del orders.groups.groups["billing"].committed[B]
    assert sorted(run(*line.split(), "-e", "-q").stdout.split()) == printed.split()


@pytest.mark.parametrize("line", ["consume orders -g billing", "cat -G billing orders"])
def test_a_group_without_automatic_commits_only_looks_at_its_records(run, orders, line):
    before = dict(orders.groups.groups["billing"].committed)
    assert len(run(*line.split(), "-e", "-q", "-X", "enable.auto.commit=false").stdout.split()) == 4
    assert orders.groups.groups["billing"].committed == before


def test_tail_prints_the_last_records_and_conflicting_options_are_rejected(run: Run, orders: FakeCluster) -> None:
    assert run("consume", "orders", "--tail", "1", "-e", "-q", "-p", "0").output == "c\n"
    assert run("consume", "orders", "--tail", "1", "--from", "end").exit_code == 2
    assert run("consume", "orders", "--group", "g", "-p", "0").exit_code == 2


def test_cat_has_the_flags_of_kcat(run: Run, orders: FakeCluster) -> None:
    listed = run("cat", "-L")
    assert '  topic "orders" with 2 partitions:\n    partition 0, leader 1' in listed.output
    assert run("cat", "-P", "-t", "orders", "-p", "0", "-K", ":", "-q", given="key:value\n").exit_code == 0
    assert orders.topics["orders"].logs[0].records()[-1] == (b"key", b"value")
    assert run("cat", "-C", "-t", "orders", "-p", "0", "-o", "-1", "-e", "-q", "-f", "%o %k\\n").output == "3 key\n"
    assert run("cat", "-C", "-t", "orders", "-p", "0", "-o", "0", "-c", "1", "-q", "-D", ";").output == "a;"
    assert run("cat", "-C", "-L").exit_code == 2
    assert run("cat", "-C").exit_code == 2


def test_cat_sends_the_same_records_as_kcat(run: Run, fake: FakeCluster, tmp_path: Path) -> None:
    """The expected records are what kcat 1.7.1 sends for the same flags and input."""

    def sent(given: str, *flags: str) -> list[tuple[bytes | None, bytes | None]]:
        fake.topics.pop("t", None)
        log = fake.add_topic("t").logs[0]
        assert run("cat", "-P", "-t", "t", "-q", *flags, given=given).exit_code == 0
        return log.records()

    (one, two) = (tmp_path / "one", tmp_path / "two")
    one.write_bytes(b"a\nb\n")
    two.write_bytes(b"")
    assert sent("a\n\nb\r\nc") == [(None, b"a"), (None, b"b\r"), (None, b"c")]
    assert sent("a;b\n;c;", "-D", ";") == [(None, b"a"), (None, b"b\n"), (None, b"c")]
    assert sent("a|b", "-D", r"\x7c") == [(None, b"a"), (None, b"b")]
    assert sent("k:v\nno key\n:v\nk:\n", "-K:") == [(b"k", b"v"), (None, b"no key"), (b"", b"v"), (b"k", b"")]
    assert sent("k\tv\n", "-K", r"\t") == [(b"k", b"v")]
    assert sent("k:\n:v\n", "-K:", "-Z") == [(b"k", None), (None, b"v")]
    assert sent("a:b\nc\n", "-K:", "-k", "key") == [(b"a", b"b"), (b"key", b"c")]
    assert sent("a\nb\nc\n", "-c", "2") == [(None, b"a"), (None, b"b")]
    assert sent("", str(one), str(two)) == [(None, b"a\nb\n")]
    assert sent("", "-l", str(one)) == [(None, b"a"), (None, b"b")]
    assert run("cat", "-P", "-t", "t", str(tmp_path / "none")).exit_code == 2


def test_cat_prints_the_same_output_as_kcat(run: Run, fake: FakeCluster) -> None:
    fake.add_topic("t")
    run("cat", "-P", "-t", "t", "-K:", "-H", "h=1", "-H", "n", given="k:v\nw\n")

    def printed(*flags: str) -> str:
        result = run("cat", "-C", "-t", "t", "-e", "-q", *flags)
        assert result.exit_code == 0, result.output
        return result.stdout

    assert printed("-K", r"\t") == "k\tv\n\tw\n"
    assert printed("-D", r"\x3b") == "v;w;"
    assert printed("-Z", "-K:") == "k:v\nNULL:w\n"
    assert printed("-f", r"%s\x0a", "-o", "1") == "w\n"
    first = json.loads(printed("-J", "-c", "1"))
    assert (first["key"], first["payload"], first["headers"], first["tstype"]) == (
        "k",
        "v",
        ["h", "1", "n", None],
        "create",
    )
    listed = json.loads(run("cat", "-L", "-J").stdout)
    assert listed["topics"][0]["partitions"][0]["leader"] == 1
    assert run("cat", "-Q", "-t", "t:0:-1").stdout == "t [0] offset 2\n"
    assert "'-o'" in run("cat", "-C", "-t", "t", "-o", "foo").stderr.replace("value for -o", "value for '-o'")


def test_a_group_reads_several_topics(run: Run, fake: FakeCluster) -> None:
    for topic in ("t1", "t2"):
        fake.add_topic(topic)
        run("cat", "-P", "-t", topic, given=f"{topic}\n")
    result = run("cat", "-G", "g", "t1", "t2", "-o", "beginning", "-c", "2", "-q")
    assert sorted(result.stdout.split()) == ["t1", "t2"]


def test_the_description_explains_which_member_waits_for_which() -> None:
    moving = group("Reconciling", member("m1", A, B, target=(A,)), member("m2", target=(B,)), type="consumer")
    assert summary_sentences(moving, []) == [
        "partitions are being revoked from some members and assigned to others",
        "m1 has not yet revoked orders/1",
        "m2 is about to be assigned orders/1",
    ]
    idle = summary_sentences(group("Stable", member("m1", A), member("m2")), [])
    assert "1 member has nothing to read: there are more members than partitions" in idle
    unread = PartitionLag(partition=B, committed=OffsetAndMetadata(1), end=5, member=None)
    silent = PartitionLag(partition=A, committed=None, end=5, member=member("m1", A))
    reported = format_description(group("Stable", member("m1", A)), [silent, unread], 0)
    assert "no member is assigned orders/1, where records are waiting" in reported
    assert "no committed offset for orders/0" in reported


@pytest.mark.parametrize(
    ("milliseconds", "expected"),
    [(850, "850ms"), (8100, "8.1s"), (600_000, "10m"), (4 * 3_600_000, "4h"), (9 * 86_400_000, "9d")],
)
def test_ages_are_shown_in_a_suitable_unit(milliseconds: int, expected: str) -> None:
    assert format_age(milliseconds) == expected


def test_rebalance_reasons_are_listed_newest_last() -> None:
    history = (
        RebalanceEvent(timestamp=1_000, generation=3, text="member m1 joined"),
        RebalanceEvent(timestamp=60_000, generation=4, text="member m2 did not heartbeat for 10 s"),
    )
    one = group("Stable", member("m1", A), history=history)
    assert format_description(one, [], 61_000).splitlines()[-3:] == [
        "WHEN       GENERATION  WHY",
        "60.0s ago  3           member m1 joined",
        "1.0s ago   4           member m2 did not heartbeat for 10 s",
    ]
    assert group_json(one, [])["why"][0] == {"timestamp": 1_000, "generation": 3, "text": "member m1 joined"}


def test_rebalance_reasons_are_omitted_if_the_cluster_reports_none() -> None:
    assert "WHY" not in format_description(group("Stable", member("m1", A)), [], 0)


def test_an_invalid_state_filter_is_rejected(run: Run) -> None:
    assert run("group", "list", "--state", "stable").exit_code == 0
    refused = run("group", "list", "--state", "Foo")
    assert refused.exit_code == 2
    assert "PreparingRebalance" in refused.stderr.replace("preparingrebalance", "PreparingRebalance")
