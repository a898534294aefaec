"""The delivery state of a share partition (KIP-932)."""

import random

import pytest

from broker.coordinator.share_state.batches import merge_batches, with_changes
from broker.share.acknowledgements import OFFSETS_IN_FLIGHT_MAX, Acknowledgement, parse_acknowledgements
from broker.share.window import DeliveryWindow
from cluster.errors import ErrorCode, KafkaError
from cluster.wire.messages.share_fetch import AcknowledgementBatch
from tests.unit.broker.share.windows import ACCEPT, REJECT, RELEASE, RENEW, acknowledge, acquire, window_of


def test_a_released_record_is_delivered_again_only_after_its_count_is_stored():
    window = window_of()
    acquire(window, "a", 2)
    acknowledge(window, "a", (0, 0, RELEASE), stored=False)
    assert acquire(window, "b", 1) == [(2, 2, 1)]
    window.stored_version = window.version
    assert acquire(window, "b", 1) == [(0, 0, 2)]


def test_one_invalid_acknowledgement_prevents_the_others():
    window = window_of()
    acquire(window, "a", 2)
    acquire(window, "b", 2)
    with pytest.raises(KafkaError) as raised:
        acknowledge(window, "a", (0, 0, ACCEPT), (1, 2, ACCEPT))
    assert (raised.value.code, window.held_count, window.version) == (ErrorCode.INVALID_RECORD_STATE, 4, 0)


def test_only_unfinished_records_count_for_the_limit_and_finished_ones_take_no_memory():
    window = window_of(record_locks_max=100)
    acquire(window, "b", 1)
    for first in range(1, 1000, 99):
        assert (acquire(window, "a", 500), acquire(window, "a", 500)) == ([(first, first + 98, 1)], [])
        acknowledge(window, "a", *[(offset, offset, ACCEPT) for offset in range(first, first + 99)])
    assert (window.start_offset, window.complete_count, len(window._ranges)) == (0, 1089, 2)


@pytest.mark.long
def test_a_state_that_would_outgrow_its_record_waits_for_the_oldest_record():
    window = window_of(record_locks_max=100)
    acquire(window, "b", 1)
    while acquired := acquire(window, "a", 500):
        offsets = range(acquired[0][0], acquired[0][1] + 1)
        acknowledge(window, "a", *[(offset, offset, REJECT if offset % 2 else ACCEPT) for offset in offsets])
    assert 8000 <= window.end_offset <= 8100
    acknowledge(window, "b", (0, 0, ACCEPT))
    assert (window.complete_count, bool(acquire(window, "a", 1))) == (0, True)


@pytest.mark.parametrize("is_own_failure", [False, True])
def test_a_record_that_has_failed_by_itself_needs_no_fetch_of_its_own_until_its_worker_crashes(is_own_failure):
    window = window_of(delivery_count_limit=6)
    for _ in range(3):
        acquire(window, "a", 1)
        acknowledge(window, "a", (0, 0, RELEASE, "KeyError", is_own_failure))
    assert acquire(window, "a", 5) == [(0, 0, 4), *[(1, 4, 1)] * is_own_failure]
    window.release_member("a", 0)
    window.stored_version = window.version
    assert acquire(window, "a", 5) == [(0, 0, 5)]


def test_a_huge_batch_is_acquired_in_parts():
    (acquired,), _ = window_of().acquire("a", 0, 10**6, 0)
    assert acquired.last_offset == OFFSETS_IN_FLIGHT_MAX - 1


def test_a_renewed_lock_outlasts_the_others():
    window = window_of(lock_duration_ms=1000)
    acquire(window, "a", 2)
    acknowledge(window, "a", (1, 1, RENEW), now_ms=600)
    window.on_time(1000)
    assert (window.held_count, window.next_deadline_ms) == (1, 1600)


def test_failing_records_go_out_in_smaller_groups_until_they_are_given_up():
    window, sizes = window_of(), []
    while window.start_offset == 0:
        ((first, last, _),) = acquire(window, "a", 8)
        sizes.append(last - first + 1)
        acknowledge(window, "a", (first, last, RELEASE))
    assert (sizes, window.given_up_count) == ([8, 8, 8, 4, 1], 1)


def test_a_given_up_record_holds_the_start_offset_until_its_dead_letter_is_written():
    window = window_of(dead_letter_topic="dlq.jobs")
    acquire(window, "a", 1)
    acknowledge(window, "a", (0, 0, REJECT), stored=False)
    assert list(window.dead_letters()) == []
    loaded = DeliveryWindow(window.settings, window.start_offset, window.unstored_batches())
    assert (loaded.start_offset, list(loaded.dead_letters())) == (0, [(0, 1, True, "")])
    loaded.on_dead_lettered(0)
    assert loaded.start_offset == 1


@pytest.mark.parametrize("kind", [RELEASE, REJECT])
def test_a_dead_letter_distinguishes_a_rejection_on_the_last_attempt_from_the_delivery_limit(kind):
    window = window_of(dead_letter_topic="dlq.jobs", delivery_count_limit=2)
    for each in (RELEASE, kind):
        acquire(window, "a", 1)
        acknowledge(window, "a", (0, 0, each))
    assert list(window.dead_letters()) == [(0, 2, kind is REJECT, "")]


def test_a_dead_letter_has_the_last_reason_though_the_last_attempt_gave_none():
    window = window_of(dead_letter_topic="dlq.jobs", delivery_count_limit=2)
    acquire(window, "a", 1)
    acknowledge(window, "a", (0, 0, RELEASE, "KeyError: 'id'"))
    acquire(window, "a", 1)
    window.release_member("a", 0)
    window.stored_version = window.version
    assert [each.reason for each in window.dead_letters()] == ["KeyError: 'id'"]


def test_the_retry_delay_doubles_up_to_its_maximum_and_lets_other_records_pass():
    window, now_ms, delays = window_of(retry_delay_ms=100, retry_delay_ms_max=500, lock_duration_ms=10**6), 0, []
    for count in range(1, 5):
        assert acquire(window, "a", 1, now_ms) == [(0, 0, count)]
        acknowledge(window, "a", (0, 0, RELEASE), now_ms=now_ms)
        due_ms = window.next_deadline_ms
        window.on_time(due_ms - 1)
        assert acquire(window, "b", 1, now_ms) == [(count, count, 1)]
        window.on_time(due_ms)
        delays.append(due_ms - now_ms)
        now_ms = due_ms
    assert delays == [100, 200, 400, 500]


def test_an_expired_lock_and_a_lost_member_delay_a_record_but_an_unseen_release_does_not():
    window = window_of(retry_delay_ms=100, lock_duration_ms=1000)
    for member, now_ms in (("expires", 0), ("lost", 500), ("unseen", 500)):
        acquire(window, member, 1, now_ms)
    window.on_time(1000)
    window.release_member("lost", 1000)
    window.acknowledge("unseen", [Acknowledgement(2, 2, RELEASE)], 1000, is_unseen=True)
    window.stored_version = window.version
    assert acquire(window, "a", 1, 1000) == [(2, 2, 1)]
    window.on_time(1100)
    assert acquire(window, "a", 2, 1100) == [(0, 1, 2)]


@pytest.mark.parametrize(("wall_ms", "left_ms"), [(5030, 70), (5100, None), (0, 100)])
def test_a_new_leader_waits_for_the_rest_of_the_retry_delay_and_never_longer_than_all_of_it(wall_ms, left_ms):
    window = window_of(retry_delay_ms=100)
    acquire(window, "a", 1)
    acknowledge(window, "a", (0, 0, RELEASE), stored=False)
    stored = merge_batches(window.unstored_batches(wall_offset_ms=5000), 0)
    loaded = DeliveryWindow(window.settings, 0, stored, now_ms=7000, wall_ms=wall_ms)
    assert loaded.next_deadline_ms == (left_ms and 7000 + left_ms)
    assert loaded.next_fetch(1).start == (1 if left_ms else 0)


def test_skipping_deleted_records_leaves_held_ones_with_their_member():
    window = window_of()
    acquire(window, "a", 1)
    window.skip(0, 9)
    acknowledge(window, "a", (0, 0, ACCEPT))
    assert window.start_offset == 10


@pytest.mark.long
@pytest.mark.parametrize("seed", range(20))
def test_stored_writes_restore_the_window_in_any_order(seed):
    rng, window, writes = random.Random(seed), window_of(record_locks_max=100), []
    for _ in range(200):
        for first, last, _count in acquire(window, "a", rng.randint(1, 9)):
            for offset in range(first, last + 1):
                if rng.random() < 0.95:
                    acknowledge(window, "a", (offset, offset, rng.choice((ACCEPT, RELEASE, REJECT))), stored=False)
        if rng.random() < 0.1:
            window.release_member("a", 0)
        writes.append(window.unstored_batches())
        window.stored_version = window.version
    window.release_member("a", 0)
    writes.append(window.unstored_batches())
    rng.shuffle(writes)
    stored = []
    for batches in writes:
        expected = merge_batches([*stored, *batches], window.start_offset)
        stored = with_changes(stored, batches, window.start_offset)
        assert stored == expected
    window.stored_version = 0
    assert stored == merge_batches(window.unstored_batches(), window.start_offset)


@pytest.mark.parametrize("seed", range(5))
def test_any_acknowledgement_batches_are_parsed_or_rejected(seed):
    rng, outcomes = random.Random(seed), set()
    numbers = (-(2**63), -1, 0, 1, 2, 3, 2**63 - 1)
    for _ in range(500):
        batches = [
            AcknowledgementBatch(
                first_offset=rng.choice(numbers),
                last_offset=rng.choice(numbers),
                acknowledge_types=[rng.randint(-1, 5) for _ in range(rng.randint(0, 3))],
            )
            for _ in range(rng.randint(1, 2))
        ]
        window = window_of()
        acquire(window, "a", 4)
        try:
            window.acknowledge("a", parse_acknowledgements(batches, allows_renewal=True), 0)
            outcomes.add(ErrorCode.NONE)
        except KafkaError as error:
            outcomes.add(error.code)
            assert window.held_count == 4
    assert outcomes == {ErrorCode.NONE, ErrorCode.INVALID_REQUEST}
