"""What the members of one group were told by its coordinators, and what must never follow from it (S19).

Owns three claims. No partition has two owners in one generation or member epoch; and nobody is given what somebody else
certainly holds still. Of commits, what is read is the last one that was acknowledged, or one whose outcome nobody was
told and that nothing has overtaken. A commit is refused once another member was told a later generation. Sees answers
only, never the state of a coordinator.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import Final

from cluster.ids import TopicPartition
from tests.sim.loop import Violation

_FOR_EVER: Final = float("inf")
#: Commits of one partition that may be read, told in a violation.
_EXAMPLES_MAX: Final = 5
#: Nobody waits longer for what is committed, and no coordinator sleeps for longer: what was overtaken before is
#: forgotten.
_READ_S_MAX: Final = 60.0


@dataclass(slots=True, eq=False)
class Holder:
    """One member, in one life of it. `owner` is the same for every life of a static member."""

    name: str
    owner: str
    #: When the last request left that was answered well.
    alive_s: float = -_FOR_EVER
    #: What it was told to have and did not say that it gave up -> when the request left to which that was the answer.
    held: dict[TopicPartition, float] = field(default_factory=dict)
    #: Generation or member epoch of what it was told; -1 for none.
    generation: int = -1


@dataclass(slots=True, eq=False)
class Commit:
    """One offset of one commit; `offset` alone may be committed twice, `token` never is."""

    partition: TopicPartition
    offset: int
    token: str
    begun_s: float
    #: When it was acknowledged; for ever while nobody told what became of it.
    ended_s: float = _FOR_EVER


class GroupLedger:
    """`session_s` and `rebalance_s` are the timeouts of all members: before them no member is given up."""

    def __init__(
        self, group_id: str, session_s: float, rebalance_s: float, *, classic: bool, renumbers: bool = False
    ) -> None:
        self.group_id = group_id
        self._session_s = session_s
        self._rebalance_s = rebalance_s
        #: Whether a generation is the whole group's; a member epoch is one member's.
        self._classic = classic
        #: Whether an empty group may change its kind, and begins at generation 1 again: no number says anything then.
        self._renumbers = renumbers
        #: In the order of their coming.
        self._holders: dict[Holder, None] = {}
        self._owners: dict[tuple[int, TopicPartition], str] = {}
        #: (generation, owner) of the latest that each partition was given to.
        self._latest: dict[TopicPartition, tuple[int, str]] = {}
        self._generation = -1
        self._commits: dict[TopicPartition, list[Commit]] = {}
        self._tokens = 0
        self.acknowledged = 0

    # Ownership.

    def enter(self, name: str, owner: str) -> Holder:
        """A member begins to live. An earlier life of the same owner is over."""
        for known in tuple(self._holders):
            if known.owner == owner:
                del self._holders[known]
        holder = Holder(name, owner)
        self._holders[holder] = None
        return holder

    def exit(self, holder: Holder) -> None:
        """It reads and commits nothing any more."""
        self._holders.pop(holder, None)

    def gives_up(self, holder: Holder, kept: Collection[TopicPartition] = ()) -> None:
        """It is about to say, or knows, that it has nothing but `kept`."""
        holder.held = {partition: since_s for partition, since_s in holder.held.items() if partition in kept}

    def is_confirmed(self, holder: Holder, reported: Collection[TopicPartition], asked_s: float) -> None:
        """A request that left at `asked_s` was answered well: it is to have `reported`, as before."""
        holder.alive_s = asked_s
        for partition in reported:
            if partition in holder.held:
                holder.held[partition] = asked_s

    def is_greeted(self, holder: Holder, asked_s: float) -> None:
        """A classic heartbeat that left at `asked_s` was answered well.

        A coordinator that is still loading says so without looking. Whoever is certainly a member then is given a whole
        session when it has loaded; to somebody who may have been given up before, the answer means nothing.
        """
        if all(asked_s < self._until_s(holder, partition) for partition in holder.held):
            self.is_confirmed(holder, holder.held, asked_s)

    def is_told(
        self, holder: Holder, generation: int, reported: Collection[TopicPartition], asked_s: float, now_s: float
    ) -> None:
        """The answer to what left at `asked_s`. What is missing in `reported` stays until it says that it gave that up.

        Raises Violation.
        """
        holder.alive_s, holder.generation = asked_s, generation
        self._generation = max(self._generation, generation)
        for partition in sorted(reported):
            first = self._owners.setdefault((generation, partition), holder.owner)
            if first != holder.owner and not self._renumbers:
                raise Violation(
                    f"S19: {self.group_id} gave {partition} of generation {generation} to {first} and {holder.owner}"
                )
            holder.held[partition] = asked_s
            self._latest[partition] = max(self._latest.get(partition, (-1, "")), (generation, holder.owner))
            if now_s < self._until_s(holder, partition):
                self._check_alone(holder, partition, now_s)

    def _until_s(self, holder: Holder, partition: TopicPartition) -> float:
        """Before then no coordinator may take `partition` away unless `holder` says that it gave it up."""
        return min(holder.alive_s + self._session_s, holder.held[partition] + self._rebalance_s)

    def _check_alone(self, holder: Holder, partition: TopicPartition, now_s: float) -> None:
        for other in self._holders:
            if other.owner != holder.owner and partition in other.held and now_s < self._until_s(other, partition):
                raise Violation(
                    f"S19: {self.group_id} gave {partition} to {holder.name} in generation {holder.generation} while "
                    f"{other.name} holds it since generation {other.generation}, heard at {other.alive_s:.3f} s"
                )

    # Commits.

    def begin_commits(self, offsets: Mapping[TopicPartition, int], now_s: float) -> dict[TopicPartition, Commit]:
        begun = {}
        for partition, offset in offsets.items():
            self._tokens += 1
            commit = begun[partition] = Commit(partition, offset, f"commit-{self._tokens}", now_s)
            self._commits.setdefault(partition, []).append(commit)
        return begun

    def refused(self, commit: Commit) -> None:
        """It certainly was not carried out, and never will be."""
        self._commits[commit.partition].remove(commit)

    def floor(self, partition: TopicPartition, owner: str) -> int:
        """A commit of `owner` that begins now and is of an earlier generation must be refused."""
        if self._renumbers:
            return -1
        if self._classic:
            return self._generation
        generation, latest_owner = self._latest.get(partition, (-1, ""))
        return generation if latest_owner != owner else -1

    def is_acknowledged(self, commit: Commit, generation: int, floor: int, now_s: float) -> None:
        """`generation` is what it was sent with, `floor` was asked for when it began. Raises Violation."""
        if generation < floor:
            raise Violation(
                f"S19: {self.group_id} took a commit of {commit.partition} of generation {generation}, "
                f"while a member had been told of generation {floor}"
            )
        commit.ended_s = now_s
        self.acknowledged += 1
        commits = self._commits[commit.partition]
        overtaken_s = max((each.begun_s for each in commits if each.ended_s < now_s - _READ_S_MAX), default=0.0)
        commits[:] = [each for each in commits if each.ended_s >= overtaken_s]

    def is_read(
        self,
        partition: TopicPartition,
        offset: int,
        token: str,
        begun_s: float,
        now_s: float,
        *,
        of_deposed: bool = False,
    ) -> bool:
        """Somebody asked at `begun_s`, and hears that `offset` is committed; -1 for nothing.

        False where that was overtaken before, as a coordinator may answer that was deposed and does not know it. Raises
        Violation.
        """
        commits = self._commits.get(partition, [])
        settled = [commit for commit in commits if commit.ended_s < begun_s]
        found = next((commit for commit in commits if commit.token == token), None)
        if found is None:
            if offset < 0 and not settled:
                return True
        elif offset == found.offset and not any(found.ended_s < commit.begun_s for commit in settled):
            return True
        if of_deposed and offset == (-1 if found is None else found.offset):
            return False
        raise Violation(
            f"S19: {self.group_id} reads offset {offset} ({token or 'nothing'}) of {partition} at {now_s:.3f} s, "
            f"while there were {commits[-_EXAMPLES_MAX:]}"
        )
