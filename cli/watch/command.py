"""`blumfeld watch`: its options."""

import click

from cli import failures
from cli.options import HELP_OPTIONS, Target, target_options


@click.command(context_settings=HELP_OPTIONS)
@click.argument("topics", nargs=-1, metavar="[TOPIC]...")
@click.option("--once", is_flag=True, help="Print the current state and exit.")
@target_options
def watch(topics: tuple[str, ...], once: bool, target: Target) -> None:
    """Show nodes, leaders, in-sync replicas and the controller's decisions live, until Ctrl-C.

    If not all partitions fit the terminal, those with problems come first. If the output is not a terminal, it is the
    current state followed by a line for each event.

    \b
      blumfeld watch
      blumfeld watch orders --once
    """
    from cli.watch import run

    failures.run(run.watch(target, topics, once=once))
