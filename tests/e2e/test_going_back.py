"""A cluster with every kind of state upgrades from the last release, and goes back, node by node under load.

Each release writes state with its own commands. After the nodes have changed their release, every command must give
the answers that it gave before.
"""

import json
import random
import re
import shlex
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from urllib.parse import urlsplit

from blumfeld.sync import Consumer, Producer, ShareConsumer
from client import VERSION
from cluster.wire.messages.streams_groups import StreamsGroupHeartbeatRequest, Subtopology, Topology
from testkit.local.cluster import HOST
from testkit.local.registry_process import stop_registry
from tests.e2e import test_copies as copies
from tests.e2e.group_client import SocketGroupClient
from tests.e2e.harness import Load, blumfeld, running_cluster, wait_for
from tests.releases import LAST_RELEASE, extract

SETTINGS = copies.SETTINGS | {
    "blumfeld.remote.upload.max.lag.ms": "2000",
    "blumfeld.remote.copied.topics": "users",
    "group.initial.rebalance.delay.ms": "0",
    # The Streams member sends a heartbeat only once for each release.
    "group.streams.session.timeout.ms": "900000",
    "group.streams.max.session.timeout.ms": "900000",
}
READERS = (
    *(f"--group {name} -X group.protocol={name} --from beginning" for name in ("classic", "consumer")),
    "--share queue",
)
START_REGISTRY = """
import pathlib, sys
from testkit.local import cluster, registry_process
registry_process.start_registry(cluster.load(pathlib.Path(sys.argv[1])), int(sys.argv[2]), detach=True)
"""
#: These answers change with the load and its readers, or name leaders.
UNCOMPARED = ("topic list", "group list", "topic elect", "topic give-up", "cluster balance", "cluster give-up")


class Lab(copies.Lab):
    """Nodes and `run` use the release on PYTHONPATH, or else this checkout. `answers` always uses this checkout."""

    uncompared = copies.Lab.uncompared | {"leader", "isr", "coordinator"}

    def run(self, line):
        words = shlex.split(line.replace("{schema}", str(self.schema)))
        words += ["--timeout=80s"] if words[0] in ("schema", "cluster") else []
        return blumfeld(*words, "--dir", str(self.cluster.local.directory)).stdout

    def answers(self):
        return {line: answer for line, answer in super().answers().items() if not line.startswith(UNCOMPARED)}

    def restart_all(self, load):
        for node_id in (1, 2, 3):
            self.run(f"node stop {node_id}")
            self.cluster.start(node_id)
            self.run("cluster status --wait")
            self.run("topic elect load")
            wanted = len(load.times) + 30
            wait_for(lambda wanted=wanted: len(load.times) > wanted or None, "writes")
        stop_registry(local := self.cluster.local)
        arguments = (local.directory, str(urlsplit(local.schema_registry_url).port))
        subprocess.run([sys.executable, "-P", "-c", START_REGISTRY, *arguments], check=True)
        self.run("schema list")

    def streams_heartbeat(self, group, epoch):
        """Return the next epoch of the group's only member."""
        request = StreamsGroupHeartbeatRequest(group_id=group, member_id="member", member_epoch=epoch)
        request.active_tasks, request.standby_tasks, request.warmup_tasks = [], [], []
        if epoch == 0:
            request.topology = Topology(subtopologies=[Subtopology(subtopology_id="0", source_topics=["orders"])])
            request.process_id, request.rebalance_timeout_ms = "process", 60_000
        response = SocketGroupClient((HOST, self.cluster.node(1).port), group).send(request, 0).answer()
        assert response.error_code == 0, response
        return response.member_epoch


@contextmanager
def load_with_readers(lab):
    """A static classic member, a member of the consumer protocol and a worker must each get every record."""

    def read(consumer, numbers):
        with consumer:
            consumer.subscribe("load")
            while is_reading:
                for record in consumer.poll(200):
                    numbers.add(int(record.value))
                    if isinstance(consumer, ShareConsumer):
                        record.accept()

    lab.run("topic create load -p 3")
    lab.run("group config queue --set share.auto.offset.reset=earliest")
    at, is_reading = {"bootstrap.servers": lab.cluster.bootstrap}, True
    earliest = at | {"auto.offset.reset": "earliest"}
    seen = {
        Consumer(earliest, group_id="static", group_protocol="classic", group_instance_id="one"): set(),
        Consumer(earliest, group_id="modern", group_protocol="consumer"): set(),
        ShareConsumer(at, group_id="queue"): set(),
    }
    with ThreadPoolExecutor() as pool:
        readers = [pool.submit(read, *each) for each in seen.items()]
        try:
            with Load(lab.cluster.bootstrap, "load", 3, per_second=20) as load:
                yield load
            load.check()
            wait_for(lambda: all(len(it) == len(load.sent) for it in seen.values()) or None, "end of the reads", 90)
        finally:
            is_reading = False
            for reader in readers:
                reader.result()


def write_state(lab, rng, name):
    copies.write_records(lab, rng)
    copies.write_dead_letters(lab, 6)
    assert copies.sent(lab.run("replay dlq.jobs --error odd --send")) == 3, "the earlier replays are remembered"
    lab.schema.write_text(json.dumps({"type": "record", "name": name, "fields": []}))
    for line in (
        f"schema register {name}-value {{schema}}",
        "schema register gone-value {schema}",
        "schema delete gone-value",
        f"user create {name} --password {name}{name}",
        f"acl add --allow-principal {name} --producer --topic orders",
        "topic compact users",
        "topic clear emptied",
        f"group seek billing --topic orders:0,1 --to {rng.randint(4, 9)}",
        "group seek finished --topic users --to end",
        f"topic create {name} -p 1",
    ):
        lab.run(line)
    with Producer(bootstrap_servers=lab.cluster.bootstrap) as producer:
        producer.send(name, "deleted")
        producer.send("steps", name)
    for reader in READERS:
        assert lab.run(f"consume steps {reader} -n 1") == f"{name}\n", "the group goes on where it has stopped"
    lab.run(f"topic delete {name}")


@contextmanager
def state_that_must_survive(lab, name):
    write_state(lab, random.Random(name), name)
    epoch = lab.streams_heartbeat(name, 0)
    settings = {"bootstrap.servers": lab.cluster.bootstrap, "transaction.timeout.ms": 900_000}
    with Producer(settings, transactional_id=name) as producer, producer.transaction():
        producer.send("open", name).result()
        expected = lab.answers()
        assert all(
            it[0] == 0 for line, it in expected.items() if line.startswith(("consume", "schema show", "acl list"))
        )
        yield
        assert lab.answers() == expected
    assert lab.streams_heartbeat(name, epoch) >= epoch
    lab.run(f"salvage undo {name}")
    assert lab.run(f"consume {name}-restored --until end") == "deleted\n"


def test_every_kind_of_state_survives_the_upgrade_and_the_way_back(tmp_path, monkeypatch):
    last_release = str(extract(LAST_RELEASE, tmp_path / "release"))
    (store := tmp_path / "store").mkdir()
    monkeypatch.setenv("PYTHONPATH", last_release)
    monkeypatch.delenv("PYTHONDONTWRITEBYTECODE", raising=False)
    settings = SETTINGS | {"blumfeld.remote.storage.url": store.as_uri()}
    with running_cluster(tmp_path / "lab", settings=settings) as cluster:
        lab = Lab(cluster, store)
        copies.create_topics_and_rights(lab, random.Random(0))
        copies.reject_a_job(lab)
        lab.run("topic alter orders --set local.retention.ms=1000")
        with load_with_readers(lab) as load:
            with state_that_must_survive(lab, "before"):
                monkeypatch.delenv("PYTHONPATH")
                lab.restart_all(load)
            with state_that_must_survive(lab, "upgraded"):
                monkeypatch.setenv("PYTHONPATH", last_release)
                lab.restart_all(load)
            write_state(lab, random.Random(0), "after")
        assert lab.run("consume open --until end --committed").split() == ["before", "upgraded"]
        wait_for(lambda: blumfeld("store", store.as_uri(), check=False).returncode == 0 or None, "a whole store", 90)
    for node in cluster.local.nodes:
        versions = re.findall(r"serving: blumfeld (\S+),", node.log_file.read_text())
        assert [each == VERSION for each in versions] == [False, True, False]
