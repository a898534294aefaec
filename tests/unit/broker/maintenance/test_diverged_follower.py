"""A follower whose log is both damaged and diverged: neither its repair nor its truncation waits for the other."""

import asyncio
from contextlib import suppress
from functools import partial
from itertools import product

import pytest

from broker.log.catalog.entry import Span
from broker.log.cleaner.cleaner import CompactionPass, dirty_part_of
from broker.log.cleaner.offset_map import OffsetMap
from broker.log.files import waiting
from cluster.metadata.remote_log import RemoteLog
from cluster.seams import WouldBlock
from tests.fakes.virtual_loop import run
from tests.sim.simulator.disk import Medium
from tests.unit.broker.api.rig import cluster_image, partition_image
from tests.unit.broker.log.cleaner.compacted import carry_out, keyed
from tests.unit.broker.log.logs import NOW, at, diverged_at, read_bytes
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


def start(*brokers, policy="compact,delete"):
    state = partition_image(leader=2, epoch=20, replicas=(1, 2), isr=(2,))
    for broker in brokers:
        broker.image = cluster_image({"t": [state]}, topic_configs={"t": {"cleanup.policy": policy}})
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


@pytest.mark.long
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


@pytest.mark.long
def test_it_catches_up_if_its_tail_is_lost_after_a_first_repair():
    async def scene():
        follower, leader, _ = diverged((0, 4), 2)
        start(follower, leader)
        for base_offset in (0, follower.base_offsets[-1]):
            restart_without(follower, base_offset)
            await asyncio.sleep(5)
        await assert_catches_up(follower, leader)

    run(scene)


@pytest.mark.long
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


def superseded_on_one_of_two():
    """Return a replica whose last record supersedes a value in its first segment, and one without that record."""
    ahead, behind = brokers = replicas_on([Medium(0)] * 2, "compact")
    for broker in brokers:
        broker.start()
        for keys in ([b"superseded"], [b"a"], [b"b", b"c"], [b"c"]):
            broker.append(
                stamped(keyed(*[(key, b"v" * (600 // len(keys))) for key in keys]), broker.log.log_end_offset, 0)
            )
    ahead.append(stamped(keyed((b"superseded", b"diverged")), 5, 0))
    ahead.log.roll()
    return ahead, behind


async def repair_after_a_pass(follower):
    follower.compact()
    restart_without(follower, 2)
    await asyncio.sleep(5)


async def interrupt_a_pass(follower):
    log = follower.log
    dirty = dirty_part_of(log, time=at(NOW), high_watermark=log.log_end_offset)
    for step in CompactionPass(log, dirty, OffsetMap.of_size(1 << 16), at(NOW)).steps():
        carry_out(follower.logs.disk, step)
        if log.segments.first.version:
            break


async def fetch_the_compacted_log(follower):
    follower.compact()
    batches = read_bytes(follower.log)
    waiting(partial(follower.log.truncate_fully_and_start_at, 0))
    follower.append(batches)


@pytest.mark.long
@pytest.mark.parametrize("policy", ["compact", "delete"])
@pytest.mark.parametrize("history", [repair_after_a_pass, interrupt_a_pass, fetch_the_compacted_log])
def test_a_value_is_fetched_again_if_its_successor_is_truncated_above_the_clean_end(history, policy):
    async def scene():
        follower, leader = superseded_on_one_of_two()
        leader.stop()
        start(leader)
        await history(follower)
        assert 0 not in follower.offsets()
        assert follower.log.clean_end_offset <= leader.log.log_end_offset
        follower.stop()
        start(follower, policy=policy)
        await assert_catches_up(follower, leader)

    run(scene)


@pytest.mark.parametrize("is_given_up", [False, True])
def test_a_repaired_log_that_was_never_compacted_is_only_truncated(is_given_up):
    async def scene():
        follower, _ = brokers = superseded_on_one_of_two()
        for broker in brokers:
            broker.stop()
        follower.remove(".log", base_offset=1)
        start(*brokers, policy="delete")
        partition = follower.replicas.partition(*NAME)
        if is_given_up:
            partition.give_up([Span(0, 1, 2)])
        await asyncio.sleep(5)
        assert not follower.log.damage()
        with suppress(WouldBlock):
            partition.truncate(diverged_at(partition.log, 5))
        await asyncio.sleep(1)
        partition.truncate(diverged_at(partition.log, 5))
        assert follower.offsets() == ([0, 2, 3, 4] if is_given_up else [0, 1, 2, 3, 4])

    run(scene)


def test_a_compacted_log_is_only_truncated_at_its_high_watermark():
    async def scene():
        follower, _ = superseded_on_one_of_two()
        follower.compact()
        committed_offsets = follower.offsets()
        follower.log.append_as_follower(stamped(keyed((b"uncommitted", b"v")), 6, 0))
        follower.logs.files.settle_all()
        follower.replicas.partition(*NAME).truncate(diverged_at(follower.log, 6))
        assert follower.offsets() == committed_offsets == [1, 2, 4, 5]

    run(scene)


@pytest.mark.parametrize("leader_epochs", [(0, 0, 0, 2), (0, 0, 2, 2)], ids=str)
def test_it_gets_the_producer_state_of_evicted_batches_if_it_starts_anew(leader_epochs):
    async def scene():
        follower, leader = brokers = replicas_on([Medium(0)] * 2, "delete")
        for broker, epochs in zip(brokers, ((0, 0, 1), leader_epochs), strict=True):
            broker.start()
            for offset, epoch in enumerate(epochs):
                batch = keyed((b"k", b"v"), producer_id=7 if offset < 2 else 8 + epoch, sequence=offset)
                broker.append(stamped(batch, offset, epoch))
            broker.stop()
        follower.remove(".log", base_offset=0)
        start(*brokers, policy="delete")
        partitions = [broker.replicas.partition(*NAME) for broker in (leader, follower)]
        partitions[0].tiers.remote = partitions[1].tiers.remote = RemoteLog(sequence=1)
        leader.log.increment_log_start_offset(2)
        for _ in range(4):
            Stream(*partitions, leader_id=2, follower_id=1).follow().pump()
            follower.logs.files.settle_all()
        assert (follower.log.log_start_offset, follower.offsets()) == (2, [2, 3])
        assert follower.log.knows_producers
        assert follower.log.producers.entries.keys() == leader.log.producers.entries.keys()
        assert follower.log.producers.entries[7].batches == leader.log.producers.entries[7].batches

    run(scene)


@pytest.mark.long
@pytest.mark.parametrize("delay_ms", range(8))
def test_it_catches_up_if_its_records_are_deleted_during_a_repair(delay_ms):
    async def scene():
        follower, leader, _ = diverged((0, 4), 2)
        follower.remove(".log", base_offset=0)
        start(follower, leader)
        await asyncio.sleep((delay_ms + 0.5) / 1000)
        for broker in (follower, leader):
            broker.log.increment_log_start_offset(follower.log.log_end_offset)
            await asyncio.sleep(0.001)
        await assert_catches_up(follower, leader)

    run(scene)
