"""How far a group is behind in time."""

from collections.abc import Mapping, Sequence
from typing import Final

from client.admin.groups import PartitionLag
from client.config import Setting
from client.consumer.consumer import Consumer
from cluster.host.clock import SystemClock
from cluster.ids import TopicPartition

#: Timeout for fetching the oldest unread records to determine their age.
_TIMEOUT_MS: Final = 2000
_SETTINGS: Final[dict[str, Setting]] = {
    "auto.offset.reset": "earliest",
    # The lag counts up to the high watermark.
    "isolation.level": "read_uncommitted",
    # A response has at most one batch that exceeds this, so a lower limit would take a request for each partition.
    "max.partition.fetch.bytes": 16 * 1024,
    "fetch.max.wait.ms": 100,
}


async def oldest_unread_ages(config: Mapping[str, Setting], lags: Sequence[PartitionLag]) -> dict[TopicPartition, int]:
    """Return the age in ms of each partition's oldest unread record. Partitions that time out are omitted."""
    starts = {each.partition: each.committed.offset for each in lags if each.lag and each.committed is not None}
    ages: dict[TopicPartition, int] = {}
    if not starts:
        return ages
    clock = SystemClock()
    deadline_ms = clock.now_ms() + _TIMEOUT_MS
    async with Consumer({**_SETTINGS, **config}) as consumer:
        consumer.assign(starts)
        for partition, offset in starts.items():
            consumer.seek(partition, offset)
        while len(ages) < len(starts) and clock.now_ms() < deadline_ms:
            for record in await consumer.poll(max(1, deadline_ms - clock.now_ms())):
                partition = TopicPartition(record.topic, record.partition)
                if partition not in ages and record.timestamp >= 0:
                    ages[partition] = max(0, clock.wall_ms() - record.timestamp)
                    consumer.pause(partition)
                    # The seek frees the rest of the batch.
                    consumer.seek(partition, record.offset)
    return ages
