"""The metrics of the whole cluster, with the names and labels of kafka_exporter. No I/O."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from operator import itemgetter
from typing import Any, Final, NamedTuple, cast

from cluster.diagnostics.metrics import Metric, Series, gauge
from cluster.metadata.image import MetadataImage, PartitionImage
from cluster.metadata.records import NO_LEADER
from cluster.metadata.topic_names import CONSUMER_OFFSETS, SHARE_GROUP_STATE
from cluster.tasks.steps import Budget, Steps, collect, sort

#: The name, the description and the value of each metric of a partition that comes from the metadata.
_PARTITION_GAUGES: Final[Sequence[tuple[str, str, Callable[[PartitionImage], int]]]] = (
    ("leader", "The id of the leader, or -1.", lambda p: p.leader),
    ("replicas", "The number of replicas.", lambda p: len(p.replicas)),
    ("in_sync_replica", "The number of in-sync replicas.", lambda p: len(p.isr)),
    ("leader_is_preferred", "1 if the preferred replica leads.", lambda p: int(p.leader == p.preferred_leader)),
    ("under_replicated_partition", "1 if a replica is not in sync.", lambda p: int(len(p.isr) < len(p.replicas))),
)
#: The value of each series by its labels.
_Values = dict[tuple[str | int, ...], int]


class OffsetReport(NamedTuple):
    """The offsets that one broker knows. Brokers exchange it as JSON, so new fields must go at the end."""

    #: Topic, partition, log start offset and high watermark of each partition that it leads.
    partitions: Sequence[tuple[str, int, int, int]]
    #: The id and the member count of each group that it coordinates.
    groups: Sequence[tuple[str, int]]
    #: Group, topic, partition and committed offset.
    commits: Sequence[tuple[str, str, int, int]]
    #: False if some groups are missing, as when their coordinator is still loading.
    is_complete: bool
    #: The id and the member count of each share group that it coordinates.
    share_groups: Sequence[tuple[str, int]] = ()
    #: Group, topic and partition, and the numbers of waiting, held and given-up records.
    share_partitions: Sequence[tuple[str, str, int, int, int, int]] = ()
    #: Group, topic and partition, and the number of unfinished records that retention has removed.
    expired_jobs: Sequence[tuple[str, str, int, int]] = ()


def cluster_metrics(image: MetadataImage, reports: Mapping[int, OffsetReport | None]) -> Iterator[Metric | None]:
    """Yield the metrics, and None after each step of the work.

    `reports` has an entry for each unfenced broker, which is None if the broker did not respond.
    """
    yield gauge("kafka_brokers", "Brokers in service.", len(reports))
    addresses = [(f"{each.host}:{each.port}", id_, 1) for id_ in reports for each in image.brokers[id_].listeners[:1]]
    yield Metric("kafka_broker_info", "gauge", "The address of each broker in service.", ("address", "id"), addresses)
    yield gauge(
        "blumfeld_cluster_incomplete_brokers",
        "Brokers in service whose offsets or groups are missing from this scrape.",
        sum(report is None or not report.is_complete for report in reports.values()),
    )
    coordinator_topics = filter(None, map(image.topic, (CONSUMER_OFFSETS, SHARE_GROUP_STATE)))
    yield gauge(
        "blumfeld_cluster_offline_coordinators",
        "Partitions of internal topics that have no leader, so that their groups are missing from this scrape.",
        sum(partition.leader == NO_LEADER for topic in coordinator_topics for partition in topic.partitions),
    )
    yield from _topic_metrics(image)
    received = {broker_id: report for broker_id, report in reports.items() if report is not None}
    # A former leader may still report a partition.
    current = yield from collect(
        (topic, number, start, end) if _leader(image, topic, number) == broker_id else None
        for broker_id, report in received.items()
        for topic, number, start, end in report.partitions
    )
    offsets = yield from sort(current)
    labels = ("topic", "partition")
    starts = yield from collect((topic, number, start) for topic, number, start, _ in offsets)
    ends = yield from collect((topic, number, end) for topic, number, _, end in offsets)
    yield Metric("kafka_topic_partition_oldest_offset", "gauge", "The log start offset.", labels, starts)
    yield Metric("kafka_topic_partition_current_offset", "gauge", "The high watermark.", labels, ends)
    yield from _group_metrics(list(received.values()), (yield from _by_labels(ends)))
    yield from _share_group_metrics(list(received.values()))


def _leader(image: MetadataImage, name: str, number: int) -> int | None:
    topic = image.topic(name)
    return topic.partitions[number].leader if topic is not None and number < len(topic.partitions) else None


def _topic_metrics(image: MetadataImage) -> Iterator[Metric | None]:
    counts = yield from sort((topic.name, len(topic.partitions)) for topic in image.topics.values())
    yield Metric("kafka_topic_partitions", "gauge", "The number of partitions.", ("topic",), counts)
    partitions = yield from collect(image.partitions())
    for name, help, value_of in _PARTITION_GAUGES:
        series = yield from collect((topic.name, number, value_of(each)) for topic, number, each in partitions)
        yield Metric(f"kafka_topic_partition_{name}", "gauge", help, ("topic", "partition"), series)


def _group_metrics(reports: Sequence[OffsetReport], ends: _Values) -> Iterator[Metric | None]:
    members = yield from _by_labels(row for report in reports for row in report.groups)
    commits = yield from _by_labels(row for report in reports for row in report.commits)
    lags: _Values = {}
    offset_sums: _Values = defaultdict(int)
    lag_sums: _Values = defaultdict(int)
    unknown_sums, budget = set(), Budget()
    for (group, topic, number), offset in commits.items():
        offset_sums[group, topic] += offset
        end = ends.get((topic, number))
        if end is None:
            unknown_sums.add((group, topic))
            lag_sums.pop((group, topic), None)
        else:
            lag = lags[group, topic, number] = max(0, end - offset)
            if (group, topic) not in unknown_sums:
                lag_sums[group, topic] += lag
        if budget.spend():
            yield None
    labels = ("consumergroup", "topic", "partition")
    for name, help, label_count, series in (
        ("members", "The number of members.", 1, sort(_series(members))),
        ("current_offset", "The committed offset.", 3, sort(_series(commits))),
        ("current_offset_sum", "The sum of the committed offsets in a topic.", 2, sort(_series(offset_sums))),
        ("lag", "Offsets between the committed offset and the high watermark.", 3, _largest_first(lags)),
        ("lag_sum", "The sum of the lags in a topic.", 2, _largest_first(lag_sums)),
    ):
        yield Metric(f"kafka_consumergroup_{name}", "gauge", help, labels[:label_count], (yield from series))


def _share_group_metrics(reports: Sequence[OffsetReport]) -> Iterator[Metric | None]:
    members = yield from _by_labels(row for report in reports for row in report.share_groups)
    if not members:
        return
    labels = ("group", "topic", "partition")
    series = yield from sort(_series(members))
    yield Metric("blumfeld_share_group_members", "gauge", "The number of members.", labels[:1], series)
    for name, help, column in (
        ("waiting_records", "Records that are neither done nor held by a member.", 3),
        ("held_records", "Records that members have acquired and not yet acknowledged.", 4),
        ("given_up_records", "Records rejected or at the delivery limit, since the start offset was set.", 5),
    ):
        rows = (row for report in reports for row in report.share_partitions)
        values = yield from _by_labels(map(itemgetter(0, 1, 2, column), rows))
        yield Metric(f"blumfeld_share_group_{name}", "gauge", help, labels, (yield from _largest_first(values)))
    expired = yield from _by_labels(row for report in reports for row in report.expired_jobs)
    help = "Unfinished records that retention has removed, since the start offset was set."
    yield Metric("blumfeld_share_group_expired_records", "gauge", help, labels, (yield from _largest_first(expired)))


def _by_labels(rows: Iterable[Sequence[Any]]) -> Steps[_Values]:
    """A row is labels and a value. While a coordinator moves, two brokers may report the same labels."""
    values: _Values = {}
    budget = Budget()
    for row in rows:
        values[tuple(row[:-1])] = row[-1]
        if budget.spend():
            yield
    return values


def _series(values: _Values) -> Iterator[Series]:
    return ((*labels, value) for labels, value in values.items())


def _largest_first(values: _Values) -> Steps[list[Series]]:
    return sort(_series(values), key=lambda series: -cast("int", series[-1]))
