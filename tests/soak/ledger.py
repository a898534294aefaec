"""Compares what the workers have handled with what was sent to them. No I/O."""

from collections.abc import Sequence
from typing import NamedTuple

from tests.e2e.client.worker_programs import POISON

KEYS = 500
#: So many consecutive records share a key. Only records that a worker holds at the same time can overtake each other.
_RECORDS_PER_BURST = 4
#: One of this many records cannot be deserialized, and belongs in the dead-letter topic. So do the numbers in POISON.
_INVALID_EVERY = 997


def key_of(number: int) -> bytes:
    return b"%d" % (number // _RECORDS_PER_BURST % KEYS)


def value_of(number: int) -> bytes:
    is_valid = number % _INVALID_EVERY and number not in POISON
    return b"%d" % number if is_valid else b"invalid %d" % number


class Ledger(NamedTuple):
    sent: int
    dead_letters: int
    #: Records that were handled, or written as dead letters, more than once. Delivery is at least once.
    repeated: int
    #: Records that were neither handled nor written as dead letters.
    lost: list[int]
    #: Records that were first handled after a later record of their key.
    reordered: list[int]
    #: Values that were never sent, and valid records among the dead letters.
    unexpected: list[bytes]

    @property
    def is_correct(self) -> bool:
        return not (self.lost or self.reordered or self.unexpected)

    def __str__(self) -> str:
        wrong = {"lost": self.lost, "reordered": self.reordered, "unexpected": self.unexpected}
        counts = (f"{len(found)} {name}" + f" {found[:10]}" * bool(found) for name, found in wrong.items())
        return f"{self.sent} records, {self.dead_letters} dead letters, {self.repeated} repeated, {', '.join(counts)}"


def reconcile(sent: int, handled: Sequence[bytes], dead_letters: Sequence[bytes]) -> Ledger:
    """The records numbered from 0 to `sent` - 1 were acknowledged. `handled` is in the order of the handlers' ends."""
    numbers = {value_of(number): number for number in range(sent)}
    first_handled, first_dead = dict.fromkeys(handled), dict.fromkeys(dead_letters)
    unexpected = [value for value in first_handled if value not in numbers]
    unexpected += [value for value in first_dead if value not in numbers or value.isdigit()]
    latest: dict[bytes, int] = {}
    reordered = []
    for number in (numbers[value] for value in first_handled if value in numbers):
        if number < latest.get(key_of(number), 0):
            reordered.append(number)
        else:
            latest[key_of(number)] = number
    return Ledger(
        sent=sent,
        dead_letters=len(first_dead),
        repeated=len(handled) - len(first_handled) + len(dead_letters) - len(first_dead),
        lost=[number for value, number in numbers.items() if value not in first_handled and value not in first_dead],
        reordered=reordered,
        unexpected=unexpected,
    )
