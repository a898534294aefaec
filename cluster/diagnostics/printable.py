"""Escape untrusted text before it is written to a terminal or a log. No I/O.

Keys, values, names and messages may contain any character. Control characters that move the cursor or change colours
could be used to fake terminal output.
"""

import re
from typing import Final

#: Control characters other than line breaks and tabs, plus the Unicode controls for text direction.
_CONTROL: Final = re.compile("[\0-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]|\r(?!\n)")
#: The same characters, plus line breaks and tabs.
_CONTROL_OR_SEPARATOR: Final = re.compile(f"{_CONTROL.pattern}|[\t\n\r\u2028\u2029]")


def printable(text: str) -> str:
    """Return `text` with every terminal control character replaced by a backslash escape."""
    return _CONTROL.sub(_escape, text)


def one_line(text: str) -> str:
    """Like `printable`, but also escape line breaks and tabs, so that `text` cannot add table rows or log lines."""
    return _CONTROL_OR_SEPARATOR.sub(_escape, text)


def _escape(match: "re.Match[str]") -> str:
    return match[0].encode("unicode_escape").decode()
