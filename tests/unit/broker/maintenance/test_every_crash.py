"""Every operation of a log is crashed at each of its disk calls, by a kill and by power cuts.

The rule: the next start finds no damage, and a reader gets a state between the one before and the one after.
"""

import asyncio
from functools import partial

import pytest

from broker.log import names
from broker.log.files import waiting
from broker.log.reserve import DiskReserve
from broker.log.storage.scan import FileMissing
from broker.maintenance import space_reclaimer
from broker.maintenance.splitting import split
from tests.fakes.clocks import LoopClock
from tests.fakes.virtual_loop import run
from tests.sim.simulator.disk import SimDisk
from tests.unit.broker.api.rig import cluster_image, partition_image
from tests.unit.broker.log.cleaner.compacted import keyed
from tests.unit.broker.log.logs import NOW, apply_retention
from tests.unit.broker.maintenance.histories import (
    DAY_MS,
    committed,
    copy_of,
    latest_values,
    put,
    replicas_on,
    with_history,
)
from tests.unit.broker.maintenance.rig import NAME, stamped


async def append_with_gaps(broker):
    for _ in range(2):
        broker.append(stamped(keyed((b"new", bytes(600))), broker.log.log_end_offset + 3, 9))


async def truncate(broker):
    waiting(partial(broker.log.truncate_to, 22))


async def start_anew(broker):
    waiting(partial(broker.log.truncate_fully_and_start_at, 100))
    broker.append(stamped(keyed((b"new", b"v")), 100, 9))


async def delete_records(broker):
    broker.log.increment_log_start_offset(34)
    assert apply_retention(broker.log, NOW, 34)


async def free_space(broker):
    last = broker.log.segments.floor(40).next_offset - 1
    broker.log.increment_log_start_offset(last)
    reserve = DiskReserve(broker.logs.disk, 0)
    await space_reclaimer.reclaim_space(
        broker.replicas.partition(*NAME), None, reserve, broker.flusher, LoopClock(), is_disk_full=False
    )
    assert broker.log.segments.first.version


async def compact(broker):
    broker.log.roll()
    broker.compact(NOW + 9 * DAY_MS)


async def split_twice(broker):
    head = max(broker.log.segments, key=lambda each: (each.has_earlier_version, each.size))
    for _ in range(2):
        head = await split(broker.log, head, head.size * 3 // 4, broker.flusher, LoopClock())
        assert head


async def repair(broker):
    broker.logs.files.close()
    broker.remove(base_offset=broker.base_offsets[1])
    broker.flip(0)
    await asyncio.sleep(7)
    assert broker.repair.repaired_ranges


async def set_aside_and_restore(broker):
    log = broker.log
    broker.logs.move_to_stray(NAME)
    assert broker.logs.restore_stray(NAME, log.topic_id, log.config)


async def delete_and_create(broker):
    log = broker.log
    broker.logs.delete_partition(NAME)
    broker.logs.create_partition(NAME, log.topic_id, log.config)


async def stop_and_start(broker):
    broker.stop()
    broker.start()


async def import_again(broker):
    broker.kill()
    for name in (*names.CATALOGS, names.CATALOG_SEQUENCE):
        put(broker.medium, name, None)
    broker.start()


OPERATIONS = [
    append_with_gaps,
    truncate,
    start_anew,
    delete_records,
    free_space,
    compact,
    split_twice,
    repair,
    set_aside_and_restore,
    delete_and_create,
    stop_and_start,
    import_again,
]


@pytest.mark.long
@pytest.mark.parametrize("policy", ["delete", "compact"])
@pytest.mark.parametrize("operation", OPERATIONS)
def test_a_crash_at_any_disk_call_leaves_a_whole_log(operation, policy, monkeypatch):
    monkeypatch.setattr(space_reclaimer, "TRIM_BYTES_MIN", 1)
    monkeypatch.setattr("broker.log.catalog.copies.EDITS_BYTES_MIN", 500)

    async def scene():
        brokers, _ = with_history(policy, 2)
        broker, moments = brokers[0], []
        before = committed(broker.log)
        with monkeypatch.context() as patch:
            patch.setattr(
                SimDisk, "on_change", lambda disk: disk.medium is broker.medium and moments.append(copy_of(disk.medium))
            )
            await operation(broker)
            broker.logs.files.settle_all()
        after = committed(broker.log)
        for each in brokers:
            each.kill()
        assert len(moments) > 3
        for number, moment in enumerate((*moments, broker.medium)):
            for seed in range(3):
                medium = copy_of(moment, 3 * number + seed)
                if seed:
                    medium.lose_power()
                restarted = replicas_on([medium, *[brokers[1].medium] * (operation is repair)], policy)
                if operation is delete_and_create:
                    restarted[0].image = cluster_image({"t": [partition_image(leader=2, replicas=(2,), isr=(2,))]})
                for each in restarted:
                    each.start()
                if operation is delete_and_create:
                    for each in tuple(restarted[0].replicas.logs.moved):
                        restarted[0].replicas.logs.retire_moved(each, is_needed=False)
                    assert restarted[0].logs.logs == restarted[0].logs.strays == {}
                    restarted[0].kill()
                    continue
                # An index that a power cut has torn is made again once a reader has met it.
                restarted[0].replicas.on_storage_error(FileMissing(str(NAME)))
                await asyncio.sleep(7 if operation is repair else 0.1)
                log, where = restarted[0].log, f"disk call {number}, seed {seed}"
                found, either = committed(log), sorted({*before, *after})
                assert not log.damage(), where
                assert set(before) & set(after) <= set(found) <= set(either), where
                if operation is compact:
                    assert latest_values(found) == latest_values(before), where
                else:
                    stable = range(log.log_start_offset, log.last_stable_offset(log.log_end_offset))
                    assert found == [record for record in either if record[0] in stable], where
                for each in restarted:
                    each.kill()

    run(scene, limit_s=100_000)
