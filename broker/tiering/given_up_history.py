"""Removes from the store what a restore would take from another history. The usual collections remove the rest."""

from collections.abc import Awaitable, Callable

from broker.log.deletion.objects import HistoryGivenUp, delete_objects, sweep
from cluster.bucket import names, points
from cluster.bucket.bucket import Bucket
from cluster.ids import TopicIdPartition
from cluster.metadata.image import MetadataImage
from cluster.metadata.remote_log import RemoteLog
from cluster.metadata.topic_names import CONSUMER_OFFSETS, SCHEMAS
from cluster.seams import Rng


async def remove_other_history(
    bucket: Bucket, cluster: str, current_image: Callable[[], Awaitable[MetadataImage]], rng: Rng
) -> None:
    """Raises StoreError. The listings come first, so the metadata knows all that this cluster has written of them."""
    documents = [name async for listed in bucket.walk(cluster + names.STATE) for name in listed]
    manifests = {
        partition: await bucket.children(partition + names.MANIFESTS)
        for topic in await _directories(bucket, cluster + names.TOPICS)
        for partition in await _directories(bucket, topic)
    }
    image = await current_image()
    remotes = {
        names.partition_directory(cluster, TopicIdPartition(topic.topic_id, number)): each.remote
        for topic, number, each in image.partitions()
    }
    for partition, listed in manifests.items():
        if partition in remotes:
            others = _other_manifests(partition + names.MANIFESTS, listed, remotes[partition])
            await delete_objects(bucket, others, HistoryGivenUp(partition))
        else:
            await sweep(bucket, HistoryGivenUp(partition))
    ahead = [name for name in documents if _is_ahead(name.removeprefix(cluster), image)]
    await delete_objects(bucket, ahead, HistoryGivenUp(cluster + names.STATE))
    # An empty point hides the others until this cluster has taken its next, which then continues none of them.
    if number := names.highest_number(await bucket.children(cluster + names.POINTS)):
        await bucket.write(names.point_name(cluster, number + 1, rng.uuid()), points.render_point(points.Point()))


async def _directories(bucket: Bucket, parent: str) -> list[str]:
    return [parent + name for name in await bucket.children(parent) if name.endswith("/")]


def _other_manifests(directory: str, listed: list[str], remote: RemoteLog | None) -> list[str]:
    """Keep the present manifest, the first copies of earlier ones for their readers, and one that awaits its commit."""
    sequence, own = (0, "") if remote is None else (remote.sequence, remote.uploaded.manifest)
    committed = {name.removesuffix(names.COMMITTED_SUFFIX) for name in listed if name.endswith(names.COMMITTED_SUFFIX)}

    def is_kept(name: str) -> bool:
        stem, number = name.rpartition(".")[0], names.number_of(name)
        if number is None or directory + stem == own:
            return True
        is_pending = number == sequence + 1 and stem not in committed
        return name.endswith(names.MANIFEST_SUFFIX) and (number < sequence or is_pending)

    return [directory + name for name in listed if not is_kept(name)]


def _is_ahead(name: str, image: MetadataImage) -> bool:
    """Return whether a document could hide the one that this cluster writes next."""
    directory, _, last = name.rpartition("/")
    if (version := names.number_of(last)) is None:
        return False
    if name.startswith(names.METADATA):
        return version > image.offset
    if name.startswith(names.SCHEMAS):
        return version >= names.schemas_version(_leader_epoch(image, SCHEMAS, 0), 0)
    partition = directory.removeprefix(names.GROUPS)
    return partition.isdecimal() and version > _leader_epoch(image, CONSUMER_OFFSETS, int(partition))


def _leader_epoch(image: MetadataImage, name: str, number: int) -> int:
    topic = image.topic(name)
    return topic.partitions[number].leader_epoch if topic is not None and number < len(topic.partitions) else -1
