"""Consumer group members, each in its own process that can be closed or killed.

    MEMBER BOOTSTRAP TOPIC GROUP [INSTANCE]

The session timeout is 6 s, or 30 s with an INSTANCE id, because a restart is slow on a busy machine. A member commits
manually after every record or every few records, and leaves when its standard input closes. With
GROUP_PROTOCOL=consumer in its environment it uses the KIP-848 protocol, if its client supports that. Record values are
numbers. A member prints these JSON lines:

- {event: assigned, partitions}: its full assignment, after every change
- {event: record, partition, offset, value}
- {event: committed, partition, offset}: after a commit is acknowledged
- {event: refused, error}
"""

import itertools
import json
import os
import subprocess
import sys
import threading
from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from tests.e2e.harness import wait_for
from tests.interop.interface import TIMEOUT_S
from tests.interop.jvm import JAVA, KAFKA, TOOLS
from tests.interop.numbers import PARTITIONS, Numbers
from tests.interop.programs import HERE, missing_folder, missing_program
from tests.interop.python_members import MEMBERS


@dataclass(frozen=True, slots=True)
class Kind:
    """How a member of one client is started."""

    command: Sequence[str]
    env: dict[str, str] = field(default_factory=dict)
    missing: str | None = None
    #: Whether it can have an instance id (KIP-345).
    static: bool = True


KINDS: dict[str, Kind] = {
    name: Kind((sys.executable, "-m", "tests.interop.python_members", name)) for name in MEMBERS
} | {
    "java": Kind((*JAVA, "Member"), missing=missing_program("java") or missing_folder(KAFKA / "classes")),
    "franz-go": Kind((str(TOOLS / "go" / "franzmember"),), missing=missing_folder(TOOLS / "go" / "franzmember")),
    "sarama": Kind((str(TOOLS / "go" / "saramamember"),), missing=missing_folder(TOOLS / "go" / "saramamember")),
    "kafkajs": Kind(
        ("node", str(HERE / "js" / "member.js")),
        {"NODE_PATH": str(TOOLS / "js" / "node_modules")},
        missing_program("node") or missing_folder(TOOLS / "js" / "node_modules"),
        static=False,
    ),
}


@dataclass(frozen=True, slots=True)
class Event:
    """One output line, and the member that printed it."""

    member: "Member"
    fields: dict[str, Any]


class Group:
    """All past and present members of one group, and their events in the order received."""

    def __init__(self, kind: Kind, bootstrap: str, topic: str, name: str) -> None:
        self.name = name
        self.topic = topic
        self._kind = kind
        self._bootstrap = bootstrap
        self.members: list[Member] = []
        #: The values read by any member.
        self.values: set[int] = set()
        self._events: list[Event] = []
        self._lock = threading.Lock()

    def __enter__(self) -> "Group":
        return self

    def __exit__(self, *_: object) -> None:
        for member in self.members:
            member.kill()

    def start(self, instance: str | None = None, kind: Kind | None = None) -> "Member":
        """Start a member, of the group's default client unless `kind` is given."""
        kind = kind or self._kind
        command = [*kind.command, self._bootstrap, self.topic, self.name, *([instance] if instance else [])]
        member = Member(self, command, kind.env)
        self.members.append(member)
        return member

    def hear(self, event: Event) -> None:
        with self._lock:
            self._events.append(event)
        if event.fields["event"] == "record":
            self.values.add(event.fields["value"])

    @property
    def events(self) -> list[Event]:
        with self._lock:
            return list(self._events)

    def redelivered_behind_a_commit(self) -> list[dict[str, Any]]:
        """Return the records that a member read although they were committed before it was assigned their partition."""
        committed: dict[int, int] = {}
        floors: dict[Member, dict[int, int]] = {}
        wrong = []
        for event in self.events:
            fields = event.fields
            match fields["event"]:
                case "assigned":
                    known = floors.get(event.member, {})
                    owned = {partition: committed.get(partition, 0) for partition in fields["partitions"]}
                    # A retained partition is not read again, so it keeps its old floor.
                    floors[event.member] = {n: known.get(n, floor) for n, floor in owned.items()}
                case "committed":
                    partition = fields["partition"]
                    committed[partition] = max(committed.get(partition, 0), fields["offset"])
                case "record":
                    if fields["offset"] < floors.get(event.member, {}).get(fields["partition"], 0):
                        wrong.append(fields)
        return wrong


class Member:
    """One process."""

    def __init__(self, group: Group, command: Sequence[str], env: dict[str, str]) -> None:
        self._group = group
        self._process = subprocess.Popen(
            command,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            env=os.environ | env,
            cwd=TOOLS.parent,
        )
        self._errors = bytearray()
        self._threads = [threading.Thread(target=target, daemon=True) for target in (self._listen, self._keep_errors)]
        for thread in self._threads:
            thread.start()

    def _listen(self) -> None:
        assert self._process.stdout is not None
        for line in self._process.stdout:
            self._group.hear(Event(self, json.loads(line)))

    def _keep_errors(self) -> None:
        assert self._process.stderr is not None
        for line in self._process.stderr:
            self._errors = (self._errors + line)[-4000:]

    @property
    def assignments(self) -> list[list[int]]:
        """Return all assignments that the member has had, in order."""
        return [
            event.fields["partitions"]
            for event in self._group.events
            if event.member is self and event.fields["event"] == "assigned"
        ]

    @property
    def partitions(self) -> list[int]:
        assert self._process.poll() is None, f"the member ended: {self._errors.decode(errors='replace')}"
        return self.assignments[-1] if self.assignments else []

    def has(self, count: int) -> None:
        """Wait until the member has `count` partitions."""
        wait_for(lambda: len(self.partitions) == count or None, f"{count} partitions for a member", 2 * TIMEOUT_S)

    def close(self) -> None:
        """Make the member leave its group and exit."""
        assert self._process.stdin is not None
        self._process.stdin.close()
        self._process.wait(TIMEOUT_S)
        self._threads[0].join(TIMEOUT_S)
        assert self._process.returncode == 0, self._errors.decode(errors="replace")

    def kill(self) -> None:
        self._process.kill()
        self._process.wait(TIMEOUT_S)
        self._threads[0].join(TIMEOUT_S)


def all_read(group: Group, numbers: set[int]) -> None:
    """Wait until the group has read every number. The timeout restarts whenever it makes progress."""
    missing = numbers - group.values
    while missing:
        what = f"reader of any of {len(missing)} numbers, {min(missing)} the first"
        missing = wait_for(partial(_fewer, missing, group), what, 2 * TIMEOUT_S)


def _fewer(missing: set[int], group: Group) -> set[int] | None:
    left = missing - group.values
    return left if len(left) < len(missing) else None


def share(*members: Member) -> None:
    """Wait until every partition is assigned to exactly one of the members, and each member has at least one."""

    def shared() -> bool | None:
        owned = [member.partitions for member in members]
        return (all(owned) and sorted(itertools.chain(*owned)) == list(range(PARTITIONS))) or None

    wait_for(shared, "partitions shared by all members", 2 * TIMEOUT_S)


def come_and_go(group: Group, source: Numbers) -> None:
    """Let members join, leave and crash. Each time the others take over, and no committed record is read again."""
    first = group.start()
    first.has(PARTITIONS)
    all_read(group, source.write(40))
    second = group.start()
    share(first, second)
    all_read(group, source.write(40))
    first.close()
    second.has(PARTITIONS)
    all_read(group, source.write(40))
    second.kill()
    numbers = source.write(40)
    third = group.start()
    third.has(PARTITIONS)
    all_read(group, numbers)
    third.close()
    assert group.redelivered_behind_a_commit() == []
