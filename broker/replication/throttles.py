"""Replication throttles, which limit how fast out-of-sync replicas catch up so that reassignments leave bandwidth.

Topic configs list the throttled replicas, and broker configs set the rates. A leader enforces both its own rate and the
follower's. The follower's rate is split equally among the leaders that it has to catch up with. In-sync replicas are
never throttled, as writes wait for them. No I/O. Source: KIP-73.
"""

from collections.abc import Mapping
from typing import Final

from broker.quotas.token_bucket import TokenBucket
from cluster.metadata.image import MetadataImage, TopicImage
from cluster.metadata.records import ResourceType

_LEADER: Final = "leader.replication.throttled"
_FOLLOWER: Final = "follower.replication.throttled"


class Throttles:
    """The throttles on what one broker sends to its followers."""

    def __init__(self, broker_id: int) -> None:
        self._broker_id = broker_id
        self._image = MetadataImage()
        #: The configs of the topics that have throttled replicas.
        self._topics: Mapping[str, Mapping[str, str]] = {}
        #: The bucket for all followers together, and one for each follower.
        self._own: TokenBucket | None = None
        self._of_followers: dict[int, TokenBucket] = {}

    def on_image(self, image: MetadataImage) -> None:
        """Apply the throttle configs in `image`."""
        before, self._image = self._image, image
        if image.configs is not before.configs:
            self._topics = {
                name: values
                for (kind, name), values in image.configs.items()
                if kind is ResourceType.TOPIC and any(values.get(f"{side}.replicas") for side in (_LEADER, _FOLLOWER))
            }
        if not self._topics:
            self._own = None
            self._of_followers.clear()
        elif image.configs is not before.configs or image.topics is not before.topics:
            self._own = _at(self._own, self._rate(_LEADER, self._broker_id))
            self._of_followers = {
                broker: share
                for broker in image.brokers
                if (share := _at(self._of_followers.get(broker), self._part_of(broker))) is not None
            }

    def of(self, topic: str, partition: int, follower: int) -> tuple[TokenBucket, ...]:
        """Return the buckets to charge for records sent to an out-of-sync follower, or () if it is not throttled."""
        values = self._topics.get(topic)
        if values is None:
            return ()
        found = []
        if self._own is not None and _names(values, _LEADER, partition, self._broker_id):
            found.append(self._own)
        if follower in self._of_followers and _names(values, _FOLLOWER, partition, follower):
            found.append(self._of_followers[follower])
        return tuple(found)

    def _rate(self, side: str, broker_id: int) -> float | None:
        rate = self._image.broker_config(broker_id).get(f"{side}.rate")
        return None if rate is None else max(float(rate), 1.0)

    def _part_of(self, follower: int) -> float | None:
        """Return this leader's share of the follower's rate. All leaders compute the same split from the metadata."""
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


def _at(share: TokenBucket | None, rate: float | None) -> TokenBucket | None:
    """Return the bucket with its rate changed and its deficit kept."""
    if share is None or rate is None:
        return None if rate is None else TokenBucket(rate)
    share.rate = rate
    return share


def _leaders_to_catch_up_with(topic: TopicImage, values: Mapping[str, str], follower: int) -> set[int]:
    return {
        image.leader
        for number, image in enumerate(topic.partitions)
        if follower in image.replicas and follower not in image.isr and _names(values, _FOLLOWER, number, follower)
    }


def _names(values: Mapping[str, str], side: str, partition: int, broker_id: int) -> bool:
    """Return whether a replica list, such as `0:1,2:3` or `*`, includes this replica."""
    listed = values.get(f"{side}.replicas", "").strip()
    return listed == "*" or f"{partition}:{broker_id}" in listed.split(",")
