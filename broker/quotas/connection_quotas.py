"""Whether one more connection may come: by how many there are, and how fast they come.

There are limits for all together, for each listener and for each address; whoever is above one of them is turned away.
Differs from Kafka, which leaves a connection above most limits waiting: a client that is turned away tries the next
broker at once.

Pure. Source: KIP-402 (limits of a listener), KIP-612 (rates).
"""

from collections import Counter
from typing import Final, NamedTuple

from broker.quotas.client_quotas import Allowances
from broker.quotas.token_bucket import Share
from cluster.config.connection_overrides import connection_overrides
from cluster.config.properties import BrokerProperties
from cluster.config.values import INT_MAX

#: Of one second's connections, all may come at once.
_BURST_MS: Final = 1000
#: Addresses whose rate is kept before those are forgotten that were quiet.
_ADDRESSES_MANY: Final = 10_000


class Visitor(NamedTuple):
    """Where a connection comes in, and from which address."""

    listener: str
    host: str


class Admission:
    """`properties` follow what is altered; `sockets_max` is what the system leaves to clients."""

    def __init__(self, properties: BrokerProperties, allowances: Allowances, sockets_max: int) -> None:
        self._properties = properties
        self._allowances = allowances
        self._sockets_max = sockets_max
        self._total = 0
        self._of_listener: Counter[str] = Counter()
        self._of_host: Counter[str] = Counter()
        #: How fast connections come: in all (""), on listeners, from addresses.
        self._rates: dict[str, Share] = {}

    def refusal(self, visitor: Visitor, now_ms: int) -> str:
        """Why one more connection may not come now; "" if it may."""
        if self._total >= min(self._properties.integer("max.connections"), self._sockets_max):
            return f"{self._total} connections are open, no more are allowed"
        own_max = self._own(visitor.listener, "max.connections")
        if own_max is not None and self._of_listener[visitor.listener] >= own_max:
            return f"{own_max} connections are open on this listener, no more are allowed"
        from_host = self._of_host[visitor.host]
        if from_host and from_host >= self._host_max(visitor.host):
            return f"{from_host} connections from this address are open, no more are allowed"
        for share in self._rates_of(visitor, now_ms):
            if share is None or share.owes_ms(now_ms) > 0:
                return "too many connections come in a short time"
        return ""

    def enter(self, visitor: Visitor, now_ms: int) -> None:
        """A connection has come."""
        self._total += 1
        self._of_listener[visitor.listener] += 1
        self._of_host[visitor.host] += 1
        for share in self._rates_of(visitor, now_ms):
            if share is not None:
                share.use(1, now_ms)

    def leave(self, visitor: Visitor) -> None:
        """A connection that had come is gone."""
        self._total -= 1
        for counter, name in ((self._of_listener, visitor.listener), (self._of_host, visitor.host)):
            counter[name] -= 1
            if not counter[name]:
                del counter[name]

    def _own(self, listener: str, key: str) -> int | None:
        """What was set for a listener alone."""
        text = self._properties.own_of_listener(listener).get(key)
        return None if text is None else int(text)

    def _host_max(self, host: str) -> int:
        overrides = connection_overrides(self._properties.string("max.connections.per.ip.overrides") or "")
        return overrides.get(host, self._properties.integer("max.connections.per.ip"))

    def _rates_of(self, visitor: Visitor, now_ms: int) -> list[Share | None]:
        """The rates that are limited; None stands for none at all."""
        limits = (
            ("", self._properties.integer("max.connection.creation.rate")),
            (f"on {visitor.listener}", self._own(visitor.listener, "max.connection.creation.rate")),
            (f"from {visitor.host}", self._allowances.connections_a_second(visitor.host)),
        )
        return [self._rate(name, limit, now_ms) for name, limit in limits if limit is not None and limit < INT_MAX]

    def _rate(self, name: str, limit: float, now_ms: int) -> Share | None:
        if limit <= 0:
            return None
        share = self._rates.get(name)
        if share is None:
            if len(self._rates) >= _ADDRESSES_MANY:
                self._rates = {known: share for known, share in self._rates.items() if not share.is_fresh(now_ms)}
            share = self._rates[name] = Share(limit, _BURST_MS)
        share.rate = limit
        return share
