"""A follower whose log is both damaged and diverged: neither its repair nor its truncation waits for the other."""

import asyncio
from itertools import product

import pytest

from tests.fakes.virtual_loop import run
from tests.unit.broker.api.rig import cluster_image, partition_image
from tests.unit.broker.log.cleaner.compacted import keyed
from tests.unit.broker.log.logs import NOW
from tests.unit.broker.maintenance.histories import (
    DAY_MS,
    committed,
    compacted_differently,
    latest_values,
    replicas_on,
    write_round,
)
from tests.unit.broker.maintenance.rig import NAME, stamped
from tests.unit.broker.replication.rig import Stream


def diverged(passes, leader_rounds):
    """Return a follower with a batch that its leader lacks, the leader, and the offset of that batch."""
    follower, leader = brokers = compacted_differently(passes)
    for broker in brokers:
        broker.log.roll()
        write_round(broker, 6)
    end = follower.log.log_end_offset
    follower.log.append_as_follower(stamped(keyed((b"diverged", b"v")), end, 6))
    assert follower.base_offsets[-1] < end
    for number in range(7, 7 + leader_rounds):
        write_round(leader, number)
        leader.log.roll()
        leader.compact(NOW + 2 * number * DAY_MS)
    for broker in brokers:
        broker.stop()
    return follower, leader, end


async def replicate(follower, leader):
    for _ in range(8):
        await asyncio.sleep(1)
        stream = Stream(
            leader.replicas.partition(*NAME), follower.replicas.partition(*NAME), leader_id=2, follower_id=1
        )
        stream.follow().pump()


@pytest.mark.long
@pytest.mark.parametrize("leader_rounds", [0, 2])
@pytest.mark.parametrize("passes", list(product((0, 4), repeat=2)), ids=str)
def test_it_catches_up_whatever_its_leader_has_compacted_or_deleted(passes, leader_rounds):
    async def scene():
        *written, end = diverged(passes, leader_rounds)
        bases = written[0].base_offsets
        image = cluster_image(
            {"t": [partition_image(leader=2, epoch=9, replicas=(1, 2), isr=(2,))]},
            topic_configs={"t": {"cleanup.policy": "compact,delete"}},
        )
        starts = (0, 3, bases[-1], end - 1, end, min(end + 1, written[1].log.log_end_offset))
        for case in product((bases[:1], bases[-1:], [bases[0], bases[-1]], bases), starts):
            follower, leader = brokers = replicas_on([each.medium for each in written], "compact")
            for base_offset in case[0]:
                follower.remove(".log", base_offset=base_offset)
            for broker in brokers:
                broker.image = image
                broker.start()
            leader.log.increment_log_start_offset(case[1])
            await replicate(follower, leader)
            assert (follower.log.damage(), follower.log.log_end_offset) == ([], leader.log.log_end_offset), case
            assert latest_values(committed(follower.log)) == latest_values(committed(leader.log)), case
            for broker in brokers:
                broker.kill()

    run(scene, limit_s=10_000)
