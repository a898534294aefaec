"""Programs of our client lose nothing to threads, interrupts and signals."""

import gc
import json
import os
import re
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from client import sync
from client.replay_headers import headers_for_group
from tests.e2e.client.worker_programs import check_workers
from tests.e2e.harness import running_cluster
from tests.levels import ALL, LEVEL_VARIABLE
from tests.sim.applications import threads

#: The programs that lose records, and how many. Each calls `commit()` after it has cancelled its own worker.
LOST = {
    "commit_cancel_then_commit_gather": 50,
    **dict.fromkeys(("commit_cancel_then_commit_" + each for each in ("getmany", "iterate", "poll")), 1),
}
#: The programs that ask for more after a failed loop, or beside a running one.
REFUSED = {
    "running_restarted_worker",
    *("shared_" + each for each in ("cancelled", "failed", "killed", "ok_rebalance", "ok_stop")),
}
#: The most records that a program may duplicate, which are those of its last poll.
POLL_RECORDS = 100


@pytest.fixture(scope="module")
def bootstrap(tmp_path_factory):
    settings = {"group.initial.rebalance.delay.ms": "0"}
    with running_cluster(tmp_path_factory.mktemp("cluster"), nodes=1, settings=settings) as cluster:
        yield cluster.bootstrap


def test_ordinary_programs_lose_only_records_that_they_commit_themselves(bootstrap):
    command = [sys.executable, "-P", Path(__file__).with_name("released_programs.py"), bootstrap]
    results = json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout)
    assert len(results) == 42
    assert {name: result["lost"] for name, result in results.items() if result["lost"]} == LOST
    assert {name for name, result in results.items() if result["is_refused"]} == REFUSED
    for name, result in results.items():
        assert result["duplicated"] <= (POLL_RECORDS if result["is_warned"] else 0), name


# An interrupt may come between the creation of a coroutine and its start.
@pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")
def test_applications_of_the_blocking_classes_keep_their_models(bootstrap):
    for seed in range(200 if os.environ.get(LEVEL_VARIABLE) == ALL else 24):
        print("seed", seed)
        threads.run_seed(bootstrap, seed)
    gc.collect()


@pytest.mark.parametrize("ending", [signal.SIGTERM, signal.SIGINT], ids=lambda each: each.name)
@pytest.mark.parametrize("name", ["service", "script"])
def test_a_program_that_gets_a_signal_has_copied_all_that_it_commits(bootstrap, name, ending):
    topics = threads.Program(bootstrap, 0)
    partition = topics.fill(3000)
    command = [
        sys.executable,
        "-P",
        Path(__file__).with_name("copying_programs.py"),
        name,
        bootstrap,
        topics.name,
        topics.other,
    ]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            sent = [int(process.stdout.readline()) for _ in range(32)]
            process.send_signal(ending)
            sent += map(int, process.stdout)
        finally:
            process.kill()
    with topics.consumer(group_id=topics.name) as consumer:
        committed = consumer.committed([partition])[partition].offset
    assert topics.stored(topics.other) == sent == list(range(len(sent)))
    assert len(sent) - 30 <= committed <= len(sent)


def test_workers_keep_the_order_of_keys_and_replay_sends_their_dead_letters_back(bootstrap, tmp_path):
    topic = check_workers(bootstrap, tmp_path, "classic")
    command = [sys.executable, "-P", "-m", "blumfeld", "replay", f"{topic}.dead", "-b", bootstrap]
    listing = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout
    assert re.search(rf"{topic} +OSError: the database is down", listing)
    assert re.search(rf"{topic} +DeserializationError", listing)
    subprocess.run([*command, "--error", "database", "--send"], check=True)
    with sync.Consumer(bootstrap_servers=bootstrap, group_id=topic) as consumer:
        consumer.assign([(topic, number) for number in range(4)])
        record = next(consumer)
    assert (record.key, record.value, record.headers) == (
        b"34",
        b"1234",
        headers_for_group(topic, topic, b"34", b"1234"),
    )
