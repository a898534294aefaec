"""The soak's ledger finds each way in which a worker can fail, and tolerates repeated records."""

import pytest

from tests.soak.ledger import KEYS, key_of, reconcile, value_of

SENT = 3 * KEYS
VALUES = [value_of(number) for number in range(SENT)]
VALID, INVALID = [each for each in VALUES if each.isdigit()], [each for each in VALUES if not each.isdigit()]


def test_repeated_records_and_any_order_between_keys_are_correct():
    ledger = reconcile(SENT, [value_of(KEYS), *VALID, *VALID[:5]], INVALID * 2)
    assert ledger.is_correct
    assert str(ledger) == "1500 records, 3 dead letters, 9 repeated, 0 lost, 0 reordered, 0 unexpected"


def test_neighbours_share_a_key_so_that_a_worker_which_ignores_keys_reorders_them():
    assert sum(key_of(number) == key_of(number + 1) for number in range(SENT)) >= SENT // 2


@pytest.mark.parametrize(
    ("handled", "dead_letters", "text"),
    [
        (VALID[:-1], INVALID, "1 lost [1499], 0 reordered, 0 unexpected"),
        (VALID, INVALID[1:], "1 lost [0], 0 reordered, 0 unexpected"),
        ([value_of(2), *VALID], INVALID, "0 lost, 1 reordered [1], 0 unexpected"),
        ([*VALID, b"1500"], INVALID, "0 lost, 0 reordered, 1 unexpected [b'1500']"),
        (VALID[1:], [*INVALID, VALID[0]], "0 lost, 0 reordered, 1 unexpected [b'1']"),
    ],
)
def test_a_lost_reordered_or_unexpected_record_is_named(handled, dead_letters, text):
    ledger = reconcile(SENT, handled, dead_letters)
    assert not ledger.is_correct
    assert str(ledger).endswith(text)
