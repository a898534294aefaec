"""Measures a schema registry on three nodes: registrations, the start of an instance, and lookups by one client.

.venv/bin/python bench/registry.py [SCHEMAS]
"""

import json
import os
import statistics
import subprocess
import sys
import time
from contextlib import closing, suppress
from http.client import HTTPConnection

import psutil
from confluent_kafka import Producer

from blumfeld.testing import local_cluster
from node.registry.records import schema_key

#: The last schemas are registered and timed. The others are written to the registry's topic, which is much faster.
TIMED = 100
PROGRESS_S = 5.0
ATTEMPTS = 6
LOOKUP_S = 3.0
FIELDS = [{"name": f"field_{number}", "type": ["null", "string"], "default": None} for number in range(15)]


def connect(url: str) -> HTTPConnection:
    return HTTPConnection(url.rpartition("/")[2], timeout=60)


def request(connection: HTTPConnection, path: str, body: dict[str, str] | None = None) -> None:
    connection.request("POST" if body else "GET", path, body and json.dumps(body), {"Content-Type": "application/json"})
    response = connection.getresponse()
    content = response.read()
    assert response.status == 200, content


def wait_for_schema(connection: HTTPConnection, number: int) -> None:
    """Wait until the instance has read this schema. On a busy machine that can take longer than one request may."""
    for _ in range(ATTEMPTS - 1):
        with suppress(AssertionError):
            request(connection, f"/subjects/s{number}/versions/latest")
            return
    request(connection, f"/subjects/s{number}/versions/latest")


def schema_text(number: int) -> str:
    return json.dumps({"type": "record", "name": f"R{number}", "fields": FIELDS}, separators=(",", ":"))


def register(url: str, numbers: range) -> list[float]:
    """Register a schema for each number, and return how many seconds each took."""
    durations_s = []
    with closing(connect(url)) as connection:
        for number in numbers:
            schema = schema_text(number)
            started_s = time.monotonic()
            request(connection, f"/subjects/s{number}/versions", {"schema": schema})
            durations_s.append(time.monotonic() - started_s)
    return durations_s


def fill(servers: str, numbers: range) -> None:
    """Write the records that registering these numbers would write, each in a batch of its own."""
    started_s = time.monotonic()
    producer = Producer({"bootstrap.servers": servers, "batch.num.messages": 1, "linger.ms": 0, "acks": "all"})
    for number in numbers:
        place = {"subject": f"s{number}", "version": 1}
        value = place | {"id": number + 1, "schema": schema_text(number), "deleted": False}
        producer.produce("_schemas", json.dumps(value), schema_key(**place))
    while waiting := producer.flush(PROGRESS_S):
        print(f"{waiting:,} schemas are left to write after {time.monotonic() - started_s:.0f} s", file=sys.stderr)


def report(text: str) -> None:
    print(f"{text} (load {os.getloadavg()[0]:.1f} on {os.cpu_count()} cores)", flush=True)


def measure_instance(servers: str, count: int) -> None:
    started_s = time.monotonic()
    command = [sys.executable, "-m", "blumfeld", "registry", "-b", servers, "--port", "0"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:

        def processor_s() -> float:
            return sum(psutil.Process(process.pid).cpu_times()[:2])

        try:
            connection = connect(process.stdout.readline().strip())
            wait_for_schema(connection, count - 1)
            elapsed_s = time.monotonic() - started_s
            report(f"the start with {count:,} schemas: {elapsed_s:.1f} s, {processor_s():.1f} s of processor time")
            for path in ("/schemas/ids/1", "/subjects/s0/versions/latest"):
                lookups, started_s, used_s = 0, time.monotonic(), processor_s()
                while (elapsed_s := time.monotonic() - started_s) < LOOKUP_S:
                    request(connection, path)
                    lookups += 1
                cost_ms = 1000 * (processor_s() - used_s) / lookups
                report(f"{path}: {lookups / elapsed_s:,.0f} lookups a second, {cost_ms:.2f} ms of processor time each")
        finally:
            process.terminate()


def main(count: int) -> None:
    with local_cluster() as cluster:
        url, filled = cluster.schema_registry_url, max(1, count - TIMED)
        # The first registration creates the topic, and the lookup waits until the registry has read all of it.
        register(url, range(1))
        fill(cluster.bootstrap_servers, range(1, filled))
        with closing(connect(url)) as connection:
            wait_for_schema(connection, filled - 1)
        durations_s = register(url, range(filled, count))
        median_ms, slowest_ms = 1000 * statistics.median(durations_s), 1000 * max(durations_s)
        report(f"a registration: median {median_ms:.1f} ms, slowest {slowest_ms:.1f} ms")
        measure_instance(cluster.bootstrap_servers, count)


if __name__ == "__main__":
    main(int(sys.argv[1]) if len(sys.argv) > 1 else 10_000)
