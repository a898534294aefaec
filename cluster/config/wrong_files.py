"""Recognises files that are not the configuration of a node. Pure.

Nearly any text is a valid properties file, and a node has a default for every key, so neither of them tells.
"""

import re
from collections.abc import Collection
from itertools import pairwise
from typing import Final

from cluster.config.keys import BROKER_KEYS

#: A line of YAML that opens a mapping or a list.
_YAML_PARENT: Final = re.compile(r"(?:- +)?[\w.-]+:")
_CLIENT_KEYS: Final = frozenset(("bootstrap.servers", "security.protocol"))
#: Keys that no client has.
_NODE_KEYS: Final = frozenset(("node.id", "broker.id", "process.roles", "listeners", "log.dir", "log.dirs"))


def why_wrong(name: str, text: str, keys: Collection[str]) -> str | None:
    """A sentence about the file `name` that has `text`, and `keys` as a properties file. None if it may be right."""
    if not keys:
        reason = "sets no keys at all"
    elif _is_yaml(text):
        reason = "is YAML"
    elif not _CLIENT_KEYS.isdisjoint(keys) and _NODE_KEYS.isdisjoint(keys):
        reason = "is the configuration of a client"
    elif not any(key in BROKER_KEYS or key.startswith("listener.name.") for key in keys):
        reason = "sets no key of a node"
    else:
        return None
    return f"{name} {reason}: a node takes lines such as node.id=1, with the keys that `blumfeld config keys` lists"


def _is_yaml(text: str) -> bool:
    lines = [line.rstrip() for line in text.splitlines() if line.strip() and not line.lstrip().startswith("#")]
    return any(
        _YAML_PARENT.fullmatch(line.lstrip()) and (_indent(below) > _indent(line) or below.lstrip().startswith("- "))
        for line, below in pairwise(lines)
    )


def _indent(line: str) -> int:
    return len(line) - len(line.lstrip())
