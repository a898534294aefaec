"""Records the responses that the members of one group received, and checks them for consistency (S19).

- No partition has two owners in one generation or member epoch, or is assigned while another member certainly holds it.
- An offset fetch returns the last acknowledged commit, or one with an unknown outcome that was not superseded.
- A commit is rejected once another member has received a later generation.

The model sees only responses, never a coordinator's state.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import Final

from cluster.ids import TopicPartition
from tests.sim.simulator.loop import Violation

_FOR_EVER: Final = float("inf")
#: The maximum number of acceptable commits listed in a violation message.
_EXAMPLES_MAX: Final = 5
#: Longer than any offset fetch or coordinator pause. Commits superseded longer ago than this are forgotten.
_READ_S_MAX: Final = 60.0


@dataclass(slots=True, eq=False)
class Holder:
    """One incarnation of a member. All incarnations of a static member have the same `owner`."""

    name: str
    owner: str
    #: The send time of its last successful request.
    alive_s: float = -_FOR_EVER
    #: Each partition that it was assigned and has not released -> the send time of the request that got it.
    held: dict[TopicPartition, float] = field(default_factory=dict)
    #: The generation or member epoch of its assignment, or -1.
    generation: int = -1


@dataclass(slots=True, eq=False)
class Commit:
    """One partition's offset in one commit. The same `offset` may be committed twice, but `token` is unique."""

    partition: TopicPartition
    offset: int
    token: str
    begun_s: float
    #: The time of the acknowledgement; infinity while the outcome is unknown.
    ended_s: float = _FOR_EVER


class GroupModel:
    """`session_s` and `rebalance_s` are the members' timeouts, before which no member may be removed."""

    def __init__(
        self, group_id: str, session_s: float, rebalance_s: float, *, classic: bool, renumbers: bool = False
    ) -> None:
        self.group_id = group_id
        self._session_s = session_s
        self._rebalance_s = rebalance_s
        #: A classic generation belongs to the whole group, but a member epoch to one member.
        self._classic = classic
        #: Whether an empty group may change its type and restart at generation 1, which makes generations incomparable.
        self._renumbers = renumbers
        #: The live members, in join order.
        self._holders: dict[Holder, None] = {}
        self._owners: dict[tuple[int, TopicPartition], str] = {}
        #: Partition -> (generation, owner) of its latest assignment.
        self._latest: dict[TopicPartition, tuple[int, str]] = {}
        self._generation = -1
        self._commits: dict[TopicPartition, list[Commit]] = {}
        self._tokens = 0
        self.acknowledged = 0

    # Ownership.

    def enter(self, name: str, owner: str) -> Holder:
        """Register a new incarnation of a member, which ends any earlier one with the same owner."""
        for known in tuple(self._holders):
            if known.owner == owner:
                del self._holders[known]
        holder = Holder(name, owner)
        self._holders[holder] = None
        return holder

    def exit(self, holder: Holder) -> None:
        """Record that the member no longer reads or commits."""
        self._holders.pop(holder, None)

    def on_release(self, holder: Holder, kept: Collection[TopicPartition] = ()) -> None:
        """Record that the member has released, or is about to release, all partitions except `kept`."""
        holder.held = {partition: since_s for partition, since_s in holder.held.items() if partition in kept}

    def on_confirmation(self, holder: Holder, assigned: Collection[TopicPartition], sent_s: float) -> None:
        """A request that left at `sent_s` was answered well: it is to have `assigned`, as before."""
        holder.alive_s = sent_s
        for partition in assigned:
            if partition in holder.held:
                holder.held[partition] = sent_s

    def on_heartbeat_ok(self, holder: Holder, sent_s: float) -> None:
        """Record that a classic heartbeat sent at `sent_s` succeeded.

        A loading coordinator accepts every heartbeat without checking it. A member that was certainly alive gets a full
        session after loading; for one that may have expired already, the response proves nothing.
        """
        if all(sent_s < self._until_s(holder, partition) for partition in holder.held):
            self.on_confirmation(holder, holder.held, sent_s)

    def on_assignment(
        self, holder: Holder, generation: int, assigned: Collection[TopicPartition], sent_s: float, now_s: float
    ) -> None:
        """Record the assignment for a request sent at `sent_s`. Raises Violation.

        The member keeps partitions that are missing from it until it releases them.
        """
        holder.alive_s, holder.generation = sent_s, generation
        self._generation = max(self._generation, generation)
        for partition in sorted(assigned):
            first = self._owners.setdefault((generation, partition), holder.owner)
            if first != holder.owner and not self._renumbers:
                raise Violation(
                    f"S19: {self.group_id} gave {partition} of generation {generation} to {first} and {holder.owner}"
                )
            holder.held[partition] = sent_s
            self._latest[partition] = max(self._latest.get(partition, (-1, "")), (generation, holder.owner))
            if now_s < self._until_s(holder, partition):
                self._check_alone(holder, partition, now_s)

    def _until_s(self, holder: Holder, partition: TopicPartition) -> float:
        """Return the earliest time at which a coordinator may take `partition` away unless `holder` releases it."""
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
        """Record that a commit was rejected and will never be applied."""
        self._commits[commit.partition].remove(commit)

    def floor(self, partition: TopicPartition, owner: str) -> int:
        """Return the lowest generation that may be accepted for a commit that `owner` starts now."""
        if self._renumbers:
            return -1
        if self._classic:
            return self._generation
        generation, latest_owner = self._latest.get(partition, (-1, ""))
        return generation if latest_owner != owner else -1

    def on_commit_acknowledged(self, commit: Commit, generation: int, floor: int, now_s: float) -> None:
        """Record an acknowledged commit, sent with `generation`. `floor` is from when it started. Raises Violation."""
        if generation < floor:
            raise Violation(
                f"S19: {self.group_id} took a commit of {commit.partition} of generation {generation}, "
                f"while a member had been assigned of generation {floor}"
            )
        commit.ended_s = now_s
        self.acknowledged += 1
        commits = self._commits[commit.partition]
        overtaken_s = max((each.begun_s for each in commits if each.ended_s < now_s - _READ_S_MAX), default=0.0)
        commits[:] = [each for each in commits if each.ended_s >= overtaken_s]

    def check_read(
        self,
        partition: TopicPartition,
        offset: int,
        token: str,
        begun_s: float,
        now_s: float,
        *,
        of_deposed: bool = False,
    ) -> bool:
        """Check an offset fetch that started at `begun_s` and returned `offset` (-1 for none). Raises Violation.

        Return False if that offset was already superseded, which only a deposed coordinator may return.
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
