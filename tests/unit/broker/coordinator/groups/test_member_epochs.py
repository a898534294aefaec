"""The rules that consumer, share and Streams groups have in common."""

import pytest

from broker.coordinator.groups.member_epochs import MemberTimeouts, assignment_delay_ms, check_heartbeat_epoch
from cluster.errors import ErrorCode, KafkaError


@pytest.mark.parametrize(("epoch", "owns_only_its_own"), [(0, False), (7, False), (5, True)])
def test_a_member_may_rejoin_continue_or_have_missed_one_response(epoch, owns_only_its_own):
    check_heartbeat_epoch("share", epoch, current=7, previous=5, owns_only_its_own=lambda: owns_only_its_own)


@pytest.mark.parametrize(
    ("epoch", "owns_only_its_own", "order"), [(5, False, "smaller"), (6, True, "smaller"), (8, True, "greater")]
)
def test_any_other_epoch_is_fenced(epoch, owns_only_its_own, order):
    with pytest.raises(KafkaError, match=f"The share group member has a {order} member epoch") as raised:
        check_heartbeat_epoch("share", epoch, current=7, previous=5, owns_only_its_own=lambda: owns_only_its_own)
    assert raised.value.code is ErrorCode.FENCED_MEMBER_EPOCH


def test_only_a_small_group_with_an_urgent_change_skips_the_assignment_interval():
    assert assignment_delay_ms(1000, elapsed_ms=99, interval_ms=100) == 1
    assert assignment_delay_ms(2, elapsed_ms=30, interval_ms=100, is_urgent=lambda: False) == 70
    assert not assignment_delay_ms(999, elapsed_ms=99, interval_ms=100)
    assert not assignment_delay_ms(1000, elapsed_ms=100, interval_ms=100)
    assert not assignment_delay_ms(1000, elapsed_ms=-1, interval_ms=100)


def test_sessions_expire_first_and_a_removed_member_has_no_deadline_left():
    timeouts = MemberTimeouts()
    revocations = timeouts.add("did not revoke")
    revocations.set("a", 10)
    revocations.set("b", 15)
    timeouts.sessions.set("b", 20)
    assert (timeouts.next_ms, timeouts.pop_due(9)) == (10, None)
    assert timeouts.pop_due(20) == ("b", "did not heartbeat within its session timeout")
    timeouts.cancel("b")
    assert timeouts.pop_due(20) == ("a", "did not revoke")
    assert timeouts.next_ms is None
