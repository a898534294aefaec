"""The broker's settings for consumer groups (KIP-848)."""

from typing import NamedTuple

from broker.coordinator.groups.settings import GroupSetting, bounded_setting, unbounded_setting
from cluster.config.properties import BrokerProperties


class ConsumerConfig(NamedTuple):
    session_timeout_ms: GroupSetting = GroupSetting("consumer.session.timeout.ms", 45_000, 45_000, 60_000)
    heartbeat_interval_ms: GroupSetting = GroupSetting("consumer.heartbeat.interval.ms", 5000, 5000, 15_000)
    #: The minimum time between two assignments. See `member_epochs.assignment_delay_ms`.
    assignment_interval_ms: GroupSetting = GroupSetting("consumer.assignment.interval.ms", 1000)
    #: The maximum number of members in a group.
    size_max: int = 2**31 - 1
    #: Names in `assignors.ASSIGNORS`. The first is the default.
    assignors: tuple[str, ...] = ("uniform", "range")
    #: Whether a group with members may change its type: "disabled", "upgrade", "downgrade" or "bidirectional".
    migration_policy: str = "bidirectional"


def consumer_config(properties: BrokerProperties) -> ConsumerConfig:
    return ConsumerConfig(
        session_timeout_ms=bounded_setting(properties, "consumer.session.timeout.ms"),
        heartbeat_interval_ms=bounded_setting(properties, "consumer.heartbeat.interval.ms"),
        assignment_interval_ms=unbounded_setting(properties, "consumer.assignment.interval.ms"),
        size_max=properties.integer("group.consumer.max.size"),
        assignors=properties.list("group.consumer.assignors"),
        migration_policy=properties.string("group.consumer.migration.policy") or "",
    )
