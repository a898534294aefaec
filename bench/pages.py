"""Renders the results as Markdown into docs/performance.md and README.md."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from pathlib import Path
from statistics import median

from results import SECTIONS, UNITS, Results, Row, heads, number, rows

END = "<!-- to here -->"
SUMMARY = "the summary"
NOT_MEASURED = "Not measured for this release."
#: The workloads of the README. It also gets the one with the lowest ratio.
_HEADLINES = {
    "app-200b": "writing records of about 200 B",
    "app-2kb": "writing records of about 2 KB",
    "app-50-callers": "50 clients that each wait for their answer",
    "app-read": "reading records of about 200 B",
}
#: Its figures of a new cluster, with their units.
_NEW_CLUSTER = {
    "first_record_s": ("from the start to the first acknowledged record", "s"),
    "loaded_mb": ("memory of a node after 1.5 million records", "MB"),
    "silence_s": ("pause of writes after `kill -9` of their leader", "s"),
}


def begin(table: str) -> str:
    return f"<!-- `make bench PAGE=1` writes {table} from here -->"


def update(results: Results, tables: Mapping[str, Collection[str]], root: Path) -> list[Path]:
    """Replace every table in both pages, also those without results. `tables` has the workloads of each."""
    contents = {
        root / "docs" / "performance.md": {name: details(results.only(each)) for name, each in tables.items()},
        root / "README.md": {SUMMARY: summary(results)},
    }
    # If a marker is missing, neither page changes.
    texts = {page: _filled(page, parts) for page, parts in contents.items()}
    for page, text in texts.items():
        page.write_text(text)
    return list(texts)


def _filled(page: Path, parts: Mapping[str, str]) -> str:
    text = page.read_text()
    for name, content in parts.items():
        before, _, rest = text.partition(begin(name))
        _, end, behind = rest.partition(END)
        if not end:
            raise ValueError(f"{page} lacks the marks {begin(name)} and {END}")
        text = f"{before}{begin(name)}\n{content}\n{END}{behind}"
    return text


def details(results: Results) -> str:
    """Return the setup, and a table with all figures of each workload together."""
    if not results.rounds:
        return NOT_MEASURED
    lines = []
    for workload in results.workloads():
        name, warm_up = results.about.get(workload, workload), results.warm_up(workload)
        for row in _all_rows(results.only([workload])):
            lines.append((name, UNITS[row.figure], *row.cells(), warm_up))
            name = warm_up = ""
    counts = sorted({len(each) for by_cluster in results.rounds.values() for each in by_cluster.values()})
    rounds = f"{' or '.join(map(str, counts))} round{'s' * (counts != [1])}"
    head = ("", "", *heads(results), "Kafka's warm-up")
    return f"{results.releases}; {rounds}; {results.setup}.\n\n{_table(head, lines)}"


def summary(results: Results) -> str:
    """Return the README's table: medians of what both clusters ran."""
    rates = [row for row in rows(results, "Throughput") if row.ratio is not None]
    lowest = min(rates, key=lambda row: row.ratio or 0, default=None)
    lines = []
    for row in rates:
        if row.workload in _HEADLINES or row is lowest:
            name = _HEADLINES.get(row.workload) or results.about[row.workload]
            name += " (the lowest ratio of all measured rates)" * (row is lowest)
            if not results.is_warm(row.workload):
                name += f" (Kafka's warm-up: {results.warm_up(row.workload)})"
            lines.append((name, *_medians(row, UNITS[row.figure].split()[0]), f"{row.ratio:.2f}"))
    for row in _all_rows(results):
        if row.figure in _NEW_CLUSTER and row.ours and row.theirs:
            name, unit = _NEW_CLUSTER[row.figure]
            lines.append((name, *_medians(row, unit), ""))
    return f"{results.releases}:\n\n{_table(('', *results.clusters, 'ratio'), lines)}" if lines else NOT_MEASURED


def _all_rows(results: Results) -> list[Row]:
    return [row for section in SECTIONS for row in rows(results, section)]


def _medians(row: Row, unit: str) -> Iterable[str]:
    return (f"{number(median(values))} {unit}" for values in (row.ours, row.theirs))


def _table(head: Sequence[str], lines: Sequence[Sequence[str]]) -> str:
    """Empty columns are left out."""
    used = [place for place in range(len(head)) if any(line[place] for line in lines)]
    return "\n".join(f"| {' | '.join(line[at] for at in used)} |" for line in (head, ["---"] * len(head), *lines))
