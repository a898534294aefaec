"""A backup that reports success keeps the promises of docs/backup.md, and a backup without faults succeeds."""

import asyncio
import os
from functools import partial

import pytest

from broker.api.backup.commit_holds import CommitHoldsApi
from broker.maintenance import compactor
from client.admin.admin import ConfigChange, ConfigResource, NewTopic, ResourceType
from client.producer.producer import Producer
from tests.levels import ALL, LEVEL_VARIABLE
from tests.sim.applications.planted import Fault
from tests.sim.simulator.story_cluster import StoryCluster
from tests.sim.tools.backups import CONFIGS, PROPERTIES, TABLE, Backups, read, restore_folder, table_of
from tools.backup.backup import back_up
from tools.backup.folder import Folder
from tools.backup.group_reader import GroupReader
from tools.backup.partition_copier import PartitionCopier
from tools.copying import calls
from tools.copying.progress import Progress

IS_ALL = os.environ.get(LEVEL_VARIABLE) == ALL
FAULTS = [
    Fault("commits are not held", CommitHoldsApi._end_txn, "self._holds and request.committed", "False"),
    Fault("groups are read only before the hold", GroupReader.finish, "self._transactional", "()"),
    Fault(
        "compaction after the cut goes unnoticed", PartitionCopier._on_gap, "end_offset > self.copy.end_offset", "False"
    ),
]


def run(directory, *seeds):
    for seed in seeds:
        backups = Backups(seed, directory / str(seed))
        backups.run(backups.story)
        # The first run is only the base of the others.
        for path, promised in backups.folders[1:]:
            StoryCluster(PROPERTIES).run(partial(backups.check_restore, path, promised))


@pytest.mark.parametrize("seed", range(40 if IS_ALL else 8))
def test_a_restore_has_what_the_last_successful_backup_has_promised(seed, tmp_path):
    run(tmp_path, seed)


@pytest.mark.release
@pytest.mark.parametrize("fault", FAULTS, ids=lambda fault: fault.name)
def test_a_fault_that_is_planted_in_the_backup_is_found(fault, tmp_path):
    with fault.planted(), pytest.raises(AssertionError, match=r"^backup: "):
        run(tmp_path, *range(40))


@pytest.mark.parametrize("cause", ["a slow copy", "a lowered retention", "a new leader"])
def test_a_backup_that_outlasts_a_tombstone_restores_no_deleted_key(tmp_path, monkeypatch, cause):
    def dirty_part_of(log, *, real=compactor.dirty_part_of, **options):
        return None if log in uncompacted_logs else real(log, **options)

    uncompacted_logs = []
    monkeypatch.setattr(compactor, "dirty_part_of", dirty_part_of)
    monkeypatch.setattr(calls, "CHUNK_BYTES", 1)

    async def back_up_slowly(lab):
        async def write(key, value):
            await (await producer.send(TABLE.topic, value, key=key))

        async def keep_tombstones(duration_ms):
            change = ConfigChange("delete.retention.ms", str(duration_ms))
            await lab.admin.alter_configs(ConfigResource(ResourceType.TOPIC, TABLE.topic), [change])

        async def expire_tombstone():
            await keep_tombstones(3000)
            for number in range(10):
                await asyncio.sleep(1)
                await write(b"%d" % number, b"later")

        async def fetch_slowly(*arguments):
            """The first fetch has the key's value. The log lacks the tombstone at the second."""
            admin.fetch_with_leader = fetch
            fetched = await fetch(*arguments)
            await (lab.world.stop_role(leader, "broker") if cause == "a new leader" else expire_tombstone())
            return fetched

        for key, configs in CONFIGS.items():
            await lab.admin.create_topic(NewTopic(name=key.topic, partitions=1, replication_factor=3, configs=configs))
        producer, admin = lab.client(Producer, linger_ms=0), lab.client(calls.BackupAdmin)
        await write(b"deleted", b"value")
        await write(b"deleted", None)
        leader = lab.world.machines[lab.image.topics[lab.image.topic_ids[TABLE.topic]].partitions[0].leader]
        if cause == "a new leader":
            uncompacted_logs.extend(leader.running["broker"].server._logs.logs.values())
            await expire_tombstone()
        if cause != "a slow copy":
            await keep_tombstones(86_400_000)
            await asyncio.sleep(0.1)
        fetch, admin.fetch_with_leader = admin.fetch_with_leader, fetch_slowly
        assert (await back_up(admin, Folder(tmp_path), Progress())).manifest.is_complete

    async def restore(lab):
        await restore_folder(lab, tmp_path)
        restored.update(table_of((await read(lab))[1][TABLE]))

    restored = {}
    StoryCluster(PROPERTIES).run(back_up_slowly)
    StoryCluster(PROPERTIES).run(restore)
    assert b"deleted" not in restored


def test_a_quiet_log_with_gaps_is_backed_up_although_its_tombstones_expire_at_once(tmp_path, monkeypatch):
    monkeypatch.setattr(calls, "CHUNK_BYTES", 1)

    async def story(lab):
        configs = CONFIGS[TABLE] | {"delete.retention.ms": "0"}
        await lab.admin.create_topic(NewTopic(name=TABLE.topic, partitions=1, replication_factor=3, configs=configs))
        producer = lab.client(Producer, linger_ms=0)
        for key in "abbcdde":
            await (await producer.send(TABLE.topic, b"value", key=key))
            await asyncio.sleep(1)
        manifest = (await back_up(lab.client(calls.BackupAdmin), folder := Folder(tmp_path), Progress())).manifest
        chunks = folder.read(*manifest.partitions.values(), TABLE)
        offsets = [each.base_offset for chunk in chunks for _, each in chunk.batches if each.record_count]
        assert offsets == [0, 2, 3, 5, 6]

    StoryCluster(PROPERTIES).run(story)


def test_a_long_backup_of_compacted_topics_succeeds_although_the_client_forgets_idle_topics(tmp_path, monkeypatch):
    monkeypatch.setattr(calls, "CHUNK_BYTES", 1)
    monkeypatch.setattr("tools.copying.progress._PARTITIONS_AT_ONCE", 1)

    async def story(lab):
        async def fetch_slowly(*arguments):
            await asyncio.sleep(1.5)
            return await fetch(*arguments)

        topics, configs = [f"table-{each}" for each in range(12)], CONFIGS[TABLE] | {"delete.retention.ms": "86400000"}
        for topic in topics:
            await lab.admin.create_topic(NewTopic(name=topic, partitions=1, replication_factor=3, configs=configs))
        producer = lab.client(Producer, linger_ms=0)
        for key in "abbcde":
            await asyncio.gather(*[await producer.send(topic, b"value", key=key) for topic in topics])
            await asyncio.sleep(1)
        admin = lab.client(calls.BackupAdmin, metadata_max_idle_ms=5000, metadata_max_age_ms=1000)
        fetch, admin.fetch_with_leader = admin.fetch_with_leader, fetch_slowly
        assert (await back_up(admin, Folder(tmp_path), Progress())).manifest.is_complete

    StoryCluster(PROPERTIES).run(story)
