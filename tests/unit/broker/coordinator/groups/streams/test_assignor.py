"""Properties of the sticky task assignor."""

from collections import Counter

import pytest
from hypothesis import given
from hypothesis import strategies as st

from broker.coordinator.groups.streams.assignor import assign
from broker.coordinator.groups.streams.tasks import Task, Tasks

PROCESSES = st.dictionaries(st.sampled_from("abcdefg"), st.sampled_from("PQRS"), min_size=1)
TASK_COUNTS = st.dictionaries(st.sampled_from("012"), st.integers(1, 9))
STATEFUL = {"0", "1"}


def assert_balanced(result, counts):
    for names in (*({name} for name in counts), STATEFUL, counts):
        loads = [sum(task.subtopology in names for task in each.active) for each in result.values()]
        assert max(loads) - min(loads) <= 1, names


@given(PROCESSES, PROCESSES, TASK_COUNTS, TASK_COUNTS, st.integers(0, 2))
def test_every_task_is_active_once_has_its_standbys_and_is_in_no_process_twice(before, after, old, counts, standbys):
    result = assign(after, counts, STATEFUL, standbys, assign(before, old, STATEFUL, standbys, {}))
    tasks = [Task(name, number) for name, count in counts.items() for number in range(count)]
    assert sorted(task for each in result.values() for task in each.active) == sorted(tasks)
    copies = min(standbys, len(set(after.values())) - 1)
    expected = Counter(task for task in tasks if task.subtopology in STATEFUL for _ in range(copies))
    assert Counter(task for each in result.values() for task in each.standby) == expected
    placed = [(after[member], task) for member, each in result.items() for task in (*each.active, *each.standby)]
    assert len(placed) == len(set(placed))
    assert_balanced(result, counts)


@pytest.mark.long
@pytest.mark.parametrize("subtopologies", range(2, 7))
@pytest.mark.parametrize("partitions", [1, 5, 24])
def test_each_subtopology_is_balanced_after_starts_joins_and_losses(subtopologies, partitions):
    counts, result = {str(name): partitions for name in range(subtopologies)}, {}
    for size in (*range(1, 9), *range(7, 0, -1)):
        processes = {f"member-{number}": f"process-{number}" for number in range(size)}
        assert_balanced(assign(processes, counts, STATEFUL, 1, {}), counts)
        result = assign(processes, counts, STATEFUL, 1, result)
        assert_balanced(result, counts)


@given(PROCESSES, TASK_COUNTS)
def test_a_new_member_takes_its_share_and_little_else_moves(processes, counts):
    before = assign(processes, counts, STATEFUL, 0, {})
    assert assign(processes, counts, STATEFUL, 0, before) == before
    after = assign(processes | {"new": "N"}, counts, STATEFUL, 0, before)
    # The balance of a subtopology can require an exchange between two other members.
    assert sum(len(after[member].active - before[member].active) for member in processes) <= max(len(counts) - 1, 0)


def test_the_task_of_a_lost_member_goes_to_its_standby():
    one, two, three = (Task("0", number) for number in range(3))
    previous = {"a": Tasks(frozenset({one})), "b": Tasks(frozenset({two}), frozenset({three}))}
    assert assign({"a": "P", "b": "Q"}, {"0": 3}, STATEFUL, 1, previous)["b"].active == {two, three}


def test_tasks_are_spread_over_processes_before_threads():
    result = assign({"a1": "A", "a2": "A", "b1": "B", "b2": "B"}, {"0": 2}, (), 0, {})
    assert {member[0] for member, tasks in result.items() if tasks.active} == {"a", "b"}
