"""The clusters of a console. Each has its own application below /clusters/NAME/, and the first also at /."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

from starlette.responses import PlainTextResponse, RedirectResponse
from starlette.types import ASGIApp, Receive, Scope, Send

from tools.console.app import create_app
from tools.console.fault_control import FaultControl
from tools.console.node_control import NodeControl
from tools.console.session import Session
from tools.http.access import AccessPolicy
from tools.http.server import error_response, guard
from tools.registry_target import RegistryTarget

#: A page needs no token, so the text must not list the clusters.
_UNKNOWN: Final = "this console has no such cluster -> open the address that it printed, and choose one in the header"


@dataclass(frozen=True, slots=True, kw_only=True)
class ShownCluster:
    """A cluster of a console. Only a console's single cluster may lack a `name`."""

    registry: RegistryTarget
    name: str = ""
    read_only: bool = False
    nodes: NodeControl | None = None
    faults: FaultControl | None = None


def route_by_cluster(sessions: Mapping[str, Session], policy: AccessPolicy) -> ASGIApp:
    """Return the application that passes each request to that of its cluster. `sessions` are by name."""
    apps = {
        name: create_app(session, replace(policy, read_only=session.read_only), name, list(sessions))
        for name, session in sessions.items()
    }
    first = next(iter(apps.values()))

    async def route(scope: Scope, receive: Receive, send: Send) -> None:
        app = first
        match scope["path"].split("/", 3):
            case ["", "clusters", name, rest] if name in apps:
                # The access policy and the routes must see the same path.
                app, scope = apps[name], {**scope, "path": f"/{rest}"}
            case ["", "clusters", name] if name and name in apps:
                # The page's addresses are relative, so its own must end with a slash.
                app = partial(guard, RedirectResponse(f"{name}/"), policy)
            case ["", "clusters", _, rest] if rest.startswith("api/"):
                app = partial(guard, error_response(404, _UNKNOWN), policy)
            case ["", "clusters", *_]:
                app = partial(guard, PlainTextResponse(_UNKNOWN, 404), policy)
        await app(scope, receive, send)

    return route
