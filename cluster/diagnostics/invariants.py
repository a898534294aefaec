"""Reports a violated invariant without acting on it. No I/O.

Unlike an assertion, a report stops no process and changes no decision, so a wrong check can do no harm. A node logs and
counts the reports (`node/runtime/violations.py`), and tests and simulations fail at the first one.
"""

from collections.abc import Callable
from typing import Final

#: Each gets the description of every violation in this process.
listeners: Final[list[Callable[[str], None]]] = []


def report_violation(description: str) -> None:
    for listener in listeners:
        listener(description)
