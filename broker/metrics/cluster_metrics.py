"""The metrics of the whole cluster, with the names and labels of kafka_exporter. No I/O."""

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from cluster.diagnostics.metrics import Metric, Series, gauge
from cluster.metadata.image import MetadataImage, PartitionImage
from cluster.metadata.records import NO_LEADER
from cluster.metadata.topic_names import CONSUMER_OFFSETS, SHARE_GROUP_STATE

#: The name, the description and the value of each metric of a partition that comes from the metadata.
_PARTITION_GAUGES: Final[Sequence[tuple[str, str, Callable[[PartitionImage], int]]]] = (
    ("leader", "The id of the leader, or -1.", lambda p: p.leader),
    ("replicas", "The number of replicas.", lambda p: len(p.replicas)),
    ("in_sync_replica", "The number of in-sync replicas.", lambda p: len(p.isr)),
    ("leader_is_preferred", "1 if the preferred replica leads.", lambda p: int(p.leader == p.preferred_leader)),
    ("under_replicated_partition", "1 if a replica is not in sync.", lambda p: int(len(p.isr) < len(p.replicas))),
)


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


def cluster_metrics(image: MetadataImage, reports: Mapping[int, OffsetReport | None]) -> Iterator[Metric]:
    """`reports` has an entry for each unfenced broker, which is None if the broker did not respond."""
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
    offsets = sorted(
        (topic, number, start, end)
        for broker_id, report in received.items()
        for topic, number, start, end in report.partitions
        if _leader(image, topic, number) == broker_id
    )
    labels = ("topic", "partition")
    starts = [(topic, number, start) for topic, number, start, _ in offsets]
    ends = [(topic, number, end) for topic, number, _, end in offsets]
    yield Metric("kafka_topic_partition_oldest_offset", "gauge", "The log start offset.", labels, starts)
    yield Metric("kafka_topic_partition_current_offset", "gauge", "The high watermark.", labels, ends)
    yield from _group_metrics(list(received.values()), {(topic, number): end for topic, number, end in ends})
    yield from _share_group_metrics(list(received.values()))


def _leader(image: MetadataImage, name: str, number: int) -> int | None:
    topic = image.topic(name)
    return topic.partitions[number].leader if topic is not None and number < len(topic.partitions) else None


def _topic_metrics(image: MetadataImage) -> Iterator[Metric]:
    counts = sorted((topic.name, len(topic.partitions)) for topic in image.topics.values())
    yield Metric("kafka_topic_partitions", "gauge", "The number of partitions.", ("topic",), counts)
    partitions = [(topic.name, number, partition) for topic, number, partition in image.partitions()]
    for name, help, value_of in _PARTITION_GAUGES:
        series = [(topic, number, value_of(partition)) for topic, number, partition in partitions]
        yield Metric(f"kafka_topic_partition_{name}", "gauge", help, ("topic", "partition"), series)


def _group_metrics(reports: Sequence[OffsetReport], ends: Mapping[tuple[str, int], int]) -> Iterator[Metric]:
    # While a coordinator moves, two brokers may report the same group.
    members = {group: count for report in reports for group, count in report.groups}
    commits = {(group, topic, number): offset for report in reports for group, topic, number, offset in report.commits}
    lags: dict[tuple[str, str, int], int] = {}
    offset_sums: defaultdict[tuple[str, str], int] = defaultdict(int)
    lag_sums: defaultdict[tuple[str, str], int] = defaultdict(int)
    unknown_sums = set()
    for (group, topic, number), offset in commits.items():
        offset_sums[group, topic] += offset
        end = ends.get((topic, number))
        if end is None:
            unknown_sums.add((group, topic))
        else:
            lags[group, topic, number] = max(0, end - offset)
            lag_sums[group, topic] += max(0, end - offset)
    known_sums = {key: lag for key, lag in lag_sums.items() if key not in unknown_sums}
    labels = ("consumergroup", "topic", "partition")
    for name, help, label_count, series in (
        ("members", "The number of members.", 1, lambda: sorted(members.items())),
        ("current_offset", "The committed offset.", 3, lambda: _by_labels(commits)),
        ("current_offset_sum", "The sum of the committed offsets in a topic.", 2, lambda: _by_labels(offset_sums)),
        ("lag", "Offsets between the committed offset and the high watermark.", 3, lambda: _largest_first(lags)),
        ("lag_sum", "The sum of the lags in a topic.", 2, lambda: _largest_first(known_sums)),
    ):
        yield Metric(f"kafka_consumergroup_{name}", "gauge", help, labels[:label_count], series())


def _share_group_metrics(reports: Sequence[OffsetReport]) -> Iterator[Metric]:
    members = {group: count for report in reports for group, count in report.share_groups}
    if not members:
        return
    labels = ("group", "topic", "partition")
    yield Metric("blumfeld_share_group_members", "gauge", "The number of members.", labels[:1], sorted(members.items()))
    rows = [row for report in reports for row in report.share_partitions]
    waiting = {(group, topic, number): count for group, topic, number, count, _, _ in rows}
    held = {(group, topic, number): count for group, topic, number, _, count, _ in rows}
    given_up = {(group, topic, number): count for group, topic, number, _, _, count in rows}
    for name, help, values in (
        ("waiting_records", "Records that are neither done nor held by a member.", waiting),
        ("held_records", "Records that members have acquired and not yet acknowledged.", held),
        ("given_up_records", "Records rejected or at the delivery limit, since the start offset was set.", given_up),
    ):
        yield Metric(f"blumfeld_share_group_{name}", "gauge", help, labels, _largest_first(values))


_ValuesByLabels = Mapping[tuple[str, str], int] | Mapping[tuple[str, str, int], int]


def _by_labels(values: _ValuesByLabels) -> list[Series]:
    return [(*labels, value) for labels, value in sorted(values.items())]


def _largest_first(values: _ValuesByLabels) -> list[Series]:
    return [(*labels, value) for labels, value in sorted(values.items(), key=lambda item: -item[1])]
