"""`blumfeld group`: list, describe, lag, seek, delete."""

from typing import Final

import click

from client.cli.options import HELP_OPTIONS, Target, format_option, target_options

_STATES: Final = (
    "Stable",
    "Empty",
    "PreparingRebalance",
    "CompletingRebalance",
    "Assigning",
    "Reconciling",
    "Dead",
)


@click.group(context_settings=HELP_OPTIONS)
def group() -> None:
    """List, describe, move and delete groups of consumers."""


@group.command("list")
@click.option("--state", "states", type=click.Choice(_STATES, case_sensitive=False), multiple=True, help="Only these.")
@format_option("table", "json", "kafka")
@target_options
def list_groups(states: tuple[str, ...], style: str, target: Target) -> None:
    """List groups. `--format kafka` prints names alone.

    \b
      blumfeld group list
      blumfeld group list --state Empty --format kafka
    """
    from client.cli import failures
    from client.cli.group import run

    failures.run(run.list_groups(target, states, style))


@group.command()
@click.argument("names", nargs=-1, required=True, metavar="GROUP...")
@format_option("table", "json", "kafka")
@target_options
def describe(names: tuple[str, ...], style: str, target: Target) -> None:
    """Describe groups: what they do at this moment, who is in them, who reads what, why they rebalanced.

    \b
      blumfeld group describe billing
      blumfeld group describe billing --format kafka      as kafka-consumer-groups.sh prints it
    """
    from client.cli import failures
    from client.cli.group import run

    failures.run(run.describe(target, names, style))


@group.command()
@click.argument("names", nargs=-1, required=True, metavar="GROUP...")
@format_option("table", "wide", "json")
@target_options
def lag(names: tuple[str, ...], style: str, target: Target) -> None:
    """How far groups are behind: in records, and in the age of the oldest one that is unread.

    \b
      blumfeld group lag billing
      blumfeld group lag billing --format json | jq .total_lag
    """
    from client.cli import failures
    from client.cli.group import run

    failures.run(run.lag(target, names, style))


@group.command()
@click.argument("name", metavar="GROUP")
@click.option(
    "--to",
    "where",
    required=True,
    metavar="WHERE",
    help="beginning, end, an offset, -N for the last N, 2026-03-01T12:00:00, @MILLISECONDS, 10m for ten minutes ago.",
)
@click.option(
    "-t",
    "--topic",
    "topics",
    multiple=True,
    metavar="TOPIC[:P,...]",
    help="Only these; may be repeated.  [default: all that the group committed]",
)
@click.option("--dry-run", is_flag=True, help="Say what would change, and change nothing.")
@target_options
def seek(name: str, where: str, topics: tuple[str, ...], dry_run: bool, target: Target) -> None:
    """Have a group without members go on somewhere else; one that does not exist is made.

    \b
      blumfeld group seek billing --to beginning
      blumfeld group seek billing --to 10m -t orders --dry-run
      blumfeld group seek billing --to 42 -t orders:0
    """
    from client.cli import failures
    from client.cli.group import run
    from client.cli.position import PositionError, parse_position
    from cluster.host.clock import SystemClock

    try:
        position = parse_position(where, SystemClock().wall_ms())
    except PositionError as error:
        raise click.BadParameter(str(error), param_hint="--to") from None
    chosen = [_topic_and_partitions(text) for text in topics]
    failures.run(run.seek(target, name, position, chosen, dry_run=dry_run))


@group.command()
@click.argument("names", nargs=-1, required=True, metavar="GROUP...")
@target_options
def delete(names: tuple[str, ...], target: Target) -> None:
    """Delete groups without members, with the offsets that they committed.

    \b
      blumfeld group delete billing
    """
    from client.cli import failures
    from client.cli.group import run

    failures.run(run.delete(target, names))


def _topic_and_partitions(text: str) -> tuple[str, tuple[int, ...]]:
    """`orders:0,1`; no numbers are all partitions."""
    topic, colon, numbers = text.partition(":")
    parts = numbers.split(",") if colon else []
    if not topic or not all(part.isascii() and part.isdigit() for part in parts):
        raise click.BadParameter(f"{text!r} is no topic: it takes orders, or orders:0,1", param_hint="-t")
    return topic, tuple(map(int, parts))
