"""The console's ASGI application for one cluster: its routes, static files and error responses."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Any, Final

from starlette.applications import Starlette
from starlette.requests import ClientDisconnect, Request
from starlette.responses import JSONResponse, Response
from starlette.routing import Mount, Route
from starlette.staticfiles import StaticFiles
from starlette.types import ASGIApp

from client.schemas.registry import SchemaRegistryError
from cluster.config.values import ConfigError
from cluster.errors import KafkaError
from cluster.wire.primitives import EncodeError
from tools.changes.errors import PreviewOutdated
from tools.console import (
    acls,
    brokers,
    faults,
    file_loads,
    groups,
    overview,
    quotas,
    records,
    replays,
    schemas,
    summaries,
    topics,
    users,
)
from tools.console.session import Session, Stalled
from tools.console.shown_ids import CLUSTER_HEADER, check_shown_ids
from tools.http.access import AccessPolicy, is_change
from tools.http.arguments import Arguments, BadRequest
from tools.http.server import BODY_BYTES_MAX as BODY_BYTES_MAX
from tools.http.server import error_response, guard, read_json
from tools.replay.editing import EditError
from tools.reports.errors import ErrorKind, kind_of
from tools.search.content import FilterError
from tools.search.undecoded import NotDecoded
from tools.security.acl_rules import RuleError
from tools.security.quotas import QuotaError

Handler = Callable[[Session, Arguments], Awaitable[Any]]

#: The routes below /api/. A GET changes nothing in the cluster.
ROUTES: Final[dict[tuple[str, str], Handler]] = {
    ("GET", "status"): overview.status,
    ("GET", "overview"): overview.overview,
    ("POST", "node"): overview.node_action,
    ("POST", "load/start"): overview.start_load,
    ("POST", "load/stop"): overview.stop_load,
    ("GET", "topics"): topics.list_topics,
    ("GET", "topics/activity"): topics.activity,
    ("GET", "topic"): topics.describe_topic,
    ("GET", "topic/identity"): topics.identity,
    ("GET", "topic/partitions"): topics.partitions,
    ("GET", "topic/history"): topics.history,
    ("POST", "topic/create"): topics.create,
    ("POST", "topic/configure"): topics.configure,
    ("POST", "topic/grow"): topics.grow,
    ("POST", "topic/reassign"): topics.reassign,
    ("POST", "topic/empty"): topics.empty,
    ("POST", "topic/delete"): topics.delete,
    ("GET", "record/value"): records.long_value,
    ("POST", "record/resend"): replays.resend,
    ("POST", "records/search"): records.search,
    ("POST", "records/export"): records.export,
    ("POST", "records/send"): records.send,
    ("POST", "records/count"): summaries.count,
    ("POST", "records/export-all"): summaries.export,
    ("POST", "records/latest"): summaries.latest,
    ("POST", "records/find"): summaries.find,
    ("POST", "file/check"): file_loads.check,
    ("POST", "file/load"): file_loads.load,
    ("POST", "scan/advance"): summaries.advance,
    ("POST", "scan/interrupt"): summaries.interrupt,
    ("POST", "scan/stop"): summaries.stop,
    ("GET", "replay/value"): replays.value_text,
    ("POST", "replay/preview"): replays.preview,
    ("POST", "replay/send"): replays.send,
    ("POST", "replay/send-one"): replays.send_one,
    ("GET", "subjects"): schemas.list_subjects,
    ("GET", "subject"): schemas.describe_subject,
    ("POST", "subject/check"): schemas.check,
    ("GET", "subject/sample"): schemas.sample_value,
    ("POST", "subject/register"): schemas.register,
    ("POST", "subject/level"): schemas.set_level,
    ("POST", "subject/delete"): schemas.delete,
    ("GET", "groups"): groups.list_groups,
    ("GET", "group"): groups.describe_group,
    ("GET", "group/time-lag"): groups.time_lag,
    ("POST", "group/seek"): groups.seek,
    ("POST", "group/delete"): groups.delete,
    ("GET", "transactions"): groups.open_transactions,
    ("POST", "transaction/abort"): groups.abort_transaction,
    ("GET", "acls"): acls.list_entries,
    ("GET", "acls/expand"): acls.expand,
    ("GET", "acls/check"): acls.check,
    ("GET", "acls/denials"): acls.denials,
    ("POST", "acls/add"): acls.add,
    ("POST", "acls/remove"): acls.remove,
    ("GET", "users"): users.list_users,
    ("POST", "user/create"): users.create,
    ("POST", "user/password"): users.change_password,
    ("POST", "user/delete"): users.delete,
    ("GET", "quotas"): quotas.list_quotas,
    ("POST", "quota/set"): quotas.set_limits,
    ("GET", "brokers"): brokers.list_brokers,
    ("GET", "broker/settings"): brokers.settings,
    ("POST", "broker/configure"): brokers.configure,
    ("GET", "faults"): faults.list_faults,
    ("GET", "fault/choices"): faults.choices,
    ("POST", "fault/add"): faults.add,
    ("POST", "fault/clear"): faults.clear,
}

#: These send nothing to the brokers' addresses, so they work while another cluster responds there.
_WITHOUT_BROKERS: Final = (overview.status, overview.overview)

_REQUEST_TIMEOUT_S: Final = 60.0
_STATUSES: Final = {ErrorKind.INVALID: 400, ErrorKind.DENIED: 403, ErrorKind.NOT_FOUND: 404, ErrorKind.FAILED: 502}


def create_app(session: Session, policy: AccessPolicy, name: str = "", names: Sequence[str] = ()) -> ASGIApp:
    """`name` is that of the session's cluster, and `names` are those of all clusters of the console."""

    async def clusters(_: Request) -> Response:
        """Respond without the cluster, so that the user can leave one that is down."""
        return JSONResponse({"name": name, "names": names})

    routes = [
        Route("/api/clusters", clusters),
        *(
            Route(f"/api/{path}", partial(_serve, session, path, handler), methods=[method])
            for (method, path), handler in ROUTES.items()
        ),
        Mount("/", StaticFiles(directory=Path(__file__).with_name("static"), html=True)),
    ]
    return partial(guard, Starlette(routes=routes), policy)


async def _serve(session: Session, path: str, handler: Handler, request: Request) -> Response:
    response = await _respond(session, path, handler, request)
    if session.cluster_id is not None:
        response.headers[CLUSTER_HEADER] = session.cluster_id
    return response


async def _respond(session: Session, path: str, handler: Handler, request: Request) -> Response:
    try:
        async with asyncio.timeout(_REQUEST_TIMEOUT_S):
            arguments = Arguments(await read_json(request) if request.method == "POST" else request.query_params)
            if is_change(request.method, f"/api/{path}"):
                await check_shown_ids(session, path, arguments, request.headers)
            elif handler not in _WITHOUT_BROKERS:
                await session.check_identity()
            result = handler(session, arguments)
            return JSONResponse(await (result if request.method == "POST" else session.unless_stalled(result)))
    except (
        BadRequest,
        FilterError,
        NotDecoded,
        EditError,
        RuleError,
        QuotaError,
        ConfigError,
        EncodeError,
        ClientDisconnect,
    ) as error:
        return error_response(400, str(error))
    except KafkaError as error:
        return error_response(_STATUSES[kind_of(error)], session.format_error(error), error.code.name)
    except SchemaRegistryError as error:
        # Status 401 would be taken to be about the console's own token.
        return error_response(error.status if error.status in (403, 404, 409, 422) else 502, str(error))
    except PreviewOutdated as error:
        return error_response(409, str(error), "PREVIEW_OUTDATED")
    except Stalled as error:
        return error_response(503, str(error))
    except TimeoutError:
        return error_response(504, f"the request took more than {_REQUEST_TIMEOUT_S:.0f} s; check the cluster's status")
