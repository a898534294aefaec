"""Implements the `quota` commands. Imported only when one of them runs."""

import re
from collections.abc import Mapping, Sequence
from typing import Final

import click

from cli.connection import open_admin
from cli.options import Target
from cli.output import as_json, table
from cli.terminal import echo
from cluster.config.values import did_you_mean
from cluster.diagnostics.printable import one_line
from cluster.security.quotas import (
    CONNECTION_CREATION_RATE,
    CONSUMER_BYTE_RATE,
    CONTROLLER_MUTATION_RATE,
    PRODUCER_BYTE_RATE,
    REQUEST_PERCENTAGE,
)

_NAMES: Final = (
    PRODUCER_BYTE_RATE,
    CONSUMER_BYTE_RATE,
    REQUEST_PERCENTAGE,
    CONTROLLER_MUTATION_RATE,
    CONNECTION_CREATION_RATE,
)
_VALUE: Final = re.compile(r"([0-9]+(?:\.[0-9]+)?) ?(?:([kMG])(i?)B?)?", re.ASCII | re.IGNORECASE)
_UNITS: Final = {"k": 1, "m": 2, "g": 3}


def parse_limits(limits: Sequence[str], removals: Sequence[str]) -> dict[str, float | None]:
    """Return the limits by name, with None for a limit to remove. Raises click.UsageError."""
    changes: dict[str, float | None] = {}
    for text in limits:
        name, equals, value = text.partition("=")
        if not equals:
            raise click.UsageError(f"{text!r} is not NAME=VALUE, such as producer_byte_rate=1M")
        changes[_quota_name(name)] = _number(name, value)
    for name in removals:
        if _quota_name(name) in changes:
            raise click.UsageError(f"{name} cannot be both set and unset")
        changes[_quota_name(name)] = None
    return changes


def _quota_name(text: str) -> str:
    name = text.strip().lower().replace("-", "_").replace(".", "_")
    if name not in _NAMES:
        raise click.UsageError(f"there is no quota {text}{did_you_mean(name, _NAMES)}: choose from {', '.join(_NAMES)}")
    return name


def _number(name: str, text: str) -> float:
    match = _VALUE.fullmatch(text.strip())
    if match is None or (match[2] and "byte" not in name):
        expected = "bytes per second, such as 500000, 500k or 2Mi" if "byte" in name else "a number"
        raise click.UsageError(f"{name}={text!r} is not valid: expected {expected}")
    unit = (1024 if match[3] else 1000) ** _UNITS[match[2].lower()] if match[2] else 1
    return float(match[1]) * unit


async def set_quota(
    target: Target, entity: Mapping[str, str | None], limits: Mapping[str, float | None], *, dry_run: bool
) -> None:
    async with open_admin(target) as admin:
        await admin.alter_client_quotas(entity, limits, validate_only=dry_run)
    summary = ", ".join(f"{name} unset" if value is None else f"{name}={value:.15g}" for name, value in limits.items())
    echo(f"{_entity_text(entity)}  {'could get' if dry_run else 'has'}  {summary}")


async def list_quotas(target: Target, entity: Mapping[str, str | None], style: str) -> None:
    async with open_admin(target) as admin:
        quotas = await admin.describe_client_quotas(entity)
    if style == "json":
        echo(as_json([{"entity": dict(each.entity), "quotas": dict(each.limits)} for each in quotas]))
    elif quotas:
        rows = [
            (_entity_text(each.entity), name, f"{value:.15g}") for each in quotas for name, value in each.limits.items()
        ]
        echo(table(("FOR", "QUOTA", "VALUE"), rows))
    else:
        echo("no quotas -> set one: blumfeld quota set producer_byte_rate=1M --user alice", err=True)


def _entity_text(entity: Mapping[str, str | None]) -> str:
    """Format an entity, such as `user alice, any other client-id`."""
    return ", ".join(
        f"any other {kind}" if name is None else f"{kind} {one_line(name)}" for kind, name in entity.items()
    )
