"""Reads what a cluster has left in its object store, without any of its records. Raises StoreError and BackupError."""

from typing import Final, NamedTuple

from client.backup.manifest import (
    BackupError,
    GroupOffsets,
    Manifest,
    PartitionCopy,
    only_topics,
    user_partitions,
    utc_text,
)
from client.backup.progress import Progress, work_through
from client.offsets import OffsetAndMetadata
from cluster.bucket import names
from cluster.bucket.bucket import Bucket
from cluster.bucket.manifest import RemoteManifest, RemoteSegment
from cluster.bucket.state import SavedGroup, parse_groups
from cluster.ids import TopicIdPartition, TopicPartition
from cluster.metadata.image import MetadataImage
from cluster.metadata.remote_log import ENABLE, is_compacted, is_set
from cluster.metadata.serde import codec
from cluster.metadata.snapshot import MetadataSnapshot, image_of
from cluster.records.batch import iterate_batches
from cluster.seams import ObjectMissing
from cluster.topic_names import INTERNAL_TOPICS, SCHEMAS

#: How often a manifest is looked up again, because a living cluster has replaced it.
_ATTEMPTS: Final = 3
_CLUSTERS_SHOWN: Final = 10
_TOPICS_SHOWN: Final = 5


class StoredLog(NamedTuple):
    name: str
    manifest: RemoteManifest


class BucketContents(NamedTuple):
    """`manifest` describes the tiered topics and the schemas as a backup without files."""

    manifest: Manifest
    #: The partitions that have uploaded something.
    logs: dict[TopicIdPartition, StoredLog]
    #: The batches of `_schemas`, unless that topic is tiered itself.
    schemas: bytes
    #: The topics that are not tiered, of which the store has nothing.
    omitted: set[str]


async def find_cluster(bucket: Bucket, wanted: str | None) -> str:
    """Return the directory of the one cluster whose name begins with `wanted`, and that has uploaded records."""
    listed = filter(names.is_cluster_directory, await bucket.children(""))
    clusters = [name for name in listed if names.TOPICS in await bucket.children(name)]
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
    metadata = await _read_metadata(bucket, cluster)
    if metadata is None or not (topics := sorted(_tiered_topics(metadata))):
        return "no tiered topics"
    shown = topics[:_TOPICS_SHOWN]
    segments: list[RemoteSegment] = []
    for topic in shown:
        found = await _read_log(bucket, cluster, TopicIdPartition(metadata.topic_ids[topic], 0))
        segments += found.manifest.segments if found else ()
    facts = [f"tiered topics: {', '.join(shown)}{' and more' * (topics != shown)}"]
    if own_uploads_ms := [each.uploaded_ms for each in segments if each.directory.startswith(cluster)]:
        facts.append(f"still uploading at {utc_text(max(own_uploads_ms))}")
    if origins := sorted({each.directory.partition("/")[0] for each in segments} - {cluster[:-1]}):
        facts.append(f"restored from {', '.join(origins)}")
    return "; ".join(facts)


async def read_contents(bucket: Bucket, cluster: str, progress: Progress) -> BucketContents:
    metadata = await _read_metadata(bucket, cluster)
    if metadata is None:
        raise BackupError(f"{bucket.url} has no metadata of the cluster {cluster[:-1]}")
    tiered = _tiered_topics(metadata)
    keys = {key: name for key, name in user_partitions(metadata) if name.topic in tiered}
    groups = await _read_groups(bucket, cluster)
    logs: dict[TopicIdPartition, StoredLog] = {}
    progress.begin("reading the manifests", len(keys))

    async def read(key: TopicIdPartition) -> None:
        if (found := await _read_log(bucket, cluster, key)) is not None:
            logs[key] = found
        progress.advance(1, 0)

    await work_through(keys, read)
    copies = {key: PartitionCopy() for key, _ in user_partitions(metadata)}
    for key, (_, each) in logs.items():
        copies[key] = PartitionCopy(start_offset=each.start_offset, end_offset=each.end_offset)
    schemas, kept = b"", set(tiered)
    if SCHEMAS in metadata.topic_ids and SCHEMAS not in tiered:
        schemas = await bucket.read_latest(cluster + names.SCHEMAS) or b""
        end_offset = max((header.next_offset for _, header in iterate_batches(schemas)), default=0)
        copies[TopicIdPartition(metadata.topic_ids[SCHEMAS], 0)] = PartitionCopy(end_offset=end_offset)
        kept.add(SCHEMAS)
    manifest = Manifest(
        fingerprint=cluster[:-1],
        taken_ms=max((each.manifest.complete_ms for each in logs.values()), default=0),
        metadata=metadata,
        partitions=copies,
        groups=_cut_to_ends(groups, keys, copies),
    )
    omitted = metadata.topic_ids.keys() - kept - INTERNAL_TOPICS
    return BucketContents(only_topics(manifest, kept), logs, schemas, omitted)


async def _read_metadata(bucket: Bucket, cluster: str) -> MetadataImage | None:
    body = await bucket.read_latest(cluster + names.METADATA)
    return None if body is None else image_of(codec(MetadataSnapshot).decode(body))


def _tiered_topics(metadata: MetadataImage) -> set[str]:
    configs = {name: metadata.topic_config(name) for name in metadata.topic_ids if name not in INTERNAL_TOPICS}
    return {name for name, each in configs.items() if is_set(each, ENABLE) and not is_compacted(each)}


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
            return StoredLog(name, await bucket.read_manifest(name))
        except ObjectMissing:
            if attempt == _ATTEMPTS:
                raise
    return None


async def _read_groups(bucket: Bucket, cluster: str) -> dict[str, SavedGroup]:
    groups: dict[str, SavedGroup] = {}

    async def read(directory: str) -> None:
        groups.update(parse_groups(await bucket.read_latest(cluster + names.GROUPS + directory) or b"{}"))

    await work_through(await bucket.children(cluster + names.GROUPS), read)
    return groups


def _cut_to_ends(
    groups: dict[str, SavedGroup],
    partitions: dict[TopicIdPartition, TopicPartition],
    copies: dict[TopicIdPartition, PartitionCopy],
) -> dict[str, GroupOffsets]:
    """A group beyond the end of what was uploaded would skip the new records."""
    by_id = {(key.topic_id.hex(), key.partition): (name, copies[key].end_offset) for key, name in partitions.items()}
    return {
        group_id: GroupOffsets(
            is_share=group.is_share,
            offsets={
                found[0]: OffsetAndMetadata(min(each.offset, found[1]), each.metadata)
                for each in group.offsets
                if (found := by_id.get((each.topic_id, each.partition))) is not None
            },
        )
        for group_id, group in groups.items()
    }
