"""Writes a log with transactions and deleted records, and sets it aside."""

from broker.log.config import LogConfig
from cluster.host.disk import HostDisk
from cluster.ids import TopicPartition, Uuid
from cluster.records.batch import stamp
from cluster.records.record import ControlType, EndTxnMarker, NewRecord, build_batch, build_end_txn_marker
from node.salvage.recovery import reset_node
from tests.unit.broker.unprotected import open_log_dir

PARTITION = TopicPartition("orders", 0)
TOPIC_ID = Uuid(b"t" * 16)
START_OFFSET = 3


def write_stray(root, *, rounds=4, gap=0, leaves_open=False, topic_id=TOPIC_ID):
    """Return the stray directory, and the values that a read_committed consumer got, by offset."""
    disk, expected = HostDisk(str(root)), {}
    logs = open_log_dir(disk, cluster_id="cluster", node_id=1, new_directory_id=Uuid(b"d" * 16))
    logs.load(lambda _: LogConfig())
    log = logs.create_partition(PARTITION, topic_id, LogConfig(segment_bytes=600))

    def append(batch):
        stamp(batch, log.log_end_offset + gap, 0)
        log.append_as_follower(batch)

    def write(is_visible, **producer):
        values = {offset: b"%d" % offset for offset in (log.log_end_offset + gap, log.log_end_offset + gap + 1)}
        append(build_batch([NewRecord(None, value, 1000) for value in values.values()], **producer))
        expected.update(values if is_visible else {})

    producer = {"producer_id": 0, "producer_epoch": 0}
    write(True)
    for number in range(2 * rounds):
        kind = ControlType(number % 2)
        write(True)
        write(kind is ControlType.COMMIT, transactional=True, base_sequence=2 * number, **producer)
        append(build_end_txn_marker(EndTxnMarker(kind, 0), timestamp=1000, **producer))
    if leaves_open:
        write(False, transactional=True, base_sequence=4 * rounds, **producer)
    log.increment_log_start_offset(START_OFFSET)
    logs.close(broker_epoch=1)
    (name,) = reset_node(disk)
    return root / name, {offset: value for offset, value in expected.items() if offset >= START_OFFSET}
