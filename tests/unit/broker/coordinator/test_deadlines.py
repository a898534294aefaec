"""Frequently rescheduled deadlines expire in order, on time and exactly once."""

from hypothesis import given
from hypothesis import strategies as st

from broker.coordinator.deadlines import Deadlines

keys = st.sampled_from("abcde")
steps = st.one_of(
    st.tuples(st.just("set"), keys, st.integers(0, 50)),
    st.tuples(st.just("cancel"), keys, st.just(0)),
    st.tuples(st.just("pop"), st.just(""), st.integers(0, 50)),
)


@given(st.lists(steps, max_size=80))
def test_deadlines_match_a_dictionary_model(history: list[tuple[str, str, int]]) -> None:
    deadlines, table = Deadlines(), dict[str, int]()
    for step, key, at_ms in history:
        if step == "set":
            deadlines.set(key, at_ms)
            table[key] = at_ms
        elif step == "cancel":
            deadlines.cancel(key)
            table.pop(key, None)
        else:
            popped = deadlines.pop_due(at_ms)
            due = [due_ms for due_ms in table.values() if due_ms <= at_ms]
            if popped is None:
                assert not due
            else:
                assert table.pop(popped) == min(due)
        assert deadlines.next_ms == min(table.values(), default=None)
        assert len(deadlines) == len(table)


def test_rescheduling_a_deadline_uses_bounded_memory() -> None:
    """This also holds if the deadline moves back and forth."""
    deadlines = Deadlines()
    for turn in range(10_000):
        deadlines.set("member", 10_000 + turn if turn % 2 else 10_000 - turn)
    assert len(deadlines._heap) < 100
