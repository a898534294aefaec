"""The coverage check names the workloads and faults that never met."""

from tests.sim.checks import coverage
from tests.sim.run import Result


def result(seed, *counters):
    return Result(seed, None, 0, 0, 1.0, 1.0, 0, 0, 0, dict.fromkeys(counters, 1))


def test_a_pair_has_met_only_if_one_run_had_both():
    compaction = coverage.WORKLOADS["compaction"]
    results = [result(1, compaction, "fault lose file"), result(2, "fault cut file")]
    assert ("compaction", "lose file") not in coverage.unmet_pairs(results)
    assert {("compaction", "cut file"), ("lose file", "cut file")} <= set(coverage.unmet_pairs(results))
    assert "compaction with cut file" in coverage.missing(results)


def test_a_long_run_must_cover_every_pair():
    results = [result(seed) for seed in range(coverage.ALL_PAIRS_SEEDS_MIN)]
    assert "copiers with clock jump" in coverage.missing(results)
    assert "copiers with clock jump" not in coverage.missing(results[1:])
