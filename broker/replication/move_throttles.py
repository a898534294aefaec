"""Throttles the new replicas of automatic moves, apart from the throttles that an operator configures. No I/O.

The rate limits what one leader sends, and what one follower receives from all its leaders together.
"""

from broker.quotas.token_bucket import TokenBucket, with_rate
from cluster.config.properties import BrokerProperties
from cluster.metadata.balancing import balance_settings
from cluster.metadata.image import MetadataImage, PartitionImage


class MoveThrottles:
    """`static` is the broker's own config."""

    def __init__(self, static: BrokerProperties) -> None:
        self._static = static
        self._image = MetadataImage()
        #: Topic -> partition -> its state, for the automatic moves of the whole cluster.
        self._moves: dict[str, dict[int, PartitionImage]] = {}
        self._leader_bucket: TokenBucket | None = None
        self._follower_buckets: dict[int, TokenBucket | None] = {}

    def on_image(self, image: MetadataImage) -> None:
        before, self._image = self._image, image
        if image.topics is not before.topics:
            self._moves = {
                topic.name: moves
                for topic in image.topics.values()
                if (topic.name in self._moves or topic is not before.topics.get(topic.topic_id))
                and (moves := {n: state for n, state in enumerate(topic.partitions) if state.is_automatic_move})
            }
        rate = balance_settings(image, self._static).bytes_per_second if self._moves else 0
        leaders: dict[int, set[int]] = {}
        for moves in self._moves.values():
            for state in moves.values():
                leaders.setdefault(state.adding_replicas[0], set()).add(state.leader)
        self._leader_bucket = with_rate(self._leader_bucket, rate or None)
        self._follower_buckets = {
            follower: with_rate(self._follower_buckets.get(follower), rate / len(sources) or None)
            for follower, sources in leaders.items()
        }

    def buckets_for(self, topic: str, partition: int, follower: int) -> tuple[TokenBucket, ...]:
        """Return the buckets to charge for records sent to an out-of-sync follower, or () if it is not throttled."""
        moves = self._moves.get(topic)
        if moves is None or partition not in moves or follower not in moves[partition].adding_replicas:
            return ()
        return tuple(bucket for bucket in (self._leader_bucket, self._follower_buckets[follower]) if bucket is not None)
