"""A follower whose log is both damaged and diverged: neither its repair nor its truncation waits for the other."""

import asyncio
from itertools import product

import pytest

from tests.fakes.virtual_loop import run
from tests.sim.disk import Medium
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


def start(*brokers):
    state = partition_image(leader=2, epoch=20, replicas=(1, 2), isr=(2,))
    for broker in brokers:
        broker.image = cluster_image({"t": [state]}, topic_configs={"t": {"cleanup.policy": "compact,delete"}})
        broker.start()


def restart_without(broker, base_offset):
    broker.stop()
    broker.remove(".log", base_offset=base_offset)
    start(broker)


async def assert_catches_up(follower, leader, case=None):
    partitions = [broker.replicas.partition(*NAME) for broker in (leader, follower)]
    for _ in range(8):
        await asyncio.sleep(1)
        Stream(*partitions, leader_id=2, follower_id=1).follow().pump()
    assert (follower.log.damage(), follower.log.log_end_offset) == ([], leader.log.log_end_offset), case
    assert latest_values(committed(follower.log)) == latest_values(committed(leader.log)), case
    follower.kill()
    leader.kill()


@pytest.mark.long
@pytest.mark.parametrize("leader_rounds", [0, 2])
@pytest.mark.parametrize("passes", list(product((0, 4), repeat=2)), ids=str)
def test_it_catches_up_whatever_its_leader_has_compacted_or_deleted(passes, leader_rounds):
    async def scene():
        *written, end = diverged(passes, leader_rounds)
        bases = written[0].base_offsets
        starts = (0, 3, bases[-1], end - 1, end, min(end + 1, written[1].log.log_end_offset))
        for lost, log_start in product((bases[:1], bases[-1:], [bases[0], bases[-1]], bases), starts):
            follower, leader = replicas_on([each.medium for each in written], "compact")
            for base_offset in lost:
                follower.remove(".log", base_offset=base_offset)
            start(follower, leader)
            leader.log.increment_log_start_offset(log_start)
            await assert_catches_up(follower, leader, (lost, log_start))

    run(scene, limit_s=10_000)


@pytest.mark.parametrize("writers", list(product((0, 1), repeat=5)), ids=str)
def test_it_catches_up_whichever_of_the_two_has_written_each_epoch(writers):
    async def scene():
        follower, leader = brokers = replicas_on([Medium(0)] * 2, "compact")
        for broker in brokers:
            broker.start()
            broker.append(stamped(keyed((b"common", b"v")), 0, 0))
        for epoch, writer in enumerate(writers):
            log = brokers[writer].log
            log.append_as_follower(stamped(keyed((b"%d" % epoch, b"v")), log.log_end_offset, epoch))
        leader.stop()
        start(leader)
        restart_without(follower, 0)
        await assert_catches_up(follower, leader)

    run(scene)


def test_it_catches_up_if_its_tail_is_lost_after_a_first_repair():
    async def scene():
        follower, leader, _ = diverged((0, 4), 2)
        start(follower, leader)
        for base_offset in (0, follower.base_offsets[-1]):
            restart_without(follower, base_offset)
            await asyncio.sleep(5)
        await assert_catches_up(follower, leader)

    run(scene)


@pytest.mark.parametrize("passes", list(product((0, 4), repeat=2)), ids=str)
def test_a_repair_does_not_hide_that_compaction_has_used_records_that_an_unclean_election_drops(passes):
    async def scene():
        follower, leader = compacted_differently(passes)
        follower.append(stamped(keyed((b"kept 5", b"diverged")), follower.log.log_end_offset, 5))
        follower.log.roll()
        follower.compact(NOW)
        leader.stop()
        start(leader)
        restart_without(follower, 0)
        await asyncio.sleep(5)
        follower.kill()
        start(follower)
        await assert_catches_up(follower, leader)

    run(scene)
