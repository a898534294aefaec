"""Helpers for log tests: a log directory that can be stopped, killed and restarted, and batch builders."""

from pathlib import Path

from broker.clocks import AgreedTime
from broker.log import names
from broker.log.catalog.catalog import Catalog
from broker.log.catalog.edits import NOTHING
from broker.log.catalog.entry import Arrival
from broker.log.config import LogConfig
from broker.log.deletion import delete
from broker.log.deletion.reasons import Diverged, Expired
from broker.log.epochs import EpochEnd
from broker.log.log_dir import LogDir
from broker.log.opening.importer import read_topic_id
from broker.log.opening.recovery import create_files, empty_log
from broker.log.partition_log import PartitionLog
from broker.log.producers.replay import Replay
from broker.log.producers.snapshot import render_snapshot
from broker.log.producers.state import ProducerStates
from broker.log.storage.segment import Segment
from cluster.host.disk import HostDisk
from cluster.ids import TopicPartition, Uuid
from cluster.metadata.image import PartitionImage
from cluster.records.batch import iterate_batches
from cluster.records.compression import CompressionType
from cluster.records.record import (
    ControlType,
    EndTxnMarker,
    NewRecord,
    Record,
    build_batch,
    build_end_txn_marker,
    decode_records,
)
from tests.unit.broker.unprotected import ignore, open_log_dir

PARTITION = TopicPartition("orders", 0)
TOPIC_ID = Uuid(bytes(range(16)))
DIRECTORY_ID = Uuid(bytes(range(16, 32)))
CLUSTER = "cluster-of-the-test"
NOW = 1_700_000_000_000
#: Small enough that a few batches fill a segment and nearly every batch is indexed.
SMALL = LogConfig(segment_bytes=600, index_interval_bytes=100)


def open_directory(root: Path) -> LogDir:
    return open_log_dir(HostDisk(str(root)), cluster_id=CLUSTER, node_id=1, new_directory_id=DIRECTORY_ID)


def load_all(directory, config):
    """Load the logs as a broker does to which the metadata assigns all of them."""
    directory.load(lambda _: config)
    for partition in tuple(directory.unlisted):
        directory.claim(partition, read_topic_id(directory.disk, str(partition)), config)


def create_log(files, partition, topic_id, config):
    """Return a new log that belongs to no `LogDir`."""
    create_files(files.disk, partition, topic_id)
    return empty_log(files, Catalog(files.disk, NOTHING, {}, ignore), partition, topic_id, config)


def write_catalog(directory):
    for log in directory.logs.values():
        log.record()
    directory.catalog.commit().finish()


def remove_catalog(root):
    """Leave a log directory as a release without a catalog would."""
    for name in (*names.CATALOGS, names.CATALOG_SEQUENCE):
        (root / name).unlink(missing_ok=True)


ONLY_REPLICA = PartitionImage(replicas=(1,), isr=(1,), leader=1, leader_epoch=0, partition_epoch=0)


def at(wall_ms):
    return AgreedTime(wall_ms, wall_ms)


def expire_producers(log, arrival_ms, now_ms):
    """Return the number of producers that expire if all records have arrived at `arrival_ms`."""
    log.arrivals = (Arrival(log.log_end_offset, arrival_ms - now_ms),)
    return log.expire_producers(at(now_ms))


def apply_retention(log, now_ms, high_watermark):
    """Return the number of segments that are removed."""
    before = set(log.segments)
    log.on_high_watermark(max(high_watermark, log.high_watermark))
    time = at(now_ms)
    delete.before(log, log.retention_start_offset(time, log.high_watermark), Expired(time, ONLY_REPLICA, 1))
    log.delete_all_below_start()
    return len(before - set(log.segments))


def diverged_at(log, offset):
    return Diverged(EpochEnd(log.latest_epoch, offset))


def damaged_logs(directory):
    return [name for name, log in directory.logs.items() if log.damage()]


def unavailable(log):
    return [offset for _, each in log.damage() for offset in range(each.first_offset, each.next_offset)]


class Broker:
    """A log directory with a single log, across restarts of the process."""

    def __init__(self, root: Path, config: LogConfig = SMALL) -> None:
        self.root = root
        self.config = config
        self.directory = open_directory(root)
        self.directory.load(lambda _: config)
        self.directory.create_partition(PARTITION, TOPIC_ID, config)

    @property
    def log(self) -> PartitionLog:
        return self.directory.logs[PARTITION]

    @property
    def folder(self) -> Path:
        return self.root / str(PARTITION)

    def files(self, suffix: str) -> list[Path]:
        return sorted(self.folder.glob("*" + suffix))

    def flush(self) -> None:
        assert self.directory.flush(self.log, self.log.flush_plan())
        write_catalog(self.directory)

    def stop(self, broker_epoch: int | None = 5) -> None:
        self.directory.close(broker_epoch)

    def kill(self) -> None:
        self.directory.abandon()

    def start(self) -> PartitionLog:
        """Open the directory and return the log."""
        self.directory = open_directory(self.root)
        load_all(self.directory, self.config)
        return self.log

    def set_config(self, config: LogConfig) -> None:
        self.config = config
        self.log.update_config(config)


def plain(
    *values: bytes, timestamp: int = NOW, key: bytes | None = None, codec: CompressionType = CompressionType.NONE
) -> bytearray:
    """Return a batch with one record per value."""
    return build_batch([NewRecord(key, value, timestamp) for value in values], compression=codec)


def idempotent(
    producer_id: int, sequence: int, *values: bytes, epoch: int = 0, transactional: bool = False, timestamp: int = NOW
) -> bytearray:
    return build_batch(
        [NewRecord(None, value, timestamp) for value in values],
        producer_id=producer_id,
        producer_epoch=epoch,
        base_sequence=sequence,
        transactional=transactional,
    )


def marker(
    producer_id: int, control_type: ControlType, *, epoch: int = 0, coordinator_epoch: int = 1, timestamp: int = NOW
) -> bytearray:
    return build_end_txn_marker(
        EndTxnMarker(control_type, coordinator_epoch),
        producer_id=producer_id,
        producer_epoch=epoch,
        timestamp=timestamp,
    )


def records_of(data: bytes) -> list[Record]:
    return [record for position, header in iterate_batches(data) for record in decode_records(data, header, position)]


def read_bytes(log: PartitionLog, max_bytes: int = 1 << 20, limit_offset: int | None = None) -> bytes:
    """Return every batch of the log, read as a consumer reads them."""
    pieces: list[bytes] = []
    offset = log.log_start_offset
    while True:
        piece = log.read(offset, max_bytes, limit_offset)
        if not piece.data:
            return b"".join(pieces)
        assert piece.next_offset > offset
        pieces.append(piece.data)
        offset = piece.next_offset


def read_values(log: PartitionLog, max_bytes: int = 1 << 20, limit_offset: int | None = None) -> list[bytes | None]:
    """Return the value of every record, including control records."""
    return [record.value for record in records_of(read_bytes(log, max_bytes, limit_offset))]


def assert_derived_state_matches_a_rebuild(broker: Broker) -> None:
    """Assert that indexes, epochs and producer state equal a rebuild from the batches."""
    log = broker.log
    data = read_bytes(log)
    epochs: list[tuple[int, int]] = []
    for _, header in iterate_batches(data):
        if not epochs or header.leader_epoch != epochs[-1][0]:
            epochs.append((header.leader_epoch, header.base_offset))
    if epochs and log.log_start_offset > epochs[0][1]:
        epochs[0] = (epochs[0][0], log.log_start_offset)
    known = [entry for entry in log.epochs.entries if entry[1] < log.log_end_offset]
    assert known == epochs
    segments = log._segments
    replay = Replay(segments, log.epochs, 0, ProducerStates(), segments.first.base_offset)
    list(replay.run(log.log_end_offset))
    rebuilt = replay.states
    assert {
        producer_id: (entry.epoch, entry.batches[-1:], entry.coordinator_epoch, entry.txn_first_offset)
        for producer_id, entry in log.producers.entries.items()
    } == {
        producer_id: (entry.epoch, entry.batches[-1:], entry.coordinator_epoch, entry.txn_first_offset)
        for producer_id, entry in rebuilt.entries.items()
    }
    for producer_id, entry in log.producers.entries.items():
        window = rebuilt.entries[producer_id].batches
        assert entry.batches == window[len(window) - len(entry.batches) :]
    for segment in segments:
        before = index_content(broker, segment)
        segment.rebuild_indexes()
        assert index_content(broker, segment) == before, segment


def state_of(log: PartitionLog) -> tuple[object, ...]:
    """Return all state that startup derives from the files."""
    active = log._segments.active
    offsets, times = active.indexes.entries_in_memory()
    return (
        (log.topic_id, log.log_start_offset, log.log_end_offset, log.recovery_point),
        (log.epochs.entries, render_snapshot(log.producers)),
        [(each.base_offset, each.size, each.checksums()) for each in log._segments],
        (offsets.content, times.content, active.indexes.index_bytes, active.indexes._bytes_since_entry),
        (active.indexes.first_timestamp, active.max_timestamp, active.offset_of_max_timestamp),
    )


def index_content(broker: Broker, segment: Segment) -> tuple[bytes, bytes]:
    if segment.active:
        offsets, times = segment.indexes.entries_in_memory()
        return offsets.content, times.content
    return (
        (broker.root / segment.path(".index")).read_bytes(),
        (broker.root / segment.path(".timeindex")).read_bytes(),
    )
