"""Check the installed version of pysyncobj, and patch its module globals. Method overrides are in `overlay`.

Importing this module checks and patches the library once. It raises UnsupportedLibrary for any version other than the
tested one, because the patches rely on private names.

These globals are replaced, because the library has no parameters for them:

- `monotonicTime`, `random`: time and randomness come from `Clock` and `Rng`, so that a quorum can be simulated and
  replayed. The library may read them only inside a `ClockAndRng` context.
- `createJournal`: the library's own journal file has no checksums and is never synced.
- `pickle`: commands and messages are opaque bytes, so any use of pickle is a bug or an attack.

Importing the library also replaces `socket.inet_ntop` by a function that works only on Windows. That is undone.
"""

import _socket
import socket
from types import ModuleType, TracebackType
from typing import Any, Final, NoReturn

import pysyncobj.journal
import pysyncobj.pickle
import pysyncobj.syncobj
from pysyncobj.version import VERSION

from cluster.seams import Clock, Rng

SUPPORTED_VERSION: Final = "0.3.17"

#: Methods that `overlay` overrides or calls by their mangled names.
METHODS: Final = (
    "_SyncObj__deleteEntriesFrom",
    "_SyncObj__doApplyCommand",
    "_SyncObj__loadDumpFile",
    "_SyncObj__onMessageReceived",
    "_SyncObj__onNodeConnected",
    "_SyncObj__onNodeDisconnected",
    "_SyncObj__sendAppendEntries",
    "_SyncObj__setCurrentTerm",
    "_SyncObj__setState",
    "_SyncObj__tryLogCompaction",
)
#: Instance attributes that `overlay` reads or writes; all of them are set by the library's constructor.
ATTRIBUTES: Final = (
    "_SyncObj__lastResponseTime",
    "_SyncObj__newAppendEntriesTime",
    "_SyncObj__otherNodes",
    "_SyncObj__raftCommitIndex",
    "_SyncObj__raftCurrentTerm",
    "_SyncObj__raftElectionDeadline",
    "_SyncObj__raftLastApplied",
    "_SyncObj__raftLeader",
    "_SyncObj__raftLog",
    "_SyncObj__raftMatchIndex",
    "_SyncObj__raftNextIndex",
    "_SyncObj__raftState",
    "_SyncObj__readonlyNodes",
    "_SyncObj__transferInProgress",
)
#: Module globals that are replaced.
GLOBALS: Final = ("createJournal", "monotonicTime", "pickle", "random")

#: Offset added to the clock. The library expects time 0 to be in the past, even if the clock starts at 0.
_EPOCH_S: Final = 1.0


class UnsupportedLibrary(ImportError):
    """The installed pysyncobj is not the one that the overlay was written for."""


class ClockAndRng:
    """A context manager that supplies one voter's clock and RNG to the library. Its block must not await."""

    __slots__ = ("_clock", "_previous", "rng")

    def __init__(self, clock: Clock, rng: Rng) -> None:
        self._clock = clock
        self._previous: ClockAndRng | None = None
        self.rng = rng

    def now_s(self) -> float:
        return self.seconds(self._clock.now_ms())

    @staticmethod
    def seconds(at_ms: float) -> float:
        """Convert a clock reading to the library's time."""
        return at_ms / 1000 + _EPOCH_S

    @staticmethod
    def milliseconds(at_s: float) -> int:
        """The inverse of `seconds`, rounded."""
        return round((at_s - _EPOCH_S) * 1000)

    def __enter__(self) -> None:
        global _active
        self._previous, _active = _active, self

    def __exit__(
        self, _type: type[BaseException] | None, _error: BaseException | None, _traceback: TracebackType | None
    ) -> None:
        global _active
        _active, self._previous = self._previous, None


_active: ClockAndRng | None = None


class _RandomModule:
    """Replaces the `random` module, of which the library uses only one function."""

    @staticmethod
    def random() -> float:
        assert _active is not None, "the RNG is read outside of ClockAndRng"
        return _active.rng.random()


def _now_s() -> float:
    assert _active is not None, "time is read outside of ClockAndRng"
    return _active.now_s()


def _forbid_pickle(*_arguments: object, **_options: object) -> NoReturn:
    raise AssertionError("the quorum must not use pickle")


def check(library: ModuleType, version: str) -> None:
    """Raise UnsupportedLibrary unless `library` is the supported version and has every name that `overlay` uses."""
    if version != SUPPORTED_VERSION:
        raise UnsupportedLibrary(
            f"pysyncobj {version} is installed, but the quorum is written for exactly {SUPPORTED_VERSION}: "
            f"install pysyncobj=={SUPPORTED_VERSION}"
        )
    sync_obj: Any = getattr(library, "SyncObj", None)
    missing = [name for name in GLOBALS if not hasattr(library, name)]
    missing += [name for name in METHODS if not callable(getattr(sync_obj, name, None))]
    constructor_names = getattr(getattr(getattr(sync_obj, "__init__", None), "__code__", None), "co_names", ())
    missing += [name for name in ATTRIBUTES if name not in constructor_names]
    if missing:
        raise UnsupportedLibrary(f"pysyncobj {version} lacks {', '.join(missing)}: reinstall it from PyPI")


def _patch() -> None:
    library = pysyncobj.syncobj
    library.monotonicTime = _now_s
    library.random = _RandomModule
    library.createJournal = lambda journal: journal
    for name in ("load", "loads", "dump", "dumps"):
        setattr(pysyncobj.pickle, name, _forbid_pickle)
    # The library's journal module imported these two functions by name, so patch them there too.
    pysyncobj.journal.loads = _forbid_pickle
    pysyncobj.journal.dumps = _forbid_pickle
    socket.inet_ntop = _socket.inet_ntop


check(pysyncobj.syncobj, VERSION)
_patch()
