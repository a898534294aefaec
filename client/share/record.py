"""A record that a share consumer has acquired, and its acknowledgement."""

from collections.abc import Callable
from types import TracebackType
from typing import Self

from client.consumer.record_reader import ConsumerRecord
from cluster.records.record import Headers
from cluster.wire.messages.share_fetch import AcknowledgeType


class ShareRecord:
    """A record that this member holds until it accepts, releases or rejects it. Only the first of these calls counts.

    As a context manager, with `with` or `async with`, it is accepted when the block ends, and released if the block
    raises an exception. The exception is not suppressed. The methods do not wait, and any thread may call them.
    """

    topic: str
    partition: int
    offset: int
    #: Milliseconds since the Unix epoch, -1 for none.
    timestamp: int
    key: bytes | None
    value: bytes | None
    headers: Headers
    #: 1 for the first delivery.
    delivery_count: int

    def __init__(
        self, record: ConsumerRecord, delivery_count: int, acknowledge: Callable[[int, AcknowledgeType], None]
    ) -> None:
        """Only `ShareConsumer` creates these."""
        self.topic, self.partition, self.offset, self.timestamp, _, self.key, self.value, self.headers, _ = record
        self.delivery_count = delivery_count
        #: The same record as `Consumer` would return it.
        self.record = record
        self._acknowledge: Callable[[int, AcknowledgeType], None] | None = acknowledge

    def __repr__(self) -> str:
        return f"<ShareRecord {self.topic}-{self.partition} offset {self.offset}, delivery {self.delivery_count}>"

    def accept(self) -> None:
        """The record is done, and is not delivered again."""
        self._settle(AcknowledgeType.ACCEPT)

    def release(self) -> None:
        """Deliver the record again, to any member, unless it has reached the group's delivery limit."""
        self._settle(AcknowledgeType.RELEASE)

    def reject(self) -> None:
        """Give the record up. It goes to the group's dead-letter topic, if there is one."""
        self._settle(AcknowledgeType.REJECT)

    def _settle(self, kind: AcknowledgeType) -> None:
        acknowledge, self._acknowledge = self._acknowledge, None
        if acknowledge is not None:
            acknowledge(self.offset, kind)

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, exc_type: type[BaseException] | None, exc: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self._settle(AcknowledgeType.ACCEPT if exc_type is None else AcknowledgeType.RELEASE)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, exc_type: type[BaseException] | None, exc: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.__exit__(exc_type, exc, traceback)
