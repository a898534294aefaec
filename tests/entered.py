"""`python -m tests.entered` runs the generated tests, and prints the share of each package's functions that they enter.

A test counts as generated if Hypothesis or a seed draws its input, or if `LISTING` names its file. Only calls in the
test's own process count.
"""

import ast
import sys
import threading
from collections import Counter
from pathlib import Path

import pytest

from tests.levels import ALL, level_of

ROOT = Path(__file__).resolve().parents[1]
PACKAGES = ("controller", "broker", "cluster", "client", "tools", "node", "testkit", "cli")
#: The files whose tests list all cases of a kind, or number their drawn cases.
LISTING = {
    "test_crash_elections.py",
    "test_deleted_damage.py",
    "test_every_crash.py",
    "test_every_file.py",
    "test_generated_programs.py",
    "test_guarantees.py",
    "test_lives.py",
    "test_no_background_work_holds_the_loop.py",
    "test_no_request_holds_the_loop.py",
    "test_undo_histories.py",
}


def is_generated(item):
    has_seed = any("seed" in name for name in item.fixturenames)
    return has_seed or item.get_closest_marker("hypothesis") or item.path.name in LISTING


class Calls:
    """A pytest plugin that selects the generated tests, and records the functions that are called."""

    def __init__(self):
        #: By id, because the hash of a code object is slow.
        self.code = {}

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, items):
        items[:] = [
            item
            for item in items
            if is_generated(item) and level_of(item.nodeid, [each.name for each in item.iter_markers()]) != ALL
        ]

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_call(self):
        def on_call(frame, _event, _argument, known=self.code):
            code = frame.f_code
            known[id(code)] = code

        threading.settrace(on_call)
        sys.settrace(on_call)
        try:
            return (yield)
        finally:
            sys.settrace(None)


def functions_in(path):
    """Yield the first line of each function, except for declarations without a body."""
    for node in ast.walk(ast.parse(path.read_text())):
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) and not all(
            isinstance(each, ast.Expr) and isinstance(each.value, ast.Constant) for each in node.body
        ):
            yield min(each.lineno for each in (node, *node.decorator_list))


def row(package, entered):
    totals, counts = Counter(), Counter()
    for path in (ROOT / package).rglob("*.py"):
        directory = path.relative_to(ROOT).parts[1]
        for line in functions_in(path):
            totals[directory] += 1
            counts[directory] += (str(path), line) in entered
    rare = [f"`{name}`" for name, total in sorted(totals.items()) if total >= 40 and counts[name] < total / 3]
    return f"| `{package}` | {totals.total():,} | {100 * counts.total() / totals.total():.0f} % | {', '.join(rare)} |"


def main(paths):
    calls = Calls()
    code = pytest.main(paths or ["tests/sim", "tests/unit"], plugins=[calls])
    entered = {(each.co_filename, each.co_firstlineno) for each in calls.code.values()}
    print("| Package | Functions | Entered | Parts with 40 functions or more, of which under a third are entered |")
    print("|---|---|---|---|", *(row(package, entered) for package in PACKAGES), sep="\n")
    return code


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
