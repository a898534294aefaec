"""Tests that a client gets only the decisions that it may describe."""

import asyncio
from dataclasses import replace

import pytest

from broker.api.admin.history import HistoryReader
from broker.api.guards.access import access_control_of
from broker.requests.responses import RequestContext
from cluster.config.properties import BrokerProperties
from cluster.errors import ErrorCode
from cluster.security.acls import AclOperation, AclResourceType
from cluster.wire.messages.history import HistoryFilter
from controller.history.store import HistorySearch
from tests.fakes.clocks import ManualClock
from tests.unit.broker.api.guards.guarded import AUTHORIZER, entry
from tests.unit.controller.world import World


class OneController(World):
    async def query_history(self, query):
        self.machine.history.snapshot()
        search = HistorySearch(query, self.machine.history.blocks_after(query.after_offset))
        while search.search_next():
            pass
        return search.result()


def describe(operation, **filters):
    """Describe the history as a user who may do only `operation`, on the topic `mine`."""
    world = OneController()
    world.start(1)
    world.create("mine", (1,), retention_ms="5")
    world.create("secret", (1,))
    access = access_control_of(BrokerProperties.of(AUTHORIZER), ManualClock())
    access.follow(replace(world.image, acls=frozenset([entry("ann", operation, AclResourceType.TOPIC, "mine")])))
    context = RequestContext(0, "test", "PLAINTEXT", "127.0.0.1:1", "User:ann", "127.0.0.1")
    return asyncio.run(HistoryReader(world, access).describe(HistoryFilter(**filters), context))


def test_hidden_decisions_are_omitted_and_do_not_use_up_the_limit():
    decisions = describe(AclOperation.DESCRIBE, limit=2).decisions
    assert [(each.topic, each.kind) for each in decisions] == [("mine", "topic"), ("mine", "partition")]


def test_config_changes_require_describe_configs():
    decisions = describe(AclOperation.ALL, limit=100).decisions
    assert [each.kind for each in decisions] == ["topic", "partition", "config"]
    assert decisions[-1].text == "mine: retention.ms default → 5"


@pytest.mark.parametrize(
    ("filters", "code"),
    [
        ({"topic": "secret"}, ErrorCode.TOPIC_AUTHORIZATION_FAILED),
        ({"topic": "unknown"}, ErrorCode.TOPIC_AUTHORIZATION_FAILED),
        ({"node_id": 1}, ErrorCode.CLUSTER_AUTHORIZATION_FAILED),
    ],
)
def test_naming_a_forbidden_subject_is_an_error(filters, code):
    history = describe(AclOperation.ALL, limit=100, **filters)
    assert (history.error_code, list(history.decisions)) == (code, [])
