"""A truncation that meets a corrupt batch fails before it changes the log, and never halfway."""

from itertools import combinations

import pytest

from broker.log import names
from broker.log.config import LogConfig
from broker.log.storage.damage import check_batches
from broker.log.storage.scan import FileMissing, LogCorrupt
from cluster.records.batch import stamp
from tests.unit.broker.log.logs import NOW, Broker, plain

BATCH_BYTES = len(plain(b"value"))
BATCHES_PER_SEGMENT = 7
#: Every other batch is indexed.
CONFIG = LogConfig(segment_bytes=BATCHES_PER_SEGMENT * BATCH_BYTES, index_interval_bytes=BATCH_BYTES + 1)


def flip_last_byte_of(path, batch_number):
    content = bytearray(path.read_bytes())
    content[(batch_number + 1) * BATCH_BYTES - 1] ^= 1
    path.write_bytes(content)


@pytest.mark.long
@pytest.mark.parametrize("segment_state", ["active", "sealed", "sealed without a time index"])
@pytest.mark.parametrize("timestamp_step", [1, -1])
def test_a_truncation_above_a_corrupt_batch_succeeds_once_the_batch_is_known(tmp_path, segment_state, timestamp_step):
    for corrupt, cut in combinations(range(BATCHES_PER_SEGMENT), 2):
        (root := tmp_path / f"{corrupt}-{cut}").mkdir()
        broker = Broker(root, CONFIG)
        log, count = broker.log, BATCHES_PER_SEGMENT + (segment_state != "active")
        for number in range(count):
            log.append_as_leader(plain(b"value", timestamp=NOW + number * timestamp_step), 0, NOW)
        broker.flush()
        flip_last_byte_of(broker.files(names.LOG_SUFFIX)[0], corrupt)
        if segment_state == "sealed without a time index":
            broker.files(names.TIME_INDEX_SUFFIX)[0].unlink()
        try:
            log.truncate_to(cut)
        except LogCorrupt:
            assert log.log_end_offset == count
            segment = log.segments.first
            segment.add_damage(check_batches(segment, log.epochs, 0, 0).damage)
            log.truncate_to(cut)
        assert log.log_end_offset == cut
        broker.kill()


def test_a_truncation_at_the_start_of_a_vanished_segment_succeeds_once_the_loss_is_known(tmp_path):
    broker = Broker(tmp_path, CONFIG)
    log, count = broker.log, 2 * BATCHES_PER_SEGMENT + 1
    for _ in range(count):
        log.append_as_leader(plain(b"value"), 0, NOW)
    broker.flush()
    segment = log.segments.floor(BATCHES_PER_SEGMENT)
    log.files.discard(segment.path(names.LOG_SUFFIX))
    broker.files(names.LOG_SUFFIX)[1].unlink()
    with pytest.raises(FileMissing):
        log.truncate_to(BATCHES_PER_SEGMENT)
    assert log.log_end_offset == count
    log.mark_lost(segment)
    assert log.truncate_to(BATCHES_PER_SEGMENT) == BATCHES_PER_SEGMENT


@pytest.mark.long
@pytest.mark.parametrize("raised_by", [4, 16, 64, 1024])
def test_a_corrupt_base_offset_never_leaves_the_log_end_above_the_truncation(tmp_path, raised_by):
    for corrupt, cut in combinations(range(BATCHES_PER_SEGMENT), 2):
        (root := tmp_path / f"{corrupt}-{cut}").mkdir()
        broker = Broker(root, CONFIG)
        log = broker.log
        for number in range(BATCHES_PER_SEGMENT):
            stamp(batch := plain(b"value"), 2 * number, 0)
            log.append_as_follower(batch)
        broker.flush()
        with broker.files(names.LOG_SUFFIX)[0].open("r+b") as file:
            file.seek(corrupt * BATCH_BYTES)
            file.write((2 * corrupt + raised_by).to_bytes(8))
        try:
            assert log.truncate_to(2 * cut) <= 2 * cut
        except LogCorrupt:
            assert log.log_end_offset == 2 * BATCHES_PER_SEGMENT - 1
            damage = check_batches(log.segments.first, log.epochs, 0, 0).damage
            assert damage.start <= corrupt * BATCH_BYTES < damage.end
        broker.kill()
