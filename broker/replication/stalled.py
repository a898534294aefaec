"""Finds the followers that keep this broker's writes from being committed, because they get no records. No I/O.

The outcome counts, whatever the cause: dropped packets of some size, or a stream that breaks again and again. The
heartbeat names these followers, and if they stay named, the active controller chooses other leaders. A slow follower is
not stalled. Neither is a follower that only waits for a disk, because its stream still returns an echo.
"""

from collections.abc import Callable, Collection

from broker.replication.leadership import Leadership
from cluster.metadata.image import MetadataImage


def stalled_followers(leaderships: Collection[Leadership], image: MetadataImage, since_ms: int) -> tuple[int, ...]:
    """Return the stalled followers, and ask each of them for an echo, which queues behind the batches on its stream.

    `leaderships` must include all that have a follower which is subscribed and lacks records. A stalled follower has
    got no record since `since_ms`. With the controller's wait, that must be longer ago than blumfeld.disk.timeout.ms,
    so that a follower whose disk hangs leaves the service first.
    """
    excused = {broker_id for broker_id, broker in image.brokers.items() if not broker.active}
    for leadership in leaderships:
        excused.update(each for each, progress in leadership.role.followers.items() if progress.reached_ms > since_ms)
    stalled: dict[int, Callable[[], int] | None] = {}
    for leadership in leaderships:
        waiting = leadership.followers_waiting_since(since_ms) - excused
        if len(set(leadership.role.isr.isr) - waiting) < leadership.min_isr:
            for each in waiting:
                stalled[each] = stalled.get(each) or leadership.role.followers[each].request_echo
    for request_echo in stalled.values():
        if request_echo is not None:
            request_echo()
    return tuple(sorted(stalled))
