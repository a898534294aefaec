"""`consume --group` commits only what it has printed, also if a write to a full pipe ends early."""

import os
import signal
import subprocess

import pytest

from client.sync import Admin, Producer
from tests.e2e.harness import BLUMFELD, blumfeld, running_cluster

#: No pipe holds this, so the command is still in its write after the first byte has arrived.
VALUE = b"x" * 900_000
EACH_BUFFERING = pytest.mark.parametrize("unbuffered", ["", "1"], ids=["buffered", "unbuffered"])


@pytest.fixture(scope="module")
def bootstrap(tmp_path_factory):
    settings = {"group.initial.rebalance.delay.ms": "0", "offsets.topic.num.partitions": "1"}
    with running_cluster(tmp_path_factory.mktemp("cluster"), nodes=1, settings=settings) as cluster:
        blumfeld("topic", "create", "large", "-p", "1", "-b", cluster.bootstrap)
        with Producer(bootstrap_servers=cluster.bootstrap) as producer:
            producer.send("large", VALUE)
        yield cluster.bootstrap


def start_printing(bootstrap, group, unbuffered):
    process = subprocess.Popen(
        [*BLUMFELD, "consume", "large", "--group", group, "-e", "-X", "auto.offset.reset=earliest", "-b", bootstrap],
        stdout=subprocess.PIPE,
        bufsize=0,
        env=os.environ | {"PYTHONUNBUFFERED": unbuffered},
    )
    assert process.stdout.read(1) == VALUE[:1]
    return process


def committed_records(bootstrap, group):
    with Admin(bootstrap_servers=bootstrap) as admin:
        return sum(each.offset for each in admin.list_group_offsets(group).values())


@EACH_BUFFERING
def test_a_closed_pipe_commits_nothing(bootstrap, unbuffered):
    with start_printing(bootstrap, group := f"closed{unbuffered}", unbuffered) as process:
        process.stdout.close()
    assert (process.returncode, committed_records(bootstrap, group)) == (0, 0)


@EACH_BUFFERING
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGSTOP], ids=["interrupted", "suspended"])
def test_a_signal_does_not_cut_the_output(bootstrap, unbuffered, number):
    with start_printing(bootstrap, group := f"{number.name}{unbuffered}", unbuffered) as process:
        process.send_signal(number)
        if number == signal.SIGSTOP:
            os.waitpid(process.pid, os.WUNTRACED)
            process.send_signal(signal.SIGCONT)
        printed_bytes = 1 + len(process.stdout.read())
    assert (printed_bytes, committed_records(bootstrap, group)) == (len(VALUE) + 1, 1)
