"""The refusals of a mirror, and the cluster in which a failure occurred."""

from collections.abc import Iterator
from contextlib import contextmanager

from cluster.errors import KafkaError


class MirrorError(Exception):
    """A mirror or its switch is refused. The message gives the cause and a fix."""


class UncheckedError(MirrorError):
    """A switch is refused because a check is impossible. The message names the option that skips the check."""


class SourceError(KafkaError):
    """A failure of the source. Any other KafkaError of a mirror is a failure of the destination."""

    def __init__(self, cause: KafkaError) -> None:
        super().__init__(cause.code, cause.message)
        self.cause = cause

    def __str__(self) -> str:
        return f"the source: {self.cause}"


@contextmanager
def at_source() -> Iterator[None]:
    """Raise each KafkaError as a SourceError."""
    try:
        yield
    except KafkaError as error:
        raise SourceError(error) from None


def describe_failure(error: KafkaError) -> str:
    return str(error) if isinstance(error, SourceError) else f"the destination: {error}"
