"""Reads parts of the manual's pages, for the tests that run their examples."""

import re

from tests.releases import ROOT


def section(page, heading):
    """Return the text below a heading of any level, with its subsections."""
    text = (ROOT / "docs" / page).read_text()
    marks = re.search(rf"\n(#+) {re.escape(heading)}\n", text)
    return re.split(rf"\n#{{2,{len(marks[1])}}} ", text[marks.end() :], maxsplit=1)[0]


def part(page, first=None, end=None):
    """Return the sections from the heading `first` up to the heading `end`, by default the whole page."""
    text = (ROOT / "docs" / page).read_text()
    return text[first and text.index(f"\n## {first}\n") : end and text.index(f"\n## {end}\n")]
