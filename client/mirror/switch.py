"""Makes copies writable: after a last comparison with the source, or by force without it."""

import asyncio
from collections.abc import Callable, Mapping
from typing import Final

from client.admin.admin import ConfigChange, ConfigResource, ResourceType
from client.admin.transactions import ActiveProducer
from client.backup.calls import BackupAdmin
from client.backup.manifest import user_topics
from client.backup.progress import work_through
from client.backup.restore import PRODUCER_ID_MARGIN, some_of
from client.backup.survey import PRODUCER_ID_MAX, LogSurvey
from client.errors import failure
from client.mirror.checkpoints import read_checkpoints
from client.mirror.follower import Mirror
from client.mirror.groups import write_groups
from client.mirror.options import MirrorError, MirrorOptions
from client.offsets import LATEST, READ_COMMITTED, READ_UNCOMMITTED
from client.wording import count
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from cluster.metadata.image import TopicImage
from cluster.metadata.mirroring import MIRROR_SWITCH, MirrorSwitch, is_read_only, source_of

#: The source counts as stopped if nothing is written or committed for this long.
_QUIET_S: Final = 3
#: The switch gives up after copying nothing for this long.
_STALL_MS: Final = 60_000
_NOT_SWITCHED: Final = "nothing was switched"

_Offsets = Mapping[TopicPartition, int]
_Producers = Mapping[TopicPartition, tuple[ActiveProducer, ...]]


async def switch(mirror: Mirror) -> tuple[list[TopicImage], int]:
    """Return the switched topics and the number of copied groups. Raises MirrorError, BackupError and KafkaError."""
    await mirror.refresh()
    _refuse_problems(mirror)
    ends = await _end_offsets(mirror.source, mirror.partitions)
    await asyncio.sleep(_QUIET_S)
    await _check_stopped(mirror, ends)
    await _catch_up(mirror)
    groups = await mirror.read_groups()
    await asyncio.sleep(_QUIET_S if groups else 0)
    if moved := {name for name, group in (await mirror.read_groups()).items() if groups.get(name) != group}:
        raise MirrorError(f"{_NOT_SWITCHED}: these groups still commit at the source: {some_of(moved)} -> stop them")
    listed = await mirror.source.list_groups()
    if joined := {each.group_id for each in listed if each.group_id in groups and each.state not in ("Empty", "Dead")}:
        mirror.note(f"these groups still have members at the source, whose later commits are lost: {some_of(joined)}")
    await _compare(mirror, ends)
    producers = await _producers(mirror.destination, ends)
    if unended := {key for key, each in producers.items() if _open_transactions(each)}:
        raise MirrorError(
            f"{_NOT_SWITCHED}: the copies of {_names(unended)} have open transactions that the source has ended -> "
            "delete those topics at the destination, and they are copied again"
        )
    if refused := await write_groups(mirror.destination, groups, ends):
        raise MirrorError("\n".join((f"{_NOT_SWITCHED}:", *refused.values())))
    await _check_stopped(mirror, ends)
    topics = [copy for _, copy in mirror.plan.mirrored]
    await _make_writable(mirror.destination, topics, ends, producers)
    if late := _differing(ends, await _end_offsets(mirror.source, ends)):
        raise MirrorError(
            f"the topics are switched, but the source was written to meanwhile: the copies of {_names(late)} lack "
            "those records -> stop that producer, and send its last records again"
        )
    return topics, len(groups)


async def force_switch(
    destination: BackupAdmin, options: MirrorOptions, report: Callable[[str], None]
) -> list[TopicImage]:
    """Switch the copies that began with one of `options.servers`. Raises MirrorError and KafkaError."""
    topics = await _copies_of(destination, options)
    ids = {
        TopicPartition(each.name, number): each.topic_id for each in topics for number in range(len(each.partitions))
    }
    checkpoints = await read_checkpoints(destination)
    ends = await _end_offsets(destination, ids)
    producers = await _producers(destination, ends)
    now_ms = destination.cluster.clock.wall_ms()
    for key in ids:
        name, end_offset, checkpoint = _names({key}), ends[key], checkpoints.get(key)
        if checkpoint is not None and checkpoint.source_end_offset > end_offset:
            report(f"{name} lacks at least the offsets {end_offset} to {checkpoint.source_end_offset - 1}")
        if unended := _open_transactions(producers[key]):
            markers = LogSurvey(end_offset=end_offset, open_transactions=unended).closing_batches(end_offset, now_ms)
            await destination.restore_batches(
                key, ids[key], markers, previous_end_offset=end_offset, log_start_offset=0, is_mirror=True
            )
            ends[key] += len(unended)
            aborted = (
                f"{count(len(unended), 'open transaction')} in {name} (producer ids {some_of(set(map(str, unended)))})"
            )
            report(f"aborted {aborted}, which the source and other partitions may have committed")
    if moved := _differing(ends, await _end_offsets(destination, ends)):
        raise MirrorError(f"{_NOT_SWITCHED}: a mirror still copies {_names(moved)} -> stop it, or leave out --force")
    await _make_writable(destination, topics, ends, producers)
    read_ms = min((checkpoints[key].read_ms if key in checkpoints else 0 for key in ids), default=0)
    since = f"in the last {count((now_ms - read_ms) // 1000 + 1, 'second')}" if read_ms else "since the mirror last ran"
    if topics:
        report(f"records and commits that the source got {since} may be missing, so groups may read records again")
    return topics


async def _copies_of(destination: BackupAdmin, options: MirrorOptions) -> list[TopicImage]:
    _, image = await destination.export_metadata()
    origins = {each.name: origin for each in user_topics(image) if (origin := source_of(image.topic_config(each.name)))}
    servers = set(options.servers.split(","))
    clusters = {origin.cluster_id for origin in origins.values() if servers & set(origin.servers.split(","))}
    names = {name for name, origin in origins.items() if origin.cluster_id in clusters and name in options.topics}
    if not names:
        known = some_of({origin.servers for origin in origins.values()}) or "none"
        raise MirrorError(f"no selected topic is a copy from {options.servers}; the sources of copies are: {known}")
    return [each for each in user_topics(image) if each.name in names and is_read_only(image.topic_config(each.name))]


def _refuse_problems(mirror: Mirror) -> None:
    if mirror.problems:
        raise MirrorError("\n".join((f"{_NOT_SWITCHED}:", *mirror.problems)))


async def _check_stopped(mirror: Mirror, ends: _Offsets) -> None:
    stable = await _end_offsets(mirror.source, ends, READ_COMMITTED)
    if written := _differing(ends, await _end_offsets(mirror.source, ends)):
        raise MirrorError(f"{_NOT_SWITCHED}: the source is still written to in {_names(written)} -> stop the producers")
    if unended := _differing(ends, stable):
        raise MirrorError(
            f"{_NOT_SWITCHED}: the source has open transactions in {_names(unended)} -> wait until they end or time out"
        )


async def _catch_up(mirror: Mirror) -> None:
    cluster = mirror.source.cluster
    deadline = cluster.deadline(_STALL_MS)
    while True:
        await mirror.locate()
        await mirror.save_checkpoints()
        _refuse_problems(mirror)
        behind = [each for each in mirror.partitions.values() if each.lag or not each.is_located]
        if not behind:
            return
        if not deadline.remaining_ms():
            reason = next((each.error for each in behind if each.error), "the source sends no records")
            raise MirrorError(f"{_NOT_SWITCHED}: {_names({each.key for each in behind})} cannot be copied: {reason}")
        copied_bytes = mirror.copied_bytes
        await mirror.copy_records(until_current=True)
        if mirror.copied_bytes > copied_bytes:
            deadline = cluster.deadline(_STALL_MS)
        await mirror.refresh()


async def _compare(mirror: Mirror, ends: _Offsets) -> None:
    """Check that both sides have the same partitions, each with the same end offset and last batch."""
    await mirror.refresh()
    for each in mirror.partitions.values():
        each.is_located = False
    await _catch_up(mirror)
    positions = {key: each.position for key, each in mirror.partitions.items()}
    if changed := _differing(ends, positions):
        raise MirrorError(f"{_NOT_SWITCHED}: {_names(changed)} changed at the source meanwhile -> stop the clients")


async def _make_writable(admin: BackupAdmin, topics: list[TopicImage], ends: _Offsets, producers: _Producers) -> None:
    _, image = await admin.export_metadata()
    used = (each.producer_id for some in producers.values() for each in some if each.producer_id < PRODUCER_ID_MAX)
    next_producer_id = max(image.next_producer_id, max(used, default=0) + 1) + PRODUCER_ID_MARGIN
    if topics:
        await admin.restore_metadata(next_producer_id=next_producer_id)

    async def switch_topic(topic: TopicImage) -> None:
        offsets = tuple(ends[TopicPartition(topic.name, number)] for number in range(len(topic.partitions)))
        change = ConfigChange(MIRROR_SWITCH, MirrorSwitch(next_producer_id, offsets).encode())
        await admin.alter_configs(ConfigResource(ResourceType.TOPIC, topic.name), [change])

    async def check_brokers() -> None:
        for broker in (await admin.describe_cluster()).brokers:
            _, seen = await admin.export_metadata(broker.node_id)
            if any(is_read_only(seen.topic_config(topic.name)) for topic in topics):
                raise failure(ErrorCode.BROKER_NOT_AVAILABLE, f"broker {broker.node_id}", "it lags behind the switch")

    await work_through(topics, switch_topic)
    await admin.cluster.retrying(check_brokers, admin.cluster.deadline())


async def _end_offsets(
    admin: BackupAdmin, keys: Mapping[TopicPartition, object], isolation_level: int = READ_UNCOMMITTED
) -> dict[TopicPartition, int]:
    return {key: found.offset for key, found in (await admin.offsets_at(keys, LATEST, isolation_level)).items()}


async def _producers(admin: BackupAdmin, ends: _Offsets) -> _Producers:
    found = {}
    for key, result in (await admin.describe_producers(list(ends))).items():
        if isinstance(result, KafkaError):
            raise result
        found[key] = result
    if unknown := ends.keys() - found.keys():
        raise MirrorError(f"{_NOT_SWITCHED}: the producers of {_names(unknown)} are unknown -> try again")
    return found


def _open_transactions(producers: tuple[ActiveProducer, ...]) -> dict[int, int]:
    return {each.producer_id: each.producer_epoch for each in producers if each.transaction_start is not None}


def _differing(before: _Offsets, after: _Offsets) -> set[TopicPartition]:
    return {key for key in {*before, *after} if before.get(key) != after.get(key)}


def _names(keys: set[TopicPartition]) -> str:
    return some_of({f"{key.topic}/{key.partition}" for key in keys})
