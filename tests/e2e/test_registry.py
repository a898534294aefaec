"""Several schema registries serve one topic."""

import json
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from itertools import count
from urllib.error import HTTPError
from urllib.request import Request, urlopen

from blumfeld.testing import _wait_for, local_cluster


@contextmanager
def registry(servers):
    command = [sys.executable, "-m", "blumfeld", "registry", "-b", servers, "--port", "0"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield process, process.stdout.readline().split()[-1]
        finally:
            process.kill()


def call(url, method="GET", **body):
    request = Request(
        url, json.dumps(body).encode() if body else None, {"Content-Type": "application/json"}, method=method
    )
    try:
        with urlopen(request, timeout=30) as response:
            return json.load(response)
    except HTTPError as error:
        with error:
            return json.load(error)


def record(*fields, name="Order"):
    return json.dumps({"type": "record", "name": name, "fields": fields}, separators=(",", ":"))


def test_a_schema_evolves_and_its_id_is_never_given_out_again():
    with local_cluster(1) as cluster, registry(cluster.bootstrap_servers) as (_, url):
        subject, note = f"{url}/subjects/a%2Fb", {"name": "note", "type": "string"}
        assert call(f"{url}/subjects") == []
        assert call(f"{subject}/versions", "POST", schema=record()) == {"id": 1}
        refusal = call(f"{subject}/versions", "POST", schema=record(note))
        assert refusal["error_code"] == 40901
        assert "note needs a default in the new schema" in refusal["message"]
        assert call(f"{subject}/versions", "POST", schema=record(note | {"default": 1}))["error_code"] == 42201
        assert call(f"{subject}/versions", "POST", schema=record(note | {"default": ""})) == {"id": 2}
        assert call(subject, "POST", schema=record()) == {"subject": "a/b", "version": 1, "id": 1, "schema": record()}
        user = {"schema": record({"name": "o", "type": "Order"}, name="User")}
        user["references"] = [{"name": "Order", "subject": "a/b", "version": 1}]
        assert call(f"{url}/subjects/user/versions", "POST", **user) == {"id": 3}
        assert call(subject, "DELETE")["error_code"] == 42206
        assert call(f"{url}/subjects/user", "DELETE") == [1]
        assert call(f"{url}/schemas/ids/3") == user
        assert call(f"{url}/subjects/user?permanent=True", "DELETE") == [1]
        assert call(f"{url}/config/a%2Fb", "PUT", compatibility="none") == {"compatibility": "NONE"}
        assert call(f"{subject}/versions", "POST", schema='{"type": "int"}') == {"id": 4}
        assert call(f"{url}/contexts/.x/mode", "PUT", mode="IMPORT") == {"mode": "IMPORT"}
        assert call(f"{url}/contexts/.x/subjects/s/versions", "POST", schema='"long"', id=4, version=7) == {"id": 4}
        assert call(f"{url}/schemas/ids/4?subject=:.x:") == {"schema": '"long"'}
        assert call(f"{url}/schemas/ids/4") == {"schema": '"int"'}


def test_acknowledged_schemas_keep_their_ids_on_all_instances_under_faults():
    acknowledged, numbers, is_done = [], count(), False

    def register(own, other):
        while not is_done:
            number = next(numbers)
            text = record(name=f"R{number}")
            with suppress(OSError):
                if id := call(f"{own}/subjects/s{number}/versions", "POST", schema=text).get("id"):
                    acknowledged.append((id, text))
                    found = call(f"{other}/subjects/s{number}/versions/1")
                    assert found.get("id") == id or found["error_code"] >= 50000

    def make_progress():
        goal = len(acknowledged) + 40
        _wait_for(lambda: len(acknowledged) >= goal or None, lambda: "registrations have stopped")

    with local_cluster() as cluster, ExitStack() as stack, ThreadPoolExecutor(6) as pool:
        processes, urls = zip(
            *(stack.enter_context(registry(cluster.bootstrap_servers)) for _ in range(3)), strict=True
        )
        clients = [pool.submit(register, urls[number % 3], urls[number // 3]) for number in range(6)]
        try:
            make_progress()
            for fault in (cluster.kill, cluster.pause, cluster.cut_off):
                processes[2].send_signal(signal.SIGSTOP)
                fault(cluster.leader("_schemas"))
                make_progress()
                processes[2].send_signal(signal.SIGCONT)
                cluster.heal()
                make_progress()
        finally:
            is_done = True
            processes[2].send_signal(signal.SIGCONT)
        for client in clients:
            client.result()
        assert len(dict(acknowledged)) == len(acknowledged)
        _, fresh = stack.enter_context(registry(cluster.bootstrap_servers))
        for id, text in acknowledged:
            assert [call(f"{url}/schemas/ids/{id}") for url in (urls[2], fresh)] == [{"schema": text}] * 2
