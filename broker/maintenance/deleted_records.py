"""Logs each deletion of records."""

import logging
from typing import Final

from cluster.seams import Clock

log = logging.getLogger(__name__)

#: How many routine deletions are logged at level INFO in a second. Thousands of lines would stall the broker.
LOGGED_MAX: Final = 100


class DeletedRecords:
    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._second = self._routine_deletions = 0

    def on_deletion(self, deletion: str, copy: str) -> None:
        if copy:
            log.warning("%s. %s", deletion, copy)
            return
        if (second := self._clock.now_ms() // 1000) != self._second:
            self._second, self._routine_deletions = second, 0
        self._routine_deletions += 1
        if self._routine_deletions == LOGGED_MAX + 1:
            log.info("the further deletions of this second are logged at level DEBUG")
        log.log(logging.INFO if self._routine_deletions <= LOGGED_MAX else logging.DEBUG, "%s", deletion)
