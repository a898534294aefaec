"""Closes a log directory to the machine's other accounts, for which its files would bypass the ACLs.

New files are private anyway. This covers the files of earlier releases, and the names of the topics.
"""

import logging
import os
import stat
from contextlib import suppress
from pathlib import Path

log = logging.getLogger(__name__)


def close_to_others(directory: Path) -> None:
    """Change the mode of `directory`, unless other accounts keep files there too. Then change only its own entries."""
    try:
        status, user_id = directory.stat(), os.geteuid()
        owners = {each: each.lstat().st_uid for each in directory.iterdir() if each.name != "lost+found"}
    except OSError as error:
        log.warning("the modes of the files in %s cannot be checked: %s", directory, error.strerror)
        return
    is_shared = status.st_mode & stat.S_ISVTX or {status.st_uid, *owners.values()} != {user_id}
    own = [each for each, owner in owners.items() if owner == user_id and not each.is_symlink()]
    for path in filter(_is_of_a_node, own) if is_shared else (directory,):
        # Not every volume lets its user change modes.
        with suppress(OSError):
            mode = stat.S_IMODE(path.stat().st_mode)
            # Kubernetes gives a volume to the pod's group, and marks it with this bit.
            closed = mode & ~(stat.S_IRWXO if mode & stat.S_ISGID else stat.S_IRWXO | stat.S_IRWXG)
            if closed != mode:
                path.chmod(closed)


def _is_of_a_node(path: Path) -> bool:
    """Return whether `path` is a directory that has segments, at any depth at which a node keeps them."""
    with suppress(OSError):
        return any(any(path.glob(f"{'*/' * depth}{'[0-9]' * 20}.log*")) for depth in range(4))
    return False
