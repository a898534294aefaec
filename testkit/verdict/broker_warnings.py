"""Reads what the brokers have logged about their clients, such as a request that they do not support."""

import re
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from client.wording import without_advice
from node.runtime.logs import as_text_line

_ABOUT_A_CLIENT: Final = re.compile(r"\S+ (?:WARNING|ERROR) +\S+ broker\.(?:network\.listener|api\.groups\.\w+): (.*)")
#: Each connection has another port, and a repeated message says how often it was left out.
_VARYING: Final = re.compile(r"\d+")
_WARNINGS_MAX: Final = 5
_UNSUPPORTED: Final = re.compile(r"\w+ version \d+ is not supported")


def with_unsupported_request(reason: str, warnings: Sequence[str]) -> str:
    """Replace the advice for a program that has not started, if the brokers have rejected one of its requests."""
    if not (found := _UNSUPPORTED.search("\n".join(warnings))):
        return reason
    advice = "use a newer client library, or turn off the feature that sends this request"
    return f"{without_advice(reason)}, and its {found[0]} -> {advice}"


class BrokerWarnings:
    """A reader of the nodes' logs, which returns each line once."""

    def __init__(self, logs: Sequence[Path]) -> None:
        self._positions = dict.fromkeys(logs, 0)

    def take(self) -> list[str]:
        """Return one warning of each kind, from those since the last call."""
        kinds: dict[str, str] = {}
        for log, position in self._positions.items():
            with suppress(OSError), log.open("rb") as file:
                # A log that has shrunk was rotated.
                file.seek(position if position <= log.stat().st_size else 0)
                for line in file:
                    if found := _ABOUT_A_CLIENT.match(as_text_line(line.decode(errors="replace"))):
                        kinds.setdefault(_VARYING.sub("", found[1]), found[1])
                self._positions[log] = file.tell()
        return list(kinds.values())[:_WARNINGS_MAX]
