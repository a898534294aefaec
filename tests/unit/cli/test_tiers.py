"""Tests for what the commands say about tiered storage."""

import json

import pytest

from cli.records import stalled_reads
from cluster.errors import ErrorCode
from cluster.records.record import NewRecord, build_batch
from cluster.wire.messages.cluster_admin import DESCRIBE_CLUSTER
from cluster.wire.messages.fetch import FETCH, FetchResponse
from cluster.wire.messages.log_dirs import (
    DESCRIBE_LOG_DIRS,
    DescribeLogDirsResponse,
    DescribeLogDirsResult,
    DescribeLogDirsTiered,
)
from tests.unit.client.fake_cluster import answer_describe_cluster

URL = "s3://logs/prod"
ENABLE = "--set=remote.storage.enable=true"


@pytest.fixture
def orders(fake):
    topic = fake.add_topic("orders", 2, leader=1, rf=2)
    topic.configs["remote.storage.enable"] = "true"
    return topic


def report(fake, *, urls=None, store_problem="", export_problem="", partitions=(0, 1), reporter=1, **fields):
    """Let the brokers have a store and 100 MiB of free space, and one of them report partitions of `orders`."""
    sizes = {"local_start_offset": 2, "remote_end_offset": 3, "remote_bytes": 2**20, "pending_bytes": 2048} | fields
    tiered = [DescribeLogDirsTiered(topic="orders", partition_index=number, **sizes) for number in partitions]

    def describe(broker, _request):
        result = DescribeLogDirsResult(
            log_dir="/data",
            usable_bytes=100 * 2**20,
            store_url=(urls or {}).get(broker.node_id, URL),
            store_problem=store_problem,
            export_problem=export_problem,
            tiered=tiered if broker.node_id == reporter else [],
        )
        return DescribeLogDirsResponse(results=[result])

    fake.script(DESCRIBE_LOG_DIRS, *[describe] * 30)


def act_as_blumfeld(fake):
    def describe(broker, request):
        response = answer_describe_cluster(broker, request)
        for each in response.brokers:
            each.machine = f"machine-{each.broker_id}"
        return response

    fake.script(DESCRIBE_CLUSTER, *[describe] * 30)


def test_describe_shows_both_tiers_and_what_is_unknown(orders, fake, run):
    report(fake, partitions=[0], due_bytes=1024)
    lines = [" ".join(line.split()) for line in run("topic", "describe", "orders").stdout.splitlines()]
    summary = f"1.0 MiB in {URL}; about 2.0 KiB not uploaded, of which 1.0 KiB are due; unknown for 1 partition"
    assert f"tiers {summary}" in lines
    assert lines[-2].endswith("2 3 1.0 MiB 1.0 KiB ok")
    assert lines[-1].endswith("? ? ? ? ok")
    [topic] = json.loads(run("topic", "describe", "orders", "--format=json").stdout)
    assert [each["tiers"] and each["tiers"]["due_bytes"] for each in topic["partitions"]] == [1024, None]


def test_the_report_of_a_former_leader_does_not_count(orders, fake, run):
    report(fake, reporter=2, problems=["outdated"])
    assert "tiers  unknown" in run("topic", "describe", "orders").stdout
    assert run("cluster", "status").exit_code == 0


@pytest.mark.parametrize("is_blumfeld", [True, False])
def test_only_blumfeld_is_said_to_have_no_store(fake, run, is_blumfeld):
    if is_blumfeld:
        act_as_blumfeld(fake)
    for command in ("create", "alter"):
        result = run("topic", command, "orders", ENABLE)
        assert (result.exit_code, "has no effect" in result.stderr) == (0, is_blumfeld)
    assert ("has no effect" in run("topic", "describe", "orders").stdout) == is_blumfeld


def test_a_user_who_may_not_ask_is_not_told_that_there_is_no_store(orders, fake, run):
    act_as_blumfeld(fake)
    refusal = DescribeLogDirsResponse(error_code=ErrorCode.CLUSTER_AUTHORIZATION_FAILED)
    fake.script(DESCRIBE_LOG_DIRS, *[lambda *_: refusal] * 9)
    assert not run("topic", "alter", "orders", ENABLE).stderr
    assert "tiers  unknown" in run("topic", "describe", "orders").stdout


@pytest.mark.long
@pytest.mark.parametrize(
    ("state", "exit_code", "words"),
    [
        ({"store_problem": "no bucket", "problems": ["no bucket"]}, 10, f"use the object store {URL}: no bucket"),
        ({"export_problem": "no schemas"}, 10, "cannot keep the object store up to date: no schemas"),
        ({"urls": {2: ""}}, 10, "broker 2 reported no object store"),
        ({"urls": {2: ""}, "partitions": ()}, 0, "broker 2 reported no object store"),
        ({"urls": {2: "s3://other"}}, 10, "; s3://other on broker 2"),
        ({"problems": ["an object is missing"]}, 10, "orders/0 and 1 other partition: an object is missing"),
        ({"due_bytes": 5 * 2**20}, 0, "about 10.0 MiB on broker 2 are due for upload"),
        ({"due_bytes": 50 * 2**20}, 10, "about 100.0 MiB on broker 2 are due for upload"),
    ],
)
def test_status_and_doctor_name_the_state_once(orders, fake, run, state, exit_code, words):
    report(fake, **state)
    for command in (("cluster", "status"), ("doctor",)):
        result = run(*command)
        assert (result.exit_code, result.stdout.count(words)) == (exit_code, 1), result.stdout


def test_a_segment_that_has_just_filled_is_no_backlog(orders, fake, run):
    report(fake, due_bytes=2**20)
    result = run("cluster", "status")
    assert (result.exit_code, "upload" in result.stdout) == (0, False)


def test_list_and_describe_show_the_problem_of_a_partition(orders, fake, run):
    report(fake, partitions=[1], problems=["an object is missing"])
    assert run("topic", "list").stdout.endswith("1 with a problem of tiered storage\n")
    assert run("topic", "describe", "orders").stdout.endswith("  an object is missing\n")


def test_consume_says_once_that_it_waits_for_the_store(orders, fake, run, monkeypatch):
    monkeypatch.setattr(stalled_reads, "STALLED_AFTER_MS", 0)
    monkeypatch.setattr("cli.records.run_consume._POLL_MS", 0)
    orders.logs[0].append(build_batch([NewRecord(None, b"v", 0)] * 3))
    report(fake, store_problem="no bucket")
    fake.script(FETCH, *[lambda *_: FetchResponse()] * 5)
    [warning] = run("consume", "orders", "-p", "0", "--from", "beginning", "-e").stderr.splitlines()
    assert warning.startswith("warning: waiting for offset 0 of orders/0 from the object store: ")
    assert "no bucket" in warning


def test_an_idle_partition_is_not_ok_while_its_records_are_out_of_reach(orders, fake, run):
    report(fake, store_problem="no bucket")
    assert run("topic", "describe", "orders").stdout.endswith("  no bucket\n")


def test_describe_says_what_tiering_waits_for_during_an_upgrade(orders, fake, run):
    report(fake, urls={2: ""}, partitions=())
    assert "broker 2 reported no object store" in run("topic", "describe", "orders").stdout
