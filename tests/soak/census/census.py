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
from functools import cache
from pathlib import Path
from types import CodeType, CoroutineType, MemberDescriptorType, ModuleType

SIGNAL = signal.SIGRTMIN + 1
_DIRECTORY_VARIABLE = "BLUMFELD_CENSUS_DIRECTORY"
_CONTAINERS = (dict, list, set, frozenset, deque)
_CACHE = type(cache(len))
_WITHOUT_CONTAINERS = {type(None), bool, int, float, str, bytes, CodeType}


def variables(directory):
    """Return the environment in which a process answers `SIGNAL` with the file `census-PID.json` in `directory`."""
    return {"PYTHONPATH": str(Path(__file__).parent), _DIRECTORY_VARIABLE: str(directory)}


def install():
    # A thread counts, because a broker whose loop waited that long would lose its lease.
    signal.signal(SIGNAL, lambda *_: threading.Thread(target=_write, daemon=True).start())


def _write():
    file = Path(os.environ[_DIRECTORY_VARIABLE], f"census-{os.getpid()}.json")
    file.with_suffix(".part").write_text(json.dumps(count_process()))
    file.with_suffix(".part").rename(file)


def count_process():
    gc.collect()
    # Further collections would double the time.
    gc.disable()
    # Nodes freeze their objects, which the collector then no longer lists. The modules and tasks lead to those.
    lengths = count([*sys.modules.values(), *gc.get_objects()])
    gc.enable()
    return lengths


def count(roots):
    """A nested container counts for the holder of the outer one, and a shared one for its first holder.

    Coroutines come last, because a variable often shares the container of an attribute for a short time.
    A function's cache counts only if it has no limit.
    """
    lengths, seen = Counter(), {}
    # A root that is a container is counted only through its holder, which gives it a name.
    pending = deque([([each for each in roots if not issubclass(type(each), (*_CONTAINERS, tuple))], "")])
    variables = deque()
    while pending or variables:
        values, holder = (pending or variables).popleft()
        for value in values:
            if (kind := type(value)) in _WITHOUT_CONTAINERS or id(value) in seen:
                continue
            seen[id(value)] = value
            if issubclass(kind, _CONTAINERS):
                lengths[holder] += len(value)
            elif kind is _CACHE and (value is _slots or value.cache_info().maxsize is not None):
                continue
            elif not issubclass(kind, tuple):
                name, attributes = _name(value), _attributes(value)
                seen[id(attributes)] = attributes
                for key, each in list(attributes.items()):
                    if type(each) not in _WITHOUT_CONTAINERS:
                        pending.append(((each,), f"{name}.{key}"))
                (variables if kind is CoroutineType else pending).append((gc.get_referents(value), name))
                continue
            pending.append((gc.get_referents(value), holder))
    return {holder: length for holder, length in lengths.items() if length}


def _name(value):
    if type(value) is ModuleType:
        return value.__name__
    if type(value) is _CACHE:
        return f"cache of {getattr(value, '__qualname__', 'a callable')}"
    return value.__qualname__ if type(value) in (type, CoroutineType) else type(value).__qualname__


def _attributes(value):
    """Run none of the object's own code, such as the `__getattr__` of a lazy module."""
    try:
        return object.__getattribute__(value, "__dict__")
    except AttributeError:
        pass
    attributes = {}
    for slot in _slots(type(value)):
        with suppress(AttributeError):
            attributes[slot.__name__] = slot.__get__(value)
    return attributes


@cache
def _slots(kind):
    return [each for base in kind.__mro__ for each in vars(base).values() if type(each) is MemberDescriptorType]
