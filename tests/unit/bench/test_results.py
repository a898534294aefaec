"""Tests that the tables and plots of `make bench` match the measurements."""

from pathlib import Path

import pages
import plots
import pytest
import results
from results import Results, Row, rows


def measured() -> Results:
    """Return two throughput rounds for both clusters, and one latency round for the first cluster only."""
    found = Results(("Ours", "Theirs"), about={"write-1k": "1 KiB"}, made="Here and now.")
    for cluster, rates in {"Ours": (300.0, 500.0), "Theirs": (100.0, 60.0)}.items():
        for rate in rates:
            found.add("write-1k", cluster, {"mb_s": rate, "nodes_cpu_us_record": 5 if cluster == "Ours" else 20})
    found.add("latency-1000", "Ours", {"acknowledged_p50_ms": 1.5, "acknowledged_p99_ms": 3})
    return found


def row(results: Results, section: str) -> Row:
    return next(rows(results, section))


def test_a_ratio_is_that_of_the_medians() -> None:
    assert row(measured(), "Throughput").ratio == 5


def test_a_cluster_without_measurements_has_empty_cells() -> None:
    found = row(measured(), "Latency")
    assert found.ratio is None
    assert found.cells() == ("1.50", "-", "", "", "")


def test_a_row_has_medians_spreads_and_cpu_usage() -> None:
    assert row(measured(), "Throughput").cells() == ("400 (300-500)", "80.0 (60.0-100)", "5.00", "5.00 / 20.0", "0.25")


def test_the_page_has_the_ordinary_workloads_first_and_no_empty_columns() -> None:
    found = measured()
    found.add("other", "Ours", {"mb_s": 7})
    assert pages.full(found, ["write-1k"]) == (
        "Here and now.\n\n"
        "### What applications do\n\n"
        "|  |  | Ours | Theirs | ratio | CPU us/record | CPU ratio |\n"
        "| --- | --- | --- | --- | --- | --- | --- |\n"
        "| 1 KiB | MB/s | 400 (300-500) | 80.0 (60.0-100) | 5.00 | 5.00 / 20.0 | 0.25 |\n\n"
        "### Throughput\n\n"
        "|  |  | Ours | Theirs |\n"
        "| --- | --- | --- | --- |\n"
        "| other | MB/s | 7.00 | - |\n\n"
        "### Latency\n\n"
        "|  |  | Ours | Theirs |\n"
        "| --- | --- | --- | --- |\n"
        "| latency-1000 | ms acknowledged, p50 | 1.50 | - |\n"
        "|  | ms acknowledged, p99 | 3.00 | - |"
    )


def test_results_replace_only_the_text_between_the_markers(tmp_path: Path) -> None:
    (tmp_path / "docs").mkdir()
    for name in ("README.md", "docs/performance.md"):
        (tmp_path / name).write_text(f"before\n{pages.BEGIN}\nold\n{pages.END}\nbehind\n")
    for page in pages.update(measured(), ["write-1k"], [], [], tmp_path):
        text = page.read_text()
        assert text.startswith(f"before\n{pages.BEGIN}\n")
        assert text.endswith(f"|\n{pages.END}\nbehind\n")
        assert "old" not in text
    assert "| 1 KiB | 400 | 5.0 x | 0.25 x |" in (tmp_path / "README.md").read_text()


def test_results_of_share_groups_alone_keep_the_other_tables(tmp_path: Path) -> None:
    page = tmp_path / "docs" / "performance.md"
    page.parent.mkdir()
    others = f"{pages.BEGIN}\nkept\n{pages.END}\n{pages.BEGIN_SHARE_GROUPS}\n"
    page.write_text(f"{others}old\n{pages.END}\n")
    found = Results(("Ours", "Theirs"), made="Later.")
    for name in ("share-1", "share-10"):
        found.add(name, "Ours", {"records_s": 7, "read_p50_ms": 2})
    assert pages.update(found, ["write-1k"], ["share-1", "share-10"], [], tmp_path) == [page]
    assert page.read_text() == (
        f"{others}Later.\n\n"
        "|  |  | Ours | Theirs |\n"
        "| --- | --- | --- | --- |\n"
        "| share-1 | records/s | 7.00 | - |\n"
        "|  | ms read, p50 | 2.00 | - |\n"
        "| share-10 | records/s | 7.00 | - |\n"
        f"|  | ms read, p50 | 2.00 | - |\n{pages.END}\n"
    )


def test_the_sustained_row_and_the_short_rows_of_the_readme_are_replaced_independently(tmp_path: Path) -> None:
    readme, page = tmp_path / "README.md", tmp_path / "docs" / "performance.md"
    page.parent.mkdir()
    readme.write_text(f"{pages.BEGIN}\n| short |\n| sustained: old |\n{pages.END}\n")
    page.write_text(f"{pages.BEGIN}\n{pages.END}\n{pages.BEGIN_SUSTAINED}\n{pages.END}\n")
    found = Results(("Ours", "Theirs"), about={"sustained-max": "a minute"}, made_sustained="Long.")
    for cluster, rate in {"Ours": 80, "Theirs": 40}.items():
        found.add("sustained-max", cluster, {"mb_s": rate, "bulk_records_s": 500 * rate, "fenced": 0})
    new_row = "| sustained: a minute, about 2 KB, with retention and compaction | 40,000 (80.0 MB/s) | 2.0 x | - |"
    pages.update(found, ["write-1k"], [], ["sustained-max"], tmp_path)
    assert readme.read_text() == f"{pages.BEGIN}\n| short |\n{new_row}\n{pages.END}\n"
    pages.update(measured(), ["write-1k"], [], ["sustained-max"], tmp_path)
    assert readme.read_text().endswith(f"| 1 KiB | 400 | 5.0 x | 0.25 x |\n{new_row}\n{pages.END}\n")
    assert f"{pages.BEGIN_SUSTAINED}\nLong.\n" in page.read_text()
    assert "|  | brokers fenced | 0 | 0 |  |" in page.read_text()


def test_saved_results_are_read_back(tmp_path: Path) -> None:
    results.save(measured(), tmp_path / "new" / "results.json")
    assert results.load(tmp_path / "new" / "results.json") == measured()


@pytest.mark.parametrize("content", ["", "[]", "{}", '{"rounds": {}}', '{"clusters": ["a", "b"], "other": 1}'])
def test_a_malformed_results_file_is_rejected(tmp_path: Path, content: str) -> None:
    path = tmp_path / "results.json"
    path.write_text(content)
    with pytest.raises(ValueError):
        results.load(path)


def test_a_rerun_replaces_only_the_workloads_that_it_measured() -> None:
    before = measured()
    before.failures = ["write-1k, Theirs: slow", "latency-1000, Theirs: gone"]
    again = Results(("Ours", "Theirs"), made="Later.")
    again.add("write-1k", "Ours", {"mb_s": 7})
    both = before.replaced_by(again)
    assert both.rounds == {"write-1k": {"Ours": [{"mb_s": 7}]}, "latency-1000": before.rounds["latency-1000"]}
    assert both.failures == ["latency-1000, Theirs: gone"]
    assert both.made == "Later."


def test_plots_show_the_workloads_and_accept_empty_results() -> None:
    assert "write-1k: MB/s" in plots.better(measured())
    assert "latency-1000" in plots.latencies(measured())
    assert plots.better(Results(("Ours", "Theirs"))).endswith("</svg>\n")
    assert plots.latencies(Results(("Ours", "Theirs"))).endswith("</svg>\n")
