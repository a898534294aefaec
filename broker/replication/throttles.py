"""Replication throttles, which limit how fast out-of-sync replicas catch up so that reassignments leave bandwidth.

Topic configs list the throttled replicas, and broker configs set the rates. A leader enforces both its own rate and the
follower's. The follower's rate is split equally among the leaders that it has to catch up with. In-sync replicas are
never throttled, as writes wait for them. No I/O. Source: KIP-73.
"""

from collections.abc import Mapping
from typing import Final

from broker.quotas.token_bucket import TokenBucket, with_rate
from cluster.metadata.delta import topics_with_changed_configs
from cluster.metadata.image import MetadataImage, TopicImage

_LEADER: Final = "leader.replication.throttled"
_FOLLOWER: Final = "follower.replication.throttled"


class Throttles:
    """The throttles on what one broker sends to its followers."""

    def __init__(self, broker_id: int) -> None:
        self._broker_id = broker_id
        self._image = MetadataImage()
        #: The configs of the topics that have throttled replicas.
        self._topics: dict[str, Mapping[str, str]] = {}
        #: The bucket for all followers together, and one for each follower.
        self._leader_bucket: TokenBucket | None = None
        self._follower_buckets: dict[int, TokenBucket] = {}

    def on_image(self, image: MetadataImage) -> None:
        """Apply the throttle configs in `image`."""
        before, self._image = self._image, image
        for name in topics_with_changed_configs(before, image):
            values = image.topic_config(name)
            if any(values.get(f"{side}.replicas") for side in (_LEADER, _FOLLOWER)):
                self._topics[name] = values
            else:
                self._topics.pop(name, None)
        if not self._topics:
            self._leader_bucket = None
            self._follower_buckets.clear()
        elif image.configs is not before.configs or image.topics is not before.topics:
            self._leader_bucket = with_rate(self._leader_bucket, self._rate(_LEADER, self._broker_id))
            self._follower_buckets = {
                broker: bucket
                for broker in image.brokers
                if (bucket := with_rate(self._follower_buckets.get(broker), self._follower_rate(broker))) is not None
            }

    def buckets_for(self, topic: str, partition: int, follower: int) -> tuple[TokenBucket, ...]:
        """Return the buckets to charge for records sent to an out-of-sync follower, or () if it is not throttled."""
        values = self._topics.get(topic)
        if values is None:
            return ()
        buckets = []
        if self._leader_bucket is not None and _is_listed(values, _LEADER, partition, self._broker_id):
            buckets.append(self._leader_bucket)
        if follower in self._follower_buckets and _is_listed(values, _FOLLOWER, partition, follower):
            buckets.append(self._follower_buckets[follower])
        return tuple(buckets)

    def _rate(self, side: str, broker_id: int) -> float | None:
        rate = self._image.broker_config(broker_id).get(f"{side}.rate")
        return None if rate is None else max(float(rate), 1.0)

    def _follower_rate(self, follower: int) -> float | None:
        """Return this leader's part of the follower's rate. All leaders compute the same split from the metadata."""
        rate = self._rate(_FOLLOWER, follower)
        if rate is None:
            return None
        leaders = {
            leader
            for name, values in self._topics.items()
            if (topic := self._image.topic(name)) is not None
            for leader in _leaders_to_catch_up_with(topic, values, follower)
        }
        return rate / max(len(leaders), 1)


def _leaders_to_catch_up_with(topic: TopicImage, values: Mapping[str, str], follower: int) -> set[int]:
    return {
        image.leader
        for number, image in enumerate(topic.partitions)
        if follower in image.replicas and follower not in image.isr and _is_listed(values, _FOLLOWER, number, follower)
    }


def _is_listed(values: Mapping[str, str], side: str, partition: int, broker_id: int) -> bool:
    """Return whether a replica list, such as `0:1,2:3` or `*`, includes this replica."""
    listed = values.get(f"{side}.replicas", "").strip()
    return listed == "*" or f"{partition}:{broker_id}" in listed.split(",")
