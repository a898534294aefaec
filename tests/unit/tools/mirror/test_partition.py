"""The copy of one partition, between the real handlers and logs of two brokers."""

import asyncio
from dataclasses import replace

import pytest

from cluster.records.batch import stamp
from cluster.records.record import (
    ControlType,
    EndTxnMarker,
    NewRecord,
    build_batch,
    build_empty_batch,
    build_end_txn_marker,
)
from tests.unit.tools.backup.rig import KEY, Rig, batch_at
from tools.mirror import live_keys
from tools.mirror.errors import MirrorError
from tools.mirror.partition import Bounds, PartitionMirror

COMPACTED = {"cleanup.policy": "compact", "delete.retention.ms": "100000"}
A, B, C = batch_at(0, "a"), batch_at(1, "b"), batch_at(2, "c")


class Pair:
    """Each `copy` is a new run of the command, which knows only the checkpoint of the last."""

    def __init__(self, directory, *batches, start=0):
        self.source, self.destination = Rig(directory, *batches, start=start), Rig(directory)
        partition = self.destination.partition
        partition.on_config(replace(partition.config, is_read_only=True))
        self.notes, self.gaps, self.checkpoint = [], [], None

    async def record_gap(self, offset):
        self.gaps.append(offset)

    def start(self):
        ids = {"source_id": self.source.topic_id, "copy_id": self.destination.topic_id}
        mirror = PartitionMirror(
            self.source, self.destination, KEY, **ids, note=self.notes.append, record_gap=self.record_gap
        )
        mirror.on_config(self.source.config)
        bounds = [Bounds(*each.visible()[:2]) for each in (self.destination, self.source)]
        asyncio.run(mirror.locate(*bounds, self.checkpoint))
        return mirror

    def fetch(self, mirror):
        async def once():
            wanted = [(KEY, mirror.source_id, mirror.position, mirror.epoch)]
            data = (await self.source.fetch_many(wanted, 2**20))[KEY]
            await mirror.on_fetched(data, is_response_empty=not data.records)

        asyncio.run(once())
        self.checkpoint = mirror.checkpoint

    def copy(self):
        self.fetch(self.start())
        return self.destination.visible()


def test_a_copy_starts_within_a_batch_and_goes_on_after_a_restart(tmp_path):
    first = batch_at(0, "a", "b", "c")
    pair = Pair(tmp_path, first, start=1)
    assert pair.copy() == pair.source.visible()
    pair.source.set_log(first, batch_at(5, "d", epoch=1), start=2)
    assert pair.copy() == pair.source.visible()
    assert not pair.notes


def test_two_mirrors_at_once_write_each_batch_once(tmp_path):
    pair = Pair(tmp_path, A, B)
    one, other = pair.start(), pair.start()
    pair.fetch(one)
    pair.source.set_log(A, B, C)
    pair.fetch(other)
    pair.fetch(one)
    assert pair.destination.visible() == pair.source.visible()


@pytest.mark.parametrize(
    "rewritten",
    [(A,), (A, batch_at(1, "x"), C), (A, batch_at(1, "b", "c")), (A, batch_at(2, "c", epoch=3))],
    ids=["shorter", "other record", "other batch", "compacted since"],
)
def test_a_truncated_source_is_named_by_the_next_run(tmp_path, rewritten):
    pair = Pair(tmp_path, A, batch_at(1, "b", epoch=2))
    before = pair.copy()
    pair.source.set_log(*rewritten)
    with pytest.raises(MirrorError, match="lost records of t/0 below offset 2"):
        pair.copy()
    assert pair.destination.visible() == before


def test_a_truncation_is_noticed_while_following(tmp_path):
    pair = Pair(tmp_path, A, B)
    mirror = pair.start()
    pair.fetch(mirror)
    pair.source.set_log(A, batch_at(1, "x", epoch=1), batch_at(2, "y", epoch=1))
    with pytest.raises(MirrorError, match="lost records"):
        pair.fetch(mirror)


def test_a_last_batch_that_compaction_has_emptied_is_no_divergence(tmp_path):
    pair = Pair(tmp_path, A, B)
    pair.copy()
    pair.source.set_log(A, build_empty_batch(1, 2, 0), C)
    assert pair.copy()[1] == 3


def test_a_copy_that_retention_has_overtaken_restarts_and_says_so(tmp_path):
    pair = Pair(tmp_path, A)
    pair.copy()
    pair.source.set_log(A, B, C, start=2)
    assert pair.copy() == pair.source.visible()
    assert "deleted offsets 1 to 1 of t/0" in pair.notes[0]


def test_a_gap_stops_a_compacted_copy_only_after_a_pause_that_outlasts_tombstones(tmp_path):
    pair = Pair(tmp_path, A)
    pair.source.config = COMPACTED
    pair.copy()
    pair.source.set_log(A, C)
    recent, pair.checkpoint = pair.checkpoint, pair.checkpoint._replace(read_ms=pair.checkpoint.read_ms - 100_001)
    with pytest.raises(MirrorError, match="may have missed tombstones"):
        pair.copy()
    pair.checkpoint = recent
    assert pair.copy() == pair.source.visible()


def keyed(offset, key, value=b"v", **settings):
    return bytes(build_batch([NewRecord(key, value, 1000)], base_offset=offset, leader_epoch=0, **settings))


def transactional(offset, key):
    return keyed(offset, key, producer_id=7, producer_epoch=0, base_sequence=offset, transactional=True)


def marker(offset, kind):
    batch = build_end_txn_marker(EndTxnMarker(kind, 0), producer_id=7, producer_epoch=0, timestamp=1000)
    stamp(batch, offset, 0)
    return bytes(batch)


@pytest.mark.parametrize("keys_in_memory", [1, 100])
@pytest.mark.parametrize(
    ("removed", "later", "is_equal"),
    [
        (keyed(1, b"b"), [keyed(4, b"b")], True),
        (keyed(1, b"b"), [keyed(4, b"b", None)], True),
        (keyed(1, b"b"), [keyed(4, b"d")], False),
        (transactional(1, b"a"), [marker(4, ControlType.ABORT)], True),
        (transactional(1, b"a"), [transactional(4, b"d"), marker(5, ControlType.COMMIT)], False),
    ],
    ids=["overwritten", "deleted", "missed tombstone", "aborted", "missed abort"],
)
def test_the_keys_tell_whether_a_gap_hid_something(tmp_path, monkeypatch, keys_in_memory, removed, later, is_equal):
    monkeypatch.setattr(live_keys, "_KEYS_IN_MEMORY", keys_in_memory)
    pair = Pair(tmp_path, keyed(0, b"a"), removed, keyed(2, b"c"))
    pair.source.config = COMPACTED
    pair.copy()
    pair.source.set_log(keyed(0, b"a"), keyed(2, b"c"), *later)
    pair.copy()
    comparison = pair.start().compare_keys(*pair.gaps)
    if is_equal:
        assert asyncio.run(comparison)
    else:
        with pytest.raises(MirrorError, match="differs from its source in 1 key"):
            asyncio.run(comparison)


def test_a_mirror_that_another_has_overtaken_on_a_compacted_topic_goes_on_without_an_error(tmp_path):
    pair = Pair(tmp_path, A, B)
    slow = pair.start()
    pair.copy()
    pair.source.set_log(build_empty_batch(0, 1, 0), B, C)
    pair.fetch(slow)
    assert (slow.is_located, pair.copy()[1]) == (False, 3)


def test_an_empty_batch_stands_for_the_end_of_a_log_that_compaction_has_removed(tmp_path):
    pair = Pair(tmp_path, A)
    pair.source.config = COMPACTED
    pair.copy()
    fetch = pair.source.call

    async def with_later_end(request, timeout_ms=None):
        response = await fetch(request)
        response.responses[0].partitions[0].high_watermark = 4
        return response

    pair.source.call = with_later_end
    assert pair.copy() == (0, 4, pair.source.visible()[2])
