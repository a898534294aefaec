"""The admin client retries a call on another broker if the first one is paused. The first attempt must not count."""

import asyncio

from client.admin.admin import NewTopic
from tests.known_faults import KNOWN_FAULT, known_fault
from tests.sim.story_cluster import StoryCluster


def topics_after_a_pause(seed):
    """Delete a topic and create it again while a broker is paused. Return the topics after it has resumed."""
    names = []

    async def story(cluster):
        admin, topic = cluster.admin, NewTopic(name="orders", partitions=1, replication_factor=2)
        await admin.create_topic(topic)
        node = admin._cluster.metadata.controller_id
        broker, network = cluster.world.machines[node].running["broker"].process, cluster.world.network
        cluster.world.loop.pause(broker)
        # A real broker reads the request before the close. A simulated close would discard the request.
        network.at(network.now_s() + 0.1, lambda: network.cut("clients", f"node-{node}"))
        assert await admin.delete_topics(["orders"]) == {"orders": None}
        await admin.create_topic(topic)
        cluster.world.loop.resume(broker)
        network.heal("clients", f"node-{node}")
        await asyncio.sleep(5)
        names.extend(each.name for each in await admin.list_topics())

    StoryCluster({}, seed=seed).run(story)
    return names


@known_fault
def test_a_resumed_broker_does_not_delete_a_topic_that_was_created_again():
    assert [topics_after_a_pause(seed) for seed in range(3)] == [["orders"]] * 3, KNOWN_FAULT
