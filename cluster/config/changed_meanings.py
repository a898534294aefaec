"""Warn about config values that releases before 0.3.0 parsed differently from Kafka and this release. No I/O.

A warning names the variable or key, but never its value, which may be a password.
"""

import re
from collections.abc import Iterator, Mapping
from typing import Final

_CONTINUATION: Final = re.compile(r"\\(?:\r\n|\r|\n)")
#: Matches quoted values and salt fields, which releases before 0.3.0 treated as part of the name or password.
_FIRST_USERS: Final = re.compile(r'(?:name|password)="|,(?:salt|saltedpassword)=')
#: Matches regex constructs that also matched non-ASCII letters in releases before 0.3.0.
_ANY_LETTER: Final = re.compile(r"\\[wWbB]|\(\?[a-z]*i")


def escape_warnings(variable: str, text: str) -> Iterator[str]:
    """Yield a warning if `text`, the raw value of an environment variable, contains backslash escapes."""
    if "-----BEGIN " in text:
        # No warning is needed: releases before 0.3.0 rejected PEM with backslashes, and JAAS text with continued lines.
        return
    if "\\" in (_CONTINUATION.sub("", text) if variable.endswith("JAAS_CONFIG") else text):
        yield (
            f"{variable} has a backslash, which is an escape as in Kafka's images: \\\\ means one backslash, and a "
            "single one is dropped or begins \\n, \\t or \\uXXXX. Releases before 0.3.0 kept backslashes: if the value "
            "was written for those, double each backslash"
        )


def value_warnings(values: Mapping[str, str]) -> Iterator[str]:
    """Yield warnings about the node's config values, whether they came from a file or the environment."""
    for key, value in values.items():
        if key == "blumfeld.first.users" and _FIRST_USERS.search(value):
            yield (
                f"{key} has quotes, salt or saltedpassword, which are read as kafka-storage --add-scram reads them. "
                "Releases before 0.3.0 made them part of the name or password, and in a cluster that they created "
                "they still are: correct it with blumfeld user create"
            )
        elif key.endswith("ssl.principal.mapping.rules") and _ANY_LETTER.search(value):
            yield (
                f"{key} has \\w, \\b or (?i), which match only ASCII letters, as in Java. Releases before 0.3.0 "
                "matched "
                "all letters: check the users of certificates with other letters in their names"
            )
