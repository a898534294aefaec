"""Reports the records that stop commits, with acknowledgement.mode=explicit, because the program has left them open.

While `run` holds the records, a full window is normal, and its worker makes the reports.
"""

from collections.abc import Collection
from typing import Final

from client.config import ConsumerConfig
from client.consumer.progress import Progress
from client.errors import timed_out
from client.network.client import Cluster
from cluster.errors import KafkaError
from cluster.ids import TopicPartition

_CHECK_MS: Final = 500
#: A record that no check has seen counts as new only for so long after the last check.
_NEW_MS: Final = 2000
_ADVICE: Final = "call accept() for each record, also for one that is left out or given up"


class OpenRecords:
    def __init__(self, cluster: Cluster, config: ConsumerConfig, progress: Progress) -> None:
        self._clock = cluster.clock
        self._problems = cluster.problems
        self._config = config
        self._progress = progress
        #: Since when each partition's oldest open record has been the oldest. It is replaced, and never changed.
        self._oldest_since_ms: dict[tuple[TopicPartition, int], int] = {}
        self._next_check_ms = 0

    def check(self) -> None:
        """Warn of each record that has stopped its partition's commits for max.poll.interval.ms."""
        now_ms = self._clock.now_ms()
        if self._progress.is_explicit and now_ms >= self._next_check_ms:
            self._next_check_ms = now_ms + _CHECK_MS
            oldest = self._progress.oldest_open().items()
            self._oldest_since_ms = {each: self._oldest_since_ms.get(each, now_ms) for each in oldest}
            for partition, offset in oldest:
                if (error := self.trouble(partition, offset)) is not None:
                    self._problems.warn(("open", partition), f"{error.message} -> {_ADVICE}")

    def stopped_ms(self, partition: TopicPartition, offset: int) -> int | None:
        """Return for how long commits have stopped at this oldest open record, if known. Any thread may call it."""
        now_ms = self._clock.now_ms()
        if (since_ms := self._oldest_since_ms.get((partition, offset))) is not None:
            return now_ms - since_ms
        return 0 if now_ms - (self._next_check_ms - _CHECK_MS) <= _NEW_MS else None

    def trouble(self, partition: TopicPartition, offset: int) -> KafkaError | None:
        """Any thread may call it."""
        stopped_ms = self.stopped_ms(partition, offset) or 0
        if stopped_ms < self._config.max_poll_interval_ms or self._progress.holder is not None:
            return None
        reason = f"{_not_acknowledged(partition, offset)}, so commits have stopped for {stopped_ms // 1000} s"
        return timed_out("", reason, _ADVICE)

    def on_given_up(self, partitions: Collection[TopicPartition]) -> None:
        """The last commit of these partitions is over."""
        if self._progress.holder is not None:
            self._progress.holder.on_given_up(partitions)
            return
        for partition, offset in self._progress.oldest_open().items():
            if partition in partitions:
                self._problems.warn(
                    ("given up", partition),
                    f"{_not_acknowledged(partition, offset)}, so the group will read the partition again from there "
                    f"-> unless that is intended, {_ADVICE}",
                )

    def on_window_full(self, partition: TopicPartition, offset: int) -> None:
        if self._progress.holder is None:
            self._problems.warn(
                ("window", partition),
                f"{partition.topic}/{partition.partition} is paused until its record at offset {offset} is "
                "acknowledged -> call accept() for each record, also for one that is given up, or raise "
                f"acknowledgement.window.records from {self._config.acknowledgement_window_records}",
            )

    def on_skipped(self, partition: TopicPartition, offset: int) -> None:
        self._problems.warn(
            ("skipped", partition),
            f"commits of {partition.topic}/{partition.partition} stop at offset {offset}, whose record was returned "
            "before a seek back, then skipped, and is not acknowledged -> call its accept(), or rewind() to read it "
            "again; if the log no longer has it, restart the consumer",
        )


def _not_acknowledged(partition: TopicPartition, offset: int) -> str:
    return f"the record at offset {offset} of {partition.topic}/{partition.partition} is not acknowledged"
