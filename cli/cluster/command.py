"""`blumfeld cluster`: its status, its brokers and their replicas, and its config."""

import os
import sys
from pathlib import Path

import click

from cli import failures
from cli.options import (
    HELP_OPTIONS,
    Target,
    format_option,
    parse_assignments,
    reduce_replicas_option,
    target_options,
    throttle_option,
)
from tools.local_cluster import (
    DIRECTORY_VARIABLE,
    IS_DEFAULT_KEY,
    LOCAL_DIRECTORY_KEY,
    TEST_DIRECTORY_PREFIX,
    addresses_of,
    shell_path,
)

_BROKER = click.argument("broker", type=click.IntRange(0, 2**31 - 1))
_DRY_RUN = click.option("--dry-run", is_flag=True, help="Only show the plan.")


@click.group(context_settings=HELP_OPTIONS)
def cluster() -> None:
    """Check a cluster's health; configure, balance and remove its brokers."""


@cluster.command()
@click.option("--wait", is_flag=True, help="Wait up to --timeout for the cluster to become healthy.")
@format_option("table", "json")
@target_options
def status(wait: bool, style: str, target: Target) -> None:
    """Report whether the cluster is healthy, and list its problems.

    Checks controllers, brokers, disks and partitions, and lists the checks that this user may not run. Exits with 0 if
    there is no problem, 10 if there is one, and 1 if the cluster could not be queried.

    \b
      blumfeld cluster status
      blumfeld cluster status --wait --timeout 60s && ./run-tests
    """
    from cli.cluster import run

    failures.run(run.status(target, wait=wait, style=style))


@cluster.command()
@throttle_option
@_DRY_RUN
@target_options
def balance(throttle: int, dry_run: bool, target: Target) -> None:
    """Spread replicas and leaders evenly over brokers, machines and racks, by count and size.

    Shows the plan and executes it. After an interruption, run it again to continue. Finally, it removes all
    replication throttles that no running move uses.

    \b
      blumfeld cluster balance --dry-run
      blumfeld cluster balance --throttle 20
    """
    from cli.cluster import moves

    failures.run(moves.balance(target, throttle=throttle, dry_run=dry_run))


@cluster.command()
@_BROKER
@throttle_option
@_DRY_RUN
@target_options
def drain(broker: int, throttle: int, dry_run: bool, target: Target) -> None:
    """Move all replicas of BROKER, which may be down, to the other brokers.

    It works like `balance`. The broker stays registered. Until you run `balance` or `remove`, automatic balancing
    moves nothing to it, and new topics avoid it if enough other brokers are in service.
    """
    from cli.cluster import moves

    failures.run(moves.drain(target, broker, throttle=throttle, dry_run=dry_run))


@cluster.command()
@_BROKER
@throttle_option
@reduce_replicas_option
@target_options
def remove(broker: int, throttle: int, reduce_replicas: bool, target: Target) -> None:
    """Drain BROKER and unregister it. If it is running, wait until you have stopped it.

    If the node is also a controller, it remains a voter until `blumfeld quorum remove`.
    """
    from cli.cluster import moves

    failures.run(moves.remove(target, broker, throttle=throttle, reduce_replicas=reduce_replicas))


@cluster.command("give-up")
@click.argument("brokers", nargs=-1, required=True, type=click.IntRange(0, 2**31 - 1), metavar="BROKER...")
@_DRY_RUN
@target_options
def give_up(brokers: tuple[int, ...], dry_run: bool, target: Target) -> None:
    """End the wait of all partitions for brokers or disks that will not return.

    Each partition without a leader, also of the internal topics, gets an unclean election, unless another of its
    replicas is down too. Records that only these brokers had are lost. Name a running broker if it has come back with
    another disk.

    \b
      blumfeld cluster give-up 3 --dry-run
      blumfeld cluster give-up 3
    """
    from cli.cluster import lost_brokers

    failures.run(lost_brokers.give_up(target, frozenset(brokers), dry_run=dry_run))


@cluster.command("give-up-history")
@click.option("-y", "--yes", is_flag=True, help="Do not ask for confirmation.")
@target_options
def give_up_history(yes: bool, target: Target) -> None:
    """Discard what a diverged history has written to the object store.

    The store's history diverges after the cluster is restored from disk snapshots, or after a copy of the disks has
    used the store. Stop any copy first. The other history's records are then deleted permanently, even if a restored
    cluster still reads them. To keep that history instead of this cluster's, use `blumfeld restore URL
    --allow-missing` with a new cluster.

    \b
      blumfeld cluster give-up-history
    """
    from cli.cluster import other_history

    if not yes and sys.stdin is not None and sys.stdin.isatty():
        click.confirm(
            f"The cluster at {target.bootstrap_servers} keeps the store. If that is a copy, the original loses its "
            "later records permanently. Continue?",
            abort=True,
            err=True,
        )
    failures.run(other_history.give_up(target))


@cluster.command()
@_BROKER
@click.option("--force", is_flag=True, help="Even if partitions are still assigned to it.")
@target_options
def unregister(broker: int, force: bool, target: Target) -> None:
    """Unregister a broker that is permanently gone.

    Until then the cluster counts it as down, may place new replicas on it, and uses no feature that it lacks. If the
    node is also a controller, it remains a voter until `blumfeld quorum remove`.

    \b
      blumfeld cluster unregister 4
    """
    from cli.cluster import run

    failures.run(run.unregister(target, broker, force=force))


@cluster.command()
@click.argument("words", nargs=-1, metavar="[WORD]...")
@click.option("--broker", type=click.IntRange(min=0), metavar="ID", help="Only this broker.  [default: all]")
@click.option("--set", "changes", multiple=True, callback=parse_assignments, metavar="KEY=VALUE", help="Set a key.")
@click.option("--unset", "removals", multiple=True, metavar="KEY", help="Revert to the broker's config file.")
@click.option("--all", "everything", is_flag=True, help="Include keys with default values.")
@click.option("-y", "--yes", is_flag=True, help="Do not ask before a change that removes records.")
@target_options
def config(
    words: tuple[str, ...],
    broker: int | None,
    changes: tuple[tuple[str, str], ...],
    removals: tuple[str, ...],
    everything: bool,
    target: Target,
    yes: bool = False,
) -> None:
    """Show the broker settings whose keys contain all WORDs, or change settings while the brokers run.

    If a change would remove records at once, the command says how many, and asks first on a terminal.

    \b
      blumfeld cluster config
      blumfeld cluster config retention --all --broker 1
      blumfeld cluster config --set num.partitions=6
    """
    from cli.cluster import run
    from cli.removals import confirm_removals
    from client.admin.admin import ConfigResource, ResourceType

    if changes or removals:
        if words or everything:
            raise click.UsageError("--set and --unset cannot be combined with WORD or --all")
        resource = ConfigResource(ResourceType.BROKER, "" if broker is None else str(broker))
        confirm_removals(target, resource, dict(changes), removals, yes=yes)
        failures.run(run.alter(target, broker, dict(changes), removals))
    else:
        failures.run(run.show(target, broker, words, everything=everything))


@cluster.command()
@click.option("--keep-topics", is_flag=True, help="Empty the topics instead, and keep the subjects.")
@click.option("-y", "--yes", is_flag=True, help="Do not ask. The cluster of `blumfeld run` never asks.")
@target_options
def reset(keep_topics: bool, yes: bool, target: Target) -> None:
    """Delete all groups, topics and schema subjects of a local cluster, between two tests.

    \b
      blumfeld cluster reset                    under blumfeld run
      blumfeld cluster reset --dir demo --keep-topics --yes
    """
    from cli import for_tests
    from tools.registry_target import RegistryTarget

    directory = click.get_current_context().meta.get(LOCAL_DIRECTORY_KEY)
    of_run = Path(os.environ.get(DIRECTORY_VARIABLE, ""))
    if of_run.name.startswith(TEST_DIRECTORY_PREFIX) and target.bootstrap_servers in addresses_of(of_run):
        directory = of_run
    elif directory is None:
        raise click.UsageError("only a local cluster can be reset -> pass its --dir")
    elif IS_DEFAULT_KEY in click.get_current_context().meta:
        raise click.UsageError(f"a reset deletes all records -> name the cluster, as in: --dir {shell_path(directory)}")
    elif not yes:
        loss = f"all records of the cluster in {directory} would be lost"
        if not sys.stdin.isatty():
            raise click.UsageError(f"{loss}; pass --yes to confirm")
        click.confirm(f"{loss}. Reset it?", abort=True)
    failures.run(for_tests.reset_cluster(RegistryTarget(target=target, directory=directory), keep_topics=keep_topics))
