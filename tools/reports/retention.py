"""Describes the retention in force for a topic. No I/O."""

from collections.abc import Iterable
from typing import Final, NamedTuple

from client.admin.admin import ConfigEntry, ConfigSource
from client.wording import count, format_size

_UNITS_MS: Final = {"day": 86_400_000, "hour": 3_600_000, "minute": 60_000, "second": 1000, "millisecond": 1}


class Retention(NamedTuple):
    """A limit of -1 is none."""

    retention_ms: int
    retention_bytes: int
    is_compacted: bool
    #: Whether a limit is the brokers' and not the topic's own.
    is_inherited: bool

    def describe(self) -> str:
        limits = []
        if self.retention_ms >= 0:
            unit = next(name for name, ms in _UNITS_MS.items() if not self.retention_ms % ms)
            limits.append(count(self.retention_ms // _UNITS_MS[unit], unit))
        if self.retention_bytes >= 0:
            limits.append(f"{format_size(self.retention_bytes)} per partition")
        text = " or ".join(limits) or "unlimited"
        if self.is_inherited:
            text += " (from the brokers)"
        return f"{text}; compaction keeps the latest record of each key" if self.is_compacted else text


def retention_of(configs: Iterable[ConfigEntry]) -> Retention | None:
    """Return None if `configs` lacks one of the keys, as when the user may not read them."""
    entries = {each.name: each for each in configs if each.value is not None}
    if not entries.keys() >= {"cleanup.policy", "retention.ms", "retention.bytes"}:
        return None
    policy = entries["cleanup.policy"].value or ""
    sources = entries["retention.ms"], entries["retention.bytes"]
    limits = [max(int(each.value or -1), -1) if "delete" in policy else -1 for each in sources]
    is_inherited = any(
        it >= 0 and each.source is not ConfigSource.TOPIC for it, each in zip(limits, sources, strict=True)
    )
    return Retention(limits[0], limits[1], "compact" in policy, is_inherited)
