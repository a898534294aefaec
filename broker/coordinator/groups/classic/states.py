"""The states of a classic group, each with its own deadline and data.

Empty -> PreparingRebalance (members join) -> CompletingRebalance (the leader assigns) -> Stable -> PreparingRebalance
and so on. Any state goes to Dead when this broker stops coordinating the group. Source: KIP-62, KIP-134 (initial
delay).
"""

from dataclasses import dataclass
from typing import ClassVar


@dataclass(slots=True)
class Empty:
    """The group has no members, but may have pending member ids."""

    name: ClassVar[str] = "Empty"


@dataclass(slots=True, kw_only=True)
class InitialDelay:
    """The delay of an empty group's first rebalance. It is extended while more members keep joining (KIP-134)."""

    #: The length of the current wait, which ends at the state's deadline.
    step_ms: int
    #: The maximum remaining time after the current wait.
    remaining_ms: int
    #: Whether a member joined during the current wait.
    joined: bool = False


@dataclass(slots=True, kw_only=True)
class PreparingRebalance:
    """The join phase: members that have rejoined wait for the others until the deadline."""

    name: ClassVar[str] = "PreparingRebalance"

    deadline_ms: int
    #: Set if the group was empty. The phase then lasts until the deadline, even if all known members have joined.
    initial: InitialDelay | None = None


@dataclass(slots=True, kw_only=True)
class CompletingRebalance:
    """The sync phase: a generation has started, and the members wait for the leader's assignment."""

    name: ClassVar[str] = "CompletingRebalance"

    #: The deadline for the `missing` members to send SyncGroup.
    deadline_ms: int
    #: Ids of members that have not sent their SyncGroup.
    missing: set[str]


@dataclass(slots=True, kw_only=True)
class Stable:
    """The assignment is known, though some members may not have fetched it yet."""

    name: ClassVar[str] = "Stable"

    #: Unused while `missing` is empty.
    deadline_ms: int
    missing: set[str]


@dataclass(slots=True)
class Dead:
    """This broker does not coordinate the group any more."""

    name: ClassVar[str] = "Dead"


State = Empty | PreparingRebalance | CompletingRebalance | Stable | Dead
