"""Chooses the directory of a container's data, and names the volumes and the data that are left out. No I/O."""

import posixpath
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from broker.log.checkpoints import MetaProperties, parse_meta_properties
from broker.log.names import META_PROPERTIES
from cli.container.inputs import DIRECTORY, Inputs, is_within
from cluster.config import zookeeper
from cluster.config.container import DEFAULT_SETTINGS
from cluster.config.keys import BROKER_KEYS
from cluster.config.values import ConfigError
from node.runtime.broker_directories import NEW_DISK_FILE

_OWN: Final = DEFAULT_SETTINGS["log.dir"]
#: Each table maps mount points to the data directories there, in order of precedence. Earlier releases knew only the
#: entries up to this image's own directory, so the order keeps their data in use.
_DECLARED: Final = {
    "/var/lib/kafka/data": "/var/lib/kafka/data",
    "/var/lib/kafka": "/var/lib/kafka/data",
    "/bitnami/kafka/data": "/bitnami/kafka/data",
    "/bitnami/kafka": "/bitnami/kafka/data",
    "/bitnami": "/bitnami/kafka/data",
}
_DEFAULTS: Final = {each: each for each in (_OWN, "/tmp/kafka-logs", "/tmp/kraft-combined-logs")}
_WURSTMEISTER: Final = {"/kafka": "/kafka/blumfeld"}
ZOOKEEPER_VOLUMES: Final = {**{each: f"{each}/blumfeld" for each in zookeeper.VOLUMES}, _OWN: _OWN}
ALL_VOLUMES: Final = (*(_DECLARED | _DEFAULTS | _WURSTMEISTER).items(), *ZOOKEEPER_VOLUMES.items())
#: No mount in these directories is meant for data.
_SYSTEM_DIRECTORIES: Final = ("/proc", "/sys", "/dev", "/etc", "/run", "/var/run", "/usr", "/mnt/shared/config")


def node_volumes(inputs: Inputs, settings: Mapping[str, str]) -> Mapping[str, str]:
    if zookeeper.server_addresses(settings):
        return _DECLARED | _WURSTMEISTER | _DEFAULTS
    # That image has no roles. A container with roles may have something else at its path.
    is_wurstmeister = not settings.get("process.roles") or has_data(inputs, _WURSTMEISTER["/kafka"])
    return _DECLARED | _DEFAULTS | (_WURSTMEISTER if is_wurstmeister else {})


def given_directories(settings: Mapping[str, str]) -> list[str]:
    listed = [each for each in map(str.strip, settings.get("log.dirs", "").split(",")) if each]
    return listed or list(filter(None, [settings.get("log.dir", "").strip()]))


def choose_directory(inputs: Inputs, volumes: Mapping[str, str]) -> str:
    """Return the directory that has data, or else one on a lasting volume, or else one on any mount.

    Raises ConfigError if that choice would hide the data on a volume.
    """
    mounted = [directory for point, directory in volumes.items() if point in inputs.mounts or point == _OWN]
    writable = [volumes[point] for point in volumes if point in inputs.mounts and inputs.mounts[point].is_writable]
    with_data = [each for each in mounted if has_data(inputs, each)]
    if (lasting := [each for each in with_data if not inputs.is_ephemeral(each)]) and lasting[0] != with_data[0]:
        # One start without the volume leaves such data, and so does a release that did not use the volume.
        raise ConfigError(
            f"both {lasting[0]} and {with_data[0]} have data: set KAFKA_LOG_DIRS={lasting[0]} to use the data on the "
            f"volume, or KAFKA_LOG_DIRS={with_data[0]} to use what this container has written without that volume"
        )
    return (with_data or [each for each in writable if not inputs.is_ephemeral(each)] or mounted)[0]


def has_data(inputs: Inputs, directory: str) -> bool:
    meta = inputs.file(f"{directory}/{META_PROPERTIES}")
    has_metadata = inputs.file(f"{directory}/__cluster_metadata") == DIRECTORY
    return has_metadata or (isinstance(meta, bytes) and not _is_kafkas(inputs, directory))


def data_elsewhere(inputs: Inputs, used: Sequence[str]) -> list[str]:
    own = list(map(inputs.real_path, used))
    # A mount inside a used directory belongs to a further broker.
    points = [each for each in inputs.mounts if not any(is_within(each, it) for it in (*own, *_SYSTEM_DIRECTORIES))]
    known = dict.fromkeys((*(directory for _, directory in ALL_VOLUMES), *points))
    return [each for each in known if each not in own and has_data(inputs, each)]


def owner_of(inputs: Inputs, directory: str) -> MetaProperties | None:
    content = inputs.file(f"{directory}/{META_PROPERTIES}")
    try:
        return parse_meta_properties(content) if isinstance(content, bytes) else None
    except ValueError:
        return None


def check_hides_no_data(inputs: Inputs, settings: Mapping[str, str]) -> None:
    """Raise ConfigError if the node would start empty beside its data.

    The cluster could elect the empty replicas, and would truncate the old logs if the node later returned to them.
    """
    used = given_directories(settings)
    if any(has_data(inputs, each) or inputs.file(f"{each}/{NEW_DISK_FILE}") is not None for each in used):
        return
    points = [each for each in inputs.mounts if each != "/" and not _is_system(each)]
    # An earlier KAFKA_LOG_DIRS may have named a subdirectory of a volume, or a directory next to the present one.
    parents = dict.fromkeys((*points, *(each for _, each in ALL_VOLUMES), posixpath.dirname(inputs.real_path(used[0]))))
    below = [each for parent in parents if parent != "/" for each in inputs.subdirectories(parent)]
    for other in (*data_elsewhere(inputs, used), *below):
        if has_data(inputs, other) and _is_own(inputs, other, settings):
            raise ConfigError(
                f"{other} has this node's data, but the node would start empty in {used[0]}. To keep the data, set "
                f"KAFKA_LOG_DIRS={other} or move the files of {other}, also hidden ones, to {used[0]} while the node "
                "is stopped. To start empty, as when that data is another cluster's, create the file "
                f"{used[0]}/{NEW_DISK_FILE}"
            )


def _is_own(inputs: Inputs, directory: str, settings: Mapping[str, str]) -> bool:
    """Several nodes may share a volume. But no other node has this container's own, whatever its ids were."""
    if directory == _OWN and inputs.is_ephemeral(directory):
        return True
    owner, node_id = owner_of(inputs, directory), settings.get("node.id") or settings.get("broker.id")
    return (
        owner is not None
        and str(owner.node_id) == str(node_id or BROKER_KEYS["node.id"].default).strip()
        and settings.get("blumfeld.cluster.id", "").strip() in ("", owner.cluster_id)
    )


def unused_storage(
    inputs: Inputs, used: Sequence[str], volumes: Mapping[str, str], given: Mapping[str, str]
) -> Iterator[str]:
    """Yield warnings. `given` are the user's settings."""
    others = data_elsewhere(inputs, used)
    for other in others:
        yield (
            f"the data in {other} is not used, as this node uses {used[0]}. Copy that data before you let a node use "
            "it: a broker truncates the records that its leaders lack"
        )
    is_ephemeral, is_loss_named = inputs.is_ephemeral(used[0]), False
    # Such as the directory of an object store, or a key store.
    named = [path for each in given.values() if (path := each.removeprefix("file://")).startswith("/")]
    for point, mount in inputs.mounts.items():
        is_taken = any(is_within(inputs.real_path(each), point) for each in (*used, *others))
        has_other_use = point not in volumes and any(is_within(each, point) for each in named)
        if is_taken or has_other_use or not mount.is_lasting or _is_system(point):
            continue
        text, target = f"the volume at {point} is not used for data, which is in {used[0]}", volumes.get(point, point)
        if is_ephemeral and (mount.is_writable or point in volumes) and inputs.file(point) == DIRECTORY:
            steps = [f"set KAFKA_LOG_DIRS={target}"] if given_directories(given) or point not in volumes else []
            # By the time that somebody reads this, the node has written data.
            move = f"stop the container and move the files of {used[0]}, also hidden ones, to {target}"
            cure = ("" if mount.is_writable else "make the mount writable; then ") + "; then ".join((move, *steps))
            is_loss_named = True
            yield f"{text} and ends with this container. To keep the data on that volume, {cure}"
        elif point in volumes and point != _OWN:
            yield text
    if is_loss_named:
        return
    for directory in used:
        if inputs.mount_point(directory) == "/":
            yield (
                f"{directory} is on no mount, so this node loses its data whenever its container is recreated, as "
                "after an edit of a variable. To keep the data, copy it with `docker cp` into a volume for that path"
            )


def _is_system(point: str) -> bool:
    return any(is_within(point, each) for each in _SYSTEM_DIRECTORIES)


def check_not_kafkas(inputs: Inputs, directory: str) -> None:
    """Raise ConfigError, before anything is written there, if the directory has the data of Apache Kafka."""
    if _is_kafkas(inputs, directory):
        raise ConfigError(
            f"{directory} has the data of Apache Kafka, which is left unchanged: give this node an empty volume. "
            "`blumfeld mirror` copies the records of a running Kafka"
        )


def _is_kafkas(inputs: Inputs, directory: str) -> bool:
    meta = inputs.file(f"{directory}/{META_PROPERTIES}")
    if not isinstance(meta, bytes) or b"blumfeld" in meta:
        return False
    # Brokers with ZooKeeper write version 0.
    return b"version=0" in meta.split() or inputs.file(f"{directory}/__cluster_metadata-0") == DIRECTORY
