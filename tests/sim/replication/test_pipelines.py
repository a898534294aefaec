"""Requests of several APIs on one connection, with writes among them, which the seeds lack."""

import asyncio
from unittest.mock import patch

import pytest

from broker.api.overlaps import OVERLAPS
from client.admin.admin import NewTopic
from cluster.ids import TopicPartition
from cluster.wire.messages.fetch import FETCH
from cluster.wire.messages.list_offsets import LIST_OFFSETS
from cluster.wire.messages.produce import PRODUCE
from tests.sim.replication.pipeliners import COMPARED, Pipeliner
from tests.sim.simulator.clients import Client
from tests.sim.simulator.loop import Violation
from tests.sim.simulator.story_cluster import StoryCluster

PARTITION = TopicPartition("t", 0)


async def two_clients_mix_apis(cluster):
    async def send(name, seed):
        client = Client(cluster.world, cluster.world.loop.new_process(name, "clients"), seed)
        pipeliner = Pipeliner(client, [PARTITION], commits=False, writes=True)
        for _ in range(60):
            await pipeliner.send_pipeline(PARTITION)

    await cluster.admin.create_topic(NewTopic(name="t", assignments=[(1, 2, 3)]))
    await asyncio.sleep(1)
    await asyncio.gather(send("one", 1), send("other", 2))
    assert cluster.world.observer.coverage[COMPARED] > 100


def test_no_response_shows_an_older_state_than_the_one_before_it():
    StoryCluster({}).run(two_clients_mix_apis)


@pytest.mark.parametrize(("later", "earlier"), [(LIST_OFFSETS, FETCH), (LIST_OFFSETS, PRODUCE)])
def test_a_wrong_row_in_the_table_of_overlaps_is_noticed(later, earlier):
    with patch.dict(OVERLAPS, {later: (earlier,)}), pytest.raises(Violation, match="S28"):
        StoryCluster({}).run(two_clients_mix_apis)
