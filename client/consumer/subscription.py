"""Subscription types and the rebalance listener."""

import inspect
import re
from collections.abc import Awaitable, Collection
from dataclasses import dataclass

from cluster.ids import TopicPartition
from cluster.renamed import add_former_names


@dataclass(frozen=True, slots=True)
class SubscriptionPattern:
    """A regular expression (RE2) that the coordinator evaluates. Requires group.protocol=consumer (KIP-848)."""

    pattern: str


#: Topic names, a pattern that the client matches against whole names, or a pattern for the coordinator.
Topics = Collection[str] | re.Pattern[str] | SubscriptionPattern


class RebalanceListener:
    """Callbacks for assignment changes, run inside `poll`. Override the methods you need, with or without `async`.

    While a method runs, no record is returned and revoked partitions are not yet given to another member. If a method
    raises, `poll` raises the exception after the change has taken effect.
    """

    def on_partitions_assigned(self, partitions: list[TopicPartition]) -> Awaitable[None] | None:
        """Called with the newly assigned partitions, possibly none. Call `seek` here to choose where to start."""
        return None

    def on_partitions_revoked(self, partitions: list[TopicPartition]) -> Awaitable[None] | None:
        """Called before these partitions move to other members. This is the last chance to commit their offsets."""
        return None

    def on_partitions_lost(self, partitions: list[TopicPartition]) -> Awaitable[None] | None:
        """Called if other members may already own these partitions, so their offsets cannot be committed.

        Calls `on_partitions_revoked` by default.
        """
        return self.on_partitions_revoked(partitions)


async def maybe_await(answer: Awaitable[None] | None) -> None:
    """Await the result of a listener method if it is awaitable."""
    if inspect.isawaitable(answer):
        await answer


add_former_names(__name__)
