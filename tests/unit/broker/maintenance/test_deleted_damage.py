"""Damage below the log start offset is never repaired, so everything that later happens to the log passes over it.

The rule: a replica with such damage gives a reader what an intact replica with the same history gives.
"""

from itertools import product

import pytest

from cluster.records.batch import CRC_START, HEADER_SIZE
from cluster.records.record import ControlType
from tests.fakes.virtual_loop import run
from tests.sim.simulator.disk import Medium
from tests.unit.broker.log.cleaner.compacted import keyed
from tests.unit.broker.log.logs import NOW, marker
from tests.unit.broker.maintenance.histories import DAY_MS, committed, replicas_on
from tests.unit.broker.maintenance.rig import settle, stamped

#: Steps of producers, each with its id: a record with a new key, the same key again, a tombstone, a commit, an abort.
ONE_PRODUCER = "n7 a7 n7 c7 k7 c7 k7 a7 n7 c7"
TWO_PRODUCERS = "n7 k8 a7 k7 n8 c7 a8 t8 k7 c8 a7 n7 c7"
OPEN_AT_THE_END = "k8 n7 c7 n8 n7 a7 n8 k7 c7"


def append(broker, steps):
    for kind, producer in steps.split():
        offset, producer_id = broker.log.log_end_offset, int(producer)
        if kind in "ca":
            batch = marker(producer_id, ControlType.COMMIT if kind == "c" else ControlType.ABORT)
        else:
            pair = (b"%d" % offset if kind == "n" else b"key", None if kind == "t" else b"%d" % offset)
            batch = keyed(pair, producer_id=producer_id, sequence=offset, transactional=True)
        broker.append(stamped(batch, offset))


def written(steps, *, is_compacted):
    """Return the media of two stopped replicas whose sealed segment has `steps`, and the offsets of its batches."""
    brokers = replicas_on([Medium(0)] * 2, "compact,delete")
    for broker in brokers:
        broker.start()
        append(broker, steps)
        broker.log.roll()
        assert len(broker.base_offsets) == 2
        if is_compacted:
            broker.compact()
        offsets = [header.base_offset for _, header in broker.log.segments.first.walk(0, 0)]
        broker.stop()
    return [broker.medium for broker in brokers], offsets


async def trial(media, start_offset, damaged_offset, ending, within=30):
    brokers = harmed, intact = replicas_on(media, "compact,delete")

    async def compare(after):
        await settle(brokers)
        where = f"start {start_offset}, damaged {damaged_offset}, after {after}"
        assert committed(harmed.log) == committed(intact.log), where
        assert harmed.repair.damaged_ranges() == [], where

    for broker in brokers:
        broker.start()
        broker.log.increment_log_start_offset(start_offset)
    harmed.flip(damaged_offset, within)
    await compare("the damage")
    # The second pass removes the markers and tombstones to which the first has given a delete horizon.
    for days in (0, 2, 4):
        for broker in brokers:
            append(broker, ending)
            broker.log.roll()
            broker.compact(NOW + days * DAY_MS)
        await compare(f"a compaction on day {days}")
        harmed.stop()
        harmed.remove(".snapshot", ".txnindex")
        harmed.start()
        await compare(f"a replay on day {days}")
    assert committed(harmed.log)
    for broker in brokers:
        broker.kill()


@pytest.mark.long
@pytest.mark.parametrize("within", range(CRC_START))
def test_no_damaged_field_of_a_deleted_abort_marker_changes_what_readers_get(within):
    async def scene():
        media, _ = written(ONE_PRODUCER, is_compacted=False)
        await trial(media, 2, 1, "n7 c7", within)

    run(scene)


@pytest.mark.parametrize("damaged_offset", [0, 1])
def test_the_scrubber_rebuilds_a_corrupt_index_beside_deleted_damage_once(damaged_offset, caplog):
    async def scene():
        media, _ = written(ONE_PRODUCER, is_compacted=False)
        brokers = harmed, intact = replicas_on(media, "compact,delete")
        for broker in brokers:
            broker.start()
            broker.log.increment_log_start_offset(2)
        harmed.flip(damaged_offset, within=30)
        await settle(brokers)
        caplog.clear()
        index = next(inode for inode in harmed.files(".timeindex") if inode.content)
        index.rot[1] = 16
        for _ in range(3):
            await settle(brokers)
        assert not any(inode.rot for inode in harmed.files(".timeindex"))
        assert caplog.text.count("was corrupt and is rebuilt") == 1
        assert committed(harmed.log) == committed(intact.log)

    run(scene)


def test_the_gap_index_of_a_segment_with_only_a_hole_is_made_again():
    async def scene():
        brokers = harmed, intact = replicas_on([Medium(0)] * 2, "compact,delete")
        for broker in brokers:
            broker.start()
            for steps in ("k7 k7 k7", "c7 " + "k7 " * 11 + "c7"):
                append(broker, steps)
                broker.log.roll()
            broker.log.increment_log_start_offset(2)
        harmed.flip(0, within=30)
        await settle(brokers)
        for broker in brokers:
            broker.compact()
        assert [(hole.size, hole.next_offset) for hole in harmed.log.segments.first.holes] == [(HEADER_SIZE, 1)]
        assert harmed.log.segments.first.size == HEADER_SIZE
        harmed.stop()
        harmed.remove(".gapindex", base_offset=0)
        harmed.start()
        await settle(brokers)
        assert committed(harmed.log) == committed(intact.log) != []

    run(scene)


@pytest.mark.long
@pytest.mark.parametrize(
    ("steps", "is_compacted"), [*product((ONE_PRODUCER, TWO_PRODUCERS), (False, True)), (OPEN_AT_THE_END, False)]
)
def test_no_corrupt_batch_on_either_side_of_any_log_start_offset_changes_what_readers_get(steps, is_compacted):
    async def scene():
        media, offsets = written(steps, is_compacted=is_compacted)
        for start_offset, offset in product(range(1, offsets[-1] + 1), offsets):
            await trial(media, start_offset, offset, "c8 n7 c7" if offset % 2 else "a8 n7 c7")

    run(scene, limit_s=1_000_000)
