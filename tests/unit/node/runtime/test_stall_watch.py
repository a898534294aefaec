"""A stall of the event loop is logged with the code that caused it, and counted."""

import itertools
import re
import threading
import time

import pytest
import uvloop

from node.runtime.stall_watch import HANG_S, STALL_S, StallWatch


class Loop:
    """The thread of the test, with a manual clock."""

    def __init__(self):
        self.time_s = 100.0
        self.watch = StallWatch("broker", lambda: self.time_s)

    def block_for(self, duration_s):
        """Meanwhile, the watching thread looks at this one ten times a second."""
        for _ in range(round(duration_s * 10)):
            self.time_s += 0.1
            self.be_watched()

    def be_watched(self):
        may_go_on = threading.Lock()
        may_go_on.acquire()
        threading.Thread(target=lambda: (self.watch.check(), may_go_on.release())).start()
        may_go_on.acquire()

    def counts(self):
        return [round(metric.series[0][1], 2) for metric in self.watch.metrics()]


def on_a_loop(function, *arguments):
    async def task():
        function(*arguments)

    uvloop.run(task())


def test_only_a_long_turn_is_a_stall_and_its_line_names_the_code(caplog, monkeypatch):
    monkeypatch.setattr(time, "thread_time", itertools.count().__next__)
    loop = Loop()
    on_a_loop(loop.block_for, 0.3)
    loop.watch.on_turn()
    assert (loop.counts(), caplog.text) == ([0, 0], "")
    on_a_loop(loop.block_for, 1.3)
    loop.watch.on_turn()
    assert loop.counts() == [1, 1.2]
    assert "the event loop stalled for 1.20 s" in caplog.text
    assert "Loop.block_for" in caplog.text


@pytest.mark.parametrize("depth", [10, 200])
def test_the_line_names_the_operation_however_deep_its_helpers_are(caplog, depth):
    loop = Loop()

    def helper(depth):
        return helper(depth - 1) if depth else loop.block_for(0.5)

    def delete_topic():
        helper(depth)

    on_a_loop(delete_topic)
    loop.watch.on_turn()
    (message,) = caplog.messages
    assert re.search(r"it was in \S+ \(\w+\.py:\d+\), called by .* < helper < delete_topic < task", message)
    assert (" < ... < " in message) == (depth == 200)


@pytest.mark.parametrize("checks_before_the_turn", [0, 1, 2])
def test_a_pause_of_the_process_is_not_blamed_on_the_code(caplog, checks_before_the_turn):
    loop = Loop()
    loop.time_s += 2 * HANG_S
    for _ in range(checks_before_the_turn):
        loop.be_watched()
    loop.watch.on_turn()
    (message,) = caplog.messages
    assert "; the whole process was paused" in message
    on_a_loop(loop.block_for, 0.5)
    loop.watch.on_turn()
    assert "Loop.block_for" in caplog.messages[-1]


@pytest.mark.parametrize(("is_sampled", "words"), [(True, "Loop.be_watched"), (False, "the whole process was busy")])
def test_a_call_that_keeps_the_watching_thread_from_running_is_no_pause(caplog, monkeypatch, is_sampled, words):
    loop = Loop()
    monkeypatch.setattr(time, "process_time", lambda: loop.time_s)
    on_a_loop(loop.block_for, 0.3)
    loop.watch.on_turn()
    loop.time_s += 3
    if is_sampled:
        on_a_loop(loop.be_watched)
    loop.watch.on_turn()
    assert words in caplog.messages[-1]


def test_a_loop_that_hangs_is_logged_once_while_it_hangs(caplog):
    on_a_loop(Loop().block_for, 2.5 * HANG_S)
    (message,) = caplog.messages
    assert message.startswith("the event loop has been stalled for 5 s; it is in ")
    assert "Loop.block_for" in message


def test_an_idle_loop_and_its_watcher_wake_twice_a_second_and_a_stall_is_still_found(caplog, monkeypatch):
    monkeypatch.setattr(time, "thread_time", lambda: 0.0)
    loop = Loop()
    loop.time_s += 0.1
    assert loop.watch.on_turn() == 0.5
    assert loop.watch.check() == pytest.approx(0.5 + STALL_S / 2)
    on_a_loop(loop.block_for, 0.8)
    assert loop.watch.on_turn() == 0.1
    assert "Loop.block_for" in caplog.text
