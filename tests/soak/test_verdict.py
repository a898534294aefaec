"""The soak's verdict fails on steady growth, and on nothing else."""

import pytest

from tests.soak.verdict import DESCRIPTORS, FILES, ROUNDS_MIN, TOLERANCES, container_trends, trends


def growing(quantity, value_in, rounds=600):
    samples = [{("leaky", quantity): value_in(index), ("level", quantity): 100} for index in range(rounds)]
    return [each.subject for each in trends(samples) if each.is_growing]


def growing_containers(censuses):
    return [each.subject for each in container_trends(censuses, 2 * 75 * len(censuses)) if each.is_growing]


@pytest.mark.parametrize("quantity", TOLERANCES)
def test_steady_growth_is_found(quantity):
    assert growing(quantity, lambda index: 100 + index / 4) == ["leaky"]


def test_a_container_that_gains_an_element_in_each_round_is_named():
    censuses = [{"broker-1 Notes._unwritten": 1100 + 75 * index, "broker-1 Log.segments": 900} for index in range(15)]
    censuses[3]["broker-1 Request.partitions"] = 5000
    assert growing_containers(censuses) == ["broker-1 Notes._unwritten"]


@pytest.mark.parametrize(("start", "is_growing"), [(1000, False), (100_000, True)])
def test_a_container_with_a_known_limit_may_grow_up_to_it(start, is_growing):
    censuses = [{"fault-proxy Proxy.topic_names": start + 1500 * each} for each in range(15)]
    assert bool(growing_containers(censuses)) == is_growing


@pytest.mark.parametrize(
    ("topics", "is_growing"), [((46, 5, 52, 10, 54, 15, 52, 28, 64), False), (range(50, 950, 100), True)]
)
def test_a_cache_of_metadata_may_be_fuller_at_each_census_until_its_next_refresh(topics, is_growing):
    censuses = [
        {"rest-proxy MetadataCache.topics": each, "rest-proxy TopicMetadata.partitions": 3 * each} for each in topics
    ]
    assert len(growing_containers(censuses)) == 2 * is_growing


@pytest.mark.parametrize(("per_round", "is_growing"), [(3, False), (7, True)])
def test_only_the_leader_epochs_of_compacted_logs_may_grow(per_round, is_growing):
    censuses = [{"broker-1 LeaderEpochs._epochs": 700 + per_round * 75 * each} for each in range(15)]
    assert bool(growing_containers(censuses)) == is_growing


def test_requests_that_are_in_progress_during_several_censuses_are_no_growth():
    lengths = (0, 0, 0, 500, 0, 500, 1000, 1000, 0)
    assert growing_containers([{"broker-1 Request.partitions": each} for each in lengths]) == []


def test_growth_is_found_below_periodic_cleanups():
    assert growing(DESCRIPTORS, lambda index: 100 + index / 4 + 10 * (index % 20)) == ["leaky"]


@pytest.mark.parametrize(
    "value_in",
    [
        pytest.param(lambda index: 100 + min(index, 300), id="warm-up"),
        pytest.param(lambda index: 100 + 10 * (index % 20), id="periodic cleanups"),
        pytest.param(lambda index: 200 if index > 480 else 100, id="one step"),
        pytest.param(lambda index: index**2 if index % 50 == 0 else 100, id="outliers"),
        pytest.param(lambda index: 100 + index / 200, id="within the tolerance"),
        pytest.param(lambda index: 1000 - index, id="shrinking"),
    ],
)
def test_other_changes_are_no_growth(value_in):
    assert growing(FILES, value_in) == []


def test_too_few_rounds_or_a_missing_figure_do_not_pass():
    with pytest.raises(ValueError, match="too few"):
        growing(FILES, lambda _: 1, ROUNDS_MIN - 1)
    with pytest.raises(ValueError, match=r"lack.*broker-1"):
        trends([{("broker-1", FILES): 1}] * ROUNDS_MIN + [{}])
