"""The settings in which a cluster for tests differs from one of `blumfeld up`. docs/testing.md gives the reasons."""

from collections.abc import Mapping
from typing import Final

from cluster.config.values import LONG_MAX

DELAY: Final = "group.initial.rebalance.delay.ms"
SINGLE_PARTITION_DELAY: Final = "blumfeld.group.single.partition.delay.ms"

TEST_SETTINGS: Final = {
    # Processes that start together must join in time to share the partitions.
    DELAY: "1000",
    SINGLE_PARTITION_DELAY: "30",
    **{
        f"group.{kind}.{bound}heartbeat.interval.ms": "500"
        for kind in ("consumer", "share", "streams")
        for bound in ("", "min.")
    },
    # The data is thrown away, so no write needs to survive power loss.
    "log.flush.interval.messages": str(LONG_MAX),
    "offsets.topic.num.partitions": "3",
    "transaction.state.log.num.partitions": "3",
    "share.coordinator.state.topic.num.partitions": "3",
}


def with_defaults(settings: Mapping[str, str]) -> dict[str, str]:
    """A delay that the user sets applies to every group."""
    return {**TEST_SETTINGS, **({SINGLE_PARTITION_DELAY: "-1"} if DELAY in settings else {}), **settings}
