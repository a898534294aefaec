"""What the registry makes of a broker's refusal."""

import asyncio
from types import SimpleNamespace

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
