"""`blumfeld transaction`: list, describe, abort, hanging."""

from typing import Final

import click

from cli import failures
from cli.options import HELP_OPTIONS, Target, duration_ms, format_option, parse_duration, target_options

_STATES: Final = ("Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort", "Empty")


@click.group(context_settings=HELP_OPTIONS)
def transaction() -> None:
    """List, describe and abort transactions, and find hanging ones.

    A transaction's records become visible together when it commits, or never. Consumers with read_committed wait for an
    open transaction, so one that never ends blocks its partitions.
    """


@transaction.command("list")
@click.option(
    "--state", "states", type=click.Choice(_STATES, case_sensitive=False), multiple=True, help="Only in this state."
)
@click.option("--open-for", metavar="DURATION", help="Only transactions open for longer than this, such as 10m.")
@click.option("--like", "pattern", metavar="REGEX", help="Only transactional ids that match in full.")
@format_option("table", "json", "kafka")
@target_options
def list_transactions(
    states: tuple[str, ...], open_for: str | None, pattern: str | None, style: str, target: Target
) -> None:
    """List transactional ids, with the state of the latest transaction of each. `--format kafka` prints only the ids.

    \b
      blumfeld transaction list
      blumfeld transaction list --open-for 1m             transactions that may block consumers
      blumfeld transaction list --like 'billing-.*' --format json
    """
    from cli.transaction import run

    min_duration_ms = None if open_for is None else duration_ms(open_for)
    if open_for is not None and min_duration_ms is None:
        raise click.BadParameter(f"{open_for!r} is not a duration: use 500ms, 2s, 10m, 1h", param_hint="--open-for")
    failures.run(run.list_transactions(target, states, min_duration_ms, pattern, style))


@transaction.command()
@click.argument("names", nargs=-1, required=True, metavar="ID...")
@format_option("table", "json")
@target_options
def describe(names: tuple[str, ...], style: str, target: Target) -> None:
    """Describe transactions: their state, age and partitions.

    \b
      blumfeld transaction describe billing-1
    """
    from cli.transaction import run

    failures.run(run.describe(target, names, style))


@transaction.command()
@click.argument("names", nargs=-1, metavar="[ID...]")
@click.option("-t", "--topic", metavar="TOPIC", help="The topic of a hanging transaction.")
@click.option(
    "-p", "--partition", type=click.IntRange(min=0), metavar="N", help="The partition of a hanging transaction."
)
@click.option(
    "--start-offset", type=click.IntRange(min=0), metavar="N", help="The first offset of a hanging transaction."
)
@target_options
def abort(
    names: tuple[str, ...], topic: str | None, partition: int | None, start_offset: int | None, target: Target
) -> None:
    """Abort open transactions: none of their records will ever be read as committed.

    Aborting by id also fences the current producer; a new producer can use the same id. A hanging transaction is
    aborted by topic, partition and offset instead, which `blumfeld transaction hanging` prints.

    \b
      blumfeld transaction abort billing-1
      blumfeld transaction abort -t orders -p 0 --start-offset 4711
    """
    from cli.transaction import run

    is_set = [each is not None for each in (topic, partition, start_offset)]
    if bool(names) == any(is_set) or any(is_set) != all(is_set):
        raise click.UsageError("specify either ids or all three of -t, -p and --start-offset")
    if topic is None or partition is None or start_offset is None:
        failures.run(run.abort(target, names))
    else:
        failures.run(run.abort_hanging(target, topic, partition, start_offset))


@transaction.command()
@click.argument("topics", nargs=-1, metavar="[TOPIC...]")
@click.option(
    "--silent-for",
    "silent_ms",
    default="15m",
    show_default=True,
    callback=parse_duration,
    metavar="DURATION",
    help="Skip transactions with a write within this time, as they may be about to end.",
)
@format_option("table", "json")
@target_options
def hanging(topics: tuple[str, ...], silent_ms: int, style: str, target: Target) -> None:
    """Find transactions that block consumers and that no coordinator will end. Exits with 10 if there are any.

    Checks the given topics, or all topics.

    \b
      blumfeld transaction hanging
      blumfeld transaction hanging orders --silent-for 1m
    """
    from cli.transaction import run

    failures.run(run.hanging(target, topics, silent_ms, style))
