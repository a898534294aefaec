"""No reader notices that a segment was split, before or after a restart, and the split needs little space."""

import asyncio
import random
from functools import partial

import pytest

from broker.log import names
from broker.log.files import waiting
from broker.maintenance.splitting import split
from broker.maintenance.step_runner import LogChanged
from tests.fakes.clocks import LoopClock
from tests.fakes.virtual_loop import run
from tests.unit.broker.log.logs import NOW
from tests.unit.broker.maintenance.histories import (
    DAY_MS,
    answers,
    committed,
    latest_values,
    put,
    with_history,
    write_round,
)


def split_with(broker, segment, space_bytes):
    return split(broker.log, segment, space_bytes, broker.flusher, LoopClock())


async def split_all(broker, rng):
    count = len(broker.log.segments)
    for segment in [each for each in broker.log.segments if each.size]:
        head, space_bytes = segment, rng.randrange(300, 900)
        while shorter := await split_with(broker, head, space_bytes):
            assert head.size - shorter.size <= space_bytes
            assert broker.logs.disk.file_size(shorter.path(".log")) < head.size + space_bytes // 2
            head = shorter
    assert len(broker.log.segments) > count + 1


@pytest.mark.long
@pytest.mark.parametrize("policy", ["delete", "compact"])
@pytest.mark.parametrize("seed", range(2))
@pytest.mark.parametrize("end", ["stop", "kill", "without catalog"])
def test_readers_get_the_same_answers(policy, seed, end):
    async def scene():
        (broker,), _ = with_history(policy, 1)
        before = answers(broker)
        await split_all(broker, random.Random(seed))
        assert answers(broker) == before
        broker.kill() if end == "kill" else broker.stop()
        for name in (*names.CATALOGS, names.CATALOG_SEQUENCE) if end == "without catalog" else ():
            put(broker.medium, name, None)
        broker.start()
        await asyncio.sleep(30)
        assert (answers(broker), broker.log.damage(), broker.repair.repaired_ranges) == (before, [], 0)
        broker.kill()

    run(scene)


@pytest.mark.long
@pytest.mark.parametrize("seed", range(4))
def test_a_split_log_is_truncated_appended_to_and_compacted_like_any_other(seed):
    async def scene():
        brokers, _ = with_history("compact", 2)
        rng = random.Random(seed)
        await split_all(brokers[0], rng)
        last_round = max(offset for _, offset in brokers[0].log.epochs.entries)
        for broker in brokers:
            waiting(partial(broker.log.truncate_to, last_round))
            write_round(broker, 4)
            broker.kill()
            broker.start()
        assert answers(brokers[0]) == answers(brokers[1])
        for broker in brokers:
            broker.log.roll()
            broker.compact(NOW + 9 * DAY_MS)
        assert latest_values(committed(brokers[0].log)) == latest_values(committed(brokers[1].log)) != {}
        for broker in brokers:
            broker.kill()

    run(scene)


def test_a_truncation_during_the_copy_ends_the_split():
    async def scene():
        (broker,), _ = with_history("delete", 1)
        segment, sync = broker.log.segments.floor(20), broker.flusher.sync

        async def truncate_and_sync(due):
            if any(".log." in each.path for each in due.files):
                waiting(partial(broker.log.truncate_to, segment.next_offset - 1))
            await sync(due)

        broker.flusher.sync = truncate_and_sync
        with pytest.raises(LogChanged):
            await split_with(broker, segment, 600)
        assert broker.log.segments.active is segment
        broker.kill()

    run(scene)
