"""`blumfeld feature`: list, update."""

import click

from cli import failures
from cli.options import HELP_OPTIONS, Target, format_option, target_options


@click.group(context_settings=HELP_OPTIONS)
def feature() -> None:
    """List the features of a cluster; raise and lower their levels.

    A feature is a capability that all brokers must support before any of them uses it. Its level can be raised once all
    nodes are upgraded.
    """


@feature.command("list")
@format_option("table", "json")
@target_options
def list_features(style: str, target: Target) -> None:
    """List features, with their current and supported levels.

    \b
      blumfeld feature list
    """
    from cli.feature import run

    failures.run(run.list_features(target, style))


@feature.command()
@click.argument("name")
@click.argument("level", type=click.IntRange(0, 2**15 - 1))
@click.option("--downgrade", is_flag=True, help="Lower the level.  [default: it can only be raised]")
@click.option("--dry-run", is_flag=True, help="Validate the change without applying it.")
@target_options
def update(name: str, level: int, downgrade: bool, dry_run: bool, target: Target) -> None:
    """Change the level of a feature.

    \b
      blumfeld feature update transaction.version 2
      blumfeld feature update transaction.version 1 --downgrade
    """
    from cli.feature import run

    failures.run(run.update(target, name, level, downgrade=downgrade, dry_run=dry_run))
