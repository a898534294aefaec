"""A broker that has handed over its leaderships tells its clients where they went before it closes its port."""

import asyncio

from client.admin.admin import NewTopic
from cluster.wire.messages.metadata import MetadataRequest
from tests.sim.replication.site import Site


def test_a_client_still_gets_a_response_after_the_handover():
    async def story(site):
        await site.admin.create_topic(NewTopic(name="t", assignments=[(3, 1, 2)]))
        connection = await site.admin.cluster.connection(3)
        stop = asyncio.ensure_future(site.down({3: "stop"}))
        await site.until(lambda: site.image.topic("t").partitions[0].leader != 3)
        await asyncio.sleep(0.6)
        response = await connection.call(MetadataRequest(topics=None), timeout_ms=1000)
        assert response.topics[0].partitions[0].leader_id == 1
        await stop

    Site(seed=2, failing="brokers").run(story)
