"""Tells the bad jobs of a queue from those that fail in an outage. No I/O.

A broker delivers retries together, so the last attempts of bad jobs fail in a row too. But their first attempts have
failed among successes: a job has succeeded after that, and so has a job with a higher offset. Either alone is also true
when an outage begins. Only the highest offsets are kept, because a released job may never return to this worker.
"""

_Partition = tuple[str, int]


class FailedOffsets:
    def __init__(self) -> None:
        #: The highest offsets that have been taken: so far, and until the last outage has ended.
        self._taken: dict[_Partition, int] = {}
        self._taken_in_outage: dict[_Partition, int] = {}
        #: The highest offsets that have failed: since the last success, and before it.
        self._failed: dict[_Partition, int] = {}
        self._failed_before_success: dict[_Partition, int] = {}
        self._succeeded: dict[_Partition, int] = {}

    def on_taken(self, partition: _Partition, offset: int) -> None:
        _keep_highest(self._taken, partition, offset)

    def on_failed(self, partition: _Partition, offset: int) -> None:
        _keep_highest(self._failed, partition, offset)

    def on_succeeded(self, partition: _Partition, offset: int) -> None:
        _keep_highest(self._succeeded, partition, offset)
        while self._failed:
            _keep_highest(self._failed_before_success, *self._failed.popitem())

    def on_outage_ended(self) -> None:
        self._taken_in_outage = self._taken.copy()

    def has_failed_among_successes(self, partition: _Partition, offset: int) -> bool:
        last = min(self._failed_before_success.get(partition, -1), self._succeeded.get(partition, -1))
        return self._taken_in_outage.get(partition, -1) < offset <= last


def _keep_highest(offsets: dict[_Partition, int], partition: _Partition, offset: int) -> None:
    if offset > offsets.get(partition, -1):
        offsets[partition] = offset
