"""Logging setup for a node's processes: one line per event on standard error, as text or as JSON."""

import json
import logging
import sys
from datetime import UTC, datetime
from typing import TYPE_CHECKING

from cluster.diagnostics.printable import one_line, printable

if TYPE_CHECKING:  # the health check imports this module and must start fast
    from cluster.config.node import NodeConfig

#: The package prefix of an installed build, which is stripped from logger names.
_PACKAGE_PREFIX = __name__.removesuffix("node.runtime.logs")


class _SafeFormatter(logging.Formatter):
    """Escapes newlines and control characters, because log messages include client-supplied text."""

    def formatMessage(self, record: logging.LogRecord) -> str:  # noqa: N802
        record.name = record.name.removeprefix(_PACKAGE_PREFIX)
        return one_line(super().formatMessage(record))

    def format(self, record: logging.LogRecord) -> str:
        return printable(super().format(record))


class _JsonFormatter(logging.Formatter):
    """Formats a record as one JSON object in ASCII."""

    def __init__(self, process_name: str) -> None:
        super().__init__()
        self._process_name = process_name

    def format(self, record: logging.LogRecord) -> str:
        fields = {
            "time": datetime.fromtimestamp(record.created, UTC).isoformat(timespec="milliseconds"),
            "level": record.levelname,
            "process": self._process_name,
            "logger": record.name.removeprefix(_PACKAGE_PREFIX),
            "message": record.getMessage(),
        }
        if record.exc_info:
            fields["exception"] = self.formatException(record.exc_info)
        return json.dumps(fields)


def as_text_line(line: str) -> str:
    """Convert a line of a JSON log to the text format. Return any other line unchanged."""
    try:
        fields = json.loads(line)
        time = datetime.fromisoformat(fields["time"]).astimezone().replace(tzinfo=None)
        text = f"{fields['level']:<8} {fields['process']} {fields['logger']}: {fields['message']}"
    except (ValueError, KeyError, TypeError):
        return line
    return one_line(f"{time.isoformat(timespec='milliseconds')} {text}")


def set_up_logging(name: str, config: "NodeConfig | None" = None) -> None:
    """Log to standard error with the time, level, process name and module on each line.

    The format is that of `config`, or text if there is none.
    """
    handler = logging.StreamHandler(sys.stderr)
    if config is not None and config.properties.string("blumfeld.log.format") == "json":
        handler.setFormatter(_JsonFormatter(name))
    else:
        line = f"%(asctime)s.%(msecs)03d %(levelname)-8s {name} %(name)s: %(message)s"
        handler.setFormatter(_SafeFormatter(line, datefmt="%Y-%m-%dT%H:%M:%S"))
    root = logging.getLogger()
    root.handlers[:] = [handler]
    root.setLevel(logging.INFO)
    # pysyncobj logs on every tick of an election. Blumfeld's Raft layer logs the relevant events instead.
    logging.getLogger("pysyncobj").setLevel(logging.CRITICAL)
