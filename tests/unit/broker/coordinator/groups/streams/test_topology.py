"""Tests how partition counts are derived from a topology."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from broker.coordinator.groups.streams.topology import TASKS_MAX, check_topology, derive_layout
from cluster.errors import ErrorCode, KafkaError
from cluster.wire.messages.streams_groups import CopartitionGroup, StatusCode, Subtopology, TopicInfo


def subtopology(name, sources="", reads=None, writes="", changelogs="", groups=()):
    """Topics have names of one letter. `reads` maps repartition topics to their fixed counts."""
    return Subtopology(
        subtopology_id=name,
        source_topics=list(sources),
        repartition_source_topics=[TopicInfo(name=topic, partitions=count) for topic, count in (reads or {}).items()],
        repartition_sink_topics=list(writes),
        state_changelog_topics=[TopicInfo(name=topic) for topic in changelogs],
        copartition_groups=[CopartitionGroup(source_topics=a, repartition_source_topics=b) for a, b in groups],
    )


def missing(layout):
    return {topic.name: topic.partitions for topic in layout.missing_topics}


def test_counts_flow_from_the_largest_input_through_repartition_topics_into_changelogs():
    chain = [
        subtopology("2", reads={"s": 0, "f": 7}, changelogs="c"),
        subtopology("1", reads={"r": 0}, writes="s"),
        subtopology("0", "ab", writes="rf"),
    ]
    layout = derive_layout(chain, {"a": 2, "b": 5})
    assert (layout.task_counts, missing(layout)) == ({"0": 5, "1": 5, "2": 7}, {"r": 5, "s": 5, "f": 7, "c": 7})
    assert derive_layout(chain, {"a": 2, "b": 5} | missing(layout)).problem is None


def test_a_copartitioned_repartition_topic_gets_the_count_of_the_source():
    join = [subtopology("0", "a", writes="r"), subtopology("1", "b", {"r": 0}, groups=[([0], [0])])]
    assert missing(derive_layout(join, {"a": 9, "b": 3})) == {"r": 3}


def test_a_foreign_key_join_is_a_valid_cycle():
    join = [
        subtopology("0", "a", {"r": 0}, writes="sg", groups=[([0], [0])]),
        subtopology("1", "b", {"s": 0}, writes="r", groups=[([0], [0])]),
        subtopology("2", reads={"g": 0}),
    ]
    check_topology(join)
    assert missing(derive_layout(join, {"a": 2, "b": 5})) == {"r": 2, "s": 5, "g": 2}


def test_a_cycle_that_no_count_enters_is_rejected():
    with pytest.raises(KafkaError, match="cycle"):
        check_topology([subtopology("0", reads={"r": 0}, writes="s"), subtopology("1", reads={"s": 0}, writes="r")])


def test_an_input_that_a_later_subtopology_writes_does_not_count_as_in_kafka():
    subtopologies = [
        subtopology("2", "a", {"r": 0}, writes="s", groups=[([0], [0])]),
        subtopology("3", reads={"s": 0}, changelogs="c"),
        subtopology("10", "b", writes="r"),
    ]
    assert missing(derive_layout(subtopologies, {"a": 2, "b": 5})) == {"r": 2, "s": 2, "c": 2}


@pytest.mark.parametrize(
    ("subtopologies", "existing"),
    [
        ([subtopology("0", "ab", groups=[([0, 1], [])])], {"a": 1, "b": 2}),
        ([subtopology("0", "a", {"r": 4}, groups=[([0], [0])])], {"a": 1}),
        ([subtopology("0", "a", changelogs="c")], {"a": 1, "c": 2}),
        ([subtopology("0", reads={"r": TASKS_MAX + 1})], {}),
    ],
)
def test_counts_that_do_not_fit_are_reported_and_nothing_is_created(subtopologies, existing):
    layout = derive_layout(subtopologies, existing)
    assert (layout.problem.status_code, layout.missing_topics) == (StatusCode.INCORRECTLY_PARTITIONED_TOPICS, ())


NAMES = st.text("abrs", max_size=2)
INDEXES = st.lists(st.integers(-1, 1), max_size=2)
SUBTOPOLOGIES = st.builds(
    subtopology,
    st.sampled_from("012"),
    NAMES,
    st.dictionaries(st.sampled_from("ars"), st.integers(-1, 3), max_size=2),
    NAMES,
    NAMES,
    st.lists(st.tuples(INDEXES, INDEXES), max_size=1),
)


@given(st.lists(SUBTOPOLOGIES, max_size=3), st.dictionaries(st.sampled_from("abrs"), st.integers(1, 3)))
def test_any_topology_is_either_rejected_or_has_a_layout(subtopologies, existing):
    try:
        check_topology(subtopologies)
    except KafkaError as error:
        assert error.code is ErrorCode.STREAMS_INVALID_TOPOLOGY  # noqa: PT017
    else:
        layout = derive_layout(subtopologies, existing)
        assert all(count > 0 for count in (*layout.task_counts.values(), *missing(layout).values()))
