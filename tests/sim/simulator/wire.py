"""Simulated connections between processes, with delay, loss, partitions and resets.

A connection delivers payloads in order in both directions until it breaks, which may drop the last payloads in flight.
A partition (a cut) delays payloads, as retransmission does, until it heals or a keepalive times out. Killing a process
resets its connections at once, but a machine without power sends nothing.
"""

import contextvars
import random
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from typing import Any, Final

from cluster.ids import Endpoint
from tests.sim.simulator.loop import Process, SimLoop

#: The keepalive interval.
KEEPALIVE_S: Final = 1.0
_KEEPALIVE_SPREAD_S: Final = 0.3
REFUSED: Final = "nobody listens on"
#: The delay from healing a cut to retransmitting the blocked payloads.
_RETRANSMIT_S: Final = (0.01, 0.6)
_EPHEMERAL_PORT_FIRST: Final = 32768
_GAP_S: Final = 1e-7


@dataclass(frozen=True, slots=True, kw_only=True)
class Weather:
    """Network conditions. Times are in seconds, and the other fields are probabilities per payload."""

    delay_s: tuple[float, float] = (0.0001, 0.001)
    #: The probability of a thirtyfold delay.
    slow: float = 0.005
    #: The probability of loss and retransmission.
    loss: float = 0.0
    #: The probability of a connection reset.
    reset: float = 0.0


@dataclass(frozen=True, slots=True)
class Listener:
    """`accept(end, hello)` is called outside any process when a connection arrives."""

    process: Process
    accept: Callable[["End", Any], None]


class End:
    """One side of a connection. `on_data` and `on_broken` are called outside any process."""

    def __init__(self, network: "Network", process: Process | None, *, keepalive: bool) -> None:
        self.peer: End
        self.process = process
        self.machine = process.machine if process is not None else ""
        self.keepalive = keepalive
        #: Whether this side was closed or has learned that the peer is gone.
        self.broken = False
        #: Bytes that the other side has not consumed yet.
        self.outstanding = 0
        #: The number of consecutive failed keepalives, and the silence that breaks the connection.
        self.strikes = 0
        self.silence_s = 2 * KEEPALIVE_S
        self.on_data: Callable[[Any, int], None] = lambda _payload, _size: None
        self.on_broken: Callable[[str], None] = lambda _reason: None
        self.on_consumed: Callable[[], None] = lambda: None
        self._network = network
        self._last_s = 0.0
        self._stalled: list[Callable[[], None]] = []
        self._deaf = False
        #: The endpoint that this side has connected to. None on the side that accepted.
        self.target: Endpoint | None = None

    def send(self, payload: Any, size: int) -> None:
        """Send `payload` after all earlier ones."""
        if self.broken or not self._is_running():
            return
        self.outstanding += size
        network = self._network
        limit = min(network.size_limits.get(self.machine, size), network.arrival_limits.get(self.peer.machine, size))
        if size > limit and self.machine != self.peer.machine:
            # All later payloads wait behind this one, until the keepalive ends the connection.
            self._deaf = True
            network.at(network.now_s() + self.silence_s, partial(self._reset, "keepalive: no answer"))
        if network.chance(network.weather.reset):
            self._travel(lambda: self._reset("reset by the network"), in_order=False)
        self._travel(lambda: self._deliver(payload, size))

    def consumed(self, size: int) -> None:
        """Record that this side has consumed `size` bytes from the peer."""
        self.peer.outstanding -= size
        self.peer.on_consumed()

    def close(self, *, in_order: bool | None = None) -> None:
        """Close the connection and notify the peer, either after the payloads in flight (`in_order`) or before them."""
        if self.broken:
            return
        self.broken = True
        if self._is_running():
            ordered = self._network.chance(0.5) if in_order is None else in_order
            self._travel(lambda: self.peer.fail("closed by the other side"), in_order=ordered)
        self._network.forget_when_over(self)

    def fail(self, reason: str) -> None:
        """Mark the connection as broken."""
        if not self.broken:
            self.broken = True
            self._network.forget_when_over(self)
            self.on_broken(reason)

    def on_process_death(self) -> None:
        """Close the connection as the operating system does when a process dies."""
        self.broken = True
        if self._network.has_power(self.machine):
            self._travel(lambda: self.peer.fail("reset: the process ended"), in_order=self._network.chance(0.5))
        self._network.forget_when_over(self)

    def is_answered(self) -> bool:
        """Return whether a keepalive ping would get a reply."""
        peer, network = self.peer, self._network
        if peer.process is None:
            return True
        cut = network.is_cut(self.machine, peer.machine) or network.is_cut(peer.machine, self.machine)
        return peer.process.alive and not peer.process.paused and not peer.broken and not cut

    def flush(self) -> None:
        """Retransmit the payloads that a cut has blocked."""
        if self._network.is_cut(self.machine, self.peer.machine):
            return
        stalled, self._stalled = self._stalled, []
        for action in stalled:
            action()

    @property
    def is_stalled(self) -> bool:
        return bool(self._stalled)

    def _is_running(self) -> bool:
        return self.process is not None and self.process.alive

    def _travel(self, action: Callable[[], None], *, in_order: bool = True) -> None:
        network = self._network
        at_s = network.now_s() + network.delay()
        if in_order:
            # Keep delivery times distinct, to preserve their order.
            at_s = self._last_s = max(self._last_s + _GAP_S, at_s)
        network.at(at_s, lambda: self._arrive(action))

    def _arrive(self, action: Callable[[], None]) -> None:
        if self._stalled or self._network.is_cut(self.machine, self.peer.machine):
            self._stalled.append(action)
        else:
            action()

    def _reset(self, reason: str) -> None:
        self._deaf = True
        self.fail(reason)
        self.peer.fail(reason)

    def _deliver(self, payload: Any, size: int) -> None:
        peer, network = self.peer, self._network
        if self._deaf or not network.has_power(peer.machine):
            return
        if peer.broken or peer.process is None or not peer.process.alive:
            # Nothing listens on the port, so the operating system refuses the connection.
            self._deaf = True
            peer._travel(lambda: self.fail("reset: nobody is there"), in_order=False)
            return
        network.delivered(self.process, peer.process, size)
        peer.on_data(payload, size)


class Network:
    """All machines and the connections between them."""

    def __init__(self, loop: SimLoop, seed: int, weather: Weather | None = None) -> None:
        self.weather = weather if weather is not None else Weather()
        self.listeners: dict[Endpoint, Listener] = {}
        #: For a machine and a host name, the host whose address that machine's cache of names has instead.
        self.stale_names: dict[tuple[str, str], str] = {}
        #: The machines whose payloads of more bytes than this never arrive, as with a wrong MTU.
        self.size_limits: dict[str, int] = {}
        #: The same for the payloads that are sent to a machine.
        self.arrival_limits: dict[str, int] = {}
        self.messages = 0
        self._loop = loop
        self._random = random.Random(seed)
        self._cuts: dict[tuple[str, str], int] = {}
        self._hidden: set[tuple[str, Endpoint]] = set()
        self._dark: set[str] = set()
        self._ends: dict[End, None] = {}
        #: The processes whose death the network is notified of.
        self._known: dict[Process, None] = {}
        self._context = contextvars.Context()
        self._next_port = _EPHEMERAL_PORT_FIRST
        self._is_ticking = False

    # Faults

    def cut(self, source: str, target: str) -> None:
        """Block traffic from `source` to `target`. Cuts are counted, and each must be healed."""
        self._cuts[source, target] = self._cuts.get((source, target), 0) + 1

    def heal(self, source: str, target: str) -> None:
        left = self._cuts.get((source, target), 0) - 1
        if left > 0:
            self._cuts[source, target] = left
            return
        self._cuts.pop((source, target), None)
        for end in tuple(self._ends):
            if end.is_stalled and (end.machine, end.peer.machine) == (source, target):
                self.at(self.now_s() + self._random.uniform(*_RETRANSMIT_S), end.flush)

    def hide(self, source: str, target: Endpoint) -> None:
        """Drop what `source` sends to one port. Its connections to that port break."""
        self._hidden.add((source, target))
        for end in tuple(self._ends):
            if (end.machine, end.target) == (source, target):
                for side in (end, end.peer):
                    self.at(self.now_s() + KEEPALIVE_S, partial(side.fail, "the port is hidden"))

    def reveal(self, source: str, target: Endpoint) -> None:
        self._hidden.discard((source, target))

    def can_connect(self, source: str, target: Endpoint) -> bool:
        return not (
            (source, target) in self._hidden or self.is_cut(source, target.host) or self.is_cut(target.host, source)
        )

    def is_cut(self, source: str, target: str) -> bool:
        return (source, target) in self._cuts

    def switch_off(self, machine: str) -> None:
        """Disconnect a machine silently. Its processes must be killed after this call, not before."""
        self._dark.add(machine)

    def switch_on(self, machine: str) -> None:
        self._dark.discard(machine)

    def has_power(self, machine: str) -> bool:
        return machine not in self._dark

    # Connections

    def resolve(self, source: str, target: Endpoint) -> Endpoint:
        host = self.stale_names.get((source, target.host))
        return target if host is None else Endpoint(host, target.port)

    def listen(self, endpoint: Endpoint, listener: Listener) -> Endpoint:
        """Returns the endpoint with its port. Raises OSError when the port is taken."""
        if endpoint.port == 0:
            endpoint = Endpoint(endpoint.host, self._free_port(endpoint.host))
        known = self.listeners.get(endpoint)
        if known is not None and known.process.alive:
            raise OSError(98, f"cannot listen on {endpoint}: the port is taken")
        self.listeners[endpoint] = listener
        return endpoint

    def unlisten(self, endpoint: Endpoint, process: Process) -> None:
        known = self.listeners.get(endpoint)
        if known is not None and known.process is process:
            del self.listeners[endpoint]

    def connect(self, process: Process, target: Endpoint, hello: Any, size: int, *, keepalive: bool) -> End:
        """Start connecting and return the local end. It breaks if the connection is refused, but not if the peer is
        silent.
        """
        near = End(self, process, keepalive=keepalive)
        far = End(self, None, keepalive=keepalive)
        near.peer, far.peer, near.target = far, near, target
        self._register(near)
        far.machine = target.host
        self.at(self.now_s() + self.delay(), lambda: self._on_connect(near, far, target, hello, size))
        return near

    def open_ends(self) -> Iterator[tuple[Process, int]]:
        """Yield, for each side of each connection, its process and the bytes that the peer has not consumed."""
        for end in self._ends:
            if end.process is not None and not end.broken:
                yield end.process, end.outstanding

    def forget_when_over(self, end: End) -> None:
        if end.broken and (end.peer.broken or end.peer.process is None):
            self._ends.pop(end, None)
            self._ends.pop(end.peer, None)

    def _on_connect(self, near: End, far: End, target: Endpoint, hello: Any, size: int) -> None:
        if self.is_cut(near.machine, target.host) or not self.has_power(target.host) or near.broken:
            return
        if (near.machine, target) in self._hidden:
            return
        listener = self.listeners.get(target)
        if listener is None or not listener.process.alive:
            if not self.is_cut(target.host, near.machine):
                self.at(self.now_s() + self.delay(), lambda: near.fail(f"{REFUSED} {target}"))
            return
        far.process, far.machine = listener.process, listener.process.machine
        self._register(far)
        self.delivered(near.process, far.process, size)
        listener.accept(far, hello)

    def _register(self, end: End) -> None:
        self._ends[end] = None
        assert end.process is not None
        process = end.process
        if process not in self._known:
            self._known[process] = None
            process.on_death.append(lambda: self.on_process_death(process))
        if not self._is_ticking:
            self._is_ticking = True
            self.at(self.now_s() + KEEPALIVE_S, self._tick)

    def on_process_death(self, process: Process) -> None:
        for end in tuple(self._ends):
            if end.process is process:
                end.on_process_death()
        for endpoint, listener in tuple(self.listeners.items()):
            if listener.process is process:
                del self.listeners[endpoint]

    def _tick(self) -> None:
        for end in tuple(self._ends):
            process = end.process
            if not end.keepalive or end.broken or process is None or not process.alive or process.paused:
                continue
            end.strikes = 0 if end.is_answered() else end.strikes + 1
            if end.strikes * KEEPALIVE_S >= end.silence_s:
                self.at(self.now_s() + self._random.uniform(0, _KEEPALIVE_SPREAD_S), _KeepaliveTimeout(end))
        self._is_ticking = bool(self._ends)
        if self._is_ticking:
            self.at(self.now_s() + KEEPALIVE_S, self._tick)

    def _free_port(self, host: str) -> int:
        while True:
            port, self._next_port = self._next_port, self._next_port + 1
            if Endpoint(host, port) not in self.listeners:
                return port

    # Time and randomness.

    def now_s(self) -> float:
        return self._loop.time()

    def at(self, at_s: float, action: Callable[[], None]) -> None:
        """Schedule `action` outside any process."""
        self._loop.call_at(at_s, action, context=self._context.copy())

    def chance(self, probability: float) -> bool:
        return probability > 0 and self._random.random() < probability

    def uniform(self, low: float, high: float) -> float:
        return self._random.uniform(low, high)

    def delay(self) -> float:
        weather = self.weather
        delay_s = self._random.uniform(*weather.delay_s)
        if self.chance(weather.slow):
            delay_s *= 30
        if self.chance(weather.loss):
            delay_s += self._random.uniform(0.2, 0.5)
        return delay_s

    def delivered(self, source: Process | None, target: Process, size: int) -> None:
        self.messages += 1
        self._loop.note(source, target, size)


class _KeepaliveTimeout:
    """A keepalive timeout."""

    def __init__(self, end: End) -> None:
        self._end = end

    def __call__(self) -> None:
        end = self._end
        if end.process is not None and end.process.alive and not end.broken:
            end.close(in_order=False)
            end.on_broken("keepalive: no answer")
