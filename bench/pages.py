"""Renders the published figures into docs/performance.md and its chart."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from statistics import median

import plots
from plan import Published, Table
from results import IN_MEMORY, Results, Row, all_rows, rounded

BEGIN = "<!-- `make -C bench PAGE=1 PICK={}` writes from here -->"
END = "<!-- to here -->"


def update(results: Results, table: Table, root: Path) -> list[Path]:
    """Raises ValueError, and changes nothing, if a figure or a page's marks are missing."""
    measured = {(row.workload, row.figure): row for row in all_rows(results)}
    if missing := {each.workload for each in table.rows if not _is_whole(each, measured)}:
        raise ValueError(f"results are missing; repeat make -C bench with ADD=1 PICK={','.join(sorted(missing))}")
    rows = {each: measured[each.workload, each.figure] for each in table.rows}
    bars = {each.label: row for each, row in rows.items() if row.is_warmed_up}
    manual = root / "docs" / "performance.md"
    texts = {manual: _filled(manual, table, f"{results.releases}; {results.setup}.\n\n{_table(results, rows)}")}
    if table.chart is not None:
        texts[manual.with_name(table.chart)] = plots.bars(bars)
    for page, text in texts.items():
        page.write_text(text)
    return list(texts)


def _is_whole(published: Published, measured: Mapping[tuple[str, str], Row]) -> bool:
    row = measured.get((published.workload, published.figure))
    return row is not None and min(len(row.ours), len(row.theirs)) >= published.rounds_min


def _filled(page: Path, table: Table, content: str) -> str:
    begin = BEGIN.format(table.name)
    before, _, rest = page.read_text().partition(begin)
    _, end, behind = rest.partition(END)
    if not end:
        raise ValueError(f"{page} lacks the marks {begin} and {END}")
    return f"{before}{begin}\n{content}\n{END}{behind}"


def _table(results: Results, rows: Mapping[Published, Row]) -> str:
    """Leave out the columns that have no figure."""
    lines = [("", *results.clusters, f"{results.clusters[0]} is", IN_MEMORY.capitalize())]
    for each, row in rows.items():
        ours, theirs, in_memory = (_cell(values, each.unit) for values in (row.ours, row.theirs, row.in_memory))
        if row.is_warmed_up and not results.is_warm(row.workload):
            theirs += " (still compiling)"
        verdict = f"**{row.verdict}**" if row.is_worse else row.verdict if each.has_ratio else ""
        if verdict and not row.is_about_equal and row.ranges_overlap:
            verdict += ", but the ranges overlap"
        lines.append((each.label, ours, theirs, verdict, in_memory))
    columns = [(head, "---", *cells) for head, *cells in zip(*lines, strict=True) if any(cells)]
    return "\n".join(f"| {' | '.join(line)} |" for line in zip(*columns, strict=True))


def _cell(values: Sequence[float], unit: str) -> str:
    if not values:
        return ""
    cell = f"{rounded(median(values))} {unit}"
    return f"{cell} ({rounded(min(values))} to {rounded(max(values))})" if len(values) > 1 else cell
