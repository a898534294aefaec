"""Counts the elements of every container in a running process, by the attribute or variable that holds it.

The soak puts this directory on the PYTHONPATH of its processes, so that `sitecustomize.py` installs the signal handler.
"""

import gc
import json
import os
import signal
import sys
import threading
from collections import Counter, deque
from contextlib import suppress
from pathlib import Path
from types import CodeType, CoroutineType, MemberDescriptorType, ModuleType

SIGNAL = signal.SIGRTMIN + 1
_DIRECTORY_VARIABLE = "BLUMFELD_CENSUS_DIRECTORY"
_CONTAINERS = (dict, list, set, frozenset, deque)
_WITHOUT_CONTAINERS = (int, float, str, bytes, CodeType)


def variables(directory):
    """Return the environment in which a process answers `SIGNAL` with the file `census-PID.json` in `directory`."""
    return {"PYTHONPATH": str(Path(__file__).parent), _DIRECTORY_VARIABLE: str(directory)}


def install():
    # A thread counts, because a broker whose loop waited that long would lose its lease.
    signal.signal(SIGNAL, lambda *_: threading.Thread(target=_write, daemon=True).start())


def _write():
    file = Path(os.environ[_DIRECTORY_VARIABLE], f"census-{os.getpid()}.json")
    # Nodes freeze their objects, which the collector then no longer lists. The modules and tasks lead to those.
    lengths = count([*sys.modules.values(), *gc.get_objects()])
    file.with_suffix(".part").write_text(json.dumps(lengths))
    file.with_suffix(".part").rename(file)


def count(roots):
    """A nested container counts for the holder of the outer one, and a shared one for its first holder."""
    lengths, seen = Counter(), {}
    # A root that is a container is counted only through its holder, which gives it a name.
    pending = deque((each, "") for each in roots if not issubclass(type(each), (*_CONTAINERS, tuple)))
    while pending:
        value, holder = pending.popleft()
        if id(value) in seen or issubclass(type(value), _WITHOUT_CONTAINERS):
            continue
        seen[id(value)] = value
        if issubclass(type(value), (*_CONTAINERS, tuple)):
            lengths[holder] += 0 if issubclass(type(value), tuple) else len(value)
            pending.extend((each, holder) for each in gc.get_referents(value))
            continue
        name, attributes = _name(value), _attributes(value)
        seen[id(attributes)] = attributes
        pending.extend((each, f"{name}.{key}") for key, each in list(attributes.items()))
        pending.extend((each, name) for each in gc.get_referents(value))
    return {holder: length for holder, length in lengths.items() if length}


def _name(value):
    if type(value) is ModuleType:
        return value.__name__
    return value.__qualname__ if type(value) in (type, CoroutineType) else type(value).__qualname__


def _attributes(value):
    """Run none of the object's own code, such as the `__getattr__` of a lazy module."""
    try:
        return object.__getattribute__(value, "__dict__")
    except AttributeError:
        pass
    attributes = {}
    for slot in (
        each for kind in type(value).__mro__ for each in vars(kind).values() if type(each) is MemberDescriptorType
    ):
        with suppress(AttributeError):
            attributes[slot.__name__] = slot.__get__(value)
    return attributes
