"""The records whose `with` block has raised `RetryLater`. They stay locked, and are returned again later. No I/O."""

from heapq import heappop, heappush
from typing import Final

from client.consumer.run.options import WorkerOptions
from client.network.retry import backoff_ms
from client.share.buffer import Buffered

_DEFAULTS: Final = WorkerOptions()


class PostponedRecords:
    def __init__(self) -> None:
        #: A heap, by the end of the delay.
        self._records: list[tuple[int, int, Buffered]] = []
        self._added_count = 0
        #: Each failure is followed by a pause of all retries, in which other records are fetched.
        self._not_before_ms = 0

    def __len__(self) -> int:
        return len(self._records)

    def add(self, each: Buffered, failure_count: int, now_ms: int, chance: float) -> None:
        """`chance` is a random number in [0, 1), for the jitter of the backoff."""
        delay_ms = round(backoff_ms(failure_count, _DEFAULTS.backoff_ms, _DEFAULTS.backoff_max_ms, chance))
        self._added_count += 1
        heappush(self._records, (now_ms + delay_ms, self._added_count, each))
        self._not_before_ms = now_ms + _DEFAULTS.backoff_ms

    @property
    def next_due_ms(self) -> int | None:
        return max(self._records[0][0], self._not_before_ms) if self._records else None

    def take(self, now_ms: int) -> Buffered | None:
        """Return a record that is due. Those of a lost session are dropped, as they go to other members."""
        while (due_ms := self.next_due_ms) is not None and due_ms <= now_ms:
            if not (each := heappop(self._records)[-1]).session.is_lost:
                return each
        return None

    def keep(self, now_ms: int) -> None:
        for _, _, each in self._records:
            each.keep(now_ms)

    def give_back(self) -> None:
        records, self._records = self._records, []
        for _, _, each in records:
            each.give_back()
