"""`blumfeld salvage`: commands for recovery after a wrong deletion or disk loss."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import click

from cli.options import Target, target_options

DIRECTORY = click.Path(path_type=Path, exists=True, file_okay=False)


@contextmanager
def _reporting_errors() -> Iterator[None]:
    """Convert salvage and disk errors to a one-line message."""
    from broker.log.log_dir import WrongDirectory
    from cli.failures import describe_os_error
    from controller.raft.barrier import StorageFailed
    from node.runtime.node_lock import NodeRunning
    from node.salvage.recovery import SalvageError

    try:
        yield
    except NodeRunning as error:
        raise click.ClickException(f"{error}: stop it first") from None
    except (SalvageError, WrongDirectory) as error:
        raise click.ClickException(str(error)) from None
    except BrokenPipeError:
        raise
    except (OSError, StorageFailed) as error:
        raise click.ClickException(describe_os_error(error) if isinstance(error, OSError) else str(error)) from None


@click.group()
def salvage() -> None:
    """Undo a deletion, or recover a node's data after disks were lost.

    \b
    Retention or topic delete has removed records by mistake in the last day: write them into a new topic.
      blumfeld salvage list
      blumfeld salvage undo orders

    For the other commands, DATA is the log.dir of a stopped node, such as lab/node-1/data. No log and no metadata is
    ever deleted.

    \b
    Most controllers lost their disks, but one still has the metadata: stop all nodes and copy
    its metadata to the others. Data that was only on the lost disks is gone.
      blumfeld salvage metadata lab/node-1/data lab/node-2/data --node 2
      blumfeld topic elect orders --unclean               if no in-sync replica is left
    \b
    The other nodes have formed a new cluster that you want to keep: let this node join, with its logs as stray logs.
      blumfeld salvage aside lab/node-1/data
    \b
    No node has the metadata for some logs: reset the node, create the topics and write the records back.
      blumfeld salvage aside data
      blumfeld salvage records data
    \b
    An unclean election or topic give-up has removed records: print those that the broker has rescued.
      blumfeld salvage read data/deleted-records/orders-0.*

    Only the records on this disk are salvaged. For those of tiered topics in the object store: blumfeld restore --help
    """


@salvage.command("list")
@click.argument("directories", type=DIRECTORY, nargs=-1, metavar="[DATA]...")
@target_options
def list_deleted(directories: tuple[Path, ...], target: Target) -> None:
    """List the segments that retention or topic delete has set aside. The nodes may be running.

    Without DATA, this reads the log directories of the running cluster that are on this machine. DATA is a log
    directory, a copy of one, or a directory that contains several, such as that of blumfeld up.
    """
    from cli.failures import run
    from cli.salvage import undo

    with _reporting_errors():
        run(undo.list_deleted(target, directories))


@salvage.command()
@click.argument("topic")
@click.argument("directories", type=DIRECTORY, nargs=-1, metavar="[DATA]...")
@click.option("--to", "new_topic", metavar="NAME", help="The new topic.  [default: TOPIC-restored]")
@click.option("--id", "topic_id", default="", metavar="ID", help="The id from salvage list, if the name was reused.")
@click.option(
    "--skip-down-brokers",
    is_flag=True,
    help="Restore without the erasures that are stored only on a broker that is down.",
)
@target_options
def undo(
    topic: str,
    directories: tuple[Path, ...],
    new_topic: str | None,
    topic_id: str,
    target: Target,
    skip_down_brokers: bool = False,
) -> None:
    """Write the committed records of TOPIC that salvage list shows into a new topic.

    The records keep their partitions, offsets, keys, headers and timestamps, and the new topic has no retention. Run
    the command again to resume it, or on another machine to add its partitions.

    The command first prints its plan: the deleted offsets of each partition, the copy that has them, and the space
    needed. It fails unless the result equals the plan, and writes nothing that would displace set-aside segments.
    If a broker is down and its directory is not given, it writes nothing and exits with 13.

    \b
      blumfeld salvage undo orders
      blumfeld salvage undo orders --to orders      after the topic was deleted
    """
    from cli.failures import run
    from cli.salvage import undo

    with _reporting_errors():
        name = new_topic or f"{topic}-restored"
        run(undo.restore_deleted(target, directories, topic, topic_id, name, skip_down_brokers=skip_down_brokers))


@salvage.command()
@click.argument("data", type=DIRECTORY)
def show(data: Path) -> None:
    """Show the node, cluster and logs of a data directory."""
    from cluster.host.disk import HostDisk
    from node.salvage.recovery import describe

    with _reporting_errors():
        for line in describe(HostDisk(str(data))):
            click.echo(line)


@salvage.command()
@click.argument("source", type=DIRECTORY, metavar="FROM")
@click.argument("target", type=click.Path(path_type=Path, file_okay=False), metavar="TO")
@click.option("--node", "node_id", type=int, required=True, help="The node.id of the node that owns TO.")
def metadata(source: Path, target: Path, node_id: int) -> None:
    """Copy the metadata in the data directory FROM to the data directory TO of a node that lost its own."""
    from node.salvage.ownership import keeping_owner, make_data_directory
    from node.salvage.recovery import copy_metadata, stopped_node

    with _reporting_errors():
        if not target.parent.is_dir():
            click.echo(f"warning: {target.parent} did not exist -> check that {target} is the node's log.dir", err=True)
        make_data_directory(target, like=source)
        with (
            keeping_owner(source),
            keeping_owner(target),
            stopped_node(source) as source_disk,
            stopped_node(target) as target_disk,
        ):
            for name in copy_metadata(source_disk, target_disk, node_id):
                click.echo(f"kept as  {name}")
    click.echo(f"node {node_id} now has the metadata of {source}; start both nodes and any others")
    click.echo("then run blumfeld cluster status: a partition without an in-sync replica needs an unclean election")


@salvage.command()
@click.argument("data", type=DIRECTORY)
def aside(data: Path) -> None:
    """Reset a node so that it starts as new. Its logs and metadata are renamed and kept."""
    from node.salvage.ownership import keeping_owner
    from node.salvage.recovery import reset_node, stopped_node

    with _reporting_errors(), keeping_owner(data), stopped_node(data) as disk:
        renamed = reset_node(disk)
    for name in renamed:
        click.echo(f"kept as  {name}")
    if not renamed:
        click.echo(f"warning: {data} has no metadata and no logs -> check that it is the node's log.dir", err=True)
    click.echo("this node will now start as a new node")


@salvage.command()
@click.argument("data", type=DIRECTORY, nargs=-1, required=True)
@click.option("-t", "--topic", "topics", multiple=True, help="Only logs of this topic; may be repeated.")
@target_options
def records(data: tuple[Path, ...], topics: tuple[str, ...], target: Target) -> None:
    """Write the records of stray logs into topics again.

    Each partition gets its committed records at their offsets. Pass the directories of all nodes, because one may have
    a longer log, or know of an erasure. Run the command again to resume it. It reads past damage, and fails if it has
    left anything out.
    """
    from cli.failures import run
    from cli.salvage.records import restore_records
    from cluster.host.disk import HostDisk

    with _reporting_errors():
        run(restore_records(target, [HostDisk(str(each)) for each in data], topics))


@salvage.command()
@click.argument("files", type=click.Path(path_type=Path, exists=True, dir_okay=False), nargs=-1, required=True)
@click.option("-f", "--format", "template", metavar="TEXT", help=r"As for blumfeld consume.  [default: %s\n]")
@click.option("--json", "as_json", is_flag=True, help="A line of JSON for each record.")
def read(files: tuple[Path, ...], template: str | None, as_json: bool) -> None:
    """Print the rescued records in files of DATA/deleted-records. The node may be running.

    A broker copies records there before a truncation or topic give-up removes them. They include records that were
    never acknowledged, and records of transactions that were never committed.
    """
    from cli.records.record_format import FormatError, compile_format, render_json
    from node.salvage.deleted_records import read_deleted

    if as_json and template is not None:
        raise click.UsageError("--json and -f cannot be combined")
    try:
        render = render_json if as_json else compile_format(template or "%s\\n", for_terminal=sys.stdout.isatty())
    except FormatError as error:
        raise click.BadParameter(str(error), param_hint="-f") from None
    with _reporting_errors():
        for path in files:
            warnings = read_deleted(path, lambda record: sys.stdout.buffer.write(render(record)))
            sys.stdout.buffer.flush()
            for warning in warnings:
                click.echo(f"warning: {path}: {warning}", err=True)
