"""Validates a topology, and derives its tasks and internal topics from the partition counts of its inputs. No I/O.

A repartition topic without a fixed count gets the largest count among the inputs of the subtopology that writes to it,
unless it must be copartitioned with other topics. Subtopologies may form cycles, as those of a foreign-key join do. A
subtopology has as many tasks as its largest input has partitions, and so have its changelog topics. The messages are
Kafka's.
"""

import heapq
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.topic_names import INTERNAL_TOPICS, is_legal_name
from cluster.wire.messages.streams_groups import DescribedSubtopology, Status, StatusCode, Subtopology, TopicInfo

#: A group with more tasks gets none, as the tasks of one member must fit in one record.
TASKS_MAX: Final = 25_000
#: A message names at most this many topics.
_NAMED_MAX: Final = 3


class Layout(NamedTuple):
    """A topology with all partition counts. It can be assigned if `problem` is None."""

    #: Subtopology id -> its number of tasks. Empty if the counts could not be derived.
    task_counts: Mapping[str, int]
    #: The partition counts of all topics that the subtopologies read or keep their state in.
    partition_counts: Mapping[str, int]
    #: The internal topics that must be created.
    missing_topics: tuple[TopicInfo, ...] = ()
    problem: Status | None = None


class _WronglyPartitioned(Exception):
    """The partition counts of the topics do not fit the topology."""


def inputs_of(subtopology: Subtopology) -> list[str]:
    """Return the topics that the subtopology reads, each once."""
    names = (*subtopology.source_topics, *(topic.name for topic in subtopology.repartition_source_topics))
    return list(dict.fromkeys(names))


def topics_of(subtopologies: Iterable[Subtopology | DescribedSubtopology]) -> list[str]:
    """Return the names of all topics in the subtopologies, sorted."""
    names: set[str] = set()
    for each in subtopologies:
        names.update(each.source_topics, each.repartition_sink_topics)
        names.update(topic.name for topic in (*each.repartition_source_topics, *each.state_changelog_topics))
    return sorted(names)


def check_topology(subtopologies: Sequence[Subtopology]) -> None:
    """Raise STREAMS_INVALID_TOPOLOGY unless `derive_layout` can work with the subtopologies."""
    names = topics_of(subtopologies)
    if prohibited := [name for name in names if name in INTERNAL_TOPICS]:
        raise _invalid(
            f"Use of Kafka internal topics {','.join(prohibited)} in a Kafka Streams topology is prohibited."
        )
    if illegal := [name[:300] for name in names if not is_legal_name(name)]:
        raise _invalid(f"Topic names {','.join(illegal[:_NAMED_MAX])} are not valid topic names.")
    if len({each.subtopology_id for each in subtopologies}) < len(subtopologies):
        raise _invalid("Subtopology ids must be unique.")
    for subtopology in subtopologies:
        if not inputs_of(subtopology):
            raise _invalid(f"No source topics found for subtopology {subtopology.subtopology_id[:300]}")
        for topic in subtopology.state_changelog_topics:
            if topic.partitions:
                raise _invalid(
                    f"Changelog topic {topic.name} must have an undefined partition count, "
                    f"but it is set to {topic.partitions}."
                )
        if any(topic.partitions < 0 for topic in subtopology.repartition_source_topics):
            raise _invalid("The partition count of a repartition topic must not be negative.")
        for group in subtopology.copartition_groups:
            indexed = (
                (group.source_topics, subtopology.source_topics),
                (group.repartition_source_topics, subtopology.repartition_source_topics),
            )
            if any(not 0 <= index < len(topics) for indexes, topics in indexed for index in indexes):
                raise _invalid("A copartition group refers to a topic that its subtopology does not have.")
    _check_repartition_topics(subtopologies)


def derive_layout(subtopologies: Sequence[Subtopology], existing: Mapping[str, int]) -> Layout:
    """Derive the layout of a valid topology. `existing` has the partition counts of its topics that exist."""
    sources = {name for each in subtopologies for name in each.source_topics}
    if absent := sources - existing.keys():
        return _unusable(StatusCode.MISSING_SOURCE_TOPICS, f"Source topics {_summary(absent)} are missing.")
    counts = {name: existing[name] for name in sources}
    internal = {
        topic.name: topic
        for each in subtopologies
        for topic in (*each.repartition_source_topics, *each.state_changelog_topics)
    }
    _add_repartition_counts(subtopologies, counts)
    try:
        task_counts = _derive_counts(subtopologies, counts)
        for name in sorted(internal.keys() & existing.keys()):
            if existing[name] != counts[name]:
                raise _WronglyPartitioned(
                    f"Existing topic {name} has different number of partitions: "
                    f"expected {counts[name]}, found {existing[name]}"
                )
    except _WronglyPartitioned as error:
        return _unusable(StatusCode.INCORRECTLY_PARTITIONED_TOPICS, str(error))
    missing = sorted(internal.keys() - existing.keys())
    if not missing:
        return Layout(task_counts, counts)
    detail = f"Internal topics are missing: {_summary(missing)}"
    problem = Status(status_code=StatusCode.MISSING_INTERNAL_TOPICS, status_detail=detail)
    return Layout(task_counts, counts, tuple(with_count(internal[name], counts) for name in missing), problem)


def with_count(topic: TopicInfo, counts: Mapping[str, int]) -> TopicInfo:
    """Return a copy of an internal topic with its derived partition count, if there is one."""
    return TopicInfo(
        name=topic.name,
        partitions=counts.get(topic.name, topic.partitions),
        replication_factor=topic.replication_factor,
        topic_configs=topic.topic_configs,
    )


def _derive_counts(subtopologies: Sequence[Subtopology], counts: dict[str, int]) -> dict[str, int]:
    """Copartition the repartition topics in `counts`, add the changelog topics, and return the task counts."""
    fixed = _fixed_counts(subtopologies)
    for subtopology in subtopologies:
        for group in subtopology.copartition_groups:
            sources = {subtopology.source_topics[index] for index in group.source_topics}
            repartitions = {subtopology.repartition_source_topics[i].name for i in group.repartition_source_topics}
            _copartition(sources, repartitions, fixed.keys(), counts)
    task_counts = {each.subtopology_id: max(counts[name] for name in inputs_of(each)) for each in subtopologies}
    if sum(task_counts.values()) > TASKS_MAX:
        raise _WronglyPartitioned(f"The topology has {sum(task_counts.values())} tasks, but the limit is {TASKS_MAX}.")
    for subtopology in subtopologies:
        for topic in subtopology.state_changelog_topics:
            # A source topic may also serve as a changelog.
            counts[topic.name] = max(counts.get(topic.name, 0), task_counts[subtopology.subtopology_id])
    return task_counts


def _fixed_counts(subtopologies: Sequence[Subtopology]) -> dict[str, int]:
    topics = (topic for each in subtopologies for topic in each.repartition_source_topics)
    return {topic.name: topic.partitions for topic in topics if topic.partitions}


def _add_repartition_counts(subtopologies: Sequence[Subtopology], counts: dict[str, int]) -> None:
    """Add the counts of the repartition topics, as far as they can be derived, to the counts of the source topics.

    As in Kafka, subtopologies are visited in rounds, in the order of their numbers. As soon as the count of any input
    is known, the largest known one is passed on.
    """
    counts |= _fixed_counts(subtopologies)
    ordered = sorted(subtopologies, key=lambda each: (len(each.subtopology_id), each.subtopology_id))
    readers: dict[str, list[int]] = defaultdict(list)
    for index, subtopology in enumerate(ordered):
        for name in inputs_of(subtopology):
            readers[name].append(index)
    # A heap of (round, index).
    queue = sorted((0, index) for name in counts for index in readers[name])
    visited = set()
    while queue:
        round_number, index = heapq.heappop(queue)
        if index in visited:
            continue
        visited.add(index)
        largest = max(counts.get(name, 0) for name in inputs_of(ordered[index]))
        for sink in ordered[index].repartition_sink_topics:
            if sink in readers and sink not in counts:
                counts[sink] = largest
                for reader in readers[sink]:
                    heapq.heappush(queue, (round_number if reader > index else round_number + 1, reader))


def _check_repartition_topics(subtopologies: Sequence[Subtopology]) -> None:
    """Raise STREAMS_INVALID_TOPOLOGY unless every repartition topic gets a count once the source topics exist."""
    counts = {name: 1 for each in subtopologies for name in each.source_topics}
    _add_repartition_counts(subtopologies, counts)
    unknown = {topic.name for each in subtopologies for topic in each.repartition_source_topics} - counts.keys()
    failure = "Failed to compute number of partitions for all repartition topics, because"
    if unknown - {name for each in subtopologies for name in each.repartition_sink_topics}:
        raise _invalid(f"{failure} a repartition source topic is never used as a sink topic.")
    if unknown:
        raise _invalid(f"{failure} they form a cycle that reads no source topic.")


def _copartition(sources: set[str], repartitions: set[str], fixed: Collection[str], counts: dict[str, int]) -> None:
    """Give the repartition topics of a copartition group the count of its source topics, or else a common count."""
    leading = sources or {name for name in repartitions if name in fixed}
    if len({counts[name] for name in leading}) > 1:
        listed = ", ".join(_with_counts(leading, counts))
        raise _WronglyPartitioned(f"Following topics do not have the same number of partitions: [{{{listed}}}]")
    common = max((counts[name] for name in leading or repartitions), default=0)
    for name in sorted(repartitions):
        if name in fixed and counts[name] != common:
            raise _WronglyPartitioned(
                f"Number of partitions [{counts[name]}] of repartition topic [{name}] "
                f"doesn't match number of partitions [{common}] of the source topic."
            )
        counts[name] = common


def _with_counts(names: Collection[str], counts: Mapping[str, int]) -> Iterator[str]:
    # The limit keeps the message within the size of a string on the wire.
    return (f"{name}={counts[name]}" for name in sorted(names)[:100])


def _summary(names: Collection[str]) -> str:
    more = len(names) - _NAMED_MAX
    return ", ".join(sorted(names)[:_NAMED_MAX]) + (f" and {more} additional topics" if more > 0 else "")


def _unusable(code: StatusCode, detail: str) -> Layout:
    return Layout({}, {}, problem=Status(status_code=code, status_detail=detail))


def _invalid(message: str) -> KafkaError:
    return KafkaError(ErrorCode.STREAMS_INVALID_TOPOLOGY, message)
