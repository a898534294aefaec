"""The changes of replicas that are applied a little later than their image, or when their replica is used.

Creating thousands of logs, or changing as many roles, in one step would block the broker for seconds.
"""

from collections.abc import Callable
from itertools import islice

from cluster.ids import TopicIdPartition
from cluster.metadata.delta import MetadataDelta, PartitionDelta
from cluster.tasks.wakeup import Wakeup

#: How many logs are created in one step. If an image has more, jobs create the files of all of them.
CREATE_BATCH = 50
#: How many replicas get a new role or ISR in the step that applies an image.
UPDATE_BATCH = 500


class DeferredChanges:
    """`has_files` tells whether a replica's log exists, and so need not be created."""

    def __init__(self, has_files: Callable[[PartitionDelta], bool]) -> None:
        self._has_files = has_files
        self.changes: dict[TopicIdPartition, PartitionDelta] = {}
        #: Set whenever a change is deferred.
        self.added = Wakeup()
        #: Whether a change has had to wait for the disk, so that a user of its replica may have missed that.
        self.has_waited_for_disk = False
        self._updated_in_step = 0
        self._defers_new_logs = False

    def on_delta(self, delta: MetadataDelta) -> None:
        """Call this before `defer_if_many` for the changes of `delta`."""
        self._updated_in_step = 0
        self._defers_new_logs = sum(change.old is None for change in (*delta.to_lead, *delta.to_follow)) > CREATE_BATCH

    def defer_if_many(self, key: TopicIdPartition, change: PartitionDelta, *, is_open: bool) -> bool:
        """Defer a change if its image has many of its kind, and return whether it was deferred."""
        if is_open:
            self._updated_in_step += 1
            is_deferred = self._updated_in_step > UPDATE_BATCH
        else:
            is_one_of_many = key in self.changes or (change.old is None and self._defers_new_logs)
            is_deferred = is_one_of_many and not self._has_files(change)
        if is_deferred:
            self._add(key, change)
        return is_deferred

    def defer_for_disk(self, key: TopicIdPartition, change: PartitionDelta) -> None:
        self.has_waited_for_disk = True
        self._add(key, change)

    def next_batch(self) -> tuple[PartitionDelta, ...]:
        return tuple(islice(self.changes.values(), CREATE_BATCH))

    def _add(self, key: TopicIdPartition, change: PartitionDelta) -> None:
        self.changes[key] = change
        self.added.set()
