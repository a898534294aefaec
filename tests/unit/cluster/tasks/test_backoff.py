"""Exponential backoff."""

from cluster.tasks.backoff import RetryDelays, exponential_ms


def test_the_delay_doubles_up_to_the_maximum_however_many_attempts_fail():
    assert [exponential_ms(doublings, 10, 50) for doublings in (0, 1, 2, 3, 10**12)] == [10, 20, 40, 50, 50]


def test_delays_grow_again_from_a_shortened_one_and_from_the_first_after_a_success():
    delays = RetryDelays(10, 50)
    assert [delays.next_ms() for _ in range(4)] == [10, 20, 40, 50]
    delays.shorten_to(15)
    assert [delays.next_ms() for _ in range(2)] == [15, 30]
    delays.reset()
    delays.shorten_to(15)
    assert delays.next_ms() == 10
