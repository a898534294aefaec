"""The known issues in docs/guarantees.md are the tests that are expected to fail."""

import re

from tests.e2e.manual.pages import section
from tests.releases import ROOT


def test_each_known_fault_has_one_row_and_one_marked_test():
    texts = [path.read_text() for path in (ROOT / "tests").rglob("test_*.py")]
    marked = [name for text in texts for name in re.findall(r"(?ms)^ *@known_fault$.*?def (\w+)", text)]
    rows = re.findall(r"(?m)^\| (?!What happens).*\| `?(.*?)`? \|$", section("guarantees.md", "Known issues"))
    assert sorted(rows) == sorted(marked)
    assert not any(re.search(r"pytest\.(mark\.)?xfail", text) for text in texts), "use `known_fault`, and add a row"
