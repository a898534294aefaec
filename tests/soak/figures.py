"""Measures the processes, the files and the metrics of a local cluster."""

import os

import psutil

from node.runtime import node_lock
from tests.soak.rounds import http
from tests.soak.verdict import DESCRIPTORS, FILES, MEMORY, PROCESSOR, SERIES, THREADS

_SERVERS = ("console", "registry", "rest-proxy", "fault-proxy")


class Figures:
    """Create this once every server has had a request. A process that ends later makes `take` raise."""

    def __init__(self, local, other_pids):
        self._local = local
        self._processes = {}
        self._processor_ms = {}
        for node in local.nodes:
            self.follow(node)
        for name in _SERVERS:
            (server,) = psutil.Process(node_lock.owner(local.directory / name)).children()
            self._add(name, server)
        for name, pid in other_pids.items():
            self._add(name, psutil.Process(pid))

    def follow(self, node):
        """Measure the present processes of a node, instead of those before its restart."""
        self._add(node.directory.name, supervisor := psutil.Process(node.pid))
        for child in supervisor.children():
            self._add(child.name(), child)

    def _add(self, name, process):
        self._processes[name], self._processor_ms[name] = process, _processor_ms(process)

    def take(self):
        """Return a sample for the verdict. Its processor times are those since the last one."""
        sample = {}
        for node in self._local.nodes:
            sample[node.directory.name, FILES] = _count_files(node.directory)
            for page in ("metrics", "metrics/cluster"):
                lines = http("GET", f"http://{node.config().metrics_bind}/{page}").splitlines()
                sample[f"{node.directory.name}/{page}", SERIES] = sum(not line.startswith(b"#") for line in lines)
        sample["store", FILES] = _count_files(self._local.directory / "store")
        for name, process in self._processes.items():
            assert process.status() != psutil.STATUS_ZOMBIE, f"{name} has ended"
            processor_ms = _processor_ms(process)
            sample[name, PROCESSOR], self._processor_ms[name] = processor_ms - self._processor_ms[name], processor_ms
            # The kernel drops unused pages of libraries at any time, which would hide a leak of the same size.
            memory = process.memory_info()
            sample[name, MEMORY] = (memory.rss - memory.shared) / 1e6
            sample[name, DESCRIPTORS] = process.num_fds()
            sample[name, THREADS] = process.num_threads()
        return sample


def _processor_ms(process):
    return 1000 * sum(process.cpu_times()[:2])


def _count_files(directory):
    return sum(len(files) + len(directories) for _, directories, files in os.walk(directory))
