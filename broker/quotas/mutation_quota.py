"""How many partitions a client may make and remove (KIP-599).

Who has used up its quota is refused by those versions of the requests that can say so, and is silent for a while after
all others. Differs from Kafka, where the controller counts: each broker does, and clients that make topics stay with
one of them.
"""

from collections.abc import Callable, Iterable
from typing import Final, TypeVar

from broker.quotas.client_quotas import Allowances
from broker.quotas.token_bucket import Share
from broker.requests.responses import RequestContext
from cluster.seams import Clock
from cluster.security.principals import name_of

T = TypeVar("T")

MESSAGE: Final = "The throttling quota has been exceeded: controller_mutation_rate limits partitions made and removed."


class MutationQuota:
    def __init__(self, allowances: Allowances, clock: Clock) -> None:
        self._allowances = allowances
        self._clock = clock

    def split(
        self, context: RequestContext, items: Iterable[T], partitions: Callable[[T], int], *, strict: bool
    ) -> tuple[list[T], list[T]]:
        """Those that are let through, and those that are refused. `partitions` tells how many each makes or removes."""
        share = self._share(context)
        if share is None:
            return list(items), []
        now_ms = self._clock.now_ms()
        admitted: list[T] = []
        refused: list[T] = []
        for item in items:
            if strict and share.owes_ms(now_ms) > 0:
                refused.append(item)
            else:
                admitted.append(item)
                share.use(partitions(item), now_ms)
        return admitted, refused

    def throttle_time_ms(self, context: RequestContext) -> int:
        """For how long the client is to be silent."""
        share = self._share(context)
        return 0 if share is None else int(share.owes_ms(self._clock.now_ms()))

    def _share(self, context: RequestContext) -> Share | None:
        user, client_id = name_of(context.principal), context.client_id or ""
        return self._allowances.of(user, client_id, self._clock.now_ms()).mutations
