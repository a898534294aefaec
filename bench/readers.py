"""Runs several consumers concurrently, each in its own `rdkafka_performance` process.

Every consumer has a time limit, and none outlives the caller.
"""

import os
import re
import subprocess
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from typing import IO

import load
from load import Records, Settings

_TIMEOUT_S = 90
_REBALANCED = re.compile(r"Group rebalanced .*: (\d+) (?:new )?partition\(s\) (assigned|revoked)")


class Readers:
    """Running consumers. Their output goes to files, because a full pipe would block them."""

    def __init__(self, processes: Sequence[subprocess.Popen[bytes]], outputs: Sequence[IO[bytes]]) -> None:
        self._processes = processes
        self._outputs = outputs
        self._deadline = time.monotonic() + _TIMEOUT_S

    def wait_for_assignment(self, partitions: int) -> None:
        """Wait until the partitions are assigned evenly to the members of the group."""
        share = (str(partitions // len(self._processes)), "assigned")
        while not all(_REBALANCED.findall(text)[-1:] == [share] for text in self._texts()):
            if time.monotonic() > self._deadline:
                raise RuntimeError(f"the group did not settle within {_TIMEOUT_S} s")
            time.sleep(0.05)

    def finish(self, records: Records) -> float:
        """Return the seconds that the slowest consumer took from its first to its last record."""
        for process in self._processes:
            process.wait(max(0.1, self._deadline - time.monotonic()))
        return max(load.read_s(text, records) for text in self._texts())

    def _texts(self) -> Iterator[str]:
        for output in self._outputs:
            # Use pread, because the consumer shares this file's position.
            yield os.pread(output.fileno(), 1 << 20, 0).decode(errors="replace")


@contextmanager
def readers(bootstrap: str, count: int, *arguments: str, settings: Settings = load.READER) -> Iterator[Readers]:
    """Start `count` consumers with the same arguments."""
    with ExitStack() as stack:
        processes, outputs = [], []
        for _ in range(count):
            # A pipe would have to be drained. A file never blocks, and can be read while it is written.
            output = stack.enter_context(tempfile.TemporaryFile())
            words = load.command(bootstrap, settings, *arguments)
            process = subprocess.Popen(words, stdout=output, stderr=output)
            stack.callback(_end, process)
            processes.append(process)
            outputs.append(output)
        yield Readers(processes, outputs)


def _end(process: subprocess.Popen[bytes]) -> None:
    process.kill()
    process.wait()
