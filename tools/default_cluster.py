"""The local cluster that commands use without `--dir`.

    STATE/cluster/    the directory of `blumfeld up --detach`
    STATE/latest      a link to the cluster that `up` started last, in that directory or on the default ports

STATE is `blumfeld` in XDG_STATE_HOME, by default in ~/.local/state.
"""

import os
from contextlib import suppress
from pathlib import Path

from tools.local_cluster import has_own_cluster_file, is_running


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


def running_cluster() -> Path | None:
    return next(filter(is_running, _known_clusters()), None)


def known_cluster() -> Path | None:
    """Return the cluster in the working directory, else one that runs, else one that is stopped."""
    if has_own_cluster_file(Path(), os.getuid()):
        return Path.cwd()
    return running_cluster() or next(iter(_known_clusters()), None)


def _known_clusters() -> list[Path]:
    candidates = (Path(os.path.realpath(_link())), default_directory())
    return [each for each in candidates if has_own_cluster_file(each, os.getuid())]


def _link() -> Path:
    return default_directory().with_name("latest")
