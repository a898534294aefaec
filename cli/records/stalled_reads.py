"""Explains why `consume` gets no records although a partition has more: the leader cannot serve the next offsets."""

from collections.abc import Hashable, Mapping
from contextlib import suppress
from typing import Final

from cli.terminal import echo
from client.consumer.consumer import Consumer
from client.network.client import Cluster
from cluster.diagnostics.printable import one_line
from cluster.errors import KafkaError
from cluster.ids import TopicPartition

#: How long no record must have come before the brokers are asked, and the pause before they are asked again.
STALLED_AFTER_MS = 3000
_TIMEOUT_MS: Final = 1500


class StallCheck:
    """Call `check` after each poll. `ends` are offsets that the partitions are known to have reached."""

    def __init__(self, cluster: Cluster, consumer: Consumer, ends: Mapping[TopicPartition, int]) -> None:
        self._clock = cluster.clock
        self._cluster = cluster
        self._consumer = consumer
        self._ends = ends
        self._quiet_since_ms = cluster.clock.now_ms()
        self._reported: set[Hashable] = set()

    async def check(self, *, has_records: bool) -> None:
        """Warn once of each range of offsets at which the consumer waits."""
        if not has_records:
            if self._clock.now_ms() - self._quiet_since_ms < STALLED_AFTER_MS:
                return
            # The warning is optional, and the user may not be allowed to describe the log directories.
            with suppress(KafkaError):
                await self._report()
        self._quiet_since_ms = self._clock.now_ms()

    async def _report(self) -> None:
        # Imported late, because the admin client would take a fifth of the command's start.
        from client.admin.admin import Admin
        from client.admin.health import unreadable_offsets
        from client.admin.tiers import TierReports

        admin = Admin(cluster=self._cluster)
        positions = {each: await self._consumer.position(each) for each in sorted(self._consumer.assignment)}
        behind = {each: offset for each, offset in positions.items() if offset < self._ends.get(each, 0)}
        for name in sorted({each.topic for each in behind}):
            topic = await self._consumer.partitions_for(name)
            leaders = {topic.partitions[each.partition].leader_id for each in behind if each.topic == name} - {-1}
            log_dirs = await admin.describe_log_dirs(sorted(leaders), timeout_ms=_TIMEOUT_MS)
            for damage in unreadable_offsets([topic], log_dirs):
                is_next = damage.first_offset <= behind.get(damage.partition, -1) <= damage.last_offset
                if is_next and damage not in self._reported:
                    self._reported.add(damage)
                    problem = f"waiting for {damage}, which are corrupt or missing on the leader"
                    echo(f"warning: {problem} -> blumfeld cluster status", err=True)
            tiers = TierReports([topic], log_dirs)
            for key, offset in behind.items():
                if key not in self._reported and (reason := tiers.describe_wait(key, offset)):
                    self._reported.add(key)
                    echo(f"warning: {one_line(reason)} -> blumfeld cluster status", err=True)
