"""Records what the brokers of a secured test cluster refuse: requests, authentications and TLS handshakes.

    DIR/.blumfeld-denials/HASH.json    one file for each distinct denial. Without this directory, nothing is recorded

Unlike a broker's log and its recent denials, these files have no rate limit, and outlast a killed node.
"""

import hashlib
import json
import logging
import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final

from cluster.diagnostics.denials import LOGGER
from cluster.security.acls import Access, AclOperation, AclResourceType
from cluster.security.connection_denials import AuthenticationCause, ConnectionDenial, TlsCause
from testkit.local.cluster import LocalNode

if TYPE_CHECKING:
    from cluster.seams import Net
    from node.runtime.role_process import NamedNetWrapper

#: No directory of the user may have this name, because `up --dir` accepts a directory with other files.
_DIRECTORY: Final = ".blumfeld-denials"
_FILES_MAX: Final = 1000
_CAUSES: Final = {str(each): each for each in (*AuthenticationCause, *TlsCause)}


def enable(directory: Path) -> None:
    """Let the nodes that start from now on record their denials."""
    (directory / _DIRECTORY).mkdir(mode=0o700)


def read(directory: Path) -> list[Access | ConnectionDenial]:
    """Return the denials in the order in which they first occurred."""
    return list(_read_files(directory).values())


def clear(directory: Path) -> None:
    for file in (directory / _DIRECTORY).glob("*.json"):
        file.unlink(missing_ok=True)


@contextmanager
def ignoring_handshakes(directory: Path) -> Iterator[None]:
    """Drop the failed TLS handshakes of a `with` block. Clients give up their handshakes with a node that starts."""
    before = _read_files(directory)
    yield
    for file, denial in _read_files(directory).items():
        if file not in before and isinstance(denial, ConnectionDenial) and isinstance(denial.cause, TlsCause):
            file.unlink(missing_ok=True)


def net_wrapper(node: LocalNode) -> "NamedNetWrapper":
    """Return the wrapper of `network_faults`, which also starts the recording if that is enabled.

    The wrapper is the only code of the test kit that runs in every role, also in one that starts as a new program.
    """
    # Imported late, because `blumfeld.testing` must load on Windows.
    from node.runtime.role_process import NamedNetWrapper
    from testkit.local.network_faults import partitionable

    if not (node.directory.parent / _DIRECTORY).is_dir():
        return partitionable(node)
    return NamedNetWrapper(__name__, _record_and_wrap.__name__, (node.node_id, node.port, str(node.directory)))


def _record_and_wrap(node_id: int, port: int, directory: str, net: "Net") -> "Net":
    from testkit.local.network_faults import partitionable

    LOGGER.setLevel(logging.DEBUG)
    LOGGER.propagate = False
    LOGGER.addHandler(Recorder(Path(directory).parent))
    return partitionable(LocalNode(node_id, port, Path(directory)))(net)


class Recorder(logging.Handler):
    """Writes the denials that a node publishes to the cluster's `directory`."""

    def __init__(self, directory: Path) -> None:
        super().__init__()
        self._directory = directory / _DIRECTORY

    def emit(self, record: logging.LogRecord) -> None:
        denial: Access | ConnectionDenial = vars(record)["denial"]
        file = self._directory / f"{hashlib.sha256(json.dumps(denial).encode()).hexdigest()}.json"
        # A broker must keep running if the disk is full.
        with suppress(OSError):
            if not file.exists() and len(os.listdir(self._directory)) < _FILES_MAX:
                temporary = file.with_suffix(f".{os.getpid()}")
                temporary.write_text(json.dumps([record.created, *denial]))
                temporary.replace(file)


def _read_files(directory: Path) -> dict[Path, Access | ConnectionDenial]:
    contents = {}
    for file in (directory / _DIRECTORY).glob("*.json"):
        with suppress(FileNotFoundError):
            contents[file] = json.loads(file.read_bytes())
    denials: dict[Path, Access | ConnectionDenial] = {}
    for file in sorted(contents, key=lambda file: contents[file][0]):
        match contents[file][1:]:
            case [principal, host, operation, kind, name]:
                denials[file] = Access(principal, host, AclOperation(operation), AclResourceType(kind), name)
            case [cause, reason, user]:
                denials[file] = ConnectionDenial(_CAUSES[cause], reason, user)
    return denials
