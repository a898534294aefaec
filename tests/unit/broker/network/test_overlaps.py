"""A request begins after the earlier ones of its connection are answered, unless the table has an exception."""

from dataclasses import replace
from itertools import product

import pytest

from broker.api.guards.table import GUARDS
from broker.api.overlaps import OVERLAPS, overlapped_keys
from broker.requests.registry import ApiTable, Route, VersionRange
from broker.requests.responses import DeferredResponse
from cluster.wire.messages.fetch import FETCH
from cluster.wire.messages.produce import PRODUCE
from tests.unit.broker.api.guards.guarded import GuardedBroker
from tests.unit.broker.api.rig import turn
from tests.unit.broker.network.wire_rig import Client, on_loop, sent


class WaitingBroker:
    """Serves every API, and answers a request only when the test says so."""

    def __init__(self):
        self.waiting = []
        routes = [
            Route(api, api.request, api.versions, VersionRange(api.key, 0, 0), self._handle, None) for api in GUARDS
        ]
        self.table = ApiTable(replace(route, overlaps=overlapped_keys(route.api)) for route in routes)

    def _handle(self, request, context):
        self.waiting.append((request.api, DeferredResponse()))
        return self.waiting[-1][1]

    async def answer(self, index=0):
        api, deferred = self.waiting.pop(index)
        deferred.complete(api.response())
        await turn()


def request(api, correlation_id):
    return sent(api.request(), api.versions[-1], correlation_id)


@pytest.mark.long
@on_loop
async def test_of_all_pairs_of_apis_only_those_in_the_table_overlap():
    broker, overlapping = WaitingBroker(), set()
    client = Client(table=broker.table)
    frames = {api: request(api, 1) for api in GUARDS}
    for earlier, later in product(GUARDS, repeat=2):
        client.send(frames[earlier] + frames[later])
        if len(broker.waiting) == 2:
            overlapping.add((earlier, later))
        await broker.answer()
        await broker.answer()
    assert overlapping == {(earlier, later) for later, apis in OVERLAPS.items() for earlier in apis}
    assert len(client.answered) == 2 * len(GUARDS) ** 2


@on_loop
async def test_a_request_waits_for_all_earlier_ones_in_whatever_order_they_are_answered():
    broker = WaitingBroker()
    client = Client(table=broker.table)
    client.send(request(PRODUCE, 1) + request(PRODUCE, 2) + request(FETCH, 3) + request(PRODUCE, 4))
    await broker.answer(1)
    assert [api for api, _ in broker.waiting] == [PRODUCE]
    await broker.answer()
    assert [api for api, _ in broker.waiting] == [FETCH]
    await broker.answer()
    await broker.answer()
    assert (client.answered, client.transport.reading) == ([1, 2, 3, 4], True)


def test_the_table_is_transitive():
    for apis in OVERLAPS.values():
        assert {earlier for api in apis for earlier in OVERLAPS.get(api, ())} <= set(apis)


@on_loop
async def test_the_routes_of_a_broker_have_the_rows_of_the_table(tmp_path):
    routes = GuardedBroker(tmp_path, ()).table.values()
    assert {route.api for route in routes if route.overlaps} == OVERLAPS.keys()
