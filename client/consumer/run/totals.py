"""What all runs of one consumer have done. No I/O.

The number of dead letters in a row is also the metadata of each committed offset. A partition's next owner continues
from that number, so restarts and rebalances during an outage make no further dead letters.
"""

import re
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

_PREFIX: Final = "blumfeld.dead_letters_in_a_row="


@dataclass(slots=True)
class RunTotals:
    """The event loop changes it, and any thread may read it. `ConsumerHealth` explains the counts."""

    handled_records: int = 0
    retried_records: int = 0
    dead_records: int = 0
    #: The dead letters since the last success that count for `DeadLetterLimit`.
    dead_letters_in_a_row: int = 0

    @property
    def commit_metadata(self) -> str:
        return f"{_PREFIX}{self.dead_letters_in_a_row}" if self.dead_letters_in_a_row else ""

    def on_assigned(self, commit_metadata: Iterable[str]) -> None:
        """Take over the number of the former owners of some partitions."""
        for text in commit_metadata:
            if found := re.fullmatch(re.escape(_PREFIX) + "([0-9]{1,10})", text):
                self.dead_letters_in_a_row = max(self.dead_letters_in_a_row, int(found[1]))
