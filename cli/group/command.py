"""`blumfeld group`: list, describe, lag, wait, evict, seek, config, redrive, delete."""

from typing import Final

import click

from cli import failures
from cli.options import (
    HELP_OPTIONS,
    Target,
    audience_option,
    format_option,
    in_doubt_option,
    parse_assignments,
    superseded_option,
    target_options,
)

_STATES: Final = (
    "Stable",
    "Empty",
    "PreparingRebalance",
    "CompletingRebalance",
    "Assigning",
    "Reconciling",
    "NotReady",
    "Dead",
)


@click.group(context_settings=HELP_OPTIONS)
def group() -> None:
    """List, describe, seek and delete consumer groups."""


@group.command("list")
@click.option(
    "--state", "states", type=click.Choice(_STATES, case_sensitive=False), multiple=True, help="Only in this state."
)
@format_option("table", "json", "kafka")
@target_options
def list_groups(states: tuple[str, ...], style: str, target: Target) -> None:
    """List groups. `--format kafka` prints only the names.

    \b
      blumfeld group list
      blumfeld group list --state Empty --format kafka
    """
    from cli.group import run

    failures.run(run.list_groups(target, states, style))


@group.command()
@click.argument("names", nargs=-1, required=True, metavar="GROUP...")
@format_option("table", "json", "kafka")
@target_options
def describe(names: tuple[str, ...], style: str, target: Target) -> None:
    """Describe groups: state, members, assignments and the causes of recent rebalances.

    \b
      blumfeld group describe billing
      blumfeld group describe billing --format kafka      as kafka-consumer-groups.sh prints it
    """
    from cli.group import run

    failures.run(run.describe(target, names, style))


@group.command()
@click.argument("names", nargs=-1, required=True, metavar="GROUP...")
@format_option("table", "wide", "json")
@target_options
def lag(names: tuple[str, ...], style: str, target: Target) -> None:
    """Show each group's lag, as a record count and as the age of the oldest unread record.

    \b
      blumfeld group lag billing
      blumfeld group lag billing --format json | jq '.[0].total_lag'
    """
    from cli.group import run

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
    help="Only this topic; may be repeated.  [default: all topics with committed offsets]",
)
@click.option("--share", is_flag=True, help="If the group does not exist, create a share group.")
@click.option("--dry-run", is_flag=True, help="Show the changes without applying them.")
@target_options
def seek(name: str, where: str, topics: tuple[str, ...], share: bool, dry_run: bool, target: Target) -> None:
    """Set the committed offsets of a group without members, creating the group if needed.

    \b
      blumfeld group seek billing --to beginning
      blumfeld group seek billing --to 10m -t orders --dry-run
      blumfeld group seek billing --to 42 -t orders:0
      blumfeld group seek workers --to beginning -t jobs --share
    """
    from cli.group import run
    from cluster.host.clock import SystemClock
    from tools.positions import PositionError, parse_position

    try:
        position = parse_position(where, SystemClock().wall_ms())
    except PositionError as error:
        raise click.BadParameter(str(error), param_hint="--to") from None
    selection = [_topic_and_partitions(text) for text in topics]
    failures.run(run.seek(target, name, position, selection, dry_run=dry_run, share=share))


@group.command()
@click.argument("name", metavar="GROUP")
@click.option(
    "--set",
    "changes",
    multiple=True,
    callback=parse_assignments,
    metavar="KEY=VALUE",
    help="Set a group key; may be repeated.",
)
@click.option("--unset", "resets", multiple=True, metavar="KEY", help="Return a key to its default; may be repeated.")
@target_options
def config(name: str, changes: tuple[tuple[str, str], ...], resets: tuple[str, ...], target: Target) -> None:
    """Show or change the settings of a group, which need not exist yet.

    \b
      blumfeld group config workers
      blumfeld group config workers --set share.delivery.count.limit=10
    """
    from cli.group import run

    failures.run(run.config(target, name, dict(changes), resets))


@group.command()
@click.argument("name", metavar="GROUP")
@click.option("--dry-run", is_flag=True, help="Count the dead letters without sending them.")
@audience_option
@in_doubt_option
@superseded_option
@target_options
def redrive(
    name: str, dry_run: bool, target: Target, audience: str | None, in_doubt: str | None, superseded: str | None
) -> None:
    """Send the dead letters of a share group back to their queues. A second run sends only the new ones.

    If other groups read a queue's topic, the command asks, or without a terminal needs --for.

    \b
      blumfeld group redrive workers --dry-run
      blumfeld group redrive workers
    """
    from cli.group import redriving

    redriving.redrive(target, name, dry_run=dry_run, in_doubt=in_doubt, audience=audience, superseded=superseded)


@group.command()
@click.argument("names", nargs=-1, required=True, metavar="GROUP...")
@target_options
def delete(names: tuple[str, ...], target: Target) -> None:
    """Delete groups without members, with the offsets that they committed.

    \b
      blumfeld group delete billing
    """
    from cli.group import run

    failures.run(run.delete(target, names))


@group.command()
@click.argument("name", metavar="GROUP")
@click.option("--members", type=click.IntRange(min=0), metavar="N", help="Wait for exactly N members.  [default: any]")
@click.option("--consumed", is_flag=True, help="Instead, wait until the group has committed all present records.")
@click.option(
    "-t", "--topic", "topics", multiple=True, metavar="TOPIC", help="With --consumed: of this topic; may be repeated."
)
@target_options
def wait(name: str, members: int | None, consumed: bool, topics: tuple[str, ...], target: Target) -> None:
    """Wait until a group's members have their partitions. Without --timeout, fail after 30 s.

    \b
      blumfeld group wait billing --members 2
      blumfeld group wait billing --consumed -t orders
    """
    from cli import for_tests

    if consumed and members is not None:
        raise click.UsageError("--members and --consumed cannot be combined")
    if topics and not consumed:
        raise click.UsageError("--topic needs --consumed")
    failures.run(for_tests.wait(target, name, members, topics, consumed=consumed))


@group.command()
@click.argument("name", metavar="GROUP")
@click.argument("members", nargs=-1, metavar="[MEMBER]...")
@target_options
def evict(name: str, members: tuple[str, ...], target: Target) -> None:
    """Remove members as if their sessions had expired. A member that still runs joins again.

    \b
      blumfeld group evict billing              all members
      blumfeld group evict billing worker-1     by member id, group.instance.id or client.id
    """
    from cli import for_tests

    failures.run(for_tests.evict(target, name, members))


def _topic_and_partitions(text: str) -> tuple[str, tuple[int, ...]]:
    """Parse `orders:0,1`. A topic without numbers means all its partitions."""
    topic, colon, numbers = text.partition(":")
    parts = numbers.split(",") if colon else []
    if not topic or not all(part.isascii() and part.isdigit() for part in parts):
        raise click.BadParameter(f"{text!r} is not a topic: use orders, or orders:0,1", param_hint="-t")
    return topic, tuple(map(int, parts))
