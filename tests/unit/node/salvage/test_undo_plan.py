"""An undo doubts what it cannot prove, and is refused only for space that it could take from set-aside segments."""

import pytest

from broker.log.deletion.notes import Note
from cli.salvage.undo_plan import Plan, space_needed
from client.admin.cluster import LogDir
from cluster.ids import TopicIdPartition, TopicPartition
from node.salvage.deleted_log import deleted_logs
from tests.unit.broker.log.deletions import delete_topic
from tests.unit.node.salvage.replicas import expire_up_to, plain_batches, replica


@pytest.mark.parametrize(
    ("offsets", "expired_offset", "is_complete"),
    [([0, 1, 2, 3, 5], 0, True), ([0, 2, 3, 4, 5], 3, True), ([0, 1, 2, 3, 5], 3, False)],
)
def test_a_gap_after_expired_records_may_have_held_their_tombstone(tmp_path, offsets, expired_offset, is_complete):
    def expire_and_delete(broker):
        segments, key = broker.directory.files.deleted_segments, TopicIdPartition(broker.log.topic_id, 0)
        segments.add_note(Note(key, 0, 0, was_in_sync=True, has_gaps=True))
        expire_up_to(expired_offset)(broker)
        segments.running_ms += 1
        delete_topic(broker)

    (log,) = deleted_logs([replica(tmp_path, plain_batches(offsets), 100, expire_and_delete)])
    list(log.plan())
    plan = Plan([log], is_topic_living=False, has_all_brokers=True, has_notes=True, replication_factor=1)
    assert (log.missing, plan.is_complete) == ([], is_complete)


@pytest.mark.parametrize(("set_aside_bytes", "fits"), [(0, True), (1, False), (None, False)])
def test_a_tight_disk_without_segments_does_not_prevent_an_undo(set_aside_bytes, fits):
    log_dir = LogDir(
        path="data",
        error=None,
        total_bytes=20 * 2**30,
        usable_bytes=2 * 2**30,
        replicas={},
        set_aside_bytes=set_aside_bytes,
    )
    (space,) = space_needed({TopicPartition("t", 0): 1000}, 1, {1: log_dir}, {})
    assert (space.needed_bytes <= space.spare_bytes) == fits
