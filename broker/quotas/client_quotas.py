"""What the quotas leave to each client: who has used more than its share waits until that has become less.

Of several quotas that fit a client the most specific one holds, and clients that share a quota share the
debt: `user=alice` is for all of alice's connections together, a default is for each name on its own.

Pure. Source: KIP-13, KIP-55 (which quota holds).
"""

from collections.abc import Iterator, Mapping
from typing import Final

from broker.quotas.token_bucket import BURST_MS, Share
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
from cluster.value_class import value_class

#: Of creating and deleting partitions, which comes in bursts, as in Kafka.
MUTATION_BURST_MS: Final = 10_000
#: Shares from which on those are forgotten that owe nothing: names of clients are theirs to choose.
_SHARES_MANY: Final = 10_000

#: The user and the client that a share is for; None: any.
_Whom = tuple[str | None, str | None]


@value_class(frozen=True, slots=True, kw_only=True)
class Allowance:
    """The shares of one client; None where nothing limits it."""

    produce: Share | None = None
    fetch: Share | None = None
    #: Of the time of the event loop, in percent.
    work: Share | None = None
    #: Partitions made and removed.
    mutations: Share | None = None


UNLIMITED: Final = Allowance()


class Allowances:
    """Of all clients of a broker."""

    def __init__(self) -> None:
        #: Changed by `follow` alone. Looked at for every request, so a plain attribute.
        self.limits: Mapping[QuotaEntity, Mapping[str, float]] = {}
        #: By what is limited and whom the limit is for.
        self._shares: dict[tuple[str, _Whom], Share] = {}
        self._shares_many = _SHARES_MANY
        #: Rises when limits change or shares are forgotten: whoever keeps an `Allowance` then asks for another one.
        self.generation = 0

    def follow(self, limits: Mapping[QuotaEntity, Mapping[str, float]]) -> None:
        """These limits hold from now on. Debts stay, and melt at the new rates."""
        if limits is self.limits:
            return
        self.limits = limits
        self.generation += 1
        for (key, whom), share in tuple(self._shares.items()):
            found = self._find(key, *whom)
            if found is None or found[1] != whom:
                del self._shares[key, whom]
            else:
                share.rate = found[0]

    def of(self, user: str, client_id: str, now_ms: float) -> Allowance:
        """Of the client `client_id` that `user` runs."""
        if not self.limits:
            return UNLIMITED
        return Allowance(
            produce=self._share(PRODUCER_BYTE_RATE, user, client_id, now_ms),
            fetch=self._share(CONSUMER_BYTE_RATE, user, client_id, now_ms),
            work=self._share(REQUEST_PERCENTAGE, user, client_id, now_ms),
            mutations=self._share(CONTROLLER_MUTATION_RATE, user, client_id, now_ms, MUTATION_BURST_MS),
        )

    def connections_a_second(self, address: str) -> float | None:
        """How many connections may come from an address; None: any number."""
        for part in (QuotaPart(kind=IP, name=address), QuotaPart(kind=IP, is_default=True)):
            limit = self.limits.get(QuotaEntity(parts=(part,)), {}).get(CONNECTION_CREATION_RATE)
            if limit is not None:
                return limit
        return None

    def _share(self, key: str, user: str, client_id: str, now_ms: float, burst_ms: int = BURST_MS) -> Share | None:
        found = self._find(key, user, client_id)
        if found is None:
            return None
        rate, whom = found
        share = self._shares.get((key, whom))
        if share is None:
            self._forget_fresh(now_ms)
            share = self._shares[key, whom] = Share(rate, burst_ms)
        return share

    def _find(self, key: str, user: str | None, client_id: str | None) -> tuple[float, _Whom] | None:
        """The limit that holds, and for whom together: all of a user's clients, all who run a client, or one client."""
        for parts, whom in _candidates(user, client_id):
            limit = self.limits.get(QuotaEntity(parts=parts), {}).get(key)
            if limit is not None:
                return limit, whom
        return None

    def _forget_fresh(self, now_ms: float) -> None:
        if len(self._shares) >= self._shares_many:
            self._shares = {whom: share for whom, share in self._shares.items() if not share.is_fresh(now_ms)}
            self._shares_many = max(_SHARES_MANY, 2 * len(self._shares))
            self.generation += 1


def _candidates(user: str | None, client_id: str | None) -> Iterator[tuple[tuple[QuotaPart, ...], _Whom]]:
    """Entities that a client belongs to, the most specific first, and who shares the quota of each."""
    users, clients = (
        [] if name is None else [QuotaPart(kind=kind, name=name), QuotaPart(kind=kind, is_default=True)]
        for kind, name in ((USER, user), (CLIENT_ID, client_id))
    )
    for of_user in users:
        for of_client in clients:
            yield (of_client, of_user), (user, client_id)
        yield (of_user,), (user, None)
    for of_client in clients:
        yield (of_client,), (None, client_id)
