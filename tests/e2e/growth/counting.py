"""Counts the executed lines of each function of the product, and the bytes of its requests. No time is measured.

A call of a built-in function counts as one line, so a quadratic cost within such calls is not found.
"""

import sys
import threading
from collections import Counter
from contextlib import contextmanager
from unittest.mock import patch

from client.consumer.run.worker import Worker
from client.network import connection

_PACKAGES = ("cli.", "client.", "cluster.", "node.", "testkit.", "tools.")
#: Ten times the size may cost so many times the lines, and the request bytes.
_GROWTH_MAX = 15
#: The fixed cost of a command hides a small quadratic term in the total, so each function has a limit too. A quadratic
#: one grows a hundredfold, and one that runs for each response varies more than the total.
_FUNCTION_GROWTH_MAX = 40


class Work:
    def __init__(self):
        self.lines = Counter()
        self.request_bytes = 0

    @contextmanager
    def counted(self):
        """Count the work of this thread, and of the threads that start within the block."""
        counters, encode_request = {}, connection.encode_request

        def on_call(frame, _event, _argument):
            code = frame.f_code
            if code not in counters:
                module = frame.f_globals.get("__name__", "")
                is_counted = module.startswith(_PACKAGES) and code.co_name != "<module>"
                counters[code] = _line_counter(self.lines, f"{module}:{code.co_qualname}") if is_counted else None
            return counters[code]

        def encode(*arguments):
            buffers = encode_request(*arguments)
            self.request_bytes += sum(map(len, buffers))
            return buffers

        previous = sys.gettrace(), threading.gettrace()
        with patch.object(connection, "encode_request", encode), self._counted_once(Worker, "_check_health"):
            sys.settrace(on_call)
            threading.settrace(on_call)
            try:
                yield
            finally:
                sys.settrace(previous[0])
                threading.settrace(previous[1])

    @contextmanager
    def _counted_once(self, owner, name):
        """Count only the most work of one call of a periodic method, whose number of calls measures the time."""
        method, most = getattr(owner, name), Counter()

        def call(instance):
            before = self.lines.copy()
            method(instance)
            added = self.lines - before
            self.lines.subtract(added)
            most.update(added - most)

        with patch.object(owner, name, call):
            yield
        self.lines.update(most)


def _line_counter(lines, name):
    def on_event(_frame, _event, _argument):
        lines[name] += 1
        return on_event

    return on_event


def excesses(small, large, large_size):
    """Return what has grown too much, with both counts. A function needs about a line for each pair of items.

    A function that runs only for the large size, as those of fetch sessions do, counts only in the total.
    """
    totals = {
        "lines": (small.lines.total(), large.lines.total()),
        "request bytes": (small.request_bytes, large.request_bytes),
    }
    return {name: counts for name, counts in totals.items() if counts[1] > _GROWTH_MAX * counts[0]} | {
        name: (small.lines[name], lines)
        for name, lines in large.lines.most_common()
        if name in small.lines and lines > max(_FUNCTION_GROWTH_MAX * small.lines[name], large_size**2 // 2)
    }
