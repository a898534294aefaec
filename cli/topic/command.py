"""`blumfeld topic`: create, list, describe, alter, add-partitions, delete, delete-records, give-up, reassign."""

import sys
from collections.abc import Callable
from typing import Final

import click

from cli import failures
from cli.options import (
    HELP_OPTIONS,
    Target,
    format_option,
    parse_assignments,
    partitions_option,
    target_options,
    throttle_option,
)
from cluster.config.values import ConfigError
from tools.changes.state_topics import STATE_TOPICS, check_erasing, check_growing
from tools.reports.config_units import without_units

_CONFIG: Final = click.option(
    "--set",
    "--config",
    "configs",
    multiple=True,
    callback=lambda *arguments: tuple(without_units(dict(parse_assignments(*arguments))).items()),
    metavar="KEY=VALUE",
    help="Set a topic key, also with a unit such as 7d or 10GiB; may be repeated.",
)


@click.group(context_settings=HELP_OPTIONS)
def topic() -> None:
    """Create, list, describe, alter and delete topics."""


@topic.command()
@click.argument("name")
@click.option(
    "-p",
    "--partitions",
    type=click.IntRange(min=1),
    metavar="N",
    help="[default: 3, or the cluster's num.partitions if that is more]",
)
@click.option(
    "-r",
    "--replication-factor",
    type=click.IntRange(min=1),
    metavar="N",
    help="Replicas per partition.  [default: 3, or the number of brokers if there are fewer]",
)
@_CONFIG
@click.option("--if-not-exists", is_flag=True, help="Succeed without changes if the topic already exists.")
@format_option("table", "wide", "json")
@target_options
def create(
    name: str,
    partitions: int | None,
    replication_factor: int | None,
    configs: tuple[tuple[str, str], ...],
    if_not_exists: bool,
    style: str,
    target: Target,
) -> None:
    """Create a topic and print its durability guarantee.

    With three or more replicas, min.insync.replicas is 2, so that acknowledged records survive the loss of a disk.
    Values that are set on the cluster apply instead of the defaults.

    \b
      blumfeld topic create orders
      blumfeld topic create orders -p 12 -r 3 --set retention.ms=1d
      blumfeld topic create clicks --set flush.messages=10000  do not wait for the disk
      blumfeld topic create users --set cleanup.policy=compact
    """
    from cli.topic import run

    failures.run(run.create(target, name, partitions, replication_factor, dict(configs), if_not_exists, style))


@topic.command("list")
@click.option("--internal", is_flag=True, help="Include internal topics.")
@format_option("table", "json", "kafka")
@target_options
def list_topics(internal: bool, style: str, target: Target) -> None:
    """List topics. `--format kafka` prints only the names.

    \b
      blumfeld topic list
      blumfeld topic list --format kafka | xargs blumfeld topic describe
    """
    from cli.topic import run

    failures.run(run.list_topics(target, internal, style))


@topic.command()
@click.argument("names", nargs=-1, metavar="[NAME]...")
@format_option("table", "wide", "json", "kafka")
@target_options
def describe(names: tuple[str, ...], style: str, target: Target) -> None:
    """Describe topics (all if no NAME is given): guarantee, leaders, in-sync replicas and offsets.

    \b
      blumfeld topic describe orders
      blumfeld topic describe orders --format kafka       as kafka-topics.sh prints it
    """
    from cli.topic import run

    failures.run(run.describe(target, names, style))


@topic.command()
@click.argument("name")
@_CONFIG
@click.option("--unset", "removals", multiple=True, metavar="KEY", help="Revert to the cluster's default.")
@click.option("-r", "--replicas", type=click.IntRange(1, 2**15 - 1), help="Add or drop replicas to reach this number.")
@throttle_option
@click.option("-y", "--yes", is_flag=True, help="Do not ask before a change that removes records.")
@target_options
def alter(
    name: str,
    configs: tuple[tuple[str, str], ...],
    removals: tuple[str, ...],
    replicas: int | None,
    throttle: int,
    target: Target,
    yes: bool = False,
) -> None:
    """Change the configuration of a topic, key by key, or its number of replicas.

    If the change would remove records at once, the command says how many, and asks first on a terminal.

    \b
      blumfeld topic alter orders --set retention.ms=3600000 --unset max.message.bytes
      blumfeld topic alter orders --replicas 3
    """
    from cli.removals import confirm_removals
    from cli.topic import run
    from client.admin.admin import ConfigResource, ResourceType

    if not configs and not removals and replicas is None:
        raise click.UsageError("nothing to change: give --set KEY=VALUE, --unset KEY or --replicas N")
    confirm_removals(target, ConfigResource(ResourceType.TOPIC, name), dict(configs), removals, yes=yes)
    # The replicas change first, as a higher min.insync.replicas may depend on them.
    if replicas is not None:
        from cli.cluster import moves

        failures.run(moves.set_replica_count(target, name, replicas, throttle=throttle))
    if configs or removals:
        failures.run(run.alter(target, name, dict(configs), removals))


@topic.command("add-partitions")
@click.argument("name")
@click.option(
    "-p",
    "--partitions",
    "--total",
    "total",
    type=click.IntRange(min=2),
    metavar="N",
    required=True,
    help="The new total number of partitions.",
)
@target_options
def add_partitions(name: str, total: int, target: Target) -> None:
    """Add partitions to a topic. They cannot be removed later.

    Afterwards, a key may map to a different partition. So internal topics and _schemas are refused.

    \b
      blumfeld topic add-partitions orders -p 12
    """
    from cli.topic import run

    _refuse(check_growing, name)
    failures.run(run.add_partitions(target, name, total))


@topic.command()
@click.argument("names", nargs=-1, required=True, metavar="NAME...")
@click.option("-y", "--yes", is_flag=True, help="Do not ask before deleting an internal topic or _schemas.")
@target_options
def delete(names: tuple[str, ...], yes: bool, target: Target) -> None:
    """Delete topics and all their records. For a day, blumfeld salvage undo can usually get the records back.

    \b
      blumfeld topic delete orders payments
    """
    from cli.topic import run

    loss = "; ".join(f"{name} holds {STATE_TOPICS[name]}" for name in names if name in STATE_TOPICS)
    if loss and not yes:
        if not sys.stdin.isatty():
            raise click.UsageError(f"{loss}; pass --yes to confirm")
        click.confirm(f"{loss}. Delete it?", abort=True)
    failures.run(run.delete(target, names))
    _warn_of_lost_replays(names)


@topic.command()
@click.argument("names", nargs=-1, required=True, metavar="NAME...")
@target_options
def clear(names: tuple[str, ...], target: Target) -> None:
    """Permanently delete all records of topics, even compacted ones. Settings and offset numbering are kept.

    \b
      blumfeld topic clear orders payments
    """
    from cli import for_tests

    _refuse(check_erasing, *names)
    failures.run(for_tests.clear(target, names))
    _warn_of_lost_replays(names)


def _refuse(check: Callable[[str], None], *names: str) -> None:
    with failures.usage_errors(ConfigError):
        for name in names:
            check(name)


def _warn_of_lost_replays(names: tuple[str, ...]) -> None:
    from cluster.metadata.topic_names import REPLAY_LEDGER

    if REPLAY_LEDGER in names:
        effect = "a replay may now send those records again -> preview it, and choose its records with filters"
        click.echo(f"warning: {REPLAY_LEDGER} noted what was sent; {effect}", err=True)


@topic.command()
@click.argument("name")
@target_options
def compact(name: str, target: Target) -> None:
    """Compact a topic now, and wait for its in-sync replicas. Without --timeout, fail after 30 s.

    \b
      blumfeld topic compact prices
    """
    from cli import for_tests

    failures.run(for_tests.compact(target, name))


@topic.command("delete-records")
@click.argument("name")
@partitions_option
@click.option(
    "--before",
    metavar="WHERE",
    required=True,
    help="end for all records, an offset, -N to keep the last N, 2026-03-01T12:00:00, @MILLISECONDS, 2h for records "
    "older than two hours.",
)
@target_options
def delete_records(name: str, partitions: tuple[int, ...], before: str, target: Target) -> None:
    """Permanently delete the older records of a topic. The topic and its offset numbering are kept.

    \b
      blumfeld topic delete-records orders --before end
      blumfeld topic delete-records orders -p 0 --before 1000
    """
    from cli.topic import run
    from cluster.host.clock import SystemClock
    from tools.positions import PositionError, parse_position

    _refuse(check_erasing, name)
    try:
        position = parse_position(before, SystemClock().wall_ms())
    except PositionError as error:
        raise click.BadParameter(str(error), param_hint="--before") from None
    failures.run(run.delete_records(target, name, partitions, position))


@topic.command("give-up")
@click.argument("name")
@partitions_option
@click.option(
    "--force", is_flag=True, help="Even if a replica may have them, but is down or damaged. It loses them too."
)
@click.option("--dry-run", is_flag=True, help="Only list the offsets.")
@target_options
def give_up(name: str, partitions: tuple[int, ...], force: bool, dry_run: bool, target: Target) -> None:
    """Give up corrupt or missing records that have no intact replica.

    `cluster status` names their offsets. Consumers wait at these offsets until they are given up, and then skip them.
    All other records keep their offsets. This cannot be undone.

    \b
      blumfeld topic give-up orders --dry-run
      blumfeld topic give-up orders -p 0
    """
    from cli.topic import damage

    failures.run(damage.give_up(target, name, partitions, force=force, dry_run=dry_run))


@topic.command()
@click.argument("name", required=False)
@partitions_option
@click.option(
    "--to",
    "replicas",
    metavar="ID,ID,...",
    help="The brokers that each get a replica; the first is the preferred leader.",
)
@click.option("--cancel", is_flag=True, help="Cancel the reassignment in progress.")
@target_options
def reassign(name: str | None, partitions: tuple[int, ...], replicas: str | None, cancel: bool, target: Target) -> None:
    """Move partitions to other brokers while they are in use. Without a NAME, list the moves in progress.

    Every partition gets one replica on each broker of --to, so a longer or shorter list changes the number of replicas.
    A move waits instead of giving up an in-sync replica for one that is out of sync.

    \b
      blumfeld topic reassign orders --to 2,3,4
      blumfeld topic reassign
      blumfeld topic reassign orders --cancel
    """
    from cli.topic import run

    if name is None:
        if partitions or replicas or cancel:
            raise click.UsageError("specify a topic")
        failures.run(run.reassignments(target))
        return
    if (replicas is None) == (not cancel):
        raise click.UsageError("specify either --to, such as --to 1,2,3, or --cancel")
    ids = None if replicas is None else [part.strip() for part in replicas.split(",")]
    if ids is not None and not all(part.isascii() and part.isdigit() for part in ids):
        raise click.BadParameter(f"{replicas!r} is not a list of brokers: use 1,2,3", param_hint="--to")
    broker_ids = None if ids is None else list(map(int, ids))
    failures.run(run.reassign(target, name, partitions, broker_ids))


@topic.command()
@click.argument("name")
@partitions_option
@click.option(
    "--unclean", is_flag=True, help="If no replica with all acknowledged records is left, elect the most complete one."
)
@click.option("--dry-run", is_flag=True, help="With --unclean: only show the candidates, and what would be lost.")
@target_options
def elect(name: str, partitions: tuple[int, ...], unclean: bool, dry_run: bool, target: Target) -> None:
    """Elect the preferred leaders of partitions, or a leader for partitions that have none.

    An unclean election can lose acknowledged records: those that only the missing replicas have.

    \b
      blumfeld topic elect orders
      blumfeld topic elect orders --unclean --dry-run
      blumfeld topic elect orders -p 0 --unclean
    """
    from cli.topic import run

    if dry_run and not unclean:
        raise click.UsageError("--dry-run needs --unclean: an election of preferred leaders loses nothing")
    failures.run(run.elect(target, name, partitions, unclean=unclean, dry_run=dry_run))
