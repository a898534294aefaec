"""The quota for creating and deleting partitions (KIP-599).

Above the quota, requests fail with THROTTLING_QUOTA_EXCEEDED if their version supports that error, and are throttled
otherwise. Differs from Kafka, where the controller enforces the quota: here each broker does, because a client that
creates topics stays with one broker.
"""

from collections.abc import Callable, Iterable
from typing import Final, TypeVar

from broker.quotas.client_quotas import ClientQuotas
from broker.quotas.token_bucket import TokenBucket
from broker.requests.responses import RequestContext
from cluster.seams import Clock
from cluster.security.principals import name_of

T = TypeVar("T")

MESSAGE: Final = "The throttling quota has been exceeded: controller_mutation_rate limits partition changes."


class MutationQuota:
    def __init__(self, client_quotas: ClientQuotas, clock: Clock) -> None:
        self._client_quotas = client_quotas
        self._clock = clock

    def split(
        self, context: RequestContext, items: Iterable[T], partitions: Callable[[T], int], *, strict: bool
    ) -> tuple[list[T], list[T]]:
        """Split `items` into the admitted and the rejected ones. `partitions` gives the mutations of an item."""
        bucket = self._bucket(context)
        if bucket is None:
            return list(items), []
        now_ms = self._clock.now_ms()
        admitted: list[T] = []
        rejected: list[T] = []
        for item in items:
            if strict and bucket.deficit_ms(now_ms) > 0:
                rejected.append(item)
            else:
                admitted.append(item)
                bucket.use(partitions(item), now_ms)
        return admitted, rejected

    def throttle_time_ms(self, context: RequestContext) -> int:
        """Return how long the client is throttled."""
        bucket = self._bucket(context)
        return 0 if bucket is None else int(bucket.deficit_ms(self._clock.now_ms()))

    def _bucket(self, context: RequestContext) -> TokenBucket | None:
        user, client_id = name_of(context.principal), context.client_id or ""
        return self._client_quotas.of(user, client_id, self._clock.now_ms()).mutations
