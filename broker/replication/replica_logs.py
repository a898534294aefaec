"""Opens the log of each new replica, and deletes the log of each former one or keeps it as a stray log."""

import logging
from collections.abc import Iterable
from contextlib import suppress
from functools import partial

from broker.log.deletion import delete, reasons
from broker.log.files import waiting
from broker.log.log_dir import LogDir
from broker.log.partition_log import PartitionLog
from broker.replication.applied_metadata import AppliedMetadata
from broker.replication.partition import Partition
from broker.replication.storage_health import StorageHealth
from broker.replication.topic_configs import TopicConfigs
from cluster.ids import ZERO_UUID, TopicIdPartition, TopicPartition, Uuid
from cluster.metadata.delta import PartitionDelta, RemovedReplica
from cluster.metadata.image import MetadataImage, TopicImage
from cluster.seams import Job, Unreadable, WouldBlock
from cluster.storage import FULL, OUT_OF_DESCRIPTORS

log = logging.getLogger(__name__)

_NAME_TAKEN = (
    "a file or directory of this name exists: move it out of the log directory. If it belongs to a topic whose name "
    "differs only in case, delete one of the two topics instead"
)


class ReplicaLogs:
    def __init__(self, metadata: AppliedMetadata, logs: LogDir, configs: TopicConfigs, storage: StorageHealth) -> None:
        self._metadata = metadata
        self._broker_id = metadata.broker_id
        self._logs = logs
        self._configs = configs
        self._storage = storage
        #: Replicas whose log could not be created, each with the reason.
        self.offline: dict[TopicIdPartition, tuple[PartitionDelta, str]] = {}
        #: An ordered set of the logs that wait for `retire_moved`.
        self.moved: dict[PartitionLog, None] = {}

    # Opening.

    def has_files(self, change: PartitionDelta) -> bool:
        name = TopicPartition(change.topic, change.partition)
        logs = self._logs
        return name in logs.logs or name in logs.unlisted or (change.partition, change.topic_id) in logs.strays

    def prepare(self, changes: Iterable[PartitionDelta]) -> Job[object] | None:
        """Return the job that `open` should wait for, if any. Usually it creates new logs."""
        due = {
            TopicPartition(each.topic, each.partition): each.topic_id for each in changes if not self.has_files(each)
        }
        try:
            return self._logs.prepare_partitions(due) if due else None
        except WouldBlock as blocked:
            return blocked.job
        except OSError as error:
            self._storage.on_error(error)
            return None

    def discard_prepared(self) -> None:
        try:
            self._logs.discard_prepared()
        except OSError as error:
            self._storage.on_error(error)

    def on_free_space(self) -> None:
        """Report the errors that the files have deferred while the disk was full."""
        try:
            self._logs.files.check_deferred()
        except OSError as error:
            self._storage.on_error(error)

    def open(self, change: PartitionDelta) -> PartitionLog | None:
        """Return the replica's log, which is created if necessary, or None if the replica is offline.

        Raises OSError, and WouldBlock while the disk still names a deleted log of the same name.
        """
        key = TopicIdPartition(change.topic_id, change.partition)
        _, earlier_reason = self.offline.pop(key, (None, None))
        try:
            return self._open(self._metadata.image, change)
        except OSError as error:
            is_name_taken = isinstance(error, FileExistsError)
            if not is_name_taken and error.errno not in FULL | OUT_OF_DESCRIPTORS:
                raise
            reason = _NAME_TAKEN if is_name_taken else str(error)
            self.offline[key] = (change, reason)
            if reason != earlier_reason:
                log.error("%s-%d is offline, as its log cannot be created: %s", change.topic, change.partition, reason)
            if not is_name_taken:
                self._storage.on_error(error)
            return None

    def _open(self, image: MetadataImage, change: PartitionDelta) -> PartitionLog:
        name = TopicPartition(change.topic, change.partition)
        config = self._configs.log_config(image, change.topic)
        if name in self._logs.unlisted and (stray := self._logs.claim(name, change.topic_id, config)):
            _log_stray(name, stray)
        has_log = name in self._logs.logs
        if has_log and self._logs.find(name, change.topic_id) is None:
            self._retire(image, name)
            has_log = False
        if not has_log and self._logs.restore_stray(name, change.topic_id, config):
            log.warning("%s: the topic is in the metadata again, so its stray log was restored", name)
        partition_log = self._logs.logs.get(name)
        if partition_log is not None:
            self.moved.pop(partition_log, None)
            partition_log.update_config(config)
            _drop_batch_of_impossible_epoch(partition_log, change.new.leader_epoch)
        else:
            self._logs.files.without_blocking(partial(self._logs.release_name, name))
            partition_log = self._logs.create_partition(name, change.topic_id, config)
        return partition_log

    def offline_problem(self) -> str:
        """Describe the replicas whose log could not be created. The result is empty without any."""
        if not self.offline:
            return ""
        change, reason = next(iter(self.offline.values()))
        more = f" and {len(self.offline) - 1} more" if len(self.offline) > 1 else ""
        return f"cannot create the log of {change.topic}/{change.partition}{more}: {reason}"

    # Removing.

    def remove(
        self, replica: RemovedReplica, partition: Partition | None, topic: TopicImage | None, *, has_lease: bool
    ) -> None:
        """`partition` is the replica if it was open, and `topic` its topic in the image before."""
        image, name = self._metadata.image, TopicPartition(replica.topic, replica.partition)
        self.offline.pop(replica.topic_id_partition, None)
        if partition is not None and _has_moved(image, partition.log) and not self._was_in_sync(image, partition):
            self.moved[partition.log] = None
        else:
            self._retire(image, name, replica.topic_id, topic, has_lease=has_lease)

    def _was_in_sync(self, image: MetadataImage, partition: Partition) -> bool:
        """Return whether a replica was in the ISR until the move that has removed it, which takes one leader epoch."""
        old, new = partition.image, image.partition(*partition.key)
        return (
            old is not None
            and new is not None
            and self._broker_id in old.isr
            and new.leader_epoch <= old.leader_epoch + 1
        )

    def _retire(
        self,
        image: MetadataImage,
        name: TopicPartition,
        known_id: Uuid = ZERO_UUID,
        topic: TopicImage | None = None,
        *,
        has_lease: bool = False,
    ) -> None:
        """Delete the log of `name` if the metadata allows that, and else keep it as a stray log.

        `known_id` is the topic id to use if an imported log does not have one. `topic` is from the image before.
        """
        if (retired := self._logs.logs.get(name)) is None:
            return
        self.moved.pop(retired, None)
        topic_id = known_id if retired.topic_id == ZERO_UUID else retired.topic_id
        count, state = (0, None) if topic is None else (len(topic.partitions), topic.partitions[name.partition])
        if (reason := reasons.NoLongerReplica(image, topic_id, self._broker_id, count, state, has_lease)).allows(
            retired
        ):
            delete.whole_log(self._logs, retired, reason)
        else:
            _log_stray(name, self._logs.move_to_stray(name))

    def retire_moved(self, moved: PartitionLog, *, is_needed: bool) -> None:
        """Delete one of the moved logs, or keep it as a stray log if its leader lacks committed records."""
        if moved not in self.moved:
            return
        del self.moved[moved]
        try:
            if is_needed:
                _log_stray(moved.partition, self._logs.move_to_stray(moved.partition))
            else:
                self._retire(self._metadata.image, moved.partition)
        except OSError as error:
            self._storage.end_process(error, "a log was removed")

    def remove_strays(self, image: MetadataImage) -> None:
        """Remove the logs of partitions that were reassigned or deleted while this broker was down."""
        for name, each in tuple(self._logs.logs.items()):
            if not self._is_replica(image, name):
                if _has_moved(image, each):
                    self.moved[each] = None
                else:
                    self._retire(image, name)
        for name in self._logs.unlisted:
            if not self._is_replica(image, name):
                log.warning(
                    "%s is no log of this broker, and is left as it is. If it is a partition that was moved by hand, "
                    "move its files back and use `blumfeld topic reassign`",
                    self._logs.disk.full_path(str(name)),
                )

    def _is_replica(self, image: MetadataImage, name: TopicPartition) -> bool:
        topic = image.topic(name.topic)
        return (
            topic is not None
            and name.partition < len(topic.partitions)
            and self._broker_id in topic.partitions[name.partition].replicas
        )

    def set_aside_bytes(self) -> int:
        return self._logs.files.deleted_segments.size_bytes

    def strays(self) -> list[str]:
        """Return the directories of stray logs, which are not in the metadata."""
        return sorted(directory for directory in self._logs.strays.values() if self._logs.disk.exists(directory))


def _has_moved(image: MetadataImage, removed: PartitionLog) -> bool:
    """Return whether a log that is no replica any more has records, and its partition still exists."""
    exists = image.partition(removed.topic_id, removed.partition.partition) is not None
    return exists and removed.log_end_offset > removed.log_start_offset


def _log_stray(name: TopicPartition, directory: str) -> None:
    log.error(
        "%s: its log is not in the cluster metadata, and is kept as %s until you remove it: "
        "`blumfeld salvage --help` explains how to recover its records",
        name,
        directory,
    )


def _drop_batch_of_impossible_epoch(partition_log: PartitionLog, leader_epoch: int) -> None:
    """Nothing but the metadata can show that the epoch of an unsynced last batch is corrupt. It would win elections."""
    offset, reason = partition_log.epochs.latest_start, reasons.CorruptEpoch(leader_epoch)
    if reason.allows(partition_log, offset):
        with suppress(Unreadable):
            if partition_log.read(offset, 1).next_offset == partition_log.log_end_offset:
                partition_log.record_lost_tail(offset)
                waiting(partial(delete.from_offset, partition_log, offset, reason))
