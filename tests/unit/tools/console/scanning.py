"""Runs the console's scans against a fake cluster, step by step as the page does."""

from contextlib import asynccontextmanager

from tests.unit.client.fake_cluster import FakeCluster
from tools.console.app import ROUTES
from tools.console.session import Session
from tools.http.arguments import Arguments
from tools.registry_target import RegistryTarget
from tools.target import Target


@asynccontextmanager
async def fake_session(**settings):
    """Yield a fake cluster, and the running session of its console."""
    async with FakeCluster(1) as fake:
        target = Target(bootstrap_servers=fake.bootstrap_servers, timeout_ms=60_000, settings=settings)
        session = Session(RegistryTarget(target=target))
        async with session.running():
            yield fake, session


@asynccontextmanager
async def console(**settings):
    """Yield a fake cluster, and a function that returns all steps of a scan. `steps` has their further arguments."""
    async with fake_session(**settings) as (fake, session):

        async def scan(route, steps=(), **arguments):
            results, further = [await ROUTES["POST", route](session, Arguments(arguments))], iter(steps)
            while not results[-1]["is_done"]:
                step = Arguments(next(further, {}) | {"scan": results[-1]["scan"]})
                results.append(await ROUTES["POST", "scan/advance"](session, step))
            return results

        yield fake, scan
