"""The keys that a node is given, by a file, by variables and by flags, and which of them count."""

from collections.abc import Mapping, Sequence
from pathlib import Path

from cluster.config.changed_meanings import value_warnings
from cluster.config.environment import read_environment
from cluster.config.properties import parse_assignments, parse_properties
from cluster.config.text import decode_text
from cluster.config.values import ConfigError
from cluster.config.wrong_files import why_wrong
from cluster.value_class import value_class
from node.runtime.paths import absolute


@value_class(frozen=True, slots=True)
class Settings:
    """The keys that a node was given, each with the value that counts."""

    values: Mapping[str, str]
    #: Sentences: which keys came from where.
    origins: tuple[str, ...]
    #: Sentences: what looks like a setting and is none.
    warnings: tuple[str, ...]
    #: Why the file cannot be the configuration of a node. It is among `warnings` too, as a node starts all the same.
    wrong_file: str | None = None


def read_settings(file: Path | None, assignments: Sequence[str], environment: Mapping[str, str]) -> Settings:
    """An assignment counts more than the environment, the environment more than the file. Raises ConfigError."""
    told = read_environment(environment)
    given = parse_assignments(assignments)
    values: dict[str, str] = {}
    wrong_file = None
    if file is not None:
        try:
            text = decode_text(file.read_bytes(), str(file))
        except OSError as error:
            raise ConfigError(f"the file {file} cannot be read: {error.strerror}") from None
        values = absolute(parse_properties(text, str(file)), file)
        wrong_file = why_wrong(str(file), text, values)
    origins = [
        f"from {source}: {', '.join(keys)}"
        for source, keys in (
            (str(file), [key for key in values if key not in told.values and key not in given]),
            ("the environment", [f"{key} ({told.variables[key]})" for key in told.values if key not in given]),
            ("--set", list(given)),
        )
        if keys
    ]
    merged = {**values, **told.values, **given}
    warnings = (*told.warnings, *value_warnings(merged), *([wrong_file] if wrong_file else []))
    # An empty file is no mistake where variables or flags hold the configuration.
    return Settings(merged, tuple(origins), warnings, wrong_file if values or not merged else None)
