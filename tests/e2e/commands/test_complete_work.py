"""A command that exits with 0 has done its whole job, and no harm beside it."""

import json
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from blumfeld.sync import Admin, Producer, ShareConsumer
from blumfeld.testing import local_cluster
from tests.e2e.harness import blumfeld, wait_for


@pytest.fixture(scope="module")
def cluster():
    with local_cluster(1) as running:
        yield running


@pytest.fixture
def command(cluster):
    return lambda *words, **options: blumfeld(*words, "-b", cluster.bootstrap_servers, check=False, **options)


@pytest.mark.parametrize(
    "reading", [("--from", "beginning"), ("--from", "1h"), ("-g", "exporter"), ("--to", "copy", "--send")]
)
def test_an_export_waits_for_an_open_transaction_or_fails(cluster, command, reading):
    topic, is_replay = f"held{reading[1]}", "--to" in reading
    command("topic", "create", topic, "-p", "1")
    command("topic", "create", "copy", "-p", "1")
    words = ("replay", topic, *reading) if is_replay else ("consume", topic, "-e", *reading)
    with Producer(bootstrap_servers=cluster.bootstrap_servers, transactional_id=topic) as other:
        other.begin()
        other.send(topic, "aborted").result()
        cluster.send(topic, "a", "b")
        failed = command(*words, "--timeout", "3s")
        assert (failed.returncode, "an open transaction holds back 3 offsets" in failed.stderr) == (1, True)
        with ThreadPoolExecutor(1) as thread:
            waiting = thread.submit(command, *words, "--timeout", "60s")
            time.sleep(1.5)
            other.abort()
    done = waiting.result()
    assert done.returncode == 0, done.stderr
    assert done.stdout.endswith("sent 2 records\n" if is_replay else "a\nb\n")


def test_a_replay_keeps_a_newer_value_behind_an_open_transaction(cluster, command):
    command("topic", "create", "old-prices", "-p", "1")
    command("topic", "create", "prices", "-p", "1", "--config", "cleanup.policy=compact")
    for key in ("tea", "milk"):
        cluster.send("old-prices", "old", key=key)
    replay = ("replay", "old-prices", "--to", "prices", "--send")
    with Producer(bootstrap_servers=cluster.bootstrap_servers, transactional_id="prices") as other:
        other.begin()
        other.send("prices", "aborted", key="milk").result()
        cluster.send("prices", "new", key="tea")
        for choice in ((), ("--superseded", "skip")):
            failed = command(*replay, *choice)
            assert (failed.returncode, "behind an open transaction" in failed.stderr) == (1, True)
        other.abort()
    assert command("consume", "prices", "--until", "end").stdout == "new\n"
    assert command(*replay, "--superseded", "skip").returncode == 0
    assert sorted(command("consume", "prices", "--latest", "-f", "%k=%s ").stdout.split()) == ["milk=old", "tea=new"]


def test_a_queue_gets_no_dead_letter_topic_that_would_stop_it(command):
    command("topic", "create", "dlq.closed", "-p", "1")
    naming = ("group", "config", "queue", "--set", "errors.deadletterqueue.topic.name=dlq.closed")
    refused = command(*naming)
    assert (refused.returncode, "dlq.closed" in command("group", "config", "queue").stdout) == (1, False)
    assert command(*refused.stderr.split("-> blumfeld ")[1].split()).returncode == 0
    assert command(*naming).returncode == 0


def test_a_redrive_makes_another_queue_repeat_a_job_only_if_the_user_chooses_that(cluster, command):
    command("topic", "create", "orders", "-p", "1")
    cluster.send("orders", "order")
    for group in ("mail", "billing"):
        with ShareConsumer(bootstrap_servers=cluster.bootstrap_servers, group_id=group) as worker:
            worker.subscribe("orders")
            [job] = wait_for(lambda worker=worker: worker.poll(200) or None, "the job")
            job.reject() if group == "mail" else job.accept()
    wait_for(lambda: command("consume", "dlq.mail", "--until", "end", "-f", "x").stdout or None, "the dead letter")
    asked = command("group", "redrive", "mail")
    assert (asked.returncode, "billing" in asked.stderr, "--for failed-group" in asked.stderr) == (2, True, False)
    assert command("group", "redrive", "mail", "--for", "failed-group").returncode == 1
    assert command("consume", "orders", "--until", "end").stdout == "order\n"
    assert "sent 1 dead letter" in command("group", "redrive", "mail", "--for", "all-groups").stdout


@pytest.mark.parametrize("is_grown", [False, True])
@pytest.mark.parametrize("writer", ["produce", "cat"])
def test_a_tombstone_reaches_its_key_whichever_command_has_written_it(cluster, command, tmp_path, writer, is_grown):
    topic, path = f"table-{writer}-{is_grown}", tmp_path / "lines"
    command("topic", "create", topic, "-p", "3", "--config", "cleanup.policy=compact")

    def write(name, value):
        path.write_text("".join(f"key{number}:{value}\n" for number in range(20)))
        words = {
            "produce": ("produce", topic, "-k", ":", "--tombstones", "--file", str(path)),
            "cat": ("cat", "-P", "-t", topic, "-K", ":", "-Z", "-l", str(path)),
        }
        assert command(*words[name]).returncode == 0

    write(writer, "value")
    if is_grown:
        with Admin(bootstrap_servers=cluster.bootstrap_servers) as admin:
            admin.create_partitions(topic, 5)
            wait_for(lambda: len(admin.wait_for_topic(topic).partitions) == 5 or None, "the new partitions")
    write("cat" if writer == "produce" else "produce", "")
    assert command("consume", topic, "--latest").stdout == ""


def test_a_file_whose_records_retention_would_delete_at_once_is_refused(command, tmp_path):
    path = tmp_path / "export.jsonl"
    records = ({"key": "k", "value": "v", "timestamp": each} for each in (round(time.time() * 1000), 1000))
    path.write_text("".join(json.dumps(each) + "\n" for each in records))
    for topic, retention_ms in (("short", 3_600_000), ("unlimited", -1)):
        command("topic", "create", topic, "-p", "1", "--config", f"retention.ms={retention_ms}")
    refused = command("produce", "short", "--format", "json", "--file", str(path))
    assert (refused.returncode, "line 2: the record is older than" in refused.stderr) == (1, True)
    assert command("consume", "short", "--until", "end").stdout == ""
    assert command("produce", "unlimited", "--format", "json", "--file", str(path)).returncode == 0


def test_a_move_to_a_time_passes_the_markers_of_transactions_and_counts_records(cluster, command):
    command("topic", "create", "events", "-p", "1")
    start_ms = round(time.time() * 1000) - 3_600_000
    with Producer(bootstrap_servers=cluster.bootstrap_servers, transactional_id="events") as producer:
        for first in range(0, 60, 3):
            with producer.transaction():
                for number in range(first, first + 3):
                    producer.send("events", str(number), timestamp_ms=start_ms + 1000 * number)
    command("group", "seek", "reader", "-t", "events", "--to", "end")
    assert "repeats 30 records" in command("group", "seek", "reader", "--to", f"@{start_ms + 30_000}").stderr
    assert command("consume", "events", "-g", "reader", "-e").stdout.split() == list(map(str, range(30, 60)))


def test_an_export_waits_until_a_silent_replica_has_left_the_isr():
    with local_cluster(3) as three:
        at = ("-b", three.bootstrap_servers)
        blumfeld("topic", "create", "orders", "-p", "3", "-r", "3", *at)
        three.send("orders", "hello")
        three.pause(2)
        done = blumfeld("consume", "orders", "--from", "beginning", "-e", "--timeout", "60s", *at)
        three.resume(2)
    assert (done.stdout, done.stderr) == ("hello\n", "")
