"""Records what the brokers of a secured test cluster refuse: requests, authentications and TLS handshakes.

    DIR/.blumfeld-denials/HASH.json    one file for each distinct denial. Without this directory, nothing is recorded

Unlike a broker's log and its recent denials, these files have no rate limit, and outlast a killed node.
"""

import hashlib
import json
import logging
import os
import re
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final, NamedTuple

from cluster.security.acls import Access, AclOperation, AclResourceType
from testkit.local.cluster import LocalNode

if TYPE_CHECKING:
    from cluster.seams import Net
    from node.runtime.role_process import NamedNetWrapper

AUTHENTICATION: Final = "authentication"
TLS: Final = "tls"

#: No directory of the user may have this name, because `up --dir` accepts a directory with other files.
_DIRECTORY: Final = ".blumfeld-denials"
_FILES_MAX: Final = 1000
_PACKAGE_PREFIX: Final = __name__.removesuffix("testkit.local.denial_log")
#: These loggers repeat every event at the level DEBUG, without their rate limits.
_LOGGERS: Final = ("broker.refusals", "broker.network.listener")
#: Each pattern captures the reason from a listener's warning. The client's port differs in every attempt.
_WARNINGS: Final = (
    (AUTHENTICATION, re.compile(r"client \S+ on \S+: login failed: (.*)")),
    (AUTHENTICATION, re.compile(r"client \S+ on \S+: connection closed: \w+ is rejected because (the .*)")),
    (TLS, re.compile(r"client \S+ on \S+: no TLS connection: (.*)")),
    (TLS, re.compile(r"client \S+ on \S+: (a client without TLS[^;]*)")),
)


class FailedConnection(NamedTuple):
    #: AUTHENTICATION or TLS.
    kind: str
    reason: str


def enable(directory: Path) -> None:
    """Let the nodes that start from now on record their denials."""
    (directory / _DIRECTORY).mkdir(mode=0o700)


def read(directory: Path) -> list[Access | FailedConnection]:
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
        if file not in before and isinstance(denial, FailedConnection) and denial.kind == TLS:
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

    for handler in logging.root.handlers:
        handler.setLevel(logging.INFO)
    for name in _LOGGERS:
        logger = logging.getLogger(_PACKAGE_PREFIX + name)
        logger.setLevel(logging.DEBUG)
        logger.addHandler(Recorder(Path(directory).parent))
    return partitionable(LocalNode(node_id, port, Path(directory)))(net)


class Recorder(logging.Handler):
    """Writes the denials among a broker's log records to the cluster's `directory`."""

    def __init__(self, directory: Path) -> None:
        super().__init__()
        self._directory = directory / _DIRECTORY

    def emit(self, record: logging.LogRecord) -> None:
        if record.levelno != logging.DEBUG or (denial := _denial_in(record)) is None:
            return
        file = self._directory / f"{hashlib.sha256(json.dumps(denial).encode()).hexdigest()}.json"
        # A broker must keep running if the disk is full.
        with suppress(OSError):
            if not file.exists() and len(os.listdir(self._directory)) < _FILES_MAX:
                temporary = file.with_suffix(f".{os.getpid()}")
                temporary.write_text(json.dumps([record.created, *denial]))
                temporary.replace(file)


def _denial_in(record: logging.LogRecord) -> Access | FailedConnection | None:
    if isinstance(access := getattr(record, "access", None), Access):
        return access
    matches = ((kind, pattern.match(record.getMessage())) for kind, pattern in _WARNINGS)
    return next((FailedConnection(kind, match[1]) for kind, match in matches if match), None)


def _read_files(directory: Path) -> dict[Path, Access | FailedConnection]:
    contents = {}
    for file in (directory / _DIRECTORY).glob("*.json"):
        with suppress(FileNotFoundError):
            contents[file] = json.loads(file.read_bytes())
    denials: dict[Path, Access | FailedConnection] = {}
    for file in sorted(contents, key=lambda file: contents[file][0]):
        match contents[file][1:]:
            case [principal, host, operation, kind, name]:
                denials[file] = Access(principal, host, AclOperation(operation), AclResourceType(kind), name)
            case [kind, reason]:
                denials[file] = FailedConnection(kind, reason)
    return denials
