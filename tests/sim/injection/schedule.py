"""Parses and formats fault schedules, for both simulated and real nodes. Each line is one fault:

    at 12.3 kill node 2
    at 14 kill broker leader for 3 s
    at 15 cut one way controller to node-3 for 0.5 s
    at 16 crash broker 1 after 5 changes
    at 17 clock jump 2 by -1000 ms

Times are seconds since the clients started, and `#` begins a comment. The target is a node id, or a role that is
resolved when the fault starts: `leader` (of the first partition that has one) or `controller`.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

#: The maximum number of faults in a schedule file.
FAULTS_MAX: Final = 10_000


class FaultKind(StrEnum):
    KILL_BROKER = "kill broker"
    KILL_CONTROLLER = "kill controller"
    KILL_NODE = "kill node"
    KILL_ALL = "kill all"
    #: A crash in the middle of an operation, at one of the next disk changes.
    CRASH_BROKER = "crash broker"
    CRASH_CONTROLLER = "crash controller"
    STOP_BROKER = "stop broker"
    POWER = "power cut"
    POWER_ALL = "power cut all"
    PAUSE_BROKER = "pause broker"
    PAUSE_NODE = "pause node"
    CUT = "cut"
    CUT_ONE_WAY = "cut one way"
    ISOLATE = "isolate"
    SLOW_DISK = "slow disk"
    FULL_DISK = "full disk"
    SYNC_ERROR = "sync error"
    CLOCK_JUMP = "clock jump"
    #: The brokers' disks fill up with their own files, so that only their reserves are left.
    FILL_ALL = "fill all"
    #: One bit changes in some file of the node.
    BIT_ROT = "bit rot"
    #: A file of the broker is deleted, shortened, replaced by an earlier version, or changed by one bit.
    LOSE_FILE = "lose file"
    CUT_FILE = "cut file"
    OLD_FILE = "old file"
    FLIP_FILE = "flip file"
    #: Some records are damaged on all their replicas.
    LOSE_ALL_COPIES = "lose all copies"


FILE_FAULTS: Final = (FaultKind.LOSE_FILE, FaultKind.CUT_FILE, FaultKind.OLD_FILE, FaultKind.FLIP_FILE)


class Target(StrEnum):
    """How a fault selects its node: by id, or by its role when the fault starts."""

    NODE = "node"
    LEADER = "leader"
    CONTROLLER = "controller"


#: Kinds that strike everybody, and so have no target.
_EVERYBODY: Final = (FaultKind.KILL_ALL, FaultKind.POWER_ALL, FaultKind.FILL_ALL, FaultKind.LOSE_ALL_COPIES)
_BETWEEN: Final = (FaultKind.CUT, FaultKind.CUT_ONE_WAY)
_CRASHES: Final = (FaultKind.CRASH_BROKER, FaultKind.CRASH_CONTROLLER)


@dataclass(frozen=True, slots=True, kw_only=True)
class Fault:
    """`number` is the count of disk changes for a crash, or the milliseconds of a clock jump; otherwise it is
    unused.
    """

    at_s: float
    kind: FaultKind
    target: Target = Target.NODE
    node: int = 1
    #: The other end of a cut.
    other: str = ""
    duration_s: float = 0.0
    number: int = 0

    def __str__(self) -> str:
        words = [f"at {self.at_s} {self.kind}"]
        if self.kind not in _EVERYBODY:
            words.append(str(self.node) if self.target is Target.NODE else str(self.target))
        if self.kind in _BETWEEN:
            words.append(f"to {self.other}")
        if self.kind in _CRASHES:
            words.append(f"after {self.number} changes")
        elif self.kind is FaultKind.CLOCK_JUMP:
            words.append(f"by {self.number} ms")
        if self.duration_s:
            words.append(f"for {self.duration_s} s")
        return " ".join(words)


class LastingKind(StrEnum):
    CUT = "cut one way"
    BROKER_PORT = "hidden port of a broker"
    CONTROLLER_PORT = "hidden port of a controller"
    DEAD_DISK = "dead disk"
    HUNG_DISK = "hung disk"
    SLOW_DISK = "slow disk"
    FULL_DISK = "full disk"
    #: All brokers' disks are small, and a compacted topic fills them with old values.
    SMALL_DISKS = "small disks"
    WRONG_CLOCK = "wrong clock"
    GONE = "gone"
    PAUSED = "paused"
    RESTARTS = "restarts"


@dataclass(frozen=True, slots=True, kw_only=True)
class LastingFault:
    """A fault of the one node that is not healed. Each kind uses only some fields, and no schedule file has them."""

    kind: LastingKind
    roles: tuple[str, ...] = ("controller", "broker")
    #: The other ends of the links, each as its distance from the node in the circle of ids.
    peers: tuple[int, ...] = (1, 2)
    #: Whether the traffic to the node is dropped, rather than that from the node.
    is_inward: bool = True
    #: Whether the machine of a node that is gone refuses no connection either.
    is_silent: bool = False
    skew_ms: int = 0
    #: For how long a process runs until it is killed again.
    life_s: float = 0.0


def format_schedule(faults: Iterable[Fault]) -> str:
    return "".join(f"{fault}\n" for fault in faults)


def parse_schedule(text: str) -> tuple[Fault, ...]:
    """Parse a schedule and sort its faults by time. Raises ValueError, which names the invalid line."""
    faults: list[Fault] = []
    for number, line in enumerate(text.splitlines(), 1):
        words = line.partition("#")[0].split()
        if not words:
            continue
        if len(faults) == FAULTS_MAX:
            raise ValueError(f"line {number}: more than {FAULTS_MAX} faults")
        try:
            faults.append(_parse(words))
        except (ValueError, IndexError) as error:
            raise ValueError(f"line {number}: {line.strip()!r} is no fault: {error}") from None
    return tuple(sorted(faults, key=lambda fault: fault.at_s))


def _parse(words: list[str]) -> Fault:
    if words.pop(0) != "at":
        raise ValueError("it begins with 'at'")
    at_s = float(words.pop(0))
    kind = _kind(words)
    target, node = Target.NODE, 1
    if kind not in _EVERYBODY:
        word = words.pop(0)
        if word.isdecimal():
            node = int(word)
        else:
            target = Target(word)
            if target is Target.NODE:
                raise ValueError("a node is named by its number")
    options: dict[str, str] = {}
    while words:
        option = words.pop(0)
        if option in options or option not in ("to", "after", "by", "for"):
            raise ValueError(f"{option!r} is not known here")
        options[option] = words.pop(0)
        if words and words[0] in ("s", "ms", "changes"):
            words.pop(0)
    if (kind in _BETWEEN) != ("to" in options):
        raise ValueError("a cut, and nothing else, is 'to' somebody")
    return Fault(
        at_s=at_s,
        kind=kind,
        target=target,
        node=node,
        other=options.get("to", ""),
        duration_s=float(options.get("for", 0)),
        number=int(options.get("after", options.get("by", 0))),
    )


def _kind(words: list[str]) -> FaultKind:
    """Remove the longest fault kind from the start of `words`, and return it."""
    for count in range(min(3, len(words)), 0, -1):
        name = " ".join(words[:count])
        if name in list(FaultKind):
            del words[:count]
            return FaultKind(name)
    raise ValueError("of no known kind")
