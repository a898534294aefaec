"""Plans moves of replicas that rebalance, drain a broker, or change the replication factor. No I/O.

A replica moves only if that fixes something. The goals, in order: no replica on a leaving broker; each partition on as
many machines, and in as many racks, as possible; even counts for each topic, and in total; similar sizes; even numbers
of preferred leaders. A broker that is not in `machines` counts as alone on its machine.
"""

from collections import Counter, defaultdict, deque
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import pairwise
from typing import Final

from cluster.ids import TopicPartition

#: Sizes count as similar if the fullest and the emptiest broker differ by less than this share of the fullest ...
_SIZE_TOLERANCE: Final = 0.2
#: ... or by less than this.
_SIZE_TOLERANCE_BYTES: Final = 64 * 2**20
_SWAPS_MAX: Final = 200
#: A swap is chosen among this many of the largest and of the smallest replicas.
_SWAP_CANDIDATES: Final = 50
_UNKNOWN: Final[Mapping[int, str]] = {}


class PlanError(Exception):
    """There is no valid plan. The message gives the cause and the cure."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Placement:
    """Where a partition is. The first replica is the preferred leader."""

    partition: TopicPartition
    replicas: tuple[int, ...]
    isr: tuple[int, ...]
    size_bytes: int = 0


@dataclass(frozen=True, slots=True)
class Move:
    """A new list of replicas for a partition."""

    placement: Placement
    replicas: tuple[int, ...]

    @property
    def added(self) -> list[int]:
        return [broker for broker in self.replicas if broker not in self.placement.replicas]

    @property
    def removed(self) -> list[int]:
        return [broker for broker in self.placement.replicas if broker not in self.replicas]

    @property
    def copied_bytes(self) -> int:
        return len(self.added) * self.placement.size_bytes


def plan_balance(
    placements: Sequence[Placement], racks: Mapping[int, str | None], machines: Mapping[int, str] = _UNKNOWN
) -> list[Move]:
    """Spread replicas and leaders over the brokers in `racks`, which must include all that hold replicas."""
    layout = _Layout(placements, racks, machines)
    for partition in layout.replicas:
        while layout.spread_further(partition):
            pass
    layout.even_out_counts()
    layout.even_out_sizes()
    layout.even_out_leaders(layout.replicas)
    return layout.moves()


def plan_drain(
    placements: Sequence[Placement],
    racks: Mapping[int, str | None],
    leaving: int,
    drained: Collection[int] = (),
    machines: Mapping[int, str] = _UNKNOWN,
) -> list[Move]:
    """Move all replicas of one broker to the others in `racks`. Raises PlanError."""
    layout = _Layout(
        placements, {broker: rack for broker, rack in racks.items() if broker != leaving}, machines, drained
    )
    affected = sorted((each for each in placements if leaving in each.replicas), key=lambda each: -each.size_bytes)
    for each in affected:
        layout.replace(each.partition, leaving, layout.best_target(each.partition, without=leaving))
    layout.even_out_leaders([each.partition for each in affected])
    return layout.moves()


def plan_replication(
    placements: Sequence[Placement],
    racks: Mapping[int, str | None],
    topic: str,
    replica_count: int,
    drained: Collection[int] = (),
    machines: Mapping[int, str] = _UNKNOWN,
) -> list[Move]:
    """Give each partition of `topic` that many replicas. Out-of-sync replicas are dropped first. Raises PlanError."""
    layout = _Layout(placements, racks, machines, drained)
    for each in placements:
        while each.partition.topic == topic and len(layout.replicas[each.partition]) < replica_count:
            layout.replace(each.partition, None, layout.best_target(each.partition))
        while each.partition.topic == topic and len(layout.replicas[each.partition]) > replica_count:
            layout.replace(each.partition, layout.most_dispensable(each), None)
    return layout.moves()


def plan_fill(
    placements: Sequence[Placement],
    racks: Mapping[int, str | None],
    receivers: Collection[int],
    movable: Collection[TopicPartition],
    limit: int,
    machines: Mapping[int, str] = _UNKNOWN,
) -> list[Move]:
    """Plan the next `limit` moves that give `receivers` their share.

    Each move replaces one replica of a partition in `movable`.
    """
    layout = _Step(placements, racks, machines, receivers, movable, limit)
    if len(set(racks.values())) > 1 or 1 < len(set(machines.values())) < len(machines):
        for partition in sorted(movable):
            if layout.is_movable(partition):
                layout.spread_further(partition)
    layout.even_out_counts()
    layout.even_out_leaders([move.placement.partition for move in layout.moves()])
    return layout.moves()


def plan_replacement(
    placements: Sequence[Placement],
    racks: Mapping[int, str | None],
    receivers: Collection[int],
    gone: Collection[int],
    movable: Collection[TopicPartition],
    limit: int,
    machines: Mapping[int, str] = _UNKNOWN,
) -> list[Move]:
    """Plan the next `limit` moves from `gone` to `receivers`, starting with the fewest in-sync replicas.

    Each `movable` partition must have a replica on a broker that is gone. Those with no free receiver are left out.
    """
    layout = _Step(placements, racks, machines, receivers, movable, limit)
    for each in sorted((each for each in placements if each.partition in movable), key=lambda each: len(each.isr)):
        if layout.is_movable(each.partition) and not set(receivers).issubset(each.replicas):
            source = next(broker for broker in each.replicas if broker in gone)
            layout.replace(each.partition, source, layout.best_target(each.partition, without=source))
    return layout.moves()


class _Layout:
    """The planned replicas, with the load of each broker. Only the brokers in `racks` can receive replicas.

    A `drained` broker is chosen as a target only if no other is free.
    """

    def __init__(
        self,
        placements: Sequence[Placement],
        racks: Mapping[int, str | None],
        machines: Mapping[int, str],
        drained: Collection[int] = (),
    ) -> None:
        self._drained = drained
        self._placements = {each.partition: each for each in placements}
        self._racks = racks
        self._machines = machines
        self._brokers = self._receivers = sorted(racks)
        self.replicas = {each.partition: list(each.replicas) for each in placements}
        self._counts: Counter[int] = Counter()
        self._bytes: Counter[int] = Counter()
        #: Topic -> broker -> its partitions of that topic.
        self._held: dict[str, dict[int, dict[TopicPartition, None]]] = defaultdict(lambda: defaultdict(dict))
        for each in placements:
            for broker in each.replicas:
                self._account(each.partition, broker, 1)

    def moves(self) -> list[Move]:
        planned = (Move(self._placements[key], tuple(replicas)) for key, replicas in sorted(self.replicas.items()))
        return [move for move in planned if move.replicas != move.placement.replicas]

    def replace(self, partition: TopicPartition, old: int | None, new: int | None) -> None:
        """Put `new` in the place of `old`. Without `old`, add it; without `new`, remove `old`."""
        replicas = self.replicas[partition]
        index = len(replicas) if old is None else replicas.index(old)
        replicas[index : index + 1] = [] if new is None else [new]
        for broker, change in ((old, -1), (new, 1)):
            if broker is not None:
                self._account(partition, broker, change)

    def _account(self, partition: TopicPartition, broker: int, change: int) -> None:
        self._counts[broker] += change
        self._bytes[broker] += change * self._placements[partition].size_bytes
        if change > 0:
            self._held[partition.topic][broker][partition] = None
        else:
            del self._held[partition.topic][broker][partition]

    def _spread(self, brokers: Sequence[int]) -> tuple[int, int]:
        """Return on how many machines, and in how many racks, the brokers are."""
        machines = {self._machines.get(broker, broker) for broker in brokers}
        return len(machines), len({self._racks.get(broker) for broker in brokers})

    def _load(self, topic: str, broker: int) -> tuple[int, int, int]:
        return len(self._held[topic][broker]), self._counts[broker], self._bytes[broker]

    def best_target(self, partition: TopicPartition, without: int | None = None) -> int:
        """Return the least loaded broker for a further replica, apart from the others if possible. Raises PlanError."""
        replicas = self.replicas[partition]
        others = [broker for broker in replicas if broker != without]
        candidates = [broker for broker in self._receivers if broker not in replicas]
        if not candidates:
            fewer = f", or use fewer replicas: blumfeld topic alter {partition.topic} --replicas {len(others)}"
            raise PlanError(
                f"no running broker is free for replica {len(others) + 1} of {partition.topic}/{partition.partition} "
                f"-> add a broker{fewer if others else ''}"
            )
        candidates = [broker for broker in candidates if broker not in self._drained] or candidates
        candidates.sort(key=partial(self._load, partition.topic))
        return max(candidates, key=lambda each: self._spread([*others, each]))

    def most_dispensable(self, placement: Placement) -> int:
        """Return the replica to drop: out of sync, close to another, not the preferred leader, most loaded."""
        replicas = self.replicas[placement.partition]

        def dispensability(broker: int) -> tuple[object, ...]:
            return (
                broker not in placement.isr,
                self._spread([each for each in replicas if each != broker]),
                broker != replicas[0],
                self._load(placement.partition.topic, broker),
            )

        return max(replicas, key=dispensability)

    def _may_move(self, partition: TopicPartition, source: int, target: int) -> bool:
        replicas = self.replicas[partition]
        after = [target if broker == source else broker for broker in replicas]
        return target not in replicas and self._spread(after) >= self._spread(replicas)

    def spread_further(self, partition: TopicPartition) -> bool:
        """Move one replica to a further machine or rack, and return whether that was possible."""
        replicas = self.replicas[partition]
        spread = self._spread(replicas)
        if spread == tuple(min(len(replicas), each) for each in self._spread([*replicas, *self._receivers])):
            return False
        targets = {source: self.best_target(partition, without=source) for source in replicas}

        def spread_after(source: int) -> tuple[int, int]:
            return self._spread([targets[source] if broker == source else broker for broker in replicas])

        best = max(replicas, key=lambda source: (spread_after(source), self._load(partition.topic, source)))
        if spread_after(best) <= spread:
            return False
        self.replace(partition, best, targets[best])
        return True

    def even_out_counts(self) -> None:
        """Make the brokers' counts differ by at most one, for each topic and in total, as far as the spread allows."""
        # The loop ends because every move lowers the sum of the squared replica counts of one topic, or leaves that sum
        # unchanged and lowers the sum of the squared total counts.
        # The totals come last: a broker that had reached its total would still need its share of the later topics.
        for totals_too in (False, True):
            while sum(self._even_out_topic(topic, totals_too=totals_too) for topic in sorted(self._held)):
                pass

    def _even_out_topic(self, topic: str, *, totals_too: bool) -> int:
        """Move replicas of one topic while that helps, and return how many moved."""
        held, moves = self._held[topic], 0
        while any(self._move_one(held[source], source, target) for source, target in self._uneven(topic, totals_too)):
            moves += 1
        return moves

    def _uneven(self, topic: str, totals_too: bool) -> Iterator[tuple[int, int]]:
        """Yield the brokers from and to which a replica of `topic` should move, the most loaded source first."""
        held, load = self._held[topic], partial(self._load, topic)
        targets = sorted(self._receivers, key=load)
        sources = [broker for broker, partitions in held.items() if partitions and broker in self._racks]
        for source in sorted(sources, key=lambda broker: (load(broker), broker), reverse=True):
            for target in targets:
                gap = len(held[source]) - len(held[target])
                if (gap, self._counts[source] - self._counts[target] if totals_too else 0) <= (1, 1):
                    break
                yield source, target

    def _move_one(self, candidates: dict[TopicPartition, None], source: int, target: int) -> bool:
        for _ in range(len(candidates)):
            partition = next(iter(candidates))
            if self._may_move(partition, source, target):
                self.replace(partition, source, target)
                return True
            # Try the others first next time.
            candidates[partition] = candidates.pop(partition)
        return False

    def even_out_sizes(self) -> None:
        """Swap large replicas of the fullest broker with small ones of the emptiest, which keeps the counts even."""
        for _ in range(_SWAPS_MAX):
            full, empty = (pick(self._brokers, key=self._bytes.__getitem__) for pick in (max, min))
            gap = self._bytes[full] - self._bytes[empty]
            tolerance = max(_SIZE_TOLERANCE_BYTES, _SIZE_TOLERANCE * self._bytes[full])
            if gap <= tolerance or (swap := self._best_swap(full, empty, gap, tolerance / 4)) is None:
                return
            self.replace(swap[0], full, empty)
            self.replace(swap[1], empty, full)

    def _best_swap(
        self, full: int, empty: int, gap: int, gain_min: float
    ) -> tuple[TopicPartition, TopicPartition] | None:
        def size(partition: TopicPartition) -> int:
            return self._placements[partition].size_bytes

        def movable(source: int, target: int) -> list[TopicPartition]:
            held = (partition for topic in self._held.values() for partition in topic[source])
            return sorted((each for each in held if self._may_move(each, source, target)), key=size)

        def has_more(topic: str, broker: int, other: int) -> bool:
            return len(self._held[topic][broker]) > len(self._held[topic][other])

        small_ones = movable(empty, full)[:_SWAP_CANDIDATES]
        swaps = [
            (gap - abs(gap - 2 * (size(large) - size(small))), large, small)
            for large in movable(full, empty)[-_SWAP_CANDIDATES:]
            for small in small_ones
            if large.topic == small.topic or (has_more(large.topic, full, empty) and has_more(small.topic, empty, full))
        ]
        best = max(swaps, default=None)
        return best[1:] if best is not None and best[0] >= gain_min else None

    def even_out_leaders(self, changeable: Collection[TopicPartition]) -> None:
        """Reorder the replicas of `changeable` partitions until no broker can pass a leadership to a less busy one."""
        leads = Counter(replicas[0] for replicas in self.replicas.values())
        #: Leader -> follower -> the partitions whose leadership could pass between them.
        options: dict[int, dict[int, dict[TopicPartition, None]]] = defaultdict(lambda: defaultdict(dict))

        def followers(partition: TopicPartition) -> list[dict[TopicPartition, None]]:
            leader, *others = self.replicas[partition]
            return [options[leader][broker] for broker in others if broker in self._racks]

        for partition in changeable:
            for each in followers(partition):
                each[partition] = None
        while True:
            busiest_first = sorted(self._brokers, key=lambda broker: -leads[broker])
            paths = (_path_to_less_busy(options, leads, start) for start in busiest_first)
            if (path := next(filter(None, paths), None)) is None:
                return
            for leader, follower in pairwise(path):
                partition = next(iter(options[leader][follower]))
                for each in followers(partition):
                    del each[partition]
                self.replicas[partition].sort(key=follower.__ne__)
                for each in followers(partition):
                    each[partition] = None
            leads[path[0]] -= 1
            leads[path[-1]] += 1


class _Step(_Layout):
    """A layout in which at most `limit` of the `movable` partitions change, each once, and only toward `receivers`."""

    def __init__(
        self,
        placements: Sequence[Placement],
        racks: Mapping[int, str | None],
        machines: Mapping[int, str],
        receivers: Collection[int],
        movable: Collection[TopicPartition],
        limit: int,
    ) -> None:
        super().__init__(placements, racks, machines)
        self._receivers = sorted(receivers)
        self._movable = set(movable)
        self._remaining = limit

    def is_movable(self, partition: TopicPartition) -> bool:
        return self._remaining > 0 and partition in self._movable

    def replace(self, partition: TopicPartition, old: int | None, new: int | None) -> None:
        super().replace(partition, old, new)
        self._movable.remove(partition)
        self._remaining -= 1

    def _uneven(self, topic: str, totals_too: bool) -> Iterator[tuple[int, int]]:
        return super()._uneven(topic, totals_too) if self._remaining > 0 else iter(())

    def _may_move(self, partition: TopicPartition, source: int, target: int) -> bool:
        return self.is_movable(partition) and super()._may_move(partition, source, target)


def _path_to_less_busy(
    options: Mapping[int, Mapping[int, Collection[TopicPartition]]], leads: Mapping[int, int], start: int
) -> list[int] | None:
    """Return the shortest chain of brokers that can pass a leadership from `start` to one that leads two fewer."""
    paths, seen = deque([[start]]), {start}
    while paths:
        path = paths.popleft()
        if leads[path[-1]] < leads[start] - 1:
            return path
        following = [broker for broker, passable in options[path[-1]].items() if passable and broker not in seen]
        seen.update(following)
        paths.extend([*path, broker] for broker in following)
    return None
