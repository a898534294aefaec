"""The damaged offsets of which no replica has sent a copy, and those among them that the operator has given up."""

import logging
from collections.abc import Mapping
from typing import NamedTuple

from broker.log.damage import Copy
from broker.log.scan import Damage
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition

log = logging.getLogger(__name__)


class DamagedRange(NamedTuple):
    """Offsets that this replica cannot serve. `next_offset` is exclusive."""

    partition: TopicPartition
    first_offset: int
    next_offset: int
    #: Whether all other replicas have responded that they have no sound copy either.
    is_lost: bool


class LostRanges:
    def __init__(self) -> None:
        #: For each log, the ranges that the last round found no copy of, by the first offset of their damage.
        self._ranges: dict[TopicPartition, dict[int, DamagedRange]] = {}
        #: For each log, the ranges that the operator has given up: the next offset by the first.
        self._given_up: dict[TopicPartition, dict[int, int]] = {}

    def of(self, name: TopicPartition) -> Mapping[int, DamagedRange]:
        return self._ranges.get(name, {})

    def on_no_copy(
        self, name: TopicPartition, damage: Damage, offset: int, responses: Mapping[int, Copy | None]
    ) -> None:
        """Record that no response has a usable copy of `offset`, which lies in `damage`. None is no response."""
        ends = [copy.damaged_until for copy in responses.values() if copy is not None and copy.damaged_until > offset]
        silent = sorted(broker for broker, copy in responses.items() if copy is None)
        is_lost = not silent and not any(copy is not None and copy.batches for copy in responses.values())
        found = DamagedRange(name, offset, min([max(damage.next_offset, offset + 1), *ends]), is_lost)
        ranges = self._ranges.setdefault(name, {})
        if ranges.get(damage.first_offset) != found:
            ranges[damage.first_offset] = found
            advice = f"waiting for brokers {silent}" if silent else "see `blumfeld topic give-up --help`"
            log.error(
                "%s: no intact replica of %s was found: %s", name, offsets_text(offset, found.next_offset), advice
            )

    def on_repaired(self, name: TopicPartition, damage: Damage) -> None:
        self._ranges.get(name, {}).pop(damage.first_offset, None)

    def forget(self, name: TopicPartition) -> None:
        self._ranges.pop(name, None)
        self._given_up.pop(name, None)

    def give_up(self, name: TopicPartition, first_offset: int, next_offset: int) -> None:
        """Raises KafkaError unless exactly these offsets wait for a copy."""
        if not any(each[1:3] == (first_offset, next_offset) for each in self.of(name).values()):
            offsets = offsets_text(first_offset, next_offset)
            raise KafkaError(ErrorCode.OFFSET_OUT_OF_RANGE, f"{offsets} of {name} are not waiting for a copy")
        self._given_up.setdefault(name, {})[first_offset] = next_offset

    def is_any_given_up(self, name: TopicPartition) -> bool:
        return name in self._given_up

    def take_given_up(self, name: TopicPartition, offset: int) -> int | None:
        """Return the end of the range from `offset` on that is given up, or None. The caller must remove the range."""
        next_offset = self._given_up.get(name, {}).get(offset)
        if next_offset is not None:
            log.warning("%s: %s are given up, as the operator requested", name, offsets_text(offset, next_offset))
        return next_offset


def offsets_text(first_offset: int, next_offset: int) -> str:
    return f"offsets {first_offset} to {next_offset - 1}"
