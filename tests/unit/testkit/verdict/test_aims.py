"""Refused writes hit each destination, so that a checked write hides no unchecked one."""

from unittest.mock import MagicMock

import pytest

from testkit.verdict.fields import Output
from testkit.verdict.scenarios import SCENARIOS, aims_of
from testkit.verdict.trial import Profile


def places(name, topics, dead_letters="", request=b""):
    """Each letter in `topics` is a record in the topic of that name."""
    profile = Profile(outputs=set(topics))
    if request:
        profile.sink_use.observe(request)
    plan = MagicMock(dead_letters=dict.fromkeys(dead_letters, ""))
    outputs = [Output(topic, None, None) for topic in topics]
    return [each.place for each in aims_of(SCENARIOS[name], profile, plan, outputs)]


@pytest.mark.parametrize(
    ("topics", "dead_letters", "expected"),
    [
        ("aa", "", [""]),
        ("aad", "d", ["", "only in d", "only in a"]),
        ("aa", "d", ["", "also in d"]),
        ("aabcde", "", ["", "only in b", "only in c", "only in d", "only in e"]),
    ],
)
def test_topics_fail_together_and_alone(topics, dead_letters, expected):
    assert places("writes-refused", topics, dead_letters) == expected
    assert places("writes-held", topics, dead_letters) == [""]


def test_dead_letters_fail_together_with_the_sink():
    assert places("writes-refused", "", "d", b"insert into bills") == ["at the sink", "at the sink, also in d"]
