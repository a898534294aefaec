"""Warns of the records that a change of settings would remove at once, and asks on a terminal."""

import sys
from collections.abc import Collection, Mapping

import click

from cli import failures
from cli.options import Target
from cli.terminal import echo
from client.admin.admin import AlterOperation, ConfigChange, ConfigResource
from tools.reports.removals import RemovalAdmin


def confirm_removals(
    target: Target, resource: ConfigResource, values: Mapping[str, str], unset: Collection[str], *, yes: bool
) -> None:
    """Raises click.Abort if the user declines."""
    changes = [ConfigChange(key, value) for key, value in values.items()]
    changes += [ConfigChange(key, None, AlterOperation.DELETE) for key in unset]
    warnings = []

    async def find() -> None:
        async with RemovalAdmin(target.config()) as admin:
            await admin.open(target.timeout_ms)
            warnings.append(await admin.removal_warning(resource, changes))

    failures.run(find())
    if warnings[0]:
        echo(f"warning: {warnings[0]}", err=True)
        if not yes and sys.stdin is not None and sys.stdin.isatty():
            click.confirm("Change the settings?", abort=True, err=True)
