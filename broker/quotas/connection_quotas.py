"""Limits on the number of connections and on their creation rate: in total, per listener and per address.

As with Kafka, a client waits at a limit of the broker or the listener, and is rejected at a limit of its own address.

Source: KIP-402 (listener limits), KIP-612 (rates).
"""

from collections import Counter
from typing import Final, NamedTuple

from broker.quotas.client_quotas import ClientQuotas
from broker.quotas.token_bucket import TokenBucket
from cluster.config.connection_overrides import connection_overrides
from cluster.config.properties import BrokerProperties
from cluster.config.values import INT_MAX

#: One second's worth of connections may arrive at once.
_BURST_MS: Final = 1000
#: Above this many token buckets, the buckets of idle addresses are dropped.
_BUCKETS_PRUNE_AT: Final = 10_000


class ConnectionSource(NamedTuple):
    """The listener and the client address of a connection."""

    listener: str
    host: str


class ConnectionQuotas:
    """Counts connections and enforces their limits.

    `properties` must reflect dynamic config changes. `sockets_max` is the number of file descriptors for clients.
    """

    def __init__(self, properties: BrokerProperties, client_quotas: ClientQuotas, sockets_max: int) -> None:
        self._properties = properties
        self._client_quotas = client_quotas
        self._sockets_max = sockets_max
        self._total = 0
        self._by_listener: Counter[str] = Counter()
        self._by_host: Counter[str] = Counter()
        #: The buckets for creation rates: in total (""), per listener and per address.
        self._buckets: dict[str, TokenBucket] = {}

    def rejection_reason(self, source: ConnectionSource, now_ms: int) -> str:
        """Return why another connection is not allowed now; "" if it is."""
        if self._total >= min(self._properties.integer("max.connections"), self._sockets_max):
            return f"{self._total} connections are open, no more are allowed"
        listener_max = self._listener_limit(source.listener, "max.connections")
        if listener_max is not None and self._by_listener[source.listener] >= listener_max:
            return f"{listener_max} connections are open on this listener, no more are allowed"
        if self._is_host_full(source.host):
            return f"{self._by_host[source.host]} connections from this address are open, no more are allowed"
        for bucket in self._buckets_of(source, now_ms):
            if bucket is None or bucket.deficit_ms(now_ms) > 0:
                return "the connection creation rate limit is exceeded"
        return ""

    def must_wait(self, source: ConnectionSource, now_ms: int) -> bool:
        """Return whether only limits of the broker or of the listener keep a connection out."""
        if not self.rejection_reason(source, now_ms) or self._total >= self._sockets_max:
            return False
        if (rate := self._client_quotas.connection_rate_limit(source.host)) is not None:
            bucket = self._bucket_for(f"from {source.host}", rate, now_ms)
            if bucket is None or bucket.deficit_ms(now_ms) > 0:
                return False
        return not self._is_host_full(source.host)

    def add(self, source: ConnectionSource, now_ms: int) -> None:
        """Count a new connection."""
        self._total += 1
        self._by_listener[source.listener] += 1
        self._by_host[source.host] += 1
        for bucket in self._buckets_of(source, now_ms):
            if bucket is not None:
                bucket.use(1, now_ms)

    def remove(self, source: ConnectionSource) -> None:
        """Stop counting a closed connection."""
        self._total -= 1
        for counter, name in ((self._by_listener, source.listener), (self._by_host, source.host)):
            counter[name] -= 1
            if not counter[name]:
                del counter[name]

    def _listener_limit(self, listener: str, key: str) -> int | None:
        """Return the value of `key` that is set for this listener only."""
        text = self._properties.listener_overrides(listener).get(key)
        return None if text is None else int(text)

    def _is_host_full(self, host: str) -> bool:
        return self._by_host[host] > 0 and self._by_host[host] >= self._host_max(host)

    def _host_max(self, host: str) -> int:
        overrides = connection_overrides(self._properties.string("max.connections.per.ip.overrides") or "")
        return overrides.get(host, self._properties.integer("max.connections.per.ip"))

    def _buckets_of(self, source: ConnectionSource, now_ms: int) -> list[TokenBucket | None]:
        """Return a bucket for each rate limit that applies. None stands for a limit of zero."""
        limits = (
            ("", self._properties.integer("max.connection.creation.rate")),
            (f"on {source.listener}", self._listener_limit(source.listener, "max.connection.creation.rate")),
            (f"from {source.host}", self._client_quotas.connection_rate_limit(source.host)),
        )
        return [
            self._bucket_for(name, limit, now_ms) for name, limit in limits if limit is not None and limit < INT_MAX
        ]

    def _bucket_for(self, name: str, limit: float, now_ms: int) -> TokenBucket | None:
        if limit <= 0:
            return None
        bucket = self._buckets.get(name)
        if bucket is None:
            if len(self._buckets) >= _BUCKETS_PRUNE_AT:
                self._buckets = {key: bucket for key, bucket in self._buckets.items() if not bucket.is_full(now_ms)}
            bucket = self._buckets[name] = TokenBucket(limit, _BURST_MS)
        bucket.rate = limit
        return bucket
