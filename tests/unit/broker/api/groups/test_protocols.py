"""The user of a disabled group protocol learns how to enable it."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from broker.api.groups.protocols import PROTOCOLS_KEY, GroupProtocols
from client.errors import heartbeat_failure
from cluster.errors import ErrorCode
from tests.unit.broker.api.rig import cluster_image


@pytest.mark.parametrize(
    ("kind", "cure"), [("consumer", "group.version 1"), ("share", "share.version 1"), ("streams", PROTOCOLS_KEY)]
)
def test_the_broker_logs_the_cure_once(kind, cure, caplog):
    images = SimpleNamespace(image=replace(cluster_image(), features={"group.version": 0, "streams.version": 1}))
    protocols = GroupProtocols(images, ["consumer"])
    assert [protocols.is_enabled(kind) for _ in range(2)] == [False, False]
    assert caplog.text.count(cure) == 1


def test_the_client_advises_the_cure_instead_of_a_newer_broker():
    assert heartbeat_failure(ErrorCode.UNSUPPORTED_VERSION, "g", None, "enable it").advice == "enable it"
    assert heartbeat_failure(ErrorCode.INVALID_REQUEST, "g", None, "enable it").advice != "enable it"
