"""`blumfeld feature`: list, update."""

import click

from client.cli.options import HELP_OPTIONS, Target, format_option, target_options


@click.group(context_settings=HELP_OPTIONS)
def feature() -> None:
    """List the features of a cluster; raise and lower their levels.

    A feature is an ability that all brokers must have before any of them uses it. After an upgrade of all nodes its
    level can be raised.
    """


@feature.command("list")
@format_option("table", "json")
@target_options
def list_features(style: str, target: Target) -> None:
    """List features, with the level that holds and those that are supported.

    \b
      blumfeld feature list
    """
    from client.cli import failures
    from client.cli.feature import run

    failures.run(run.list_features(target, style))


@feature.command()
@click.argument("name")
@click.argument("level", type=click.IntRange(0, 2**15 - 1))
@click.option("--downgrade", is_flag=True, help="The level is to fall.  [default: it may only rise]")
@click.option("--dry-run", is_flag=True, help="Say whether it could be done, and change nothing.")
@target_options
def update(name: str, level: int, downgrade: bool, dry_run: bool, target: Target) -> None:
    """Bring a feature to another level.

    \b
      blumfeld feature update transaction.version 2
      blumfeld feature update transaction.version 1 --downgrade
    """
    from client.cli import failures
    from client.cli.feature import run

    failures.run(run.update(target, name, level, downgrade=downgrade, dry_run=dry_run))
