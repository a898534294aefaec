"""Tells whether a command may change its cluster. A command that is not listed here counts as one that does."""

from collections.abc import Callable, Mapping
from typing import Any, Final

import click

_READING: Final = frozenset(
    {"backup", "check", "denials", "describe", "diff", "doctor", "explain", "hanging", "lag", "list", "show", "status"}
    | {"export", "wait", "watch"}
)
#: The commands that change something only with certain parameters.
_CHANGING_IF: Final[dict[str, Callable[[Mapping[str, Any]], object]]] = {
    "apply": lambda given: not given["check"],
    "cat": lambda given: not (given["consume_mode"] or given["list_mode"] or given["query_mode"]),
    "config": lambda given: given.get("changes") or given.get("removals") or given.get("resets"),
    "console": lambda given: not given["read_only"],
    "consume": lambda given: given["group"] or given["share"],
    "level": lambda given: given["new"],
    "replay": lambda given: given["send"],
}


def may_change(context: click.Context) -> bool:
    name = context.command.name or ""
    if name in _READING or context.params.get("dry_run"):
        return False
    return name not in _CHANGING_IF or bool(_CHANGING_IF[name](context.params))


def refuse_or_warn(conflict: str, advice: str) -> None:
    """Two sources name different clusters. Raises click.UsageError unless the command only reads."""
    if may_change(click.get_current_context()):
        raise click.UsageError(f"{conflict}, so nothing was changed -> {advice}")
    click.echo(f"warning: {conflict} -> {advice}", err=True)
