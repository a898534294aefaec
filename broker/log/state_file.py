"""A small file that holds one value of a log directory, such as a checkpoint, and is always replaced as a whole.

Periodic writes happen beside the loop. A write that must be durable before the caller goes on first waits for a
periodic one, which could otherwise replace it with an older value. It blocks, unless the caller can try again later.
"""

from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Generic, TypeVar

from broker.log.checkpoints import CHECKPOINT_SIZE_MAX
from cluster.seams import Disk, Job, WouldBlock
from cluster.storage import read_optional_file, replace_file

ValueT = TypeVar("ValueT")


class StateFile(Generic[ValueT]):
    """The file `name`. Its value is `default` if it is missing or `parse` raises ValueError. Values are never changed.

    `run_blocking` runs a blocking write, and may retry it.
    """

    def __init__(
        self,
        disk: Disk,
        name: str,
        default: ValueT,
        parse: Callable[[bytes], ValueT],
        render: Callable[[ValueT], bytes],
        run_blocking: Callable[[Callable[[], None]], None],
    ) -> None:
        self.name = name
        self._disk = disk
        self._default = self._stored = default
        self._render = render
        self._run_blocking = run_blocking
        self._writing: tuple[ValueT, Job[None]] | None = None
        #: Whether the last write beside the loop has failed.
        self._has_failed = False
        content = read_optional_file(disk, name, CHECKPOINT_SIZE_MAX)
        with suppress(ValueError):
            self._stored = default if content is None else parse(content)

    @property
    def stored(self) -> ValueT:
        """The value of the last write that has completed."""
        if self._writing is not None and self._writing[1].done():
            self._settle()
        return self._stored

    @property
    def possible(self) -> tuple[ValueT, ...]:
        """The values that a crash could leave in the file."""
        stored = self.stored
        return (stored,) if self._writing is None else (stored, self._writing[0])

    @property
    def running_write(self) -> Job[None] | None:
        """The job that `update` and `start_writing` would have to wait for."""
        return None if self._writing is None or self._writing[1].done() else self._writing[1]

    def content(self) -> bytes | None:
        """Return what the file must hold, or None if it need not exist or is being written."""
        stored = self.stored
        return None if stored == self._default or self._writing is not None else self._render(stored)

    def update(self, change: Callable[[ValueT], ValueT]) -> None:
        """Durably replace the value with what `change` makes of it. Blocks."""
        self._settle()
        value = change(self._stored)
        if value != self._stored:
            self._run_blocking(partial(self._write, value))
            self._stored = value
        self._has_failed = False

    def require(self, holds: Callable[[ValueT], bool], change: Callable[[ValueT], ValueT]) -> None:
        """Unless `holds` is true of all `possible` values, replace the value with what `change` makes of it.

        Within `FileCache.without_blocking`, the write happens beside the loop, and this raises WouldBlock until it is
        done. After a failure, the next attempt blocks, so that it can use the reserves and report the error.
        """
        if all(map(holds, self.possible)):
            return
        if not self._disk.reads_may_block:
            if self.running_write is None and not self._has_failed:
                self.start_writing(change(self.stored))
            if (job := self.running_write) is not None:
                raise WouldBlock(job)
        self.update(change)

    def start_writing(self, value: ValueT) -> Job[None] | None:
        """Replace the value beside the loop, or return None if it is unchanged. Blocks while another write runs."""
        self._settle()
        if value == self._stored:
            return None
        self._writing = (value, self._disk.start(partial(self._write, value)))
        return self._writing[1]

    def _write(self, value: ValueT) -> None:
        replace_file(self._disk, self.name, self._render(value))

    def _settle(self) -> None:
        if self._writing is not None:
            (value, job), self._writing = self._writing, None
            # The caller of `start_writing` gets the error.
            self._has_failed = True
            with suppress(OSError):
                job.finish()
                self._stored, self._has_failed = value, False
