"""Runs `ordinary_tests.py` on Blumfeld, on Apache Kafka and on librdkafka's mock cluster, and prints a table."""

import argparse
import ctypes
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from statistics import median
from xml.etree import ElementTree

import clusters
import toolchain

from blumfeld.testing import local_cluster
from testkit.local.readiness import brokers_seen_by
from testkit.temporary.defaults import DELAY, SINGLE_PARTITION_DELAY, TEST_SETTINGS

KINDS = {
    "classic": "classic group",
    "consumer": "`group.protocol=consumer`",
    "clean": "classic group, `blumfeld_clean`",
    "secure": "classic group, `secure=True` with a new user",
    "queue": "share group, `blumfeld_queue`",
}
_TIMEOUT_S = 600
_STARTS = 9
#: The tests' topics have one partition, so the other clusters get the delay that Blumfeld has for those.
_DELAY_MS = TEST_SETTINGS[SINGLE_PARTITION_DELAY]
#: The mock cluster has no admin API, and creates a topic at its first use.
_MOCK_CONFTEST = """
import pytest

@pytest.fixture
def blumfeld_topic(number):
    return f"orders-{number}"
"""


@contextmanager
def blumfeld(directory: Path) -> Iterator[None]:
    """The fixtures start the cluster themselves."""
    yield


@contextmanager
def kafka(directory: Path) -> Iterator[str]:
    settings = {"default.replication.factor": "3", "min.insync.replicas": "2", **TEST_SETTINGS, DELAY: _DELAY_MS}
    with clusters.servers(clusters.Kafka, settings=settings) as cluster:
        deadline = time.monotonic() + _TIMEOUT_S
        for host, port in (each.split(":") for each in cluster.bootstrap.split(",")):
            while len(brokers_seen_by(host, int(port))) < len(clusters.NODES) and time.monotonic() < deadline:
                time.sleep(0.02)
        yield cluster.bootstrap


@contextmanager
def mock(directory: Path) -> Iterator[str]:
    """Only the C API can shorten the mock's delay of the first rebalance."""
    (directory / "conftest.py").write_text(_MOCK_CONFTEST)
    library = ctypes.CDLL(str(toolchain.librdkafka()))
    library.rd_kafka_new.restype = library.rd_kafka_mock_cluster_new.restype = ctypes.c_void_p
    library.rd_kafka_mock_cluster_bootstraps.restype = ctypes.c_char_p
    error = ctypes.create_string_buffer(512)
    client = ctypes.c_void_p(library.rd_kafka_new(0, None, error, ctypes.c_size_t(len(error))))
    cluster = ctypes.c_void_p(library.rd_kafka_mock_cluster_new(client, len(clusters.NODES)))
    library.rd_kafka_mock_group_initial_rebalance_delay_ms(cluster, int(_DELAY_MS))
    library.rd_kafka_mock_set_group_consumer_heartbeat_interval_ms(
        cluster, int(TEST_SETTINGS["group.consumer.heartbeat.interval.ms"])
    )
    try:
        yield library.rd_kafka_mock_cluster_bootstraps(cluster).decode()
    finally:
        library.rd_kafka_mock_cluster_destroy(cluster)
        library.rd_kafka_destroy(client)


#: Each cluster with its title, and the kinds of test that it can run.
CLUSTERS = {
    "blumfeld": ("Blumfeld", blumfeld, tuple(KINDS)),
    "kafka": (f"Apache Kafka {toolchain.KAFKA_VERSION}", kafka, ("classic", "consumer", "queue")),
    "mock": ("librdkafka's mock cluster", mock, ("classic", "consumer")),
}


def measure(name: str, kind: str) -> str:
    """Return the time of the whole suite on a new cluster, and that of its median test."""
    _, start, kinds = CLUSTERS[name]
    if kind not in kinds:
        return ""
    with tempfile.TemporaryDirectory() as temporary:
        directory, started = Path(temporary), time.monotonic()
        (directory / "test_suite.py").write_text(Path(__file__).with_name("ordinary_tests.py").read_text())
        with start(directory) as servers:
            command = [sys.executable, "-m", "pytest", "-qx", "--junitxml=times.xml", f"test_suite.py::test_{kind}"]
            command += [f"--blumfeld-bootstrap={servers}"] if servers else []
            done = subprocess.run(command, cwd=directory, capture_output=True, text=True, timeout=_TIMEOUT_S)
        whole_s = time.monotonic() - started
        if done.returncode:
            sys.exit(f"the {kind} tests have failed on {name}:\n{done.stdout}{done.stderr}")
        times = [float(each.attrib["time"]) for each in ElementTree.parse(directory / "times.xml").iter("testcase")]
    return f"{whole_s:.0f} s ({median(times):.2f} s)"


def compare_startups() -> str:
    """Start plain and secured clusters in turn, and return their median times."""
    times: dict[bool, list[float]] = {False: [], True: []}
    for secure in (False, True) * _STARTS:
        started = time.monotonic()
        with local_cluster(secure=secure):
            times[secure].append(time.monotonic() - started)
    plain, secured = map(median, times.values())
    return f"Startup of three nodes (median of {_STARTS}): plain {plain:.2f} s, `secure=True` {secured:.2f} s"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", choices=CLUSTERS, nargs="+", default=list(CLUSTERS))
    parser.add_argument("--startup", action="store_true", help="only compare the startup of plain and secured clusters")
    options = parser.parse_args()
    names = options.only
    if options.startup:
        print(compare_startups())
        return
    if "kafka" in names:
        try:
            toolchain.provide_kafka()
        except toolchain.Missing as error:
            sys.exit(str(error))
    rows = [
        ["Total time, including startup (median per test)", *(CLUSTERS[name][0] for name in names)],
        ["---"] * (len(names) + 1),
    ]
    for kind, label in KINDS.items():
        print(f"measuring: {label} ...", file=sys.stderr)
        rows.append([label, *(measure(name, kind) for name in names)])
    print("\n".join(f"| {' | '.join(row)} |" for row in rows))
    if "blumfeld" in names:
        print(f"\n{compare_startups()}")


if __name__ == "__main__":
    main()
