"""Each cluster of a console has its own application, with its own access checks and faults."""

import pytest
from starlette.testclient import TestClient

from tools.console.app import ROUTES
from tools.console.clusters import route_by_cluster
from tools.console.session import Session
from tools.http.access import AccessPolicy
from tools.registry_target import RegistryTarget
from tools.target import Target

HOLD = {"action": "hold", "api": "Produce"}


class Proxy:
    def __init__(self):
        self.calls = []

    def proxy_servers(self):
        return "proxy.test:1"

    def call(self, path, fields=None):
        self.calls.append((path, fields))
        return []


@pytest.fixture
def proxies():
    return {"a": Proxy(), "b": Proxy(), "locked": Proxy(), "remote": None}


@pytest.fixture
def client(proxies):
    """A client of a console whose sessions never connect."""
    registry = RegistryTarget(target=Target(bootstrap_servers="kafka.test:1", timeout_ms=1, settings={}))
    sessions = {name: Session(registry, read_only=name == "locked", faults=proxy) for name, proxy in proxies.items()}
    app = route_by_cluster(sessions, AccessPolicy(token="token"))
    return TestClient(app, base_url="http://127.0.0.1", headers={"authorization": "Bearer token"})


@pytest.mark.parametrize(("prefix", "name"), [("", "a"), ("/clusters/a", "a"), ("/clusters/b", "b")])
def test_a_request_reaches_only_the_cluster_of_its_path(client, proxies, prefix, name):
    assert client.get(f"{prefix}/api/clusters").json() == {"name": name, "names": list(proxies)}
    assert client.post(f"{prefix}/api/fault/add", json=HOLD).status_code == 200
    assert [each for each, proxy in proxies.items() if proxy and proxy.calls] == [name]
    page = client.get(prefix or "/")
    assert (page.url.path, "main.js" in page.text) == (f"{prefix}/", True)


@pytest.mark.parametrize("prefix", ["/clusters/missing", "/clusters/", "/clusters/locked/clusters/a", "/clusters/a/"])
def test_a_wrong_path_reaches_no_cluster(client, prefix):
    assert client.get(f"{prefix}/api/clusters").status_code == 404


@pytest.mark.parametrize("path", ["/clusters", "/clusters/B", "/clusters/B/", "/clusters/B/api/status"])
def test_a_wrong_name_is_explained_without_naming_the_clusters(client, path):
    response = client.get(path)
    text = response.json()["error"] if "/api/" in path else response.text
    assert (response.status_code, text.startswith("this console has no such cluster -> ")) == (404, True)
    assert "locked" not in text
    assert client.get(path, headers={"host": "other.test"}).status_code == 403


@pytest.mark.long
def test_every_route_of_a_further_cluster_has_the_access_checks(client):
    for method, path in [*ROUTES, ("GET", "clusters")]:
        refused = [
            client.request(method, f"/clusters/b/api/{path}", json={}, headers=headers).status_code
            for headers in ({"authorization": ""}, {"origin": "http://other.test"})
        ]
        assert refused == [401, 403], path
    assert client.get("/clusters/b", headers={"host": "other.test"}, follow_redirects=False).status_code == 403


def test_a_read_only_cluster_and_a_remote_one_have_no_faults(client, proxies):
    for path in ("fault/add", "fault/clear"):
        refused = client.post(f"/clusters/locked/api/{path}", json={})
        assert (refused.status_code, "--read-only-cluster" in refused.text) == (403, True)
    assert "--read-only-cluster" in client.get("/clusters/locked/api/faults").json()["error"]
    assert "blumfeld up --faults" in client.get("/clusters/remote/api/faults").json()["error"]
    assert not proxies["locked"].calls


def test_a_delay_is_a_duration_and_all_other_fields_are_left_to_the_proxy(client, proxies):
    for delay in ("soon", "500", "0s"):
        assert f"{delay!r} is not a duration" in client.post("/api/fault/add", json={"delay": delay}).json()["error"]
    client.post("/api/fault/add", json={"action": "delay", "delay": "2s", "topci": "t"})
    assert proxies["a"].calls == [("fault/add", {"action": "delay", "delay_ms": 2000, "topci": "t"})]
