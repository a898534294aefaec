"""How the registry creates its topic, and what the registry makes of a broker's refusal."""

import asyncio
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from cluster.errors import ErrorCode
from cluster.host.clock import SystemClock
from node.registry.errors import RegistryError
from node.registry.records import Record
from node.registry.topic import End, Topic


class ConnectionToCopy:
    async def call(self, request, timeout_ms):
        result = SimpleNamespace(
            error_code=ErrorCode.POLICY_VIOLATION, error_message="_schemas is a read-only mirrored topic"
        )
        return SimpleNamespace(responses=[SimpleNamespace(partition_responses=[result])])


def test_a_change_of_a_read_only_copy_is_refused_with_cause_and_cure():
    topic = Topic(SimpleNamespace(clock=SystemClock()), "_schemas")
    with pytest.raises(RegistryError, match=r"read-only mirrored topic.*source cluster's registry") as refusal:
        asyncio.run(topic.append(ConnectionToCopy(), End(bytes(16), 1, 0, 0), [Record(b"key", None)], 0))
    assert refusal.value.status == 422


@pytest.mark.parametrize(
    ("active", "fenced", "replicas", "minimum"), [(1, 0, 1, "1"), (1, 1, 2, "1"), (2, 1, 3, "2"), (5, 0, 3, "2")]
)
def test_a_topic_that_needs_only_one_replica_is_logged(monkeypatch, caplog, active, fenced, replicas, minimum):
    admin, cluster = AsyncMock(), AsyncMock(deadline=lambda: None)
    cluster.describe.return_value = SimpleNamespace(brokers=range(active), fenced=range(fenced))
    monkeypatch.setattr("node.registry.topic.Admin", lambda **_: admin)
    asyncio.run(Topic(cluster, "_schemas").create())
    (created,) = admin.create_topic.call_args.args
    assert (created.replication_factor, created.configs["min.insync.replicas"]) == (replicas, minimum)
    assert ("_schemas was created with min.insync.replicas=1" in caplog.text) == (minimum == "1")
