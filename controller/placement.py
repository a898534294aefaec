"""Place the replicas of new partitions, balanced across machines, racks, brokers and leaders. No I/O.

Each partition takes its replicas from the racks in turn, starting one rack later than the previous partition, and takes
the brokers of each rack round-robin. As a result, replicas span as many racks as possible, leaders are spread as evenly
as rack sizes allow, and a leader's followers vary. Fenced brokers are used only if a rack has no active broker left,
and never as the preferred leader.

If there are several machines and some have several brokers, replicas are chosen one by one instead, so that they also
span as many machines as possible.

Randomness comes from a seed. Source: loosely based on KRaft's striped placer (KIP-631).
"""

import hashlib
from collections.abc import Sequence
from operator import add

from cluster.errors import ErrorCode, KafkaError
from cluster.structures.value_class import value_class


@value_class(frozen=True, slots=True)
class Candidate:
    """A registered broker. Active brokers are preferred."""

    broker_id: int
    rack: str | None
    active: bool
    machine: str | None = None


class SeededRng:
    """A seeded random number generator whose output is the same on every machine and in every version."""

    def __init__(self, seed: bytes) -> None:
        self._seed = seed
        self._count = 0

    def below(self, limit: int) -> int:
        """Return a number in [0, limit). The modulo bias is negligible for limits far below 2**64."""
        self._count += 1
        digest = hashlib.blake2b(self._seed + self._count.to_bytes(8, "big"), digest_size=8).digest()
        return int.from_bytes(digest, "big") % limit

    def shuffle(self, items: list[int]) -> None:
        for last in range(len(items) - 1, 0, -1):
            other = self.below(last + 1)
            items[last], items[other] = items[other], items[last]


class _Rack:
    """The brokers of one rack and its round-robin positions."""

    def __init__(self, active: list[int], fenced: list[int], rng: SeededRng) -> None:
        rng.shuffle(active)
        rng.shuffle(fenced)
        self._active = active
        self._fenced = fenced
        self._leader_turns = 0
        self._follower_turns = 0
        self._remaining: list[int] = []

    @property
    def has_active(self) -> bool:
        return bool(self._active)

    def begin(self, has_leader: bool) -> None:
        """Order the brokers for the next partition. Each full round is shifted, so that broker pairs vary."""
        if has_leader:
            turn, size = self._leader_turns, len(self._active)
            leader, *rest = _rotated(self._active, turn)
            self._remaining = [leader, *_rotated(rest, turn // size)]
            self._leader_turns += 1
        else:
            turn, size = self._follower_turns, max(1, len(self._active))
            self._remaining = _rotated(self._active, turn + turn // size)
            self._follower_turns += 1
        self._remaining += _rotated(self._fenced, turn)

    def take(self) -> int | None:
        """Return the next broker for this partition, active brokers first, or None if all are used."""
        return self._remaining.pop(0) if self._remaining else None


class _SharedMachines:
    """Brokers that share machines, and what each has received so far.

    A request may place 10,000 partitions while the controller does nothing else. So each broker's criteria are the
    digits of one number, its cost, and choosing a broker adds a precomputed list to the costs of all.
    """

    def __init__(self, candidates: Sequence[Candidate], rng: SeededRng) -> None:
        by_id = {candidate.broker_id: candidate for candidate in candidates}
        self._order = sorted(by_id)
        rng.shuffle(self._order)
        self._brokers = [by_id[each] for each in self._order]
        self._rng = rng
        #: From the highest digit: is not active, its leaderships, those of its machine.
        self._leader_costs = [_cost(not each.active, 0, 0) for each in self._brokers]
        #: From the highest digit: is a replica already, replicas on its machine, in its rack, is not active, its load.
        self._follower_costs = [_cost(not each.active, 0) for each in self._brokers]
        self._increments: dict[int, tuple[list[int], list[int]]] = {}

    def place_one(self, replication_factor: int) -> tuple[int, ...]:
        # The order breaks ties. It varies, so that a leader's followers vary.
        turn = self._rng.below(len(self._order))
        chosen = [_cheapest(self._leader_costs, turn)]
        self._leader_costs = list(map(add, self._leader_costs, self._increments_of(chosen[0])[0]))
        costs = self._follower_costs
        while len(chosen) < replication_factor:
            costs = list(map(add, costs, self._increments_of(chosen[-1])[1]))
            chosen.append(_cheapest(costs, turn))
        for position in chosen:
            self._follower_costs[position] += 1
        return tuple(self._order[position] for position in chosen)

    def _increments_of(self, position: int) -> tuple[list[int], list[int]]:
        """Return what choosing this broker adds to each cost as a leader, and as a follower of the same partition."""
        if position not in self._increments:
            one = self._brokers[position]
            shared = [
                (each is one, each.machine == one.machine, (each.rack or "") == (one.rack or ""))
                for each in self._brokers
            ]
            self._increments[position] = (
                [_cost(is_same, machine) for is_same, machine, _ in shared],
                [_cost(*digits, 0, 0) for digits in shared],
            )
        return self._increments[position]


def _cost(*digits: int) -> int:
    """Return the number with these digits, in a base that exceeds the partitions of any request."""
    return sum(digit << 32 * place for place, digit in enumerate(reversed(digits)))


def _cheapest(costs: list[int], turn: int) -> int:
    """Return the first position with the lowest cost, starting at `turn`."""
    return (_rotated(costs, turn).index(min(costs)) + turn) % len(costs)


def _rotated(items: list[int], turn: int) -> list[int]:
    start = turn % len(items) if items else 0
    return items[start:] + items[:start]


def place(
    candidates: Sequence[Candidate], partitions: int, replication_factor: int, seed: bytes
) -> list[tuple[int, ...]]:
    """Return a replica list for each new partition. The first replica of each is on an active broker.

    Raises KafkaError INVALID_REPLICATION_FACTOR if there are too few brokers, or none is active.
    """
    active = sum(candidate.active for candidate in candidates)
    if replication_factor > len(candidates):
        raise KafkaError(
            ErrorCode.INVALID_REPLICATION_FACTOR,
            f"Unable to replicate the partition {replication_factor} time(s): only {len(candidates)} broker(s) are "
            f"registered, {active} of them active.",
        )
    if active == 0:
        raise KafkaError(
            ErrorCode.INVALID_REPLICATION_FACTOR,
            f"Unable to place replicas: none of the {len(candidates)} registered broker(s) is active.",
        )
    rng = SeededRng(seed)
    if 1 < len({candidate.machine for candidate in candidates}) < len(candidates):
        machines = _SharedMachines(candidates, rng)
        return [machines.place_one(replication_factor) for _ in range(partitions)]
    names = sorted({candidate.rack or "" for candidate in candidates})
    order = list(range(len(names)))
    rng.shuffle(order)
    racks = [
        _Rack(
            sorted(c.broker_id for c in candidates if c.active and (c.rack or "") == names[position]),
            sorted(c.broker_id for c in candidates if not c.active and (c.rack or "") == names[position]),
            rng,
        )
        for position in order
    ]
    return [_place_one(racks, number, replication_factor) for number in range(partitions)]


def _place_one(racks: list[_Rack], number: int, replication_factor: int) -> tuple[int, ...]:
    first = number % len(racks)
    while not racks[first].has_active:
        first = (first + 1) % len(racks)
    others = [(first + 1 + offset) % len(racks) for offset in range(len(racks) - 1)]
    step = (number // len(racks)) % len(others) if others else 0
    order = [first, *others[step:], *others[:step]]
    for position in order:
        racks[position].begin(has_leader=position == first)
    replicas: list[int] = []
    while len(replicas) < replication_factor:
        for position in order:
            broker_id = racks[position].take() if len(replicas) < replication_factor else None
            if broker_id is not None:
                replicas.append(broker_id)
    return tuple(replicas)
