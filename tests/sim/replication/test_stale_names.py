"""Nodes whose names lead to each other's addresses lose nothing, and recover once the names are right."""

import asyncio

import pytest

from tests.guarantees.rows import NODES, started
from tests.sim.replication.site import Site


@pytest.mark.parametrize("failing", ["nodes", "brokers"])
@pytest.mark.parametrize(("moved", "stale"), [((1, 2, 3), NODES), ((2, 3), (1,)), ((1, 2), NODES)], ids=str)
def test_the_cluster_recovers_from_stale_names(moved, stale, failing):
    async def story(site):
        application, network = await started(site), site.world.network
        await site.down(dict.fromkeys(moved, "stop"))
        for source in stale:
            for node, other in zip(moved, (*moved[1:], moved[0]), strict=True):
                network.stale_names[f"node-{source}", f"node-{node}"] = f"node-{other}"
        site.up(*moved)
        await asyncio.sleep(20)
        network.stale_names.clear()
        await site.until(lambda: all(len(state.isr) == 3 for _, _, state in site.image.partitions()))
        await application.check()

    Site(seed=2, failing=failing, settings={"blumfeld.node.port": "9094"}).run(story)
