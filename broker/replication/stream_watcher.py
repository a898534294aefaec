"""Learns of the replication streams to and from other brokers."""

from typing import Protocol


class StreamWatcher(Protocol):
    def on_stream_opened(self, broker_id: int) -> None: ...

    def on_stream_broken(self, broker_id: int) -> None: ...
