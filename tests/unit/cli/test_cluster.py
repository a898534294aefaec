"""Tests for the output and exit codes of `blumfeld cluster`."""

import json
from dataclasses import replace
from unittest.mock import AsyncMock

import pytest

from client.admin.cluster import DamagedOffsets, LogDir
from client.admin.health import Health
from client.admin.quorum import QuorumDescription, Voter
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from cluster.wire.messages.cluster_admin import DESCRIBE_CLUSTER, UNREGISTER_BROKER
from cluster.wire.messages.configs import INCREMENTAL_ALTER_CONFIGS, IncrementalAlterConfigsResponse
from cluster.wire.messages.log_dirs import DESCRIBE_LOG_DIRS, DescribeLogDirsResponse, DescribeLogDirsResult
from cluster.wire.messages.metadata import METADATA
from cluster.wire.messages.quorum import DESCRIBE_QUORUM, DescribeQuorumResponse
from tests.unit.cli.cluster_states import health
from tests.unit.cli.conftest import Run
from tests.unit.client.fake_cluster import FakeCluster, answer_describe_quorum, answer_metadata


@pytest.mark.parametrize(
    ("found", "words"),
    [
        (health(leader=-1), "1 partition without a leader"),
        (health(isr=(1,), needed=2), "1 partition under min.insync.replicas: acks=all is refused"),
        (health(isr=(1,)), "1 partition under-replicated"),
        (health(free_bytes=1000), "the disk of broker 1 is full"),
        (health(offline_problem="cannot create the log of t/0"), "broker 1 cannot create the log of t/0"),
        (health(strays=("a-0.0-stray",)), "broker 1 has 1 stray log, unknown to the metadata"),
    ],
)
def test_cluster_problems_are_reported(found: Health, words: str) -> None:
    assert found.problems() == [words] or found.problems()[0].startswith(words)


def test_a_fully_replicated_partition_is_healthy_regardless_of_min_isr() -> None:
    assert health(needed=3).problems() == []


def test_the_exit_code_says_whether_the_cluster_is_healthy(fake: FakeCluster, run: Run) -> None:
    log = fake.add_topic("orders").logs[0]
    well = run("cluster", "status")
    assert (well.exit_code, well.stdout.split()[0]) == (0, "healthy")
    log.leader = -1
    ill = run("cluster", "status", "--format", "json")
    assert ill.exit_code == 10
    assert json.loads(ill.stdout)["problems"][0].startswith("1 partition without a leader")


def test_status_and_doctor_name_a_hung_disk(fake: FakeCluster, run: Run) -> None:
    def describe(broker, _request):
        return DescribeLogDirsResponse(results=[DescribeLogDirsResult(log_dir="/data", is_hung=broker.node_id == 2)])

    fake.script(DESCRIBE_LOG_DIRS, *[describe] * 6)
    for command in (("cluster", "status"), ("doctor",)):
        result = run(*command)
        assert result.exit_code == 10
        assert "the disk of broker 2 hangs: an operation in /data has not completed" in result.stdout
        assert "check the disk of broker 2" in result.stdout


def status(run: Run, *arguments: str) -> tuple[int, dict]:
    result = run("cluster", "status", "--format", "json", *arguments)
    return result.exit_code, json.loads(result.stdout)


@pytest.mark.parametrize(
    ("silent_ms", "behind_ms", "state"),
    [
        (500, 500, "standby"),
        (1500, 3000, "standby"),
        (2500, 2500, "down"),
        (None, None, "down"),
        (50, 9000, "catching up"),
        (50, None, "catching up"),
    ],
)
def test_a_controller_is_healthy_while_it_responds_and_is_caught_up(silent_ms, behind_ms, state) -> None:
    voters = [Voter(node_id=node_id, silent_ms=0, behind_ms=0) for node_id in (6, 7)]
    voters.append(Voter(node_id=8, silent_ms=silent_ms, behind_ms=behind_ms))
    found = replace(health(), quorum=QuorumDescription(leader_id=6, voters=tuple(voters)))
    assert [each for _, each in found.controllers()] == ["active", "standby", state]
    assert found.problems() == ([] if state == "standby" else [f"controller 8 is {state}"])


def test_controllers_are_not_reported_dead_when_timestamps_are_missing() -> None:
    found = replace(health(), quorum=QuorumDescription(leader_id=6, voters=(Voter(node_id=6), Voter(node_id=7))))
    assert (found.problems(), len(found.unchecked())) == ([], 1)


def test_only_the_active_controller_is_marked_as_the_controller(fake: FakeCluster, run: Run) -> None:
    fake.controllers = {2: 0, 3: 0, 8: 0}
    marked = [line.split()[0] for line in run("cluster", "status").stdout.splitlines() if "(controller)" in line]
    assert marked == ["2"]
    fake.controllers = {7: 0, 6: 0, 8: 0}
    assert "(controller)" not in run("cluster", "status").stdout
    code, reported = status(run)
    assert (code, reported["controller"], [each["id"] for each in reported["controllers"]]) == (0, 7, [6, 7, 8])


def test_a_leader_without_its_majority_is_the_first_problem(fake: FakeCluster, run: Run) -> None:
    fake.controllers = {6: 0, 7: 5000, 8: 5000}
    code, reported = status(run)
    assert (code, reported["problems"][1:]) == (10, ["controller 7 is down", "controller 8 is down"])
    assert reported["problems"][0].startswith("no majority, with 1 of 3 controllers up")


def test_a_cluster_without_an_active_controller_is_unhealthy(fake: FakeCluster, run: Run) -> None:
    refusal = DescribeQuorumResponse(error_code=ErrorCode.REQUEST_TIMED_OUT, error_message="only 8 is there")
    fake.script(DESCRIBE_QUORUM, *[lambda *_: refusal] * 8)
    code, reported = status(run)
    assert (code, reported["controller"]) == (10, -1)
    assert "no active controller" in reported["problems"][0]
    assert "only 8 is there" in reported["problems"][0]


def test_unauthorized_checks_are_listed_as_skipped_not_as_problems(fake: FakeCluster, run: Run) -> None:
    denied = ErrorCode.CLUSTER_AUTHORIZATION_FAILED
    fake.script(DESCRIBE_QUORUM, *[lambda *_: DescribeQuorumResponse(error_code=denied)] * 2)
    fake.script(DESCRIBE_LOG_DIRS, *[lambda *_: DescribeLogDirsResponse(error_code=denied)] * 3)
    result = run("cluster", "status")
    assert (result.exit_code, "(controller)" in result.stdout) == (0, False)
    assert result.stdout.startswith("healthy as far as checked")
    for subject in ("controllers", "disks", "topics"):
        assert f"not checked: {subject}" in result.stdout


def test_an_old_cluster_is_checked_using_only_metadata(fake: FakeCluster, run: Run) -> None:
    fake.versions |= {DESCRIBE_QUORUM: range(0), DESCRIBE_CLUSTER: range(0)}
    code, reported = status(run)
    assert (code, reported["controller"], len(reported["brokers"]), len(reported["unchecked"])) == (0, 1, 3, 1)


def test_json_output_has_free_space_and_partition_counts(fake: FakeCluster, run: Run) -> None:
    fake.add_topic("orders", 2, rf=2)
    _, reported = status(run)
    assert (reported["topics"], reported["partitions"]) == (1, 2)
    rows = [(each["leads"], each["holds"], each["free_bytes"]) for each in reported["brokers"]]
    assert rows == [(1, 1, 2**31), (1, 2, 2**31), (0, 1, 2**31)]


def test_wait_reports_the_problems_on_timeout(fake: FakeCluster, run: Run) -> None:
    fake.controllers = {1: 0, 2: 0, 3: 5000}
    code, reported = status(run, "--wait", "--timeout", "1s")
    assert (code, reported["problems"]) == (10, ["controller 3 is down"])
    assert len(fake.requests_of(DESCRIBE_QUORUM)) > 1


def test_a_broker_without_replicas_that_is_down_is_shown_and_can_be_unregistered(fake: FakeCluster, run: Run) -> None:
    fake.fenced.add(3)
    code, reported = status(run)
    assert (code, reported["missing"]) == (10, [3])
    assert reported["problems"][0].endswith("blumfeld cluster unregister 3")
    assert run("cluster", "unregister", "3").stdout == "unregistered broker 3\n"
    assert [request.broker_id for request in fake.requests_of(UNREGISTER_BROKER)] == [3]


def test_a_broker_that_runs_or_holds_replicas_is_not_unregistered_by_mistake(fake: FakeCluster, run: Run) -> None:
    fake.add_topic("orders", rf=3)
    assert "stop it first" in run("cluster", "unregister", "3", "--force").stderr
    fake.fenced.add(3)
    assert "blumfeld topic reassign orders" in run("cluster", "unregister", "3").stderr
    assert not fake.requests_of(UNREGISTER_BROKER)
    assert run("cluster", "unregister", "3", "--force").exit_code == 0


def test_a_replica_that_is_being_added_does_not_put_its_partition_under_min_isr():
    moving = replace(health(isr=(1,), needed=2), adding={TopicPartition("t", 0): (2,)})
    assert (moving.problems(), moving.stops_writes) == (["1 partition under-replicated"], False)


@pytest.mark.parametrize(("dead", "words"), [(1, "without a leader"), (2, "writes have stopped")])
def test_without_a_controller_a_dead_broker_stops_its_partitions_whatever_the_metadata_says(dead, words):
    found = replace(health(), quorum=KafkaError(ErrorCode.REQUEST_TIMED_OUT), unresponsive=frozenset({dead}))
    assert words in found.problems()[1]
    assert found.stops_writes
    assert found.advice().startswith(f"start or reconnect node {dead}")


def test_waiting_is_not_the_advice_for_a_partition_without_a_leader_while_all_brokers_run():
    assert "blumfeld explain t/0" in health(leader=-1, isr=()).advice()
    assert "blumfeld topic elect t --unclean" in health(leader=-1, isr=()).advice()
    assert health(isr=(1,), needed=2).advice().startswith("wait until")


def test_a_partition_that_waits_names_the_broker_and_the_way_to_end_the_wait():
    found = health(leader=-1, isr=())
    advice = replace(found, cluster=replace(found.cluster, brokers=found.cluster.brokers[:1])).advice()
    assert advice.startswith("start or reconnect node 2: t/0 waits, because broker 2 may have more")
    assert "blumfeld cluster give-up 2 --dry-run" in advice


def test_a_controller_with_another_history_comes_before_all_other_advice():
    quorum = QuorumDescription(leader_id=1, voters=(Voter(node_id=1), Voter(node_id=2, has_other_history=True)))
    advice = replace(health(leader=-1, isr=()), quorum=quorum).advice()
    assert advice.startswith("controller 2 has stopped, because it has another history")
    assert "blumfeld salvage metadata" in advice


def test_status_uses_a_broker_that_reaches_the_active_controller(fake, run):
    fake.script(DESCRIBE_QUORUM, lambda *_: DescribeQuorumResponse(error_code=ErrorCode.REQUEST_TIMED_OUT))
    assert run("cluster", "status").exit_code == 0


@pytest.mark.parametrize(
    ("key", "hint"),
    [
        ("min.insync.replica", "did you mean min.insync.replicas?"),
        ("retention.ms", "log.retention.ms"),
        ("num.partitions", ""),
    ],
)
def test_config_warns_of_a_key_that_brokers_do_not_know(fake, run, key, hint):
    fake.script(INCREMENTAL_ALTER_CONFIGS, lambda *_: IncrementalAlterConfigsResponse())
    result = run("cluster", "config", "--set", f"{key}=2")
    assert (result.exit_code, "warning" in result.stderr) == (0, bool(hint))
    assert hint in result.stderr


@pytest.mark.parametrize(
    ("is_lost", "outlook"),
    [
        (False, "the broker is trying to copy the records from another replica"),
        (True, "no replica has the records, see blumfeld topic give-up --help"),
    ],
)
def test_offsets_that_a_replica_cannot_serve_are_reported(is_lost: bool, outlook: str) -> None:
    damage = DamagedOffsets(partition=TopicPartition("t", 0), first_offset=3, last_offset=9, is_lost=is_lost)
    log_dir = LogDir(path="/d", error=None, total_bytes=-1, usable_bytes=-1, replicas={}, damage=(damage,))
    assert replace(health(), log_dirs={2: [log_dir]}).problems() == [
        f"offsets 3 to 9 of t/0 are corrupt or missing on broker 2: {outlook}"
    ]


@pytest.mark.parametrize("change", [{}, {"is_lost": False}, {"first_offset": 5}])
def test_give_up_waits_while_a_replica_still_reports_some_of_the_offsets(fake, run, monkeypatch, change):
    fake.add_topic("t")
    damage = DamagedOffsets(partition=TopicPartition("t", 0), first_offset=3, last_offset=9, is_lost=True)
    reports = AsyncMock(side_effect=[[(2, damage)], [(2, replace(damage, **change))], []])
    monkeypatch.setattr("cli.topic.damage._damage", reports)
    monkeypatch.setattr("client.admin.admin.Admin.give_up_damaged", AsyncMock())
    result = run("topic", "give-up", "t")
    assert (result.exit_code, result.stdout, reports.await_count) == (0, "gave up offsets 3 to 9 of t/0\n", 3)


def test_nothing_is_taken_from_a_bootstrap_server_that_is_cut_off(fake: FakeCluster, run: Run) -> None:
    fake.add_topic("orders", 1, leader=1).logs[0].leader = -1
    cut_off = fake.brokers[1]

    def metadata(broker, request):
        response = answer_metadata(broker, request)
        for topic in response.topics if broker is cut_off else ():
            topic.partitions[0].leader_id = 1
        return response

    def quorum(broker, request):
        timed_out = DescribeQuorumResponse(error_code=ErrorCode.REQUEST_TIMED_OUT)
        return timed_out if broker is cut_off else answer_describe_quorum(broker, request)

    fake.script(METADATA, *[metadata] * 50)
    fake.script(DESCRIBE_QUORUM, *[quorum] * 50)
    result = run("cluster", "status", "-b", str(cut_off.endpoint))
    assert "1 partition without a leader" in result.stdout
    # Later, the client has connections to all brokers, and cannot tell which of them has described the quorum.
    asked = [type(each).api for _, each in fake.requests]
    assert asked.index(DESCRIBE_QUORUM) < asked.index(DESCRIBE_LOG_DIRS)


@pytest.mark.parametrize(("leader", "isr"), [(1, (1, 2)), (2, (2,)), (1, (1,)), (-1, ())])
@pytest.mark.parametrize("needed", [1, 2])
def test_the_advice_for_a_full_disk_is_neither_to_wait_nor_to_accept_a_loss(leader, isr, needed):
    assert health(leader, isr, needed, free_bytes=0).advice().startswith("enlarge the disk of broker 1, or delete")
