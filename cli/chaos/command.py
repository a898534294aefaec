"""`blumfeld chaos`: injects faults into a local cluster on a random schedule."""

import secrets
import signal
import time
from pathlib import Path

import click

from cli.failures import EXIT_INTERRUPTED
from cli.nodes.errors import reporting_errors
from cli.options import HELP_OPTIONS, directory_option, parse_duration
from testkit.local import faults
from testkit.local.chaos import REMEDIES, schedule
from testkit.local.cluster import ClusterError, LocalCluster, LocalNode, load

_SIGNAL_POLL_S = 0.05


@click.command(context_settings=HELP_OPTIONS)
@directory_option
@click.option(
    "--duration",
    "duration_ms",
    default="30s",
    show_default=True,
    callback=parse_duration,
    metavar="DURATION",
    help="How long to inject failures.",
)
@click.option(
    "--interval",
    "interval_ms",
    default="8s",
    show_default=True,
    callback=parse_duration,
    metavar="DURATION",
    help="Average length of a round; its failures last for about half of it.",
)
@click.option(
    "--fault",
    "kinds",
    multiple=True,
    type=click.Choice(list(REMEDIES)),
    default=("kill", "pause", "cut"),
    show_default=True,
    help="A kind of failure to inject; may be repeated.",
)
@click.option("--nodes", "nodes_max", type=click.IntRange(1), help="Nodes that fail at once.  [default: a minority]")
@click.option("--seed", type=click.IntRange(0), help="The same seed gives the same schedule.  [default: random]")
def chaos(
    directory: Path, duration_ms: int, interval_ms: int, kinds: tuple[str, ...], nodes_max: int | None, seed: int | None
) -> None:
    """Kill, pause and cut off nodes of a local cluster on a random schedule.

    Every failure is undone before the next round, and also after Ctrl-C. Run `blumfeld verify` or your own
    application at the same time.

    \b
      blumfeld chaos --dir lab --duration 1m & blumfeld verify --dir lab --duration 1m
      blumfeld chaos --dir lab --fault kill --nodes 2 --seed 7
    """
    with reporting_errors("chaos failed"):
        cluster = load(directory)
        size = len(cluster.nodes)
        if nodes_max is not None and nodes_max > size:
            raise click.UsageError(f"--nodes {nodes_max} is more than the cluster's {size} nodes")
        for node in cluster.nodes:
            if (state := faults.state_of(node)) is not faults.ProcessState.RUNNING:
                raise ClusterError(f"node {node.node_id} is {state}; undo that first: blumfeld node --help")
        seed = secrets.randbelow(1_000_000) if seed is None else seed
        _run(cluster, seed, kinds, nodes_max or max(1, (size - 1) // 2), duration_ms / 1000, interval_ms / 1000)


def _run(
    cluster: LocalCluster, seed: int, kinds: tuple[str, ...], nodes_max: int, duration_s: float, interval_s: float
) -> None:
    began_s = time.monotonic()
    # No threading.Event: a handler can interrupt `wait` while that holds the lock which `set` needs.
    signals: list[int] = []
    for signal_number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(signal_number, lambda received, _: signals.append(received))
    click.echo(f"seed {seed}")

    def wait(seconds: float) -> bool:
        """Sleep, and return whether the run goes on."""
        due_s, end_s = time.monotonic() + seconds, began_s + duration_s
        while not signals and (left_s := min(due_s, end_s) - time.monotonic()) > 0:
            time.sleep(min(left_s, _SIGNAL_POLL_S))
        return not signals and due_s < end_s

    def log(action: str, node_id: int) -> None:
        click.echo(f"{time.monotonic() - began_s:6.1f} s  node {node_id} {faults.ACTIONS[action].past_tense}")

    node_ids = [node.node_id for node in cluster.nodes]
    for each in schedule(seed, node_ids, kinds, nodes_max=nodes_max, interval_s=interval_s):
        if not wait(each.quiet_s):
            break
        injected = []
        try:
            for fault, node_id in each.faults:
                if _is_removed(cluster.node(node_id)):
                    continue
                faults.apply(cluster, fault, node_id)
                injected.append((REMEDIES[fault], node_id))
                log(fault, node_id)
            wait(each.fault_s)
        finally:
            _undo(cluster, injected)
        for remedy, node_id in injected:
            log(remedy, node_id)
    for node in cluster.nodes:
        if not _is_removed(node) and (state := faults.state_of(node)) is not faults.ProcessState.RUNNING:
            raise ClusterError(f"node {node.node_id} is {state}, but not by a fault of this run; see {node.log_file}")
    click.echo("all nodes are running")
    if signals:
        raise click.exceptions.Exit(EXIT_INTERRUPTED)


def _is_removed(node: LocalNode) -> bool:
    return node.removal_marker_file.exists() or not node.directory.exists()


def _undo(cluster: LocalCluster, remedies: list[tuple[str, int]]) -> None:
    """Apply the remedies. Stopped nodes start last and together, because a node needs a majority to be in service."""
    from testkit.local.up import start_nodes

    for remedy, node_id in remedies:
        if remedy != "start":
            faults.apply(cluster, remedy, node_id)
    start_nodes(cluster, [cluster.node(node_id) for remedy, node_id in remedies if remedy == "start"])
    cluster.reloaded().save()
