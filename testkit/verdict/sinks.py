"""The addresses of a program's databases and APIs, and what their traffic shows. No I/O."""

import itertools
import re
from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import Final, NamedTuple

from testkit.local.cluster import HOST
from testkit.proxy.sink_relay import SinkFault
from testkit.proxy.sink_requests import HTTP, POSTGRESQL, Effect, Request

_ADDRESS: Final = re.compile(
    r"(?P<before>(?:jdbc:)?(?P<scheme>[a-z][a-z0-9]*)[\w+.-]*://(?:[^/?#]*@)?)?"
    r"(?P<host>\[[0-9a-fA-F:.]+\]|[\w.-]+)(?::(?P<port>[0-9]{1,5}))?(?P<after>[/?#;].*)?",
    re.DOTALL,
)
_DEFAULT_PORTS: Final = {
    "http": 80,
    "https": 443,
    "postgres": 5432,
    "postgresql": 5432,
    "mysql": 3306,
    "redis": 6379,
    "mongodb": 27017,
}
#: The transient errors of each protocol. Programs treat them differently, and the last one lasts longest.
_ERRORS: Final = {HTTP: ("429", "500", "503"), POSTGRESQL: ("40P01", "53100")}
_SERIALIZATION_FAILURE: Final = "40001"
_LONE_TARGETS_MAX: Final = 4


@dataclass(frozen=True)
class Sink:
    """A database or an API, whose address the program takes from an environment variable."""

    variable: str
    host: str
    port: int
    #: The variable's value, which may hold a password.
    address: str = field(repr=False)

    def address_through(self, relay_port: int) -> str:
        """Return the variable's value, with the relay in place of the sink."""
        if self.address.isdigit():
            return str(relay_port)
        parts = _ADDRESS.fullmatch(self.address)
        assert parts is not None, "`parse_sink` has accepted it"
        return f"{parts['before'] or ''}{HOST}:{relay_port}{parts['after'] or ''}"


def parse_sink(text: str, environment: Mapping[str, str]) -> Sink:
    """Parse `VARIABLE=ADDRESS`, or the name of a variable that is set. Raises ValueError."""
    variable, _, address = text.partition("=")
    if not (variable.isidentifier() and variable.isascii()):
        raise ValueError("begin with the variable from which the program takes the address, as in DATABASE_URL=URL")
    if not (address := address or environment.get(variable, "")):
        raise ValueError(f"{variable} is not set -> set it, or pass {variable}=URL")
    host, port = HOST, 0
    if address.isascii() and address.isdigit():
        port = int(address)
    elif (parts := _ADDRESS.fullmatch(address)) and "+srv:" not in (parts["before"] or ""):
        host, port = parts["host"].strip("[]"), int(parts["port"] or _DEFAULT_PORTS.get(parts["scheme"], 0))
    if not 0 < port < 2**16:
        raise ValueError(f"{variable} must be a URL with one host and its port, HOST:PORT, or a port of {HOST}")
    return Sink(variable, host, port, address)


class Step(NamedTuple):
    """One of the faults that a sink gets in turn, with its name for the report."""

    name: str
    fault: SinkFault


@dataclass
class SinkUse:
    """A summary of what a program sends to one sink while it works on its input, and the faults that fit."""

    variable: str
    #: Empty if the relay cannot read the traffic.
    protocol: str = ""
    effects: set[Effect] = field(default_factory=set)
    targets: Counter[str] = field(default_factory=Counter)
    #: The targets, and also the commits and deletions.
    kinds: Counter[str] = field(default_factory=Counter)

    def observe(self, request: Request) -> None:
        self.protocol = request.protocol or self.protocol
        self.effects.add(request.effect)
        if request.is_write:
            self.kinds[kind_of(request)] += 1
        if request.target:
            self.targets[request.target] += 1

    @property
    def has_writes(self) -> bool:
        return not self.effects.isdisjoint((Effect.WRITE, Effect.COMMIT))

    @property
    def can_get_errors(self) -> bool:
        return self.protocol in _ERRORS

    @property
    def lasting_error(self) -> str:
        """Empty if the sink can get no error responses."""
        return _ERRORS[self.protocol][-1] if self.can_get_errors else ""

    @property
    def _repeated_targets(self) -> list[str]:
        """The most used come first. A path that occurs once may have an id in it."""
        return [name for name, times in self.targets.most_common() if times > 1]

    @property
    def usual_kinds(self) -> list[str]:
        """The most used kinds of writes. A path that each of the two runs has only once may have an id in it."""
        return [name for name, times in self.kinds.most_common(_LONE_TARGETS_MAX) if times > 2]

    def is_work(self, request: Request) -> bool:
        """Return whether a fault should hit this request: a write, or else a read, or else anything."""
        if self.has_writes:
            return request.is_write
        return request.effect is Effect.READ or Effect.READ not in self.effects

    def is_last_step(self, request: Request) -> bool:
        """Return whether the sink has stored the work once it responds to this request."""
        is_pending = request.effect is Effect.WRITE and Effect.COMMIT in self.effects and not request.is_autocommit
        return self.is_work(request) and not is_pending

    def cuts(self) -> list[Step]:
        """Return a cut at the writes, which a cut at an earlier request would hide, and then one at all requests."""
        at_writes = Step("a cut connection at a write", SinkFault("refuse", 0, self.is_work, self.variable))
        return [*([at_writes] if self.has_writes else []), Step("an outage", SinkFault("refuse", sink=self.variable))]

    def errors(self) -> list[Step]:
        """Return the errors. Some hit only one request of the work, as a checked write hides an unchecked one."""
        *brief, lasting = _ERRORS[self.protocol]

        def step(error: str, place: str = "", selects: Callable[[Request], bool] = self.is_work) -> Step:
            def is_hit(request: Request) -> bool:
                return request.protocol == self.protocol and request.effect is not Effect.UNKNOWN and selects(request)

            return Step(f"{error_name(error)}{place}", SinkFault("error", 0, is_hit, self.variable, error))

        steps = [step(each) for each in brief]
        if Effect.COMMIT in self.effects:
            steps.append(step(_SERIALIZATION_FAILURE, " at a commit", lambda request: request.effect is Effect.COMMIT))
        targets = self._repeated_targets[:_LONE_TARGETS_MAX]
        if len(targets) > 1:
            steps += [step(lasting, f" only for {name}", partial(self._spares_others, name)) for name in targets]
        return [*steps, step(lasting)]

    def single_error(self, input_count: int) -> Step | None:
        """Return an error for only the third write to the most used target, if the inputs have writes of their own."""
        target, times = max(self.targets.items(), key=lambda each: each[1], default=("", 0))
        if times < input_count:
            return None
        error = self.lasting_error
        numbers = itertools.count(1)
        fault = SinkFault("error", 1, lambda each: each.target == target and next(numbers) == 3, self.variable, error)
        return Step(f"{error_name(error)} between writes that succeed", fault)

    def _spares_others(self, target: str, request: Request) -> bool:
        """Select the writes to `target`, and to places where the program may park a record after the error."""
        return bool(request.target) and (request.target == target or request.target not in self.targets)


def kind_of(request: Request) -> str:
    """Return what a write has in common with its repetitions, or "" for another request."""
    if request.effect is Effect.WRITE:
        return request.target or ("DELETE" if request.protocol else "a write")
    return "COMMIT" if request.is_write else ""


def error_name(error: str) -> str:
    return f"status {error}" if error in _ERRORS[HTTP] else f"error {error}"
