"""The fallback pattern engine, used when RE2 is not installed, accepts and matches the same patterns as RE2."""

import sys

import pytest
from hypothesis import given
from hypothesis import strategies as st

from broker.coordinator.groups.consumer.subscriptions import TopicPattern
from cluster.errors import KafkaError
from cluster.metadata.linear_patterns import ALPHABET, LinearPattern, PatternError
from tests.without_wheels import import_or_skip

PIECES = (
    r"a b k K s 1 _ - . * + ? | ( ) (?: (?i) (?i: (?-i) (?P<x> (?<y> (?= (?- (?) (?s) (?m) (?U) ^ $ {2} {1,2} {0,} "
    r"{,2} {2,1} {1001} { } , \b \B \A \z \Z \d \D \w \W \s \S \C \n \pL \p{Lu} \P{Lu} \p{^Lu} \p{Greek} \pX \p [ ] [^ "
    r"[a-c] [^a-k] [] [[:alpha:]] [[:^digit:]] [: [\d-z] [a-\d] [\b] \x41 \x{62} \101 \1 \0 \8 \Q \E \. \_ "
    r"\ \x{212a} \x{17f}"
)
NAMES = ("", *"abAkKs1_-.", "aa", "ab", "ba", "a1", "1a", "aba", "kk", "kK", "a-b", "a_b", "a.b", "--", "-a", "a-")


def in_re2(text):
    re2 = import_or_skip("re2")
    options = re2.Options()
    options.log_errors = False
    try:
        return re2.compile(text, options)
    except re2.error:
        return None


def here(text):
    try:
        return LinearPattern(text)
    except PatternError:
        return None


@given(st.lists(st.sampled_from(PIECES.split()), min_size=1, max_size=8).map("".join))
def test_a_pattern_is_valid_and_matches_as_in_re2(text):
    theirs, ours = in_re2(text), here(text)
    assert (theirs is None) == (ours is None)
    if theirs is not None and ours is not None:
        assert [theirs.fullmatch(name) is not None for name in NAMES] == [bool(ours.fullmatch(name)) for name in NAMES]


@pytest.mark.parametrize("text", ["(a|b)*a(a|b){200}", "((a{100}){10}|b){1000}", "(" * 5000, "a{1000}" * 1000])
def test_an_expensive_pattern_is_rejected(text):
    with pytest.raises(PatternError):
        LinearPattern(text)


def test_groups_subscribe_by_pattern_without_re2(monkeypatch):
    monkeypatch.setitem(sys.modules, "re2", None)
    assert TopicPattern("orders-.*")._compiled.fullmatch("orders-eu")
    with pytest.raises(KafkaError, match=r"`a\(` is not a valid regular expression: missing \)"):
        TopicPattern("a(")


def test_every_character_of_a_topic_name_is_known():
    assert all(LinearPattern(".").fullmatch(character) for character in ALPHABET)
