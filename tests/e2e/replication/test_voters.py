"""Controllers are added and removed under load, with real processes that are killed meanwhile."""

import subprocess
import time

import pytest

from blumfeld.sync import Admin
from testkit.local.cluster import load
from testkit.local.free_ports import free_ports
from tests.e2e.commands.consoles import Console
from tests.e2e.harness import BLUMFELD, Cluster, Load, blumfeld, read_all, running_cluster, wait_for
from tests.e2e.replication.served_nodes import served_nodes

pytestmark = pytest.mark.release


def quorum_of(bootstrap):
    with Admin(bootstrap_servers=bootstrap) as admin:
        quorum = admin.describe_quorum()
    return [each.node_id for each in quorum.voters], [each.node_id for each in quorum.observers if each.endpoint]


def with_a_kill(directory, victim, delay_s, *arguments):
    """Run a command while `victim` is killed and started again. An interrupted command is run once more."""
    arguments = (*arguments, "--dir", str(directory))
    cluster = Cluster(load(directory))
    with subprocess.Popen([*BLUMFELD, *arguments], stdout=subprocess.DEVNULL) as command:
        time.sleep(delay_s)  # places the kill within the command; the result must hold wherever it lands
        cluster.kill(victim)
        time.sleep(0.3)
        cluster.start(victim)
        if command.wait(90):
            blumfeld(*arguments)
    blumfeld("cluster", "status", "--wait", "--timeout", "60s", "--dir", str(directory))


def test_one_node_grows_to_five_and_shrinks_to_three_with_a_kill_in_every_step(tmp_path):
    with running_cluster(tmp_path, nodes=1, port_count=5) as first:
        first.create_topic("orders", partitions=3, replicas=1)
        with Load(first.bootstrap, "orders", 3, per_second=100) as writes:
            for node_id, delay_s in ((2, 0.5), (3, 1.0), (4, 1.5), (5, 2.0)):
                with_a_kill(tmp_path, node_id - 1, delay_s, "node", "add", str(node_id))
                if node_id == 3:
                    blumfeld("topic", "alter", "orders", "--replicas", "3", "--dir", str(tmp_path))
                    blumfeld("topic", "alter", "orders", "--set", "min.insync.replicas=2", "--dir", str(tmp_path))
            assert quorum_of(first.bootstrap) == ([1, 2, 3, 4, 5], [])
            with_a_kill(tmp_path, 3, 0.8, "node", "remove", "1")
            with_a_kill(tmp_path, 4, 1.5, "node", "remove", "2")
            cluster = Cluster(load(tmp_path))
            cluster.kill(3)
            before = len(writes.times)
            wait_for(lambda: len(writes.times) > before + 30 or None, "writes to the two nodes that were added last")
        assert quorum_of(cluster.bootstrap) == ([3, 4, 5], [])
        assert not writes.failed
        writes.check_stored(read_all(cluster.bootstrap, "orders", 3))
    assert not any("Traceback" in file.read_text() for file in tmp_path.glob("node-*/node.log"))


def test_no_node_is_created_without_a_majority(tmp_path):
    with running_cluster(tmp_path, port_count=4) as cluster:
        cluster.kill(2)
        cluster.kill(3)
        refused = blumfeld("node", "add", "--dir", str(tmp_path), check=False)
    assert (refused.returncode, (tmp_path / "node-4").exists()) == (1, False)
    assert "node 1 is running, node 2 is stopped, node 3 is stopped" in refused.stderr


def test_controllers_start_from_bootstrap_servers_and_a_broker_follows_while_all_of_them_are_replaced(tmp_path):
    with served_nodes(tmp_path) as nodes:
        servers, joins = nodes.bootstrap_servers(1, 2, 3), "controller.quorum.auto.join.enable=true"
        for node_id in (1, 2, 3):
            nodes.start(node_id, "controller", servers, joins)
        nodes.start(6, "broker", nodes.bootstrap_servers(1))
        broker = ("-b", nodes.client_address(6))
        nodes.wait_for_quorum(6, [1, 2, 3])
        blumfeld("topic", "create", "before", *broker)

        nodes.kill(1)
        refused = blumfeld("quorum", "remove", "2", *broker, check=False)
        assert refused.stderr.endswith("start or remove 1 first\n")
        nodes.start(4, "controller", servers)
        assert "4 voters, of which 3 must run" in blumfeld("quorum", "add", "4", *broker).stdout
        for node_id in (1, 2, 3):
            blumfeld("quorum", "remove", str(node_id), *broker)
        time.sleep(1.5)  # long enough for auto-join to undo the removals, which it must not
        nodes.wait_for_quorum(6, [4], observers=[2, 3])
        assert "controller 2 is not a voter" in blumfeld("cluster", "status", *broker).stdout

        for node_id in (2, 3, 4):
            nodes.kill(node_id)
        nodes.start(4, "controller", servers)
        blumfeld("topic", "create", "after", *broker)
        assert "before" in blumfeld("topic", "list", *broker).stdout


def test_voters_that_all_have_new_addresses_find_each_other_through_the_bootstrap_servers(tmp_path):
    with served_nodes(tmp_path) as nodes:
        for _ in range(2):
            for node_id, roles in ((1, "broker,controller"), (2, "controller")):
                nodes.start(node_id, roles, nodes.bootstrap_servers(1, 2), "controller.quorum.auto.join.enable=true")
            nodes.wait_for_quorum(1, [1, 2])
            port = free_ports(6) - 1
            for node_id in (1, 2):
                nodes.kill(node_id)
            nodes.port = port


def test_a_voter_with_a_new_address_rejoins_nodes_that_still_list_the_old_one(tmp_path):
    with served_nodes(tmp_path) as nodes:
        for node_id, roles in ((1, "controller"), (2, "controller"), (6, "broker")):
            nodes.start(node_id, roles, nodes.voters(1, 2))
        nodes.wait_for_quorum(6, [1, 2])
        nodes.kill(2)
        moved = nodes.controller_address(5)
        nodes.start(2, "controller", f"{nodes.voters(1)},2@{moved}", f"listeners=CONTROLLER://{moved}")
        broker = ("-b", nodes.client_address(6), "--timeout", "30s")
        blumfeld("topic", "create", "needs-both", *broker)
        blumfeld("quorum", "remove", "1", *broker)
        nodes.kill(1)
        blumfeld("topic", "create", "needs-the-new-address", *broker)


def test_extending_the_list_of_a_single_node_creates_no_second_cluster(tmp_path):
    with served_nodes(tmp_path) as nodes:
        both = "broker,controller"
        nodes.start(1, both, nodes.voters(1))
        nodes.wait_for_quorum(1, [1])
        blumfeld("topic", "create", "kept", "-b", nodes.client_address(1))
        nodes.kill(1)
        for node_id in (2, 3):
            nodes.start(node_id, both, nodes.voters(1, 2, 3))
        wait_for(lambda: "a new cluster starts only with controller 1" in nodes.log(2) or None, "the reason to wait")
        nodes.start(1, both, nodes.voters(1, 2, 3))
        nodes.wait_for_quorum(2, [1], observers=[2, 3])
        for node_id in (2, 3):
            blumfeld("quorum", "add", str(node_id), "-b", nodes.client_address(2))
        nodes.kill(1)
        nodes.wait_for_quorum(3, [1, 2, 3])
        assert "kept" in blumfeld("topic", "list", "-b", nodes.client_address(3)).stdout


def test_a_foreground_up_and_its_console_follow_when_its_only_node_is_replaced(tmp_path):
    options = ("--secure", "-n", "1", "--port", str(free_ports(2)), "--console-port=0")
    directory = ("--dir", str(tmp_path))
    with subprocess.Popen([*BLUMFELD, "up", *options, *directory], stdout=subprocess.PIPE, text=True) as up:
        try:
            console = Console(next(line for line in up.stdout if line.startswith("console:")))

            def wait_for_nodes(*expected):
                def is_shown():
                    nodes = console.get("overview")["nodes"]
                    found = tuple((each["id"], each.get("broker"), each.get("controller")) for each in nodes)
                    return found == expected or None

                wait_for(is_shown, f"the nodes {expected}")

            wait_for_nodes((1, "in service", "active"))
            blumfeld("node", "add", *directory)
            blumfeld("quorum", "remove", "2", *directory)
            wait_for_nodes((1, "in service", "active"), (2, "in service", "observing"))
            assert "controller 2 is not a voter" in blumfeld("doctor", *directory).stdout
            blumfeld("node", "add", "2", *directory)
            blumfeld("node", "remove", "1", *directory)
            wait_for_nodes((2, "in service", "active"))
            servers = load(tmp_path).bootstrap_servers
            wait_for(lambda: console.get("status")["bootstrap_servers"] == servers or None, "the new bootstrap servers")
            up.terminate()
            assert "node 1 was stopped by `blumfeld node remove`" in up.stdout.read()
            assert load(tmp_path).node(2).pid is None
        finally:
            up.terminate()
            blumfeld("down", *directory)
