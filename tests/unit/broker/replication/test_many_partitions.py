"""What a broker does for thousands of partitions does not grow with those that are idle."""

from collections import Counter
from pathlib import Path

from broker.replication.partition import ACKS_ALL, GONE_MS, FollowerRole, LeaderRole
from cluster.errors import ErrorCode
from cluster.host.disk import HostDisk
from cluster.ids import TopicIdPartition, Uuid
from cluster.metadata.image import MetadataImage
from cluster.metadata.records import PartitionChangeRecord, PartitionRecord, RemoveTopicRecord, TopicRecord
from tests.unit.broker.replication.rig import WALL_MS, records
from tests.unit.broker.replication.test_manager import manager
from tests.unit.controller.fakes import run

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


def folders(folder):
    return [path.name for path in folder.iterdir() if path.name.startswith("t-")]


def test_of_many_new_partitions_most_are_made_later_or_when_somebody_asks(tmp_path: Path) -> None:
    """A broker that made thousands of logs at once would be silent for so long that it were taken for dead."""

    async def scene() -> None:
        replicas, logs, ends = manager(tmp_path)
        image = MetadataImage().apply(topic(MANY), 1, 1)
        replicas.on_image(image)
        at_first = len(folders(tmp_path))
        assert 0 < at_first < MANY // 2
        assert isinstance(replicas.partition("t", MANY - 1).role, LeaderRole)
        assert replicas.partition_by_id(TOPIC, MANY - 2).log.topic_id == TOPIC
        assert replicas.find(TopicIdPartition(TOPIC, MANY - 3)) is not None
        assert len(folders(tmp_path)) == at_first + 3
        rounds = 1
        while replicas.create_deferred_logs():
            rounds += 1
        assert rounds > 1
        assert len(list(replicas.partitions())) == len(folders(tmp_path)) == MANY
        assert ends == []
        logs.close({}, None)

    run(scene)


def test_logs_that_are_still_to_be_made_are_not_made_at_once_when_their_leaders_change(tmp_path: Path) -> None:
    async def scene() -> None:
        replicas, logs, ends = manager(tmp_path)
        image = MetadataImage().apply(topic(MANY), 1, 1)
        replicas.on_image(image)
        changes = [PartitionChangeRecord(topic_id=TOPIC, partition=number, leader=2) for number in range(MANY)]
        replicas.on_image(image.apply(changes, 2, 1))
        assert len(folders(tmp_path)) < MANY
        while replicas.create_deferred_logs():
            pass
        assert [partition.role for partition in replicas.partitions()] == [FollowerRole(1, 2)] * MANY
        assert ends == []
        logs.close({}, None)

    run(scene)


def test_a_topic_can_go_before_all_of_its_logs_were_made(tmp_path: Path) -> None:
    async def scene() -> None:
        replicas, logs, ends = manager(tmp_path)
        image = MetadataImage().apply(topic(MANY), 1, 1)
        replicas.on_image(image)
        replicas.on_image(image.apply((RemoveTopicRecord(topic_id=TOPIC),), 2, 1))
        assert not replicas.create_deferred_logs()
        assert not list(replicas.partitions())
        assert [name for name in folders(tmp_path) if not name.endswith("-delete")] == []
        assert ends == []
        logs.close({}, None)

    run(scene)


class CountingDisk(HostDisk):
    def __init__(self, root: str) -> None:
        super().__init__(root)
        self.folder_syncs: Counter[str] = Counter()

    def fsync_dir(self, path: str) -> None:
        self.folder_syncs[path] += 1
        super().fsync_dir(path)


def test_deleting_many_partitions_waits_for_the_disk_as_often_as_deleting_one(tmp_path: Path) -> None:
    async def scene() -> None:
        syncs = []
        for count in (1, 40):
            disk = CountingDisk(str(tmp_path / str(count)))
            replicas, logs, _ = manager(tmp_path, disk)
            image = MetadataImage().apply(topic(count), 1, 1)
            replicas.on_image(image)
            logs.write_high_watermarks(replicas.high_watermarks())
            disk.folder_syncs.clear()
            image = image.apply((RemoveTopicRecord(topic_id=TOPIC),), 2, 1)
            replicas.on_image(image)
            # Made again, nothing that was said of the old ones holds.
            replicas.on_image(image.apply(topic(count, Uuid(b"n" * 16)), 3, 1))
            syncs.append(disk.folder_syncs.total())
            logs.close({}, None)
        assert syncs[0] == syncs[1]

    run(scene)


def test_time_is_told_to_those_partitions_only_for_which_it_matters(tmp_path: Path) -> None:
    async def scene() -> None:
        replicas, logs, _ = manager(tmp_path)
        replicas.on_image(MetadataImage().apply(topic(40), 1, 1))
        active_partitions = replicas.active_partitions
        active_partitions.tick(1000)
        assert len(active_partitions.partitions) == 40  # nobody follows yet
        for partition in replicas.partitions():
            partition.on_follower_end_offset(2, 102, 0, 1000)
        active_partitions.tick(1050)
        assert not active_partitions.partitions

        busy = replicas.partition("t", 3)
        active_partitions.tick(100_000)
        replicas.append(busy, records("a"), ACKS_ALL, WALL_MS)
        codes: list[ErrorCode] = []
        busy.wait_for(1, 100_500, codes.append)
        assert list(active_partitions.partitions) == [busy]
        # The follower had everything until now, though nobody looked for a long time: it stays in the ISR.
        assert busy.decide_isr(100_010, lambda broker, epoch: True, {}) is None
        active_partitions.tick(100_600)
        assert codes == [ErrorCode.REQUEST_TIMED_OUT]
        assert list(active_partitions.partitions) == [busy]
        busy.on_follower_end_offset(2, 102, 1, 100_700)
        active_partitions.tick(100_750)
        assert not active_partitions.partitions

        # One whose follower is gone is looked at until that has had its consequences.
        busy.on_follower_gone(2, 102, 100_800)
        active_partitions.tick(100_800 + GONE_MS + 1)
        assert list(active_partitions.partitions) == [busy]
        role = busy.role
        assert isinstance(role, LeaderRole)
        assert role.gone == 1
        logs.close({}, None)

    run(scene)
