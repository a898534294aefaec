"""What the processes of a node write about themselves: one line an event, to standard error."""

import logging
import sys

from cluster.printable import one_line, printable

#: What stands before the names of our packages where they are installed. The log leaves it out.
_ABOVE = __name__.removesuffix("node.runtime.logs")


class _Lines(logging.Formatter):
    """Clients choose some of the words in a log, and it is read on terminals."""

    def formatMessage(self, record: logging.LogRecord) -> str:  # noqa: N802
        record.name = record.name.removeprefix(_ABOVE)
        return one_line(super().formatMessage(record))

    def format(self, record: logging.LogRecord) -> str:
        return printable(super().format(record))


def set_up_logging(name: str, level: int = logging.INFO) -> None:
    """Every line says when, how important, which process and which module."""
    handler = logging.StreamHandler(sys.stderr)
    handler.setFormatter(
        _Lines(f"%(asctime)s.%(msecs)03d %(levelname)-8s {name} %(name)s: %(message)s", datefmt="%Y-%m-%dT%H:%M:%S")
    )
    root = logging.getLogger()
    root.handlers[:] = [handler]
    root.setLevel(level)
    # pysyncobj tells of its own doings at every tick of an election; the overlay reports what matters.
    logging.getLogger("pysyncobj").setLevel(logging.CRITICAL)
