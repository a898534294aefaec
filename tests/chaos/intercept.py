"""Injects faults inside a node's processes: failing syncs, a slow disk, and wall clock jumps.

An LD_PRELOAD library, compiled on demand, intercepts the libc calls. Each node has a control file that configures it.
"""

import struct
from pathlib import Path
from typing import Final

from tests.chaos.machine import run

_SOURCE: Final = Path(__file__).with_name("intercept.c")
#: clock_skew_ms, sync_errors, sync_delay_ms, sync_path, name_delay_ms. Must match `struct control` in intercept.c.
_CONTROL: Final = struct.Struct("=qqq240sq")


def compile_library(directory: Path) -> Path:
    """Compile the library and return its path. Raises CommandFailed."""
    library = directory / "intercept.so"
    run("gcc", "-O2", "-Wall", "-shared", "-fPIC", "-o", str(library), str(_SOURCE), "-ldl")
    return library


class Intercept:
    """The control file of one node. The node's processes mmap it, so a change takes effect at once."""

    def __init__(self, library: Path, control: Path) -> None:
        self._library = library
        self._control = control
        control.write_bytes(bytes(_CONTROL.size))

    def environment(self) -> dict[str, str]:
        """Return the environment variables that the node must be started with."""
        return {"LD_PRELOAD": str(self._library), "CHAOS_CONTROL": str(self._control)}

    def jump_clock(self, skew_ms: int) -> None:
        """Set the node's wall clock `skew_ms` ahead of the machine's, or behind it if negative."""
        self._write(0, struct.pack("=q", skew_ms))

    def fail_syncs(self, count: int, path: str) -> None:
        """Fail the next `count` syncs of files whose path contains `path`."""
        self._write(24, struct.pack("=240s", path.encode()))
        self._write(8, struct.pack("=q", count))

    def slow_syncs(self, delay_ms: int) -> None:
        """Delay every sync by `delay_ms`."""
        self._write(16, struct.pack("=q", delay_ms))

    def slow_disk(self, delay_ms: int) -> None:
        """Delay every sync, unlink and rename by `delay_ms`."""
        self.slow_syncs(delay_ms)
        self._write(264, struct.pack("=q", delay_ms))

    def syncs_left_to_fail(self) -> int:
        _, left, *_ = _CONTROL.unpack(self._control.read_bytes())
        return int(left)

    def _write(self, position: int, data: bytes) -> None:
        # Write in place, because the file is mapped.
        with self._control.open("r+b") as file:
            file.seek(position)
            file.write(data)
