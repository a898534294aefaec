"""The table of work leaves nothing out, and the comparison shows each kind of difference."""

import inspect
import re

import pytest

from blumfeld import Admin
from node.registry import routes
from tests.compare_release import facts, failures, work
from tests.compare_release.facts import Observation, differences
from tests.e2e.copies.answers import commands
from tests.guarantees import rows


def lines_of(kind):
    return [step.line for step in work.ORDINARY + work.LAST if isinstance(step, kind)]


@pytest.mark.long
def test_the_table_has_each_command():
    text = "\n".join(lines_of(work.Command))
    assert [name for name, _ in commands() if not re.search(f"blumfeld {name}( |$)", text, re.MULTILINE)] == []


def test_the_table_has_each_admin_method():
    methods = {name for name, _ in inspect.getmembers(Admin, inspect.iscoroutinefunction) if name[0] != "_"}
    assert methods - {line.partition("(")[0] for line in lines_of(work.AdminCall)} == {"close"}


def test_the_table_has_each_route_of_the_registry():
    requests = (line.partition("?")[0].split()[:2] for line in lines_of(work.Request))
    used = {routes.find_route(method, [each for each in path.split("/") if each])[0] for method, path in requests}
    assert [route.pattern for route in routes._ROUTES if route not in used] == []


def observed(*found, seconds=None):
    return Observation(frozenset(found), seconds)


def test_a_fact_differs_only_if_all_runs_of_one_release_have_it_and_no_run_of_the_other():
    old = [observed("always", "by chance", "once in both"), observed("always", "once in both")]
    new = [observed("added", "once in both"), observed("added")]
    assert differences(old, new) == ["gone: always", "new:  added"]


def test_a_guarantee_that_fails_in_one_run_is_reported_although_the_next_run_passes():
    holds, fails = observed("the guarantee holds"), observed(f"{facts.ROW_FAILS} with AssertionError")
    assert facts.row_failures([holds, holds]) == []
    assert facts.row_failures([fails, holds]) == [
        "in 1 of 2 runs of the new release, the row fails with AssertionError"
    ]


@pytest.mark.parametrize(("before", "after", "count"), [(0.5, 1.6, 1), (0.5, 1.4, 0), (0.001, 0.02, 0), (11, 0.5, 0)])
def test_a_step_is_slower_if_it_takes_three_times_as_long_and_more_than_a_moment(before, after, count):
    assert len(differences([observed(seconds=before)], [observed(seconds=after)])) == count


def test_facts_keep_what_a_program_relies_on_and_drop_what_varies():
    assert facts.json_keys('{"a": [{"b": 1}]}\n{"c-17": 2}') == {"key .a", "key .a[].b", "key .N"}
    assert facts.json_keys("a table") == set()
    assert facts.registry_values('[{"id": 7, "guid": "x"}]') == {"[].id is 7"}
    assert facts.error_names("error: TOPIC_ALREADY_EXISTS orders") == {"error TOPIC_ALREADY_EXISTS"}
    line = "2027-01-04 10:00:00,000 WARNING broker-{0} broker.log: orders-{0} in /data/{0} waits for brokers {1}"
    kinds = facts.warning_kinds([line.format(1, "2, 3"), line.format(2, "1")])
    assert kinds == {"warning: N in N waits for brokers N"}


def test_the_warning_of_a_lost_majority_is_compared_unless_the_node_stops_when_it_is_due():
    line = "10:00:00,000 WARNING controller-1 controller.raft.quorum: {}"
    lines = [line.format("no majority of the controllers for 3 s"), line.format("fencing broker 2")]
    assert failures.compared_warnings(rows.two_nodes_lose_power, lines) == {"warning: fencing broker N"}
    assert len(failures.compared_warnings(rows.one_node_is_cut_off, lines)) == 2
