"""What the requests that describe groups have in common: one part for each group, and the optional fields.

Source: KIP-430 (authorized operations). The rebalance history is an extension for Blumfeld's own tools.
"""

from collections.abc import Callable, Sequence
from functools import partial
from typing import Protocol, TypeVar

from broker.api.operations import GROUP_OPERATIONS, OPERATIONS_NOT_REQUESTED
from broker.api.pending_response import PartCollector, PendingResponse
from broker.coordinator.effects import Waiter
from broker.requests.responses import HandlerResult
from cluster.errors import ErrorCode
from cluster.wire.messages.consumer_groups import DescribedConsumerGroup
from cluster.wire.messages.groups import DescribedGroup
from cluster.wire.messages.streams_groups import DescribedStreamsGroup
from cluster.wire.schema import Response

DescribedT = TypeVar("DescribedT", DescribedGroup, DescribedConsumerGroup, DescribedStreamsGroup)
PartT = TypeVar("PartT")
ResponseT = TypeVar("ResponseT", bound=Response)


class DescribeRequest(Protocol):
    include_authorized_operations: bool
    include_history: bool


def describe_each(
    group_ids: Sequence[str],
    describe: Callable[[str, Waiter], None],
    make_error: Callable[[str, ErrorCode], PartT],
    assemble: Callable[[Sequence[PartT]], ResponseT],
) -> HandlerResult[ResponseT]:
    """Call `describe` for each group, and respond with what `assemble` builds from the results."""
    pending = PendingResponse[ResponseT]()
    collector = PartCollector(len(group_ids), pending, assemble)
    for index, group_id in enumerate(group_ids):
        describe(group_id, collector.part(index, partial(make_error, group_id)))
    return pending.result


def with_requested_fields(groups: Sequence[DescribedT], request: DescribeRequest) -> Sequence[DescribedT]:
    """Clear the optional fields that were not requested, in place, and return `groups`."""
    operations = GROUP_OPERATIONS if request.include_authorized_operations else OPERATIONS_NOT_REQUESTED
    for group in groups:
        if not group.error_code:
            group.authorized_operations = operations
        if not request.include_history:
            group.history = ()
    return groups
