"""The Raft library has the reviewed version, and does not use its own clock, randomness, files or pickle."""

import socket
import threading
from types import ModuleType

import pysyncobj.journal
import pysyncobj.pickle
import pysyncobj.syncobj
import pytest

from controller.raft import guard
from tests.fakes.clocks import ReadOnlyClock
from tests.sim.simulator.host import SimRng
from tests.unit.controller.raft.rig import Rig


def test_another_version_is_rejected_with_install_instructions() -> None:
    with pytest.raises(guard.UnsupportedLibrary, match=r"install pysyncobj==0\.3\.17"):
        guard.check(pysyncobj.syncobj, "0.3.18")


def test_a_library_without_a_name_we_rely_on_is_refused() -> None:
    library = ModuleType("library")
    for name in guard.GLOBALS:
        setattr(library, name, None)

    class SyncObj:
        pass

    library.SyncObj = SyncObj  # type: ignore[attr-defined]
    with pytest.raises(guard.UnsupportedLibrary, match="_SyncObj__sendAppendEntries"):
        guard.check(library, guard.SUPPORTED_VERSION)


def test_nothing_is_pickled_or_unpickled() -> None:
    pickle = pysyncobj.pickle
    for function in (pickle.loads, pickle.dumps, pysyncobj.journal.loads, pysyncobj.journal.dumps):
        with pytest.raises(AssertionError, match="must not use pickle"):
            function(b"")


def test_time_and_randomness_come_from_the_running_voter() -> None:
    early, late = ReadOnlyClock(), ReadOnlyClock()
    late.time_ms = 5000
    outer = guard.ClockAndRng(early, SimRng(1))
    inner = guard.ClockAndRng(late, SimRng(2))
    library = pysyncobj.syncobj
    with outer:
        with inner:
            assert library.monotonicTime() == guard.ClockAndRng.seconds(5000)
            assert library.random.random() == SimRng(2).random()
        assert library.monotonicTime() == guard.ClockAndRng.seconds(0)
    with pytest.raises(AssertionError):
        library.monotonicTime()


def test_a_voter_starts_no_thread() -> None:
    before = threading.enumerate()
    Rig().elect()
    assert threading.enumerate() == before


def test_the_library_leaves_the_socket_module_working():
    assert socket.inet_ntop(socket.AF_INET, bytes([127, 0, 0, 1])) == "127.0.0.1"
