"""Logs each deletion of records, and turns on the rescue of those that may have no other copy."""

import logging
from typing import Final

from broker.log.files import FileCache
from cluster.config.properties import BrokerProperties
from cluster.seams import Clock

log = logging.getLogger(__name__)

#: How many routine deletions are logged at level INFO in a second. Thousands of lines would stall the broker.
LOGGED_MAX: Final = 100


class DeletedRecords:
    def __init__(self, files: FileCache, clock: Clock, properties: BrokerProperties) -> None:
        self._files = files
        self._clock = clock
        self._properties = properties
        self._second = self._routine_deletions = 0

    def start_watching(self) -> None:
        """Call this before the logs are loaded, which may cut them."""
        rescue = self._files.rescue
        rescue.bytes_max = self._properties.integer("blumfeld.deleted.records.bytes")
        rescue.kept_ms = self._properties.integer("blumfeld.deleted.records.ms")
        rescue.wall_ms, rescue.has_new_files = self._clock.wall_ms, True
        self._files.on_deletion = self._on_deletion

    def _on_deletion(self, deletion: str, copy: str) -> None:
        if copy:
            log.warning("%s. %s", deletion, copy)
            return
        if (second := self._clock.now_ms() // 1000) != self._second:
            self._second, self._routine_deletions = second, 0
        self._routine_deletions += 1
        if self._routine_deletions == LOGGED_MAX + 1:
            log.info("the further deletions of this second are logged at level DEBUG")
        log.log(logging.INFO if self._routine_deletions <= LOGGED_MAX else logging.DEBUG, "%s", deletion)
