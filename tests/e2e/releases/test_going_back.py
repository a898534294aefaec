"""A cluster with every kind of state upgrades from the last release, and goes back, node by node under load.

Each release writes state with its own commands. After the nodes have changed their release, every command must give
the answers that it gave before. Protobuf records of both numberings keep their type after the way back, and after a
second upgrade. Clusters that this release has created go back too.
"""

import asyncio
import json
import random
import re
import shlex
import shutil
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from urllib.parse import urlsplit

import pytest

from blumfeld.sync import Consumer, Producer, ShareConsumer
from client.schemas.records.wire import id_prefix, write_path
from cluster.wire.messages.streams_groups import StreamsGroupHeartbeatRequest, Subtopology, Topology
from testkit.local.cluster import HOST
from testkit.local.cluster import load as load_cluster
from testkit.local.free_ports import free_ports
from testkit.local.registry_process import stop_registry
from tests.e2e.coordinators.group_client import SocketGroupClient
from tests.e2e.copies import answers as copies
from tests.e2e.copies.mirroring import following
from tests.e2e.harness import Cluster, Load, blumfeld, check_logs, running_cluster, wait_for
from tests.e2e.registry.registry_calls import id_for
from tests.releases import LAST_RELEASE, OLD_CODE_MARK, extract
from tests.unit.node.registry.protobuf_files import PYTHON, SOURCE
from tools.mirror.ledger import LEDGER_TOPIC, Kind

pytestmark = pytest.mark.release


SETTINGS = copies.SETTINGS | {
    "blumfeld.remote.upload.max.lag.ms": "2000",
    "blumfeld.remote.copied.topics": "users",
    "group.initial.rebalance.delay.ms": "0",
    # The step before a rollback in docs/upgrading.md.
    "log.retention.hours": "-1",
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
#: The default of this row of `group config` differs between the releases.
CHANGED_GROUP_DEFAULT = "errors.deadletterqueue.copy.record.enable"
#: A Box.Lid as JSON. No other message of its file has this field.
LID = {"lid": "red"}


class Lab(copies.Lab):
    """Nodes and `run` use the release on PYTHONPATH, or else this checkout. `ask` always uses this checkout."""

    #: Only this release flushes by default, and `guarantee` says so.
    uncompared = copies.Lab.uncompared | {"leader", "isr", "coordinator", "flush", "guarantee"}

    def run(self, line):
        words = shlex.split(line.replace("{schema}", str(self.schema)))
        words += ["--timeout=80s"] if words[0] in ("schema", "cluster") else []
        return blumfeld(*words, "--dir", str(self.cluster.local.directory)).stdout

    def answers(self):
        found = {line: answer for line, answer in super().answers().items() if not line.startswith(UNCOMPARED)}
        code, rows = found["group config unborn"]
        found["group config unborn"] = code, [each for each in rows if not each.startswith(CHANGED_GROUP_DEFAULT)]
        return {line: answer for line, answer in found.items() if not line.startswith("flush.messages of")}

    def send(self, topic, value):
        with Producer(bootstrap_servers=self.cluster.bootstrap) as producer:
            producer.send_and_wait(topic, value)

    def wait_for_text(self, line, text):
        wait_for(lambda: time.sleep(0.3) or text in self.ask(line)[1] or None, f"{text!r} from {line}", 90)

    def wait_for_point(self):
        now_ms = time.time() * 1000
        wait_for(lambda: time.sleep(0.3) or asyncio.run(copies.point_ms(self.store)) > now_ms or None, "point", 120)

    def starts(self, node_id):
        """Return for each start of the node whether it ran this checkout."""
        log = self.cluster.node(node_id).log_file.read_text()
        return [OLD_CODE_MARK not in each for each in re.findall(r"serving: blumfeld .*", log)]

    def restart_node(self, node_id):
        self.run(f"node stop {node_id}")
        self.cluster.start(node_id)

    def restart_all(self, load):
        for node_id in (1, 2, 3):
            self.restart_node(node_id)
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


@pytest.fixture(scope="module")
def last_release(tmp_path_factory):
    with pytest.MonkeyPatch.context() as patch:
        patch.delenv("PYTHONDONTWRITEBYTECODE", raising=False)
        sources = extract(LAST_RELEASE, tmp_path_factory.mktemp("release"))
        # Both releases may have the same version, and the nodes that `up` forks print nothing on import.
        serving = sources / "node/runtime/serving.py"
        serving.write_text(serving.read_text().replace('"blumfeld %s, %s"', f'"blumfeld %s, %s: {OLD_CODE_MARK}"'))
        with (sources / "node/registry/server.py").open("a") as source:
            source.write(f"print({OLD_CODE_MARK!r}, flush=True)\n")
        yield str(sources)


def own_registry_port():
    """Another test could take one of the default ports while the registry restarts."""
    return f"--registry-port={free_ports(1)}"


@contextmanager
def one_node(directory, *options):
    """The clusters below one parent directory share a store."""
    (store := directory.parent / "store").mkdir(exist_ok=True)
    settings = SETTINGS | {"blumfeld.remote.storage.url": store.as_uri()}
    if "--secure" in options:
        del settings["super.users"], settings["authorizer.class.name"]
    options += ("--no-console", "--no-rest-proxy", *(f"--set={key}={value}" for key, value in settings.items()))
    blumfeld("up", "-n1", f"--dir={directory}", f"--port={free_ports(1)}", "--detach", *options)
    try:
        yield Lab(Cluster(load_cluster(directory)), store)
    finally:
        blumfeld("down", f"--dir={directory}")
    check_logs(directory)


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


def write_both_numberings(lab):
    """Write a Box.Lid, which follows a map, under the id of each numbering. Return the ids by writer."""
    url = lab.cluster.local.schema_registry_url
    ids = {writer: id_for(writer, url, "boxes-value", "/versions") for writer in (SOURCE, PYTHON)}
    assert ids[PYTHON] != ids[SOURCE]
    for writer, index in (SOURCE, 0), (PYTHON, 1):
        lab.send("boxes", id_prefix(ids[writer]) + write_path((0, index)) + b"\x0a\x03red")
    return ids


def read_boxes(lab):
    return [json.loads(line) for line in lab.run("consume boxes --until end --decode").splitlines()]


def test_every_kind_of_state_survives_the_upgrade_and_the_way_back(tmp_path, monkeypatch, last_release):
    (store := tmp_path / "store").mkdir()
    monkeypatch.setenv("PYTHONPATH", last_release)
    settings = SETTINGS | {"blumfeld.remote.storage.url": store.as_uri()}
    with running_cluster(tmp_path / "lab", own_registry_port(), settings=settings) as cluster:
        lab = Lab(cluster, store)
        copies.create_topics_and_rights(lab, random.Random(0))
        copies.reject_a_job(lab)
        lab.run("topic alter orders --set local.retention.ms=1000")
        with load_with_readers(lab) as load:
            with state_that_must_survive(lab, "before"):
                monkeypatch.delenv("PYTHONPATH")
                lab.restart_all(load)
            lab.run("topic create boxes -p 1")
            ids = write_both_numberings(lab)
            with state_that_must_survive(lab, "upgraded"):
                monkeypatch.setenv("PYTHONPATH", last_release)
                lab.restart_all(load)
            write_state(lab, random.Random(0), "after")
            assert OLD_CODE_MARK in cluster.local.server_log_file("registry").read_text()
            assert read_boxes(lab) == 2 * [LID], "the last release serves both ids"
            monkeypatch.delenv("PYTHONPATH")
            lab.restart_all(load)
        assert write_both_numberings(lab) == ids
        assert read_boxes(lab) == 4 * [LID]
        assert lab.run("consume open --until end --committed").split() == ["before", "upgraded"]
        wait_for(lambda: blumfeld("store", store.as_uri(), check=False).returncode == 0 or None, "a whole store", 90)
    assert [lab.starts(node_id) for node_id in (1, 2, 3)] == [[False, True, False, True]] * 3


def test_a_new_cluster_goes_back_node_by_node(tmp_path, monkeypatch, last_release):
    with running_cluster(tmp_path / "lab", own_registry_port(), settings=copies.SETTINGS) as cluster:
        lab = Lab(cluster, tmp_path / "store")
        with load_with_readers(lab) as load:
            monkeypatch.setenv("PYTHONPATH", last_release)
            lab.restart_all(load)
    assert [lab.starts(node_id) for node_id in (1, 2, 3)] == [[True, False]] * 3


def test_a_new_secure_cluster_goes_back_with_its_passwords_and_rights(tmp_path, monkeypatch, last_release):
    def login(user, password):
        return f"-X sasl.username={user} -X sasl.password={password}"

    with one_node(tmp_path / "lab", "--secure", "--no-registry") as lab:
        for line in (
            "topic create orders -p 1",
            "topic create secrets -p 1",
            "user create alice --password alicealice",
            "user create bob --password bobbobbob",
            "user delete bob",
            "acl add --allow-principal alice --consumer --topic orders --group billing",
        ):
            lab.run(line)
        with Producer(json.loads((tmp_path / "lab/client.json").read_text())) as producer:
            producer.send_and_wait("orders", "one")
        monkeypatch.setenv("PYTHONPATH", last_release)
        lab.restart_node(1)
        alice = login("alice", "alicealice")
        assert lab.run(f"consume orders --group billing --from beginning -n 1 {alice}") == "one\n"
        assert "TOPIC_AUTHORIZATION_FAILED" in lab.ask(f"consume secrets --until end {alice}")[2]
        for refused in login("alice", "wrong"), login("bob", "bobbobbob"):
            assert "AUTHENTICATION_FAILED" in lab.ask(f"consume orders --until end {refused}")[2]
    assert lab.starts(1) == [True, False]


def test_a_cluster_goes_back_after_it_has_given_up_another_history(tmp_path, monkeypatch, last_release):
    def upload(value):
        for topic in ("orders", "users"):
            lab.send(topic, value)
        lab.wait_for_point()

    disk, snapshot = tmp_path / "lab/node-1", tmp_path / "snapshot"
    with one_node(tmp_path / "lab", "--no-registry") as lab:
        lab.run("topic create orders -p 1 --config remote.storage.enable=true")
        lab.run("topic create users -p 1")
        upload("common")
        lab.run("node stop 1")
        shutil.copytree(disk, snapshot)
        lab.cluster.start(1)
        upload("given-up")
        lab.run("node stop 1")
        shutil.rmtree(disk)
        snapshot.rename(disk)
        lab.cluster.start(1)
        lab.wait_for_text("cluster status", "another history")
        lab.run("cluster give-up-history --yes")

        monkeypatch.setenv("PYTHONPATH", last_release)
        lab.restart_node(1)
        lab.run("cluster config --set log.cleaner.backoff.ms=14000")
        upload("back")
        lab.run("cluster status --wait")
        with one_node(tmp_path / "copy", "--no-registry") as copy:
            copy.run(f"restore {lab.store.as_uri()} --consistent --cluster={lab.cluster.local.cluster_id}")
            for topic in ("orders", "users"):
                assert copy.run(f"consume {topic} --until end").split() == ["common", "back"]
        # `wait_for_point` needs a store with only one cluster.
        for directory in lab.store.glob(f"{copy.cluster.local.cluster_id}.*"):
            shutil.rmtree(directory)

        monkeypatch.delenv("PYTHONPATH")
        lab.restart_node(1)
        upload("upgraded")
        lab.run("cluster status --wait")
    assert lab.starts(1) == [True, True, False, True]


def test_the_last_release_continues_and_switches_a_mirror(tmp_path, monkeypatch, last_release):
    with one_node(tmp_path / "source") as source, one_node(tmp_path / "copy") as copy:
        # The registries differ, so the mirror notes its search in the ledger.
        for name, lab in ("theirs", source), ("ours", copy):
            lab.schema.write_text(json.dumps({"type": "record", "name": name, "fields": []}))
            lab.run(f"schema register {name}-value {{schema}}")
        source.run("topic create orders -p 1")
        source.send("orders", "before")
        source.run("group seek billing --topic orders --to end")
        mirror = f"mirror --from {source.cluster.bootstrap} --topic orders"
        with following(*mirror.split(), "-b", copy.cluster.bootstrap):
            copy.wait_for_text(f"consume {LEDGER_TOPIC} --until end --json", Kind.SEARCHED)

        monkeypatch.setenv("PYTHONPATH", last_release)
        copy.restart_node(1)
        source.send("orders", "back")
        source.run("group seek billing --topic orders --to end")
        copy.run(f"{mirror} --switch")
        copy.send("orders", "switched")
        assert copy.run("consume orders --until end").split() == ["before", "back", "switched"]
        assert copy.run("consume orders --group billing --from beginning -n 1") == "switched\n"
    assert copy.starts(1) == [True, False]
