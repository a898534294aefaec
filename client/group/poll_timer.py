"""Whether the user of a member keeps asking for records, as it must to stay one: max.poll.interval.ms (KIP-62).

Pure: times are passed in.
"""


class Attendance:
    """`interval_ms` is how long the user may work on what it got."""

    def __init__(self, interval_ms: int) -> None:
        self._interval_ms = interval_ms
        self._is_polling = False
        #: When the user last asked for records; None before the first time.
        self._polled_ms: int | None = None
        #: The user did not come back in time: the member stays out until it does.
        self._is_absent = False

    def on_poll_begin(self, now_ms: int) -> None:
        self._is_polling = True
        self._polled_ms = now_ms
        self._is_absent = False

    def on_poll_end(self, now_ms: int) -> None:
        self._is_polling = False
        self._polled_ms = now_ms

    def give_up(self) -> None:
        """The member leaves for want of its user."""
        self._is_absent = True

    @property
    def is_present(self) -> bool:
        """Whether the user has asked, and was not given up since."""
        return self._polled_ms is not None and not self._is_absent

    @property
    def overdue_ms(self) -> int | None:
        """From when on `is_overdue`, unless the user asks before; None while it cannot be."""
        if self._is_polling or self._polled_ms is None:
            return None
        return self._polled_ms + self._interval_ms + 1

    def is_overdue(self, now_ms: int) -> bool:
        due_ms = self.overdue_ms
        return due_ms is not None and now_ms >= due_ms
