"""Formatting helpers for command output: aligned tables and JSON. No I/O."""

import json
from collections.abc import Iterable, Sequence
from typing import Any

from client.former_names import add_former_names
from client.wording import count as count
from client.wording import join_ids as join_ids
from cluster.printable import one_line


def table(columns: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Format a table with a header row and two spaces between columns. The last column is not padded."""
    lines = [list(columns), *([one_line(cell) for cell in row] for row in rows)]
    widths = [max(len(line[number]) for line in lines) for number in range(len(columns))]
    widths[-1] = 0
    return "\n".join(
        "  ".join(cell.ljust(width) for cell, width in zip(line, widths, strict=True)).rstrip() for line in lines
    )


def as_json(value: Any) -> str:
    return json.dumps(value, ensure_ascii=False, indent=2)


def format_size(size_bytes: int | None) -> str:
    """Format a size such as `512 B`, `3.4 MiB` or `1,200.0 GiB`, or `?` if it is unknown."""
    if size_bytes is None:
        return "?"
    for unit, scale in (("GiB", 2**30), ("MiB", 2**20), ("KiB", 2**10)):
        if size_bytes >= scale:
            return f"{size_bytes / scale:,.1f} {unit}"
    return f"{size_bytes} B"


add_former_names(__name__)
