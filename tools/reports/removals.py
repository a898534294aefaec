"""Tells how many records a change of settings would remove at once, on Blumfeld and on Apache Kafka.

The numbers are upper bounds: they count offsets, and a segment expires only with its newest record.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from math import ceil
from typing import Final, NamedTuple

from client.admin.admin import Admin, ConfigChange, ConfigResource, ConfigSource, ResourceType
from client.admin.calls import cluster_of
from client.group.protocol import by_topic
from client.network.metadata import TopicMetadata
from client.offsets import EARLIEST, LATEST
from client.wording import count
from cluster.config.keys import TOPIC_KEYS
from cluster.config.losses import is_less_safe
from cluster.errors import KafkaError
from cluster.ids import TopicPartition
from cluster.wire.messages.configs import DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult
from cluster.wire.messages.log_dirs import DescribableLogDirTopic, DescribeLogDirsRequest, DescribeLogDirsSegment
from tools.reports.topics import OPTIONAL_TIMEOUT_MS

_AFTER_MAX: Final = "message.timestamp.after.max.ms"
#: The broker's key for each topic key whose change can remove records at once.
_BROKER_KEYS: Final = {
    name: TOPIC_KEYS[name].broker_key for name in ("cleanup.policy", "retention.ms", "retention.bytes", _AFTER_MAX)
}
_TIERED: Final = "remote.storage.enable"
_UNITS_MS: Final = {"log.retention.minutes": 60_000, "log.retention.hours": 3_600_000}
#: What holds if no source has a value. Apache Kafka lists no synonym for the default of retention.ms.
_DEFAULTS: Final = {
    "cleanup.policy": "delete",
    "retention.ms": str(7 * 86_400_000),
    "retention.bytes": "-1",
    _AFTER_MAX: "3600000",
}
_PRECEDENCE: Final = (
    ConfigSource.TOPIC,
    ConfigSource.DYNAMIC_BROKER,
    ConfigSource.DYNAMIC_DEFAULT_BROKER,
    ConfigSource.STATIC_BROKER,
    ConfigSource.DEFAULT,
)
_TOPICS_PER_REQUEST: Final = 500
_TOPICS_NAMED_MAX: Final = 5


class Policy(NamedTuple):
    """What a change adds to the rules that remove the records of a topic. A negative limit is none."""

    retention_ms: int
    retention_bytes: int
    compacts: bool
    #: Whether time retention may now remove records whose timestamps are in the future.
    expires_future: bool = False


_KEEPS_ALL: Final = Policy(-1, -1, compacts=False)


class Removal(NamedTuple):
    topic: str
    records: int
    #: The records past retention, and the remaining ones that compaction would begin to examine.
    expired: int
    compacted: int
    #: The number of partitions that are not counted, because their offsets, sizes or arrival times are unknown.
    unknown_partitions: int


async def removal_warning(admin: Admin, resource: ConfigResource, changes: Collection[ConfigChange]) -> str:
    """Describe what `alter_configs` would remove at once, or return nothing. Raises KafkaError."""
    is_topic = resource.type is ResourceType.TOPIC
    given = {each.name: each.value for each in changes}
    values = {key: given[name] for key in _BROKER_KEYS if (name := key if is_topic else _BROKER_KEYS[key]) in given}
    if not values:
        return ""
    if is_topic:
        described = (await admin.describe_topics([resource.name]))[resource.name]
        topics, source = [] if isinstance(described, KafkaError) else [described], ConfigSource.TOPIC
    else:
        topics = await admin.list_topics()
        source = ConfigSource.DYNAMIC_BROKER if resource.name else ConfigSource.DYNAMIC_DEFAULT_BROKER
    node_id = int(resource.name) if source is ConfigSource.DYNAMIC_BROKER else None
    policies, tiered = {}, set()
    for topic, entries in (await _settings(admin, [each.name for each in topics], node_id)).items():
        if any(each.name == _TIERED and (each.value or "").lower() == "true" for each in entries):
            tiered.add(topic)
        # The broker refuses a value that is no number.
        with suppress(ValueError):
            policies[topic] = _added_policy(_values(entries, {}, source), _values(entries, values, source))
    affected = [each for each in topics if policies.get(each.name, _KEEPS_ALL) != _KEEPS_ALL]
    return describe_removals(await _removals(admin, affected, policies), tiered) if affected else ""


async def _settings(
    admin: Admin, topics: Sequence[str], node_id: int | None
) -> dict[str, Sequence[DescribeConfigsResourceResult]]:
    cluster = cluster_of(admin)
    found: dict[str, Sequence[DescribeConfigsResourceResult]] = {}
    for start in range(0, len(topics), _TOPICS_PER_REQUEST):
        resources = [
            DescribeConfigsResource(
                resource_type=ResourceType.TOPIC, resource_name=each, configuration_keys=[*_BROKER_KEYS, _TIERED]
            )
            for each in topics[start : start + _TOPICS_PER_REQUEST]
        ]
        request = DescribeConfigsRequest(resources=resources, include_synonyms=True)
        response = await cluster.request(node_id, request, cluster.deadline())
        found |= {each.resource_name: each.configs for each in response.results if not each.error_code}
    return found


async def _removals(admin: Admin, topics: Sequence[TopicMetadata], policies: Mapping[str, Policy]) -> list[Removal]:
    leaders = {
        TopicPartition(topic.name, number): state.leader_id
        for topic in topics
        for number, state in topic.partitions.items()
    }
    now_ms, limits = cluster_of(admin).clock.wall_ms(), {key: policies[key.topic] for key in leaders}
    starts = await _offsets(admin, dict.fromkeys(leaders, EARLIEST))
    ends = await _offsets(admin, dict.fromkeys(starts, LATEST))
    times = {key: max(now_ms - limits[key].retention_ms, 0) for key in ends if limits[key].retention_ms >= 0}
    by_time = await _offsets(admin, times)
    segments = await _segments(admin, {key: leaders[key] for key in ends if limits[key].retention_bytes >= 0})
    removals = {each.name: Removal(each.name, 0, 0, 0, 0) for each in topics}
    for key, policy in limits.items():
        topic, records, expired, compacted, unknown = removals[key.topic]
        if key not in ends or (key in times) != (key in by_time) or (policy.retention_bytes >= 0) != (key in segments):
            unknown += 1
        else:
            offsets = range(starts[key], ends[key])
            # No request tells when a record arrived.
            unknown += policy.expires_future and bool(offsets)
            kept = by_time.get(key, offsets.start)
            kept = offsets.stop if kept < 0 else kept
            if key in segments:
                kept = max(kept, _start_within(segments[key], offsets, policy.retention_bytes))
            records, expired = records + len(offsets), expired + len(offsets[: max(kept - offsets.start, 0)])
            compacted += len(range(max(kept, offsets.start), offsets.stop)) if policy.compacts else 0
        removals[topic] = Removal(topic, records, expired, compacted, unknown)
    return list(removals.values())


async def _offsets(admin: Admin, wanted: Mapping[TopicPartition, int]) -> dict[TopicPartition, int]:
    """Leave out the partitions that fail."""
    with suppress(KafkaError):
        found = await admin.list_offsets(wanted, timeout_ms=OPTIONAL_TIMEOUT_MS) if wanted else {}
        return {key: each.offset for key, each in found.items() if not isinstance(each, KafkaError)}
    return {}


async def _segments(
    admin: Admin, leaders: Mapping[TopicPartition, int]
) -> dict[TopicPartition, Sequence[DescribeLogDirsSegment] | int]:
    """Return the segments of each leader, or the size of its log if those are not known. Leave out failures."""
    cluster = cluster_of(admin)
    found: dict[TopicPartition, Sequence[DescribeLogDirsSegment] | int] = {}
    for node_id in set(leaders.values()):
        led = [key for key, leader in leaders.items() if leader == node_id]
        topics = [DescribableLogDirTopic(topic=topic, partitions=numbers) for topic, numbers in by_topic(led)]
        request = DescribeLogDirsRequest(topics=topics, include_strays=True, include_segments=True)
        with suppress(KafkaError):
            for result in (await cluster.request(node_id, request, cluster.deadline(OPTIONAL_TIMEOUT_MS))).results:
                for topic in result.topics:
                    for each in topic.partitions:
                        found[TopicPartition(topic.name, each.partition_index)] = each.segments or each.partition_size
                for log in result.tiered:
                    found[TopicPartition(log.topic, log.partition_index)] = log.remote_bytes + log.pending_bytes
    return found


def _values(
    entries: Iterable[DescribeConfigsResourceResult], changes: Mapping[str, str | None], source: ConfigSource
) -> dict[str, str]:
    """Return a topic's values after `changes` of those from `source`. Raises ValueError."""
    values = dict(_DEFAULTS)
    for entry in entries:
        if entry.name in changes:
            by_source = {
                each.source: str(int(each.value) * _UNITS_MS[each.name]) if each.name in _UNITS_MS else each.value
                for each in reversed(entry.synonyms)
                if each.value is not None
            }
            by_source.pop(source, None)
            by_source |= {} if (value := changes[entry.name]) is None else {source: value}
            values[entry.name] = next(
                (by_source[each] for each in _PRECEDENCE if each in by_source), values[entry.name]
            )
        elif entry.value is not None:
            values[entry.name] = entry.value
    return values


def _added_policy(old: Mapping[str, str], new: Mapping[str, str]) -> Policy:
    """Raises ValueError."""
    was, now = old["cleanup.policy"], new["cleanup.policy"]

    def added_limit(key: str) -> int:
        is_added = "delete" in now and ("delete" not in was or is_less_safe(key, new[key], old[key]))
        return max(-1, int(new[key])) if is_added else -1

    has_time_limit = "delete" in now and int(new["retention.ms"]) >= 0
    return Policy(
        added_limit("retention.ms"),
        added_limit("retention.bytes"),
        compacts="compact" in now and "compact" not in was,
        expires_future=has_time_limit and is_less_safe(_AFTER_MAX, str(int(new[_AFTER_MAX])), old[_AFTER_MAX]),
    )


def _start_within(segments: Sequence[DescribeLogDirsSegment] | int, offsets: range, bytes_max: int) -> int:
    """Return where retention.bytes would start a log. Given only its size, take all records to be equally large."""
    if isinstance(segments, int):
        return offsets.start + ceil(len(offsets) * max(segments - bytes_max, 0) / max(segments, 1))
    start_offset, excess = offsets.start, sum(each.size for each in segments) - bytes_max
    for segment in segments[:-1]:
        if (excess := excess - segment.size) < 0:
            break
        start_offset = segment.next_offset
    return start_offset


def describe_removals(removals: Sequence[Removal], tiered: Collection[str] = ()) -> str:
    sentences = []
    if expired := [each for each in removals if each.expired]:
        records = count(sum(each.records for each in expired), "record")
        total = sum(each.expired for each in expired)
        sentences.append(f"retention will remove up to {total:,} of the {records} of {_names(expired)}")
    if final := [each for each in expired if each.topic in tiered]:
        sentences.append(f"with tiered storage, that cannot be undone for {_names(final)}")
    if compacted := [each for each in removals if each.compacted]:
        sentences.append(
            f"compaction will remove for good those of {count(sum(each.compacted for each in compacted), 'record')} of "
            f"{_names(compacted)} that are not the latest of their key"
        )
    if unknown := [each for each in removals if each.unknown_partitions]:
        partitions = count(sum(each.unknown_partitions for each in unknown), "partition")
        sentences.append(f"an unknown number of records may be removed from {partitions} of {_names(unknown)}")
    return "; ".join(sentences)


def _names(removals: Sequence[Removal]) -> str:
    largest = sorted(removals, key=lambda each: (-each.expired - each.compacted, each.topic))
    others = len(largest) - _TOPICS_NAMED_MAX
    named = ", ".join(each.topic for each in largest[:_TOPICS_NAMED_MAX])
    return f"{named} and {count(others, 'more topic')}" if others > 0 else named
