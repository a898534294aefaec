"""A stall of the event loop is logged with the code that caused it, and counted."""

import threading

from node.runtime.stall_watch import HANG_S, StallWatch


class Loop:
    """The thread of the test, with a manual clock."""

    def __init__(self):
        self.time_s = 100.0
        self.watch = StallWatch("broker", lambda: self.time_s)

    def block_for(self, *durations_s):
        """After each duration, the watching thread looks at this one."""
        for duration_s in durations_s:
            self.time_s += duration_s
            may_go_on = threading.Lock()
            may_go_on.acquire()
            threading.Thread(target=lambda lock=may_go_on: (self.watch.check(), lock.release())).start()
            may_go_on.acquire()

    def counts(self):
        return [round(metric.series[0][1], 2) for metric in self.watch.metrics()]


def test_only_a_long_turn_is_a_stall_and_its_line_names_the_code(caplog):
    loop = Loop()
    loop.block_for(0.3)
    loop.watch.on_turn()
    assert (loop.counts(), caplog.text) == ([0, 0], "")
    loop.block_for(0.3, 1.0)
    loop.watch.on_turn()
    assert loop.counts() == [1, 1.2]
    assert "the event loop stalled for 1.20 s" in caplog.text
    assert "Loop.block_for (test_stall_watch.py:" in caplog.text


def test_a_stall_without_a_sample_does_not_blame_the_code_of_an_earlier_one(caplog):
    loop = Loop()
    loop.block_for(0.3)
    loop.watch.on_turn()
    loop.time_s += 3
    loop.watch.on_turn()
    assert caplog.messages[-1].endswith("the whole process was paused or busy")


def test_a_loop_that_hangs_is_logged_once_while_it_hangs(caplog):
    Loop().block_for(1, HANG_S, HANG_S)
    (message,) = caplog.messages
    assert message.startswith("the event loop has been stalled for 6 s; it is in ")
    assert "Loop.block_for" in message
