"""Which changes of a topic's or a queue's configs can lose records. No I/O."""

from collections.abc import Callable
from contextlib import suppress
from math import inf
from typing import Final

from cluster.config.keys import TOPIC_KEYS
from cluster.config.resource_keys import GROUP_KEYS
from cluster.config.values import ConfigError


def _limit(text: str) -> float:
    return inf if int(text) < 0 else int(text)


def _is_lower(old: str, new: str) -> bool:
    return _limit(new) < _limit(old)


def _is_higher(old: str, new: str) -> bool:
    return _limit(new) > _limit(old)


def _becomes(value: str) -> Callable[[str, str], bool]:
    return lambda _, new: new.strip().lower() == value


_SOONER_COMPACTED: Final = "older values of a key are removed sooner"
_SOONER_GIVEN_UP: Final = "jobs are given up sooner, and dropped without a dead-letter topic"
_LESS_FLUSHED: Final = "a power loss can lose more acknowledged records"
#: For each key: whether a change from the old to the new value is risky, and what it can do.
_RISKS: Final[dict[str, tuple[Callable[[str, str], bool], str]]] = {
    "retention.ms": (_is_lower, "records are deleted sooner"),
    "retention.bytes": (_is_lower, "records are deleted sooner"),
    "cleanup.policy": (lambda *_: True, "another policy removes other records"),
    "delete.retention.ms": (_is_lower, "a slow reader can miss the deletion of a key"),
    "min.compaction.lag.ms": (_is_lower, _SOONER_COMPACTED),
    "max.compaction.lag.ms": (_is_lower, _SOONER_COMPACTED),
    "min.insync.replicas": (_is_lower, "an acknowledged record can have fewer copies"),
    "flush.messages": (_is_higher, _LESS_FLUSHED),
    "flush.ms": (_is_higher, _LESS_FLUSHED),
    "unclean.leader.election.enable": (_becomes("true"), "a failover can lose acknowledged records"),
    "remote.storage.enable": (_becomes("false"), "the records that are only in the object store are deleted"),
    "remote.log.delete.on.disable": (_becomes("true"), "turning tiering off deletes the records in the object store"),
    "errors.deadletterqueue.topic.name": (_becomes(""), "jobs that fail are dropped"),
    "errors.deadletterqueue.group.enable": (_becomes("false"), "the topic takes no more dead letters"),
    "errors.deadletterqueue.copy.record.enable": (_becomes("false"), "a dead letter lacks the job's key and value"),
    "share.delivery.count.limit": (_is_lower, _SOONER_GIVEN_UP),
    "share.record.lock.duration.ms": (_is_lower, _SOONER_GIVEN_UP),
    "share.renew.acknowledge.enable": (_becomes("false"), _SOONER_GIVEN_UP),
    "blumfeld.share.retry.delay.ms": (_is_lower, _SOONER_GIVEN_UP),
    "blumfeld.share.retry.delay.max.ms": (_is_lower, _SOONER_GIVEN_UP),
    "share.auto.offset.reset": (
        lambda _, new: new.strip() != "earliest",
        "the first jobs of a new partition are skipped",
    ),
}


def is_same(key: str, one: str, other: str) -> bool:
    """A cluster may return a value in another spelling, such as `true` for `True`."""
    if one != other and (known := TOPIC_KEYS.get(key) or GROUP_KEYS.get(key)):
        with suppress(ConfigError):
            first, second = known.parse(one), known.parse(other)
            if isinstance(first, tuple) and isinstance(second, tuple):
                return set(first) == set(second)
            return first == second
    return one == other


def consequence_of(key: str, old: str | None, new: str) -> str | None:
    """Return what the change can do, or None if it is harmless. `old` is None if the cluster has not told it."""
    if key not in _RISKS or (old is not None and is_same(key, old, new)):
        return None
    is_risky, consequence = _RISKS[key]
    with suppress(ValueError):
        if not is_risky(old or "", new):
            return None
    return consequence
