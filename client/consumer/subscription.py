"""What a consumer subscribes to, and who hears of its partitions."""

import inspect
import re
from collections.abc import Awaitable, Collection
from dataclasses import dataclass

from cluster.ids import TopicPartition


@dataclass(frozen=True, slots=True)
class SubscriptionPattern:
    """A regular expression (RE2) that the coordinator evaluates: for group.protocol=consumer alone (KIP-848)."""

    pattern: str


#: Names; a pattern for whole names that this client evaluates; or one for the coordinator.
Topics = Collection[str] | re.Pattern[str] | SubscriptionPattern


class RebalanceListener:
    """Hears of a consumer's partitions, inside of `poll`; override what is of interest, with or without `async`.

    While a method runs nobody else has the partitions that are revoked, and no record is returned. What a method
    raises is raised by `poll`, after the change took effect.
    """

    def on_partitions_assigned(self, partitions: list[TopicPartition]) -> Awaitable[None] | None:
        """These are read from now on, maybe none; a `seek` here decides from where."""
        return None

    def on_partitions_revoked(self, partitions: list[TopicPartition]) -> Awaitable[None] | None:
        """These will be read by others; it is the last time to commit what was read of them."""
        return None

    def on_partitions_lost(self, partitions: list[TopicPartition]) -> Awaitable[None] | None:
        """Others may read these already, so that nothing can be committed; by default like a revocation."""
        return self.on_partitions_revoked(partitions)


async def tell(answer: Awaitable[None] | None) -> None:
    """Wait for a listener's method, if it is one to be waited for."""
    if inspect.isawaitable(answer):
        await answer
