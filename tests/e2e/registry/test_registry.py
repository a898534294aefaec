"""Several schema registries serve one topic."""

import json
import os
import signal
import ssl
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from http.client import HTTPException
from itertools import count
from pathlib import Path

import pytest

from blumfeld.sync import Admin
from blumfeld.testing import _wait_for, local_cluster
from testkit.local.cluster import CONTROLLER_PORT_OFFSET
from testkit.local.free_ports import free_ports
from tests.e2e.manual.shown_output import assert_shown
from tests.e2e.registry.registry_calls import BOX, call, id_for, record
from tests.unit.node.registry.protobuf_files import JAVA, PYTHON, SERIALIZERS, SOURCE

pytestmark = pytest.mark.release


@contextmanager
def registry(servers):
    command = [sys.executable, "-P", "-m", "blumfeld", "registry", "-b", servers, "--port", "0"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield process, process.stdout.readline().split()[-1]
        finally:
            process.kill()


def register_when_listening(url, **options):
    def register():
        with suppress(OSError):
            return call(f"{url}/subjects/s/versions", "POST", schema="{}", schemaType="JSON", **options)

    return _wait_for(register, lambda: f"no registry listens at {url}")


@pytest.fixture
def blumfeld(tmp_path):
    def run(line, input=None):
        command = [sys.executable, "-m", "blumfeld", *line.split(), "--dir", str(tmp_path)]
        subprocess.run(command, check=True, input=input, text=True, stdout=subprocess.DEVNULL)

    return run


def test_a_schema_evolves_and_its_id_is_never_given_out_again():
    with local_cluster(1) as cluster:
        url = cluster.schema_registry_url
        subject, note = f"{url}/subjects/a%2Fb", {"name": "note", "type": "string"}
        assert call(f"{url}/subjects") == []
        assert call(f"{subject}/versions", "POST", schema=record()) == {"id": 1}
        refusal = call(f"{subject}/versions", "POST", schema=record(note))
        assert refusal["error_code"] == 409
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
            with suppress(OSError, HTTPException):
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
            processes[2].kill()
            make_progress()
        finally:
            is_done = True
            processes[2].send_signal(signal.SIGCONT)
        for client in clients:
            client.result()
        assert len(dict(acknowledged)) == len(acknowledged)
        _, fresh = stack.enter_context(registry(cluster.bootstrap_servers))
        for id, text in acknowledged:
            assert [call(f"{url}/schemas/ids/{id}") for url in (urls[1], fresh)] == [{"schema": text}] * 2


def test_a_node_serves_a_registry_on_its_listener():
    url = f"http://127.0.0.1:{free_ports(1)}"
    with local_cluster(1, settings={"blumfeld.registry.listener": url}) as cluster:
        assert register_when_listening(url) == {"id": 1}
        assert call(f"{cluster.schema_registry_url}/schemas/ids/1") == {"schemaType": "JSON", "schema": "{}"}


def test_an_added_node_has_its_own_registry_port_and_up_replaces_a_leftover_registry(blumfeld):
    port = free_ports(5)
    up = f"up --detach --no-console --registry-port {port + 4}"
    blumfeld(f"{up} -n 1 --port {port} --set blumfeld.registry.listener=http://127.0.0.1:{port + 2}")
    try:
        blumfeld("node kill 1")
        blumfeld(up)
        assert register_when_listening(f"http://127.0.0.1:{port + 4}") == {"id": 1}
        blumfeld("node add")
        assert register_when_listening(f"http://127.0.0.1:{port + 3}") == {"id": 1}
    finally:
        blumfeld("down")


def test_a_restored_registry_uses_no_id_that_its_source_may_have_given_out_since(tmp_path):
    with local_cluster(1) as old, local_cluster(1) as new:
        assert call(f"{old.schema_registry_url}/subjects/s/versions", "POST", schema='"int"') == {"id": 1}
        for verb, cluster in (("backup", old), ("restore", new)):
            command = [sys.executable, "-m", "blumfeld", verb, tmp_path / "backup", "-b", cluster.bootstrap_servers]
            subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
        assert call(f"{new.schema_registry_url}/subjects/s/versions", "POST", schema='"long"') == {"id": 2001}
        assert call(f"{new.schema_registry_url}/schemas/ids/1") == {"schema": '"int"'}


def is_read_right(writer, url, id):
    return not BOX.misread(writer, call(f"{url}/schemas/ids/{id}")["schema"])


@pytest.mark.parametrize("way", ["backup", "mirror"])
def test_a_copy_of_a_registry_has_the_ids_of_both_numberings(tmp_path, way):
    with local_cluster(1) as old, local_cluster(1) as new:
        for writer in (SOURCE, PYTHON):
            id_for(writer, old.schema_registry_url, "s-value", "/versions")
        source, destination = old.bootstrap_servers, new.bootstrap_servers
        lines = {
            "backup": [f"backup {tmp_path}/saved -b {source}", f"restore {tmp_path}/saved -b {destination}"],
            "mirror": [f"mirror --from {source} -b {destination} --switch"],
        }
        for line in lines[way]:
            subprocess.run([sys.executable, "-m", "blumfeld", *line.split()], check=True, stdout=subprocess.DEVNULL)
        url = new.schema_registry_url
        assert [id_for(writer, url, "s-value") for writer in SERIALIZERS] == [2, 1, 2, 2]
        assert (is_read_right(PYTHON, url, 2), call(f"{url}/subjects")) == (True, ["s-value"])


@pytest.mark.parametrize("restarts", [False, True])
def test_no_id_is_used_again_after_the_topic_was_deleted(restarts):
    with local_cluster(1) as cluster, ExitStack() as stack:
        process, url = stack.enter_context(registry(cluster.bootstrap_servers))
        ids = []
        for schema in ('"int"', '"long"', '"string"'):
            ids.append(call(f"{url}/subjects/s/versions", "POST", schema=schema)["id"])
            if restarts:
                process.kill()
            with Admin(bootstrap_servers=cluster.bootstrap_servers) as admin:
                assert not any(admin.delete_topics(["_schemas"]).values())
            if restarts:
                process, url = stack.enter_context(registry(cluster.bootstrap_servers))
        assert ids == [1, 1001, 2001]


def test_a_secured_cluster_wants_logins_and_the_rights_on_the_topic(tmp_path, blumfeld):
    port = free_ports(2)
    listener = f"https://127.0.0.1:{port + 1}"
    blumfeld(f"up -n 1 --secure --detach --no-console --registry-port 0 --port {port}")
    try:
        url = json.loads((tmp_path / "cluster.json").read_text())["schema_registry_url"]
        admin = "admin:" + json.loads((tmp_path / "client.json").read_text())["sasl.password"]
        tls = ssl.create_default_context(cafile=tmp_path / "ca.pem")
        blumfeld("user create ann", "secret-of-ann")
        blumfeld("acl add --allow-principal User:ann --operation Write --topic orders")

        def code(path, method="GET", login="ann:secret-of-ann", **body):
            return call(url + path, method, login, tls, **body).get("error_code")

        assert [code("/config", login=login) for login in (None, "ann:wrong", "ann:", admin)] == [401, 401, 401, None]
        assert code("/subjects/orders-value/versions", "POST", schema='"int"') is None
        assert code("/subjects/orders-value/versions?force=true", "POST", schema='"null"') == 40301
        assert code("/subjects/other-value/versions", "POST", schema='"int"') == 40301
        assert code("/subjects/orders-value", "DELETE") == 40301
        assert code("/mode/orders-value", "PUT", mode="IMPORT") == 40301
        assert code("/config", "PUT", compatibility="NONE") == 40301
        assert code("/config", "PUT", admin, compatibility="NONE") is None
        assert code("/mode/orders-value", "PUT", mode=None) == 40301

        # A lookup needs no permission. The file also takes id 3, for JavaScript's indexes.
        assert code("/subjects/other-key/versions", "POST", admin, **BOX.request(JAVA)) is None
        assert call(f"{url}/subjects/other-key", "POST", "ann:secret-of-ann", tls, **BOX.request(JAVA))["id"] == 2

        blumfeld("down")
        blumfeld(
            f"up --detach --no-console --no-registry --set blumfeld.registry.listener={listener} "
            f"--set blumfeld.registry.client.config={tmp_path}/client.properties"
        )
        assert register_when_listening(listener, tls=tls)["error_code"] == 401
        assert register_when_listening(listener, tls=tls, login="ann:secret-of-ann")["error_code"] == 40301
        assert register_when_listening(listener, tls=tls, login=admin) == {"id": 4}
    finally:
        blumfeld("down")


def test_no_address_is_printed_if_the_key_store_is_missing(tmp_path):
    options = ["-b", f"127.0.0.1:{free_ports(1)}", "--port", "0", "--key-store", tmp_path / "missing.pem"]
    result = subprocess.run([sys.executable, "-m", "blumfeld", "registry", *options], capture_output=True, text=True)
    assert (result.returncode, result.stdout) == (1, "")
    assert "missing.pem cannot be read" in result.stderr


@pytest.mark.parametrize(("offset", "owner"), [(CONTROLLER_PORT_OFFSET, "node 1"), (1, "the console")])
def test_up_starts_nothing_if_the_registry_would_share_a_port(tmp_path, offset, owner):
    port = free_ports(2)
    options = f"-n 1 --dir {tmp_path} --port {port} --console-port {port + 1} --registry-port {port + offset}"
    result = subprocess.run([sys.executable, "-m", "blumfeld", "up", *options.split()], capture_output=True, text=True)
    assert f"{owner} uses port {port + offset}" in result.stderr
    assert not (tmp_path / "node-1" / "node.log").exists()


def test_the_example_of_the_manual_prints_what_the_page_shows(tmp_path):
    page = (Path(__file__).parents[3] / "docs" / "schemas.md").read_text()
    (tmp_path / "orders.sh").write_text(page.split("```")[1].removeprefix("sh"))
    command = [sys.executable, "-m", "blumfeld", "run", "-n", "1", "--", "sh", "orders.sh"]
    variables = os.environ | {"PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"}
    done = subprocess.run(command, cwd=tmp_path, env=variables, check=True, capture_output=True, text=True)
    assert_shown(page, done.stdout + done.stderr)
