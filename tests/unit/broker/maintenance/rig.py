"""Replicas of one partition with their scrubbers and repairs, on simulated disks in virtual time."""

import asyncio
from contextlib import suppress
from dataclasses import replace
from functools import partial

import pytest

from broker.log.cleaner.cleaner import CompactionPass, dirty_part_of
from broker.log.cleaner.offset_map import OffsetMap
from broker.log.files import waiting
from broker.maintenance.repair.loop import LogRepair
from broker.maintenance.repair.scrubber import Scrubber
from broker.replication.applied_metadata import AppliedMetadata
from broker.replication.flusher import Flusher
from broker.replication.storage_health import StorageHealth
from broker.replication.topic_configs import TopicConfigs
from cluster.config.properties import BrokerProperties
from cluster.ids import TopicPartition, Uuid
from cluster.metadata.releases import CURRENT
from cluster.records.batch import iterate_batches, stamp
from cluster.seams import Unavailable
from tests.fakes.clocks import LoopClock
from tests.sim.simulator.disk import Medium, SimDisk
from tests.sim.simulator.loop import Process, ProcessExit
from tests.unit.broker import unprotected
from tests.unit.broker.api.rig import cluster_image, partition_image
from tests.unit.broker.log.cleaner.compacted import carry_out
from tests.unit.broker.log.logs import NOW, at, plain, read_bytes, records_of, write_catalog
from tests.unit.broker.unprotected import open_log_dir
from tests.unit.controller.fakes import Spawner

NAME = TopicPartition("t", 0)
PROPERTIES = BrokerProperties.of(
    {
        **unprotected.UNFLUSHED,
        "log.segment.bytes": "1024",
        "log.index.interval.bytes": "200",
        "log.retention.ms": "-1",
        "blumfeld.log.scrub.backoff.ms": "5000",
    }
)
#: Batches of two records each.
BATCHES = 30


class Calls:
    """The network of one broker, for calls only."""

    def __init__(self, brokers):
        self._brokers = brokers
        self.handlers = {}

    def serve_call(self, method, handler):
        self.handlers[method] = handler

    async def call(self, peer, method, request, _timeout_ms, *, receiver):
        await asyncio.sleep(0.001)
        for broker in self._brokers:
            if broker.tasks and broker.image.brokers[broker.broker_id].node_endpoint == peer:
                with suppress(ProcessExit):
                    return await broker.net.handlers[method]("broker-0", request)
        raise Unavailable("down")


class Broker:
    def __init__(self, broker_id, brokers, policy, state):
        self.broker_id = broker_id
        self.medium = Medium(broker_id)
        self.net = Calls(brokers)
        self.image = cluster_image({"t": [state]}, topic_configs={"t": {"cleanup.policy": policy}})
        self.tasks = []

    def start(self):
        brokers = {key: replace(each, feature_level_max=CURRENT.level) for key, each in self.image.brokers.items()}
        self.image = replace(self.image, brokers=brokers)
        self.process = Process("broker", "machine")
        disk, clock = SimDisk(self.medium, self.process), LoopClock()
        self.flusher, configs = Flusher(disk), TopicConfigs(PROPERTIES, self.broker_id)
        self.logs = open_log_dir(disk, cluster_id="c", node_id=self.broker_id, new_directory_id=Uuid(b"d" * 16))
        self.logs.load(lambda _: configs.log_config(self.image, "t"))
        group_commit = unprotected.group_commit(self.flusher, pytest.fail)
        followers = unprotected.follower_streams(
            net=None,
            clock=clock,
            spawner=Spawner(),
            group_commit=group_commit,
            broker_id=self.broker_id,
            broker_epoch=lambda: 1,
            endpoint_of=lambda _: None,
            on_storage_error=pytest.fail,
        )
        self.replicas = unprotected.replica_manager(
            metadata=AppliedMetadata(self.broker_id),
            logs=self.logs,
            configs=configs,
            clock=clock,
            followers=followers,
            group_commit=group_commit,
            storage=StorageHealth(clock, fail_stop=pytest.fail, exit_disk_full=pytest.fail),
            on_repair_needed=lambda log: self.repair.note(log),
        )
        self.replicas.storage.on_full.append(pytest.fail)
        self.repair = LogRepair(
            broker_id=self.broker_id,
            logs=self.logs,
            replicas=self.replicas,
            net=self.net,
            flusher=self.flusher,
            clock=clock,
        )
        self.logs.catalog.run_by(clock.now_ms)
        scrubber = Scrubber(
            logs=self.logs,
            clock=clock,
            properties=PROPERTIES,
            flusher=self.flusher,
            on_storage_error=self.replicas.on_storage_error,
        )
        self.replicas.on_image(self.image)
        self.tasks = [asyncio.ensure_future(task) for task in (*dict(self.repair.tasks()).values(), scrubber.run())]

    def kill(self):
        self.check_tasks()
        for task in self.tasks:
            task.cancel()
        self.tasks = []
        self.logs.abandon()
        self.process.alive = False

    async def lose_power(self):
        """End the process at once, with its jobs undone."""
        self.check_tasks()
        self.process.alive = False
        for task in self.tasks:
            task.cancel()
        await asyncio.wait(self.tasks)
        for task in self.tasks:
            assert task.cancelled() or isinstance(task.exception(), ProcessExit)
        self.tasks = []
        self.medium.lose_power()

    def stop(self):
        self.logs.close(1)
        self.kill()

    def forget_syncs(self):
        """Make the catalog say that no appended batch was synced."""
        entry = self.log.entry()
        rows = tuple(
            segment.entry() if segment.version else segment.entry_up_to(0, segment.base_offset)
            for segment in self.log.segments
        )
        self.logs.catalog.put(str(NAME), entry._replace(segments=rows))
        self.logs.catalog.commit().finish()

    def remove(self, *suffixes, base_offset=None):
        """Delete files of the log behind the broker's back, by default all."""
        folder = self.medium.find(str(NAME))
        stem = "" if base_offset is None else f"{base_offset:020d}."
        for name in [name for name in folder.entries if name.startswith(stem) and name.endswith(suffixes or "")]:
            folder.change({name: None})
        folder.sync(folder.made)

    def remove_folder(self):
        self.medium.root.change({str(NAME): None})

    @property
    def base_offsets(self):
        return [segment.base_offset for segment in self.log.segments]

    def check_tasks(self):
        for task in self.tasks:
            assert not task.done(), task.exception()

    @property
    def log(self):
        return self.logs.logs[NAME]

    def append(self, batches):
        if batches:
            waiting(partial(self.log.append_as_follower, batches))
        self.log.on_high_watermark(self.log.log_end_offset)
        self.logs.flush(self.log, self.log.flush_plan())
        write_catalog(self.logs)

    def files(self, suffix):
        return [inode for path, inode in sorted(self.medium.files().items()) if path.endswith(suffix)]

    def flip(self, offset, within=70, bit=0):
        """Flip a bit of the batch that starts at `offset`."""
        for inode in self.files(".log"):
            for position, header in iterate_batches(bytes(inode.content)):
                if header.base_offset == offset:
                    inode.rot[position + within] = 1 << bit

    def read(self, offset):
        partition = self.replicas.partition(*NAME)
        return self.replicas.read(partition, offset, 1 << 20, self.log.log_end_offset, min_one_batch=True).data

    def offsets(self):
        return [record.offset for record in records_of(read_bytes(self.log))]

    def compact(self, now_ms=NOW):
        dirty = dirty_part_of(self.log, time=at(now_ms), high_watermark=self.log.log_end_offset)
        for step in CompactionPass(self.log, dirty, OffsetMap.of_size(1 << 16), at(now_ms)).steps():
            carry_out(self.logs.disk, step)


def stamped(batch, offset, epoch=0):
    stamp(batch, offset, epoch)
    return bytes(batch)


def three_replicas(policy="delete", replicas=(1, 2, 3), count=BATCHES):
    """Return brokers with equal logs, and their batches. Every third batch has a key that no later batch has."""
    brokers = []
    brokers += [
        Broker(each, brokers, policy, partition_image(leader=-1, epoch=9, replicas=replicas, isr=replicas))
        for each in replicas
    ]
    batches = [
        stamped(plain(b"a" * 20, b"b" * 20, key=b"%02d" % (n if n % 3 == 0 else 99), timestamp=NOW + n), 2 * n, n // 7)
        for n in range(count)
    ]
    for broker in brokers:
        broker.start()
        broker.append(b"".join(batches))
    return brokers, b"".join(batches)


async def settle(brokers):
    await asyncio.sleep(12)
    for broker in brokers:
        broker.check_tasks()


def assert_whole(brokers, expected):
    for broker in brokers:
        assert broker.repair.damaged_ranges() == []
        assert not any(inode.rot for inode in broker.files(".log"))
        assert read_bytes(broker.log) == expected
