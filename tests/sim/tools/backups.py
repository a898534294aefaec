"""Repeated backups of a busy cluster, while brokers and the backup are killed or paused, and leaders move.

After each run, also a failed one, a restore of the folder must keep the promises of the last run that has succeeded.
"""

import asyncio
import itertools
import shutil
from contextlib import suppress
from random import Random

from client.admin.admin import NewTopic
from client.consumer.consumer import Consumer
from client.group.membership import Identity
from client.offsets import LATEST, READ_COMMITTED, OffsetAndMetadata
from client.producer.closing import close_quietly
from client.producer.producer import Producer
from cluster.errors import KafkaError
from cluster.ids import TopicPartition
from tests.sim.simulator.story_cluster import StoryCluster
from tools.backup.backup import back_up
from tools.backup.folder import Folder
from tools.backup.restore import Restore, RestoreOptions
from tools.copying.calls import BackupAdmin
from tools.copying.errors import BackupError
from tools.copying.progress import Progress

PROPERTIES = {
    "offsets.topic.num.partitions": "2",
    "transaction.state.log.num.partitions": "2",
    "min.insync.replicas": "2",
    "log.cleaner.enable": "true",
    "log.cleaner.backoff.ms": "500",
}
COMPACTED = {
    "cleanup.policy": "compact",
    "segment.ms": "500",
    "min.cleanable.dirty.ratio": "0",
    "delete.retention.ms": "3000",
}
ORDERS, TABLE, BILLS, TOTALS = (TopicPartition(name, 0) for name in ("orders", "table", "bills", "totals"))
CONFIGS = {ORDERS: {}, TABLE: COMPACTED, BILLS: {}, TOTALS: COMPACTED}
JOBS, READER = ("a", "b"), "reader"
#: About how often the event loop runs the process of a backup without faults.
BACKUP_STEPS = 300


async def restore_folder(lab, path):
    with (folder := Folder(path)).for_reading() as manifest:
        work = Restore(lab.admin, folder, manifest, RestoreOptions(), Progress())
        await work.prepare()
        await work.write()


async def read(lab):
    """Return the end offsets, and each partition's committed records as (offset, key, value)."""
    ends = {key: found.offset for key, found in (await lab.admin.offsets_at(CONFIGS, LATEST)).items()}
    consumer = lab.client(Consumer, auto_offset_reset="earliest", isolation_level="read_committed")
    consumer.assign(records := {key: [] for key in CONFIGS})
    async with asyncio.timeout(60):
        for key, end in ends.items():
            while await consumer.position(key) < end:
                for each in await consumer.poll(100):
                    records[each.topic, 0].append((each.offset, each.key, each.value))
    return ends, records


def table_of(records):
    return {key: value for key, value in {key: value for _, key, value in records}.items() if value is not None}


class Backups(StoryCluster):
    def __init__(self, seed, directory):
        super().__init__(PROPERTIES, seed=seed)
        self.random, self.loop, self._directory = Random(seed), self.world.loop, directory
        self._is_writing, self._backup_step = True, asyncio.Event()
        self._written = {ORDERS: [], TABLE: []}
        #: The highest acknowledged end offset of each partition, and committed offset of each group.
        self._acknowledged = {}
        #: The folder after each run, with what was acknowledged before the last successful run.
        self.folders = []

    async def story(self, _):
        for key, configs in CONFIGS.items():
            await self.admin.create_topic(NewTopic(name=key.topic, partitions=1, replication_factor=3, configs=configs))
        self._producer = self.client(Producer, linger_ms=0, request_timeout_ms=1500)
        clients = [self.world.act(each, "client") for each in (self._write_plainly(), *map(self._run_job, JOBS))]
        await self.until(lambda: self._acknowledged.keys() >= {*JOBS, READER})
        faults = [self._kill_backup, self._pause, self._pause_copying]
        faults += [self._kill_broker, self._pause_broker, self._move_leaders]
        for count in (0, 2, 2, 0):
            await self._back_up(self.random.sample(faults, count))
            await self.until(lambda: all(len(each.isr) == 3 for *_, each in self.image.partitions()))
            await asyncio.sleep(self.random.choice((0.1, 0.1, 0.5, 4)))
        self._is_writing = False
        await asyncio.gather(*clients)
        # A job does not know the outcome of a commit that has failed.
        self._written[BILLS] = (await read(self))[1][BILLS]

    async def _back_up(self, faults):
        """Each run gets a copy of the last folder, which a killed process of the simulation does not unlock."""
        path, before, promised = self._directory / str(len(self.folders)), dict(self._acknowledged), None
        if self.folders:
            last, promised = self.folders[-1]
            shutil.copytree(last, path)

        async def run():
            nonlocal promised
            with suppress(*((BackupError, KafkaError) if faults else ())):
                async with self.client(BackupAdmin, request_timeout_ms=5000) as admin:
                    result = await back_up(admin, Folder(path), self._progress, full=self.random.random() < 0.2)
                    assert result.manifest.is_complete, "backup: it is incomplete"
                    assert not result.deleted, "backup: it reports a loss"
                    promised = before

        def on_step():
            self._backup_step.set()
            self._backup_step.clear()
            if fault := due.get(next(steps)):
                struck.append(self.world.act(fault(process), "fault", operator))

        due = dict(zip(self.random.sample(range(BACKUP_STEPS), len(faults)), faults, strict=True))
        process, operator = (self.loop.new_process(name, name) for name in ("backup", "operator"))
        steps, struck, process.on_step = itertools.count(), [], on_step
        self._progress = Progress()
        task = self.world.act(run(), "backup", process)
        await self.until(lambda: task.done() or not process.alive, 200)
        process.on_step = None
        await asyncio.gather(*struck)
        self.folders.append((shutil.copytree(path, path.with_suffix(".after")), promised))

    async def check_restore(self, path, promised, lab):
        await restore_folder(lab, path)
        stable = await lab.admin.offsets_at(CONFIGS, LATEST, READ_COMMITTED)
        assert stable == await lab.admin.offsets_at(CONFIGS, LATEST), "backup: a transaction is open"
        ends, records = await read(lab)
        offsets = {name: (await lab.admin.list_group_offsets(name)).get(ORDERS, (0,))[0] for name in (*JOBS, READER)}
        for name, offset in promised.items():
            assert (ends | offsets)[name] >= offset, f"backup: {name} ends before the acknowledged offset {offset}"
        assert max(offsets.values()) <= ends[ORDERS], "backup: a group skips records"
        written = {key: sorted(each for each in some if each[0] < ends[key]) for key, some in self._written.items()}
        assert records[ORDERS] == written[ORDERS], "backup: the plain records differ"
        assert table_of(records[TABLE]) == table_of(written[TABLE]), "backup: the compacted records differ"
        bills = [each for each in self._written[BILLS] if int(each[2]) <= offsets[each[1].decode()]]
        assert records[BILLS] == bills, f"backup: the transactions do not match their offsets {offsets}"
        assert table_of(records[TOTALS]) == table_of(bills), "backup: a transaction is restored in part"
        for key, configs in CONFIGS.items():
            assert lab.image.topic_config(key.topic).items() >= configs.items(), "backup: a config is missing"

    # Faults

    async def _kill_backup(self, backup):
        self.loop.kill(backup)

    async def _pause_copying(self, backup):
        """Compaction goes on after the backup has read the end offsets."""
        await self.world.wait_for(lambda: self._progress.step == "copying", 0.3, 0.0005)
        await self._pause(backup)

    async def _kill_broker(self, _):
        self.world.kill(self.world.machines[self.random.randint(1, 3)], "broker")
        await asyncio.sleep(1)

    async def _pause_broker(self, _):
        await self._pause(self.random.choice([each for each in self.world.processes() if "broker" in each.name]))

    async def _pause(self, process):
        self.loop.pause(process)
        await asyncio.sleep(self.random.choice((0.1, 0.8, 1.5, 5)))
        self.loop.resume(process)

    async def _move_leaders(self, _):
        """A broker that stops hands over its partitions, also those of the coordinators."""
        await self.world.stop_role(self.world.machines[self.random.randint(1, 3)], "broker")

    # Clients

    async def _goes_on(self):
        """Simulated requests are costly, so the clients are busy only while a backup is."""
        with suppress(TimeoutError):
            await asyncio.wait_for(self._backup_step.wait(), self.random.uniform(0, 1.5))
        return self._is_writing

    async def _write(self, partition, key, value):
        offset = (await (await self._producer.send(partition.topic, value, key=key))).offset
        self._written[partition].append((offset, key, value))
        self._acknowledged[partition] = max(self._acknowledged.get(partition, 0), offset + 1)
        return offset + 1

    async def _write_plainly(self):
        while await self._goes_on():
            end = await self._write(ORDERS, None, self.random.randbytes(8))
            if not (await self.admin.alter_group_offsets(READER, {ORDERS: OffsetAndMetadata(end)}))[ORDERS]:
                self._acknowledged[READER] = end
            await self._write(TABLE, b"%d" % self.random.randrange(8), self.random.choice((None, b"%d" % end)))

    async def _run_job(self, name):
        """Each transaction commits an offset of the orders, and writes that offset to two topics."""
        while self._is_writing:
            producer = self.client(
                Producer, transactional_id=name, linger_ms=0, request_timeout_ms=1500, retry_backoff_ms=20
            )
            with suppress(KafkaError):
                while await self._goes_on():
                    end = await self._write(ORDERS, None, self.random.randbytes(8))
                    await producer.begin()
                    for key in (BILLS, TOTALS):
                        await producer.send(key.topic, b"%d" % end, key=name.encode())
                    await producer.send_offsets({ORDERS: end}, Identity(group_id=name))
                    if self.random.random() < 0.2:
                        await producer.abort()
                    else:
                        await producer.commit()
                        self._acknowledged[name] = end
            await close_quietly(producer, timeout_ms=0)
