"""What the user asked `blumfeld run --chaos` to do."""

from dataclasses import dataclass, field
from pathlib import Path

from testkit.verdict.sinks import Sink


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
    #: None if the user has not chosen a time.
    settle_ms: int | None
    timeout_ms: int
    every_input: bool = False
    ignored_fields: tuple[str, ...] = ()
    #: For each topic of dead letters, the path of their id, or "".
    dead_letters: dict[str, str] = field(default_factory=dict)
    sinks: tuple[Sink, ...] = ()
    drive: str | None = None
    two_instances: bool = False
    port: int | None = None
    registry_port: int | None = None

    @property
    def can_overwrite(self) -> bool:
        """Whether a later output can replace an earlier one. Without --totals, all records of a topic count."""
        return bool(self.check) or self.totals
