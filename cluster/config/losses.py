"""Decides whether a change of a topic's or a group's config can lose records, from the `loss` of its key. No I/O."""

from contextlib import suppress
from math import inf
from typing import assert_never

from cluster.config.keys import TOPIC_KEYS
from cluster.config.policies import Safer
from cluster.config.resource_keys import GROUP_KEYS
from cluster.config.values import ConfigError, Key


def is_same(name: str, one: str, other: str) -> bool:
    """A cluster may return a value in another spelling, such as `true` for `True`."""
    if one != other and (key := TOPIC_KEYS.get(name) or GROUP_KEYS.get(name)):
        with suppress(ConfigError):
            first, second = key.parse(one), key.parse(other)
            if isinstance(first, tuple) and isinstance(second, tuple):
                return set(first) == set(second)
            return first == second
    return one == other


def is_less_safe(name: str, value: str, original: str) -> bool:
    """Return whether `value` can lose or remove records that `original` keeps."""
    return consequence_of(name, original, value) is not None


def consequence_of(name: str, old: str | None, new: str) -> str | None:
    """Return what the change can do, or None if it is harmless. An `old` value that is unknown counts as safer."""
    key = TOPIC_KEYS.get(name) or GROUP_KEYS.get(name)
    if key is None or key.loss is None or (old is not None and is_same(name, old, new)):
        return None
    with suppress(ValueError):
        if old is not None and not _loses_more(key, key.loss.safer, old.strip(), new.strip()):
            return None
    return key.loss.consequence


def _loses_more(key: Key, safer: Safer, old: str, new: str) -> bool:
    """The values differ. Raises ValueError for one that is no number."""
    match safer:
        case Safer.LARGER:
            return int(new) < int(old)
        case Safer.SMALLER:
            return int(new) > int(old)
        case Safer.LARGER_LIMIT:
            return _limit(new) < _limit(old)
        case Safer.FEWER_ELEMENTS:
            return any(each in new and each not in old for each in key.choices)
        case Safer.DEFAULT:
            return new.lower() != key.default
        case Safer.TRUE:
            return new.lower() != "true"
        case Safer.NOT_EMPTY:
            return not new
        case _:
            assert_never(safer)


def _limit(text: str) -> float:
    return inf if int(text) < 0 else int(text)
