"""Keeps looking for the topics that a consumer reads and that do not exist, and warns of them."""

from collections.abc import Iterable

from client.errors import failure
from client.network.client import Cluster
from cluster.errors import ErrorCode, KafkaError


class MissingTopics:
    """A topic is reported only if two checks in a row miss it, because the first lookup may create it."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._wanted: frozenset[str] = frozenset()
        #: The topics that a broker had reported as missing at the previous check.
        self._reported_missing: set[str] = set()
        #: The errors of those that two checks in a row have missed. It is replaced, and never changed.
        self._errors: dict[str, KafkaError] = {}
        self._is_scheduled = False
        cluster.subscribe(self._on_metadata)

    def watch(self, topics: Iterable[str]) -> None:
        """Replace the topics. The owner must track them in the cluster, and watch none once it is closed."""
        self._wanted = frozenset(topics)

    @property
    def trouble(self) -> KafkaError | None:
        """The error of a topic that is still missing. Any thread may read it."""
        found = self._cluster.metadata.topics
        return next((error for name, error in self._errors.items() if name in self._wanted and name not in found), None)

    def _missing(self) -> set[str]:
        return set(self._wanted - self._cluster.metadata.topics.keys())

    def _on_metadata(self) -> None:
        if not self._is_scheduled and self._missing():
            self._is_scheduled = True
            self._cluster.clock.call_later_ms(self._cluster.config.retry_backoff_max_ms, self._recheck)

    def _recheck(self) -> None:
        self._is_scheduled = False
        missing = self._missing()
        codes = self._cluster.metadata.errors
        self._errors = {
            topic: failure(codes.get(topic, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION), topic)
            for topic in sorted(missing & self._reported_missing)
        }
        for topic, error in self._errors.items():
            self._cluster.problems.warn(("topic", topic), f"the consumer is waiting for a topic: {error}")
        # Without an error from a broker, it is unknown whether the topic exists.
        self._reported_missing = missing & self._cluster.metadata.errors.keys()
        if missing:
            self._cluster.request_refresh()
