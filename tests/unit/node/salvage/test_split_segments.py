"""The file of a split segment ends in part of a batch, or after a crash in whole batches of the next segment."""

from dataclasses import replace

import pytest

from broker.log import names
from broker.log.storage.steps import run_blocking
from broker.maintenance.splitting import copy_end
from cluster.host.disk import HostDisk
from cluster.records.batch import stamp
from node.salvage.committed import CommittedBatches
from node.salvage.recovery import reset_node
from node.salvage.stray_log import open_stray
from tests.fakes.virtual_loop import run
from tests.unit.broker.log.deletions import VALUES, delete_topic, keep, recovered
from tests.unit.broker.log.logs import PARTITION, SMALL, Broker, plain, records_of, remove_catalog

pytestmark = [
    pytest.mark.parametrize("surplus_bytes", [20, 70, 9999]),
    pytest.mark.parametrize("step", [1, 3], ids=["dense", "compacted"]),
]


def with_split(root, step, surplus_bytes, then):
    async def scene():
        broker = Broker(root, replace(SMALL, segment_bytes=10 * len(plain(VALUES[0]))))
        keep(broker)
        log = broker.log
        for number, value in enumerate(VALUES):
            stamp(batch := plain(value), number * step, 1)
            log.append_as_follower(batch)
        log.on_high_watermark(log.log_end_offset)
        broker.flush()
        for segment in list(log.segments)[:2]:
            head = segment.head(segment.size // 2)
            writer = log.stage_segment(head.next_offset)
            run_blocking(copy_end(log, segment, writer))
            log.split_segment(segment, head, writer.segment, head.size + surplus_bytes).finish()
            writer.close()
        then(broker)
        broker.directory.files.settle_all()

    run(scene)


def salvaged(directory):
    with open_stray(directory, PARTITION) as log:
        committed = CommittedBatches(log)
        list(committed.survey())
        return [record.value for record in records_of(b"".join(committed.read()))], committed.unavailable


def test_undo_recovers_each_record_once(tmp_path, step, surplus_bytes):
    with_split(tmp_path, step, surplus_bytes, delete_topic)
    values, committed = recovered(tmp_path)
    assert (values, committed.unavailable) == (VALUES, [])


@pytest.mark.long
@pytest.mark.parametrize("lost", ["nothing", "catalog", "entry", "entry and gap indexes"])
def test_a_stray_log_has_each_record_once(tmp_path, step, surplus_bytes, lost):
    with_split(tmp_path, step, surplus_bytes, Broker.stop)
    if lost == "catalog":
        remove_catalog(tmp_path)
    (name,) = reset_node(HostDisk(str(tmp_path)))
    if "entry" in lost:
        (tmp_path / name / names.STRAY_ENTRY).unlink()
    for file in (tmp_path / name).glob("*.gapindex") if "gap" in lost else ():
        file.unlink()
    assert salvaged(tmp_path / name) == (VALUES, [])


def test_a_corrupt_batch_before_the_splits_is_the_only_loss(tmp_path, step, surplus_bytes):
    with_split(tmp_path, step, surplus_bytes, Broker.stop)
    (name,) = reset_node(HostDisk(str(tmp_path)))
    (tmp_path / name / names.STRAY_ENTRY).unlink()
    file = min((tmp_path / name).glob("*.log"))
    file.write_bytes(file.read_bytes().replace(VALUES[2], b"x" * len(VALUES[2])))
    assert salvaged(tmp_path / name) == (VALUES[:2] + VALUES[3:], [(step + 1, 3 * step)])
