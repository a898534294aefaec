"""Test clusters for users' own test suites: the pytest fixtures, `blumfeld run`, and their cleanup."""

import os
import re
import signal
import subprocess
import sys

import pytest

from blumfeld.sync import Producer
from blumfeld.testing import ClusterError, local_cluster
from testkit.local.free_ports import free_ports
from tests.e2e.harness import blumfeld, wait_for
from tests.e2e.testkit.user_projects import pytest_on

pytestmark = pytest.mark.release


_RUN = (sys.executable, "-P", "-m", "blumfeld", "run", "-n", "1", "--")


BROKEN = """
import pytest

def test_that_kills_and_fails(blumfeld_chaos, blumfeld_topic):
    blumfeld_chaos.kill(blumfeld_chaos.leader(blumfeld_topic))
    blumfeld_chaos.leader(blumfeld_topic)
    pytest.fail("on purpose")

def test_that_pauses(blumfeld_chaos):
    blumfeld_chaos.pause(2)

def test_that_comes_after(blumfeld_cluster):
    blumfeld_cluster.wait_in_sync()

@pytest.mark.blumfeld(nodes=1)
def test_with_its_own_node(blumfeld_cluster):
    assert blumfeld_cluster.bootstrap_servers.count(":") == 1
"""


def test_the_cluster_is_healed_between_tests_and_a_failure_report_explains_the_leader_change(tmp_path):
    output = pytest_on(tmp_path, BROKEN)
    assert "1 failed, 3 passed" in output, output
    assert re.search(r"test_that_kills_and_fails-\w+/0: leader \d → \d .*, because broker \d was fenced: ", output), (
        output
    )


def test_faults_are_not_injected_into_an_external_cluster(tmp_path):
    with local_cluster(1) as cluster:
        output = pytest_on(tmp_path, BROKEN, f"--blumfeld-bootstrap={cluster.bootstrap_servers}")
    assert "1 passed, 3 skipped" in output, output
    assert "cannot inject faults" in output


def test_a_misspelled_setting_is_named(tmp_path, capsys):
    warning = "warning: num.partitons is not a known key and is ignored"
    with local_cluster(1, settings={"num.partitons": 6}):
        assert warning in capsys.readouterr().err
    options = ("-n", "1", "--port", str(free_ports(1)), "--no-console", "--no-registry", "--set", "num.partitons=6")
    try:
        assert warning in blumfeld("up", "--detach", "--dir", str(tmp_path), *options).stderr
    finally:
        blumfeld("down", "--dir", str(tmp_path))


def test_a_cluster_that_cannot_be_healed_fails_its_test_and_is_replaced(tmp_path):
    source = """
import pathlib
import pytest

pytestmark = pytest.mark.blumfeld(nodes=1, settings={"num.partitons": 6})

def test_that_ruins(blumfeld_cluster, blumfeld_topic):
    blumfeld_cluster.kill(1)
    pathlib.Path(blumfeld_cluster.environment["BLUMFELD_DIR"], "node-1", "server.properties").write_text("node.id=x")

def test_that_comes_after(blumfeld_cluster, blumfeld_topic):
    blumfeld_cluster.send(blumfeld_topic, "a")
"""
    output = pytest_on(tmp_path, source)
    assert re.search(r"2 passed, \d warnings?, 1 error", output), output
    assert "ERROR at teardown of test_that_ruins" in output
    assert "ClusterWarning: num.partitons is not a known key" in output


WARNED = """
import pytest
from blumfeld.sync import Consumer

pytestmark = pytest.mark.blumfeld(nodes=1, settings={"num.partitons": 2})

@pytest.mark.parametrize("case", [0, pytest.param(1, marks=[
    pytest.mark.filterwarnings("error::blumfeld.testing.ClusterWarning"),
])])
def test_with_warnings(blumfeld_clean, case):
    cluster = blumfeld_clean
    settings = {"bootstrap.servers": cluster.bootstrap_servers, "auto.offset.reset": "earliest"}
    with cluster.topic("prices", configs={"cleanup.policy": "compact"}), Consumer(settings, group_id="g") as consumer:
        cluster.send("prices", 3, 4, key="tea")
        cluster.compact("prices")
        cluster.send("other", 1)
        consumer.subscribe("prices")
        assert [each.value for each in consumer.poll(30_000)] == [b"4"]
        consumer.commit()
        cluster.wait_until_consumed("g")
"""


def test_a_warning_fails_a_test_only_if_the_filter_names_its_class(tmp_path):
    output = pytest_on(tmp_path, WARNED, "-rfE", "-W", "error::UserWarning")
    assert "1 failed, 1 passed" in output, output
    assert "FAILED test_project.py::test_with_warnings[nodes=1 num.partitons=2-1]" in output
    assert "blumfeld.testing.ClusterWarning: the wait" in output
    assert "ClusterWarning: the wait has left out other" in output


def test_a_forked_child_that_exits_leaves_the_cluster_to_its_parent():
    program = """
import os, sys
from blumfeld.testing import local_cluster

with local_cluster(1) as cluster:
    os.waitpid(os.fork() or sys.exit(), 0)
    cluster.send("orders", "a")
"""
    subprocess.run([sys.executable, "-c", program], check=True, timeout=120)


def test_each_xdist_worker_has_its_own_cluster(tmp_path):
    # Each worker keeps its cluster until the other has one too. Otherwise both could get the same ports in turn.
    source = """
import pathlib
import time
import pytest

@pytest.mark.blumfeld(nodes=1)
@pytest.mark.parametrize("number", range(2))
def test_address(blumfeld_cluster, number, worker_id):
    pathlib.Path(worker_id).write_text(blumfeld_cluster.bootstrap_servers)
    deadline = time.monotonic() + 60
    while not (pathlib.Path("gw0").exists() and pathlib.Path("gw1").exists()):
        assert time.monotonic() < deadline, "the other worker has no cluster"
        time.sleep(0.01)
"""
    output = pytest_on(tmp_path, source, "-n", "2", "--dist", "each")
    assert "4 passed" in output, output
    assert (tmp_path / "gw0").read_text() != (tmp_path / "gw1").read_text()


def test_writes_continue_when_the_leader_is_isolated(tmp_path):
    with local_cluster() as cluster, cluster.topic("orders") as topic:
        cut = cluster.leader(topic)
        cluster.cut_off(cut)
        assert cluster.leader(topic) != cut
        with pytest.raises(ClusterError, match=f"node {cut} is down, paused or cut off"):
            cluster.wait_in_sync()
        others = [address for number, address in enumerate(cluster.bootstrap_servers.split(","), 1) if number != cut]
        with Producer(bootstrap_servers=",".join(others)) as producer:
            producer.send(topic, b"one").result(30)
        cluster.acknowledged(topic, b"one")
        cluster.heal()
        cluster.assert_nothing_lost()


def test_a_lost_record_is_noticed():
    with local_cluster(1) as cluster, cluster.topic("orders") as topic:
        with pytest.raises(AssertionError, match="nothing to compare"):
            cluster.assert_nothing_lost()
        with Producer(bootstrap_servers=cluster.bootstrap_servers) as producer:
            producer.send(topic, b"one").result(30)
        cluster.acknowledged(topic, b"one")
        cluster.assert_nothing_lost()
        cluster.acknowledged(topic, b"one")
        with pytest.raises(AssertionError, match="1 of 2 acknowledged records are lost: b'one' in orders"):
            cluster.assert_nothing_lost()


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_run_forwards_signals_to_the_command_and_cleans_up(tmp_path, number):
    program = "trap 'exit 5' TERM INT; echo ready; while :; do sleep 0.1; done"
    # Run without a terminal, which would signal the command directly.
    process = subprocess.Popen(
        [*_RUN, "sh", "-c", program],
        env={**os.environ, "TMPDIR": str(tmp_path)},
        stdout=subprocess.PIPE,
        start_new_session=True,
    )
    with process:
        assert process.stdout.readline() == b"ready\n"
        assert list(tmp_path.iterdir())
        process.send_signal(number)
        try:
            assert process.wait(60) == 5
        finally:
            process.kill()
    assert not list(tmp_path.iterdir())


def test_the_cluster_is_removed_when_its_owner_is_killed(tmp_path):
    process = subprocess.Popen(
        [*_RUN, "sh", "-c", "echo ready; exec sleep 60"],
        env={**os.environ, "TMPDIR": str(tmp_path)},
        stdout=subprocess.PIPE,
        start_new_session=True,
    )
    with process:
        process.stdout.readline()
        assert list(tmp_path.glob("*/node-1/node.log"))
        os.killpg(process.pid, signal.SIGKILL)
    wait_for(lambda: not list(tmp_path.iterdir()) or None, "clean folder")


@pytest.mark.parametrize(("command", "code"), [("exit 7", 7), ("kill -9 $$", 137)])
def test_run_exits_with_the_exit_code_of_the_command(command, code):
    assert subprocess.run([*_RUN, "sh", "-c", command], check=False).returncode == code
