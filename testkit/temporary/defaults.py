"""The settings in which a cluster for tests differs from one of `blumfeld up`. docs/testing.md gives the reasons."""

from typing import Final

TEST_SETTINGS: Final = {
    # With 0, the first of several members that start together would get all partitions.
    "group.initial.rebalance.delay.ms": "30",
    "group.streams.initial.rebalance.delay.ms": "30",
    **{
        f"group.{kind}.{bound}heartbeat.interval.ms": "500"
        for kind in ("consumer", "share", "streams")
        for bound in ("", "min.")
    },
    "offsets.topic.num.partitions": "3",
    "transaction.state.log.num.partitions": "3",
    "share.coordinator.state.topic.num.partitions": "3",
}
