"""What a description of a group says only to a client that asks for it, whatever kind the group is of.

Source: KIP-430 (authorized operations); the history is this project's own, for its own tools.
"""

from collections.abc import Sequence
from typing import TypeVar

from broker.api.operations import GROUP_OPERATIONS, NOT_ASKED
from cluster.wire.messages.consumer_groups import DescribedConsumerGroup
from cluster.wire.messages.groups import DescribedGroup

DescribedT = TypeVar("DescribedT", DescribedGroup, DescribedConsumerGroup)


def as_asked(
    groups: Sequence[DescribedT], *, include_authorized_operations: bool, include_history: bool
) -> Sequence[DescribedT]:
    """`groups`, each with no more than what was asked for; changed in place."""
    operations = GROUP_OPERATIONS if include_authorized_operations else NOT_ASKED
    for group in groups:
        if not group.error_code:
            group.authorized_operations = operations
        if not include_history:
            group.history = ()
    return groups
