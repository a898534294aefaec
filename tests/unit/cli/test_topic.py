"""Tests for `blumfeld topic`."""

import json
import subprocess
import sys

import pytest

from cli.topic.view import format_down_targets, format_list
from client.admin.admin import ConfigSource
from client.admin.cluster import Reassignment
from client.network.metadata import PartitionMetadata, TopicMetadata
from cluster.errors import ErrorCode
from cluster.ids import ZERO_UUID, format_uuid
from cluster.metadata.topic_names import INTERNAL_TOPICS, SCHEMAS
from cluster.records.record import NewRecord, build_batch
from cluster.wire.messages.configs import DESCRIBE_CONFIGS
from cluster.wire.messages.list_offsets import LIST_OFFSETS
from cluster.wire.messages.quorum import DESCRIBE_QUORUM, DescribeQuorumResponse
from cluster.wire.messages.topics import DELETE_RECORDS
from tests.unit.cli.conftest import Run
from tests.unit.client.fake_cluster import FakeCluster, answer_delete_records


def test_create_defaults_to_three_partitions_and_replicas_and_prints_the_guarantee(fake: FakeCluster, run: Run) -> None:
    result = run("topic", "create", "orders")
    identity = format_uuid(fake.topics["orders"].topic_id)
    assert result.stdout.splitlines() == [
        f"created orders  id={identity}  partitions=3 rf=3 min.insync.replicas=2 (from rf) flush=os",
        "guarantee  acks=all survives the loss of 1 disk; see: blumfeld topic describe orders",
        "retention  unknown",
        "P  LEADER  REPLICAS  ISR",
        "0  n1      1,2,3     1,2,3",
        "1  n2      2,3,1     2,3,1",
        "2  n3      3,1,2     3,1,2",
    ]
    assert (result.exit_code, result.stderr) == (0, "")
    assert fake.topics["orders"].configs == {"min.insync.replicas": "2"}


@pytest.mark.parametrize(
    ("arguments", "configs"),
    [
        (["-r", "2"], {}),
        (["--config", "min.insync.replicas=1"], {"min.insync.replicas": "1"}),
        (["--config", "retention.ms=5"], {"retention.ms": "5", "min.insync.replicas": "2"}),
    ],
)
def test_the_min_isr_default_applies_only_where_suitable_and_not_overridden(
    fake: FakeCluster, run: Run, arguments: list[str], configs: dict[str, str]
) -> None:
    assert run("topic", "create", "orders", *arguments).exit_code == 0
    assert fake.topics["orders"].configs == configs


def test_an_existing_topic_is_an_error_unless_explicitly_allowed(fake: FakeCluster, run: Run) -> None:
    fake.add_topic("orders")
    result = run("topic", "create", "orders")
    assert result.exit_code == 3
    assert result.stderr == (
        "TOPIC_ALREADY_EXISTS orders: Topic exists -> choose another name, or use the existing topic\n"
    )
    result = run("topic", "create", "orders", "--if-not-exists")
    assert (result.exit_code, result.stdout) == (0, "orders already exists and was left unchanged\n")
    assert len(fake.topics["orders"].logs) == 1


def test_an_impossible_replication_factor_exits_with_2(run: Run) -> None:
    result = run("topic", "create", "orders", "-r", "4")
    assert result.exit_code == 2
    assert result.stderr.startswith("INVALID_REPLICATION_FACTOR orders: Replication factor 4 is larger than the 3 ")


@pytest.mark.parametrize(
    "arguments",
    [
        ["create", "orders", "--config", "retention.ms"],
        ["create", "orders", "-p", "0"],
        ["list", "--timeout", "soon"],
        ["list", "-X", "linger.ms=1"],
        ["list", "-b", "nowhere"],
        ["alter", "orders"],
    ],
)
def test_mistakes_in_the_command_line_exit_with_2(run: Run, arguments: list[str]) -> None:
    result = run("topic", *arguments)
    assert (result.exit_code, result.stdout) == (2, "")


def test_topics_are_listed_with_their_state(fake: FakeCluster, run: Run) -> None:
    fake.add_topic("orders", 3, rf=2)
    fake.add_topic("broken", 2).logs[1].leader = -1
    fake.add_topic("__internal").is_internal = True
    assert run("topic", "list").stdout.splitlines() == [
        "TOPIC   PARTITIONS  RF  STATE",
        "broken  2           1   1 without a leader",
        "orders  3           2   ok",
    ]
    assert run("topic", "list", "--internal", "--format", "kafka").stdout == "__internal\nbroken\norders\n"
    format_list = json.loads(run("topic", "list", "--format", "json").stdout)
    assert [(topic["name"], topic["partitions"], topic["leaderless"]) for topic in format_list] == [
        ("broken", 2, 1),
        ("orders", 3, 0),
    ]


def test_an_empty_cluster_suggests_creating_a_topic(run: Run) -> None:
    for command in ("list", "describe"):
        result = run("topic", command)
        assert (result.exit_code, result.stdout) == (0, "")
        assert result.stderr == "no topics yet -> create one: blumfeld topic create orders\n"


def test_describe_shows_the_guarantee_configs_and_offsets(fake: FakeCluster, run: Run) -> None:
    topic = fake.add_topic("orders", 2, rf=3)
    topic.configs = {"min.insync.replicas": "2", "flush.messages": "1", "retention.ms": "60000"}
    topic.logs[0].append(build_batch([NewRecord(None, b"v", 0)] * 5))
    topic.logs[1].leader, topic.logs[1].leader_epoch = -1, 4
    lines = run("topic", "describe", "orders").stdout.splitlines()
    assert lines[0].endswith("partitions=2 rf=3 min.insync.replicas=2 flush=ack")
    assert lines[1].startswith("guarantee  acks=all survives the loss of 1 disk;")
    assert lines[1].endswith("Records are flushed before they are acknowledged, and survive power loss.")
    assert lines[2:] == [
        "retention  unknown",
        "config  retention.ms=60000",
        "P  LEADER  EPOCH  REPLICAS  ISR    START  END  SIZE  STATE",
        "0  n1      0      1,2,3     1,2,3  0      5    ?     ok",
        "1  -       4      2,3,1     2,3,1  ?      ?    ?     no leader: cannot be read or written; see "
        "blumfeld topic elect --help",
    ]


def test_describe_supports_the_kafka_topics_format(fake: FakeCluster, run: Run) -> None:
    topic = fake.add_topic("orders", 1, rf=3)
    topic.configs = {"min.insync.replicas": "2"}
    assert run("topic", "describe", "orders", "--format", "kafka").stdout == (
        f"Topic: orders\tTopicId: {format_uuid(topic.topic_id)}\tPartitionCount: 1\tReplicationFactor: 3"
        "\tConfigs: min.insync.replicas=2\n"
        "\tTopic: orders\tPartition: 0\tLeader: 1\tReplicas: 1,2,3\tIsr: 1,2,3\tElr: N/A\tLastKnownElr: N/A\n"
    )


def test_describe_supports_json(fake: FakeCluster, run: Run) -> None:
    fake.add_topic("orders", 1, rf=2)
    (described,) = json.loads(run("topic", "describe", "--format", "json").stdout)
    assert (described["name"], described["replication_factor"], described["flush"]) == ("orders", 2, "os")
    assert described["partitions"][0]["end_offset"] == 0


def test_describe_reports_missing_topics_and_still_describes_the_others(fake: FakeCluster, run: Run) -> None:
    fake.add_topic("orders")
    result = run("topic", "describe", "absent", "orders")
    assert result.exit_code == 3
    assert result.stdout.startswith("orders  id=")
    assert result.stderr == (
        "UNKNOWN_TOPIC_OR_PARTITION absent: there is no such topic or partition -> list the topics: "
        "blumfeld topic list\n"
    )


def test_delete_removes_existing_topics_and_reports_missing_ones(fake: FakeCluster, run: Run) -> None:
    fake.add_topic("a")
    fake.add_topic("b")
    result = run("topic", "delete", "a", "absent", "b", "a")
    assert (result.exit_code, result.stdout) == (3, "deleted a\ndeleted b\n")
    assert "absent" in result.stderr
    assert not fake.topics


def test_configs_are_set_and_unset(fake: FakeCluster, run: Run) -> None:
    fake.add_topic("orders").configs = {"retention.ms": "1"}
    result = run("topic", "alter", "orders", "--set", "segment.ms=5", "--unset", "retention.ms")
    assert result.stdout == "altered orders  segment.ms=5 retention.ms unset\n"
    assert fake.topics["orders"].configs == {"segment.ms": "5"}


def test_partitions_are_added(fake: FakeCluster, run: Run) -> None:
    fake.add_topic("orders")
    result = run("topic", "add-partitions", "orders", "--total", "4")
    assert result.stdout.startswith("orders has 4 partitions now;")
    assert len(fake.topics["orders"].logs) == 4
    assert run("topic", "add-partitions", "orders", "--total", "2").exit_code == 2


@pytest.mark.parametrize("name", sorted({*INTERNAL_TOPICS, SCHEMAS}))
def test_an_internal_topic_gets_no_more_partitions(fake: FakeCluster, run: Run, name: str) -> None:
    fake.add_topic(name)
    before = len(fake.topics[name].logs)
    result = run("topic", "add-partitions", name, "--total", "60")
    assert result.exit_code == 2
    assert f"{name} is an internal topic" in result.stderr
    assert len(fake.topics[name].logs) == before


def test_every_command_has_an_example_in_its_help(run: Run) -> None:
    for command in ("create", "list", "describe", "alter", "add-partitions", "delete"):
        result = run("topic", command, "-h")
        assert result.exit_code == 0
        assert f"  blumfeld topic {command}" in result.stdout


def test_an_internal_topic_is_not_deleted_by_accident(fake: FakeCluster, run: Run) -> None:
    fake.add_topic("__consumer_offsets")
    result = run("topic", "delete", "__consumer_offsets")
    assert result.exit_code == 2
    assert "__consumer_offsets holds the offsets of all groups" in result.stderr
    assert "__consumer_offsets" in fake.topics
    run("topic", "delete", "__consumer_offsets", "--yes")
    assert "__consumer_offsets" not in fake.topics


def test_a_flag_has_the_same_name_in_every_command(fake: FakeCluster, run: Run) -> None:
    for flag in ("--set", "--config"):
        assert run("topic", "create", f"with{flag}", flag, "retention.ms=5").exit_code == 0
        assert run("topic", "alter", f"with{flag}", flag, "retention.ms=6").exit_code == 0
    for number, flag in enumerate(("-p", "--partitions", "--total"), start=4):
        assert run("topic", "add-partitions", "with--set", flag, str(number)).exit_code == 0


def test_reassign_requires_a_valid_target(run: Run) -> None:
    assert run("topic", "reassign", "orders").exit_code == 2
    assert run("topic", "reassign", "orders", "--to", "1,2", "--cancel").exit_code == 2
    assert "use 1,2,3" in run("topic", "reassign", "orders", "--to", "one").stderr


def test_a_full_disk_shows_in_the_list() -> None:
    partition = PartitionMetadata(
        partition=0, leader_id=1, leader_epoch=0, replicas=(1, 2), isr=(1, 2), offline_replicas=(), error_code=0
    )
    topic = TopicMetadata(name="t", topic_id=ZERO_UUID, is_internal=False, partitions={0: partition})
    assert format_list([topic], full_disks=(2, 3)).endswith("disk full on n2")
    assert format_list([topic]).endswith("ok")


def test_the_guarantee_follows_the_controllers_and_the_settings(fake: FakeCluster, run: Run) -> None:
    fake.controllers = {1: 0}
    run("topic", "create", "orders")
    assert "the only controller (node 1)" in run("topic", "describe", "orders").stdout
    fake.topics["orders"].configs["unclean.leader.election.enable"] = "true"
    assert "An unclean election may lose" in run("topic", "describe", "orders").stdout
    created = run("topic", "create", "unsafe", "--config", "unclean.leader.election.enable=true").stdout
    assert "1 controller's disk needs a salvage; an unclean election may lose records; see" in created


@pytest.mark.parametrize(("down", "copies"), [({3}, 3), ({2, 3}, 1)])
def test_one_broker_that_is_down_does_not_lower_the_replication_factor(fake: FakeCluster, run: Run, down, copies):
    fake.fenced |= down
    assert f"rf={copies}" in run("topic", "create", "orders").stdout


@pytest.mark.parametrize(
    ("brokers", "expected"),
    [
        ("3,2", "orders/0 moves to 3,2\n"),
        ("1,2,3", "orders/0 moves to 1,2,3: the number of replicas changes from 2 to 3"),
        ("3", "orders/0 moves to 3: the number of replicas changes from 2 to 1"),
    ],
)
def test_reassign_reports_a_change_of_the_replication_factor(fake: FakeCluster, run: Run, brokers, expected):
    fake.add_topic("orders", rf=2)
    assert run("topic", "reassign", "orders", "--to", brokers).stdout.startswith(expected)


def test_reassign_names_a_target_that_is_down(fake: FakeCluster, run: Run) -> None:
    fake.add_topic("orders", rf=3)
    fake.fenced.add(3)
    assert run("topic", "reassign", "orders", "--to", "1,2").stderr == ""
    assert "orders/0 lacks a replica while broker 3 is down" in run("topic", "reassign", "orders", "--to", "1,3").stderr
    waiting = format_down_targets([3], Reassignment(replicas=(1, 3, 2), adding=(), removing=(2,)))
    assert waiting.startswith("waits because broker 3 is down, and keeps its replica on 2: ")


def test_reassign_warns_when_one_broker_would_lead_all_partitions(fake: FakeCluster, run: Run) -> None:
    fake.add_topic("orders", 3, rf=2)
    assert "broker 2 is the preferred leader of all 3" in run("topic", "reassign", "orders", "--to", "2,1").stderr


@pytest.mark.long
def test_a_topic_is_not_ok_while_a_broker_of_its_isr_does_not_answer(fake: FakeCluster, run: Run) -> None:
    fake.add_topic("orders", rf=3)
    fake.brokers[3].is_paused = True
    assert run("topic", "list").stdout.endswith("no response from n3\n")


@pytest.mark.parametrize(
    "arguments", [("create", "x", "-p", "9" * 11), ("create", "x", "-r", "99999"), ("reassign", "t", "--to", "9" * 11)]
)
def test_a_number_too_large_for_the_protocol_exits_with_2(fake: FakeCluster, run: Run, arguments) -> None:
    fake.add_topic("t")
    result = run("topic", *arguments)
    assert (result.exit_code, "too large for Kafka's protocol" in result.stderr) == (2, True)


def test_all_records_are_deleted_without_asking_for_the_end_offset(fake, run):
    """On full disks a new leader withholds the end offset, because its followers cannot catch up."""
    run("topic", "create", "big", "-p", "1")
    assert run("topic", "delete-records", "big", "--before", "end").exit_code == 0
    assert fake.requests_of(LIST_OFFSETS) == []
    assert [request.topics[0].partitions[0].offset for request in fake.requests_of(DELETE_RECORDS)] == [-1]


@pytest.mark.parametrize("defaults", [{"min.insync.replicas": "3"}, {"min.insync.replicas": "2"}, {}])
def test_create_never_overrides_a_min_isr_of_the_cluster_that_is_higher_or_unknown(fake, run, defaults):
    fake.topic_defaults = defaults
    result = run("topic", "create", "orders")
    assert (result.exit_code, fake.topics["orders"].configs) == (0, {})
    assert "(from rf)" not in result.stdout


@pytest.mark.parametrize("source", [ConfigSource.DYNAMIC_DEFAULT_BROKER, ConfigSource.STATIC_BROKER])
def test_create_keeps_a_min_isr_of_1_that_is_set_on_the_cluster(fake, run, source):
    fake.defaults_source = source
    assert "rf=3 min.insync.replicas=1 " in run("topic", "create", "orders").stdout


@pytest.mark.parametrize("factor", [1, 2])
def test_create_keeps_a_replication_factor_that_is_set_on_the_cluster(fake, run, factor):
    fake.replication_factor = factor
    assert f" rf={factor} " in run("topic", "create", "orders").stdout


@pytest.mark.long
def test_describe_reads_many_topics_in_few_and_bounded_requests(fake, run):
    for number in range(450):
        fake.add_topic(f"t{number:03}").configs = {"retention.ms": str(number)}
    described = json.loads(run("topic", "describe", "--format=json").stdout)
    assert [topic["configs"]["retention.ms"] for topic in described] == [str(number) for number in range(450)]
    assert {topic["partitions"][0]["end_offset"] for topic in described} == {0}
    sizes = [len(request.resources) for request in fake.requests_of(DESCRIBE_CONFIGS)]
    assert sizes == [200, 200, 50] * 2, "first the configs, then the state of mirrors"
    assert len(fake.requests) < 50


@pytest.mark.parametrize(("configured", "arguments", "expected"), [(6, [], 6), (2, [], 3), (6, ["-p", "2"], 2)])
def test_create_uses_the_num_partitions_of_the_cluster_if_that_is_above_three(
    fake: FakeCluster, run: Run, configured: int, arguments: list[str], expected: int
) -> None:
    fake.num_partitions = configured
    assert f" partitions={expected} " in run("topic", "create", "orders", *arguments).stdout


@pytest.mark.parametrize("time", ["@1767225600", "@1767225600000000", "@1767225600000000000"])
def test_a_time_in_another_unit_deletes_nothing(fake, run, time):
    fake.add_topic("t")
    result = run("topic", "delete-records", "t", "--before", time)
    assert result.exit_code == 2
    assert "write @1767225600000\n" in result.stderr


@pytest.mark.parametrize(
    "command", ["list", "describe orders", "elect orders --unclean --dry-run", "give-up orders --dry-run"]
)
def test_output_about_leaders_and_replicas_has_a_warning_while_no_controller_is_active(fake, run, command):
    fake.add_topic("orders")
    assert "no active controller" not in run("topic", *command.split()).stderr
    fake.script(DESCRIBE_QUORUM, *[lambda *_: DescribeQuorumResponse(error_code=ErrorCode.REQUEST_TIMED_OUT)] * 8)
    result = run("topic", *command.split())
    assert "no active controller" in result.stderr
    assert "needs no election" not in result.stdout


def test_a_refused_deletion_of_records_names_the_cleanup_policy(fake, run):
    def refuse(broker, request):
        response = answer_delete_records(broker, request)
        response.topics[0].partitions[0].error_code = ErrorCode.POLICY_VIOLATION
        return response

    fake.add_topic("prices")
    fake.script(DELETE_RECORDS, refuse)
    result = run("topic", "delete-records", "prices", "--before", "end")
    assert (result.exit_code, "cleanup.policy=compact" in result.stderr) == (4, True)


def test_a_setting_may_have_a_unit(fake, run):
    topic = fake.add_topic("orders")
    assert run("topic", "alter", "orders", "--set", "retention.ms=7d").exit_code == 0
    assert topic.configs == {"retention.ms": "604800000"}


@pytest.mark.long
def test_the_command_starts_without_protobuf():
    program = "import sys, cli.topic.command, cli.topic.run; print('google.protobuf' in sys.modules)"
    assert subprocess.check_output([sys.executable, "-c", program], text=True) == "False\n"
