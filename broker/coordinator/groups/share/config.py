"""The broker's settings for the membership of share groups (KIP-932)."""

from typing import NamedTuple

from broker.coordinator.groups.settings import GroupSetting, bounded_setting, unbounded_setting
from cluster.config.properties import BrokerProperties


class ShareConfig(NamedTuple):
    session_timeout_ms: GroupSetting = GroupSetting("share.session.timeout.ms", 45_000, 45_000, 60_000)
    heartbeat_interval_ms: GroupSetting = GroupSetting("share.heartbeat.interval.ms", 5000, 5000, 15_000)
    #: The minimum time between two assignments of a large group.
    assignment_interval_ms: GroupSetting = GroupSetting("share.assignment.interval.ms", 1000)
    #: The maximum number of members in a group.
    size_max: int = 200


def share_config(properties: BrokerProperties) -> ShareConfig:
    return ShareConfig(
        session_timeout_ms=bounded_setting(properties, "share.session.timeout.ms"),
        heartbeat_interval_ms=bounded_setting(properties, "share.heartbeat.interval.ms"),
        assignment_interval_ms=unbounded_setting(properties, "share.assignment.interval.ms"),
        size_max=properties.integer("group.share.max.size"),
    )
