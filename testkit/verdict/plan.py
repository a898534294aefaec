"""What the user asked `blumfeld run --chaos` to do."""

from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True, kw_only=True)
class Plan:
    """The options of one `blumfeld run --chaos`, with one field for each."""

    command: tuple[str, ...]
    inputs: dict[str, Path]
    input_options: tuple[str, ...]
    outputs: tuple[str, ...]
    exactly_once: bool
    id_fields: tuple[str, ...]
    totals: bool
    check: str | None
    reset: str | None
    scenarios: tuple[str, ...]
    hold_ms: int
    settle_ms: int
    timeout_ms: int
