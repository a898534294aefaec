"""Replicas give a reader the same after a repair, and after offsets were given up."""

import asyncio
from functools import partial
from itertools import product

import pytest

from broker.log.files import waiting
from cluster.records.batch import iterate_batches
from tests.fakes.virtual_loop import run
from tests.unit.broker.log.logs import read_bytes
from tests.unit.broker.maintenance.histories import (
    committed,
    compacted_differently,
    latest_values,
    replicas_on,
    with_history,
    write_round,
)
from tests.unit.broker.maintenance.rig import NAME


def batch_offsets(broker):
    return [header.base_offset for _, header in iterate_batches(read_bytes(broker.log))]


async def replayed(broker):
    """Return what a reader gets once all that derives from the batches has been made again."""
    broker.stop()
    broker.remove(".snapshot", ".txnindex")
    broker.start()
    await asyncio.sleep(0.1)
    return committed(broker.log)


@pytest.mark.long
def test_damaged_replicas_whose_copies_cannot_be_combined_name_the_cure_and_it_works(caplog):
    async def scene():
        written, stuck = compacted_differently((0, 4)), 0
        all_committed, offsets = set(committed(written[0].log)), [batch_offsets(each)[::4] for each in written]
        for broker in written:
            broker.stop()
        for pair in product(*offsets):
            caplog.clear()
            brokers = replicas_on([each.medium for each in written], "compact")
            for broker, offset in zip(brokers, pair, strict=True):
                broker.flip(offset, within=30)
                broker.start()
            await asyncio.sleep(8)
            ranges = [(broker, each) for broker in brokers for each in broker.repair.damaged_ranges()]
            if not all(each.is_lost for _, each in ranges):
                stuck += 1
                assert "give-up --force" in caplog.text, pair
            for broker, each in ranges:
                broker.repair.give_up(*each[:3])
            await asyncio.sleep(4)
            for broker in brokers:
                assert not broker.log.damage(), pair
                assert set(committed(broker.log)) <= all_committed, pair
                broker.kill()
        assert stuck

    run(scene, limit_s=10_000)


@pytest.mark.long
@pytest.mark.parametrize("passes", list(product((0, 1, 4), repeat=2)), ids=str)
def test_a_repair_between_replicas_that_are_compacted_differently_revives_nothing(passes):
    async def scene():
        written = compacted_differently(passes)
        expected = latest_values(committed(written[0].log))
        harms = [lambda each, at=at: each.flip(at, within=30) for at in batch_offsets(written[0])]
        harms += [lambda each, at=at: each.remove(base_offset=at) for at in written[0].base_offsets]
        for broker in written:
            broker.stop()
        for harm in harms:
            damaged, other = replicas_on([each.medium for each in written], "compact")
            harm(damaged)
            damaged.start()
            other.start()
            await asyncio.sleep(7)
            assert latest_values(committed(damaged.log)) == latest_values(await replayed(damaged)) == expected
            assert not damaged.log.damage()
            damaged.kill()
            other.kill()

    run(scene, limit_s=10_000)


@pytest.mark.long
@pytest.mark.parametrize("passes", [(0, 4), (4, 0)], ids=str)
def test_a_lagging_replica_is_copied_from_only_if_it_has_all_that_either_has_purged(passes):
    async def scene():
        written = compacted_differently(passes)
        for broker in written:
            write_round(broker, 6)
        expected, purged = latest_values(committed(written[0].log)), max(each.log.purge.offset for each in written)
        ends = [offset for offset in batch_offsets(written[1]) if offset >= max(11, written[1].log.clean_end_offset)]
        for broker in written:
            broker.stop()
        for end in ends:
            damaged, lagging = replicas_on([each.medium for each in written], "compact")
            damaged.flip(0, within=30)
            lagging.start()
            waiting(partial(lagging.log.truncate_to, end))
            damaged.start()
            await asyncio.sleep(7)
            assert end < purged or not damaged.log.damage(), end
            if not damaged.log.damage():
                assert latest_values(committed(damaged.log)) == latest_values(await replayed(damaged)) == expected, end
            damaged.kill()
            lagging.kill()

    run(scene, limit_s=10_000)


@pytest.mark.long
@pytest.mark.parametrize("lost", ["batch", "log file", "segment"])
@pytest.mark.parametrize("policy", ["delete", "compact"])
def test_giving_up_any_offsets_leaves_all_replicas_equal_and_shows_no_aborted_record(policy, lost, caplog):
    async def scene():
        written, _ = with_history(policy)
        before = committed(written[0].log)
        offsets = batch_offsets(written[0]) if lost == "batch" else written[0].base_offsets
        for broker in written:
            broker.stop()
        for offset in offsets:
            caplog.clear()
            *damaged, absent = brokers = replicas_on([each.medium for each in written], policy)
            for broker in damaged:
                if lost == "batch":
                    broker.flip(offset, within=30)
                else:
                    broker.remove(*[".log"] * (lost == "log file"), base_offset=offset)
                broker.start()
            await asyncio.sleep(8)
            ((_, first_offset, next_offset, _),) = damaged[1].repair.damaged_ranges()
            damaged[1].repair.give_up(NAME, first_offset, next_offset)
            await asyncio.sleep(3)
            absent.start()
            absent.replicas.partition(*NAME).give_up(damaged[0].log.given_up)
            await asyncio.sleep(1)
            kept = [record for record in before if not first_offset <= record[0] < next_offset]
            found = committed(damaged[0].log)
            is_outcome_lost = lost == "segment" and "the outcome of the transaction" in caplog.text
            assert found == kept or (is_outcome_lost and set(found) < set(kept)), offset
            for broker in brokers:
                assert committed(broker.log) == await replayed(broker) == found, (offset, broker.broker_id)
                assert broker.log.last_stable_offset(broker.log.log_end_offset) == broker.log.log_end_offset
                broker.kill()

    run(scene, limit_s=10_000)
