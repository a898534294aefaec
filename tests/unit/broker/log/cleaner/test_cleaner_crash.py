"""A crash at any disk operation during compaction leaves each segment in either its old or its new state."""

import random

import pytest

from broker.log.append.validator import AppendOrigin
from broker.log.cleaner.cleaner import CompactionPass, dirty_part_of
from broker.log.cleaner.offset_map import OffsetMap
from broker.log.partition_log import PartitionLog
from cluster.records.record import ControlType, Record
from tests.sim.simulator.loop import ProcessExit
from tests.unit.broker.log.cleaner.compacted import carry_out, config, final_state, keyed
from tests.unit.broker.log.cleaner.machine import Machine
from tests.unit.broker.log.logs import (
    NOW,
    PARTITION,
    TOPIC_ID,
    at,
    marker,
    read_bytes,
    records_of,
    write_catalog,
)

#: An upper bound on the disk operations in one cleaning of this log.
CHANGES_MAX = 400


def filled(machine: Machine) -> PartitionLog:
    """Return a flushed log with mergeable segments, transactions, an idempotent producer and tombstones."""
    log = machine.directory.create_partition(PARTITION, TOPIC_ID, config())
    for round_ in range(2):
        for number in range(12):
            value = None if number == 7 else b"%d-%d" % (round_, number)
            log.append_as_leader(keyed((b"%d" % (number % 5), value), (b"x", b"%d" % number)), 0, NOW)
        for sequence, kind in ((2 * round_, ControlType.ABORT), (2 * round_ + 1, ControlType.COMMIT)):
            data = keyed((b"t", kind.name.encode()), producer_id=9, sequence=sequence, transactional=True)
            log.append_as_leader(data, 0, NOW, transaction_verified=True)
            log.append_as_leader(marker(9, kind), 0, NOW, origin=AppendOrigin.COORDINATOR)
        log.roll()
    machine.directory.flush(log, log.flush_plan())
    write_catalog(machine.directory)
    log.on_high_watermark(log.log_end_offset)
    return log


def compact(log: PartitionLog, machine: Machine, now_ms: int = NOW) -> None:
    log.update_config(config(segment_bytes=1500))
    dirty = dirty_part_of(log, time=at(now_ms), high_watermark=log.log_end_offset)
    if dirty is not None:
        for step in CompactionPass(log, dirty, OffsetMap(100), at(now_ms)).steps():
            carry_out(machine.disk, step)
        write_catalog(machine.directory)


def records(log: PartitionLog) -> dict[int, Record]:
    found = records_of(read_bytes(log))
    assert [record.offset for record in found] == sorted({record.offset for record in found})
    return {record.offset: record for record in found}


@pytest.mark.long
@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize("power_loss", [False, True])
def test_a_crash_at_any_change_leaves_every_segment_old_or_new(seed: int, power_loss: bool) -> None:
    rng = random.Random(seed)
    machine = Machine(seed)
    log = filled(machine)
    old, state, end_offset = records(log), final_state(log), log.log_end_offset
    old_bases = [segment.base_offset for segment in list(log.segments)[:-1]]
    compact(log, machine)
    new, bases = records(log), [segment.base_offset for segment in list(log.segments)[:-1]]
    assert len(bases) < len(old_bases)
    assert len(new) < len(old)
    seen = set()
    for changes in range(1, CHANGES_MAX):
        machine = Machine(seed)
        log = filled(machine)
        machine.disk.countdown = changes
        try:
            compact(log, machine)
        except ProcessExit:
            pass
        else:
            break
        log = machine.restart(power_loss=power_loss)
        found = records(log)
        which = []
        for base, end in zip(bases, [*bases[1:], end_offset], strict=True):
            part = {offset: record for offset, record in found.items() if base <= offset < end}
            whole = {offset: record for offset, record in old.items() if base <= offset < end}
            clean = {offset: record for offset, record in new.items() if base <= offset < end}
            assert part in (whole, clean)
            which.append(part == clean)
        seen.add(tuple(which))
        assert final_state(log) == state
        assert log.log_end_offset == end_offset
        assert not log.producers.is_in_transaction(9, 0)
        left = machine.disk.listdir(str(PARTITION))
        assert not [name for name in left if name.endswith((".swap", ".cleaned"))]
        assert {f"{PARTITION}/{name}" for name in left if name.endswith(".deleted")} <= set(
            log.listing.take_removed_files()
        )
        # Compaction resumes after the restart and reaches the same result.
        if rng.random() < 0.2:
            compact(log, machine)
            assert records(log) == new
    else:
        raise AssertionError("the cleaning never came to its end")
    assert len(seen) > len(bases)


@pytest.mark.long
@pytest.mark.parametrize("changes", range(1, 12))
def test_a_crash_during_recovery_is_recovered_by_the_next_start(changes: int) -> None:
    finished = 0
    for before in range(1, CHANGES_MAX, 2):
        machine = Machine(before)
        log = filled(machine)
        state, end_offset = final_state(log), log.log_end_offset
        machine.disk.countdown = before
        try:
            compact(log, machine)
        except ProcessExit:
            pass
        else:
            break
        try:
            machine.restart(power_loss=True, changes=changes)
        except ProcessExit:
            log = machine.restart(power_loss=True)
        else:
            finished += 1
            log = machine.directory.logs[PARTITION]
        assert final_state(log) == state
        assert log.log_end_offset == end_offset
    assert finished < before
