"""Measures a schema registry on three nodes: registrations, the start of an instance, and lookups by one client.

.venv/bin/python bench/registry.py [SCHEMAS]
"""

import json
import os
import statistics
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial
from http.client import HTTPConnection

import psutil

from blumfeld.testing import local_cluster

#: The last registrations are timed one at a time. The others only fill the registry, from several clients.
TIMED = 200
CLIENTS = 8
PROGRESS_EVERY = 500
LOOKUP_S = 3.0
FIELDS = [{"name": f"field_{number}", "type": ["null", "string"], "default": None} for number in range(15)]


def connect(url: str) -> HTTPConnection:
    return HTTPConnection(url.rpartition("/")[2], timeout=60)


def request(connection: HTTPConnection, path: str, body: dict[str, str] | None = None) -> None:
    connection.request("POST" if body else "GET", path, body and json.dumps(body), {"Content-Type": "application/json"})
    response = connection.getresponse()
    content = response.read()
    assert response.status == 200, content


def register(url: str, numbers: range) -> list[float]:
    """Register a schema for each number, and return how many seconds each took."""
    durations_s = []
    with closing(connect(url)) as connection:
        for number in numbers:
            schema = json.dumps({"type": "record", "name": f"R{number}", "fields": FIELDS})
            started_s = time.monotonic()
            request(connection, f"/subjects/s{number}/versions", {"schema": schema})
            durations_s.append(time.monotonic() - started_s)
    return durations_s


def fill(url: str, count: int) -> None:
    started_s = time.monotonic()
    with ThreadPoolExecutor(CLIENTS) as pool:
        for first in range(0, count, PROGRESS_EVERY):
            end = min(count, first + PROGRESS_EVERY)
            list(pool.map(partial(register, url), (range(first + each, end, CLIENTS) for each in range(CLIENTS))))
            print(f"{end:,} of {count:,} registered after {time.monotonic() - started_s:.0f} s", file=sys.stderr)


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
            request(connection, f"/subjects/s{count - 1}/versions/latest")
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
        filled = max(0, count - TIMED)
        fill(cluster.schema_registry_url, filled)
        durations_s = register(cluster.schema_registry_url, range(filled, count))
        median_ms, slowest_ms = 1000 * statistics.median(durations_s), 1000 * max(durations_s)
        report(f"a registration: median {median_ms:.1f} ms, slowest {slowest_ms:.1f} ms")
        measure_instance(cluster.bootstrap_servers, count)


if __name__ == "__main__":
    main(int(sys.argv[1]) if len(sys.argv) > 1 else 10_000)
