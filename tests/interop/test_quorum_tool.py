"""Kafka's kafka-metadata-quorum.sh adds and removes a controller."""

import re

import pytest

from tests.e2e.harness import wait_for
from tests.e2e.replication.served_nodes import served_nodes
from tests.interop.clients import CLIENTS
from tests.interop.programs import ProgramFailed, run_main
from tests.interop.runs import need

pytestmark = pytest.mark.release


QUORUM = "org.apache.kafka.tools.MetadataQuorumCommand"


def test_a_controller_is_added_and_removed(tmp_path):
    need(CLIENTS["console"].missing())
    with served_nodes(tmp_path) as nodes:
        nodes.start(1, "broker,controller")
        nodes.start(2, "controller", nodes.bootstrap_servers(1))
        nodes.wait_for_quorum(1, [1], observers=[2])
        # An observer is listed before it has the cluster id, which the tool reads from this file.
        wait_for(lambda: (tmp_path / "2/meta.properties").exists() or None, "the meta.properties of controller 2")

        def tool(*arguments):
            return run_main(QUORUM, "--bootstrap-server", nodes.client_address(1), *arguments).decode()

        add = ("--command-config", str(tmp_path / "2.properties"), "add-controller")
        assert "Added controller 2" in tool(*add)
        with pytest.raises(ProgramFailed, match="DuplicateVoterException"):
            tool(*add)
        directory_id = re.search(r"^2\s+(\S+).*Follower", tool("describe", "--replication"), re.MULTILINE)[1]
        tool("remove-controller", "--controller-id", "2", "--controller-directory-id", directory_id)
        nodes.wait_for_quorum(1, [1], observers=[2])
