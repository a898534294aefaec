"""Many failed logins from an address cause a temporary backoff for that address only."""

from broker.security.login_backoff import ADDRESSES_MAX, DELAY_INTERVALS_MAX, FREE_FAILURES, LoginBackoff

INTERVAL_MS = 100


def failing(times: int, host: str = "10.0.0.1") -> LoginBackoff:
    backoff = LoginBackoff(INTERVAL_MS)
    for _ in range(times):
        backoff.on_failure(host, 0)
    return backoff


def test_a_few_failures_have_no_consequence() -> None:
    assert failing(FREE_FAILURES).wait_ms("10.0.0.1", 0) == 0


def test_each_further_failure_increases_the_backoff_up_to_a_limit() -> None:
    assert failing(FREE_FAILURES + 3).wait_ms("10.0.0.1", 0) == 3 * INTERVAL_MS
    assert failing(1000).wait_ms("10.0.0.1", 0) == DELAY_INTERVALS_MAX * INTERVAL_MS


def test_other_addresses_are_not_affected() -> None:
    assert failing(1000).wait_ms("10.0.0.2", 0) == 0


def test_a_thousand_failures_are_forgotten_within_seconds() -> None:
    backoff = failing(1000)
    assert backoff.wait_ms("10.0.0.1", 6000) == 0


def test_an_ipv6_network_counts_as_one_address() -> None:
    backoff = failing(1000, "2001:db8::1")
    assert backoff.wait_ms("2001:db8::ffff:2", 0) > 0
    assert backoff.wait_ms("2001:db8:0:1::1", 0) == 0
    assert failing(1000, "fe80::1%eth0").wait_ms("fe80::2", 0) > 0


def test_an_interval_of_0_disables_the_backoff() -> None:
    backoff = LoginBackoff(0)
    for _ in range(1000):
        backoff.on_failure("10.0.0.1", 0)
    assert backoff.wait_ms("10.0.0.1", 0) == 0


def test_addresses_are_forgotten_when_there_are_too_many() -> None:
    backoff = LoginBackoff(INTERVAL_MS)
    for number in range(ADDRESSES_MAX + 10):
        backoff.on_failure(str(number), 0)
    assert len(backoff) == ADDRESSES_MAX
