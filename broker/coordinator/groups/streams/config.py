"""The broker's settings for Streams groups."""

from typing import NamedTuple

from broker.coordinator.groups.settings import GroupSetting, bounded_setting, unbounded_setting
from cluster.config.properties import BrokerProperties


class StreamsConfig(NamedTuple):
    session_timeout_ms: GroupSetting = GroupSetting("streams.session.timeout.ms", 45_000, 45_000, 60_000)
    heartbeat_interval_ms: GroupSetting = GroupSetting("streams.heartbeat.interval.ms", 5000, 5000, 15_000)
    #: The minimum time between two assignments of a large group.
    assignment_interval_ms: GroupSetting = GroupSetting("streams.assignment.interval.ms", 1000)
    #: How long the first assignment of an empty group waits for more members.
    initial_rebalance_delay_ms: GroupSetting = GroupSetting("streams.initial.rebalance.delay.ms", 3000)
    standby_replicas: GroupSetting = GroupSetting("streams.num.standby.replicas", 0, 0, 2)
    #: The maximum number of members in a group.
    size_max: int = 2**31 - 1


def streams_config(properties: BrokerProperties) -> StreamsConfig:
    standby_replicas = unbounded_setting(properties, "streams.num.standby.replicas")
    return StreamsConfig(
        session_timeout_ms=bounded_setting(properties, "streams.session.timeout.ms"),
        heartbeat_interval_ms=bounded_setting(properties, "streams.heartbeat.interval.ms"),
        assignment_interval_ms=unbounded_setting(properties, "streams.assignment.interval.ms"),
        initial_rebalance_delay_ms=unbounded_setting(properties, "streams.initial.rebalance.delay.ms"),
        standby_replicas=standby_replicas._replace(maximum=properties.integer("group.streams.max.standby.replicas")),
        size_max=properties.integer("group.streams.max.size"),
    )
