"""The settings that govern the delivery of records to a share group. No I/O."""

from typing import NamedTuple

from broker.coordinator.groups.settings import bounded_setting, group_override
from cluster.config.properties import BrokerProperties
from cluster.config.resource_keys import GROUP_KEYS
from cluster.metadata.image import MetadataImage


class DeliverySettings(NamedTuple):
    """The effective values of one group's keys."""

    lock_duration_ms: int = 30_000
    delivery_count_limit: int = 5
    #: How many offsets from the start offset on may be in flight.
    record_locks_max: int = 2000
    may_renew: bool = True
    read_committed: bool = False
    offset_reset: str = "latest"
    #: Empty if the group has no dead-letter topic.
    dead_letter_topic: str = ""
    copies_dead_letters: bool = False


class DeliveryDefaults:
    """The broker's defaults and bounds, from which each group's settings follow."""

    def __init__(self, properties: BrokerProperties) -> None:
        self.lock_duration_ms = bounded_setting(properties, "share.record.lock.duration.ms")
        self._delivery_count_limit = bounded_setting(properties, "share.delivery.count.limit")
        self._record_locks_max = bounded_setting(properties, "share.partition.max.record.locks")

    def for_group(self, image: MetadataImage, group_id: str) -> DeliverySettings:
        def value(name: str) -> object:
            key = GROUP_KEYS[name]
            return key.parse(group_override(image, group_id, name) or key.default or "")

        return DeliverySettings(
            lock_duration_ms=self.lock_duration_ms.of(image, group_id),
            delivery_count_limit=self._delivery_count_limit.of(image, group_id),
            record_locks_max=self._record_locks_max.of(image, group_id),
            may_renew=bool(value("share.renew.acknowledge.enable")),
            read_committed=value("share.isolation.level") == "read_committed",
            offset_reset=str(value("share.auto.offset.reset")),
            dead_letter_topic=str(value("errors.deadletterqueue.topic.name")),
            copies_dead_letters=bool(value("errors.deadletterqueue.copy.record.enable")),
        )
