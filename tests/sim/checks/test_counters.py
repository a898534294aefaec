"""The counter invariant has a rule for every counter, and each rule is exercised."""

import ast
from pathlib import Path

from tests.sim.checks import counters
from tests.sim.run import run
from tests.sim.scenario import draw_with_copiers, draw_with_file_faults, draw_with_groups, draw_with_share_group

ROOT = Path(__file__).parents[3]
#: These belong to one request, or count down to zero and stop, so they cannot drift.
SHORT_LIVED = {
    "_open_steps",
    "outstanding",
    "_outstanding",
    "_missing",
    "_size",
    "_bytes_left",
    "_remaining",
    "_unmerged_requests",
    "_quick_passes_left",
    # The disk is measured again every second.
    "_free_bytes",
}


def test_every_counter_that_a_server_lowers_has_a_rule():
    lowered = {
        (owner.name, node.target.attr)
        for package in ("broker", "controller")
        for path in (ROOT / package).rglob("*.py")
        for owner in ast.walk(ast.parse(path.read_text()))
        if isinstance(owner, ast.ClassDef)
        for node in ast.walk(owner)
        if isinstance(node, ast.AugAssign)
        and isinstance(node.op, ast.Sub)
        and ast.unparse(node.target).rpartition(".")[0] == "self"
    }
    ruled = {(owner, counter) for owner, rules in counters.LEAKS.items() for counter in rules}
    assert {each for each in lowered - ruled if each[1] not in SHORT_LIVED} == set()


def test_the_rules_find_their_objects(monkeypatch):
    found, parts_of = set(), counters.parts_of

    def watched(server):
        parts = list(parts_of(server))
        found.update(type(part).__name__ for part in parts)
        return parts

    monkeypatch.setattr(counters, "parts_of", watched)
    tiered = draw_with_file_faults(1, 4)
    for scenario in (draw_with_groups(1, 6), draw_with_copiers(1, 6), draw_with_share_group(3, 3), tiered):
        assert run(scenario).violation is None
    # Most client connections are closed by then.
    assert counters.LEAKS.keys() - found <= {"ResponseQueue"}
