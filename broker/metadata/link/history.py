"""Queries the controllers' history of decisions. Any controller can respond, so this also works without a quorum."""

from typing import Final

from broker.metadata.link.context import LinkContext
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import controller_name
from cluster.metadata.history import QUERY_HISTORY, HistoryPage, HistoryQuery
from cluster.metadata.serde import codec
from cluster.seams import Unavailable

_TIMEOUT_PER_CONTROLLER_MS: Final = 2000


async def query_history(context: LinkContext, active_id: int | None, query: HistoryQuery) -> HistoryPage:
    """Query the active controller, then the others. Raises KafkaError with REQUEST_TIMED_OUT if none responds."""
    request = codec(HistoryQuery).encode(query)
    failures = []
    for voter_id, address in sorted(context.controllers.voters().items(), key=lambda item: item[0] != active_id):
        try:
            data = await context.net.call(
                address, QUERY_HISTORY, request, _TIMEOUT_PER_CONTROLLER_MS, receiver=controller_name(voter_id)
            )
            return codec(HistoryPage).decode(data)
        except (Unavailable, ValueError) as error:
            failures.append(f"controller {voter_id}: {error}")
    raise KafkaError(
        ErrorCode.REQUEST_TIMED_OUT,
        f"no controller returned the history ({'; '.join(failures)})",
    )
