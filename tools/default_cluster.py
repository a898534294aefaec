"""The local cluster that commands use without `--dir`.

    STATE/cluster/    the directory of `blumfeld up --detach`
    STATE/latest      a link to the cluster that `up` started last, in that directory or on the default ports

STATE is `blumfeld` in XDG_STATE_HOME, by default in ~/.local/state.
"""

import os
from contextlib import suppress
from pathlib import Path

from tools.local_cluster import has_own_cluster_file


def default_directory() -> Path:
    return Path(
        os.environ.get("XDG_STATE_HOME") or os.path.expanduser("~/.local/state"), "blumfeld", "cluster"
    ).absolute()


def remember(directory: Path) -> None:
    """Let commands find this cluster. Without a writable home they need its `--dir`."""
    link = _link()
    with suppress(OSError):
        link.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        link.unlink(missing_ok=True)
        link.symlink_to(directory)


def known_clusters() -> list[Path]:
    """Return at most two directories, with that of the latest cluster first."""
    candidates = dict.fromkeys(Path(os.path.realpath(each)) for each in (_link(), default_directory()))
    return [each for each in candidates if has_own_cluster_file(each, os.getuid())]


def _link() -> Path:
    return default_directory().with_name("latest")
