"""The rebalance history is bounded, and stays readable when many members cause the same event."""

from broker.coordinator.effects import Now
from broker.coordinator.groups.rebalance_history import (
    HISTORY_LINES_MAX,
    Cause,
    HistoryEntry,
    RebalanceHistory,
    format_log_line,
)

NOW = Now(monotonic_ms=0, wall_ms=1_000_000)


def at(ms: int) -> Now:
    return Now(NOW.monotonic_ms + ms, NOW.wall_ms + ms)


def test_fifty_consecutive_joins_are_merged_into_one_line() -> None:
    happenings = RebalanceHistory()
    for number in range(50):
        happenings.record_cause(at(number * 1000), number, Cause("joined", f"m{number}"))
    text = "members m0, m1, m2, m3 and 46 others joined within 49 s"
    assert list(happenings) == [HistoryEntry(at(49_000).wall_ms, 49, text)]


def test_member_events_far_apart_in_time_get_separate_lines() -> None:
    happenings = RebalanceHistory()
    happenings.record_cause(NOW, 1, Cause("left", "one"))
    happenings.record_cause(at(600_000), 2, Cause("left", "two"))
    assert [each.text for each in happenings] == ["member one left", "member two left"]


def test_a_repeated_group_event_is_recorded_once() -> None:
    happenings = RebalanceHistory()
    for number in range(3):
        happenings.record_cause(at(number * 600_000), number, Cause("topics changed"))
    assert list(happenings) == [HistoryEntry(at(1_200_000).wall_ms, 2, "topics changed")]


def test_a_member_is_counted_once_in_a_line() -> None:
    happenings = RebalanceHistory()
    for member_id in ("one", "one", "two"):
        happenings.record_cause(NOW, 1, Cause("joined again", member_id))
    assert [each.text for each in happenings] == ["members one and two joined again"]


def test_only_the_latest_lines_are_kept() -> None:
    happenings = RebalanceHistory()
    for number in range(3 * HISTORY_LINES_MAX):
        happenings.record_cause(NOW, number, Cause("joined" if number % 2 else "left", "one"))
    assert [each.generation for each in happenings] == list(range(2 * HISTORY_LINES_MAX, 3 * HISTORY_LINES_MAX))


def test_the_history_survives_a_group_type_change() -> None:
    before, after = RebalanceHistory(), RebalanceHistory()
    before.record_cause(NOW, 1, Cause("joined", "one"))
    before.record_cause(NOW, 2, Cause("left", "two"))
    after.prepend(before)
    after.record_cause(NOW, 2, Cause("upgraded"))
    assert [each.text for each in after] == ["member one joined", "member two left", "upgraded"]


def test_causes_of_one_step_are_logged_in_one_line() -> None:
    causes = [Cause("left", name) for name in ("one", "two", "three")]
    assert format_log_line("g", "1 -> 2", []) == "group g: 1 -> 2"
    assert format_log_line("g", "1 -> 2", causes[:1]) == "group g: 1 -> 2: member one left"
    assert (
        format_log_line("g", "1 -> 2", causes[:2]) == "group g: 1 -> 2: member one left, and 1 other at the same time"
    )
    assert format_log_line("g", "1 -> 2", causes) == "group g: 1 -> 2: member one left, and 2 others at the same time"


def test_client_text_is_sanitized_and_truncated() -> None:
    """Names and reasons are untrusted input that ends up in logs and on terminals."""
    cause = Cause("left: \x1b[31mbye\n", "one\r\ntwo" + "x" * 10_000)
    happenings = RebalanceHistory()
    happenings.record_cause(NOW, 1, cause)
    (reported,) = happenings
    for text in (reported.text, format_log_line("g\n", "1 -> 2", [cause])):
        assert text.isprintable()
        assert len(text) < 1200
