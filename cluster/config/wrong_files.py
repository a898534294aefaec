"""Detect files that were passed as a node's config by mistake. No I/O.

Parsing cannot detect this, because almost any text is a valid properties file and every key has a default.
"""

import re
from collections.abc import Collection
from itertools import pairwise
from typing import Final

from cluster.config.keys import BROKER_KEYS

#: Matches a YAML line that starts a mapping or a list.
_YAML_PARENT: Final = re.compile(r"(?:- +)?[\w.-]+:")
_CLIENT_KEYS: Final = frozenset(("bootstrap.servers", "security.protocol"))
#: Keys that appear only in a node's config, never in a client's.
_NODE_KEYS: Final = frozenset(("node.id", "broker.id", "process.roles", "listeners", "log.dir", "log.dirs"))


def wrong_file_error(name: str, text: str, keys: Collection[str]) -> str | None:
    """Return an error message if the file does not look like a node's config, otherwise None.

    `text` is the content of the file `name`, and `keys` holds the keys found by parsing it as a properties file.
    """
    if not keys:
        reason = "sets no keys at all"
    elif _is_yaml(text):
        reason = "is YAML"
    elif not _CLIENT_KEYS.isdisjoint(keys) and _NODE_KEYS.isdisjoint(keys):
        reason = "is the configuration of a client"
    elif not any(key in BROKER_KEYS or key.startswith("listener.name.") for key in keys):
        reason = "sets no node keys"
    else:
        return None
    return (
        f"{name} {reason}: a node config has lines such as node.id=1, with the keys that `blumfeld config keys` lists"
    )


def _is_yaml(text: str) -> bool:
    lines = [line.rstrip() for line in text.splitlines() if line.strip() and not line.lstrip().startswith("#")]
    return any(
        _YAML_PARENT.fullmatch(line.lstrip()) and (_indent(below) > _indent(line) or below.lstrip().startswith("- "))
        for line, below in pairwise(lines)
    )


def _indent(line: str) -> int:
    return len(line) - len(line.lstrip())
