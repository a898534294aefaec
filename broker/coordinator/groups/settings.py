"""Broker settings that a group may override with a dynamic config. No I/O."""

from typing import NamedTuple

from cluster.config.properties import BrokerProperties
from cluster.metadata.image import MetadataImage
from cluster.metadata.records import ResourceType


def group_override(image: MetadataImage, group_id: str, name: str) -> str | None:
    """Return the group's own value of a key, or None. It was validated when it was set."""
    configs = image.configs.get((ResourceType.GROUP, group_id))
    return None if configs is None else configs.get(name)


class GroupSetting(NamedTuple):
    """A number with the broker's default, and the broker's bounds for the values of groups."""

    #: The group's key, such as "consumer.session.timeout.ms".
    name: str
    default: int
    minimum: int = 0
    maximum: int = 2**31 - 1

    def of(self, image: MetadataImage, group_id: str) -> int:
        """Return the value for a group. An override is clamped, as the bounds may have changed since it was set."""
        override = group_override(image, group_id, self.name)
        return self.default if override is None else min(max(int(override), self.minimum), self.maximum)


def bounded_setting(properties: BrokerProperties, name: str) -> GroupSetting:
    """Read the setting `TYPE.X` from the broker keys `group.TYPE.X`, `group.TYPE.min.X` and `group.TYPE.max.X`."""
    group_type, _, rest = name.partition(".")
    return GroupSetting(
        name,
        properties.integer(f"group.{name}"),
        properties.integer(f"group.{group_type}.min.{rest}"),
        properties.integer(f"group.{group_type}.max.{rest}"),
    )


def unbounded_setting(properties: BrokerProperties, name: str) -> GroupSetting:
    return GroupSetting(name, properties.integer(f"group.{name}"))
