"""The network of a lab: one namespace per node, one for the clients, and one for the bridge between them.

Links can be cut or slowed down. The host's namespace is not changed: a thread that connects to the nodes first enters
the clients' namespace, and the threads that it starts inherit it.
"""

import ctypes
import os
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from types import TracebackType
from typing import Final

from tests.chaos.machine import CommandFailed, NotAllowed, owned_name, run

#: The machine number of the clients. Nodes use their node ids.
CLIENTS: Final = 100
_CLONE_NEWNET: Final = 0x40000000
_NAMESPACES: Final = Path("/run/netns")


@dataclass(frozen=True, slots=True)
class Cut:
    """Drops packets from `source` to `target`. If `ports` is set, only packets from or to those ports are dropped."""

    source: int
    target: int
    ports: tuple[int, ...] = ()
    #: Whether packets from those ports still pass, so that `target` can use them on `source`.
    only_to_ports: bool = False

    def rule(self) -> list[str]:
        side = "--dports" if self.only_to_ports else "--ports"
        of_ports = ["-p", "tcp", "-m", "multiport", side, ",".join(map(str, self.ports))] if self.ports else []
        return ["INPUT", "-s", address(self.source), *of_ports, "-j", "DROP"]


def address(machine: int) -> str:
    return f"10.99.0.{machine}"


class Network:
    """A context manager that moves the calling thread into the clients' namespace. Raises CommandFailed."""

    def __init__(self, nodes: Sequence[int]) -> None:
        self._machines = (*nodes, CLIENTS)
        self._cuts: list[Cut] = []
        self._slow: list[int] = []
        self._undo = ExitStack()

    def __enter__(self) -> "Network":
        with ExitStack() as undo:
            hub = self._add_namespace(undo, "hub")
            run("ip", "-n", hub, "link", "add", "bridge", "type", "bridge")
            run("ip", "-n", hub, "link", "set", "bridge", "up")
            for machine in self._machines:
                name, cable = self._add_namespace(undo, str(machine)), f"to-{machine}"
                run("ip", "-n", hub, "link", "add", cable, "type", "veth", "peer", "name", "eth0", "netns", name)
                run("ip", "-n", hub, "link", "set", cable, "master", "bridge", "up")
                run("ip", "-n", name, "addr", "add", f"{address(machine)}/24", "dev", "eth0")
                run("ip", "-n", name, "link", "set", "eth0", "up")
                self._filter(machine, "-F", "INPUT")
            undo.enter_context(_inside(self._namespace(CLIENTS)))
            self._undo = undo.pop_all()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._undo.close()

    def command_inside(self, machine: int, *arguments: str) -> list[str]:
        """Return a command line that runs `arguments` in the network namespace of `machine`."""
        return ["nsenter", f"--net={self._namespace(machine)}", *arguments]

    def cut(self, *cuts: Cut) -> None:
        """Start dropping these packets. Connections stay open but receive nothing."""
        for cut in cuts:
            self._filter(cut.target, "-A", *cut.rule())
            self._cuts.append(cut)

    def join(self, *cuts: Cut) -> None:
        """Undo cuts. A cut that was made twice must be undone twice."""
        for cut in cuts:
            self._filter(cut.target, "-D", *cut.rule())
            self._cuts.remove(cut)

    def cut_pair(self, one: int, other: int, ports: tuple[int, ...] = ()) -> list[Cut]:
        """Cut both directions; returns the cuts."""
        cuts = [Cut(one, other, ports), Cut(other, one, ports)]
        self.cut(*cuts)
        return cuts

    def slow(self, machine: int, *, rate: str, loss: float) -> None:
        """Limit a machine's outgoing traffic to `rate` (such as 3mbit), and drop the fraction `loss` of its incoming
        packets.

        Packets over the rate are queued for up to 400 ms and then dropped. Raises NotAllowed.
        """
        shape = ["root", "tbf", "rate", rate, "burst", "16kb", "latency", "400ms"]
        lossy = ["-i", "eth0", "-m", "statistic", "--mode", "random", "--probability", str(loss), "-j", "DROP"]
        try:
            run(*self.command_inside(machine, "tc", "qdisc", "add", "dev", "eth0", *shape))
            self._slow.append(machine)
            self._filter(machine, "-A", "INPUT", *lossy)
        except CommandFailed as error:
            raise NotAllowed(f"links cannot be made slow here: {error}") from None

    def heal(self) -> None:
        """Undo all cuts and rate limits."""
        for machine in self._machines:
            self._filter(machine, "-F", "INPUT")
        self._cuts.clear()
        for machine in self._slow:
            run(*self.command_inside(machine, "tc", "qdisc", "del", "dev", "eth0", "root"))
        self._slow.clear()

    def _filter(self, machine: int, *arguments: str) -> None:
        run(*self.command_inside(machine, "iptables", "-w", *arguments))

    def _namespace(self, machine: int) -> Path:
        return _NAMESPACES / owned_name(str(machine))

    def _add_namespace(self, undo: ExitStack, name: str) -> str:
        namespace = owned_name(name)
        run("ip", "netns", "add", namespace)
        undo.callback(run, "ip", "netns", "del", namespace)
        run("ip", "-n", namespace, "link", "set", "lo", "up")
        return namespace


@contextmanager
def _inside(namespace: Path) -> Iterator[None]:
    """Move the calling thread into a network namespace, and back."""
    before = os.open("/proc/thread-self/ns/net", os.O_RDONLY | os.O_CLOEXEC)
    try:
        inside = os.open(namespace, os.O_RDONLY | os.O_CLOEXEC)
        try:
            _set_namespace(inside)
        finally:
            os.close(inside)
        try:
            yield
        finally:
            _set_namespace(before)
    finally:
        os.close(before)


def _set_namespace(descriptor: int) -> None:
    # os.setns came with Python 3.12.
    library = ctypes.CDLL(None, use_errno=True)
    if library.setns(descriptor, _CLONE_NEWNET) != 0:
        raise CommandFailed(f"setns: {os.strerror(ctypes.get_errno())}")
