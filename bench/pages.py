"""Renders the published figures into docs/performance.md, its chart, and README.md."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from statistics import median

import plots
from plan import Published
from results import Results, Row, all_rows, rounded

BEGIN = "<!-- `make bench PAGE=1` writes from here -->"
END = "<!-- to here -->"


def update(results: Results, published: Sequence[Published], root: Path) -> list[Path]:
    """Raises ValueError, and changes nothing, if a figure or a page's marks are missing."""
    measured = {(row.workload, row.figure): row for row in all_rows(results) if row.ours and row.theirs}
    if missing := {each.workload for each in published if (each.workload, each.figure) not in measured}:
        raise ValueError(f"results are missing; repeat make bench with ADD=1 PICK={','.join(sorted(missing))}")
    rows = {each: measured[each.workload, each.figure] for each in published}
    worst = min(rows.values(), key=lambda row: row.advantage)
    summary = {each: row for each, row in rows.items() if each.in_readme or row is worst}
    bars = {each.label: row for each, row in rows.items() if row.is_warmed_up}
    manual, readme = root / "docs" / "performance.md", root / "README.md"
    texts = {
        manual: _filled(manual, f"{results.releases}; {results.setup}.\n\n{_table(results, rows)}"),
        manual.with_suffix(".svg"): plots.bars(bars),
        readme: _filled(readme, f"{results.releases}:\n\n{_table(results, summary)}"),
    }
    for page, text in texts.items():
        page.write_text(text)
    return list(texts)


def _filled(page: Path, content: str) -> str:
    before, _, rest = page.read_text().partition(BEGIN)
    _, end, behind = rest.partition(END)
    if not end:
        raise ValueError(f"{page} lacks the marks {BEGIN} and {END}")
    return f"{before}{BEGIN}\n{content}\n{END}{behind}"


def _table(results: Results, rows: Mapping[Published, Row]) -> str:
    lines = [("", *results.clusters, f"{results.clusters[0]} is"), ("---",) * 4]
    for each, row in rows.items():
        ours, theirs = (f"{rounded(median(values))} {each.unit}" for values in (row.ours, row.theirs))
        if row.is_warmed_up and not results.is_warm(row.workload):
            theirs += " (still compiling)"
        lines.append((each.label, ours, theirs, row.verdict))
    return "\n".join(f"| {' | '.join(line)} |" for line in lines)
