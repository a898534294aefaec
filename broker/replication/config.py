"""The settings of a topic that concern replication. `topic_configs` builds them."""

from dataclasses import dataclass

from cluster.metadata.mirroring import MirrorSwitch


@dataclass(frozen=True, slots=True, kw_only=True)
class ReplicationConfig:
    min_insync_replicas: int
    #: An offset counts as replicated only when it is on disk (flush.messages=1).
    group_commit: bool
    replica_lag_time_max_ms: int
    #: The topic is mirrored, so that only `blumfeld mirror` may write to it.
    is_read_only: bool = False
    mirror_switch: MirrorSwitch | None = None
