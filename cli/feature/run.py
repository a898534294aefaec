"""Implements the `feature` commands. Imported only when one of them runs."""

from dataclasses import asdict

from cli.connection import open_admin
from cli.options import Target
from cli.output import as_json, table
from cli.terminal import echo


async def list_features(target: Target, style: str) -> None:
    async with open_admin(target) as admin:
        features = await admin.describe_features()
    if style == "json":
        echo(as_json([asdict(each) for each in features]))
    else:
        rows = [(each.name, str(each.level), _range(each.lowest, each.highest)) for each in features]
        echo(table(("FEATURE", "LEVEL", "SUPPORTED"), rows))


def _range(lowest: int, highest: int) -> str:
    return str(lowest) if lowest == highest else f"{lowest}-{highest}"


async def update(target: Target, name: str, level: int, *, downgrade: bool, dry_run: bool) -> None:
    async with open_admin(target) as admin:
        await admin.update_features({name: level}, downgrade=downgrade, validate_only=dry_run)
    echo(f"{name} {'could be' if dry_run else 'is'} at level {level}")
