"""What the folder of a local cluster tells: how to log in, and why none of its brokers answers."""

import fcntl
import json
from pathlib import Path
from typing import Final

from cluster.config.text import decode_text

CLUSTER_FILE: Final = "cluster.json"
#: What clients of a cluster with logins have to be told; see `blumfeld up --secure`.
CLIENT_FILE: Final = "client.properties"
#: Key in click's `Context.meta` of the folder of the local cluster that a command uses.
LOCAL_FOLDER: Final = "blumfeld.folder"


def way_on(folder: Path) -> str | None:
    """How to get the cluster in `folder` to answer; None when enough of its nodes run, or that cannot be told."""
    try:
        nodes = json.loads(decode_text((folder / CLUSTER_FILE).read_bytes(), CLUSTER_FILE))["nodes"]
        ids = [int(node["id"]) for node in nodes]
    except (OSError, ValueError, KeyError, TypeError):
        return None
    missing = [node_id for node_id in ids if not _runs(folder / f"node-{node_id}" / "data" / "node.lock")]
    if 2 * len(missing) < len(ids):
        return None
    if len(missing) == len(ids):
        return f"none of its nodes runs; start them: blumfeld up --dir {folder} --detach"
    return (
        f"{len(ids) - len(missing)} of its {len(ids)} nodes run, and it takes more than half of them; start another "
        f"one: blumfeld node start {missing[0]} --dir {folder}"
    )


def holds_own_cluster(folder: Path, user_id: int) -> bool:
    """Whether `folder` has the file of a local cluster, and this user owns it.

    Another user's file could send credentials to that user's broker, and other programs use the same file name.
    """
    file = folder / CLUSTER_FILE
    try:
        if not file.is_file() or file.stat().st_uid != user_id:
            return False
        content = json.loads(decode_text(file.read_bytes(), CLUSTER_FILE))
    except (OSError, ValueError, RecursionError):
        return False
    return isinstance(content, dict) and "bootstrap_servers" in content


def temporary_cluster(server: str, root: Path, user_id: int) -> Path | None:
    """The folder below `root` of the cluster that `blumfeld up --secure` runs at `server` for this user."""
    for file in root.glob(f"blumfeld-*/{CLIENT_FILE}"):
        folder = file.parent
        try:
            # Whoever else makes such a folder could have our clients believe in a broker of theirs.
            if folder.stat().st_uid != user_id or folder.is_symlink():
                continue
            content = json.loads(decode_text((folder / CLUSTER_FILE).read_bytes(), CLUSTER_FILE))
            has_server = server in str(content["bootstrap_servers"]).split(",")
        except (OSError, ValueError, KeyError, TypeError):
            continue
        if has_server and any(_runs(lock) for lock in folder.glob("node-*/data/node.lock")):
            return folder
    return None


def _runs(lock: Path) -> bool:
    """Whether a node holds the lock. The process id in the file may be another process's by now."""
    try:
        with lock.open("rb") as file:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except OSError as error:
        return isinstance(error, BlockingIOError)
    return False
