"""An idempotent producer that sends at a steady rate and does not wait for its sends, as a web service does.

A count of lost and duplicated records misses a producer that retries every request after a fault, and so stays slow.
"""

import json
import os
import signal
import threading
import time
from contextlib import ExitStack, suppress
from pathlib import Path

from tests.interop.callers import Result, start_program
from tests.interop.slow_network import slow_network

_INTERVAL_S = 0.1
#: The producer works when so many requests in a row need no retry, as they do before the fault.
_REQUESTS = 20


class SteadySender:
    """Has the methods of a `Caller`, with one call. A proxy counts the requests that get an error."""

    calls = ("sends",)

    def __init__(self, client: str, bootstrap: str, name: str, log: Path) -> None:
        self._stack = ExitStack()
        self._network = self._stack.enter_context(slow_network(bootstrap, bytes_per_s=10**9, delay_s=0))
        with log.open("ab") as errors:
            self._process = start_program(client, self._network.bootstrap, name, errors, IDEMPOTENT="1")
        self.results: dict[str, list[Result]] = {"sends": []}
        self._begun = self._ended = 0
        #: The last time at which all sends had ended.
        self._idle_s = 0.0
        self._thread = threading.Thread(target=self._run)
        self._thread.start()

    def has_succeeded(self, call: str, since_s: float) -> bool:
        """Return whether a send has succeeded since `since_s`, and the share of retried requests is zero again.

        An earlier send may still be in its backoff and fail later, so all earlier sends must have ended too.
        """
        newest = self._network.produce_responses[-_REQUESTS:]
        good = sum(when_s >= since_s and not has_error for when_s, has_error in newest)
        if good < _REQUESTS or self._idle_s < newest[0][0]:
            return False
        return any(each.began_s >= since_s and not each.error for each in self.results[call])

    def errors(self, call: str) -> list[str]:
        return [each.error for each in self.results[call] if each.error is not None]

    def stop(self) -> None:
        with suppress(ProcessLookupError):
            os.killpg(self._process.pid, signal.SIGKILL)
        self._thread.join()
        self._process.communicate()
        self._stack.close()

    def _run(self) -> None:
        # The steady sends begin after a first one, so that none pile up while the program starts.
        self._begin_send()
        pacer = threading.Thread(target=self._keep_sending)
        for line in self._process.stdout:
            # A line does not say which send has ended, so a send counts from its end.
            self.results["sends"].append(Result(time.monotonic(), json.loads(line)["error"]))
            self._ended += 1
            if self._ended == self._begun:
                self._idle_s = time.monotonic()
            if pacer.ident is None:
                pacer.start()
        if pacer.ident is not None:
            pacer.join()

    def _keep_sending(self) -> None:
        while self._process.poll() is None:
            self._begin_send()
            time.sleep(_INTERVAL_S)

    def _begin_send(self) -> None:
        self._begun += 1
        with suppress(BrokenPipeError):
            self._process.stdin.write(b"produce\n")
