"""Writes, compactions, deletions, truncations, damage and restarts in random orders, without waiting for the repair.

The rule: no replica serves an aborted record or omits a key's latest value, and all become whole beside an intact one.
"""

import asyncio
import random
from collections import defaultdict
from functools import partial

import pytest

from broker.log import names
from broker.log.cleaner.cleaner import dirty_part_of
from broker.log.files import waiting
from broker.log.integrity import lacks_derived_state
from cluster.records.record import ControlType
from cluster.seams import Unreadable
from tests.fakes.virtual_loop import run
from tests.sim.simulator.disk import Medium
from tests.unit.broker.log.cleaner.compacted import keyed, visible_in
from tests.unit.broker.log.logs import NOW, at, marker
from tests.unit.broker.maintenance.histories import DAY_MS, HARMS, put, replicas_on
from tests.unit.broker.maintenance.rig import settle, stamped

STEPS = 60
OUTCOMES = (ControlType.COMMIT, ControlType.ABORT)
SPARED = (names.META_PROPERTIES, names.LOCK, names.CATALOGS[0], names.DELETED_SUFFIX)


class Replicas:
    """Three replicas, of which the last is never damaged, and what was written to them."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        self.is_compacted = seed % 4 > 0
        self.brokers = replicas_on([Medium(0)] * 3, "compact,delete" if self.is_compacted else "delete")
        self.now_ms, self.leader_epoch, self.start_offset, self.end_offset = NOW, 0, 0, 0
        #: (offset, key, value) of the committed records, and of each producer's open transaction.
        self.committed, self.open = [], {}
        self.older = defaultdict(list)
        for broker in self.brokers:
            broker.start()

    async def write(self):
        for _ in range(self.random.randint(1, 8)):
            producer = self.random.choice((-1, 7, 7, 8))
            await (self.end(producer) if producer in self.open and self.random.random() < 0.6 else self.send(producer))

    async def send(self, producer):
        records = []
        for offset in range(self.end_offset, self.end_offset + self.random.randint(1, 2)):
            key = b"%d" % self.random.choice((offset, -1, -2, -3))
            records.append((offset, key, None if self.random.random() < 0.15 else b"%d" % offset))
        (self.committed if producer < 0 else self.open.setdefault(producer, [])).extend(records)
        pairs, sequence = [record[1:] for record in records], -1 if producer < 0 else self.end_offset
        await self.append(keyed(*pairs, producer_id=producer, sequence=sequence, transactional=producer >= 0))

    async def end(self, producer):
        outcome, records = self.random.choice(OUTCOMES), self.open.pop(producer)
        self.committed += records if outcome is ControlType.COMMIT else []
        await self.append(marker(producer, outcome))

    async def append(self, batch):
        for broker in self.brokers:
            await self.retried(broker, self.follow, stamped(batch, self.end_offset, self.leader_epoch))
            # As from a leader, for a replica that was killed before its catalog had the offset.
            broker.log.increment_log_start_offset(self.start_offset)
        self.end_offset = self.brokers[-1].log.log_end_offset

    def follow(self, broker, batch):
        # A power loss can undo a truncation.
        self.truncate(broker)
        broker.append(batch)

    def truncate(self, broker):
        """Remove the uncommitted tail. Like a follower, start anew if only deleted damage is in the way."""
        try:
            waiting(partial(broker.log.truncate_to, self.end_offset))
        except Unreadable:
            if self.start_offset < self.end_offset:
                raise
            waiting(partial(broker.log.truncate_fully_and_start_at, self.end_offset))

    async def retried(self, broker, work, *arguments):
        for _ in range(10):
            try:
                return work(broker, *arguments)
            except OSError as error:
                broker.replicas.on_storage_error(error)
                await asyncio.sleep(1.5)
        pytest.fail(f"broker {broker.broker_id} waits for ever")

    async def diverge(self):
        """Give a replica batches that are never committed, and truncate them."""
        broker = self.random.choice(self.brokers[:-1])
        try:
            self.truncate(broker)
            for offset in range(self.end_offset, self.end_offset + self.random.randint(1, 12)):
                producer = self.random.choice((7, 8))
                data = keyed((b"-1", b"diverged"), producer_id=producer, sequence=offset, transactional=True)
                batch = self.random.choice((data, marker(producer, self.random.choice(OUTCOMES))))
                waiting(partial(broker.log.append_as_follower, stamped(batch, offset, self.leader_epoch)))
        except OSError as error:
            broker.replicas.on_storage_error(error)
        if self.random.random() < 0.5:
            await self.random.choice((self.restart, self.rot, self.wait))()
        await self.retried(broker, self.truncate)
        self.leader_epoch += 1

    async def compact(self):
        self.now_ms += self.random.choice((0, 2 * DAY_MS))
        for broker in self.random.sample(self.brokers, self.random.randint(1, 3)):
            log = broker.log
            try:
                if self.is_compacted and not (log.damage() or lacks_derived_state(log)):
                    if self.random.random() < 0.5:
                        log.roll()
                    if dirty_part_of(log, time=at(self.now_ms), high_watermark=self.end_offset):
                        broker.compact(self.now_ms)
            except OSError as error:
                broker.replicas.on_storage_error(error)

    async def delete_records(self):
        self.start_offset = min(self.start_offset + self.random.randint(1, 6), self.end_offset)
        for broker in self.brokers:
            broker.log.increment_log_start_offset(self.start_offset)
            if self.random.random() < 0.5:
                broker.log.delete_segments_below_start()

    async def restart(self):
        """Restart a replica, and damage some of its files meanwhile."""
        broker, ending = self.random.choice(self.brokers[:-1]), self.random.choice(("stop", "kill", "power"))
        if ending == "power":
            await broker.lose_power()
        else:
            broker.logs.files.settle_ignoring_vanished(broker.log.directory)
            broker.stop() if ending == "stop" else broker.kill()
        self.harm_files(broker, self.random.randint(0, 3))
        broker.start()

    async def harm(self):
        self.harm_files(self.random.choice(self.brokers[:-1]), 1)

    def harm_files(self, broker, count):
        paths = [path for path in sorted(broker.medium.files()) if not path.endswith(SPARED)]
        weights = [8 if path.endswith(names.LOG_SUFFIX) else 1 for path in paths]
        for path in paths:
            self.older[broker, path].append(broker.medium.content(path, 0))
        for path in sorted(set(self.random.choices(paths, weights, k=count))):
            harm = HARMS[self.random.choice((*HARMS, *["one bit"] * 4))]
            older = self.random.choice(self.older[broker, path])
            put(broker.medium, path, harm(broker.medium.content(path, 0), older, self.random))

    async def rot(self):
        """Change a bit of a batch under a running replica."""
        if files := [each for each in self.random.choice(self.brokers[:-1]).files(names.LOG_SUFFIX) if each.content]:
            inode = self.random.choice(files)
            inode.rot[self.random.randrange(len(inode.content))] = 1 << self.random.randrange(8)

    async def wait(self):
        await asyncio.sleep(self.random.choice((0.002, 0.01, 0.1, 6)))

    def check(self, broker):
        """Assert the rule for what the replica serves. Return whether it could be read to its last stable offset."""
        log, found, is_whole = broker.log, [], True
        offset = start_offset = log.log_start_offset
        stable_offset = log.last_stable_offset(self.end_offset)
        try:
            while (piece := log.read(offset, self.random.choice((1, 300, 5000)), stable_offset)).data:
                records = visible_in(piece.data, log.aborted_transactions(offset, piece.next_offset))
                found += [(each.offset, each.key, each.value) for each in records if each.offset >= offset]
                offset = piece.next_offset
            # All records have the same timestamp.
            for first in (log.offset_for_timestamp(NOW), log.offset_of_max_timestamp()) if found else ():
                assert start_offset <= first.offset <= found[0][0], broker.broker_id
        except OSError as error:
            broker.replicas.on_storage_error(error)
            is_whole = False
        if not log.knows_producers or log.log_end_offset > self.end_offset:
            return False
        assert set(found) <= set(self.committed), broker.broker_id
        latest = {record[1]: record for record in sorted(self.committed)}
        kept = [each for each in latest.values() if each[2] is not None] if self.is_compacted else self.committed
        assert {each for each in kept if start_offset <= each[0] < offset} <= set(found), broker.broker_id
        deleted = {key for at, key, value in latest.values() if value is None and at < offset}
        last_found = {record[1]: record[2] for record in found}
        assert not [key for key in deleted if last_found.get(key) is not None], broker.broker_id
        return is_whole


async def play(seed):
    replicas = Replicas(seed)
    steps = (replicas.write, replicas.write, replicas.compact, replicas.delete_records, replicas.wait)
    steps += (replicas.restart, *replicas.random.sample((replicas.rot, replicas.harm, replicas.diverge), 2))
    await replicas.write()
    for _ in range(STEPS):
        await replicas.random.choice(steps)()
        if replicas.random.random() < 0.3:
            replicas.check(replicas.random.choice(replicas.brokers))
    for producer in tuple(replicas.open):
        await replicas.end(producer)
    await replicas.send(-1)
    for broker in replicas.brokers:
        replicas.check(broker)
    await settle(replicas.brokers)
    for broker in replicas.brokers:
        assert replicas.check(broker), broker.broker_id
        assert broker.repair.damaged_ranges() == []
        broker.kill()


@pytest.mark.long
@pytest.mark.parametrize("seed", range(100))
def test_no_order_of_steps_changes_what_readers_get(seed):
    run(lambda: play(seed), limit_s=10_000)
