"""Each producer's batches are counted once and in order (KIP-98, KIP-360)."""

from itertools import pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st

from broker.clocks import AgreedTime
from broker.log.producers import state as producer_state
from broker.log.producers.snapshot import WINDOWS_MAX, parse_snapshot, render_snapshot
from broker.log.producers.state import WINDOW, ProducerStates
from cluster.errors import KafkaError
from cluster.records.batch import BatchHeader, parse_header
from cluster.records.record import ControlType, EndTxnMarker
from tests.unit.broker.log.logs import NOW, idempotent, marker

LAST_SEQUENCE = (1 << 31) - 1


def header(sequence: int, count: int = 1, *, epoch: int = 0, transactional: bool = False, pid: int = 7) -> BatchHeader:
    return parse_header(idempotent(pid, sequence, *[b"x"] * count, epoch=epoch, transactional=transactional))


class Log:
    """Appends to a producer state as a leader does."""

    def __init__(self) -> None:
        self.states = ProducerStates()
        self.end = 0

    def append(self, batch: BatchHeader, *, verified: bool = True) -> str:
        """Append a batch and return "ok", "duplicate" or the name of the error."""
        if self.states.find_duplicate(batch) is not None:
            return "duplicate"
        try:
            self.states.check(batch, transaction_verified=verified)
        except KafkaError as error:
            return error.code.name
        self.states.update(batch, self.end)
        self.end += batch.record_count
        return "ok"

    def check_marker(self, epoch: int, transaction_version: int) -> str:
        try:
            self.states.check_marker(7, epoch, 1, transaction_version=transaction_version)
        except KafkaError as error:
            return error.code.name
        return "ok"

    def end_transaction(self, control_type: ControlType, *, epoch: int = 0, pid: int = 7) -> None:
        batch = parse_header(marker(pid, control_type, epoch=epoch))
        self.states.end_transaction(batch, EndTxnMarker(control_type, 1), self.end)
        self.end += 1


def test_sequences_must_follow_each_other() -> None:
    log = Log()
    assert [log.append(header(sequence, 2)) for sequence in (0, 2, 4)] == ["ok"] * 3
    assert log.append(header(7)) == "OUT_OF_ORDER_SEQUENCE_NUMBER"
    assert log.append(header(5)) == "OUT_OF_ORDER_SEQUENCE_NUMBER"
    assert log.append(header(6)) == "ok"


def test_only_the_last_five_batches_are_detected_as_duplicates() -> None:
    log = Log()
    for sequence in range(8):
        log.append(header(sequence))
    responses = [log.append(header(sequence)) for sequence in range(8)]
    assert responses == ["OUT_OF_ORDER_SEQUENCE_NUMBER"] * (8 - WINDOW) + ["duplicate"] * WINDOW


def test_a_batch_with_the_same_start_and_another_length_is_no_duplicate() -> None:
    log = Log()
    log.append(header(0, 2))
    assert log.append(header(0, 3)) == "OUT_OF_ORDER_SEQUENCE_NUMBER"
    assert log.append(header(1, 1)) == "OUT_OF_ORDER_SEQUENCE_NUMBER"


def test_sequences_wrap_to_zero_also_inside_a_batch() -> None:
    log = Log()
    assert log.append(header(LAST_SEQUENCE - 1, 2)) == "ok"
    assert log.append(header(0, 1)) == "ok"
    log = Log()
    assert log.append(header(LAST_SEQUENCE, 3)) == "ok"
    assert log.append(header(LAST_SEQUENCE, 3)) == "duplicate"
    assert log.append(header(2, 1)) == "ok"


def test_an_older_epoch_is_fenced_and_a_newer_one_starts_at_zero() -> None:
    log = Log()
    log.append(header(0, epoch=3))
    assert log.append(header(1, epoch=2)) == "INVALID_PRODUCER_EPOCH"
    assert log.append(header(1, epoch=4)) == "OUT_OF_ORDER_SEQUENCE_NUMBER"
    assert log.append(header(0, epoch=4)) == "ok"
    assert log.append(header(1, epoch=3)) == "INVALID_PRODUCER_EPOCH"


def test_an_unknown_producer_may_start_at_any_sequence() -> None:
    """KIP-360."""
    assert Log().append(header(123)) == "ok"


def test_idle_producers_expire_unless_their_transaction_is_open() -> None:
    log = Log()
    log.append(header(0, pid=1))
    log.append(header(0, pid=2, transactional=True))
    for now_ms, stored_ms, expired in (
        (NOW + 100, None, 0),
        (NOW + 100, 99, 0),
        (NOW + 99, 100, 0),
        (NOW + 100, 100, 1),
    ):
        assert log.states.remove_expired(AgreedTime(now_ms, now_ms), 100, {0: stored_ms}.get) == expired
    assert list(log.states.entries) == [2]


def test_the_longest_idle_producer_is_evicted_at_capacity(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(producer_state, "PRODUCERS_MAX", 3)
    log = Log()
    log.append(header(0, pid=1, transactional=True))
    for pid in (2, 3):
        log.append(header(0, pid=pid))
    log.append(header(1, pid=2))
    log.append(header(0, pid=4))
    assert sorted(log.states.entries) == [1, 2, 4]


def test_a_transaction_must_be_verified_once() -> None:
    """KIP-890: a late batch must not open a hanging transaction."""
    log = Log()
    assert log.append(header(0, transactional=True), verified=False) == "INVALID_TXN_STATE"
    assert log.append(header(0, transactional=True)) == "ok"
    assert log.append(header(1, transactional=True), verified=False) == "ok"
    assert log.append(header(2), verified=False) == "INVALID_TXN_STATE"
    log.end_transaction(ControlType.COMMIT)
    assert log.append(header(2, transactional=True), verified=False) == "INVALID_TXN_STATE"


def test_the_first_unstable_offset_is_that_of_the_oldest_undecided_transaction() -> None:
    log = Log()
    seen = [log.states.first_unstable_offset]
    for pid in (1, 2):
        log.append(header(0, transactional=True, pid=pid))
    seen.append(log.states.first_unstable_offset)
    log.end_transaction(ControlType.COMMIT, pid=1)
    seen.append(log.states.first_unstable_offset)
    log.states.on_high_watermark(3)
    seen.append(log.states.first_unstable_offset)
    log.end_transaction(ControlType.ABORT, pid=2)
    log.states.on_high_watermark(3)
    seen.append(log.states.first_unstable_offset)
    log.states.on_high_watermark(4)
    seen.append(log.states.first_unstable_offset)
    assert seen == [None, 0, 0, 1, 1, None]


@pytest.mark.parametrize(
    ("version", "epoch", "code"),
    [
        (1, 3, "INVALID_PRODUCER_EPOCH"),
        (1, 4, "ok"),
        (1, 5, "ok"),
        (2, 3, "INVALID_PRODUCER_EPOCH"),
        (2, 4, "INVALID_PRODUCER_EPOCH"),
        (2, 5, "ok"),
    ],
)
def test_a_version_2_marker_needs_a_higher_epoch_than_the_data(version: int, epoch: int, code: str) -> None:
    """KIP-1228: a duplicate marker of the previous transaction must not end the next transaction."""
    log = Log()
    log.append(header(0, epoch=4, transactional=True))
    assert log.check_marker(epoch, version) == code
    log.end_transaction(ControlType.COMMIT, epoch=5)
    assert log.check_marker(5, version) == "ok", "a repetition of what was written does no harm"
    assert log.check_marker(4, version) == "INVALID_PRODUCER_EPOCH"


def test_a_marker_at_the_maximum_epoch_needs_no_bump() -> None:
    log = Log()
    log.append(header(0, epoch=0x7FFF, transactional=True))
    assert log.check_marker(0x7FFF, 2) == "ok"


def test_a_transaction_is_open_only_in_its_own_epoch() -> None:
    log = Log()
    log.append(header(0, epoch=4, transactional=True))
    assert [log.states.is_in_transaction(7, epoch) for epoch in (3, 4, 5)] == [False, True, False]
    assert log.append(header(0, epoch=5, transactional=True), verified=False) == "INVALID_TXN_STATE"


def test_a_marker_invalidates_a_pending_verification() -> None:
    """KIP-890: the coordinator's response may refer to the transaction that has just ended."""
    log = Log()
    log.states.begin_verification(7, 0)
    log.append(header(0, pid=8, transactional=True))
    log.end_transaction(ControlType.ABORT, pid=8)
    assert log.states.is_verification_valid(7, 0)
    log.end_transaction(ControlType.ABORT, pid=7)
    assert not log.states.is_verification_valid(7, 0)


def test_a_marker_without_an_open_transaction_ends_none_and_still_fences() -> None:
    log = Log()
    batch = parse_header(marker(7, ControlType.ABORT, epoch=5))
    assert log.states.end_transaction(batch, EndTxnMarker(ControlType.ABORT, 1), 0) is None
    assert log.append(header(0, epoch=4)) == "INVALID_PRODUCER_EPOCH"
    assert log.append(header(0, epoch=5)) == "ok"


@given(
    st.lists(
        st.tuples(st.integers(0, 3), st.integers(0, 2), st.integers(0, 12), st.integers(1, 3)), min_size=1, max_size=60
    )
)
def test_accepted_sequences_are_contiguous_and_epochs_never_decrease(attempts: list[tuple[int, int, int, int]]) -> None:
    log = Log()
    accepted: dict[int, list[tuple[int, int, int]]] = {}
    for pid, epoch, sequence, count in attempts:
        if log.append(header(sequence, count, epoch=epoch, pid=pid)) == "ok":
            accepted.setdefault(pid, []).append((epoch, sequence, count))
    for batches in accepted.values():
        for (epoch, sequence, count), (next_epoch, next_sequence, _) in pairwise(batches):
            assert next_epoch >= epoch
            assert next_sequence == (sequence + count if next_epoch == epoch else 0)


# --- Snapshots


def test_a_snapshot_keeps_recent_batches_epochs_and_open_transactions() -> None:
    log = Log()
    for sequence in range(WINDOW + 2):
        log.append(header(sequence, pid=1))
    log.append(header(0, 2, pid=2, epoch=4, transactional=True))
    log.end_transaction(ControlType.ABORT, pid=3, epoch=6)
    restored = parse_snapshot(render_snapshot(log.states))
    assert restored.entries == log.states.entries
    assert restored.first_unstable_offset == WINDOW + 2
    assert render_snapshot(restored) == render_snapshot(log.states)


def test_a_snapshot_keeps_only_the_last_batch_of_the_longest_idle_producers() -> None:
    log = Log()
    for pid in range(WINDOWS_MAX + 1):
        for sequence in (0, 1):
            log.append(header(sequence, pid=pid))
    restored = parse_snapshot(render_snapshot(log.states))
    assert [len(entry.batches) for entry in restored.entries.values()] == [1] + [2] * WINDOWS_MAX


def test_a_snapshot_uses_kafkas_format() -> None:
    states = ProducerStates()
    states.update(header(5, 2), 100)
    content = render_snapshot(states)
    assert content[:2] == b"\x00\x01"
    assert content[6:] == b"".join(
        value.to_bytes(size, "big", signed=True)
        for value, size in ((1, 4), (7, 8), (0, 2), (6, 4), (101, 8), (1, 4), (NOW, 8), (-1, 4), (-1, 8))
    )


def test_a_damaged_snapshot_is_refused_wherever_the_damage_is() -> None:
    states = ProducerStates()
    states.update(header(5, 2), 100)
    content = render_snapshot(states)
    for position in range(len(content)):
        damaged = bytearray(content)
        damaged[position] ^= 1
        with pytest.raises(ValueError):
            parse_snapshot(bytes(damaged))
        with pytest.raises(ValueError):
            parse_snapshot(content[:position])
