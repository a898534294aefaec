"""What fills a broker's disk, for the status and the metrics. No I/O.

Retention is unlimited by default, so the operator has to learn of a filling disk well before it is full.
"""

from collections import Counter
from collections.abc import Collection, Iterable
from typing import Final

from broker.maintenance.notices import Notice
from broker.replication.partition import Partition
from cluster.storage import AMPLE_BYTES

#: The alert BlumfeldDiskAlmostFull has the same threshold.
USED_PERCENT_MAX: Final = 80
#: A broker whose logs could grow by this factor, as on a laptop, is far from filling its disk.
_AMPLE_GROWTH: Final = 100
_TOPICS_NAMED_MAX: Final = 3


def largest_unlimited_topics(partitions: Iterable[Partition]) -> list[tuple[str, int]]:
    """Return the largest topics from which nothing removes records, with the bytes of their replicas on this disk."""
    sizes: Counter[str] = Counter()
    for partition in partitions:
        config = partition.log.config
        limits = (config.retention_ms, config.retention_bytes)
        local_limits = (config.local_retention_ms, config.local_retention_bytes) if config.remote_storage_enable else ()
        if config.deletes and not config.compacted and max(*limits, *local_limits) < 0:
            sizes[partition.topic] += partition.log.size_bytes
    return [(topic, size) for topic, size in sizes.most_common(_TOPICS_NAMED_MAX) if size]


def used_percent(used_bytes: int, free_bytes: int, set_aside_bytes: int) -> int:
    """Like `df`, ignore the space that only root may use. Set-aside segments count as free, because they give way."""
    return 100 * (used_bytes - set_aside_bytes) // max(used_bytes + free_bytes, 1)


def filling_disk(broker_id: int, percent: int, free_bytes: int, partitions: Collection[Partition]) -> Notice:
    text = f"the disk of broker {broker_id} is {percent} % full"
    if free_bytes > max(AMPLE_BYTES, _AMPLE_GROWTH * sum(each.log.size_bytes for each in partitions)):
        return Notice(f"{text}, mostly of other files than its logs", "free or add space before the disk is full")
    if not (unlimited := largest_unlimited_topics(partitions)):
        cure = "enlarge the disk, delete other programs' files there, or lower the retention of the largest topics"
        return Notice(text, cure, is_problem=True)
    listed = ", ".join(f"{topic} ({size / 2**20:,.1f} MiB)" for topic, size in unlimited)
    return Notice(
        f"{text}, and its largest topics without a retention limit are {listed}",
        f"free or add space, or set a limit: blumfeld topic alter {unlimited[0][0]} --set retention.ms=7d",
        is_problem=True,
    )
