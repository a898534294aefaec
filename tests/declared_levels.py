"""Reads the level of a test from its source, for checks that must not wait for pytest to collect all tests."""

import ast
import re

from tests.levels import level_of
from tests.releases import ROOT


def declared_level(test_id):
    """`test_id` names a file or a function. A marker on one case of a function counts for the whole function."""
    path, _, name = test_id.partition("[")[0].partition("::")
    marks = []
    for node in ast.parse((ROOT / path).read_text()).body:
        if isinstance(node, ast.Assign) and ast.unparse(node.targets[0]) == "pytestmark":
            marks.append(node.value)
        elif name and getattr(node, "name", "") == name:
            marks += node.decorator_list
    return level_of(path, re.findall(r"pytest\.mark\.(\w+)", " ".join(map(ast.unparse, marks))))
