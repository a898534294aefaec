"""Finds the token buckets that enforce a client's quotas.

The most specific matching quota applies. Clients that share a quota share its bucket: `user=alice` covers all of
alice's connections together, while a default gives each name its own bucket.

Source: KIP-13, KIP-55 (precedence of quotas).
"""

from collections.abc import Iterator, Mapping
from typing import Final

from broker.quotas.token_bucket import BURST_MS, TokenBucket
from cluster.security.quotas import (
    CLIENT_ID,
    CONNECTION_CREATION_RATE,
    CONSUMER_BYTE_RATE,
    CONTROLLER_MUTATION_RATE,
    IP,
    PRODUCER_BYTE_RATE,
    REQUEST_PERCENTAGE,
    USER,
    QuotaEntity,
    QuotaPart,
)
from cluster.structures.value_class import value_class

#: The burst allowed for creating and deleting partitions, as in Kafka.
MUTATION_BURST_MS: Final = 10_000
#: Above this many buckets, the full ones are dropped: clients can invent any number of client ids.
_BUCKETS_PRUNE_AT: Final = 10_000

#: The user and the client id that share a bucket; None stands for any.
_Owner = tuple[str | None, str | None]


@value_class(frozen=True, slots=True, kw_only=True)
class ClientBuckets:
    """The token buckets of one client; None where it has no quota."""

    produce: TokenBucket | None = None
    fetch: TokenBucket | None = None
    #: Request time, in percent of the event loop's time.
    request_time: TokenBucket | None = None
    #: Partitions created and deleted.
    mutations: TokenBucket | None = None


UNLIMITED: Final = ClientBuckets()


class ClientQuotas:
    """The quotas of all clients of a broker."""

    def __init__(self) -> None:
        #: Only `follow` changes it. It is a plain attribute because every request reads it.
        self.limits: Mapping[QuotaEntity, Mapping[str, float]] = {}
        #: The buckets by quota key and owner.
        self._buckets: dict[tuple[str, _Owner], TokenBucket] = {}
        self._prune_at = _BUCKETS_PRUNE_AT
        #: Incremented when limits change or buckets are dropped. A cached `ClientBuckets` is then out of date.
        self.generation = 0

    def follow(self, limits: Mapping[QuotaEntity, Mapping[str, float]]) -> None:
        """Apply new limits. Existing buckets keep their deficits."""
        if limits is self.limits:
            return
        self.limits = limits
        self.generation += 1
        for (key, owner), bucket in tuple(self._buckets.items()):
            found = self._find(key, *owner)
            if found is None or found[1] != owner:
                del self._buckets[key, owner]
            else:
                bucket.rate = found[0]

    def of(self, user: str, client_id: str, now_ms: float) -> ClientBuckets:
        """Return the token buckets for the client `client_id` of `user`."""
        if not self.limits:
            return UNLIMITED
        return ClientBuckets(
            produce=self._bucket(PRODUCER_BYTE_RATE, user, client_id, now_ms),
            fetch=self._bucket(CONSUMER_BYTE_RATE, user, client_id, now_ms),
            request_time=self._bucket(REQUEST_PERCENTAGE, user, client_id, now_ms),
            mutations=self._bucket(CONTROLLER_MUTATION_RATE, user, client_id, now_ms, MUTATION_BURST_MS),
        )

    def connection_rate_limit(self, address: str) -> float | None:
        """Return the connection creation rate allowed for an address; None if it is unlimited."""
        if not self.limits:
            return None
        for part in (QuotaPart(kind=IP, name=address), QuotaPart(kind=IP, is_default=True)):
            limit = self.limits.get(QuotaEntity(parts=(part,)), {}).get(CONNECTION_CREATION_RATE)
            if limit is not None:
                return limit
        return None

    def _bucket(
        self, key: str, user: str, client_id: str, now_ms: float, burst_ms: int = BURST_MS
    ) -> TokenBucket | None:
        found = self._find(key, user, client_id)
        if found is None:
            return None
        rate, owner = found
        bucket = self._buckets.get((key, owner))
        if bucket is None:
            self._drop_full_buckets(now_ms)
            bucket = self._buckets[key, owner] = TokenBucket(rate, burst_ms)
        return bucket

    def _find(self, key: str, user: str | None, client_id: str | None) -> tuple[float, _Owner] | None:
        """Return the limit that applies and the owner of its bucket: a user, a client id, or a pair of both."""
        for parts, owner in _candidates(user, client_id):
            limit = self.limits.get(QuotaEntity(parts=parts), {}).get(key)
            if limit is not None:
                return limit, owner
        return None

    def _drop_full_buckets(self, now_ms: float) -> None:
        if len(self._buckets) >= self._prune_at:
            self._buckets = {owner: bucket for owner, bucket in self._buckets.items() if not bucket.is_full(now_ms)}
            self._prune_at = max(_BUCKETS_PRUNE_AT, 2 * len(self._buckets))
            self.generation += 1


def _candidates(user: str | None, client_id: str | None) -> Iterator[tuple[tuple[QuotaPart, ...], _Owner]]:
    """Yield the quota entities that match a client, most specific first, each with the owner of its bucket."""
    users, clients = (
        [] if name is None else [QuotaPart(kind=kind, name=name), QuotaPart(kind=kind, is_default=True)]
        for kind, name in ((USER, user), (CLIENT_ID, client_id))
    )
    for user_part in users:
        for client_part in clients:
            yield (client_part, user_part), (user, client_id)
        yield (user_part,), (user, None)
    for client_part in clients:
        yield (client_part,), (None, client_id)
