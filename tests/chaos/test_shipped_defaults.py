"""No shipped set-up deletes anything by itself, however long it has been off.

Each set-up runs with the settings that its files give a node. Only the addresses, the directory and the intervals of
the checks for expiry are those of the test.
"""

import os
import re
import shutil
import time
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest
import yaml

from blumfeld.sync import Admin, Consumer, Producer, ShareConsumer
from cli.container.inputs import Inputs, Mount
from cli.container.node_settings import derive_settings
from cluster.config.properties import render_properties
from cluster.ids import TopicPartition
from testkit.local.cluster import create
from testkit.local.free_ports import free_ports
from tests.chaos.disks import Disk
from tests.chaos.machine import NotAllowed
from tests.e2e.harness import Cluster, blumfeld, check_logs, wait_for

DEPLOY = Path(__file__).parents[2] / "deploy"
DAY_MS = 86_400_000
#: Makes the wall clock of a process 400 days fast.
LATER = """
import time
true_ns = time.time_ns
time.time_ns = lambda: true_ns() + 400 * 86400 * 10**9
time.time = lambda: time.time_ns() / 10**9
"""
FREQUENT_CHECKS = {"log.retention.check.interval.ms": "500", "offsets.retention.check.interval.ms": "500"}
PLACE = re.compile(r"node\.id|process\.roles|log\.dir|blumfeld\.cluster\.id|controller\.quorum\.voters|.*listener.*")


def of_container(variables, file):
    files = {"/etc/blumfeld/server.properties": (DEPLOY / file).read_bytes()}
    return derive_settings(Inputs(variables, files.get, {"/var/lib/blumfeld": Mount()}, "host")).node.values


def of_compose():
    variables = yaml.safe_load((DEPLOY / "docker-compose.yml").read_text())["services"]["node-1"]["environment"]
    expanded = {name: re.sub(r"\$\{\w+:-(.*?)\}", r"\1", str(value)) for name, value in variables.items()}
    return of_container(expanded, "cluster.properties")


def of_chart():
    objects = {each["kind"]: each for each in yaml.safe_load_all((DEPLOY / "kubernetes.yaml").read_text())}
    (container,) = objects["StatefulSet"]["spec"]["template"]["spec"]["containers"]
    variables = {it["name"]: re.sub(r"\$\(\w+\)", "name", it["value"]) for it in container["env"] if "value" in it}
    return of_container(variables, "server.properties")


#: The number of nodes, and their settings. None stands for those of `blumfeld up`.
SET_UPS = {
    "up": (3, lambda: None),
    "serve": (1, dict),
    "several nodes": (3, dict),
    "image": (1, lambda: of_container({}, "server.properties")),
    "compose": (3, of_compose),
    "chart": (3, of_chart),
}


def lay_out(directory, nodes, settings):
    local = create(directory, nodes, free_ports(nodes), "ahjGwp6QSMyYBtzXS4iAXg", {})
    for node in local.nodes:
        values = node.settings()
        if settings is not None:
            place = {key: value for key, value in values.items() if PLACE.fullmatch(key)}
            values = place | {key: value for key, value in settings.items() if not PLACE.fullmatch(key)}
        node.properties_file.write_text(render_properties(values | FREQUENT_CHECKS))
    return Cluster(local)


@contextmanager
def running(name, directory):
    """Run a set-up with all its nodes on one disk."""
    if os.geteuid():
        raise NotAllowed("only root can mount a disk")
    (nodes, settings), disk = SET_UPS[name], Disk(directory / "disk.img", directory / "disk", 1024)
    with ExitStack() as stack:
        disk.make()
        stack.callback(disk.remove)
        stack.callback(disk.unmount)
        cluster = lay_out(disk.folder / "lab", nodes, settings())
        stack.callback(blumfeld, "down", "--dir", str(cluster.local.directory))
        # The set-up's own files were written long before a power cut.
        disk.unmount()
        disk.mount()
        cluster.start(*range(1, nodes + 1))
        yield cluster, disk


def take(consumer, count, rejected=None):
    """Return the values of the next `count` records, after committing them."""
    records, deadline = [], time.monotonic() + 60
    while len(records) < count and time.monotonic() < deadline:
        for record in consumer.poll(timeout_ms=200):
            records.append(record.value)
            if isinstance(consumer, ShareConsumer):
                record.reject() if record.value == rejected else record.accept()
    consumer.commit()
    return sorted(records)


def use(servers):
    """Start the readers, which create the topics. Leave records and jobs that are done, that fail, and that wait."""
    with ExitStack() as stack:
        producer = stack.enter_context(Producer(servers))

        def send(topic, *values, **options):
            for each in [producer.send(topic, value, **options) for value in values]:
                each.result()

        reader = stack.enter_context(Consumer(servers, group_id="billing"))
        watcher = stack.enter_context(Consumer(servers, group_id="alerts"))
        worker = stack.enter_context(ShareConsumer(servers, group_id="workers"))
        for consumer, topic in ((watcher, "dlq.workers"), (reader, "orders"), (worker, "jobs")):
            consumer.subscribe(topic)
            consumer.poll(timeout_ms=500)
        send("orders", b"old", timestamp_ms=time.time_ns() // 10**6 - 30 * DAY_MS)
        send("jobs", b"good", b"bad")
        assert (take(reader, 1), take(worker, 2, b"bad"), take(watcher, 1)) == ([b"old"], [b"bad", b"good"], [b"bad"])
        for consumer in (reader, watcher, worker):
            consumer.close()
        send("orders", b"unread")
        send("jobs", b"waiting")
        send("control", b"expires")


def check(servers):
    with Admin(servers) as admin:
        control = TopicPartition("control", 0)
        wait_for(lambda: getattr(admin.list_offsets({control: -2})[control], "offset", 0) or None, "retention", 90)
    bootstrap = ("-b", servers["bootstrap.servers"])
    stored = blumfeld("consume", "orders", "--from", "beginning", "-e", "--raw", *bootstrap)
    assert stored.stdout.split() == ["old", "unread"]
    with Consumer(servers, group_id="billing") as reader:
        reader.subscribe("orders")
        assert take(reader, 1) == [b"unread"]
    blumfeld("group", "redrive", "workers", *bootstrap)
    with ShareConsumer(servers, group_id="workers") as worker:
        worker.subscribe("jobs")
        assert take(worker, 2) == [b"bad", b"waiting"]
    blumfeld("cluster", "status", "--wait", "--timeout", "60s", *bootstrap)


@pytest.mark.parametrize(
    "name", [each if each in ("up", "image") else pytest.param(each, marks=pytest.mark.release) for each in SET_UPS]
)
def test_records_jobs_and_offsets_outlast_a_power_cut_and_400_days(name, tmp_path, monkeypatch):
    with running(name, tmp_path) as (cluster, disk):
        ids = [node.node_id for node in cluster.local.nodes]
        cluster.create_topic("control", replicas=len(ids), retention_ms=str(7 * DAY_MS))
        servers = {"bootstrap.servers": cluster.bootstrap}
        use(servers)

        # Killing a process syncs nothing, so the disk still loses all that was not synced.
        for node_id in ids:
            cluster.pause(node_id)
        for node_id in ids:
            cluster.kill(node_id)
        disk.cut_power()
        disk.unmount()
        disk.mount()

        (tmp_path / "sitecustomize.py").write_text(LATER)
        monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=os.pathsep)
        cluster.start(*ids)
        check(servers)
        check_logs(cluster.local.directory)


def test_at_80_percent_of_a_disk_the_status_names_the_topics_without_a_limit_and_the_command(tmp_path):
    with running("serve", tmp_path) as (cluster, disk), (disk.folder / "other").open("wb") as other:

        def status_at(percent):
            _, used, free = shutil.disk_usage(disk.folder)
            os.posix_fallocate(other.fileno(), os.fstat(other.fileno()).st_size, (used + free) * percent // 100 - used)
            return blumfeld("cluster", "status", "-b", cluster.bootstrap, check=False)

        cluster.create_topic("limited", replicas=1, retention_ms=str(DAY_MS))
        with Producer(bootstrap_servers=cluster.bootstrap) as producer:
            for topic, size in {"limited": 900_000, "large": 500_000, "small": 100_000}.items():
                producer.send(topic, os.urandom(size)).result()
        assert status_at(78).returncode == 0
        status = status_at(82)
        assert status.returncode
        assert "without a retention limit are large (0.5 MiB), small (0.1 MiB) ->" in status.stdout
        assert "blumfeld topic alter large --set retention.ms=7d" in status.stdout
