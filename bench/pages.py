"""Renders the published figures into docs/performance.md, its chart, and README.md."""

from collections.abc import Mapping
from pathlib import Path
from statistics import median

import plots
from plan import Published, Table
from results import IN_MEMORY, Results, Row, all_rows, rounded

BEGIN = "<!-- `make bench PAGE=1 PICK={}` writes from here -->"
END = "<!-- to here -->"


def update(results: Results, table: Table, root: Path) -> list[Path]:
    """Raises ValueError, and changes nothing, if a figure or a page's marks are missing."""
    measured = {(row.workload, row.figure): row for row in all_rows(results) if row.ours and row.theirs}
    if missing := {each.workload for each in table.rows if (each.workload, each.figure) not in measured}:
        raise ValueError(f"results are missing; repeat make bench with ADD=1 PICK={','.join(sorted(missing))}")
    rows = {each: measured[each.workload, each.figure] for each in table.rows}
    worst = min(rows.values(), key=lambda row: row.advantage)
    summary = {each: row for each, row in rows.items() if each.in_readme or row is worst}
    bars = {each.label: row for each, row in rows.items() if row.is_warmed_up}
    manual, readme = root / "docs" / "performance.md", root / "README.md"
    texts = {manual: _filled(manual, table, f"{results.releases}; {results.setup}.\n\n{_table(results, rows, worst)}")}
    if any(each.in_readme for each in rows):
        texts[readme] = _filled(readme, table, f"{results.releases}:\n\n{_table(results, summary, worst)}")
    if table.chart is not None:
        texts[manual.with_name(table.chart)] = plots.bars(bars)
    for page, text in texts.items():
        page.write_text(text)
    return list(texts)


def _filled(page: Path, table: Table, content: str) -> str:
    begin = BEGIN.format(table.name)
    before, _, rest = page.read_text().partition(begin)
    _, end, behind = rest.partition(END)
    if not end:
        raise ValueError(f"{page} lacks the marks {begin} and {END}")
    return f"{before}{begin}\n{content}\n{END}{behind}"


def _table(results: Results, rows: Mapping[Published, Row], worst: Row) -> str:
    lines = [("", *results.clusters, f"{results.clusters[0]} is", IN_MEMORY.capitalize()), ("---",) * 5]
    for each, row in rows.items():
        measured = (row.ours, row.theirs, row.in_memory)
        ours, theirs, in_memory = (f"{rounded(median(values))} {each.unit}" if values else "" for values in measured)
        if row.is_warmed_up and not results.is_warm(row.workload):
            theirs += " (still compiling)"
        verdict = f"**{row.difference}: the worst result**" if row is worst else row.verdict if each.has_ratio else ""
        lines.append((each.label, ours, theirs, verdict, in_memory))
    columns = None if any(row.in_memory for row in rows.values()) else -1
    return "\n".join(f"| {' | '.join(line[:columns])} |" for line in lines)
