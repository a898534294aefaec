"""Counts what clients write to and read from each topic on this broker. No I/O."""

from collections.abc import Mapping
from typing import Final

from cluster.ids import Uuid

#: One less than the lowest value of blumfeld.metrics.series.max, as `OTHER_TOPICS` needs a series for the rest.
TOPICS_MAX = 999
#: The name under which all further topics are counted together. It is not a legal topic name.
OTHER_TOPICS: Final = "(other)"


class TopicTraffic:
    """Counters that all local replicas of a topic share. A request counts once for each partition in it."""

    __slots__ = (
        "bytes_in",
        "bytes_out",
        "failed_fetch_requests",
        "failed_produce_requests",
        "fetch_requests",
        "produce_requests",
        "records_in",
    )

    def __init__(self) -> None:
        self.bytes_in = 0
        self.bytes_out = 0
        self.records_in = 0
        self.produce_requests = 0
        self.fetch_requests = 0
        self.failed_produce_requests = 0
        self.failed_fetch_requests = 0


class TrafficByTopic:
    def __init__(self) -> None:
        self.topics: dict[str, TopicTraffic] = {}

    def of(self, topic: str) -> TopicTraffic:
        """Return the counters for a new replica of `topic`."""
        if topic not in self.topics and len(self.topics) >= TOPICS_MAX:
            topic = OTHER_TOPICS
        if topic not in self.topics:
            self.topics[topic] = TopicTraffic()
        return self.topics[topic]

    def retain(self, existing: Mapping[str, Uuid]) -> None:
        """Drop the counters of deleted topics."""
        self.topics = {name: each for name, each in self.topics.items() if name in existing or name == OTHER_TOPICS}
