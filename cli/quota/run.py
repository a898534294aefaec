"""Implements the `quota` commands. Imported only when one of them runs."""

from collections.abc import Mapping, Sequence

import click

from cli.connection import open_admin
from cli.failures import usage_errors
from cli.options import Target
from cli.output import as_json, table
from cli.terminal import echo
from tools.security.quotas import QuotaError, check_entity, entity_text, parse_limit, quota_name


def parse_limits(limits: Sequence[str], removals: Sequence[str]) -> dict[str, float | None]:
    """Return the limits by name, with None for a limit to remove. Raises click.UsageError."""
    changes: dict[str, float | None] = {}
    with usage_errors(QuotaError):
        for text in limits:
            name, equals, value = text.partition("=")
            if not equals:
                raise click.UsageError(f"{text!r} is not NAME=VALUE, such as producer_byte_rate=1M")
            if quota_name(name) in changes:
                raise click.UsageError(f"{name} is given twice")
            changes[quota_name(name)] = parse_limit(quota_name(name), value)
        for name in removals:
            if quota_name(name) in changes:
                raise click.UsageError(f"{name} cannot be both set and unset")
            changes[quota_name(name)] = None
    return changes


async def set_quota(
    target: Target, entity: Mapping[str, str | None], limits: Mapping[str, float | None], *, dry_run: bool
) -> None:
    check_entity(entity, limits)
    async with open_admin(target) as admin:
        await admin.alter_client_quotas(entity, limits, validate_only=dry_run)
    summary = ", ".join(f"{name} unset" if value is None else f"{name}={value:.15g}" for name, value in limits.items())
    echo(f"{entity_text(entity)}  {'could get' if dry_run else 'has'}  {summary}")


async def list_quotas(target: Target, entity: Mapping[str, str | None], style: str) -> None:
    async with open_admin(target) as admin:
        quotas = await admin.describe_client_quotas(entity)
    if style == "json":
        echo(as_json([{"entity": dict(each.entity), "quotas": dict(each.limits)} for each in quotas]))
    elif quotas:
        rows = [
            (entity_text(each.entity), name, f"{value:.15g}") for each in quotas for name, value in each.limits.items()
        ]
        echo(table(("FOR", "QUOTA", "VALUE"), rows))
    else:
        echo("no quotas -> set one: blumfeld quota set producer_byte_rate=1M --user alice", err=True)
