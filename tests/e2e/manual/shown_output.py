"""Compares the output that a page shows with what its commands have printed. Also a program: `PAGE OUTPUT_FILE`."""

import re
import sys
from pathlib import Path


def assert_shown(page, output):
    """Each line of the page's `text` blocks must begin a line of `output`. Numbers and spacing may differ, and `...`
    stands for any text.
    """
    printed = "\n".join(" ".join(line.split()) for line in output.splitlines())
    shown = [line for block in re.findall(r"```text\n(.*?)```", page, re.DOTALL) for line in block.splitlines()]
    assert shown, "the page shows no output"
    missing = [line for line in shown if not re.search(_pattern(line), printed, re.MULTILINE)]
    assert not missing, "\n".join(["the page shows", *missing, "but its commands have printed", output])


def _pattern(line):
    parts = (re.sub(r"\d+", r"\\d+", re.escape(part)) for part in " ".join(line.split()).split("..."))
    return "^" + ".*".join(parts)


if __name__ == "__main__":
    assert_shown(*(Path(name).read_text() for name in sys.argv[1:]))
