"""What a log directory keeps of deleted records, and whom it tells about a deletion."""

from collections.abc import Callable
from dataclasses import dataclass


@dataclass(kw_only=True)
class DeletionPolicy:
    wall_ms: Callable[[], int]
    #: The limits of the rescued records.
    rescued_bytes_max: int
    rescued_ms: int
    #: The limit of the segments that are set aside. While it is None, no more are set aside, and none is too much.
    segments_bytes_max: Callable[[], int | None]
    may_write_notes: Callable[[], bool]
    #: Called with a sentence about each deletion of records, and one about their copy if they needed one.
    on_deletion: Callable[[str, str], None]
    #: Called when `Erasures` has changed.
    on_erasure: Callable[[], None]
    #: Called when a leader has deleted records, and only that broker may know why.
    ask_others: Callable[[], None]


def scratch_policy() -> DeletionPolicy:
    """Return the policy for a scratch copy of a log, which keeps and reports nothing."""
    return DeletionPolicy(
        wall_ms=lambda: 0,
        rescued_bytes_max=0,
        rescued_ms=0,
        segments_bytes_max=lambda: None,
        may_write_notes=lambda: False,
        on_deletion=lambda deletion, copy: None,
        on_erasure=lambda: None,
        ask_others=lambda: None,
    )
