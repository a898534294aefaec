"""What a move of offsets is said to skip and repeat is compared with the records themselves."""

from itertools import combinations

import pytest

from cluster.ids import TopicPartition
from tools.changes.offset_moves import Move, Span, describe_effect

END = 5


def move(old, new, *, start=0, end=END, finished=0):
    key = TopicPartition("t", 0)
    return Move(partition=key, old=old, new=new, start=start, end=end, finished=Span(finished, finished))


def truth(done, new, start):
    """Return how many records are skipped and repeated by a group that has processed `done`."""
    return len(set(range(start, new)) - done), len(set(range(new, END)) & done)


def spans(outcomes):
    return tuple(Span(min(each), max(each)) for each in zip(*outcomes, strict=True))


def test_the_bounds_are_the_best_and_the_worst_of_all_states_that_a_group_can_have():
    for old in range(END + 1):
        for new in range(END + 1):
            for finished in range(END - old + 1):
                states = [{*range(old), *each} for each in combinations(range(old, END), finished)]
                assert move(old, new, finished=finished).effect() == spans(truth(it, new, 0) for it in states)


@pytest.mark.parametrize("old", [None, END + 1])
def test_without_a_valid_offset_the_group_may_be_anywhere(old):
    for new in range(1, END + 1):
        outcomes = [truth(set(range(position)), new, 1) for position in range(1, END + 1)]
        assert move(old, new, start=1).effect() == spans(outcomes)


@pytest.mark.parametrize(
    ("moves", "sentence"),
    [
        ([move(3, 0, end=200, finished=196)], "repeats up to 199 records"),
        ([move(None, 0, end=100)], "repeats 0 to 100 records"),
        ([move(1, 2), move(4, 2)], "skips up to 1 record, and repeats up to 2 records"),
        ([move(1, 3, start=3)], "skips and repeats no records"),
    ],
)
def test_the_sentence_gives_a_range_where_the_effect_is_unknown(moves, sentence):
    assert describe_effect(moves) == f"the group {sentence}"
