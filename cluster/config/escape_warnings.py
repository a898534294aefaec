"""Warns about backslashes in environment variables, which are escapes although they may be meant as text. No I/O.

A warning names the variable or key, but never its value, which may be a password.
"""

import re
from collections.abc import Iterator
from typing import Final

_CONTINUATION: Final = re.compile(r"\\(?:\r\n|\r|\n)")


def escape_warnings(variable: str, text: str) -> Iterator[str]:
    """Yield a warning if `text`, the raw value of an environment variable, contains backslash escapes."""
    if "-----BEGIN " in text:
        # In PEM, as at the end of a line of JAAS text, a backslash can only be meant as an escape.
        return
    if "\\" in (_CONTINUATION.sub("", text) if variable.endswith("JAAS_CONFIG") else text):
        yield (
            f"{variable} has a backslash, which is an escape as in Kafka's images: \\\\ means one backslash, and a "
            "single one is dropped or begins \\n, \\t or \\uXXXX. To keep the backslashes, double each backslash"
        )
