"""Measures a schema registry on three nodes: registrations, the start of an instance, and lookups by one client.

.venv/bin/python bench/registry.py [SCHEMAS]
"""

import json
import subprocess
import sys
import time
from http.client import HTTPConnection

from blumfeld.testing import local_cluster

LOOKUPS = 2_000


def request(connection: HTTPConnection, path: str, body: dict[str, str] | None = None) -> None:
    connection.request("POST" if body else "GET", path, body and json.dumps(body), {"Content-Type": "application/json"})
    response = connection.getresponse()
    content = response.read()
    assert response.status == 200, content


def main(count: int) -> None:
    fields = [{"name": f"field_{number}", "type": ["null", "string"], "default": None} for number in range(15)]
    with local_cluster() as cluster:
        connection = HTTPConnection(cluster.schema_registry_url.removeprefix("http://"))
        request(connection, "/subjects")
        started_at = time.monotonic()
        for number in range(count):
            schema = json.dumps({"type": "record", "name": f"R{number}", "fields": fields})
            request(connection, f"/subjects/s{number}/versions", {"schema": schema})
        print(f"a registration: {(time.monotonic() - started_at) / count * 1000:.1f} ms")
        started_at = time.monotonic()
        command = [sys.executable, "-m", "blumfeld", "registry", "-b", cluster.bootstrap_servers, "--port", "0"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
            try:
                connection = HTTPConnection(process.stdout.readline().strip().rpartition("/")[2])
                request(connection, f"/schemas/ids/{count}")
                print(f"the start with {count} schemas: {time.monotonic() - started_at:.1f} s")
                for path in ("/schemas/ids/1", "/subjects/s0/versions/latest"):
                    started_at = time.monotonic()
                    for _ in range(LOOKUPS):
                        request(connection, path)
                    print(f"{path}: {LOOKUPS / (time.monotonic() - started_at):.0f} lookups a second")
            finally:
                process.terminate()


if __name__ == "__main__":
    main(int(sys.argv[1]) if len(sys.argv) > 1 else 10_000)
