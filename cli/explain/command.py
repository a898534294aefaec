"""`blumfeld explain`."""

import click

from cli import failures
from cli.options import HELP_OPTIONS, Target, format_option, target_options


@click.command(context_settings=HELP_OPTIONS)
@click.argument("words", nargs=-1, metavar="[TOPIC[/PARTITION] | node ID | group NAME]")
@click.option(
    "--at",
    metavar="TIME",
    help="Show the leaders at this time, and the changes up to it: 14:02, 14:02:30, 2026-03-01T14:02:00, or 10m for "
    "ten minutes ago.",
)
@click.option(
    "-n",
    "--limit",
    type=click.IntRange(1, 5000),
    default=50,
    show_default=True,
    help="Show only this many recent changes.",
)
@format_option("text", "json")
@target_options
def explain(words: tuple[str, ...], at: str | None, limit: int, style: str, target: Target) -> None:
    """Show what changed in a cluster, when and why.

    Lists the changes of leaders, in-sync replicas (ISR), replicas, configs and nodes, oldest first. For a consumer
    group, lists why it rebalanced. Needs a Blumfeld cluster.

    \b
      blumfeld explain                     the whole cluster
      blumfeld explain orders/0
      blumfeld explain orders --at 14:02   who led each partition then
      blumfeld explain node 2
      blumfeld explain group billing
    """
    from datetime import datetime

    from cli.explain import run
    from cli.explain.arguments import parse_subject, parse_time

    at_ms = None if at is None else parse_time(at, datetime.now())
    failures.run(run.explain(target, parse_subject(words), at_ms, limit, style))
