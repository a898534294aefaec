"""Programs of our client lose nothing to threads, interrupts and signals."""

import gc
import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tests.e2e.harness import running_cluster
from tests.levels import ALL, LEVEL_VARIABLE
from tests.sim.applications import threads


@pytest.fixture(scope="module")
def bootstrap(tmp_path_factory):
    settings = {"group.initial.rebalance.delay.ms": "0"}
    with running_cluster(tmp_path_factory.mktemp("cluster"), nodes=1, settings=settings) as cluster:
        yield cluster.bootstrap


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
