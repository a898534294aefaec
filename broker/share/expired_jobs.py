"""Reports the jobs that retention has removed before their share group had finished them. No I/O.

A partition's leader counts them when it skips them, and the share coordinator stores the count.

Differs from Kafka, which skips such records without a trace.
"""

from collections import Counter
from collections.abc import Iterable
from typing import Final

from broker.coordinator.share_state.shard import ShareStateShard
from broker.log.config import LogConfig
from broker.maintenance.notices import Notice
from cluster.metadata.image import MetadataImage

#: For this long after a removal, the cluster is not healthy. A warning remains afterwards.
PROBLEM_MS: Final = 24 * 3_600_000
_NOTICES_MAX: Final = 20


def has_retention_limit(config: LogConfig) -> bool:
    return config.deletes and max(config.retention_ms, config.retention_bytes) >= 0


def expired_job_notices(shards: Iterable[ShareStateShard], image: MetadataImage, wall_ms: int) -> list[Notice]:
    """Return a notice for each group and topic, the recent removals first."""
    counts: Counter[tuple[str, str]] = Counter()
    recent = set()
    for shard in shards:
        for key, (count, removed_ms) in shard.expired.items():
            if (topic := image.topics.get(key.topic_id)) is not None:
                counts[key.group_id, topic.name] += count
                if wall_ms - removed_ms < PROBLEM_MS:
                    recent.add((key.group_id, topic.name))
    return [
        Notice(
            f"retention has removed up to {counts[group_id, topic]:,} unfinished jobs of share group {group_id!r} "
            f"from {topic}",
            f"add workers, or keep jobs for longer: blumfeld topic alter {topic} --set retention.ms=-1. To reset the "
            "count, stop the workers and run blumfeld group seek",
            is_problem=(group_id, topic) in recent,
        )
        for group_id, topic in sorted(counts, key=lambda each: (each not in recent, each))[:_NOTICES_MAX]
    ]
