"""The failures of the soak. The data of each node is on a disk of its own, which can lose power."""

import signal
import time
from contextlib import ExitStack, contextmanager

from testkit.local.cluster import signal_node, wait_until_down
from tests.chaos.disks import Disk
from tests.e2e.harness import blumfeld

#: How long a node stays down. The workers go on meanwhile, and the rounds wait.
_DOWN_S = 10
#: The image is a sparse file. A node warns of a disk with less than 5 GiB free.
_DISK_MIB = 16 * 1024


@contextmanager
def own_disks(local):
    """Mount a new file system on the data directory of each node, and yield the disks by node id."""
    with ExitStack() as undo:
        disks = {}
        for node in local.nodes:
            disk = disks[node.node_id] = Disk(node.directory / "disk.img", node.directory / "data", _DISK_MIB)
            disk.make()
            undo.callback(disk.unmount)
        yield disks


class Failures:
    """Each method returns once the cluster is healthy again."""

    def __init__(self, cluster, disks):
        self._cluster = cluster
        self._disks = disks

    def kill(self, *node_ids):
        self._end(node_ids)
        self._restart(node_ids)

    def cut_power(self, *node_ids):
        """Also discard all that the nodes have not synced."""
        self._end(node_ids)
        disks = [self._disks[node_id] for node_id in node_ids]
        for disk in disks:
            disk.cut_power()
        for disk in disks:
            disk.unmount()
            disk.mount()
        self._restart(node_ids)

    def _end(self, node_ids):
        nodes = [self._cluster.node(node_id) for node_id in node_ids]
        for node in nodes:
            signal_node(node, signal.SIGKILL, whole_group=True)
        assert all(wait_until_down(node, 10) for node in nodes)

    def _restart(self, node_ids):
        time.sleep(_DOWN_S)
        self._cluster.start(*node_ids)
        blumfeld("cluster", "status", "--wait", "--timeout=80s", "--dir", str(self._cluster.local.directory))
