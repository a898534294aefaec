"""L7: no counter has leaked when the clients are gone.

A counter that is raised and lowered in different places can drift, and a server then refuses work once the drift
reaches its limit. `LEAKS` has a rule for each such counter, and `test_counters.py` fails if one is missing.
"""

import gc
from collections.abc import Callable, Iterator
from functools import partial
from types import CellType, FunctionType, MethodType
from typing import Any, Final

from broker.share.window import _COMPLETE
from controller.history import store

#: Class -> counter name -> a function that returns the counter's error.
LEAKS: Final[dict[str, dict[str, Callable[[Any], int]]]] = {
    "ConnectionQuotas": {"_total": lambda it: it._total - sum(it._by_host.values())},
    "ResponseQueue": {
        "size_bytes": lambda it: it.size_bytes - sum(slot.size for slot in it._slots),
        "requests": lambda it: it.requests - sum(slot.requests for slot in it._slots),
        "unanswered": lambda it: it.unanswered - sum(slot.buffers is None for slot in it._slots),
    },
    "Connections": {
        "unsent_bytes": lambda it: it.unsent_bytes - sum(each._unsent_bytes for each in it._open),
        "_connection_quotas": lambda it: it._connection_quotas._total - len(it._open) - sum(it._handshakes.values()),
    },
    "Coordinator": {"_reply_count": lambda it: it._reply_count},
    "VerificationQueue": {"_waiting_bytes": lambda it: it._waiting_bytes},
    "_Share": {
        "partition_count": lambda it: it.partition_count - sum(len(each.partitions) for each in it.sessions.values())
    },
    "History": {
        "_event_count": lambda it: it._event_count - sum(block.event_count for block in it._blocks),
        "_size_bytes": lambda it: it._size_bytes - sum(map(store._size_bytes, it._blocks)),
        "queued_records": lambda it: it.queued_records - sum(entry.record_count for entry in it._queue),
    },
    "LeaderSession": {"_in_flight_bytes": lambda it: it._in_flight_bytes},
    "Subscription": {"in_flight_bytes": lambda it: it.in_flight_bytes - sum(size for _, size, _ in it._in_flight)},
    "LogReader": {"_recent_size": lambda it: it._recent_size - sum(len(batches) for _, batches in it._recent)},
    "Members": {"_joining": lambda it: max(0, it._joining - len(it._by_id)) + min(0, it._joining)},
    "MetadataLog": {
        "_record_count": lambda it: it._record_count - sum(len(held.entry.records) for held in it._history),
        # At most one for each broker.
        "_watchers": lambda it: max(0, it._watchers - len(it.image.brokers)) + min(0, it._watchers),
    },
    "ObjectCache": {
        "size_bytes": lambda it: it.size_bytes - sum(each.size for each in it._cached.values()),
        "_load_bytes": lambda it: it._load_bytes,
        "_load_count": lambda it: it._load_count,
    },
    "DeliveryWindow": {
        "complete_count": lambda it: (
            it.complete_count - sum(each.size for each in it._ranges if each.state in _COMPLETE)
        )
    },
    "OffsetRequests": {
        "_empty_offset_count": lambda it: it._empty_offset_count - sum(each.offset_count for each in it._empty)
    },
    "OffsetStore": {
        "count": lambda it: it.count - sum(len(each) for topics in it._groups.values() for each in topics.values())
    },
    # Every session has ended with its connection.
    "ShareSessions": {"_sessions": lambda it: len(it._sessions)},
    # Rounds go on without clients, and a worker pauses between two. Workers that are lost stop the uploads (R3).
    "Rounds": {"_workers": lambda it: max(0, len(it._running) - it._workers) + max(0, it._workers - it._workers_max)},
    "Proposer": {"_in_flight": lambda it: it._in_flight},
}

_PLUMBING: Final = (CellType, MethodType, partial)
_OURS: Final = ("broker.", "controller.", "blumfeld.broker.", "blumfeld.controller.", "collections")


def leaks(server: object) -> list[str]:
    """Describe each counter of `server` that has drifted."""
    return [
        f"{type(part).__name__}.{counter} is off by {off}"
        for part in parts_of(server)
        for counter, rule in LEAKS.get(type(part).__name__, {}).items()
        if (off := rule(part))
    ]


def parts_of(server: object) -> Iterator[object]:
    """Yield all objects of the broker and controller packages that are reachable from `server`."""
    seen, stack = {id(server)}, [server]
    while stack:
        part = stack.pop()
        yield part
        for each in (part.__closure__ or ()) if isinstance(part, FunctionType) else gc.get_referents(part):
            if id(each) not in seen and _leads_on(each):
                seen.add(id(each))
                stack.append(each)


def _leads_on(part: object) -> bool:
    if isinstance(part, FunctionType):
        return part.__module__.startswith(_OURS)
    # The type of a compiled function has a descriptor in place of the name of its module.
    return type(part) in (dict, list, set, tuple, *_PLUMBING) or str(type(part).__module__).startswith(_OURS)
