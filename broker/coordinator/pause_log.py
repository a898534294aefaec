"""Logs which partitions of a coordinator are paused: one line for each cause, with a count.

All partitions of an internal topic pause together, and do so for a moment whenever the cluster starts or stops. So only
a pause that lasts is a warning.
"""

import logging
from dataclasses import dataclass

from cluster.timeouts import START_MS

log = logging.getLogger(__name__)


@dataclass(slots=True)
class _Pause:
    cause: str
    since_ms: int
    #: The level at which the pause has been logged.
    level: int = logging.NOTSET


class PauseLog:
    def __init__(self, topic: str, entity_name: str) -> None:
        self._topic = topic
        self._entity_name = entity_name
        self._pauses: dict[int, _Pause] = {}
        #: The partitions that have resumed since the last `flush`, and whose pause was logged.
        self._resumed: list[int] = []

    def on_paused(self, partition: int, cause: str, now_ms: int) -> None:
        self._pauses.setdefault(partition, _Pause(cause, now_ms)).cause = cause

    def on_resumed(self, partition: int) -> None:
        pause = self._pauses.pop(partition, None)
        if pause is not None and pause.level:
            self._resumed.append(partition)

    def on_resigned(self, partition: int) -> None:
        self._pauses.pop(partition, None)

    def flush(self, now_ms: int) -> None:
        """Log what has changed since the last call."""
        due: dict[tuple[int, str], list[int]] = {}
        for partition, pause in self._pauses.items():
            level = logging.WARNING if now_ms - pause.since_ms >= START_MS else logging.INFO
            if level > pause.level:
                pause.level = level
                due.setdefault((level, pause.cause), []).append(partition)
        for (level, cause), partitions in due.items():
            duration = f" for over {START_MS // 1000} s" if level == logging.WARNING else ""
            log.log(level, "paused coordinating %s%s, because %s", self._describe(partitions), duration, cause)
        if self._resumed:
            log.info("resumed coordinating %s", self._describe(self._resumed))
            self._resumed = []

    def _describe(self, partitions: list[int]) -> str:
        others = f" and {len(partitions) - 1} more partitions" if len(partitions) > 1 else ""
        return f"the {self._entity_name} of {self._topic}-{min(partitions)}{others}"
