"""Runs the shop on this machine, with a temporary PostgreSQL and cluster. The tests use these classes too."""

import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from contextlib import contextmanager, suppress
from http.client import HTTPConnection
from pathlib import Path

import psycopg

from blumfeld.testing import local_cluster

HERE = Path(__file__).parent
SERVICES = ("web", "relay", "totals", "mailer")


def wait_for(condition, timeout_s=120):
    """Return the first true result of `condition`, which may find that a server is not running yet."""
    deadline = time.monotonic() + timeout_s
    while time.monotonic() < deadline:
        with suppress(OSError, psycopg.OperationalError):
            if result := condition():
                return result
        time.sleep(0.1)
    raise TimeoutError(f"the shop has not got there within {timeout_s} s")


class Postgres:
    """A new server, with a socket in a private directory and no port."""

    def __enter__(self):
        initdb = shutil.which("initdb") or max(Path("/usr/lib/postgresql").glob("*/bin/initdb"), default=None)
        if initdb is None:
            sys.exit("PostgreSQL is not installed: apt install postgresql, or put its initdb on the PATH")
        self.programs, self.directory = Path(initdb).resolve().parent, tempfile.mkdtemp(prefix="shop-")
        # PostgreSQL refuses to run as root.
        self.options = {"cwd": self.directory, "user": "nobody" if os.getuid() == 0 else None}
        shutil.chown(self.directory, self.options["user"] or os.getuid())
        command = [initdb, "-D", "data", "-U", "shop", "-A", "trust", "-E", "UTF8", "--no-locale", "--no-sync"]
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL, **self.options)
        self.environment = {"PGHOST": self.directory, "PGPORT": "5432", "PGUSER": "shop", "PGDATABASE": "postgres"}
        self.start()
        return self

    def __exit__(self, *error):
        self.process.send_signal(signal.SIGINT)
        self.process.wait()
        shutil.rmtree(self.directory)

    def start(self):
        command = [self.programs / "postgres", "-D", "data", "-h", "", "-k", self.directory, "-p", "5432"]
        with open(Path(self.directory, "log"), "a") as log:
            self.process = subprocess.Popen(command, stderr=log, process_group=0, **self.options)
        wait_for(lambda: self.query("SELECT 1"))

    def query(self, sql):
        with psycopg.connect(host=self.directory, port=5432, user="shop", dbname="postgres") as connection:
            return connection.execute(sql).fetchall()


class Shop:
    """The four processes. Each has the permissions of its service in blumfeld.yaml, and a log in `directory`."""

    def __init__(self, cluster, postgres, directory, port=0, **variables):
        self.cluster, self.postgres, self.directory, self.processes = cluster, postgres, directory, {}
        self.environment = os.environ | postgres.environment | {"TRACES": str(directory / "traces")} | variables
        with socket.create_server(("127.0.0.1", port)) as free:
            self.port = free.getsockname()[1]

    def manage(self, *arguments):
        subprocess.run([sys.executable, HERE / "manage.py", *arguments], env=self.environment, check=True)

    def start(self, name):
        arguments = ["runserver", "--noreload", str(self.port)] if name == "web" else ["worker", name]
        environment = self.environment | self.cluster.service(name).environment
        with open(self.directory / f"{name}.log", "a") as log:
            command = [sys.executable, HERE / "manage.py", *arguments]
            self.processes[name] = subprocess.Popen(command, env=environment, stdout=log, stderr=log, process_group=0)

    def stop(self):
        for process in self.processes.values():
            process.terminate()
        for process in self.processes.values():
            try:
                process.wait(30)
            except subprocess.TimeoutExpired:
                process.kill()

    def call(self, path, **fields):
        """Return the status and the JSON of a GET, or of a POST of `fields`."""
        connection = HTTPConnection("127.0.0.1", self.port, timeout=60)
        try:
            connection.request("POST" if fields else "GET", path, json.dumps(fields) if fields else None)
            response = connection.getresponse()
            return response.status, json.load(response) if response.status != 500 else None
        finally:
            connection.close()

    def log(self, name):
        return (self.directory / f"{name}.log").read_text()


@contextmanager
def running_shop(cluster, directory, **options):
    """Yield a shop that sells tea for 350 cents."""
    with Postgres() as postgres:
        shop = Shop(cluster, postgres, directory, **options)
        shop.manage("migrate", "--run-syncdb", "--verbosity=0")
        try:
            for name in SERVICES:
                shop.start(name)
            wait_for(lambda: shop.call("/prices/tea", cents=350))
            wait_for(lambda: shop.call("/prices") == (200, {"tea": 350}))
            yield shop
        finally:
            shop.stop()


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with (
        suppress(KeyboardInterrupt),
        tempfile.TemporaryDirectory(prefix="shop-logs-") as logs,
        local_cluster(file=HERE / "blumfeld.yaml", secure=True) as cluster,
        running_shop(cluster, Path(logs), port=int(os.environ.get("PORT", 8000))) as shop,
    ):
        print(f"The shop is at http://127.0.0.1:{shop.port}, until Ctrl-C. Logs and traces are in {logs}", flush=True)
        while True:
            time.sleep(60)
