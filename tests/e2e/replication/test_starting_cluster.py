"""A new cluster holds back topics while more brokers may be starting."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.e2e.harness import blumfeld
from tests.e2e.replication.served_nodes import served_nodes

pytestmark = pytest.mark.release


def test_commands_outlast_the_wait_for_brokers_that_never_come(tmp_path):
    (declared := tmp_path / "blumfeld.yaml").write_text("topics:\n  applied: {}\n")
    (lines := tmp_path / "lines.txt").write_text("a\n")
    commands = [
        ("topic", "create", "created"),
        ("apply", str(declared)),
        ("produce", "produced", "--create-topic", "--file", str(lines)),
    ]
    with served_nodes(tmp_path) as nodes:
        for node_id, role in {1: "controller", 2: "controller", 3: "controller", 4: "broker"}.items():
            nodes.start(node_id, role, nodes.voters(1, 2, 3))
        nodes.wait_for_quorum(4, [1, 2, 3])
        broker = ("-b", nodes.client_address(4))
        with ThreadPoolExecutor(len(commands)) as pool:
            done = list(pool.map(lambda command: blumfeld(*command, *broker, check=False), commands))
        assert [each.stderr for each in done if each.returncode] == []
        assert {"applied", "created", "produced"} <= set(blumfeld("topic", "list", *broker).stdout.split())
