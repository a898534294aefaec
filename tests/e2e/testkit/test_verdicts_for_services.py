"""`blumfeld run --chaos` judges programs that write to a database or an API, only produce, or work on a queue."""

import asyncio
import os
import re
import shlex
import shutil
import signal
import subprocess
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import aclosing, contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from testkit.local.free_ports import free_ports
from testkit.proxy.sink_relay import SinkFault, SinkRelay
from testkit.proxy.sink_requests import Effect
from tests.e2e.shell import run
from tests.unit.testkit.proxy.postgresql_messages import execute, message, prepare, query

pytestmark = pytest.mark.release


PROGRAM = f"python {shlex.quote(str(Path(__file__).with_name('services.py')))}"
#: Debian keeps the server's programs out of PATH.
INITDB = shutil.which("initdb") or max(Path("/usr/lib/postgresql").glob("*/bin/initdb"), default=None)
needs_postgres = pytest.mark.skipif(not (INITDB and shutil.which("psql")), reason="needs PostgreSQL")
DRIVER = """
import sys
from http.client import HTTPConnection, HTTPException
for order in sys.stdin.read().split():
    try:
        connection = HTTPConnection("127.0.0.1", int(sys.argv[1]), timeout=20)
        connection.request("POST", "/" + order)
        if connection.getresponse().status == 200:
            print(order, flush=True)
    except (OSError, HTTPException):
        pass
"""


def judge(directory, options, program, verdicts, code):
    """Run these scenarios, require their verdicts and the exit code, and return what was printed."""
    chosen = " ".join(f"--scenario {name}" for name in verdicts if name != "reference")
    source = "" if "--drive" in options else "--input orders=in"
    hold = "" if "--hold" in options else "--hold 2s"
    command = f"blumfeld run -n 1 --chaos {source} {hold} --settle 2s {options} {chosen} -- {PROGRAM} {program}"
    printed = run(directory, "sh", "-c", f"seq 20 > in; {command}; test $? = {code}")
    assert dict(re.findall(r"^(\S+) +\d+ s  (\w+)", printed, re.MULTILINE)) == {"reference": "right", **verdicts}
    return printed


@contextmanager
def postgres():
    """Yield the URL of a new database with the table `bills`."""
    # The server refuses to run as root, and other users cannot enter pytest's directories.
    user = "nobody" if os.getuid() == 0 else None
    port = free_ports(1)
    url = f"postgresql://shop:hunter2@127.0.0.1:{port}/postgres"
    with tempfile.TemporaryDirectory() as data:
        if user:
            shutil.chown(data, user)
        options = {"user": user, "cwd": data, "stdout": subprocess.DEVNULL}
        subprocess.run([INITDB, "-D", data, "-U", "shop", "-A", "trust", "--no-sync"], check=True, **options)
        serve = [Path(INITDB).resolve().with_name("postgres"), "-D", data, "-F", "-h", "127.0.0.1", "-k", ""]
        with subprocess.Popen([*serve, "-p", str(port)], **options) as server:
            try:
                while subprocess.run(["psql", "-Xq", url, "-c", "create table bills (id int)"]).returncode:
                    assert server.poll() is None
                    time.sleep(0.2)
                yield url
            finally:
                server.send_signal(signal.SIGINT)


@contextmanager
def api(file):
    """Yield the URL of a server that appends each request's body to a file."""

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            if body := self.rfile.read(int(self.headers["content-length"])):
                with file.open("ab") as rows:
                    rows.write(body + b"\n")
            self.send_response(200)
            self.end_headers()

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


def both(*jobs):
    """The runs mostly wait, so they share that time."""
    with ThreadPoolExecutor(2) as pool:
        for each in [pool.submit(job) for job in jobs]:
            each.result()


async def exchanges_with_errors(port, encode):
    """Return the kinds of the responses to each statement, with the codes of errors and the transaction's status."""
    async with aclosing(SinkRelay()) as relay:
        reader, writer = await asyncio.open_connection("127.0.0.1", await relay.listen("127.0.0.1", port))

        async def exchange(data):
            writer.write(data)
            seen = b""
            while not seen[:-1].endswith(b"Z"):
                kind, length = await reader.readexactly(1), int.from_bytes(await reader.readexactly(4))
                body = await reader.readexactly(length - 4)
                seen += kind + (body.partition(b"\0C")[2][:5] if kind == b"E" else body if kind == b"Z" else b"")
            return seen.decode()

        await exchange(message(b"", b"\0\3\0\0user\0shop\0database\0postgres\0\0"))
        relay.faults.append(SinkFault("error", 1, lambda request: request.is_write, error="53100"))
        relay.faults.append(SinkFault("error", 2, lambda request: request.effect is Effect.COMMIT, error="40001"))
        work = ("begin", "insert into bills values (1)", "commit")
        seen = [await exchange(encode(each)) for each in (*work * 3, "select * from bills")]
        writer.close()
        return seen


@needs_postgres
def test_an_error_leaves_a_connection_as_postgresql_would():
    def extended(sql):
        return prepare(b"", sql) + execute(b"") + message(b"S")

    expected = ["CZT", "E53100ZE", "CZI", *["CZT", "CZT", "E40001ZI"] * 2]
    with postgres() as url:
        port = urlsplit(url).port
        assert asyncio.run(exchanges_with_errors(port, query)) == [*expected, "TCZI"]
        assert asyncio.run(exchanges_with_errors(port, extended)) == [f"12{each}" for each in (*expected, "CZI")]


@needs_postgres
def test_faults_reach_postgresql(tmp_path):
    psql = 'psql -XAtq "$DATABASE_URL" -c'
    commands = f"""--check '{psql} "select id from bills"' --reset '{psql} "delete from bills"'"""
    with postgres() as url:
        # A write whose response is lost has been stored, so ignoring that error loses nothing.
        verdicts = {"writes-held": "right", "writes-refused": "lost", "ack-lost": "right"}
        printed = judge(tmp_path, f"--sink DATABASE_URL={url} {commands}", "postgres ignores-errors", verdicts, 11)
    assert "write at DATABASE_URL: INSERT bills  [error 40P01]" in printed
    assert "likely    a failed write is ignored -> retry until the write succeeds" in printed
    assert "hunter2" not in printed


def test_an_ignored_status_a_frozen_instance_and_an_automatic_commit_are_found(tmp_path, tmp_path_factory):
    rows = "--check 'cat rows' --reset ': > rows'"

    def with_an_api():
        with api(tmp_path / "rows") as url:
            options = f"--sink API_URL={url} {rows}"
            verdicts = {"writes-refused": "lost", "ack-lost": "doubled"}
            assert "(at API_URL, with error responses)" in judge(tmp_path, options, "http ignores-status", verdicts, 11)
            judge(tmp_path, f"{options} --two-instances --exactly-once", "http", {"frozen": "doubled"}, 12)

    slow = tmp_path_factory.mktemp("slow")
    both(with_an_api, lambda: judge(slow, rows, "slow", {"crash-at-commit": "lost"}, 11))


def test_a_service_that_only_produces_is_driven(tmp_path_factory):
    def job(habit, verdict, code):
        directory = tmp_path_factory.mktemp("web")
        (directory / "driver.py").write_text(DRIVER)
        verdicts = {"writes-refused": verdict, "backlog": "skipped"}
        port = free_ports(1)
        options = f"--output bills --drive 'python driver.py {port}'"
        return lambda: judge(directory, options, f"web {port} {habit}", verdicts, code)

    both(job("", "right", 0), job("ignores-errors", "lost", 11))


def test_the_acknowledgements_of_a_share_group_are_its_commits(tmp_path_factory):
    def job(habit, verdict, code):
        directory = tmp_path_factory.mktemp("worker")
        return lambda: judge(directory, "--output bills --hold 5s", f"worker {habit}", {"writes-held": verdict}, code)

    both(job("", "right", 0), job("accepts-first", "lost", 11))


@pytest.mark.parametrize(("rejected", "place"), [("20", "only in rejected"), ("", "also in rejected")])
def test_a_checked_write_to_one_topic_hides_no_ignored_error_in_another(tmp_path, rejected, place):
    options = "--output bills --dead-letter rejected"
    assert f"({place})" in judge(tmp_path, options, f"router {rejected}", {"writes-refused": "lost"}, 11)


def test_a_topic_that_is_left_out_for_a_write_at_the_start_is_named(tmp_path):
    assert "not tested: any record in audit," in judge(tmp_path, "", "announcer", {"backlog": "right"}, 0)


def test_a_loss_without_any_fault_is_named_on_a_fixed_port(tmp_path):
    port = free_ports(1)
    options = f"--output bills --every-input --port {port}"
    printed = judge(tmp_path, options, f"dropper 127.0.0.1:{port}", {"reference": "lost"}, 11)
    assert "1 of 20 inputs have no output" in printed
    assert "records   orders: 7\n" in printed
