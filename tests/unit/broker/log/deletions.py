"""Deletes from logs, and reads what salvage can recover."""

from dataclasses import replace

from click.testing import CliRunner

from broker.log.deletion import delete, reasons
from broker.log.deletion.rescue import DIRECTORY
from broker.maintenance.segment_keeper import SegmentKeeper
from cli.salvage.command import salvage
from cluster.metadata.image import MetadataImage, PartitionImage
from node.salvage.committed import CommittedBatches
from node.salvage.deleted_log import deleted_logs
from tests.fakes.clocks import LoopClock
from tests.unit.broker.log.logs import (
    records_of,
)

VALUES = [b"value %02d" % number for number in range(30)]


def salvaged(root):
    files = sorted(map(str, (root / DIRECTORY).glob("*.batches")))
    if not files:
        return []
    result = CliRunner().invoke(salvage, ["read", *files], catch_exceptions=False)
    assert result.exit_code == 0, result.output
    return [line for line in result.stdout_bytes.splitlines() if not line.startswith(b"warning")]


def keep(broker, clock=None, bytes_max=lambda: 2**30, is_disk_full=bool):
    broker.directory.disk.free_bytes = broker.directory.disk.size_bytes = lambda: 2**40
    broker.directory.disk.inodes = lambda: (0, 0)
    policy, clock = broker.directory.files.policy, clock or LoopClock()
    policy.wall_ms, policy.segments_bytes_max = clock.wall_ms, bytes_max
    policy.may_write_notes = lambda: not is_disk_full()
    return SegmentKeeper(broker.directory.files, clock)


def delete_topic(broker, isr=(1, 2)):
    log = broker.log
    image = replace(MetadataImage(), removed_topic_ids=frozenset([log.topic_id]))
    state = PartitionImage(replicas=(1, 2), isr=isr, leader=2, leader_epoch=3, partition_epoch=0)
    delete.whole_log(broker.directory, log, reasons.NoLongerReplica(image, log.topic_id, 1, 5, state, has_lease=True))
    broker.directory.files.settle_all()


def recovered(*roots):
    """Return the values that salvage finds, and the selection that has found them."""
    if not (logs := deleted_logs(roots)):
        return [], None
    list(logs[0].plan())
    committed = CommittedBatches(*logs)
    list(committed.survey())
    return [record.value for record in records_of(b"".join(committed.read()))], committed
