"""Which requests may begin while earlier requests of their connection still wait for their responses.

By default a request begins only after all earlier requests of its connection are answered, as in Kafka. A request that
began sooner would be answered later but from an older state: a ListOffsets behind a waiting Fetch would report an end
below the high watermark that the client has just received.

A row is an exception, and its comment says why the later response cannot show an older state. The connection remembers
only the newest unanswered request, so the table must be transitive.
"""

from collections.abc import Mapping
from typing import Final

from cluster.wire.messages.backup import RESTORE_BATCHES
from cluster.wire.messages.offsets import OFFSET_COMMIT
from cluster.wire.messages.produce import PRODUCE
from cluster.wire.messages.share_fetch import SHARE_ACKNOWLEDGE, SHARE_FETCH
from cluster.wire.schema import Api

#: For each API, the APIs whose unanswered requests it need not wait for.
OVERLAPS: Final[Mapping[Api, tuple[Api, ...]]] = {
    # A producer's batches are appended in the order of the requests, and a response has only the offsets of its own
    # batches. Without the overlap, a connection would write one request for each round trip to the followers.
    PRODUCE: (PRODUCE,),
    RESTORE_BATCHES: (RESTORE_BATCHES,),
    # Commits are appended in the order of the requests too, and a response has only error codes.
    OFFSET_COMMIT: (OFFSET_COMMIT,),
    # The request first ends the waiting fetch of its session, and its response has only error codes. Blumfeld's share
    # consumer relies on this to give up a fetch.
    SHARE_ACKNOWLEDGE: (SHARE_FETCH,),
}


def overlapped_keys(api: Api) -> frozenset[int]:
    """Return the value of `Route.overlaps` for `api`."""
    return frozenset(earlier.key for earlier in OVERLAPS.get(api, ()))
