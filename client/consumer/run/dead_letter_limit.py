"""Keeps an outage from emptying a topic into the dead letters, if the handler's exceptions do not explain it. No I/O.

Only so many records are given up with no success between them. Retries take time, so the bad records of a backlog use
up theirs together, when all good ones have long succeeded. A failing record is therefore a suspect only until a record
that started after it succeeds at its first attempt. Any other failing record is given up without counting, unless
there are so many suspects that they show an outage.

A success clears only a suspect that has already failed, because an outage may begin while slower records are in flight.
It clears only one, because a dependency may come back for a moment.
"""

from collections.abc import Iterable
from heapq import heappop, heappush
from itertools import chain, islice

from client.consumer.run.jobs import Job
from client.consumer.run.totals import RunTotals


class DeadLetterLimit:
    def __init__(self, letters_max: int, totals: RunTotals) -> None:
        self._letters_max = letters_max
        self._totals = totals
        #: The jobs that are not given up yet, each with the turn of its first failed attempt.
        self._failing: dict[Job, int] = {}
        self._suspects: set[Job] = set()
        #: A heap of the suspects by that turn, which may still have former suspects.
        self._by_turn: list[tuple[int, Job]] = []
        #: A success counts only if its attempt has started after this turn. A slow one may predate the outage.
        self._counted_turn = -1
        #: Whether a record without retries has been kept since the last success.
        self.is_holding = False

    def on_first_failure(self, job: Job) -> None:
        if not self._suspects:
            self._by_turn.clear()
        self._failing[job] = job.turn
        self._suspects.add(job)
        heappush(self._by_turn, (job.turn, job))

    def on_ended(self, job: Job) -> None:
        self._failing.pop(job, None)
        self._suspects.discard(job)

    def may_give_up(self, job: Job, running: Iterable[Job]) -> bool:
        """Decide for a job whose retries are used up, and count its dead letter."""
        room = self._letters_max - self._totals.dead_letters_in_a_row
        is_outage = len(self._suspects) > room
        if is_outage and not self._is_among_oldest(job, room, running):
            self.is_holding = True
            return False
        if is_outage or job in self._suspects:
            self._totals.dead_letters_in_a_row += 1
            self._counted_turn = max(self._counted_turn, self._failing[job])
        self.on_ended(job)
        return True

    def _is_among_oldest(self, job: Job, count: int, running: Iterable[Job]) -> bool:
        """Only the oldest records let commits advance, and make room in a full window for records that may succeed."""
        # A first attempt may still fail, and its record must then not find the limit used up by later ones.
        undecided = chain(self._failing, (each for each in running if each.failures is None))
        older = (each for each in undecided if each.number < job.number)
        return count > 0 and next(islice(older, count - 1, None), None) is None

    def on_success(self, job: Job) -> bool:
        """Return whether this success ends the holding of records."""
        clearances = len(job.records) if job.failures is None else 0
        while clearances and self._by_turn and self._by_turn[0][0] < job.turn:
            if (suspect := heappop(self._by_turn)[1]) in self._suspects:
                self._suspects.remove(suspect)
                clearances -= 1
        if job.turn <= self._counted_turn:
            return False
        was_holding, self.is_holding, self._totals.dead_letters_in_a_row = self.is_holding, False, 0
        return was_holding
