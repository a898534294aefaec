"""Generated programs get the same verdicts as real processes that they get in virtual time."""

import json
import shlex
import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from tests.e2e.shell import run
from tests.unit.testkit.verdict.programs import Api, Parts, events_in
from tests.unit.testkit.verdict.virtual_stage import verdict_of

pytestmark = pytest.mark.release


PROGRAM = f"env PYTHONPATH={shlex.quote(str(Path(__file__).parents[3]))} python -m tests.e2e.testkit.generated_program"


@contextmanager
def served(api):
    """Yield the address of a server for this API."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            size = int(self.headers.get("content-length", 0))
            if len(body := self.rfile.read(size)) == size:
                text = api.handle(self.command, self.path, body.decode())
                self.send_response(200)
                self.end_headers()
                self.wfile.write(text.encode())

        do_POST = do_PUT = do_PATCH = do_DELETE = do_GET  # noqa: N815

        def log_message(self, *_):
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


@pytest.mark.parametrize(
    ("words", "scenario"),
    [
        ("upsert after-each skips by-stage", "writes-refused"),
        ("upsert after-batch dead-letter three-keys", "writes-refused"),
        ("marker-then-work after-each retries one-for-each-key", "writes-held"),
        ("work-then-marker after-each exits one-for-each-key", "ack-lost"),
        ("upsert-and-topic after-batch ignores-first by-stage", "writes-refused"),
    ],
)
def test_a_process_gets_the_verdict_of_its_parts(tmp_path, words, scenario):
    parts = Parts(*words.split())
    code = 11 if parts.wrong_count else 0
    assert verdict_of(parts, scenarios=(scenario,))[0] == code
    (tmp_path / "in").write_text("\n".join(map(json.dumps, events_in(parts.order))))
    with served(Api()) as address:
        get = f"curl -fs --noproxy 127.0.0.1 {address}"
        options = [
            "--input orders=in --input-options '--format json-values --key-field id' --hold 2s --settle 2s",
            f"--sink API={address} --check '{get}/rows' --reset '{get}/reset' --scenario {scenario}",
            *(f"--output {each}" for each in parts.topics),
            "--dead-letter failed" if parts.handler == "dead-letter" else "",
        ]
        run(
            tmp_path,
            "sh",
            "-c",
            f"blumfeld run -n 1 --chaos {' '.join(options)} -- {PROGRAM} {parts}; test $? = {code}",
        )
