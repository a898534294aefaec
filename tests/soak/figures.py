"""Measures the processes, the files and the metrics of a local cluster."""

import json
import os
import time

import psutil

from node.runtime import node_lock
from tests.e2e.harness import wait_for
from tests.soak.census import census
from tests.soak.rounds import http
from tests.soak.verdict import DESCRIPTORS, FILES, PROCESSOR, SERIES, THREADS

_SERVERS = ("console", "registry", "rest-proxy", "fault-proxy")


class Figures:
    """Create this once every server has had a request. A process that ends later makes `take` raise."""

    def __init__(self, local, other_pids):
        self._local = local
        self._processes = {}
        self._processor_ms = {}
        self._restarted = set()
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
        if name in self._processes:
            self._restarted.add(name)
        self._processes[name], self._processor_ms[name] = process, _processor_ms(process)

    def take(self):
        """Return a sample for the verdict. Its processor times are those since the last one."""
        sample, loop_ms = {}, _fixed_loop_ms()
        for node in self._local.nodes:
            sample[node.directory.name, FILES] = _count_files(node.directory)
            for page in ("metrics", "metrics/cluster"):
                lines = http("GET", f"http://{node.config().metrics_bind}/{page}").splitlines()
                sample[f"{node.directory.name}/{page}", SERIES] = sum(not line.startswith(b"#") for line in lines)
        sample["store", FILES] = _count_files(self._local.directory / "store")
        for name, process in self._processes.items():
            assert process.status() != psutil.STATUS_ZOMBIE, f"{name} has ended"
            processor_ms = _processor_ms(process)
            sample[name, PROCESSOR] = (processor_ms - self._processor_ms[name]) / loop_ms
            self._processor_ms[name] = processor_ms
            sample[name, DESCRIPTORS] = process.num_fds()
            sample[name, THREADS] = process.num_threads()
        return sample

    def count_containers(self):
        """Return the length of each container. The next sample leaves out the CPU time for this.

        A process that was restarted is left out, because its containers are still filling up again.
        """
        lengths = {}
        for name in self._processes.keys() - self._restarted:
            process = self._processes[name]
            file = self._local.directory / f"census-{process.pid}.json"
            process.send_signal(census.SIGNAL)
            wait_for(lambda file=file: file.exists() or None, f"the census of {name}", 60)
            lengths |= {f"{name} {holder}": length for holder, length in json.loads(file.read_text()).items()}
            file.unlink()
        self._processor_ms = {name: _processor_ms(process) for name, process in self._processes.items()}
        return lengths


def _fixed_loop_ms():
    """The speed of a shared machine drifts by more than the growth that we look for."""
    started_s = time.thread_time()
    for _ in range(100):
        sorted(str(number) for number in range(1000))
    return 1000 * (time.thread_time() - started_s)


def _processor_ms(process):
    return 1000 * sum(process.cpu_times()[:2])


def _count_files(directory):
    return sum(len(files) + len(directories) for _, directories, files in os.walk(directory))
