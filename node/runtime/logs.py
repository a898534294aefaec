"""Logging setup for a node's processes: one line per event on standard error."""

import logging
import sys

from cluster.printable import one_line, printable

#: The package prefix of an installed build, which is stripped from logger names.
_PACKAGE_PREFIX = __name__.removesuffix("node.runtime.logs")


class _SafeFormatter(logging.Formatter):
    """Escapes newlines and control characters, because log messages include client-supplied text."""

    def formatMessage(self, record: logging.LogRecord) -> str:  # noqa: N802
        record.name = record.name.removeprefix(_PACKAGE_PREFIX)
        return one_line(super().formatMessage(record))

    def format(self, record: logging.LogRecord) -> str:
        return printable(super().format(record))


def set_up_logging(name: str, level: int = logging.INFO) -> None:
    """Log to standard error with the time, level, process name and module on each line."""
    handler = logging.StreamHandler(sys.stderr)
    handler.setFormatter(
        _SafeFormatter(
            f"%(asctime)s.%(msecs)03d %(levelname)-8s {name} %(name)s: %(message)s", datefmt="%Y-%m-%dT%H:%M:%S"
        )
    )
    root = logging.getLogger()
    root.handlers[:] = [handler]
    root.setLevel(level)
    # pysyncobj logs on every tick of an election. Blumfeld's Raft layer logs the relevant events instead.
    logging.getLogger("pysyncobj").setLevel(logging.CRITICAL)
