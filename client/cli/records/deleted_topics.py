"""Notices that a topic is deleted while a command uses it, which would wait for it otherwise."""

from collections.abc import Sequence

from client.cli.failures import EXIT_NOT_FOUND, CommandFailed
from client.network.client import Cluster
from cluster.errors import ErrorCode

#: How long a topic must be gone that was there: brokers hear of a new one at different times.
GONE_MS = 3000


class Absence:
    """Ask `check` again and again; it goes by what the metadata of `cluster` says."""

    def __init__(self, cluster: Cluster, topics: Sequence[str]) -> None:
        self._cluster = cluster
        self._topics = topics
        self._seen_ms = cluster.clock.now_ms()

    def check(self) -> None:
        """Raises CommandFailed when none of the topics has been there for a while."""
        errors = self._cluster.metadata.errors
        now_ms = self._cluster.clock.now_ms()
        if any(errors.get(topic) != ErrorCode.UNKNOWN_TOPIC_OR_PARTITION for topic in self._topics):
            self._seen_ms = now_ms
        elif now_ms - self._seen_ms >= GONE_MS:
            raise CommandFailed(f"{', '.join(self._topics)} was deleted meanwhile", EXIT_NOT_FOUND)
