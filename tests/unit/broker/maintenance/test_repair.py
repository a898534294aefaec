"""Three replicas whose logs are damaged, with their scrubbers and repairs, in virtual time."""

import asyncio
import random
from contextlib import suppress
from functools import partial

import pytest

from broker.log.config import LogConfig
from broker.log.files import waiting
from broker.log.reserve import DiskReserve
from broker.log.storage.scan import LogCorrupt
from broker.maintenance.repair.ranges import DamagedRange
from broker.maintenance.space_reclaimer import reclaim_space
from cluster.errors import KafkaError
from cluster.records.record import ControlType, NewRecord, build_batch
from tests.fakes.clocks import LoopClock
from tests.fakes.virtual_loop import run
from tests.sim.simulator.disk import SimDisk
from tests.unit.broker.log.logs import NOW, apply_retention, idempotent, marker, plain, read_bytes, records_of
from tests.unit.broker.maintenance.rig import BATCHES, NAME, assert_whole, settle, stamped, three_replicas


@pytest.mark.long
@pytest.mark.parametrize("policy", ["delete", "compact"])
@pytest.mark.parametrize("offset", [0, 8, 14, 2 * BATCHES - 2])
def test_a_flipped_bit_in_any_byte_of_a_batch_is_never_served_and_a_read_gets_it_repaired(policy, offset):
    async def scene():
        brokers, expected = three_replicas(policy)
        rng, size = random.Random(offset), len(expected) // BATCHES
        for within in range(size):
            brokers[0].flip(offset, within, rng.randrange(8))
            for start in (0, max(offset - 2, 0), offset):
                try:
                    assert brokers[0].read(start) in expected
                except KafkaError:
                    continue
            await asyncio.sleep(0.1)
            assert_whole(brokers[:1], expected)

    run(scene)


@pytest.mark.long
@pytest.mark.parametrize("policy", ["delete", "compact"])
@pytest.mark.parametrize("is_killed", [False, True])
@pytest.mark.parametrize("seed", range(6))
def test_logs_end_whole_although_every_batch_is_damaged_in_two_of_three_copies(policy, is_killed, seed):
    async def scene():
        brokers, expected = three_replicas(policy)
        rng = random.Random(seed)
        for number in range(BATCHES):
            for broker in rng.sample(brokers, 2):
                broker.flip(2 * number, rng.randrange(21 if seed % 2 else 110), rng.randrange(8))
        for broker in brokers if is_killed else ():
            broker.kill()
            broker.start()
        await asyncio.sleep(60)
        await settle(brokers)
        assert_whole(brokers, expected)

    run(scene)


def test_only_the_damaged_batch_is_copied_and_all_others_are_served_meanwhile():
    async def scene():
        brokers, expected = three_replicas()
        first, *others = brokers
        for broker in others:
            broker.kill()
        first.flip(8, within=10)
        await settle(brokers)
        assert first.repair.damaged_ranges() == [DamagedRange(NAME, 8, 10, is_lost=False)]
        assert [record.offset for record in records_of(first.read(0))] == list(range(8))
        assert records_of(first.read(10))[0].offset == 10
        others[0].start()
        await settle(brokers)
        assert_whole([first], expected)
        assert first.repair.repaired_bytes == len(expected) // BATCHES

    run(scene)


@pytest.mark.long
@pytest.mark.parametrize("compacted", [[0], [1, 2]])
def test_a_compacted_log_is_repaired_from_replicas_that_are_compacted_differently(compacted):
    async def scene():
        brokers, _ = three_replicas("compact")
        for number in compacted:
            brokers[number].compact()
        kept = set(brokers[compacted[0]].offsets())
        for offset in (6, 8, 10, 12):
            brokers[0].flip(offset)
        await settle(brokers)
        assert brokers[0].repair.damaged_ranges() == []
        offsets = brokers[0].offsets()
        assert kept <= set(offsets)
        assert offsets == sorted(set(offsets))
        brokers[0].kill()
        brokers[0].start()
        assert brokers[0].offsets() == offsets

    run(scene)


def test_a_replica_whose_log_has_diverged_is_not_copied_from():
    async def scene():
        brokers, _ = three_replicas()
        for broker, epoch in zip(brokers, (6, 5, 5), strict=True):
            broker.append(stamped(plain(b"%d" % epoch * 20), 2 * BATCHES, epoch))
        brokers[0].flip(2 * BATCHES)
        await settle(brokers)
        assert brokers[0].repair.repaired_ranges == 0
        with pytest.raises(KafkaError):
            brokers[0].read(2 * BATCHES)

    run(scene)


@pytest.mark.long
@pytest.mark.parametrize("is_killed", [False, True])
@pytest.mark.parametrize("lost", [8, 2 * BATCHES - 4, 2 * BATCHES - 2])
def test_exactly_the_offsets_without_a_sound_copy_are_named_and_can_be_given_up(lost, is_killed):
    async def scene():
        brokers, _ = three_replicas()
        for broker in brokers:
            broker.flip(lost)
        # The neighbours of the lost batch have sound copies.
        brokers[0].flip(lost - 2)
        brokers[0].flip(lost + 2)
        for broker in brokers if is_killed else ():
            broker.kill()
            broker.start()
        await settle(brokers)
        for broker in brokers:
            assert broker.repair.damaged_ranges() == [DamagedRange(NAME, lost, lost + 2, is_lost=True)]
        with pytest.raises(KafkaError):
            brokers[0].repair.give_up(NAME, lost, lost + 4)
        brokers[0].repair.give_up(NAME, lost, lost + 2)
        await settle(brokers)
        for broker in brokers:
            assert broker.repair.damaged_ranges() == []
            broker.kill()
            broker.start()
            assert broker.offsets() == [offset for offset in range(2 * BATCHES) if offset not in (lost, lost + 1)]
            assert broker.log.log_end_offset == 2 * BATCHES

    run(scene)


def test_unreadable_sectors_are_repaired():
    async def scene():
        brokers, expected = three_replicas()
        brokers[0].files(".log")[1].unreadable.append((0, 512))
        await settle(brokers)
        assert_whole(brokers, expected)

    run(scene)


@pytest.mark.long
@pytest.mark.parametrize("suffix", [".index", ".timeindex", ".txnindex", "epoch-checkpoint", "partition.metadata"])
def test_the_scrubber_rewrites_a_damaged_file_beside_the_log(suffix):
    async def scene():
        brokers, _ = three_replicas()
        aborted = (idempotent(7, 0, b"x", transactional=True), marker(7, ControlType.ABORT))
        brokers[0].append(b"".join(stamped(batch, 2 * BATCHES + n, 5) for n, batch in enumerate(aborted)))
        content = bytes(brokers[0].files(suffix)[0].content)
        for position in range(0, len(content), 3):
            brokers[0].files(suffix)[0].rot[position] = 1
            await settle(brokers)
            assert brokers[0].files(suffix)[0].read("", 0, 1000) == content

    run(scene)


def with_transactions():
    """Return a broker whose first aborted transaction spans segments, and overlaps a committed and an aborted one."""
    brokers, _ = three_replicas()
    batches = (
        idempotent(7, 0, b"x" * 900, transactional=True),
        idempotent(8, 0, b"x" * 900, transactional=True),
        marker(8, ControlType.COMMIT),
        idempotent(8, 1, b"x", transactional=True),
        marker(7, ControlType.ABORT),
        marker(8, ControlType.ABORT),
        marker(9, ControlType.ABORT),
    )
    for number, batch in enumerate(batches):
        brokers[0].append(stamped(batch, 2 * BATCHES + number, 5))
    brokers[0].log.roll()
    return brokers[0]


def visible_aborts(log):
    """For each offset, the aborted transactions that a consumer is told of when it fetches only that one."""
    offsets = range(2 * BATCHES, log.log_end_offset)
    return [[entry[:3] for entry in log.aborted_transactions(offset, offset + 1)] for offset in offsets]


@pytest.mark.long
def test_a_transaction_index_that_was_damaged_before_it_was_read_is_rebuilt_from_the_log():
    async def scene():
        broker = with_transactions()
        expected = visible_aborts(broker.log)
        assert [len(each) for each in expected] == [1, 1, 1, 2, 2, 1, 0]
        (index,) = [each.txn_index for each in broker.log.segments if each.txn_index.size]
        content = bytes(broker.files(".txnindex")[0].content)
        # The version, and the last byte of each field, of both entries.
        flips = [(start + at, bit) for start in (0, 34) for at in (1, 9, 17, 25, 33) for bit in (1, 64)]
        damaged = [content[:at] + bytes([content[at] ^ bit]) + content[at + 1 :] for at, bit in flips]
        for bad in (*damaged, b"", content[:34], content + content[:34]):
            broker.files(".txnindex")[0].content[:] = bad
            index._content = None
            await settle([broker])
            index._content = None
            assert visible_aborts(broker.log) == expected

    run(scene)


@pytest.mark.long
@pytest.mark.parametrize("seed", range(10))
def test_the_scrubber_leaves_sound_transaction_indexes_alone_after_compaction_deletion_and_truncation(seed, caplog):
    async def scene():
        rng, (broker, *_) = random.Random(seed), three_replicas("compact")[0]
        log = broker.log
        for _ in range(4):
            for _ in range(40):
                producer_id = rng.randrange(3)
                batch = marker(producer_id, rng.choice((ControlType.ABORT, ControlType.COMMIT)))
                if rng.random() < 0.6:
                    records = [NewRecord(b"%d" % rng.randrange(9), b"x" * 50, NOW)]
                    batch = build_batch(
                        records, producer_id=producer_id, producer_epoch=0, base_sequence=0, transactional=True
                    )
                broker.append(stamped(batch, log.log_end_offset, 5))
            waiting(partial(log.truncate_to, log.log_end_offset - rng.randrange(5)))
            log.on_high_watermark(log.log_end_offset)
            if rng.random() < 0.5:
                broker.compact()
            if rng.random() < 0.5:
                log.increment_log_start_offset(max(log.log_start_offset, log.log_end_offset - 30))
                apply_retention(log, NOW, log.log_end_offset)
            await settle([broker])
        assert log.aborted_transactions(0, log.log_end_offset)

    run(scene)
    assert "corrupt" not in caplog.text


def test_an_epoch_checkpoint_that_was_damaged_while_the_broker_was_down_is_rebuilt_and_no_record_counts_as_lost():
    async def scene():
        brokers, expected = three_replicas()
        brokers[0].kill()
        (checkpoint,) = brokers[0].files("epoch-checkpoint")
        checkpoint.rot[checkpoint.content.index(b"1 14") + 3] = 2
        brokers[0].start()
        await settle(brokers)
        assert_whole(brokers, expected)

    run(scene)


def test_a_log_with_a_raised_epoch_and_no_epoch_checkpoint_is_repaired():
    async def scene():
        brokers, _ = three_replicas()
        brokers[0].kill()
        (checkpoint,) = brokers[0].files("epoch-checkpoint")
        checkpoint.rot[2] = 128
        # The highest byte of the leader epoch, which the batch's checksum does not cover.
        brokers[0].flip(8, within=12, bit=4)
        brokers[0].start()
        await settle(brokers)
        assert_whole(brokers, read_bytes(brokers[1].log))

    run(scene)


def test_an_epoch_checkpoint_that_was_unreadable_at_the_start_is_rewritten_although_the_log_is_idle():
    async def scene():
        brokers, _ = three_replicas()
        brokers[0].kill()
        (checkpoint,) = brokers[0].files("epoch-checkpoint")
        content = bytes(checkpoint.content)
        checkpoint.rot[2] = 128
        brokers[0].start()
        await settle(brokers)
        assert brokers[0].files("epoch-checkpoint")[0].read("", 0, 1000) == content

    run(scene)


@pytest.mark.long
@pytest.mark.parametrize("cut", range(2, 20, 2))
def test_damage_just_below_a_truncation_is_found_before_anything_changes(cut):
    async def scene():
        brokers, _ = three_replicas()
        brokers[0].flip(cut - 2)
        # A truncation at the start of a segment need not read the damaged batch.
        with suppress(LogCorrupt):
            waiting(partial(brokers[0].log.truncate_to, cut + 1))
        await settle(brokers)
        assert waiting(partial(brokers[0].log.truncate_to, cut)) == cut

    run(scene)


def test_a_truncation_that_meets_damage_changes_nothing_until_that_is_repaired():
    async def scene():
        brokers, expected = three_replicas()
        log = brokers[0].log
        brokers[0].flip(2)
        with pytest.raises(LogCorrupt):
            waiting(partial(log.truncate_to, 4))
        assert log.log_end_offset == 2 * BATCHES
        await settle(brokers)
        brokers[0].flip(4)
        assert waiting(partial(log.truncate_to, 4)) == 4
        assert read_bytes(log) == expected[: 2 * len(expected) // BATCHES]

    run(scene)


async def reclaim(broker, reserve):
    partition = broker.replicas.partition(*NAME)
    await reclaim_space(partition, None, reserve, broker.flusher, LoopClock(), is_disk_full=False)


def test_the_gap_index_counts_towards_the_space_for_the_records_that_remain(monkeypatch):
    monkeypatch.setattr("broker.maintenance.space_reclaimer.FREE_BYTES_MIN", 1000)

    async def scene():
        (broker, *_), _ = three_replicas()
        end, small = 2 * BATCHES, plain(b"v")
        broker.log.update_config(LogConfig(retention_ms=-1))
        broker.append(stamped(plain(bytes(200_000)), end, 5))
        for number in range(1, 301):
            broker.log.append_as_follower(stamped(small, end + 2 * number, 5))
        broker.log.increment_log_start_offset(end + 1)
        broker.medium.health.capacity = broker.medium.used_bytes() + 300 * len(small) + 3000
        partition, reserve = broker.replicas.partition(*NAME), DiskReserve(broker.logs.disk, 0)
        assert await reclaim_space(partition, None, reserve, broker.flusher, LoopClock(), is_disk_full=True)

    run(scene)


@pytest.mark.parametrize(("reserve_bytes", "is_freed"), [(200_000, True), (50_000, False)])
def test_the_records_that_remain_on_a_nearly_full_disk_are_copied_in_the_space_of_the_reserve(reserve_bytes, is_freed):
    async def scene():
        (broker, *_), _ = three_replicas()
        end = 2 * BATCHES
        broker.log.update_config(LogConfig(retention_ms=-1))
        broker.append(stamped(plain(bytes(2_000_000)), end, 5))
        broker.log.append_as_follower(stamped(plain(bytes(60_000)), end + 1, 5))
        broker.log.increment_log_start_offset(end + 1)
        reserve = DiskReserve(broker.logs.disk, reserve_bytes)
        assert reserve.hold()
        broker.medium.health.capacity = broker.medium.used_bytes() + 10_000
        reclaiming = asyncio.ensure_future(reclaim(broker, reserve))
        while not reclaiming.done():
            assert reserve.hold(), "a reserve that is in use does not make the disk count as full"
            await asyncio.sleep(0.0001)
        await reclaiming
        assert (broker.log.size_bytes < 61_000) == is_freed
        await settle([broker])
        assert reserve.hold()
        assert reserve.held_bytes == reserve_bytes
        assert broker.offsets() == [end + 1]

    run(scene)


def test_deleted_records_free_their_space_although_their_segment_ends_in_unreplicated_ones():
    async def scene():
        (broker, *_), _ = three_replicas()
        end = 2 * BATCHES
        broker.log.update_config(LogConfig(retention_ms=-1))
        broker.append(stamped(plain(bytes(200_000)), end, 5))
        broker.log.append_as_follower(stamped(plain(b"unreplicated"), end + 1, 6))
        broker.log.increment_log_start_offset(end + 1)
        await reclaim(broker, DiskReserve(broker.logs.disk, 0))
        assert broker.log.size_bytes < 200
        await settle([broker])
        assert broker.repair.damaged_ranges() == []
        broker.kill()
        broker.start()
        assert broker.offsets() == [end + 1]

    run(scene)


def test_a_log_that_starts_in_a_gap_is_not_taken_for_damaged_after_its_space_was_freed():
    async def scene():
        (broker, *_), _ = three_replicas("compact")
        end = 2 * BATCHES
        broker.log.update_config(LogConfig(retention_ms=-1))
        broker.log.roll()
        broker.append(stamped(plain(bytes(200_000)), end, 5))
        broker.append(stamped(plain(b"deleted"), end + 1, 6))
        broker.append(stamped(plain(b"kept"), end + 10, 6))
        broker.log.increment_log_start_offset(end + 5)
        await reclaim(broker, DiskReserve(broker.logs.disk, 0))
        assert broker.log.size_bytes < 200
        await settle([broker])
        assert broker.repair.damaged_ranges() == []
        assert broker.offsets() == [end + 10]

    run(scene)


def test_aborted_records_that_a_less_compacted_replica_brings_back_stay_aborted():
    async def scene():
        brokers, _ = three_replicas("compact")
        first, end = brokers[0], 2 * BATCHES
        record = NewRecord(b"k", b"aborted", NOW)
        batches = (
            plain(b"committed", key=b"k"),
            build_batch([record], producer_id=7, producer_epoch=0, base_sequence=0, transactional=True),
            plain(b"other", key=b"o"),
            marker(7, ControlType.ABORT),
            idempotent(7, 1, b"later", transactional=True),
            marker(7, ControlType.COMMIT),
        )
        for broker in brokers:
            broker.append(b"".join(stamped(batch, end + n, 5) for n, batch in enumerate(batches)))
            broker.log.roll()
            broker.append(stamped(plain(b"last", key=b"l"), end + 6, 5))
        first.log.on_high_watermark(end + 7)
        first.compact()
        # The second compaction finds no batch of the aborted transaction, and drops its index entry.
        first.append(stamped(plain(bytes(900), key=b"l"), end + 7, 5))
        first.log.roll()
        first.compact()
        assert end + 1 not in first.offsets()
        assert first.log.aborted_transactions(end, end + 4) == []
        first.flip(end + 2, within=65)
        await settle(brokers)
        assert end + 1 in first.offsets()
        assert [each.first_offset for each in first.log.aborted_transactions(end, end + 4)] == [end + 1]

    run(scene)


@pytest.mark.long
@pytest.mark.parametrize("seed", range(4))
def test_aborts_that_are_appended_at_any_moment_of_a_pass_of_the_scrubber_stay_in_the_index(seed, caplog):
    async def scene():
        (broker,), _ = three_replicas(replicas=(1,))
        log, rng = broker.log, random.Random(seed)
        log.update_config(LogConfig(segment_bytes=20_000))
        await asyncio.sleep(4.8)
        for producer_id in range(300):
            for batch in (idempotent(producer_id, 0, b"x", transactional=True), marker(producer_id, ControlType.ABORT)):
                log.append_as_follower(stamped(batch, log.log_end_offset, 5))
            await asyncio.sleep(rng.uniform(0, 0.01))
        await settle([broker])
        assert [each.producer_id for each in log.aborted_transactions(0, log.log_end_offset)] == list(range(300))

    run(scene)
    assert "corrupt" not in caplog.text


def test_damage_on_the_device_is_rewritten_from_the_page_cache_although_there_is_no_other_replica(monkeypatch):
    async def scene():
        (broker,), expected = three_replicas(replicas=(1,))
        inode = broker.files(".log")[1]

        def read_device(_disk, path, length, offset):
            found = broker.medium.find(path)
            return bytes((found.content if found.pending else found.durable)[offset : offset + length])

        monkeypatch.setattr(SimDisk, "read_uncached", read_device)
        inode.durable[200] ^= 1
        await settle([broker])
        await broker.lose_power()
        broker.start()
        assert read_bytes(broker.log) == expected

    run(scene)


@pytest.mark.parametrize("number", [0, 1])
def test_a_raised_leader_epoch_in_unsynced_records_ends_the_log_before_it(number):
    async def scene():
        (broker, *_), _ = three_replicas()
        for offset in (2 * BATCHES, 2 * BATCHES + 1):
            broker.log.append_as_follower(stamped(plain(b"x"), offset, 4))
        broker.kill()
        broker.flip(2 * BATCHES + number, within=13)
        broker.start()
        assert (broker.log.log_end_offset, broker.log.latest_epoch) == (2 * BATCHES + number, 4)

    run(scene)


@pytest.mark.long
@pytest.mark.parametrize("seed", range(60))
def test_no_batch_of_a_file_from_before_a_compaction_passes_for_the_end_of_its_segment(seed):
    """With batches of one size, those of the earlier file end exactly where the compacted file does."""

    async def scene():
        rng = random.Random(seed)
        brokers, _ = three_replicas("compact", count=0)
        for offset in range(40):
            key = b"%02d" % (0 if rng.random() < 0.3 else offset + 1)
            for broker in brokers:
                broker.append(stamped(build_batch([NewRecord(key, b"v" * 60, NOW)]), offset))
        earlier = bytes(brokers[0].files(".log")[0].content)
        for broker in brokers:
            broker.compact()
        expected = brokers[1].offsets()
        brokers[0].stop()
        inode = brokers[0].files(".log")[0]
        content = earlier[: len(inode.content)]
        inode.change(0, content)
        inode.sync(inode.changes)
        brokers[0].start()
        await settle(brokers)
        assert brokers[0].offsets() == expected

    run(scene)
