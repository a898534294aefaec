"""A local cluster with its console, and a small client for the console's API."""

import json
import re
import subprocess
from contextlib import contextmanager
from http.client import HTTPConnection
from urllib.parse import urlencode, urlsplit

from testkit.local.cluster import load
from testkit.local.free_ports import free_ports
from tests.e2e.harness import BLUMFELD, Cluster, blumfeld


class Console:
    def __init__(self, output):
        self.url = re.search(r"console: (\S+)", output)[1]
        self.port, self.token = urlsplit(self.url).port, urlsplit(self.url).fragment.removeprefix("token=")

    def request(self, method, path, body=None, headers=None):
        """Return the status and the body, parsed if it is JSON."""
        connection = HTTPConnection("127.0.0.1", self.port, timeout=70)
        own = {"Content-Type": "application/json", "Authorization": f"Bearer {self.token}"}
        connection.request(method, path, body, own | (headers or {}))
        with connection.getresponse() as response:
            data = response.read()
        connection.close()
        return response.status, json.loads(data) if "json" in response.headers["content-type"] else data

    def get(self, path, **arguments):
        status, body = self.request("GET", f"/api/{path}?{urlencode(arguments)}")
        assert status == 200, body
        return body

    def post(self, path, expect=200, **arguments):
        status, body = self.request("POST", f"/api/{path}", json.dumps(arguments))
        assert status == expect, body
        return body


@contextmanager
def cluster_with_console(directory, *options):
    """Yield the cluster and the console of `blumfeld up`. The console must not log an error."""
    output = blumfeld(
        "up", "--dir", str(directory), "--port", str(free_ports(3)), "--console-port=0", "--detach", *options
    )
    try:
        assert not output.stderr
        yield Cluster(load(directory)), Console(output.stdout)
    finally:
        blumfeld("down", "--dir", str(directory))
    assert "Traceback" not in (log := (directory / "console" / "console.log").read_text()), log


@contextmanager
def standalone_console(*options):
    """Yield the console of `blumfeld console`."""
    with subprocess.Popen([*BLUMFELD, "console", "--port=0", *options], stdout=subprocess.PIPE, text=True) as process:
        try:
            yield Console(process.stdout.readline())
        finally:
            process.terminate()
