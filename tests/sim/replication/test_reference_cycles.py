"""Brokers collect garbage rarely, so a reference cycle would keep its logs and buffers for a long time."""

import asyncio
import gc
import weakref

from broker.replication.follower_session import FollowerSession
from tests.sim.tiering.tiered_cluster import T0, simulated


def test_a_stream_that_follows_no_partition_any_more_is_freed_at_once(monkeypatch):
    sessions, follow = weakref.WeakSet(), FollowerSession.follow
    monkeypatch.setattr(FollowerSession, "follow", lambda self, each: sessions.add(self) or follow(self, each))
    # The simulation itself must not keep finished tasks.
    monkeypatch.setattr("tests.sim.simulator.loop._TASKS_SWEEP", 1)

    async def story(lab):
        await lab.create(remote_storage_enable=False)
        await lab.write(range(3))
        assert len(sessions) == 2
        await lab.admin.delete_topics([T0.topic])
        await asyncio.sleep(10)
        assert len(sessions) == 0

    gc.disable()
    try:
        simulated()(story)()
    finally:
        gc.enable()
