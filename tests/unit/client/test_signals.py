"""A signal stops every client that has asked for it, and has its former effect once none is left."""

import itertools
import signal
import threading

import pytest

from client.signals import StopSignals

FIRST, SECOND = signal.SIGUSR1, signal.SIGUSR2


@pytest.fixture
def events():
    seen = []
    former = {each: signal.signal(each, lambda number, _: seen.append(number)) for each in (FIRST, SECOND)}
    yield seen
    for number, handler in former.items():
        signal.signal(number, handler)


def client(events, name, *signals):
    stopper = StopSignals(lambda: events.append(name))
    stopper.install(signals)
    return stopper


@pytest.mark.parametrize("closed", [each for count in range(4) for each in itertools.permutations("abc", count)])
def test_a_signal_stops_all_open_clients_in_whatever_order_the_others_have_closed(events, closed):
    clients = {name: client(events, name, FIRST) for name in "abc"}
    for name in closed:
        clients[name].restore()
    signal.raise_signal(FIRST)
    assert events == ([name for name in "abc" if name not in closed] or [FIRST])
    events.clear()
    signal.raise_signal(FIRST)
    assert events == [FIRST]


def test_a_stopped_client_leaves_its_other_signals_to_the_clients_that_still_run(events):
    client(events, "a", FIRST, SECOND, FIRST), client(events, "b", SECOND)
    for number in (FIRST, SECOND, SECOND, FIRST):
        signal.raise_signal(number)
    assert events == ["a", "b", SECOND, FIRST]


def test_the_first_signal_after_a_close_in_another_thread_has_its_former_effect(events):
    closing = threading.Thread(target=client(events, "a", FIRST).restore)
    closing.start()
    closing.join()
    signal.raise_signal(FIRST)
    assert events == [FIRST]


def test_a_later_handler_of_the_program_stays_and_may_call_the_clients(events):
    stopper = client(events, "a", FIRST)
    ours = signal.signal(FIRST, lambda *arguments: (events.append("program"), ours(*arguments)))
    signal.raise_signal(FIRST)
    stopper.restore()
    signal.raise_signal(FIRST)
    assert events == ["program", "a", "program"]
