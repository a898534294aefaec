"""`blumfeld quorum`: status, add, remove."""

import click

from cli import failures
from cli.options import HELP_OPTIONS, Target, format_option, target_options

_CONTROLLER = click.argument("controller", type=click.IntRange(0, 2**31 - 1))


@click.group(context_settings=HELP_OPTIONS)
def quorum() -> None:
    """Show the controllers; add and remove voters while the cluster runs."""


@quorum.command()
@format_option("table", "json")
@target_options
def status(style: str, target: Target) -> None:
    """List the voters and the observers, which copy the metadata but do not vote."""
    from cli.quorum import run

    failures.run(run.status(target, style))


@quorum.command()
@_CONTROLLER
@click.option("--listener", metavar="NAME://HOST:PORT", help="The controller's listener. Only Apache Kafka needs it.")
@target_options
def add(controller: int, listener: str | None, target: Target) -> None:
    """Make CONTROLLER a voter, once it has caught up.

    Start it first, with the current controllers in controller.quorum.bootstrap.servers.

    \b
      blumfeld quorum add 4
    """
    from cli.quorum import run

    failures.run(run.add(target, controller, listener))


@quorum.command()
@_CONTROLLER
@target_options
def remove(controller: int, target: Target) -> None:
    """Remove CONTROLLER, which may be down, from the voters. It stays an observer until you stop it."""
    from cli.quorum import run

    failures.run(run.remove(target, controller))
