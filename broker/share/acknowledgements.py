"""Validates the acknowledgement batches of one partition, and converts them to ranges of one type each. No I/O."""

from collections.abc import Iterable
from itertools import groupby
from typing import Final, NamedTuple

from cluster.errors import ErrorCode, KafkaError
from cluster.wire.messages.share_fetch import REASON_CHARS_MAX, AcknowledgementBatch, AcknowledgeType

#: The most records that a share partition has in flight, even if one record batch holds more.
OFFSETS_IN_FLIGHT_MAX: Final = 20_000


class Acknowledgement(NamedTuple):
    """Both offsets are inclusive."""

    first_offset: int
    last_offset: int
    type: AcknowledgeType
    reason: str = ""
    is_own_failure: bool = False


def parse_acknowledgements(batches: Iterable[AcknowledgementBatch], *, allows_renewal: bool) -> list[Acknowledgement]:
    """Return sorted, disjoint ranges. Raises INVALID_REQUEST."""
    highest_type = AcknowledgeType.RENEW if allows_renewal else AcknowledgeType.REJECT
    acknowledgements: list[Acknowledgement] = []
    previous_last, type_count = -1, 0
    for batch in batches:
        first, last, types = batch.first_offset, batch.last_offset, batch.acknowledge_types
        if not previous_last < first <= last:
            raise KafkaError(ErrorCode.INVALID_REQUEST, "Acknowledgement batches must ascend, and must not overlap.")
        if len(types) not in (1, last - first + 1):
            raise KafkaError(ErrorCode.INVALID_REQUEST, "A batch needs one acknowledge type, or one for each offset.")
        type_count += len(types)
        if type_count > OFFSETS_IN_FLIGHT_MAX:
            raise KafkaError(ErrorCode.INVALID_REQUEST, "There are more acknowledgements than records in flight.")
        if min(types) < 0 or max(types) > highest_type:
            raise KafkaError(ErrorCode.INVALID_REQUEST, f"An acknowledge type is not between 0 and {highest_type:d}.")
        if len(types) == 1:
            kind, reason = AcknowledgeType(types[0]), batch.reason[:REASON_CHARS_MAX]
            acknowledgements.append(Acknowledgement(first, last, kind, reason, batch.is_own_failure))
        else:
            for number, run in groupby(types):
                count = len(list(run))
                acknowledgements.append(Acknowledgement(first, first + count - 1, AcknowledgeType(number)))
                first += count
        previous_last = last
    return acknowledgements
