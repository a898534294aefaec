"""Names where the cluster is not what this broker's file and disk suggest: overridden keys and lost disks. No I/O."""

from collections.abc import Iterator
from typing import Final

from cluster.config.keys import BROKER_KEYS, CLUSTER_DEFAULTS, COARSER_UNIT_KEYS, FILE_DEFAULTS, TOPIC_KEYS
from cluster.config.properties import BrokerProperties
from cluster.config.values import ConfigError, ConfigType
from cluster.metadata.image import MetadataImage
from cluster.metadata.lost_disks import awaited_disks, has_lost_its_logs
from cluster.metadata.records import ResourceType

_MIN_INSYNC_REPLICAS: Final = "min.insync.replicas"
_TOPIC_KEYS_BY_BROKER_KEY: Final = {key.broker_key: key for key in TOPIC_KEYS.values()}


class SetupNotices:
    """Each notice is a text and its cure. The partitions are scanned at most once for each image."""

    def __init__(self, broker_id: int, file: BrokerProperties) -> None:
        self._broker_id = broker_id
        self._file = file
        self._scanned_offset = -1
        self._waits: list[tuple[str, str]] = []

    def for_log(self, image: MetadataImage) -> list[str]:
        own = image.brokers.get(self._broker_id)
        if own is None or own.fenced:
            return []
        notices = [each for name in image.broker_config(self._broker_id) for each in self._override(image, name)]
        if own.is_loss_final and own.directory_epoch == own.broker_epoch:
            text = (
                f"broker {self._broker_id} has lost its log directory, which was on no volume: the records and group "
                "offsets that no other broker has are lost, and their partitions continue without them"
            )
            notices.append((text, "mount a volume to keep the data"))
        return [" -> ".join(each) for each in (*notices, *self._waits_for_disks(image))]

    def for_status(self, image: MetadataImage) -> list[tuple[str, str]]:
        """An override is an operator's normal tool, so the status has only the one that weakens writes."""
        text = image.cluster_value(_MIN_INSYNC_REPLICAS)
        is_weaker = text.isdecimal() and int(text) < self._file.integer(_MIN_INSYNC_REPLICAS)
        return [*(self._override(image, _MIN_INSYNC_REPLICAS) if is_weaker else ()), *self._waits_for_disks(image)]

    def _override(self, image: MetadataImage, name: str) -> Iterator[tuple[str, str]]:
        file, key, dynamic = self._file, BROKER_KEYS.get(name), image.broker_config(self._broker_id)[name]
        is_explicit = not file.explicit.keys().isdisjoint((name, *COARSER_UNIT_KEYS.get(name, ())))
        is_passed = name in file.list(CLUSTER_DEFAULTS)
        is_from_files = name in image.cluster_value(FILE_DEFAULTS).split(",")
        if key is None or key.type is ConfigType.PASSWORD or not (is_explicit or (is_passed and not is_from_files)):
            return
        own = file.topic_default(_TOPIC_KEYS_BY_BROKER_KEY[name]) if name in COARSER_UNIT_KEYS else file.text(name)
        try:
            if key.parse(dynamic) == key.parse(own or ""):
                return
        except ConfigError:
            # A release that did not know the key has accepted any value.
            return
        source, cure = "a dynamic config", f"blumfeld cluster config --unset {name}"
        if name in image.configs.get((ResourceType.BROKER, str(self._broker_id)), {}):
            cure += f" --broker {self._broker_id}"
        elif is_from_files:
            source, cure = "another node's file", f"blumfeld cluster config --set {name}={own}"
        elif name == _MIN_INSYNC_REPLICAS and not is_passed:
            cure = f"blumfeld cluster config --set {name}={own}"
        given = "has" if is_explicit else "leaves the default"
        yield (
            f"the file of broker {self._broker_id} {given} {name}={own}, but the cluster uses {dynamic} from {source}",
            f"to use {own}, run: {cure}",
        )

    def _waits_for_disks(self, image: MetadataImage) -> list[tuple[str, str]]:
        own = image.brokers.get(self._broker_id)
        if own is None or not own.directory_epoch:
            return []
        if image.offset != self._scanned_offset:
            self._scanned_offset, self._waits = image.offset, list(_find_waits(image))
        return self._waits


def _find_waits(image: MetadataImage) -> Iterator[tuple[str, str]]:
    names, brokers = [], set()
    for topic, number, partition in image.partitions():
        if has_lost_its_logs(image, partition) and (awaited := awaited_disks(image, partition)):
            names.append(f"{topic.name}/{number}")
            brokers.update(awaited)
    if names:
        ids = list(map(str, sorted(brokers)))
        subject = f"{names[0]} has" if len(names) == 1 else f"{len(names)} partitions, such as {names[-1]}, have"
        yield (
            f"{subject} no leader, because broker {' and '.join(ids)} came back with another disk, and the former "
            "disk may only be unmounted",
            "if that disk still exists, restart the broker with it. Then, or to accept the loss of its records, run: "
            f"blumfeld cluster give-up {' '.join(ids)}",
        )
