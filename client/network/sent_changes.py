"""Notes in a call's errors that an attempt may have succeeded. A retry often fails for that very reason.

An attempt calls `on_change_sent` before it sends a request that changes something. `Cluster.retrying` does the rest.
"""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from typing import Any, Final, TypeVar, cast

from client.errors import ClientError
from cluster.errors import ErrorCode, KafkaError

T = TypeVar("T")

#: After these errors a change may still take effect: its response was lost, or its writer was replaced meanwhile.
_INCONCLUSIVE: Final = frozenset(
    {
        ErrorCode.NETWORK_EXCEPTION,
        ErrorCode.REQUEST_TIMED_OUT,
        ErrorCode.NOT_CONTROLLER,
        ErrorCode.NOT_COORDINATOR,
        ErrorCode.COORDINATOR_NOT_AVAILABLE,
        ErrorCode.NOT_LEADER_OR_FOLLOWER,
        ErrorCode.KAFKA_STORAGE_ERROR,
    }
)
_SUCCESS_NOTE: Final = "this call may have succeeded, as a response was lost or inconclusive"
CHECK_ADVICE: Final = "check whether it has taken effect before you repeat or change it"


class SentChanges:
    """The attempts of one call."""

    def __init__(self) -> None:
        self._has_attempt_sent = False
        self.may_have_succeeded = False

    @contextmanager
    def attempt(self) -> Iterator[None]:
        self._has_attempt_sent = False
        token = _current.set(self)
        try:
            yield
        finally:
            # A coroutine that is dropped with its loop ends in another context.
            with suppress(ValueError):
                _current.reset(token)

    def on_failed(self, error: KafkaError) -> None:
        """The last attempt has failed."""
        self.may_have_succeeded |= self._has_attempt_sent and error.code in _INCONCLUSIVE

    def explain(self, outcome: T) -> T:
        """Add the note to an error, or to each error in a dict of results. Anything else stays as it is."""
        result: Any = outcome
        if self.may_have_succeeded and isinstance(result, dict):
            result = {key: self.explain(each) for key, each in result.items()}
        elif self.may_have_succeeded and isinstance(result, ClientError) and not result.may_have_succeeded:
            result = result.with_message(f"{result.message}; {_SUCCESS_NOTE}")
            result.may_have_succeeded = True
            # The usual advice assumes that nothing has changed, and following it may do harm.
            result.advice = f"{CHECK_ADVICE}; {result.advice}" if result.code in _INCONCLUSIVE else CHECK_ADVICE
        return cast("T", result)


_current: Final[ContextVar[SentChanges | None]] = ContextVar("sent changes", default=None)


def on_change_sent() -> None:
    if (changes := _current.get()) is not None:
        changes._has_attempt_sent = True
