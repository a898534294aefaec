"""Reads and changes the log levels of this broker at run time (KIP-412).

As in Kafka, a change lasts until the process ends. The loggers are those of the modules that this process has loaded,
and "root", which applies to every logger without a level of its own.
"""

import logging
from collections.abc import Iterator, Sequence
from typing import Final

from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.commands import ConfigOperation

ROOT: Final = "root"
#: The prefix of our packages in an installation. It is removed from the names that clients see.
_PACKAGE_PREFIX: Final = __name__.removesuffix("broker.api.admin.broker_loggers")
#: Kafka's levels, from the most verbose to the least. Python has no level below DEBUG.
LEVELS: Final = {
    "TRACE": logging.DEBUG - 5,
    "DEBUG": logging.DEBUG,
    "INFO": logging.INFO,
    "WARN": logging.WARNING,
    "ERROR": logging.ERROR,
    "FATAL": logging.CRITICAL,
}


def levels() -> Iterator[tuple[str, str]]:
    """Yield the name and the effective level of every logger, sorted by name."""
    for name, logger in sorted(_loggers().items()):
        yield name, _level_name(logger.getEffectiveLevel())


def alter(changes: Sequence[tuple[str, int, str | None]], *, validate_only: bool) -> None:
    """Apply all `changes`, each a (logger, operation, level), or none of them. Raises KafkaError.

    A logger whose level is deleted inherits that of its nearest parent.
    """
    if any(operation not in (ConfigOperation.SET, ConfigOperation.DELETE) for _, operation, _ in changes):
        raise KafkaError(ErrorCode.INVALID_REQUEST, "a logger's level supports only SET and DELETE")
    loggers = _loggers()
    for name, operation, level in changes:
        if name not in loggers:
            raise KafkaError(ErrorCode.INVALID_CONFIG, f"Logger {name[:200]} does not exist!")
        if operation == ConfigOperation.DELETE and name == ROOT:
            raise KafkaError(ErrorCode.INVALID_REQUEST, "the level of the root logger cannot be deleted")
        if operation == ConfigOperation.SET and level not in LEVELS:
            raise KafkaError(
                ErrorCode.INVALID_CONFIG, f"{name}: {level!r} is not one of the levels {', '.join(LEVELS)}"
            )
    if validate_only:
        return
    for name, operation, level in changes:
        loggers[name].setLevel(
            LEVELS[level] if operation == ConfigOperation.SET and level is not None else logging.NOTSET
        )


def _loggers() -> dict[str, logging.Logger]:
    """Return the loggers by the names that clients see. A package's level applies to all its modules."""
    found = {
        name.removeprefix(_PACKAGE_PREFIX): logging.getLogger(name) for name in list(logging.root.manager.loggerDict)
    }
    return {**found, ROOT: logging.root}


def _level_name(level: int) -> str:
    return next((name for name, number in LEVELS.items() if level <= number), "FATAL")
