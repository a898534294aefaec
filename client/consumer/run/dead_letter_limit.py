"""Keeps an outage from emptying a topic into the dead letters, if the handler's exceptions do not explain it. No I/O.

Only so many records are given up with no success between them. Retries take time, so the bad records of a backlog use
up theirs together, when all good ones have long succeeded. A failing record is therefore a suspect only until a record
that started after it has succeeded at its first attempt. Any other failing record is given up without counting, unless
there are so many suspects that they show an outage.

A success clears only one suspect, because a dependency may come back for a moment.
"""

from heapq import heappop, heappush
from itertools import islice

from client.consumer.run.jobs import Job
from client.consumer.run.totals import RunTotals


class DeadLetterLimit:
    def __init__(self, letters_max: int, totals: RunTotals) -> None:
        self._letters_max = letters_max
        self._totals = totals
        #: Each with the turn of its first failed attempt.
        self._suspects: dict[Job, int] = {}
        #: A heap of the same, which may still have former suspects.
        self._by_turn: list[tuple[int, Job]] = []
        #: The last turn at which a job has succeeded at its first attempt. The scheduler sets it.
        self.succeeded_turn = -1
        #: A success counts only if its attempt has started after this turn. A slow one may predate the outage.
        self._counted_turn = -1
        #: Whether a record without retries has been kept since the last success.
        self.is_holding = False

    def on_first_failure(self, job: Job) -> None:
        if not self._suspects:
            self._by_turn.clear()
        if job.turn > self.succeeded_turn:
            self._suspects[job] = job.turn
            heappush(self._by_turn, (job.turn, job))

    def on_ended(self, job: Job) -> None:
        self._suspects.pop(job, None)

    def may_give_up(self, job: Job) -> bool:
        """Decide for a job whose retries are used up, and count its dead letter."""
        totals = self._totals
        if job not in self._suspects and totals.dead_letters_in_a_row + len(self._suspects) <= self._letters_max:
            return True
        if not self._is_among_oldest(job, self._letters_max - totals.dead_letters_in_a_row):
            self.is_holding = True
            return False
        totals.dead_letters_in_a_row += 1
        self._counted_turn = max(self._counted_turn, self._suspects.pop(job, -1))
        return True

    def _is_among_oldest(self, job: Job, count: int) -> bool:
        """Commits can pass only the oldest records. A restart would handle others too, and their replay repeat them."""
        turn = self._suspects.get(job, -1)
        older = (each for each in self._suspects.values() if each < turn)
        return count > 0 and next(islice(older, count - 1, None), None) is None

    def on_success(self, job: Job) -> bool:
        """Return whether this success ends the holding of records."""
        clearances = len(job.records) if job.failures is None else 0
        while clearances and self._by_turn and self._by_turn[0][0] < job.turn:
            clearances -= self._suspects.pop(heappop(self._by_turn)[1], None) is not None
        if job.turn <= self._counted_turn:
            return False
        was_holding, self.is_holding, self._totals.dead_letters_in_a_row = self.is_holding, False, 0
        return was_holding
