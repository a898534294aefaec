"""A start checkpoint has no checksum, so after an import it deletes records only if a second replica agrees."""

import asyncio

import pytest

from broker.log import names
from broker.log.opening import importer
from tests.sim.tiering.tiered_cluster import T0, TieredCluster, values


@pytest.mark.parametrize("all_import", [False, True])
@pytest.mark.parametrize("claimed", [10, 18, 90])
def test_a_replica_that_leads_at_once_neither_deletes_nor_revives_records(monkeypatch, claimed, all_import):
    read_offsets, claims = importer._read_offsets, []
    monkeypatch.setattr(
        importer,
        "_read_offsets",
        lambda disk, name: (
            {T0: claims.pop(0)} if claims and name == names.LOG_START_CHECKPOINT else read_offsets(disk, name)
        ),
    )
    # After a crash, the leader epochs may still start at deleted records.
    monkeypatch.setattr(importer, "_read_epochs", lambda *_: [(0, 0)])

    async def story(lab):
        await lab.create(
            remote_storage_enable=False,
            segment_bytes=1 << 20,
            min_insync_replicas=1,
            unclean_leader_election_enable=True,
        )
        await lab.write(range(30))
        await lab.delete_before(10)
        await asyncio.sleep(2)
        leader, *others = lab.state().replicas
        for node in (*others, leader):
            disk = lab.world.machines[node].running["broker"].disk
            for name in names.CATALOGS if all_import or node == leader else ():
                disk.unlink(name)
            lab.kill(node)
            await asyncio.sleep(3)
        claims.extend([claimed, 10, 10])
        lab.start(leader)
        await lab.until(lambda: lab.state().leader == leader)
        await lab.write(range(30, 40))
        for node in others:
            lab.start(node)
        await lab.until(lambda: len(lab.state().isr) == 3)
        logs = [lab.replica(node).log for node in (1, 2, 3)]
        assert [(log.log_start_offset, log.unconfirmed_start_offset) for log in logs] == [(10, 0)] * 3
        assert await lab.read() == values(range(10, 40))

    TieredCluster().run(story)
