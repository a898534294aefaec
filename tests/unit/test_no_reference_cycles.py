"""What a node does again and again is freed without the garbage collector, which runs rarely in a node."""

import asyncio
import gc
from contextlib import suppress
from dataclasses import replace

import pytest

from broker.api.guards.access import AccessControl
from broker.api.guards.common import map_response
from broker.api.pending_response import PendingResponse
from broker.requests.responses import RequestContext, await_response
from broker.security.audit_log import AuditLog
from broker.security.authorizer import AccessRules
from cluster.host.jobs import Threads
from cluster.host.spawner import TaskSpawner
from cluster.ids import Endpoint
from cluster.metadata.history import HistoryQuery
from cluster.rpc.replication_pb2 import FollowerFrame, Hello
from cluster.seams import Stream
from cluster.security.quotas import QuotaEntity, QuotaPart
from cluster.wire.messages.groups import ListGroupsRequest, ListGroupsResponse
from controller.history.store import HistorySearch
from tests.fakes.clocks import ManualClock
from tests.fakes.open_net import open_net
from tests.unit.broker.api.rig import turn
from tests.unit.broker.network.wire_rig import Client, heartbeat
from tests.unit.broker.replication.managers import leader_streams


async def a_client_with_a_quota_disconnects():
    client = Client()
    client.client_quotas.follow({QuotaEntity(parts=(QuotaPart(kind="user", name="u"),)): {"producer_byte_rate": 1.0}})
    client.send(heartbeat(1))
    await turn()
    client.lose()
    client.transport.protocol = None
    client.handlers.contexts.clear()
    return client.connection


async def the_acls_change():
    access = AccessControl(
        rules=AccessRules(), audit_log=AuditLog(ManualClock()), creates_topics=True, deletes_topics=True
    )
    subject = access.subject(RequestContext(0, "c", "PLAINTEXT", "10.0.0.9:5000"))
    access.follow(replace(access.image, acls=set()))
    return subject


async def a_guard_changes_a_delayed_response():
    pending = PendingResponse()
    asyncio.get_running_loop().call_soon(pending.respond, ListGroupsResponse())
    await await_response(map_response(pending, lambda _: None, ListGroupsRequest(), 0))
    return pending


async def a_job_on_a_thread_fails():
    def fail():
        raise FileNotFoundError

    threads = Threads(1, "failing")
    with suppress(FileNotFoundError):
        await threads.start(fail).wait()
    threads.close()
    return FileNotFoundError()


async def the_history_is_searched():
    search = HistorySearch(HistoryQuery(), [])
    search.search_next()
    return search


async def a_node_disconnects():
    server, caller = open_net("broker-1"), open_net("broker-2")
    server.serve_stream("t.T/Talk", lambda _, stream: stream.send(b"word"))
    stream = await caller.open(await server.start(Endpoint("127.0.0.1", 0)), "t.T/Talk", 60_000)
    await stream.recv()
    await caller.stop()
    await server.stop()
    await turn()
    return stream.connection


async def a_follower_closes_its_stream():
    stream = ClosingStream()
    await leader_streams(open_net("broker-1"), TaskSpawner(pytest.fail), None)._serve("broker-2", stream)
    await turn()
    return stream


class ClosingStream(Stream):
    async def recv(self):
        return FollowerFrame(hello=Hello(broker_id=2)).SerializeToString()

    async def consume(self, on_message):
        await turn()

    async def send(self, message):
        pass

    def abort(self):
        pass


@pytest.mark.long
@pytest.mark.parametrize(
    "event",
    [
        a_client_with_a_quota_disconnects,
        the_acls_change,
        a_guard_changes_a_delayed_response,
        a_job_on_a_thread_fails,
        the_history_is_searched,
        a_node_disconnects,
        a_follower_closes_its_stream,
    ],
)
def test_no_object_is_left_for_the_garbage_collector(event):
    """Each event returns an object of the type that must be freed."""
    gc.collect()
    gc.set_debug(gc.DEBUG_SAVEALL)
    try:
        kind = type(asyncio.run(event()))
        gc.collect()
        assert not any(type(each) is kind for each in gc.garbage)
    finally:
        gc.set_debug(0)
        gc.garbage.clear()
