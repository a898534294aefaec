"""Ends `consume -e` with an error if an open transaction keeps it from its end for too long."""

from collections.abc import Mapping

from client.consumer.consumer import Consumer
from client.network.client import Cluster
from cluster.ids import TopicPartition
from tools.search.scan import describe_held_back


class HeldBack(Exception):
    """The message names the fix."""


class TransactionCheck:
    """Call `check` after each poll. `ends` are the offsets that the consumer must reach."""

    def __init__(
        self, cluster: Cluster, consumer: Consumer, ends: Mapping[TopicPartition, int], timeout_ms: int
    ) -> None:
        self._clock = cluster.clock
        self._consumer = consumer
        self._ends = ends
        self._timeout_ms = timeout_ms
        self._quiet_since_ms = cluster.clock.now_ms()

    async def check(self, *, has_records: bool) -> None:
        """Raises HeldBack and KafkaError."""
        if not has_records:
            if self._clock.now_ms() - self._quiet_since_ms < self._timeout_ms:
                return
            stable = await self._consumer.end_offsets(sorted(self._consumer.assignment & self._ends.keys()))
            held = {key: self._ends[key] for key, end in stable.items() if await self._consumer.position(key) >= end}
            if problem := next(iter(describe_held_back(held, stable)), None):
                advice = "raise --timeout, see blumfeld transaction list, or pass --uncommitted"
                raise HeldBack(f"the output is incomplete: after {self._timeout_ms / 1000:g} s, {problem} -> {advice}")
        self._quiet_since_ms = self._clock.now_ms()
