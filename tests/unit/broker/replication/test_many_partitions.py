"""A broker's work does not grow with the number of idle partitions."""

from collections import Counter
from pathlib import Path

import pytest

from broker.replication.leadership import ACKS_ALL
from broker.replication.roles import DISCONNECTED_MS, FollowerRole, LeaderRole
from cluster.errors import ErrorCode, KafkaError
from cluster.host.disk import HostDisk
from cluster.ids import TopicIdPartition, Uuid
from cluster.metadata.image import MetadataImage
from cluster.metadata.records import PartitionChangeRecord, PartitionRecord, RemoveTopicRecord, TopicRecord
from tests.fakes.virtual_loop import run
from tests.unit.broker.log.logs import write_catalog
from tests.unit.broker.replication.managers import manager
from tests.unit.broker.replication.rig import WALL_MS, records

TOPIC = Uuid(b"t" * 16)
MANY = 200


def topic(count, topic_id=TOPIC, replicas=(1, 2)):
    return (
        TopicRecord(topic_id=topic_id, name="t"),
        *(
            PartitionRecord(
                topic_id=topic_id, partition=number, replicas=replicas, isr=replicas, leader=1, leader_epoch=0
            )
            for number in range(count)
        ),
    )


def folders(directory):
    return [path.name for path in directory.iterdir() if path.name.startswith("t-")]


def test_the_logs_of_a_large_topic_are_created_later_or_on_demand(tmp_path: Path) -> None:
    """Creating thousands of logs at once would block the broker long enough to be considered dead."""

    async def scene() -> None:
        replicas, logs, ends = manager(tmp_path)
        image = MetadataImage().apply(topic(MANY), 1, 1)
        replicas.on_image(image)
        assert not folders(tmp_path)
        assert isinstance(replicas.partition("t", MANY - 1).role, LeaderRole)
        assert replicas.partition_by_id(TOPIC, MANY - 2).log.topic_id == TOPIC
        assert replicas.update_and_get(TopicIdPartition(TOPIC, MANY - 3)) is not None
        assert len(folders(tmp_path)) == 3
        rounds = 1
        while replicas.apply_deferred():
            rounds += 1
        assert rounds > 1
        assert len(list(replicas.partitions())) == len(folders(tmp_path)) == MANY
        assert ends == []
        logs.close(None)

    run(scene)


def test_a_leader_change_does_not_force_deferred_logs_to_be_created(tmp_path: Path) -> None:
    async def scene() -> None:
        replicas, logs, ends = manager(tmp_path)
        image = MetadataImage().apply(topic(MANY), 1, 1)
        replicas.on_image(image)
        changes = [PartitionChangeRecord(topic_id=TOPIC, partition=number, leader=2) for number in range(MANY)]
        replicas.on_image(image.apply(changes, 2, 1))
        assert len(folders(tmp_path)) < MANY
        while replicas.apply_deferred():
            pass
        assert [partition.role for partition in replicas.partitions()] == [FollowerRole(1, 2)] * MANY
        assert ends == []
        logs.close(None)

    run(scene)


def test_a_topic_can_be_deleted_before_all_its_logs_are_created(tmp_path: Path) -> None:
    async def scene() -> None:
        replicas, logs, ends = manager(tmp_path)
        image = MetadataImage().apply(topic(MANY), 1, 1)
        replicas.on_image(image)
        replicas.on_image(image.apply((RemoveTopicRecord(topic_id=TOPIC),), 2, 1))
        assert not replicas.apply_deferred()
        assert not list(replicas.partitions())
        assert [name for name in folders(tmp_path) if not name.endswith("-delete")] == []
        assert ends == []
        logs.close(None)

    run(scene)


class CountingDisk(HostDisk):
    def __init__(self, root: str) -> None:
        super().__init__(root)
        self.folder_syncs: Counter[str] = Counter()

    def fsync_dir(self, path: str) -> None:
        self.folder_syncs[path] += 1
        super().fsync_dir(path)


@pytest.mark.long
def test_deleting_many_partitions_needs_as_many_syncs_as_deleting_one(tmp_path: Path) -> None:
    async def scene() -> None:
        syncs = []
        for count in (1, 40):
            disk = CountingDisk(str(tmp_path / str(count)))
            replicas, logs, _ = manager(tmp_path, disk)
            image = MetadataImage().apply(topic(count), 1, 1)
            replicas.on_image(image)
            write_catalog(logs)
            disk.folder_syncs.clear()
            image = image.apply((RemoveTopicRecord(topic_id=TOPIC),), 2, 1)
            replicas.on_image(image)
            # The recreated topic inherits no state from the old partitions.
            replicas.on_image(image.apply(topic(count, Uuid(b"n" * 16)), 3, 1))
            syncs.append(disk.folder_syncs.total())
            logs.close(None)
        assert syncs[0] == syncs[1]

    run(scene)


def test_only_active_leaderships_are_ticked(tmp_path: Path) -> None:
    async def scene() -> None:
        replicas, logs, _ = manager(tmp_path)
        replicas.on_image(MetadataImage().apply(topic(40), 1, 1))
        active_leaderships = replicas.active_leaderships
        active_leaderships.tick(1000)
        assert len(active_leaderships.leaderships) == 40  # no follower has subscribed yet
        for partition in replicas.partitions():
            partition.leading().on_follower_end_offset(2, 102, 0, 1000)
        active_leaderships.tick(1050)
        assert not active_leaderships.leaderships

        busy = replicas.partition("t", 3)
        active_leaderships.tick(100_000)
        replicas.append(busy, records("a"), ACKS_ALL, WALL_MS)
        codes: list[ErrorCode] = []
        busy.leading().wait_for(1, 100_500, codes.append)
        assert list(active_leaderships.leaderships) == [busy.leadership]
        # The follower was caught up until now, although the partition was not ticked for a long time. It stays in the
        # ISR.
        assert busy.leading().decide_isr(100_010, lambda broker, epoch: True, {}) is None
        active_leaderships.tick(100_600)
        assert codes == [ErrorCode.REQUEST_TIMED_OUT]
        assert list(active_leaderships.leaderships) == [busy.leadership]
        busy.leading().on_follower_end_offset(2, 102, 1, 100_700)
        active_leaderships.tick(100_750)
        assert not active_leaderships.leaderships

        # A partition whose follower disconnected stays active until the disconnect has been handled.
        busy.leading().on_follower_disconnected(2, 102, 100_800)
        active_leaderships.tick(100_800 + DISCONNECTED_MS + 1)
        assert list(active_leaderships.leaderships) == [busy.leadership]
        role = busy.role
        assert isinstance(role, LeaderRole)
        assert role.disconnected == 1
        logs.close(None)

    run(scene)


def test_most_of_many_leader_changes_are_applied_later_or_on_demand(tmp_path, monkeypatch):
    monkeypatch.setattr("broker.replication.deferred_changes.UPDATE_BATCH", 10)

    async def scene():
        replicas, logs, ends = manager(tmp_path)
        image = MetadataImage().apply(topic(MANY), 1, 1)
        replicas.on_image(image)
        while replicas.prepare_deferred_logs() is not None:
            replicas.apply_deferred()
        changes = [PartitionChangeRecord(topic_id=TOPIC, partition=number, leader=2) for number in range(MANY)]
        replicas.on_image(image.apply(changes, 2, 1))
        assert len(list(replicas.leaders())) == MANY - 10
        assert (
            replicas.partition("t", MANY - 1).role
            == replicas.partition_by_id(TOPIC, MANY - 2).role
            == FollowerRole(1, 2)
        )
        while replicas.apply_deferred():
            assert replicas.prepare_deferred_logs() is None
        assert [partition.role for partition in replicas.partitions()] == [FollowerRole(1, 2)] * MANY
        assert ends == []
        logs.close(None)

    run(scene)


class CaseIgnoringDisk(HostDisk):
    def _absolute(self, path):
        return super()._absolute(path.lower())


def test_a_replica_whose_directory_is_that_of_another_topic_stays_offline_and_harms_nothing(tmp_path):
    async def scene():
        replicas, _, ends = manager(tmp_path, CaseIgnoringDisk(str(tmp_path)))
        other = Uuid(b"T" * 16)
        image = MetadataImage().apply(topic(1), 1, 1)
        replicas.on_image(image)
        replicas.partition("t", 0).leading().append(records("kept"), 1, WALL_MS)
        image = image.apply((TopicRecord(topic_id=other, name="T"), topic(1, other)[1]), 2, 1)
        replicas.on_image(image)
        replicas.retry_unopened()
        with pytest.raises(KafkaError, match="only in case"):
            replicas.partition("T", 0)
        assert len(replicas.logs.offline) == 1
        assert replicas.offline_problem().startswith("cannot create the log of T/0: a file or directory")
        replicas.on_image(image.apply((RemoveTopicRecord(topic_id=other),), 3, 1))
        assert (len(replicas.logs.offline), ends) == (0, [])
        assert b"kept" in next((tmp_path / "t-0").glob("*.log")).read_bytes()

    run(scene)
