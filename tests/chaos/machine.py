"""Runs the system commands that a lab needs, with a clear error if one is missing or not permitted.

Every system resource of a lab has the pid of its process in its name. So two labs never collide, and a later lab can
clean up after one that was killed.
"""

import os
import re
import subprocess
from pathlib import Path
from typing import Final

COMMAND_TIMEOUT_S: Final = 30.0
#: The prefix of every namespace name, and of the directory in which the disks are mounted.
PREFIX: Final = "blumfeld-chaos"
_OWNED: Final = re.compile(rf"\b{PREFIX}-(\d+)\b")


class NotAllowed(Exception):
    """This machine does not permit something that a test needs. The message gives the reason."""


class CommandFailed(Exception):
    """A system command is missing or failed."""


def owned_name(name: str) -> str:
    """Return `name` prefixed with the pid of this process."""
    return f"{PREFIX}-{os.getpid()}-{name}"


def run(*arguments: str) -> str:
    """Run a command and return its output. Raises CommandFailed."""
    try:
        done = subprocess.run(arguments, capture_output=True, text=True, timeout=COMMAND_TIMEOUT_S)
    except FileNotFoundError:
        raise CommandFailed(f"this machine has no command {arguments[0]!r}") from None
    if done.returncode != 0:
        raise CommandFailed(f"{' '.join(arguments)}: {done.stderr.strip() or done.stdout.strip()}")
    return done.stdout


def require_root() -> None:
    if os.geteuid() != 0:
        raise NotAllowed("only root can create network namespaces and mount disks")


def sweep() -> None:
    """Remove the mounts and namespaces of labs whose process no longer exists."""
    for line in Path("/proc/self/mounts").read_text().splitlines():
        directory = line.split()[1]
        if _is_orphan(directory):
            run("umount", directory)
    for name in run("ip", "netns", "list").split():
        if _is_orphan(name):
            run("ip", "netns", "del", name)


def _is_orphan(name: str) -> bool:
    found = _OWNED.search(name)
    return found is not None and not Path(f"/proc/{found[1]}").exists()
