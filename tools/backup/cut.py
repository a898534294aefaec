"""Finds a cut: the metadata, group offsets and end offsets of a running cluster, consistent with each other.

They are read while all brokers hold commits, so a transaction has its commit marker below the end offset in all of its
partitions or in none, and its group offsets are included in the same cases. Group offsets are read before end offsets,
so a group has not read past the end of the cut; most are read before the hold (see `group_reader`).
"""

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Final

from client.errors import ClientError, failure
from client.network.retry import TRANSIENT_OR_UNKNOWN_TOPIC
from client.offsets import EARLIEST, LATEST, OffsetAndTimestamp
from client.wording import count
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from cluster.metadata.image import MetadataImage
from cluster.metadata.records import NO_LEADER
from cluster.metadata.topic_names import INTERNAL_TOPICS
from cluster.wire.messages.backup import HOLD_MS_MAX
from tools.backup.group_reader import GroupReader
from tools.backup.topic_choice import ALL_TOPICS, TopicChoice
from tools.copying.calls import BackupAdmin
from tools.copying.contents import GroupOffsets, user_partitions
from tools.copying.errors import BackupError
from tools.copying.foreign_metadata import ForeignMetadata
from tools.copying.share_starts import with_share_starts

#: How long commits may be held in the first attempt. The time doubles whenever it was too short.
_HOLD_MS_FIRST: Final = 1000
_RELEASE_TIMEOUT_MS: Final = 2000
#: How long a leader may fail to read its log before the partition counts as offline.
_OFFLINE_TIMEOUT_MS: Final = 5000
_RETRIABLE: Final = TRANSIENT_OR_UNKNOWN_TOPIC | {ErrorCode.REQUEST_TIMED_OUT, ErrorCode.CONCURRENT_TRANSACTIONS}


@dataclass(frozen=True, slots=True, kw_only=True)
class Cut:
    fingerprint: str
    #: In ms since the Unix epoch.
    taken_ms: int
    metadata: MetadataImage
    groups: Mapping[str, GroupOffsets]
    #: The high watermarks, each with the leader epoch at that offset.
    ends: Mapping[TopicPartition, OffsetAndTimestamp]
    #: The log start offsets, read after the ends and before them. A new partition may have no earlier one.
    starts: Mapping[TopicPartition, OffsetAndTimestamp]
    earlier_starts: Mapping[TopicPartition, OffsetAndTimestamp]
    #: The offline partitions, also of internal topics. They have neither an end nor a start.
    skipped: frozenset[TopicPartition] = frozenset()


async def take_cut(admin: BackupAdmin, *, skip_offline: bool = False, topics: TopicChoice = ALL_TOPICS) -> Cut:
    """Try until the client's timeout. Raises BackupError and KafkaError, for example if a partition has no leader."""
    cluster = admin.cluster
    hold_ms, pause_ms = _HOLD_MS_FIRST, 0
    groups: GroupReader | None = None

    async def attempt() -> Cut:
        nonlocal hold_ms, pause_ms, groups
        await cluster.clock.sleep_ms(pause_ms)
        # Wait for missing leaders, open the connections and read the groups now, while commits are not held.
        fingerprint, metadata = await admin.export_metadata()
        metadata = topics.apply(metadata)
        skipped = await _offline_partitions(admin, metadata) if skip_offline else frozenset()
        brokers = [broker.node_id for broker in (await admin.describe_cluster()).brokers]
        _check_leaders(metadata, brokers, skipped)
        await _offsets(admin, metadata, LATEST, skipped)
        if groups is None or not groups.is_valid_for(metadata):
            reader = GroupReader(admin, metadata, skipped)
            await reader.read()
            groups = reader
        await groups.scan()
        began_ms = cluster.clock.now_ms()
        try:
            return await _read_during_hold(admin, brokers, hold_ms, (fingerprint, metadata), groups, skipped, topics)
        except KafkaError as error:
            # Let producers commit for as long as they were held.
            pause_ms = min(cluster.clock.now_ms() - began_ms, hold_ms)
            if error.code is ErrorCode.REQUEST_TIMED_OUT:
                hold_ms = min(2 * hold_ms, HOLD_MS_MAX)
            raise

    try:
        return await cluster.retrying(attempt, cluster.deadline(), _RETRIABLE)
    except KafkaError as error:
        if error.code is ErrorCode.REQUEST_TIMED_OUT and hold_ms == HOLD_MS_MAX:
            raise BackupError(
                f"{error.message}; commits cannot be held for longer -> check that all brokers respond, or back up "
                "when the cluster is less busy"
            ) from None
        raise


async def take_foreign_cut(
    admin: BackupAdmin, source: ForeignMetadata, *, skip_offline: bool = False, topics: TopicChoice = ALL_TOPICS
) -> Cut:
    """Like `take_cut`, for a cluster that cannot hold commits. A transaction may be cut between its partitions."""

    async def attempt() -> Cut:
        fingerprint, metadata = await source.read()
        metadata = topics.apply(metadata)
        skipped = await _offline_partitions(admin, metadata) if skip_offline else frozenset()
        _check_leaders(metadata, [broker.node_id for broker in (await admin.describe_cluster()).brokers], skipped)
        groups = await admin.all_group_offsets(skip_offline=bool(skipped), with_unstarted=True)
        groups = {name: replace(each, unstarted=each.unstarted - skipped) for name, each in groups.items()}
        return Cut(
            fingerprint=fingerprint,
            metadata=source.with_inherited_configs(metadata),
            groups=await with_share_starts(admin, groups, source.notes.add),
            taken_ms=admin.cluster.clock.wall_ms(),
            earlier_starts=await _offsets(admin, metadata, EARLIEST, skipped),
            ends=await _offsets(admin, metadata, LATEST, skipped),
            starts=await _offsets(admin, metadata, EARLIEST, skipped),
            skipped=skipped,
        )

    return await admin.cluster.retrying(attempt, admin.cluster.deadline(), _RETRIABLE)


async def _read_during_hold(
    admin: BackupAdmin,
    brokers: Sequence[int],
    hold_ms: int,
    exported: tuple[str, MetadataImage],
    groups: GroupReader,
    skipped: frozenset[TopicPartition],
    topics: TopicChoice,
) -> Cut:
    """`exported` is the latest result of `export_metadata`, with only the chosen topics."""
    fingerprint, metadata = exported
    earlier_starts = await _offsets(admin, metadata, EARLIEST, skipped)
    hold_id, taken_ms = admin.cluster.rng.uuid(), admin.cluster.clock.wall_ms()
    try:
        async with asyncio.timeout(hold_ms / 1000):
            offsets_by_broker = await admin.hold_commits(brokers, hold_id, hold_ms, hold_ms)
            # The newest metadata has every topic that a transaction has committed in.
            newest = max(offsets_by_broker, key=offsets_by_broker.__getitem__, default=None)
            if newest is not None and offsets_by_broker[newest] != metadata.offset:
                fingerprint, metadata = await admin.export_metadata(newest)
                metadata = topics.apply(metadata)
                _check_leaders(metadata, brokers, skipped)
            offsets = await groups.finish(metadata)
            ends = await _offsets(admin, metadata, LATEST, skipped)
    except (KafkaError, TimeoutError) as error:
        with suppress(KafkaError):
            await admin.hold_commits(brokers, hold_id, 0, _RELEASE_TIMEOUT_MS)
        if isinstance(error, KafkaError):
            raise
        detail = f"the end offsets of all partitions could not be read within {hold_ms} ms"
        raise failure(ErrorCode.REQUEST_TIMED_OUT, "backup", detail) from None
    await admin.hold_commits(brokers, hold_id, 0, _RELEASE_TIMEOUT_MS)
    return Cut(
        fingerprint=fingerprint,
        taken_ms=taken_ms,
        metadata=metadata,
        groups=offsets,
        ends=ends,
        starts=await _offsets(admin, metadata, EARLIEST, skipped),
        earlier_starts=earlier_starts,
        skipped=skipped.intersection(_leaders(metadata)),
    )


def _leaders(metadata: MetadataImage) -> dict[TopicPartition, int]:
    return {TopicPartition(topic.name, number): each.leader for topic, number, each in metadata.partitions()}


async def _offline_partitions(admin: BackupAdmin, metadata: MetadataImage) -> frozenset[TopicPartition]:
    """Return the partitions without a leader, and the partitions of user topics whose leader cannot read its log."""
    offline = {key for key, leader in _leaders(metadata).items() if leader == NO_LEADER}
    wanted = {key: LATEST for _, key in user_partitions(metadata) if key not in offline}
    for key, result in (await admin.list_offsets(wanted, timeout_ms=_OFFLINE_TIMEOUT_MS)).items():
        if isinstance(result, KafkaError) and result.code is ErrorCode.KAFKA_STORAGE_ERROR:
            offline.add(key)
    return frozenset(offline)


def _check_leaders(metadata: MetadataImage, brokers: Sequence[int], skipped: frozenset[TopicPartition]) -> None:
    """A coordinator that is missing would not hold its commits, or its groups would be left out without an error."""
    offline = [
        key
        for key, leader in _leaders(metadata).items()
        if (leader not in brokers if key.topic in INTERNAL_TOPICS else leader == NO_LEADER) and key not in skipped
    ]
    if offline:
        is_internal = all(key.topic in INTERNAL_TOPICS for key in offline)
        raise ClientError(
            ErrorCode.COORDINATOR_NOT_AVAILABLE if is_internal else ErrorCode.LEADER_NOT_AVAILABLE,
            f"{count(len(offline), 'partition')} without a leader",
            subject=f"{offline[0].topic}/{offline[0].partition}",
            advice="start the missing brokers, or save all other partitions: --skip-offline",
        )


async def _offsets(
    admin: BackupAdmin, metadata: MetadataImage, timestamp: int, skipped: frozenset[TopicPartition]
) -> dict[TopicPartition, OffsetAndTimestamp]:
    return await admin.offsets_at((key for _, key in user_partitions(metadata) if key not in skipped), timestamp)
