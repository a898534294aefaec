"""`blumfeld chaos` ends after a signal, whichever line the signal interrupts."""

import itertools
import signal
import sys
import threading
from contextlib import suppress
from types import SimpleNamespace

import click

from cli.chaos import command


def test_the_handler_of_a_signal_blocks_at_no_line(monkeypatch):
    handlers = {}
    monkeypatch.setattr(signal, "signal", handlers.__setitem__)
    monkeypatch.setattr(command, "schedule", lambda *_, **__: [SimpleNamespace(quiet_s=1)])
    monkeypatch.setattr(click, "echo", [].append)

    def run(lines, interrupted_line):
        def trace(frame, *_):
            if signal.SIGTERM in handlers and next(lines) == interrupted_line:
                handlers[signal.SIGTERM](signal.SIGTERM, frame)
            return trace

        sys.settrace(trace)
        with suppress(click.exceptions.Exit):
            command._run(SimpleNamespace(nodes=[]), 1, ("pause",), 1, duration_s=0.002, interval_s=1)

    for line in itertools.count():
        handlers.clear()
        thread = threading.Thread(target=run, args=(lines := itertools.count(), line), daemon=True)
        thread.start()
        thread.join(20)
        assert not thread.is_alive(), line
        if next(lines) <= line:
            break
    assert line > 10
