"""Protects the topics that hold the cluster's own state from changes that would lose that state. No I/O.

Differs from Kafka, which treats these topics like any other.
"""

from typing import Final

from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.topic_names import INTERNAL_TOPICS, SCHEMAS

CLEANUP_POLICY: Final = "cleanup.policy"
_PROTECTED: Final = INTERNAL_TOPICS | {SCHEMAS}


def why_no_more_partitions(topic: str) -> str | None:
    """A key's partition depends on the number of partitions, so the stored keys would no longer be found."""
    if topic not in _PROTECTED:
        return None
    return f"{topic} cannot get more partitions, because the state that it holds would be lost: leave this topic out"


def check_cleanup_policy(topic: str, policy: str | None) -> None:
    """Check a policy that a client sets or appends. None selects the brokers' default. Raises KafkaError."""
    if topic in _PROTECTED and (policy is None or "delete" in policy):
        raise KafkaError(
            ErrorCode.INVALID_CONFIG,
            f"{topic} needs {CLEANUP_POLICY}=compact, because retention would delete the state that it holds",
        )
