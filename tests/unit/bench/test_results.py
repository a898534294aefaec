"""Tests that the tables and plots of `make bench` match the measurements."""

from pathlib import Path

import pages
import plots
import pytest
import results
from results import Results, Row, rows

WARM = {"warm_up_s": 40, "compiling_share": 0.031}
TABLES = {"writes": ["write-1k"], "queues": ["share-1"]}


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
    assert found.cells() == ("1.50", "-", "", "", "")


def test_a_row_has_medians_spreads_and_cpu_usage() -> None:
    assert row(measured(), "Throughput").cells() == ("400 (300-500)", "80.0 (60.0-100)", "5.00", "5.00 / 20.0", "0.25")


def test_a_table_names_its_releases_and_the_warm_up() -> None:
    assert pages.details(measured().only(["write-1k"])).splitlines() == [
        "Ours 1 and Theirs 2; 2 rounds; here.",
        "",
        "|  |  | Ours | Theirs | ratio | CPU us/record | CPU ratio | Kafka's warm-up |",
        "| --- | --- | --- | --- | --- | --- | --- | --- |",
        "| 1 KiB | MB/s | 400 (300-500) | 80.0 (60.0-100) | 5.00 | 5.00 / 20.0 | 0.25 "
        "| warm after 40 s; compiler 3.1 % |",
    ]


def test_a_warm_up_that_reached_its_limit_is_named() -> None:
    found = measured()
    found.put(
        "write-1k", "", {"Ours": [{"mb_s": 1}], "Theirs": [{"mb_s": 1, "warm_up_s": 603, "compiling_share": 0.07}]}, []
    )
    assert "| time limit after 603 s; compiler 7.0 % |" in pages.details(found)
    assert "time limit after 603 s" in pages.summary(found)


def test_there_is_no_ratio_without_a_warm_up() -> None:
    found = Results(("Ours", "Theirs"))
    found.put("start", "new", {"Ours": [{"idle_mb": 40}], "Theirs": [{"idle_mb": 400}]}, [])
    assert pages.details(found).endswith("| new | MB a node, idle | 40.0 | 400 |")


def test_the_summary_has_the_headlines_the_lowest_ratio_and_the_start() -> None:
    found = measured()
    for name, figure, ours in (("app-2kb", "records_s", 200), ("cold-read", "cold_mb_s", 90)):
        found.put(name, name, {"Ours": [{figure: ours}], "Theirs": [{figure: 100, **WARM}]}, [])
    found.put("start", "new", {"Ours": [{"first_record_s": 1}], "Theirs": [{"first_record_s": 12}]}, [])
    assert pages.summary(found).splitlines()[4:] == [
        "| writing records of about 2 KB | 200 records/s | 100 records/s | 2.00 |",
        "| cold-read (the lowest ratio of all measured rates) | 90.0 MB/s | 100 MB/s | 0.90 |",
        "| from the start to the first acknowledged record | 1.00 s | 12.0 s |  |",
    ]


def test_no_row_of_an_older_run_stays_and_all_other_text_does(tmp_path: Path) -> None:
    def page(parts):
        return "".join(f"before\n{pages.begin(name)}\n{text}\n{pages.END}\nbehind\n" for name, text in parts.items())

    (tmp_path / "docs").mkdir()
    (tmp_path / "docs/performance.md").write_text(page(dict.fromkeys(TABLES, "old")))
    (tmp_path / "README.md").write_text(page({pages.SUMMARY: "old"}))
    assert [each.read_text() for each in pages.update(measured(), TABLES, tmp_path)] == [
        page({"writes": pages.details(measured().only(["write-1k"])), "queues": pages.NOT_MEASURED}),
        page({pages.SUMMARY: pages.summary(measured())}),
    ]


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
