"""Nodes of `blumfeld serve` that a test adds to a quorum and removes from it."""

import json
import os
import signal
import subprocess
from contextlib import contextmanager, suppress

from testkit.local.free_ports import free_ports
from tests.e2e.harness import BLUMFELD, blumfeld, wait_for


class Nodes:
    """Nodes that are started with `blumfeld serve`. Node n has the n-th client port and the n-th controller port."""

    def __init__(self, directory):
        self.directory = directory
        self.port = free_ports(6) - 1
        self.processes = {}

    def client_address(self, node_id):
        return f"127.0.0.1:{self.port + node_id}"

    def controller_address(self, node_id):
        return f"127.0.0.1:{self.port + 100 + node_id}"

    def start(self, node_id, roles, *settings, environment=None):
        listeners = {
            "broker": f"PLAINTEXT://{self.client_address(node_id)}",
            "controller": f"CONTROLLER://{self.controller_address(node_id)}",
        }
        file = self.directory / f"{node_id}.properties"
        lines = (
            f"node.id={node_id}",
            f"process.roles={roles}",
            f"log.dirs={self.directory}/{node_id}",
            "controller.listener.names=CONTROLLER",
            "listeners=" + ",".join(listeners[role] for role in roles.split(",")),
            *settings,
        )
        file.write_text("\n".join(lines))
        with (self.directory / f"{node_id}.log").open("ab") as log:
            command = [*BLUMFELD, "serve", "--no-environment", str(file)]
            self.processes[node_id] = subprocess.Popen(
                command, stdout=log, stderr=log, start_new_session=True, env=environment
            )

    def stop(self, node_id):
        process = self.processes.pop(node_id)
        process.terminate()
        assert process.wait(60) == 0

    def kill(self, node_id):
        process = self.processes.pop(node_id)
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()

    def log(self, node_id):
        return (self.directory / f"{node_id}.log").read_text()

    def bootstrap_servers(self, *node_ids):
        return "controller.quorum.bootstrap.servers=" + ",".join(map(self.controller_address, node_ids))

    def voters(self, *node_ids):
        return "controller.quorum.voters=" + ",".join(f"{each}@{self.controller_address(each)}" for each in node_ids)

    def wait_for_quorum(self, broker_id, voters, observers=()):
        def is_reached():
            done = blumfeld("quorum", "status", "--format", "json", "-b", self.client_address(broker_id), check=False)
            found = json.loads(done.stdout or "{}")
            ids = [
                [each["id"] for each in found.get(group, ()) if each["address"]] for group in ("voters", "observers")
            ]
            return ids == [list(voters), list(observers)] or None

        wait_for(is_reached, f"voters {voters} and observers {observers}", 60)


@contextmanager
def served_nodes(directory):
    nodes = Nodes(directory)
    try:
        yield nodes
        assert not any("Traceback" in file.read_text() for file in directory.glob("*.log"))
    finally:
        for node_id in list(nodes.processes):
            nodes.kill(node_id)
