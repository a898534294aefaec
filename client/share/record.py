"""A record that a share consumer has acquired, and its acknowledgement."""

from collections.abc import Callable
from functools import cached_property
from traceback import format_exception_only
from types import TracebackType
from typing import Any, Final, Generic, Self, cast

from client.arguments import wrong_type
from client.consumer.decoder import RecordDecoder
from client.consumer.record_reader import ConsumerRecord
from client.consumer.run.outcomes import Failure, failure_of
from client.serializers import KeyT, ValueT
from cluster.records.record import Headers
from cluster.wire.messages.share_fetch import REASON_CHARS_MAX, AcknowledgeType

#: It receives the record, the type and the reason. RENEW asks for the record to be kept, and returned again later.
Acknowledge = Callable[["ShareRecord[Any, Any]", AcknowledgeType, str], None]
_AFTER_FAILURE: Final = {
    Failure.BAD_RECORD: AcknowledgeType.REJECT,
    Failure.OUTAGE: AcknowledgeType.RENEW,
    Failure.UNEXPLAINED: AcknowledgeType.RELEASE,
}


class ShareRecord(Generic[KeyT, ValueT]):
    """A record that this member holds until it accepts, releases or rejects it. Only the first of these calls counts.

    As a context manager, with `with` or `async with`, it is accepted when the block ends. If the block raises
    `BadRecord`, it is rejected. After `RetryLater`, the consumer keeps it, and returns it again with a growing delay,
    which uses up no attempt. After any other exception it is released, with that exception as the reason. The exception
    is not suppressed. The methods do not wait, and any thread may call them.
    """

    topic: str
    partition: int
    offset: int
    #: Milliseconds since the Unix epoch, -1 for none.
    timestamp: int
    headers: Headers
    #: 1 for the first delivery.
    delivery_count: int
    #: The blocking consumer, which would close and release this record if the program kept only the record.
    _owner: object = None
    #: Whether a worker acts on the outcome, so that a `with` block only notes its exception.
    _has_worker = False
    _block_error: BaseException | None = None
    #: Whether the record's own block or handler has raised.
    _has_failed = False
    #: How often this delivery was postponed.
    _postponements = 0

    def __init__(
        self, record: ConsumerRecord, delivery_count: int, acknowledge: Acknowledge, decoder: RecordDecoder
    ) -> None:
        """Only `ShareConsumer` creates these."""
        self.topic, self.partition, self.offset, self.timestamp, _, key, value, self.headers, _ = record
        if decoder.is_identity:
            vars(self).update(key=key, value=value)
        self.delivery_count = delivery_count
        #: The same record as a `Consumer` without deserializers would return it.
        self.record = record
        self._decoder = decoder
        self._acknowledge: Acknowledge | None = acknowledge

    def __repr__(self) -> str:
        return f"<ShareRecord {self.topic}-{self.partition} offset {self.offset}, delivery {self.delivery_count}>"

    @cached_property
    def key(self) -> KeyT | None:
        """It is deserialized when it is first read, which raises DeserializationError if that fails."""
        return cast("KeyT | None", self._decoder.decode_field(self.record, "key"))

    @cached_property
    def value(self) -> ValueT | None:
        """It is deserialized when it is first read, which raises DeserializationError if that fails."""
        return cast("ValueT | None", self._decoder.decode_field(self.record, "value"))

    def accept(self) -> None:
        """The record is done, and is not delivered again."""
        self._settle(AcknowledgeType.ACCEPT, "")

    def release(self, reason: str | BaseException = "") -> None:
        """Deliver the record again, to any member, unless it has reached the group's delivery limit."""
        self._settle(AcknowledgeType.RELEASE, _describe(reason))

    def reject(self, reason: str | BaseException = "") -> None:
        """Give the record up. It goes to the group's dead-letter topic, if there is one, with `reason` in a header."""
        self._settle(AcknowledgeType.REJECT, _describe(reason))

    def _settle(self, kind: AcknowledgeType, reason: str) -> None:
        acknowledge, self._acknowledge = self._acknowledge, None
        if acknowledge is not None:
            acknowledge(self, kind, reason)
            self._owner = None

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, exc_type: type[BaseException] | None, exc: BaseException | None, traceback: TracebackType | None
    ) -> None:
        if self._has_worker:
            self._block_error = exc
        elif exc is None:
            self.accept()
        else:
            self._has_failed = True
            self._settle(_AFTER_FAILURE[failure_of(exc, ())], _describe(exc))

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, exc_type: type[BaseException] | None, exc: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.__exit__(exc_type, exc, traceback)


def keep_alive(record: ShareRecord[Any, Any], owner: object) -> None:
    """Let the record refer to `owner` until it is acknowledged."""
    record._owner = owner


def is_settled(record: ShareRecord[Any, Any]) -> bool:
    return record._acknowledge is None


def release_after_own_failure(record: ShareRecord[Any, Any], reason: str) -> None:
    record._has_failed = True
    record.release(reason)


def has_failed(record: ShareRecord[Any, Any]) -> bool:
    return record._has_failed


def raise_block_error(record: ShareRecord[Any, Any]) -> None:
    """Raise the exception that has ended a handler's last `with` block, unless the handler has settled the record."""
    error, record._block_error = record._block_error, None
    if error is not None and not is_settled(record):
        raise error


def for_handler(decoder: RecordDecoder, record: ShareRecord[Any, Any]) -> ShareRecord[Any, Any]:
    """Deserialize the record for an attempt of a worker. Raises what `decoder` raises."""
    record._has_worker, record._block_error = True, None
    if not decoder.is_identity:
        decoded = decoder.decode(record.record)
        vars(record).update(key=decoded.key, value=decoded.value)
    return record


def postponed(record: ShareRecord[Any, Any], acknowledge: Acknowledge) -> tuple[ShareRecord[Any, Any], int]:
    """Return a new record for the same delivery, and how often that has been postponed now."""
    again: ShareRecord[Any, Any] = ShareRecord(record.record, record.delivery_count, acknowledge, record._decoder)
    again._postponements = record._postponements + 1
    return again, again._postponements


def _describe(reason: object) -> str:
    """Return a text that a request can carry."""
    if isinstance(reason, BaseException):
        reason = "".join(format_exception_only(reason)).strip()
    if not isinstance(reason, str):
        raise wrong_type("reason", "a str or an exception", reason)
    return reason[:REASON_CHARS_MAX].encode(errors="replace").decode()
