"""Measures one REST proxy before three nodes: JSON records of 200 bytes, in requests of 100 and of one.

.venv/bin/python bench/rest_proxy.py [SECONDS]
"""

import asyncio
import json
import os
import re
import subprocess
import sys
import time
from urllib.parse import urlsplit

import psutil

from blumfeld.testing import local_cluster

#: Records in a request, and callers that each wait for their response.
LOADS = ((100, 8), (1, 50))
VALUE = {"id": 123456, "customer": "c-1234", "status": "paid", "cents": 1250, "note": "x" * 125}


def request_of(topic: str, records: int) -> bytes:
    body = json.dumps({"records": [{"value": VALUE}] * records})
    head = f"POST /topics/{topic} HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: application/vnd.kafka.json.v2+json"
    return f"{head}\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()


async def call_until(port: int, request: bytes, until_s: float) -> int:
    """Return the number of requests, all of which have succeeded."""
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    count = 0
    while time.monotonic() < until_s:
        writer.write(request)
        head = await reader.readuntil(b"\r\n\r\n")
        body = await reader.readexactly(int(re.findall(rb"content-length: (\d+)", head)[0]))
        assert head.startswith(b"HTTP/1.1 200"), body
        count += 1
    writer.close()
    return count


async def load(port: int, request: bytes, callers: int, duration_s: float) -> int:
    until_s = time.monotonic() + duration_s
    return sum(await asyncio.gather(*(call_until(port, request, until_s) for _ in range(callers))))


def main(duration_s: float) -> None:
    with local_cluster(nodes=3) as cluster, cluster.topic("orders", 3) as topic:
        command = [sys.executable, "-m", "blumfeld", "rest-proxy", "-b", cluster.bootstrap_servers, "--port", "0"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
            try:
                port, proxy = urlsplit(process.stdout.readline().split()[-1]).port, psutil.Process(process.pid)
                for records, callers in LOADS:
                    request = request_of(topic, records)
                    asyncio.run(load(port, request, callers, 1.0))
                    before_s, started_s = sum(proxy.cpu_times()[:2]), time.monotonic()
                    count = records * asyncio.run(load(port, request, callers, duration_s))
                    rate, processor_s = count / (time.monotonic() - started_s), sum(proxy.cpu_times()[:2]) - before_s
                    print(
                        f"{callers} callers, {records} in a request: {rate:,.0f} records/s, each with "
                        f"{1e6 * processor_s / count:.1f} µs of the proxy's processor time "
                        f"(load {os.getloadavg()[0]:.1f} on {os.cpu_count()} cores)",
                        flush=True,
                    )
            finally:
                process.terminate()


if __name__ == "__main__":
    main(float(sys.argv[1]) if len(sys.argv) > 1 else 60.0)
