"""No route changes another cluster or topic than its page has shown."""

import asyncio

import httpx
import pytest

from tests.unit.client.fake_cluster import FakeCluster
from tools.console import app
from tools.console.session import Session
from tools.console.shown_ids import CLUSTER_HEADER
from tools.http.access import AccessPolicy, is_change
from tools.registry_target import RegistryTarget
from tools.target import Target

CHANGES = [path for method, path in app.ROUTES if is_change(method, f"/api/{path}")]
#: These act on the cluster's directory or on the console itself.
LOCAL = {"node", "load/stop", "fault/add", "fault/clear"}


def statuses(monkeypatch, *, first_seen=None, is_read_only_elsewhere=False, headers=None, **arguments):
    """Return the status of each changing route, whose handler does nothing."""

    async def succeed(session, arguments):
        return {}

    async def main():
        async with FakeCluster(1) as fake:
            fake.add_topic("orders")
            registry = RegistryTarget(
                target=Target(bootstrap_servers=fake.bootstrap_servers, timeout_ms=9000, settings={})
            )
            session = Session(registry, read_only_sessions=[Session(registry)] if is_read_only_elsewhere else [])
            session.cluster_id = first_seen
            transport = httpx.ASGITransport(app.create_app(session, AccessPolicy()))
            async with session.running(), httpx.AsyncClient(transport=transport, base_url="http://127.0.0.1") as client:
                body = {"name": "orders", "topic": "orders"} | arguments
                return {it: (await client.post(f"/api/{it}", json=body, headers=headers)).status_code for it in CHANGES}

    monkeypatch.setattr(app, "ROUTES", dict.fromkeys(app.ROUTES, succeed))
    return asyncio.run(main())


def test_a_change_of_the_same_cluster_passes(monkeypatch):
    assert set(statuses(monkeypatch).values()) == {200}


@pytest.mark.parametrize("cause", [{"first_seen": "another"}, {"is_read_only_elsewhere": True}])
def test_no_change_reaches_another_cluster_or_a_read_only_one(monkeypatch, cause):
    assert {path for path, status in statuses(monkeypatch, **cause).items() if status != 502} == LOCAL


@pytest.mark.parametrize("shown", [{"headers": {CLUSTER_HEADER: "another"}}, {"topic_id": "A" * 22}])
def test_no_route_takes_a_change_from_a_page_that_has_shown_something_else(monkeypatch, shown):
    assert set(statuses(monkeypatch, **shown).values()) == {409}
