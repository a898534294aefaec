"""Cached batch positions are invalidated when batches move or are removed."""

import random
from itertools import product
from pathlib import Path

import pytest

from broker.log.partition_log import PartitionLog
from broker.log.read import reader
from broker.log.read.reader import LogReader
from broker.log.read.tail import TAIL_BATCHES_MAX, BatchTail
from cluster.errors import KafkaError
from cluster.seams import Buffer
from tests.unit.broker.log.cleaner.compacted import clean, config, keyed
from tests.unit.broker.log.logs import NOW, SMALL, Broker, apply_retention, plain, read_values

#: Events that happen to a log, weighted toward appends.
EVENTS = ["append"] * 6 + ["truncate", "truncate", "roll", "delete", "compact", "restart", "begin anew"]


def read_everywhere(log: PartitionLog) -> None:
    """Assert that each offset returns the same batch as an uncached read.

    Read backwards first, because a sequential read would repair a stale cache entry.
    """
    end_offset = log.log_end_offset
    offsets = range(log.log_start_offset, end_offset)
    for offset in (*reversed(offsets), *offsets):
        cold = LogReader(log._segments, BatchTail(), log.epochs)
        expected = cold.read(offset, 1, end_offset, end_offset, min_one_batch=True)
        assert log.read(offset, 1) == expected, offset
        data, next_offset = log.read_to_send(offset, 300, end_offset, min_one_batch=True)
        if not isinstance(data, Buffer):
            data = data.read(len(data))
        expected = cold.read(offset, len(data), end_offset, end_offset, min_one_batch=True)
        assert data == expected.data, offset
        # The two readers may continue at either end of a gap.
        assert log.read(next_offset, 1).data == log.read(expected.next_offset, 1).data, offset


@pytest.fixture(autouse=True)
def _few_records_may_stay_on_the_disk(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("broker.log.read.reader.SENDFILE_SIZE_MIN", 1)


@pytest.mark.parametrize("first_cut", [7, 5])
@pytest.mark.parametrize("rolls", [False, True])
@pytest.mark.parametrize("kept", [3, 0])
def test_reads_stay_right_after_a_truncation(tmp_path: Path, first_cut: int, rolls: bool, kept: int) -> None:
    """A segment that is truncated to empty is reused. After any other truncation a new segment begins."""
    broker = Broker(tmp_path)
    for number in range(8):
        broker.log.append_as_leader(plain(b"%d" % number), 0, NOW)
    # After a truncation, the positions of the remaining batches are found by scanning and are cached.
    broker.log.truncate_to(first_cut)
    read_everywhere(broker.log)
    broker.log.truncate_to(kept)
    for number in range(6):
        broker.log.append_as_leader(plain(b"longer than before: %d" % number), 1, NOW)
    if rolls:
        broker.log.roll()
    read_everywhere(broker.log)
    assert read_values(broker.log) == [b"0", b"1", b"2"][:kept] + [b"longer than before: %d" % n for n in range(6)]


@pytest.mark.long
@pytest.mark.parametrize("seed", range(12))
def test_reads_stay_right_whatever_happens_to_the_log(tmp_path: Path, seed: int) -> None:
    rng = random.Random(seed)
    broker = Broker(tmp_path, config(segment_bytes=500) if seed % 2 else SMALL)
    epoch = 0
    for _ in range(80):
        log = broker.log
        match rng.choice(
            ["append"] * 6 + ["truncate", "truncate", "roll", "delete", "compact", "restart", "begin anew"]
        ):
            case "append":
                value = b"x" * rng.randrange(60)
                log.append_as_leader(keyed((b"%d" % rng.randrange(5), value)), epoch, NOW)
            case "truncate":
                epoch += 1
                log.truncate_to(rng.randint(max(log.log_start_offset, log.log_end_offset - 9), log.log_end_offset))
                log.start_epoch(epoch)
            case "roll":
                log.roll()
            case "delete":
                log.increment_log_start_offset(rng.randint(log.log_start_offset, log.log_end_offset))
                apply_retention(log, NOW, log.log_end_offset)
            case "compact" if log.config.compacted:
                clean(log)
            case "restart":
                broker.kill()
                broker.start()
            case "begin anew" if rng.random() < 0.2:
                log.truncate_fully_and_start_at(log.log_end_offset + rng.randrange(3))
        read_everywhere(broker.log)
        with pytest.raises(KafkaError):
            broker.log.read(broker.log.log_end_offset + 1, 1)


@pytest.mark.long
@pytest.mark.skipif(not reader.__file__.endswith(".py"), reason="a compiled module has its constants built in")
def test_large_reads_are_sent_directly_from_the_file(tmp_path: Path) -> None:
    broker = Broker(tmp_path)
    for _ in range(TAIL_BATCHES_MAX + 100):
        broker.log.append_as_leader(plain(b"x"), 0, NOW)
    end_offset = broker.log.log_end_offset
    broker.log.on_high_watermark(end_offset)

    def stays(offset: int) -> bool:
        return not isinstance(broker.log.read_to_send(offset, 300, end_offset, min_one_batch=True).data, Buffer)

    # In a sealed segment, and among the last batches.
    assert stays(0)
    assert stays(end_offset - 3)
    broker.stop()
    broker.start()
    assert stays(0)


@pytest.mark.long
@pytest.mark.skipif(not reader.__file__.endswith(".py"), reason="a compiled module has its constants built in")
@pytest.mark.parametrize("chunk_size", [50, 200, 333])
def test_a_read_that_is_verified_in_chunks_returns_the_same_batches(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, chunk_size: int
) -> None:
    monkeypatch.setattr(reader, "VERIFY_SIZE_MAX", chunk_size)
    broker = Broker(tmp_path)
    for number in range(40):
        broker.log.append_as_leader(plain(b"x" * (number * 37 % 150)), 0, NOW)
    broker.stop()
    broker.start()
    end_offset = broker.log.log_end_offset
    for offset, max_bytes, min_one_batch in product(range(end_offset), (1, 100, 400, 700, 10**6), (False, True)):
        expected = broker.log.read(offset, max_bytes, min_one_batch=min_one_batch)
        sent = broker.log.read_to_send(offset, max_bytes, end_offset, min_one_batch=min_one_batch)
        assert (len(sent.data), sent.next_offset) == (len(expected.data), expected.next_offset)


def test_truncation_removes_a_batch_from_the_leaders_tail_cache(tmp_path: Path) -> None:
    broker, later = Broker(tmp_path / "first"), Broker(tmp_path / "later")
    for log, value in ((broker.log, b"mine"), (later.log, b"yours")):
        log.append_as_leader(plain(b"both"), 0, NOW)
        log.append_as_leader(plain(value), 1, NOW)
    broker.log.truncate_to(1)
    broker.log.append_as_follower(later.log.read(1, 1000).data)
    read_everywhere(broker.log)
    assert read_values(broker.log) == [b"both", b"yours"]


def test_a_reader_remembers_a_limited_number_of_positions(tmp_path: Path) -> None:
    log = Broker(tmp_path).log
    for _ in range(3 * reader.HINTS_MAX):
        log.append_as_leader(plain(b"a record"), 0, NOW)
    cold, end_offset = LogReader(log._segments, BatchTail(), log.epochs), log.log_end_offset
    for offset in reversed(range(end_offset)):
        cold.read(offset, 1, end_offset, end_offset, min_one_batch=True)
    assert len(cold._hints) == reader.HINTS_MAX
