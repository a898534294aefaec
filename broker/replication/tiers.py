"""A partition's log as clients see it: the local log, and before that, what is only in the object store.

The local log of a tiered partition starts where the leader has evicted to, and replication knows nothing else. Methods
that read raise KafkaError, WouldBlock and the OSError of the local log.
"""

from broker.log.catalog.entry import EMPTY
from broker.log.epochs import EpochEnd, LeaderEpochs
from broker.log.partition_log import PartitionLog
from broker.log.read.lookup import TimestampOffset
from broker.log.remote.reader import Objects, RemoteReader
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicIdPartition
from cluster.metadata.image import PartitionImage
from cluster.metadata.remote_log import RemoteLog
from cluster.records.batch import NO_TIMESTAMP


class Tiers:
    __slots__ = ("_key", "_log", "_objects", "is_in_snapshot", "remote")

    def __init__(self, key: TopicIdPartition, log: PartitionLog, objects: Objects | None) -> None:
        self._key = key
        self._log = log
        self._objects = objects
        #: None unless the partition is tiered.
        self.remote: RemoteLog | None = None
        #: Whether a snapshot of the log is being written to the object store. Compaction and retention wait for that.
        self.is_in_snapshot = False

    def on_image(self, image: PartitionImage) -> None:
        self.remote = image.remote if image.is_tiered else None

    @property
    def start_offset(self) -> int:
        """The log start offset. Once something is uploaded, only the controller moves it."""
        remote = self.remote
        if remote is None:
            return self._log.log_start_offset
        return max(remote.start_offset, self._log.log_start_offset) if remote.is_empty else remote.start_offset

    def holding(self, offset: int) -> PartitionLog | RemoteReader:
        """Return the tier from which to read `offset`, and the aborted transactions of that read."""
        if self.remote is None:
            return self._log
        if offset < self.start_offset:
            raise KafkaError(
                ErrorCode.OFFSET_OUT_OF_RANGE, f"offset {offset} of {self._log.partition} is below {self.start_offset}"
            )
        return (self._reader() if offset < self._log.log_start_offset else None) or self._log

    def _reader(self) -> RemoteReader | None:
        """Return None if the local log has all records."""
        if self.remote is None or self.start_offset >= self._log.log_start_offset:
            return None
        return RemoteReader(self._key, self.remote, self._objects, self._log.log_start_offset)

    def with_epoch(self, offset: int) -> TimestampOffset:
        epochs = self._log.epochs if offset >= self._log.log_start_offset else self._all_epochs()
        return TimestampOffset(offset, leader_epoch=epochs.epoch_of(offset))

    def end_offset_for_epoch(self, epoch: int) -> EpochEnd:
        """See `LeaderEpochs.end_offset_for`."""
        if self.remote is None or epoch >= self._log.epochs.earliest >= 0:
            return self._log.end_offset_for_epoch(epoch)
        return self._all_epochs().end_offset_for(epoch, self._log.log_end_offset)

    def _all_epochs(self) -> LeaderEpochs:
        uploaded = () if self.remote is None else self.remote.uploaded.epochs
        evicted = [each for each in uploaded if each.start_offset < self._log.log_start_offset]
        epochs = LeaderEpochs([*evicted, *self._log.epochs.entries])
        epochs.truncate_from_start(self.start_offset)
        return epochs

    def offset_for_timestamp(self, timestamp: int) -> TimestampOffset | None:
        """See `PartitionLog.offset_for_timestamp`."""
        reader = self._reader()
        found = None if reader is None else reader.offset_for_timestamp(timestamp)
        return found or self._log.offset_for_timestamp(timestamp)

    def offset_of_max_timestamp(self) -> TimestampOffset | None:
        """See `PartitionLog.offset_of_max_timestamp`."""
        reader, local = self._reader(), self._log.offset_of_max_timestamp()
        largest = NO_TIMESTAMP if reader is None else reader.max_timestamp()
        if reader is None or largest == NO_TIMESTAMP or (local is not None and local.timestamp > largest):
            return local
        return reader.offset_for_timestamp(largest) or local

    def continues_remote(self) -> bool:
        """Return False if the local log ends before the uploaded records, or has others at their offsets."""
        log, remote = self._log, self.remote
        assert remote is not None
        last_offset = remote.end_offset - 1
        if log.log_end_offset <= last_offset:
            return False
        if remote.is_empty or last_offset < log.log_start_offset:
            return True
        # A log that was once compacted may know an epoch only from a later batch on.
        is_exact = log.segments.floor(last_offset).gap_index.checksum == EMPTY
        uploaded_epoch = LeaderEpochs(remote.uploaded.epochs).epoch_of(last_offset)
        return not is_exact or log.epochs.epoch_of(last_offset) == uploaded_epoch
