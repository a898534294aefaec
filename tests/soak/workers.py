"""Two processes that share a topic with `Consumer.run`, and a librdkafka producer that keeps them busy."""

import subprocess
import sys
import threading
import time

from confluent_kafka import Producer

from blumfeld.sync import Admin
from tests.e2e.client import worker_programs
from tests.e2e.harness import read_all, wait_for
from tests.soak.ledger import key_of, reconcile, value_of

_TOPIC = "jobs"
_RECORDS_PER_S = 100
#: Records that the workers have not handled within the retention count as lost.
_CONFIGS = {"remote.storage.enable": "true", "segment.ms": "10000", "retention.ms": "100000"}
_TIMEOUT_S = 120


class Workers:
    """The workers run from the start, and are never restarted."""

    def __init__(self, cluster):
        self._bootstrap = cluster.bootstrap
        self._handled = cluster.local.directory / "handled"
        self._handled.touch()
        cluster.create_topic(_TOPIC, partitions=6, **_CONFIGS)
        cluster.create_topic(f"{_TOPIC}.dead")
        #: The process of each worker, by its name.
        self.processes = {f"worker-{kind}": self._start(kind) for kind in ("asyncio", "threads")}
        self._sent = self._acknowledged = 0
        self._stop = threading.Event()
        self._producing = threading.Thread(target=self._produce)
        self._producing.start()

    def finish(self):
        """Stop writing, wait until the workers have committed all records, and return the ledger."""
        self._stop.set()
        self._producing.join()
        assert self._acknowledged == self._sent, f"{self._acknowledged} of {self._sent} records were acknowledged"
        with Admin(bootstrap_servers=self._bootstrap) as admin:

            def is_committed():
                return sum(each.offset for each in admin.list_group_offsets(_TOPIC).values()) == self._sent or None

            wait_for(is_committed, f"commit of all {self._sent} records", _TIMEOUT_S)
            members = admin.describe_groups([_TOPIC])[_TOPIC].members
            assert sum(bool(each.assignment) for each in members) == len(self.processes), f"only {members} still work"
        for name, process in self.processes.items():
            process.terminate()
            assert process.wait(_TIMEOUT_S) == 0, f"{name} has failed"
        dead_letters = [value for _, value in read_all(self._bootstrap, f"{_TOPIC}.dead", 1)[0]]
        return reconcile(self._sent, self._handled.read_bytes().split(), dead_letters)

    def close(self):
        for process in self.processes.values():
            process.kill()
            process.wait()
        self._stop.set()
        self._producing.join()

    def _start(self, kind):
        arguments = (kind, self._bootstrap, _TOPIC, "consumer", self._handled)
        # The workers log the tracebacks of their handlers, so their output is no `.log` file.
        with self._handled.with_name(f"worker-{kind}.txt").open("wb") as output:
            return subprocess.Popen([sys.executable, "-P", worker_programs.__file__, *arguments], stderr=output)

    def _produce(self):
        def on_delivery(error, _):
            self._acknowledged += error is None

        producer = Producer({"bootstrap.servers": self._bootstrap, "enable.idempotence": True, "log_level": 2})
        started_s = time.monotonic()
        while not self._stop.wait(0.1):
            while self._sent < (time.monotonic() - started_s) * _RECORDS_PER_S:
                producer.produce(_TOPIC, value_of(self._sent), key_of(self._sent), on_delivery=on_delivery)
                self._sent += 1
            producer.poll(0)
        producer.flush(_TIMEOUT_S)
