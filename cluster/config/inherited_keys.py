"""The keys that a topic may inherit from its brokers, and that matter for its copy in another cluster."""

from typing import Final

#: Another default would delete or refuse records, so a copy always sets these keys.
ALWAYS_SET: Final = (
    "cleanup.policy",
    "delete.retention.ms",
    "max.message.bytes",
    "message.timestamp.type",
    "retention.bytes",
    "retention.ms",
)
#: A copy sets these keys if its default differs.
KEPT_EQUAL: Final = (
    "compression.type",
    "max.compaction.lag.ms",
    "message.timestamp.after.max.ms",
    "message.timestamp.before.max.ms",
    "min.compaction.lag.ms",
)
#: A copy sets these keys if its default is less safe.
FLUSHING: Final = ("flush.messages", "flush.ms")
DURABILITY: Final = (*FLUSHING, "min.insync.replicas", "unclean.leader.election.enable")
