"""`blumfeld verify` finds real losses and no others, and `blumfeld chaos` undoes its faults."""

import json
import signal
import subprocess
from contextlib import contextmanager

import pytest

from testkit.local import faults
from tests.e2e.harness import BLUMFELD, blumfeld, wait_for
from tools.verify.history import analyse, load, lost_values

pytestmark = pytest.mark.release


@contextmanager
def verifying(cluster, *options):
    """Run `verify` while the block runs. Yield a function that waits for a line, and the result once it has ended."""
    command = [*BLUMFELD, "verify", "-b", cluster.bootstrap, "--duration=10m", "--rate=200", "--format=json", *options]
    result = {}
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:

        def wait_for_line(text):
            assert any(text in line for line in process.stderr), f"verify ended without {text!r}"

        try:
            wait_for_line("sent ")
            yield wait_for_line, result
        finally:
            process.send_signal(signal.SIGINT)
        output, errors = process.communicate(timeout=90)
    assert output, errors
    result.update(json.loads(output), code=process.returncode)


def test_verify_finds_the_records_that_an_isolated_leader_acknowledged_with_acks_1(cluster, tmp_path):
    cluster.create_topic("risky")
    leader = cluster.node(cluster.leader("risky"))
    with verifying(cluster, "-t", "risky", "--acks=1", f"--history={tmp_path / 'history'}") as (wait_for_line, result):
        faults.cut_off(leader)
        # Until its lease expires, the isolated leader acknowledges records that its successor does not have.
        wait_for(lambda: cluster.leader("risky") != leader.node_id or None, "a new leader")
        wait_for_line("sent ")
        faults.rejoin(leader)
        cluster.wait_full_isr("risky")
    assert (result["code"], result["lost"] > 0) == (11, True), result
    assert result["explanation"].startswith(f"Broker {leader.node_id} acknowledged {result['lost']:,} record")
    assert result["violations"] == {}
    saved = load((tmp_path / "history").read_text().splitlines())
    assert len(lost_values(analyse(saved, dense=False))) == result["lost"]


def test_nothing_is_lost_or_hidden_for_clients_that_know_only_a_leader_that_stays_cut_off(cluster):
    cluster.create_topic("safe")
    leader = cluster.node(cluster.leader("safe"))
    only = ("-b", f"127.0.0.1:{leader.port}")
    try:
        with verifying(cluster, "-t", "safe") as (wait_for_line, result):
            faults.cut_off(leader)
            wait_for_line("acknowledged nothing")
            wait_for_line("sent ")
        printed = blumfeld("consume", "safe", "--from=beginning", "-e", *only).stdout
        status = blumfeld("cluster", "status", *only, check=False).stdout
    finally:
        faults.rejoin(leader)
    cluster.wait_full_isr("safe")
    assert (result["code"], result["lost"]) == (130, 0), result
    assert printed.count('"run"') == result["stored"]
    assert f"broker {leader.node_id} is down" in status


def test_transactions_lose_nothing_under_chaos(cluster):
    with verifying(cluster, "--transactions") as (_, result):
        chaos = blumfeld("chaos", "--dir", str(cluster.local.directory), "--duration=7s", "--interval=2s", "--seed=1")
    assert "node" in chaos.stdout.splitlines()[1]
    assert {faults.state_of(node) for node in cluster.local.nodes} == {faults.ProcessState.RUNNING}
    assert (result["code"], result["lost"], result["duplicated"], result["violations"]) == (130, 0, 0, {}), result
    assert result["acknowledged"] > 0
    assert result["aborted"] > 0


def test_chaos_that_is_interrupted_undoes_its_fault_and_does_not_report_success(cluster):
    command = [*BLUMFELD, "chaos", "--dir", str(cluster.local.directory), "--fault=pause", "--interval=2s", "--seed=1"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        assert any("paused" in line for line in process.stdout)
        process.terminate()
        assert process.stdout.read().endswith("all nodes are running\n")
    assert process.returncode == 130


def test_chaos_names_a_node_that_has_ended_by_itself(cluster):
    command = [*BLUMFELD, "chaos", "--dir", str(cluster.local.directory), "--fault=pause", "--interval=1d", "--seed=1"]
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    with subprocess.Popen([*command, "--duration=1h"], **pipes, text=True) as process:
        assert process.stdout.readline() == "seed 1\n"
        cluster.kill(3)
        process.terminate()
        printed = process.stdout.read()
    cluster.start(3)
    assert (process.returncode, "node 3 is stopped" in printed, "all nodes" in printed) == (1, True, False)
