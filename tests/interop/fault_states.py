"""The states in which Blumfeld differs from Apache Kafka, and what becomes of each call of callers.py in them.

The rows of "Differences from Apache Kafka" in docs/protocol.md that act in each state:

- TxnOffsetCommit takes 4.5 s: AddOffsetsToTxn.
- the controller is down: none, while the brokers hear each other.
- a broker survives alone: a leader without controllers and followers; Stable offsets.
- a broker is cut off: those two; a broker without the controllers; Fetch from a follower.
- one broker or all nodes stall for 4 s: Failure detection; `acks=1` after a pause; ISR; Preferred leaders.
- a broker is killed: Failure detection; Metadata during a failover; Produce at a new leader; Preferred leaders.
- a broker is stopped, or starts slowly: Controlled shutdown; Metadata during a failover; Produce after a restart;
  Preferred leaders.
"""

import itertools
import signal
import time
from collections.abc import Callable, Collection, Iterable, Mapping
from contextlib import ExitStack
from typing import NamedTuple

from cluster.wire.messages.transactions import TXN_OFFSET_COMMIT
from tests.interop.callers import Caller
from tests.interop.slow_network import slow_network
from tests.interop.steady_sends import SteadySender
from tests.interop.twin_cluster import CONTROLLER, FIRST, NODES, SECOND, TwinCluster

#: From the best to the worst: no call fails; none fails, but none ends while the state lasts; a call fails; the calls
#: do not work again after the state has ended.
OUTCOMES = ("works", "waits", "fails", "breaks")
#: How long a call that is expected to succeed may take.
_PATIENCE_S = 90
_NUMBERS = itertools.count()


class State(NamedTuple):
    """`enter` causes it. Only calls that begin `settle_s` later show that a client works in it."""

    enter: Callable[[TwinCluster], object]
    settle_s: float = 0
    #: How long each TxnOffsetCommit request takes to reach its broker.
    offsets_delay_s: float = 0
    #: Whether each producer also writes to a missing topic once. kafkajs breaks if that meets a broker's death.
    misses: bool = False


def _stall(cluster: TwinCluster, duration_s: float, *node_ids: int) -> None:
    cluster.send_signal(signal.SIGSTOP, *node_ids)
    time.sleep(duration_s)
    cluster.send_signal(signal.SIGCONT, *node_ids)


def _start_slowly(cluster: TwinCluster) -> None:
    cluster.stop(FIRST)
    cluster.start(FIRST)
    for _ in range(8):
        time.sleep(1.5)
        _stall(cluster, 1.5, FIRST)


STATES = {
    "offsets are late": State(lambda _: None, offsets_delay_s=4.5),
    "the controller is down": State(lambda cluster: cluster.kill(CONTROLLER), settle_s=9, misses=True),
    "a broker survives alone": State(lambda cluster: cluster.kill(CONTROLLER, SECOND), settle_s=9),
    "a broker is cut off": State(lambda cluster: [each.cut() for each in cluster.relays], settle_s=12, misses=True),
    "a broker stalls": State(lambda cluster: _stall(cluster, 4, FIRST), settle_s=3),
    "all nodes stall": State(lambda cluster: _stall(cluster, 4, *NODES), settle_s=3),
    "a broker is killed": State(lambda cluster: cluster.kill(FIRST)),
    "a broker is stopped": State(lambda cluster: cluster.stop(FIRST)),
    "a broker starts slowly": State(_start_slowly),
}


class Outcome(NamedTuple):
    name: str
    #: The distinct errors.
    errors: list[str]


def go_through(
    cluster: TwinCluster,
    state: State,
    clients: Iterable[str],
    expected: Mapping[str, str] | None = None,
    program: type[Caller | SteadySender] = Caller,
) -> dict[str, Outcome]:
    """Return the outcome of each "CLIENT CALL".

    With `expected` outcomes, it waits long for the successes that they promise, and not for any others.
    """
    names = {client: f"{client}-{next(_NUMBERS)}" for client in clients}
    cluster.restore()
    cluster.create_topics(*names.values())
    cluster.restore()
    with ExitStack() as stack:
        bootstrap, delays_s = cluster.bootstrap, {}
        if state.offsets_delay_s:
            network = stack.enter_context(slow_network(bootstrap, bytes_per_s=10**9, delay_s=0))
            bootstrap, delays_s = network.bootstrap, network.request_delays_s
        callers = {}
        for client, name in names.items():
            callers[client] = program(client, bootstrap, name, cluster.directory / f"{name}.errors")
            stack.callback(callers[client].stop)
        calls = {f"{client} {call}": (caller, call) for client, caller in callers.items() for call in program.calls}

        def without_success(awaited: Collection[str], recording_s: float) -> set[str]:
            """Wait for one more success of the calls with an `awaited` outcome. Return all calls without one."""
            keys = [key for key in calls if expected is None or expected[key] in awaited]
            since_s, timeout_s = time.monotonic(), recording_s if expected is None else _PATIENCE_S
            while True:
                left = {key for key, (caller, call) in calls.items() if not caller.has_succeeded(call, since_s)}
                if left.isdisjoint(keys) or time.monotonic() > since_s + timeout_s:
                    return left
                time.sleep(0.1)

        left = without_success(OUTCOMES, _PATIENCE_S)
        assert not left, {key: calls[key][0].errors(calls[key][1])[-1:] for key in left}
        for caller, call in calls.values():
            caller.results[call].clear()
        delays_s[TXN_OFFSET_COMMIT.key] = state.offsets_delay_s
        state.enter(cluster)
        time.sleep(state.settle_s)
        for caller in callers.values() if state.misses and program is Caller else ():
            caller.begin("miss")
        waiting = without_success(OUTCOMES[:1], 20)
        delays_s.clear()
        cluster.restore()
        broken = without_success(OUTCOMES[:-1], 60)
        outcomes = {}
        for key, (caller, call) in calls.items():
            errors = sorted(set(caller.errors(call)))
            name = "breaks" if key in broken else "fails" if errors else "waits" if key in waiting else "works"
            outcomes[key] = Outcome(name, errors)
        return outcomes
