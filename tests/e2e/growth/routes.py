"""How each route of the console is called. Its work includes the monitor's first sample, if the route needs that."""

import asyncio
import base64

from client.admin.admin import NewTopic
from client.offsets import LATEST
from tests.e2e.growth.sites import SCHEMA, commit_all, create_topics, create_users
from tools.console.app import ROUTES
from tools.console.session import Session
from tools.http.arguments import Arguments
from tools.reports.access import entry_as_json

_HANDLERS = {path: handler for (_, path), handler in ROUTES.items()}
#: A name is a route, and may end with a remark in parentheses.
ENTRIES = {}


def all_routes():
    return list(_HANDLERS)


def _route(name, arguments=lambda site, new: {}, *, before=None, after=None, step=lambda site: {}):
    """`before` may return more arguments. A scan is advanced to its end, with the arguments of `step`."""

    async def program(site, counted):
        session, new = Session(site.registry), site.new_name()
        async with session.running():
            more = None if before is None else await before(site, session.admin, new)
            with counted:
                given = arguments(site, new) | (more or {})
                result = await _HANDLERS[name.partition(" (")[0]](session, Arguments(given))
                while isinstance(result, dict) and result.get("is_done") is False:
                    result = await _HANDLERS["scan/advance"](session, Arguments({"scan": result["scan"]} | step(site)))
            if after is not None:
                await after(site, session.admin, new)

    ENTRIES[name] = lambda site, counted: asyncio.run(program(site, counted))


def _given(**values):
    return lambda site, new: values


def _named(**values):
    return lambda site, new: {"name": new} | values


def _all_topics(**values):
    return lambda site, new: {"topic": "wide", "topics": ",".join(site.topics)} | values


def _new_topic(site, admin, new):
    return create_topics(admin, [NewTopic(name=new, partitions=site.size, replication_factor=1)])


def _delete_topic(site, admin, new):
    return admin.delete_topics([new])


def _entries(site, new):
    return {"entries": list(map(entry_as_json, site.acls(new)))}


def _file(site):
    lines = "".join(f'{{"id": {number}}}\n' for number in range(site.size))
    return {"piece": base64.b64encode(lines.encode()).decode(), "is_last": True}


async def _ends(site, admin, _):
    ends = await admin.list_offsets(dict.fromkeys(site.partitions_of("wide"), LATEST))
    return {"ends": {str(partition.partition): end.offset for partition, end in ends.items()}}


async def _new_acls(site, admin, new):
    await admin.create_acls(site.acls(new))


async def _new_subject(site, _, new):
    registry = site.registry.open()
    registry.register(new, registry.version("s-000").schema)


_RECORD = {"topic": "wide", "partition": 0, "offset": 0}
_RULE = {"resource_type": "TOPIC", "operation": "READ", "name": "t-000", "user": "reader"}

for _name in (
    *("status", "overview", "topics", "subjects", "groups", "transactions", "acls", "acls/denials", "users"),
    *("quotas", "brokers", "broker/settings"),
):
    _route(_name)
for _name in ("topic", "topic/identity", "topic/partitions", "topic/history"):
    _route(_name, _given(name="wide"))
_route("topics/activity", lambda site, _: {"names": ",".join(["wide", *site.topics])})
_route(
    "topic/create",
    lambda site, new: {"name": new, "partitions": site.size, "replicas": 1, "configs": {}},
    after=_delete_topic,
)
_route("topic/configure", _given(name="scratch", configs={"retention.ms": "-1"}))
_route(
    "topic/grow", lambda site, new: {"name": new, "partitions": site.size + 1}, before=_new_topic, after=_delete_topic
)
_route("topic/reassign", _given(name="scratch", partition=0, brokers="1,2"))
_route("topic/empty", _given(name="scratch"))
_route("topic/delete", _named(), before=_new_topic)
_route("record/value", _given(**_RECORD))
_route("record/resend", _given(**_RECORD, to="scratch"))
_route("records/search", _given(topic="wide"))
_route("records/search (a filter)", _given(topic="wide", text="absent", **{"from": "beginning"}))
_route("records/export", lambda site, _: {"topic": "wide", "records": [[number, 0] for number in range(site.size)]})
_route("records/send", _given(topic="scratch", key="key", value="{}"))
_route("records/count", _given(topic="wide", path="id"))
_route("records/export-all", _given(topic="wide", format="csv"))
_route("records/latest", _given(topic="wide"))
_route("records/find", _given(topic="wide", text="absent"))
_route(
    "records/find (several topics)",
    lambda site, _: {"topics": ",".join(site.topics[: site.size // 8]), "text": "absent"},
)
for _name in ("file/check", "file/load"):
    _route(_name, _given(topic="scratch", head="", format="json-values", key_field="id"), step=_file)
_route("replay/value", _given(**_RECORD))
_route("replay/preview", _given(topic="wide", to="scratch"))
_route("replay/send", _given(topic="wide", to="scratch"), before=_ends)
_route("replay/send-one", _given(**_RECORD, to="scratch"))
_route("subject", _given(name="s-000"))
_route("subject/sample", _given(name="s-000"))
_route("subject/check", _given(name="s-000", text=SCHEMA))
_route("subject/register", _named(text=SCHEMA, type="AVRO", references=[]))
_route("subject/level", _given(name="s-000", level="FULL"))
_route("subject/delete", _named(), before=_new_subject)
_route("groups (of a topic)", _given(topic="wide"))
_route("group", _given(name="all"))
_route("group (a share group)", _given(name="queue"))
_route("group/time-lag", _given(name="all"))
_route("group/seek", _given(name="all", topic="wide", to="beginning"))
_route("group/delete", _named(), before=commit_all)
_route("acls/expand", _given(**_RULE))
_route("acls/check", _given(**_RULE))
_route("acls/add", _entries)
_route("acls/remove", _entries, before=_new_acls)
_route("user/create", _named(password="secret"))
_route("user/password", _given(name="u-000", password="other"))
_route("user/delete", _named(), before=lambda _, admin, new: create_users(admin, [new]))
_route("quota/set", lambda _, new: {"entity": {"user": new}, "limits": {"producer_byte_rate": "1000000"}})
_route("broker/configure", _given(configs={"num.partitions": "1"}, dry_run=True))

#: The routes without an entry, by the reason.
LEFT_OUT = {
    "the entries of the scans call it": ("scan/advance",),
    "it asks no broker": (
        *("node", "scan/interrupt", "scan/stop", "faults", "fault/choices", "fault/add", "fault/clear"),
    ),
    "it runs until it is stopped": ("load/start", "load/stop"),
    "it is about one transactional id": ("transaction/abort",),
}
