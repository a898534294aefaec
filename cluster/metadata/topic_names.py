"""Validation of topic names, and the names of the internal topics. No I/O.

Only the syntax is checked here. The controller decides whether a topic with a legal name can be created.
"""

import re
from typing import Final

from cluster.errors import ErrorCode, KafkaError

CONSUMER_OFFSETS: Final = "__consumer_offsets"
TRANSACTION_STATE: Final = "__transaction_state"
SHARE_GROUP_STATE: Final = "__share_group_state"

#: The coordinators' topics. Clients may read them, but may not create them or write to them.
INTERNAL_TOPICS: Final = frozenset((CONSUMER_OFFSETS, TRANSACTION_STATE, SHARE_GROUP_STATE))
#: The topic of the schema registry, unless that is configured otherwise.
SCHEMAS: Final = "_schemas"
#: The topic in which `blumfeld mirror` records what it has written.
MIRROR_LEDGER: Final = "__blumfeld_mirror"
#: The topic in which `blumfeld replay` records what it has sent.
REPLAY_LEDGER: Final = "_blumfeld_replays"
#: The cluster, the registry and the tools create these topics themselves. Their records describe other topics.
SYSTEM_TOPICS: Final = INTERNAL_TOPICS | {SCHEMAS, MIRROR_LEDGER, REPLAY_LEDGER}
#: The name of the metadata log in Kafka, which tools refer to. It is reserved: Blumfeld has no such topic.
CLUSTER_METADATA: Final = "__cluster_metadata"

NAME_CHARS_MAX: Final = 249
_LEGAL: Final = re.compile(r"[a-zA-Z0-9._-]+")


def is_legal_name(name: str) -> bool:
    """Return whether `name` has 1 to 249 ASCII letters, digits, dots, underscores or dashes, and is not `.` or `..`."""
    return len(name) <= NAME_CHARS_MAX and _LEGAL.fullmatch(name) is not None and name not in (".", "..")


def check_topic_name(name: str) -> None:
    """Raise KafkaError INVALID_TOPIC_EXCEPTION, with the reason, if `name` is not a legal topic name."""
    if is_legal_name(name):
        return
    if not name:
        problem = "it is empty"
    elif name in (".", ".."):
        problem = "it is '.' or '..'"
    elif len(name) > NAME_CHARS_MAX:
        problem = f"it has {len(name)} characters; {NAME_CHARS_MAX} are allowed"
    else:
        problem = "only ASCII letters, digits, '.', '_' and '-' are allowed"
    shown = name[:NAME_CHARS_MAX]
    raise KafkaError(ErrorCode.INVALID_TOPIC_EXCEPTION, f"the topic name {shown!r} is invalid: {problem}")


def metric_name(name: str) -> str:
    """Two topics collide if they have the same result."""
    return name.replace(".", "_")
