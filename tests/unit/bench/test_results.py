"""Tests that the tables and plots of `make -C bench` match the measurements."""

import re
from pathlib import Path

import pages
import plots
import pytest
import results
from plan import Published, Table
from results import Results, Row, rows

BEGIN = pages.BEGIN.format("main")
WARM = {"warm_up_s": 40, "compiling_share": 0.031}


def measured() -> Results:
    """Return two throughput rounds for both clusters, and one latency round for the first cluster only."""
    found = Results(("Ours", "Theirs"), releases="Ours 1 and Theirs 2", setup="here")
    ours = [{"mb_s": rate, "nodes_cpu_us_record": 5} for rate in (300, 500)]
    theirs = [{"mb_s": rate, "nodes_cpu_us_record": 20, **WARM} for rate in (100, 60)]
    found.put("write-1k", "1 KiB", {"Ours": ours, "Theirs": theirs}, [])
    found.put("latency-1000", "paced", {"Ours": [{"acknowledged_p50_ms": 1.5, "acknowledged_p99_ms": 3}]}, [])
    return found


def row(results: Results, section: str) -> Row:
    return next(rows(results, section))


def test_a_ratio_is_that_of_the_medians() -> None:
    assert row(measured(), "Throughput").ratio == 5


def test_a_cluster_without_measurements_has_empty_cells() -> None:
    found = row(measured(), "Latency")
    assert found.ratio is None
    assert found.cells() == ("1.50", "-", "", "", "", "-", "-")


def test_a_row_has_medians_spreads_and_cpu_usage() -> None:
    cells = row(measured(), "Throughput").cells()
    assert cells == ("400 (300-500)", "80.0 (60.0-100)", "5.00", "5.00 / 20.0", "0.25", "-", "-")


@pytest.mark.parametrize(
    ("figure", "ours", "verdict"),
    [
        ("mb_s", 119, "about equal"),
        ("mb_s", 85, "about equal"),
        ("mb_s", 153, "1.5 times better"),
        ("mb_s", 50, "2 times worse"),
        ("table_mb", 160, "1.6 times worse"),
        ("read_p50_ms", 8, "12 times better"),
    ],
)
def test_a_verdict_knows_the_noise_and_which_direction_is_better(figure, ours, verdict):
    assert Row("any", figure, [ours], [100], ([], []), True).verdict == verdict


@pytest.fixture
def root(tmp_path):
    (tmp_path / "docs").mkdir()
    (tmp_path / "docs/performance.md").write_text(f"before\n{BEGIN}\nold\n{pages.END}\nbehind\n")
    return tmp_path


PAUSE = Published("start", "silence_s", "pause", "s", has_ratio=False, rounds_min=9)


def test_the_manual_gets_all_rows_and_stresses_those_that_are_worse_than_the_noise(root):
    found = measured()
    found.earlier_release = "Ours 0"
    cold = {**WARM, "compiling_share": 0.07}
    reading = {"Ours": [{"records_s": 1_970_329}], "Theirs": [{"records_s": 2_151_000, **cold}]}
    found.put("read", "", {**reading, "in-memory broker": [{"records_s": 3_000_000}]}, [])
    sizes = {"Ours": [{"table_mb": 66}], "Theirs": [{"table_mb": 44, **WARM}], "earlier release": [{"table_mb": 65}]}
    found.put("table", "", sizes, [])
    pauses = [{"silence_s": each} for each in (0.12, 0.95, *[0.143] * 7)]
    found.put("start", "", {"Ours": pauses, "Theirs": [{"silence_s": 9.01}] * 9}, [])
    published = (
        Published("write-1k", "mb_s", "writing", "MB/s"),
        Published("read", "records_s", "reading", "records/s"),
        Published("table", "table_mb", "size", "MB"),
        PAUSE,
    )
    manual, chart = (each.read_text() for each in pages.update(found, Table("main", published, "a.svg"), root))
    assert manual.splitlines() == [
        "before",
        BEGIN,
        "Ours 1 and Theirs 2; here.",
        "",
        "|  | Ours | Theirs | Ours is | In-memory broker |",
        "| --- | --- | --- | --- | --- |",
        "| writing | 400 MB/s (300 to 500) | 80 MB/s (60 to 100) | 5 times better |  |",
        "| reading | 2,000,000 records/s | 2,200,000 records/s (still compiling) | about equal | 3,000,000 records/s |",
        "| size | 66 MB | 44 MB | **1.5 times worse** |  |",
        "| pause | 0.14 s (0.12 to 0.95) | 9 s (9 to 9) |  |  |",
        pages.END,
        "behind",
    ]
    assert re.findall(">([^<]*(?:better|equal|worse))<", chart) == ["5 times better", "about equal", "1.5 times worse"]


def test_a_verdict_says_if_the_ranges_overlap(root):
    found = measured()
    ours, theirs = ([{"mb_s": each, **WARM} for each in values] for values in ((90, 200, 210), (80, 100, 110)))
    found.put("write-1k", "", {"Ours": ours, "Theirs": theirs}, [])
    table = Table("main", (Published("write-1k", "mb_s", "writing", "MB/s"),), "chart.svg")
    manual, chart = pages.update(found, table, root)
    assert re.findall('height="12" fill="([^"]*)"', chart.read_text()) == [plots._GREY]
    assert (
        "| 200 MB/s (90 to 210) | 100 MB/s (80 to 110) | 2 times better, but the ranges overlap |" in manual.read_text()
    )


def test_a_range_is_not_published_from_a_few_rounds(root):
    found = measured()
    found.put("start", "", dict.fromkeys(found.clusters, [{"silence_s": 1}] * 8), [])
    with pytest.raises(ValueError, match="ADD=1 PICK=start"):
        pages.update(found, Table("main", (PAUSE,)), root)


def test_no_page_changes_if_a_cluster_lacks_a_published_figure(root):
    with pytest.raises(ValueError, match="ADD=1 PICK=latency-1000"):
        pages.update(measured(), Table("main", (Published("latency-1000", "acknowledged_p50_ms", "p50", "ms"),)), root)
    assert "old" in (root / "docs/performance.md").read_text()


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
    found = measured()
    found.failures = ["write-1k, Theirs: slow", "latency-1000, Theirs: gone"]
    found.put("write-1k", "1 KiB", {"Ours": [{"mb_s": 7}]}, [])
    assert found.rounds == {"write-1k": {"Ours": [{"mb_s": 7}]}, "latency-1000": measured().rounds["latency-1000"]}
    assert found.failures == ["latency-1000, Theirs: gone"]


def test_plots_show_the_workloads_and_accept_empty_results() -> None:
    assert "write-1k: MB/s" in plots.better(measured())
    assert "latency-1000" in plots.latencies(measured())
    assert plots.better(Results(("Ours", "Theirs"))).endswith("</svg>\n")
    assert plots.latencies(Results(("Ours", "Theirs"))).endswith("</svg>\n")
