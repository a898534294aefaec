"""What waits for changes of a partition: fetches, followers' subscriptions and coordinators."""

from typing import Protocol


class Watcher(Protocol):
    """Observes changes of a partition. The methods are called synchronously, and must not modify the partition."""

    def on_append(self) -> None:
        """The log grew."""
        ...

    def on_high_watermark(self) -> None:
        """The high watermark or the log start offset has moved."""
        ...

    def on_role_change(self) -> None:
        """The replica got another role or leader epoch, or was stopped."""
        ...


#: An ordered set, by time of arrival.
Watchers = dict[Watcher, None]
