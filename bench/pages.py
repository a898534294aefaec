"""Renders the results as Markdown into docs/performance.md and README.md."""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import replace
from pathlib import Path
from statistics import median

from results import SECTIONS, Results, Row, heads, number, rows

BEGIN = "<!-- `make bench PAGE=1` writes from here -->"
BEGIN_SHARE_GROUPS = "<!-- `make bench PAGE=1` writes share groups from here -->"
BEGIN_SUSTAINED = "<!-- `make bench PAGE=1` writes sustained load from here -->"
END = "<!-- to here -->"
_FLAT_OUT = "sustained-max"
_SUSTAINED_ROW = "| sustained: "


def update(
    results: Results, ordinary: Collection[str], share_groups: Collection[str], sustained: Collection[str], root: Path
) -> list[Path]:
    """Replace the text between the markers in both pages, and return the paths that were written.

    `ordinary` workloads come first. `share_groups` and `sustained` have tables of their own. A part without results is
    kept, and so are the README's short rows and its sustained row.
    """
    performance, readme = root / "docs" / "performance.md", root / "README.md"
    shared, long = results.only(share_groups), replace(results.only(sustained), made=results.made_sustained)
    others = results.only(results.rounds.keys() - {*share_groups, *sustained})
    parts = []
    if others.rounds:
        parts.append((performance, BEGIN, full(others, ordinary)))
    if shared.rounds:
        parts.append((performance, BEGIN_SHARE_GROUPS, one_table(shared)))
    if long.rounds:
        parts.append((performance, BEGIN_SUSTAINED, one_table(long)))
    new_row = sustained_row(long)
    if others.rounds or new_row:
        old_table, _, old_row = _split(readme, BEGIN)[1].partition(f"\n{_SUSTAINED_ROW}")
        table = short(others, ordinary) if others.rounds else old_table
        parts.append((readme, BEGIN, f"{table}\n{new_row or (old_row and _SUSTAINED_ROW + old_row)}".rstrip()))
    for page, begin, content in parts:
        before, _, behind = _split(page, begin)
        page.write_text(f"{before}{begin}\n{content}\n{END}{behind}")
    return list(dict.fromkeys(page for page, _, _ in parts))


def _split(page: Path, begin: str) -> tuple[str, str, str]:
    """Return the text before, between and behind the markers."""
    before, _, rest = page.read_text().partition(begin)
    between, end, behind = rest.partition(END)
    if not end:
        raise ValueError(f"{page} lacks the marks {begin} and {END}")
    return before, between.strip(), behind


def sustained_row(results: Results) -> str:
    """Return the README's row for writing flat out, or nothing unless both clusters ran it."""
    for row in rows(results, "Throughput"):
        if (row.workload, row.figure) == (_FLAT_OUT, "mb_s") and row.ratio is not None:
            rate = number(median(results.values(_FLAT_OUT, results.clusters[0], "bulk_records_s")))
            about = f"{results.about[_FLAT_OUT]}, about 2 KB, with retention and compaction"
            return f"{_SUSTAINED_ROW}{about} | {rate} ({number(median(row.ours))} MB/s) | {row.ratio:.1f} x | - |"
    return ""


def one_table(results: Results) -> str:
    """Return the setup, and a table with all figures of each workload together."""
    order = list({**results.about, **results.rounds})
    found = [row for section in SECTIONS for row in rows(results, section)]
    return f"{results.made}\n\n{_details(results, sorted(found, key=lambda row: order.index(row.workload)))}"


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
