"""Writes the replicas that salvage reads."""

from dataclasses import replace

from broker.log.deletion.deleted_segments import parse_name
from cluster.records.batch import stamp
from cluster.storage import DELETED_SEGMENTS
from tests.fakes.virtual_loop import run
from tests.unit.broker.log.deletions import VALUES, delete_topic, keep
from tests.unit.broker.log.logs import SMALL, Broker, plain


def replica(root, batches, segment_bytes, then=delete_topic):
    """Write (offset, leader epoch, batch) to a log, and let `then` delete from it."""

    async def scene():
        broker = Broker(root, replace(SMALL, segment_bytes=segment_bytes, retention_ms=1000))
        keep(broker)
        for offset, epoch, batch in batches:
            stamp(batch, offset, epoch)
            broker.log.append_as_follower(batch)
        broker.log.on_high_watermark(broker.log.log_end_offset)
        then(broker)
        broker.directory.files.settle_all()

    run(scene)
    return root


def expire_up_to(*offsets):
    def expire(broker):
        for offset in offsets:
            broker.directory.files.deleted_segments.running_ms += 1
            broker.log.increment_log_start_offset(offset)
            broker.log.delete_all_below_start()

    return expire


def files(root):
    return sorted((root / DELETED_SEGMENTS).glob("*.segment"), key=lambda each: parse_name(each.name).base_offset)


def plain_batches(offsets, epoch=1):
    return [(offset, epoch, plain(VALUES[offset])) for offset in offsets]
