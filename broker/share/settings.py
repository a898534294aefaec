"""The settings that govern the delivery of records to a share group. No I/O."""

from typing import Final, NamedTuple

from broker.coordinator.groups.defaults import GroupDefaults
from broker.coordinator.groups.settings import bounded_setting, group_override
from cluster.config.properties import BrokerProperties
from cluster.config.resource_keys import GROUP_KEYS
from cluster.config.share_defaults import DEAD_LETTER_COPY, DEAD_LETTER_TOPIC
from cluster.metadata.image import MetadataImage

_DOUBLINGS_MAX: Final = 31


class DeliverySettings(NamedTuple):
    """The effective values of one group's keys."""

    lock_duration_ms: int = 30_000
    delivery_count_limit: int = 5
    #: How many offsets from the start offset on may be in flight.
    record_locks_max: int = 2000
    may_renew: bool = True
    read_committed: bool = False
    offset_reset: str = "latest"
    #: Empty if the group drops the records that it gives up.
    dead_letter_topic: str = ""
    copies_dead_letters: bool = False
    #: An exception can quote its record, so with ACLs it needs a copy, or a dead-letter topic that the user has chosen.
    hides_reasons: bool = False
    #: The delay after a record's first delivery has failed, or 0 for none. It doubles up to the maximum.
    retry_delay_ms: int = 0
    retry_delay_ms_max: int = 60_000

    def delay_after_ms(self, delivery_count: int) -> int:
        """Return how long a record waits after that delivery has failed."""
        doubled_ms = self.retry_delay_ms << min(max(delivery_count - 1, 0), _DOUBLINGS_MAX)
        return min(doubled_ms, max(self.retry_delay_ms_max, self.retry_delay_ms))


class DeliveryDefaults:
    """The broker's defaults and bounds, from which each group's settings follow."""

    def __init__(self, properties: BrokerProperties) -> None:
        self._properties = properties
        self._group_defaults = GroupDefaults(properties)
        self.lock_duration_ms = bounded_setting(properties, "share.record.lock.duration.ms")
        self.delivery_count_limit = bounded_setting(properties, "share.delivery.count.limit")
        self._record_locks_max = bounded_setting(properties, "share.partition.max.record.locks")

    def at_risk_count(self, image: MetadataImage, group_id: str) -> int:
        """Return the delivery count of a record's last attempt but one. A first delivery is never at risk."""
        return max(self.delivery_count_limit.of(image, group_id) - 1, 2)

    def for_group(self, image: MetadataImage, group_id: str) -> DeliverySettings:
        def value(name: str) -> object:
            text = group_override(image, group_id, name)
            if text is None:
                text = self._group_defaults.text(image, group_id, name) or ""
            return GROUP_KEYS[name].parse(text)

        copies = bool(value(DEAD_LETTER_COPY))
        is_chosen = copies or group_override(image, group_id, DEAD_LETTER_TOPIC) is not None
        return DeliverySettings(
            lock_duration_ms=self.lock_duration_ms.of(image, group_id),
            delivery_count_limit=self.delivery_count_limit.of(image, group_id),
            record_locks_max=self._record_locks_max.of(image, group_id),
            may_renew=bool(value("share.renew.acknowledge.enable")),
            read_committed=value("share.isolation.level") == "read_committed",
            offset_reset=str(value("share.auto.offset.reset")),
            dead_letter_topic=str(value(DEAD_LETTER_TOPIC)),
            copies_dead_letters=copies,
            hides_reasons=not is_chosen and bool(self._properties.string("authorizer.class.name")),
            retry_delay_ms=int(str(value("blumfeld.share.retry.delay.ms"))),
            retry_delay_ms_max=int(str(value("blumfeld.share.retry.delay.max.ms"))),
        )
