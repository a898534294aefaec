"""Parses the subject and the time that `explain` is asked about. No I/O."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, time, timedelta
from typing import Final

import click

from tools.positions import Since, parse_position

_NUMBER: Final = re.compile("[0-9]{1,9}")
_TIME_OF_DAY: Final = re.compile(r"[0-9]{1,2}:[0-9]{2}(:[0-9]{2}(\.[0-9]+)?)?")


@dataclass(frozen=True, slots=True, kw_only=True)
class Subject:
    """What to explain. If nothing is set, the whole cluster."""

    topic: str | None = None
    partition: int | None = None
    node_id: int | None = None
    group_id: str | None = None

    def __str__(self) -> str:
        if self.topic is not None:
            return self.topic if self.partition is None else f"{self.topic}/{self.partition}"
        if self.node_id is not None:
            return f"node {self.node_id}"
        return "this cluster" if self.group_id is None else f"group {self.group_id}"


def parse_subject(words: Sequence[str]) -> Subject:
    """Raises click.UsageError."""
    match words:
        case []:
            return Subject()
        case ["node" | "broker", number] if _NUMBER.fullmatch(number):
            return Subject(node_id=int(number))
        case ["group", name]:
            return Subject(group_id=name)
        case ["topic", name] | [name]:
            topic, slash, number = name.partition("/")
            if topic and (not slash or _NUMBER.fullmatch(number)):
                return Subject(topic=topic, partition=int(number) if slash else None)
    raise click.UsageError(f"cannot explain {' '.join(words)!r}: use orders, orders/0, node 2 or group billing")


def parse_time(text: str, now: datetime) -> int:
    """Return milliseconds since the Unix epoch. A time of day means its latest occurrence. Raises click.UsageError."""
    now_ms = round(now.timestamp() * 1000)
    try:
        if _TIME_OF_DAY.fullmatch(text):
            today = datetime.combine(now, time.fromisoformat(text if text[2] == ":" else f"0{text}"))
            return round((today if today <= now else today - timedelta(days=1)).timestamp() * 1000)
        position = parse_position(text, now_ms)
    except (ValueError, OverflowError):
        position = None
    if not isinstance(position, Since):
        raise click.UsageError(
            f"--at {text!r} is not a time: use 14:02, 2026-03-01T14:02:00, or 10m for 10 minutes ago"
        )
    if not 0 <= position.timestamp_ms <= now_ms:
        raise click.UsageError(f"--at {text!r} must be between 1970 and now")
    return position.timestamp_ms
