"""Patterns name the right tests, and every result that differs from its expectation is reported."""

import pytest

from tests.kafka_suite.expectations import (
    EXPECTATIONS_FILE,
    Expectation,
    Kind,
    assign,
    matching,
    mismatch,
    parse_expectations,
)
from tests.kafka_suite.results import Result, Status

TESTS = (
    "core:kafka.api.SendTest#testClose-1",
    "core:kafka.api.SendTest#testClose-12",
    "core:kafka.api.SendTest#testCloseTwice",
    "core:kafka.api.SslSendTest#testClose",
    "tools:tools.SendTest#testFlush",
)


@pytest.mark.parametrize(
    ("pattern", "indexes"),
    [
        ("SendTest", [0, 1, 2, 4]),
        ("api.SendTest", [0, 1, 2]),
        ("tools.SendTest", [4]),
        ("SendTest#testClose", [0, 1]),
        ("SendTest#testClose-1", [0]),
        ("SendTest#testClose*", [0, 1, 2]),
        ("*SendTest#testClose", [0, 1, 3]),
        ("Send", []),
    ],
)
def test_a_pattern_matches_whole_names(pattern, indexes):
    assert matching(pattern, TESTS) == [TESTS[index] for index in indexes]


def test_each_listed_test_gets_its_entry():
    failed, not_started = parse_expectations("""
        [[failed]]
        reason = "one"
        message = "wrong"
        tests = "SendTest#testFlush SendTest#testCloseTwice"
        [[not-started]]
        reason = "two"
        tests = "SslSendTest"
    """)
    assert assign([failed, not_started], TESTS) == {TESTS[2]: failed, TESTS[4]: failed, TESTS[3]: not_started}
    assert (failed.run, not_started.run) == (True, False)


def test_each_test_can_have_its_own_message():
    entries = parse_expectations("""
        [[failed]]
        reason = "one"
        messages = { "SendTest#testFlush" = "first", "SslSendTest" = "second" }
    """)
    assert {test: each.message for test, each in assign(entries, TESTS).items()} == {
        TESTS[4]: "first",
        TESTS[3]: "second",
    }


def test_every_expected_failure_needs_a_message():
    assert parse_expectations(EXPECTATIONS_FILE.read_text())
    with pytest.raises(ValueError, match="SendTest has no message"):
        parse_expectations('[[timing]]\nreason = "one"\ntests = "SendTest"')


def test_a_pattern_without_a_test_is_refused():
    with pytest.raises(ValueError, match="no test matches GoneTest"):
        assign([Expectation(Kind.FAILED, "one", ("SendTest", "GoneTest"))], TESTS)


def test_a_test_with_two_reasons_is_refused():
    entries = [Expectation(Kind.FAILED, "one", ("SendTest",)), Expectation(Kind.TIMING, "two", ("*#testFlush",))]
    with pytest.raises(ValueError, match="testFlush has two reasons"):
        assign(entries, TESTS)


@pytest.mark.parametrize(
    ("kind", "accepted"),
    [
        (None, {Status.PASSED}),
        (Kind.FAILED, {Status.FAILED}),
        (Kind.DIFFERENCE, {Status.FAILED}),
        (Kind.TIMING, {Status.PASSED, Status.FAILED}),
        (Kind.NOT_APPLICABLE, {Status.NOT_APPLICABLE}),
    ],
)
def test_only_the_expected_statuses_are_accepted(kind, accepted):
    expectation = kind and Expectation(kind, "a reason", ())
    assert {status for status in Status if mismatch(expectation, Result(status)) is None} == accepted
    assert mismatch(expectation, None) == "no result"


def test_a_test_that_is_not_started_needs_no_result():
    assert mismatch(Expectation(Kind.NOT_STARTED, "a reason", (), run=False), None) is None


def test_a_listed_test_that_fails_with_another_message_is_reported():
    expectation = Expectation(Kind.FAILED, "a reason", (), message="different wording")
    assert mismatch(expectation, Result(Status.FAILED, message="AssertionError: different wording: ...")) is None
    assert "a record is missing" in mismatch(expectation, Result(Status.FAILED, message="a record is missing"))
