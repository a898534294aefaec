"""The optional fields of a group description, for all group types.

Source: KIP-430 (authorized operations). The rebalance history is an extension for Blumfeld's own tools.
"""

from collections.abc import Sequence
from typing import TypeVar

from broker.api.operations import GROUP_OPERATIONS, OPERATIONS_NOT_REQUESTED
from cluster.wire.messages.consumer_groups import DescribedConsumerGroup
from cluster.wire.messages.groups import DescribedGroup
from cluster.wire.messages.streams_groups import DescribedStreamsGroup

DescribedT = TypeVar("DescribedT", DescribedGroup, DescribedConsumerGroup, DescribedStreamsGroup)


def with_requested_fields(
    groups: Sequence[DescribedT], *, include_authorized_operations: bool, include_history: bool
) -> Sequence[DescribedT]:
    """Clear the optional fields that were not requested, in place, and return `groups`."""
    operations = GROUP_OPERATIONS if include_authorized_operations else OPERATIONS_NOT_REQUESTED
    for group in groups:
        if not group.error_code:
            group.authorized_operations = operations
        if not include_history:
            group.history = ()
    return groups
