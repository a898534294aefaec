"""Finds a cut: the metadata, group offsets and end offsets of a running cluster, consistent with each other.

They are read while all brokers hold commits, so a transaction has its commit marker below the end offset in all of its
partitions or in none, and its group offsets are included in the same cases. Group offsets are read before end offsets,
so a group has not read past the end of the cut.
"""

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

from client.backup.calls import BackupAdmin
from client.backup.manifest import GroupOffsets, user_partitions
from client.errors import failure
from client.network.retry import TRANSIENT_OR_UNKNOWN_TOPIC
from client.offsets import EARLIEST, LATEST, OffsetAndTimestamp
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from cluster.metadata.image import MetadataImage
from cluster.topic_names import INTERNAL_TOPICS
from cluster.wire.messages.backup import HOLD_MS_MAX

#: How long commits may be held in the first attempt. The time doubles whenever it was too short.
_HOLD_MS_FIRST: Final = 1000
_RELEASE_TIMEOUT_MS: Final = 2000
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
    starts: Mapping[TopicPartition, OffsetAndTimestamp]


async def take_cut(admin: BackupAdmin) -> Cut:
    """Try until the client's timeout. Raises KafkaError, for example if a partition has no leader."""
    cluster = admin.cluster
    hold_ms, pause_ms = _HOLD_MS_FIRST, 0

    async def attempt() -> Cut:
        nonlocal hold_ms, pause_ms
        await cluster.clock.sleep_ms(pause_ms)
        # Wait for missing leaders and open the connections now, so that commits need not be held for that.
        _, metadata = await admin.export_metadata()
        await _offsets(admin, metadata, LATEST)
        await admin.list_groups()
        brokers = [broker.node_id for broker in (await admin.describe_cluster()).brokers]
        _check_coordinators(metadata, brokers)
        began_ms = cluster.clock.now_ms()
        try:
            return await _read_during_hold(admin, brokers, hold_ms)
        except KafkaError as error:
            # Let producers commit for as long as they were held.
            pause_ms = min(cluster.clock.now_ms() - began_ms, hold_ms)
            if error.code is ErrorCode.REQUEST_TIMED_OUT:
                hold_ms = min(2 * hold_ms, HOLD_MS_MAX)
            raise

    return await cluster.retrying(attempt, cluster.deadline(), _RETRIABLE)


async def _read_during_hold(admin: BackupAdmin, brokers: Sequence[int], hold_ms: int) -> Cut:
    hold_id, taken_ms = admin.cluster.rng.uuid(), admin.cluster.clock.wall_ms()
    try:
        async with asyncio.timeout(hold_ms / 1000):
            newest = await admin.hold_commits(brokers, hold_id, hold_ms, hold_ms)
            fingerprint, metadata = await admin.export_metadata(newest)
            _check_coordinators(metadata, brokers)
            groups = await admin.all_group_offsets()
            ends = await _offsets(admin, metadata, LATEST)
    except (KafkaError, TimeoutError) as error:
        with suppress(KafkaError):
            await admin.hold_commits(brokers, hold_id, 0, _RELEASE_TIMEOUT_MS)
        if isinstance(error, KafkaError):
            raise
        detail = f"the offsets of all groups and partitions could not be read within {hold_ms} ms"
        raise failure(ErrorCode.REQUEST_TIMED_OUT, "backup", detail) from None
    await admin.hold_commits(brokers, hold_id, 0, _RELEASE_TIMEOUT_MS)
    starts = await _offsets(admin, metadata, EARLIEST)
    return Cut(fingerprint=fingerprint, taken_ms=taken_ms, metadata=metadata, groups=groups, ends=ends, starts=starts)


def _check_coordinators(metadata: MetadataImage, brokers: Sequence[int]) -> None:
    """A coordinator that is missing would not hold its commits, or its groups would be left out without an error."""
    for topic in map(metadata.topic, sorted(INTERNAL_TOPICS)):
        if topic is not None and any(each.leader not in brokers for each in topic.partitions):
            raise failure(ErrorCode.COORDINATOR_NOT_AVAILABLE, topic.name, "a partition has no leader")


async def _offsets(
    admin: BackupAdmin, metadata: MetadataImage, timestamp: int
) -> dict[TopicPartition, OffsetAndTimestamp]:
    keys = [key for _, key in user_partitions(metadata)]
    admin.cluster.track(key.topic for key in keys)
    return await admin.offsets_at(keys, timestamp)
