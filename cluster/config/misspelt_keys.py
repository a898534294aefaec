"""Recognizes an unknown key that was meant to keep records or to restrict access. No I/O.

Differs from Kafka, which ignores such a key, so that records expire early or access stays open.
"""

import re
from difflib import SequenceMatcher
from typing import Final

from cluster.config.keys import BROKER_KEYS, LISTENER_KEY, TOPIC_KEYS
from cluster.config.unsupported_keys import is_ignored
from cluster.config.values import ConfigError

_PROTECTS: Final = re.compile(
    r"retention\.(?!check)|cleanup\.policy|compaction\.lag|flush\.interval|insync|min\.isr|replication\.factor"
    r"|unclean.*enable|authorizer|super\.users|allow\.everyone|ssl\.client\.auth|sasl\.enabled|security\.protocol\.map"
    r"|oauthbearer\.expected"
)
#: Many compose files have KAFKA_REPLICATION_FACTOR=1, and Kafka's tests log.unclean.leader.election.enable=false.
_MET_BY_DEFAULT: Final = re.compile(
    r"(insync\.replicas|min\.isr|replication\.factor)=1$|unclean.*=false$", re.IGNORECASE
)
_PROTECTING_KEYS: Final = tuple(name for name in BROKER_KEYS if _PROTECTS.search(name))
#: The units in which keys end, each with another spelling.
_UNITS: Final = {"ms": "millis", "minutes": "minute", "hours": "hour", "bytes": "byte", "messages": "message"}
#: How similar two names must be for a typing error. Kafka's own keys share long prefixes, so those need more.
_SIMILARITY_MIN: Final = 0.88
_SIMILARITY_OF_IGNORED_MIN: Final = 0.95


def check_spelling(name: str, subject: str, *, startup_value: str = "") -> None:
    """Raise ConfigError if the unknown key `name` is close to a protecting key. `subject` names it for the user.

    A node still starts with such a key if its `startup_value` asks for no more than the defaults give.
    """
    scoped = LISTENER_KEY.fullmatch(name)
    rest = scoped["key"] if scoped else name
    if rest in BROKER_KEYS or not (meant := _meant_key(rest)):
        return
    if _MET_BY_DEFAULT.search(f"{meant}={startup_value.strip()}"):
        return
    right = name.removesuffix(rest) + meant
    prefix, _, unit = meant.rpartition(".")
    if unit in _UNITS and re.split(r"[._-]", rest.lower())[-1] not in (unit, _UNITS[unit]):
        # Renaming the key would change what its value means, such as 30 days to 30 ms.
        right = f"a key that `blumfeld config keys {prefix}` lists, with the value converted to that key's unit"
    if scoped and rest.endswith(f".{meant}"):
        # The key is spelt right, but a variable has turned an underscore of the listener's name into a dot.
        if startup_value and meant == "sasl.enabled.mechanisms":
            # The listener still authenticates. Many compose files have this beside the key for all listeners.
            return
        listener = name[scoped.start("listener") :].removesuffix(f".{meant}").replace(".", "_")
        right = f"listener.name.{listener}.{meant} (a variable has __ for an underscore)"
    raise ConfigError(f"{subject} is not a known key, and would have no effect: use {right}, or remove it")


def _meant_key(name: str) -> str | None:
    if name in TOPIC_KEYS and TOPIC_KEYS[name].broker_key in _PROTECTING_KEYS:
        return TOPIC_KEYS[name].broker_key
    name = re.sub(r"[_-]", ".", name[:200].lower())
    similarities = {key: SequenceMatcher(None, name, key).ratio() for key in _PROTECTING_KEYS}
    for key in sorted(similarities, key=similarities.__getitem__, reverse=True):
        if is_ignored(name):
            if similarities[key] >= _SIMILARITY_OF_IGNORED_MIN:
                return key
        elif similarities[key] >= _SIMILARITY_MIN or _differs_in_one_word(name.split("."), key.split(".")):
            return key
    return None


def _differs_in_one_word(words: list[str], known: list[str]) -> bool:
    """Return whether `words` lacks a word of a key, has one more, or has another unit."""
    shorter, longer = sorted((words, known), key=len)
    if len(shorter) == len(longer):
        return len(words) > 2 and words[:-1] == known[:-1]
    return len(shorter) > 1 and any(longer[:each] + longer[each + 1 :] == shorter for each in range(len(longer)))
