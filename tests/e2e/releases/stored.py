"""Starts and reads the clusters that earlier releases have written."""

import re
import shutil
from contextlib import contextmanager
from pathlib import Path

from confluent_kafka import Producer

from blumfeld.sync import Admin
from testkit.local.cluster import load
from tests.e2e.harness import Cluster, blumfeld, free_ports

READERS = (
    *(("--group", name, "-X", f"group.protocol={name}") for name in ("classic", "consumer")),
    ("--share", "workers"),
)


@contextmanager
def stored_cluster(name, scratch):
    """Run a copy of the cluster stored in the directory `name`, on free ports."""
    directory = scratch / "moved"
    shutil.copytree(Path(__file__).parent / name / "lab", directory)
    node_files = list(directory.glob("node-*/server.properties"))
    shift = free_ports(len(node_files)) - 26092
    for file in (directory / "cluster.json", *node_files):
        file.write_text(re.sub(r"\b26[01]9[23]\b", lambda port: str(int(port[0]) + shift), file.read_text()))
    started = blumfeld("up", "--dir", str(directory), "--detach", check=False)
    try:
        assert started.returncode == 0, started.stderr
        yield Cluster(load(directory))
    finally:
        blumfeld("down", "--dir", str(directory))


def run_command(cluster, *words):
    """Run a command against the cluster and return its output."""
    return blumfeld(*words, "--dir", str(cluster.local.directory)).stdout


def numbered(start, end):
    return [f"{number} ={number}" for number in range(start, end)]


def read(cluster, topic, *options, partition=0):
    words = ("consume", topic, "-p", str(partition), "--from", "beginning", "-e", "-f", r"%o %k=%s\n", *options)
    return run_command(cluster, *words).splitlines()


def append(cluster, topic, value):
    """Return the record's offset, or the name of the error."""
    results, producer = [], Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True})
    producer.produce(topic, value, partition=0, on_delivery=lambda *result: results.append(result))
    assert producer.flush(30) == 0
    [(error, message)] = results
    return error.name() if error else message.offset()


def check_records(cluster, expected):
    with Admin(bootstrap_servers=cluster.bootstrap) as admin:
        assert {topic.name for topic in admin.list_topics()} == {*expected, "_schemas"}
    assert {topic: read(cluster, topic, "--uncommitted") for topic in expected} == expected
    for topic, records in expected.items():
        if (committed := [each for each in records if "aborted" not in each]) != records:
            assert read(cluster, topic) == committed
    # The command fails if the broker reports missing or corrupt records.
    run_command(cluster, "cluster", "status")


def check_readers_get(cluster, *values):
    for reader in READERS:
        assert run_command(cluster, "consume", "events", *reader, "-n", str(len(values))).split() == list(values)
