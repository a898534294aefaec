"""Renders the results as Markdown into docs/performance.md and README.md."""

from collections.abc import Collection, Iterable, Sequence
from pathlib import Path
from statistics import median

from results import SECTIONS, Results, Row, heads, number, rows

BEGIN = "<!-- `make bench PAGE=1` writes from here -->"
END = "<!-- to here -->"


def update(results: Results, ordinary: Collection[str], root: Path) -> list[Path]:
    """Replace the text between the markers in both pages and return their paths. `ordinary` workloads come first."""
    contents = {root / "docs" / "performance.md": full(results, ordinary), root / "README.md": short(results, ordinary)}
    for page, content in contents.items():
        before, _, rest = page.read_text().partition(BEGIN)
        _, end, behind = rest.partition(END)
        if not end:
            raise ValueError(f"{page} lacks the marks {BEGIN} and {END}")
        page.write_text(f"{before}{BEGIN}\n{content}\n{END}{behind}")
    return list(contents)


def full(results: Results, ordinary: Collection[str]) -> str:
    """Return the setup, a table of the ordinary workloads, and one table for each section of the others."""
    tables = {"What applications do": _ordinary_rows(results, ordinary)}
    for section in SECTIONS:
        tables[section] = [row for row in rows(results, section) if row.workload not in ordinary]
    parts = [f"### {title}\n\n{_details(results, found)}" for title, found in tables.items() if found]
    return "\n\n".join([results.made, *parts])


def short(results: Results, ordinary: Collection[str]) -> str:
    """Return a table of the ordinary workloads that both clusters ran, without ranges."""
    lines = [
        (results.about[row.workload], number(median(row.ours)), f"{row.ratio:.1f} x", f"{row.cost_ratio:.2f} x")
        for row in _ordinary_rows(results, ordinary)
        if row.ratio is not None and row.cost_ratio is not None
    ]
    return _table(("", "records/s", f"beside {results.clusters[1]}", "processor time for a record"), lines)


def _ordinary_rows(results: Results, ordinary: Collection[str]) -> list[Row]:
    return [row for row in rows(results, "Throughput") if row.workload in ordinary]


def _details(results: Results, found: Sequence[Row]) -> str:
    units = {figure: unit for section in SECTIONS.values() for figure, unit in section.items()}
    # Omit empty columns.
    used = [place for place in range(len(heads(results))) if any(row.cells()[place] for row in found)]
    lines = []
    before = ""
    for row in found:
        name = "" if row.workload == before else results.about.get(row.workload, row.workload)
        lines.append((name, units[row.figure], *(row.cells()[place] for place in used)))
        before = row.workload
    return _table(("", "", *(heads(results)[place] for place in used)), lines)


def _table(head: Sequence[str], lines: Iterable[Sequence[str]]) -> str:
    return "\n".join(f"| {' | '.join(line)} |" for line in (head, ["---"] * len(head), *lines))
