"""Finds the followers that keep this broker's writes from being committed, because they get no records. No I/O.

The outcome counts, whatever the cause: dropped packets of some size, or a stream that breaks again and again. A slow
follower is not stalled. The heartbeat names these followers, and the active controller then chooses other leaders.
"""

from collections.abc import Collection
from typing import Final

from broker.replication.leadership import Leadership
from cluster.metadata.image import MetadataImage

#: For how long a follower must have got no record of any partition. With the controller's wait, that is longer than
#: blumfeld.disk.timeout.ms, so a follower whose disk hangs leaves the service first.
STALLED_MS: Final = 15_000


def stalled_followers(leaderships: Collection[Leadership], image: MetadataImage, now_ms: int) -> tuple[int, ...]:
    """`leaderships` must include all that have a follower which is subscribed and lacks records."""
    since_ms = now_ms - STALLED_MS
    excused = {broker_id for broker_id, broker in image.brokers.items() if not broker.active}
    for leadership in leaderships:
        excused.update(each for each, progress in leadership.role.followers.items() if progress.advanced_ms > since_ms)
    stalled: set[int] = set()
    for leadership in leaderships:
        waiting = leadership.followers_waiting_since(since_ms) - excused
        if len(set(leadership.role.isr.isr) - waiting) < leadership.min_isr:
            stalled |= waiting
    return tuple(sorted(stalled))
