"""Damage that meets a truncation, a compaction, a deletion or a crash."""

from functools import partial
from itertools import combinations

import pytest

from broker.log.files import waiting
from broker.log.integrity import restore_derived_state
from broker.log.storage.damage import locate_damage
from broker.maintenance.repair import loop
from cluster.records.record import ControlType
from tests.fakes.virtual_loop import run
from tests.sim.simulator.disk import Medium
from tests.unit.broker.log.cleaner.compacted import keyed
from tests.unit.broker.log.logs import NOW, marker, read_bytes
from tests.unit.broker.maintenance.histories import committed, put, replicas_on, with_history
from tests.unit.broker.maintenance.rig import NAME, assert_whole, settle, stamped, three_replicas


def test_a_torn_write_after_a_batch_that_follows_a_gap_is_no_damage():
    async def scene():
        (broker,), _ = three_replicas("compact", (1,))
        broker.log.roll()
        broker.compact()
        assert broker.offsets()[-2:] == [55, 59]
        expected, path = read_bytes(broker.log), broker.log.segments.active.path(".log")
        await broker.lose_power()
        put(broker.medium, path, stamped(keyed((b"k", b"v")), 60, 9)[:23])
        broker.start()
        assert_whole([broker], expected)

    run(scene)


@pytest.mark.parametrize("method", ["truncate_to", "truncate_fully_and_start_at"])
def test_a_truncation_in_a_vanished_directory_waits_for_the_repair(method):
    async def scene():
        brokers, expected = three_replicas()
        log = brokers[0].log
        read_bytes(log)
        brokers[0].remove_folder()
        with pytest.raises(FileNotFoundError) as failure:
            waiting(partial(getattr(log, method), 20))
        brokers[0].replicas.on_storage_error(failure.value)
        await settle(brokers)
        assert_whole(brokers, expected)

    run(scene)


def test_a_flush_outlasts_the_removal_of_a_segment_that_was_sealed_while_idle():
    async def scene():
        (broker,), _ = three_replicas(replicas=(1,))
        log = broker.log
        log.close_idle_file()
        log.roll()
        plan = log.flush_plan()
        log.increment_log_start_offset(log.log_end_offset)
        log.delete_segments_below_start()
        assert broker.logs.flush(log, plan)

    run(scene)


def test_an_index_of_aborted_transactions_is_made_again_although_no_reader_has_failed():
    async def scene():
        (broker,), _ = with_history("delete", 1)
        expected = committed(broker.log)
        broker.stop()
        broker.files(".txnindex")[0].rot[5] = 1
        broker.start()
        assert None in [segment.txn_index.entries() for segment in broker.log.segments]
        await settle([broker])
        assert committed(broker.log) == expected

    run(scene)


def test_an_index_of_aborted_transactions_is_made_again_although_damage_is_found_during_the_replay(monkeypatch):
    async def scene():
        brokers, _ = with_history("delete", 2)
        log = brokers[0].log
        expected, segment = committed(log), next(each for each in log.segments if each.txn_index.size)

        def replay_that_meets_damage(log):
            monkeypatch.undo()
            brokers[0].flip(segment.last_batch.base_offset, within=30)
            yield from locate_damage(segment, log.epochs)
            yield from restore_derived_state(log)

        monkeypatch.setattr(loop, "restore_derived_state", replay_that_meets_damage)
        segment.txn_index.invalidate()
        await settle(brokers)
        assert brokers[0].repair.repaired_ranges == 1
        assert committed(log) == expected

    run(scene)


@pytest.mark.long
@pytest.mark.parametrize(("damaged", "end_offset"), list(combinations(range(7), 2)))
def test_a_truncation_after_known_damage_changes_no_lookup_by_time(damaged, end_offset):
    async def scene():
        brokers, times = replicas_on([Medium(0)] * 2, "delete"), (1, 3, 2, 4, 6, 5, 9)
        for broker in brokers:
            broker.start()
            for offset, time in enumerate(times):
                broker.append(stamped(keyed((b"k", b"v"), timestamp=NOW + time), offset))
        harmed, intact = brokers
        harmed.flip(damaged, within=30)
        list(locate_damage(harmed.log.segments.active, harmed.log.epochs))
        harmed.replicas.on_repair_needed(harmed.log)
        for broker in brokers:
            waiting(partial(broker.log.truncate_to, end_offset))
            broker.append(stamped(keyed((b"k", b"v"), timestamp=NOW), end_offset))
        await settle(brokers)
        harmed.kill()
        harmed.start()
        assert harmed.log.offset_of_max_timestamp() == intact.log.offset_of_max_timestamp()
        for time in times:
            assert harmed.log.offset_for_timestamp(NOW + time) == intact.log.offset_for_timestamp(NOW + time), time

    run(scene)


@pytest.mark.parametrize("lost", [(1, 2, 3), (1, 3)], ids=str)
def test_giving_up_an_abort_after_deleted_damage_changes_no_other_outcome(lost):
    async def scene():
        (broker,) = replicas_on([Medium(0)], "delete")
        broker.start()
        for number, outcome in enumerate((ControlType.COMMIT, ControlType.ABORT, ControlType.COMMIT)):
            broker.append(stamped(keyed((b"k", b"v"), producer_id=7, sequence=number, transactional=True), 2 * number))
            broker.append(stamped(marker(7, outcome), 2 * number + 1))
        for offset in lost:
            broker.flip(offset, within=30)
        broker.log.increment_log_start_offset(2)
        await settle([broker])
        broker.repair.give_up(NAME, lost[1], 4)
        await settle([broker])
        assert [record[0] for record in committed(broker.log)] == [4]
        # A consumer skips a producer's records until it reads the marker of the abort.
        assert all(each.last_offset in broker.offsets() for each in broker.log.aborted_transactions(2, 6))
        broker.stop()
        broker.remove(".snapshot", ".txnindex")
        broker.start()
        assert [record[0] for record in committed(broker.log)] == [4]

    run(scene)


def test_the_directory_of_an_empty_log_is_restored_at_the_first_append():
    async def scene():
        (broker,), batch = replicas_on([Medium(0)], "delete"), stamped(keyed((b"k", b"v")), 0)
        broker.start()
        await settle([broker])
        broker.remove_folder()
        with pytest.raises(OSError, match="missing") as failure:
            broker.append(batch)
        broker.replicas.on_storage_error(failure.value)
        await settle([broker])
        broker.append(batch)
        assert_whole([broker], batch)

    run(scene)
