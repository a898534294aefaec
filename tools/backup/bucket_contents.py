"""Reads what a cluster has left in its object store, without any of its records. Raises StoreError and BackupError."""

from contextlib import suppress
from enum import Enum, auto
from functools import partial
from itertools import islice
from typing import Final, NamedTuple

from client.wording import some_of
from cluster.bucket import names, tree
from cluster.bucket.bucket import Bucket
from cluster.bucket.documents import ObjectCorrupt
from cluster.bucket.manifest import RemoteManifest, RemoteSegment
from cluster.bucket.pages import Pages, walk
from cluster.bucket.points import Point, PointLog, key_text, list_points, read_point
from cluster.bucket.state import FILE_DEFAULTS, SavedGroup, parse_groups
from cluster.ids import TopicIdPartition
from cluster.metadata.image import MetadataImage
from cluster.metadata.remote_log import COPIES_MARK, ENABLE, UNFINISHED_RESTORE, is_compacted, is_set
from cluster.metadata.serde import codec
from cluster.metadata.snapshot import MetadataSnapshot, image_of
from cluster.metadata.topic_names import INTERNAL_TOPICS, REPLAY_LEDGER, SCHEMAS
from cluster.records.batch import iterate_batches
from cluster.seams import ObjectMissing
from tools.backup.bucket_groups import behind, not_beyond, within_logs
from tools.backup.bucket_histories import describe_conflict, other_history
from tools.backup.manifest import Manifest, PartitionCopy, only_topics, utc_text
from tools.copying.contents import PRODUCER_ID_MARGIN, user_partitions
from tools.copying.errors import BackupError
from tools.copying.progress import Progress, work_through

#: How often a manifest is looked up again, because a living cluster has replaced it.
_ATTEMPTS: Final = 3
_CLUSTERS_SHOWN: Final = 10
_TOPICS_SHOWN: Final = 5


class RestoreMode(Enum):
    #: All uploaded records, and the groups no further than at the newest restore point.
    ALL_RECORDS = auto()
    #: All uploaded records, and the groups' latest offsets.
    LATEST_OFFSETS = auto()
    #: Records and groups as at the newest restore point.
    CONSISTENT = auto()


class StoredLog(NamedTuple):
    name: str
    #: The segments that stay in the store.
    manifest: RemoteManifest
    #: The segments after them in which a restore point lies, or its open transactions. They are downloaded.
    tail: tuple[RemoteSegment, ...] = ()
    #: A committed manifest of another history of the partition, or "".
    rival: str = ""


class BucketContents(NamedTuple):
    """`manifest` describes the stored topics and the schemas as a backup without files."""

    manifest: Manifest
    #: The partitions that have uploaded something.
    logs: dict[TopicIdPartition, StoredLog]
    #: The batches of `_schemas`, unless that topic is tiered itself.
    schemas: bytes
    #: The topics that are not tiered, and of which the point has no topic snapshot.
    omitted: set[str]
    mode: RestoreMode
    #: The newest one. None for a cluster that was too old to take any.
    point: Point | None
    #: The partitions that come from their topic snapshots.
    copies: dict[TopicIdPartition, PointLog]
    #: The groups that stand before their latest saved offsets.
    moved_back: set[str]
    #: A sentence for each loss that `find_losses` does not report.
    damage: list[str]


async def find_cluster(bucket: Bucket, wanted: str | None) -> str:
    """Return the directory of the one cluster whose name begins with `wanted`, and that has uploaded records."""
    listed = filter(names.is_cluster_directory, await bucket.children(""))
    clusters = [name for name in listed if {names.TOPICS, names.COPIES}.intersection(await bucket.children(name))]
    found = [name for name in clusters if name.startswith(wanted or "")]
    if len(found) == 1:
        return found[0]
    if not clusters:
        raise BackupError(
            f"{bucket.url} has no records of any cluster -> give the value of blumfeld.remote.storage.url"
        )
    lines = [f"  {name[:-1]}  {await _describe(bucket, name)}" for name in (found or clusters)[:_CLUSTERS_SHOWN]]
    reason = f"has {len(found)} clusters" if found else f"has no cluster {wanted}"
    raise BackupError("\n".join([f"{bucket.url} {reason} -> choose one with --cluster:", *lines]))


async def _describe(bucket: Bucket, cluster: str) -> str:
    """Describe a few partitions of a cluster, enough to tell it from a rehearsal of its restore."""
    try:
        metadata = await _read_metadata(bucket, cluster)
    except ObjectCorrupt as error:
        return str(error)
    if metadata is None:
        return "no metadata"
    tiered, point = _tiered_topics(metadata), await _read_point(bucket, cluster) or Point()
    segments: list[RemoteSegment] = []
    for topic in sorted(tiered)[:_TOPICS_SHOWN]:
        with suppress(ObjectMissing, ObjectCorrupt):
            found = await _read_log(bucket, cluster, TopicIdPartition(metadata.topic_ids[topic], 0))
            segments += await outer_segments(bucket, found.manifest, 1) if found else ()
    facts = [f"tiered topics: {some_of(tiered)}" if tiered else "no tiered topics"]
    if own_uploads_ms := [each.uploaded_ms for each in segments if each.directory.startswith(cluster)]:
        facts.append(f"still uploading at {utc_text(max(own_uploads_ms))}")
    if copied := _copied_topics(metadata, point):
        facts.append(f"topic snapshots of {utc_text(point.taken_ms)}: {some_of(copied)}")
    origins = sorted({each.directory.partition("/")[0] for each in segments} - {cluster[:-1]})
    if metadata.cluster_value(UNFINISHED_RESTORE):
        facts.append("an unfinished restore")
    elif origins:
        facts.append(f"restored from {', '.join(origins)}")
    elif metadata.next_producer_id >= PRODUCER_ID_MARGIN:
        facts.append("began as a restore or a mirror")
    return "; ".join(facts)


async def outer_segments(bucket: Bucket, manifest: RemoteManifest, count: int) -> list[RemoteSegment]:
    """Return up to `count` of the oldest segments, and as many of the newest."""

    def search(load: tree.Load) -> list[RemoteSegment]:
        entries, offset = manifest.entries, manifest.start_offset
        last = list(tree.expand(entries, offset, load, lambda page: page.next_offset == manifest.end_offset))[-count:]
        first = islice(tree.segments_from(entries, offset, load), count)
        return sorted({*first, *(each for each in last if isinstance(each, RemoteSegment))})

    return await Pages(bucket).resolve(search)


async def read_contents(
    bucket: Bucket, cluster: str, progress: Progress, mode: RestoreMode = RestoreMode.ALL_RECORDS
) -> BucketContents:
    # The point comes first, so that the metadata and the manifests of a running cluster are at least as new.
    point = await _read_point(bucket, cluster)
    if mode is RestoreMode.CONSISTENT and not (point and point.taken_ms):
        raise BackupError(
            f"the cluster {cluster[:-1]} has no restore point: it was lost before the first one, had a broker of "
            f"release 0.6.0, or the objects in {names.POINTS} are lost -> restore without --consistent"
        )
    metadata = await _read_metadata(bucket, cluster)
    if metadata is None:
        raise BackupError(f"{bucket.url} has no metadata of the cluster {cluster[:-1]}")
    partitions, tiered = dict(user_partitions(metadata)), _tiered_topics(metadata)
    cuts = {key: (point or Point()).logs.get(key_text(key), PointLog()) for key in partitions}
    kept = tiered | _copied_topics(metadata, point or Point())
    damage = await describe_conflict(bucket, cluster)
    if metadata.cluster_value(UNFINISHED_RESTORE):
        damage.append(f"the restore into {cluster[:-1]} had not finished: prefer the source of that restore")
    if metadata.cluster_value(COPIES_MARK) and not (point and point.taken_ms):
        damage.append(
            f"the topic snapshots need a restore point, but those in {cluster}{names.POINTS} are missing or corrupt"
        )
        point = Point()
    latest = await _read_groups(bucket, cluster, damage)
    ranges = dict.fromkeys(partitions, PartitionCopy())
    logs, copies = dict[TopicIdPartition, StoredLog](), dict[TopicIdPartition, PointLog]()

    async def read(key: TopicIdPartition) -> None:
        cut, topic = cuts[key], partitions[key].topic
        is_cut = mode is RestoreMode.CONSISTENT and topic != SCHEMAS
        log = await _read_log(bucket, cluster, key) if topic in tiered else None
        if log is not None and log.rival:
            damage.append(_describe_histories(f"{topic}/{key.partition}", log))
        if cut.is_copy and (log is None or is_cut or log.manifest.end_offset < cut.end_offset):
            copies[key], start_offset, end_offset = cut, cut.start_offset, cut.end_offset
        elif log is None:
            start_offset = end_offset = cut.start_offset
        else:
            if log.manifest.end_offset < cut.start_offset:
                log = log._replace(manifest=RemoteManifest(cut.start_offset, log.manifest.complete_ms))
            logs[key] = log = await _up_to(bucket, log, cut) if is_cut else log
            start_offset = log.manifest.start_offset
            end_offset = min(log.tail[-1].next_offset, cut.end_offset) if log.tail else log.manifest.end_offset
        ranges[key] = PartitionCopy(start_offset=start_offset, end_offset=end_offset)
        progress.advance(1, 0)

    keys = {key: name for key, name in partitions.items() if name.topic in kept}
    progress.begin("reading the manifests", len(keys))
    await work_through(keys, read)
    groups = newest = within_logs(latest, keys, ranges)
    if point is not None and mode is not RestoreMode.LATEST_OFFSETS:
        groups = within_logs(not_beyond(point.groups, latest, is_exact=mode is RestoreMode.CONSISTENT), keys, ranges)
    moved_back = behind(groups, newest)
    schemas = b""
    if SCHEMAS in metadata.topic_ids and SCHEMAS not in tiered:
        schemas = await _read_state(bucket, cluster + names.SCHEMAS, "the schemas", damage, is_required=True)
        end_offset = max((header.next_offset for _, header in iterate_batches(schemas)), default=0)
        ranges[TopicIdPartition(metadata.topic_ids[SCHEMAS], 0)] = PartitionCopy(end_offset=end_offset)
        kept.add(SCHEMAS)
    is_past_point = any(ranges[key].end_offset > cuts[key].end_offset for key in logs if keys[key].topic != SCHEMAS)
    manifest = Manifest(
        fingerprint=cluster[:-1],
        taken_ms=max([point.taken_ms if point else 0, *(each.manifest.complete_ms for each in logs.values())]),
        metadata=metadata,
        partitions=ranges,
        groups=groups,
        lacks_replays=REPLAY_LEDGER in metadata.topic_ids and (REPLAY_LEDGER not in kept or is_past_point),
        file_defaults=metadata.configs.get(FILE_DEFAULTS, {}),
    )
    omitted = metadata.topic_ids.keys() - kept - INTERNAL_TOPICS
    return BucketContents(only_topics(manifest, kept), logs, schemas, omitted, mode, point, copies, moved_back, damage)


def _describe_histories(partition: str, log: StoredLog) -> str:
    return (
        f"{partition} has two histories, because the cluster went back to snapshots or a copy of its disks used the "
        f"store: see {log.rival}. --allow-missing takes {log.name.rpartition('/')[2]}. To choose, delete the objects "
        f"*{names.COMMITTED_SUFFIX} of the unwanted history, which their times tell apart"
    )


async def _read_point(bucket: Bucket, cluster: str) -> Point | None:
    """Return the newest point that is intact."""
    listed = await list_points(bucket, cluster)
    for _, name in reversed(listed):
        if (point := await read_point(bucket, name)) is not None:
            return point
    return Point() if listed else None


async def _up_to(bucket: Bucket, log: StoredLog, cut: PointLog) -> StoredLog:
    """The index of a later segment calls a transaction committed that was open at the point.

    The log ends before the point if a page on the way there is lost.
    """
    below = tuple(each for each in log.manifest.entries if each.next_offset <= cut.stable_offset)
    manifest, tail = log.manifest._replace(entries=below, unmarked=()), list[RemoteSegment]()
    with suppress(ObjectMissing, ObjectCorrupt):
        manifest = await Pages(bucket).resolve(partial(tree.truncated, log.manifest, cut.stable_offset))
        async for each in walk(bucket, log.manifest.entries, manifest.end_offset):
            if max(each.base_offset, manifest.end_offset) >= cut.end_offset:
                break
            if isinstance(each, RemoteSegment):
                tail.append(each)
    return StoredLog(log.name, manifest, tuple(tail))


async def _read_metadata(bucket: Bucket, cluster: str) -> MetadataImage | None:
    body = await bucket.read_latest(cluster + names.METADATA)
    return None if body is None else image_of(codec(MetadataSnapshot).decode(body))


def _tiered_topics(metadata: MetadataImage) -> set[str]:
    configs = {name: metadata.topic_config(name) for name in metadata.topic_ids if name not in INTERNAL_TOPICS}
    return {name for name, each in configs.items() if is_set(each, ENABLE) and not is_compacted(each)}


def _copied_topics(metadata: MetadataImage, point: Point) -> set[str]:
    return {name.topic for key, name in user_partitions(metadata) if point.logs.get(key_text(key), PointLog()).is_copy}


async def _read_log(bucket: Bucket, cluster: str, key: TopicIdPartition) -> StoredLog | None:
    """Return the newest manifest that is known to be committed, or else the newest. Any has only stable records."""
    directory = names.partition_directory(cluster, key) + names.MANIFESTS
    for attempt in range(1, _ATTEMPTS + 1):
        listed = await bucket.children(directory)
        committed = [name for name in listed if name.endswith(names.COMMITTED_SUFFIX)]
        if not (found := committed or [name for name in listed if name.endswith(names.MANIFEST_SUFFIX)]):
            break
        name = directory + found[-1].rpartition(".")[0]
        try:
            manifest = await bucket.read_manifest(name)
            rival = await other_history(bucket, directory, committed, manifest)
            return StoredLog(name, manifest, rival=rival and directory + rival)
        except ObjectCorrupt:
            break
        except ObjectMissing:
            if attempt == _ATTEMPTS:
                raise
    return None


async def _read_state(
    bucket: Bucket, directory: str, what: str, damage: list[str], *, is_required: bool = False
) -> bytes:
    try:
        content = await bucket.read_latest(directory)
    except ObjectCorrupt as error:
        damage.append(f"{what} are lost, because {error}")
        return b""
    if content is None and is_required:
        damage.append(f"{what} are lost or were never saved: {directory} has no object")
    return content or b""


async def _read_groups(bucket: Bucket, cluster: str, damage: list[str]) -> dict[str, SavedGroup]:
    groups: dict[str, SavedGroup] = {}

    async def read(directory: str) -> None:
        body = await _read_state(bucket, cluster + names.GROUPS + directory, "some groups' latest offsets", damage)
        groups.update(parse_groups(body or b"{}"))

    await work_through(await bucket.children(cluster + names.GROUPS), read)
    return groups
