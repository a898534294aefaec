"""A fake cluster in a thread of its own, for the blocking clients."""

import pytest

from client.sync.loop_thread import LoopThread
from tests.unit.client.fake_cluster import FakeCluster


@pytest.fixture
def fake():
    thread = LoopThread("fake cluster")
    cluster = thread.wait(thread.call(FakeCluster).__aenter__())
    cluster.add_topic("orders")
    yield cluster
    thread.wait(cluster.__aexit__(None, None, None))
    thread.stop()
