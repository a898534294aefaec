"""The levels of this broker's loggers, read and changed while it runs (KIP-412).

Owns the way from Kafka's levels to Python's and back. A change holds until the process ends, as in Kafka. Loggers are
those of the packages that this process has loaded, and "root", which all others follow unless they have a level.
"""

import logging
from collections.abc import Iterator, Sequence
from typing import Final

from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.commands import ConfigOperation

ROOT: Final = "root"
#: What stands before the names of our packages where they are installed. Clients never see it.
_ABOVE: Final = __name__.removesuffix("broker.api.admin.broker_loggers")
#: Kafka's levels, from the most talkative to the quietest. Python has none below DEBUG.
LEVELS: Final = {
    "TRACE": logging.DEBUG - 5,
    "DEBUG": logging.DEBUG,
    "INFO": logging.INFO,
    "WARN": logging.WARNING,
    "ERROR": logging.ERROR,
    "FATAL": logging.CRITICAL,
}


def levels() -> Iterator[tuple[str, str]]:
    """(name, level that holds for it) of every logger, by name."""
    for name, logger in sorted(_loggers().items()):
        yield name, _level_name(logger.getEffectiveLevel())


def alter(changes: Sequence[tuple[str, int, str | None]], *, validate_only: bool) -> None:
    """Set levels, each a (logger, operation, level), or none of them. Raises KafkaError.

    A deleted level is the one of the next logger above that has one.
    """
    known = _loggers()
    for name, operation, level in changes:
        if operation not in (ConfigOperation.SET, ConfigOperation.DELETE):
            raise KafkaError(ErrorCode.INVALID_REQUEST, "the level of a logger can be set and deleted, nothing else")
        if name not in known:
            raise KafkaError(ErrorCode.INVALID_CONFIG, f"Logger {name[:200]} does not exist!")
        if operation == ConfigOperation.DELETE and name == ROOT:
            raise KafkaError(ErrorCode.INVALID_REQUEST, "the root logger always has a level")
        if operation == ConfigOperation.SET and level not in LEVELS:
            raise KafkaError(ErrorCode.INVALID_CONFIG, f"{name}: {level!r} is none of the levels {', '.join(LEVELS)}")
    if validate_only:
        return
    for name, operation, level in changes:
        known[name].setLevel(
            LEVELS[level] if operation == ConfigOperation.SET and level is not None else logging.NOTSET
        )


def _loggers() -> dict[str, logging.Logger]:
    """By the name that clients know. Packages are among them, whose level holds for all that is in them."""
    found = {name.removeprefix(_ABOVE): logging.getLogger(name) for name in list(logging.root.manager.loggerDict)}
    return {**found, ROOT: logging.root}


def _level_name(level: int) -> str:
    return next((name for name, number in LEVELS.items() if level <= number), "FATAL")
