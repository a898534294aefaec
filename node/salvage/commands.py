"""`blumfeld salvage`: the way back when disks were lost."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import click

from client.cli.options import Target, target_options

FOLDER = click.Path(path_type=Path, exists=True, file_okay=False)


@contextmanager
def _salvaging() -> Iterator[None]:
    """Turn what cannot be done into a sentence."""
    from broker.log.log_dir import WrongDirectory
    from client.cli.failures import describe_os_error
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
    """When disks were lost: what a node still holds, and how to use it.

    DATA is the log.dir of a stopped node, such as lab/node-1/data. Nothing is ever deleted.

    \b
    Most controllers lost their disks, and one still remembers the cluster: go back to what it remembers. Stop all
    nodes, and give the others its metadata. What only the lost disks held is gone.
      blumfeld salvage metadata lab/node-1/data lab/node-2/data --node 2
      blumfeld topic elect orders --unclean               where no replica in sync is left
    \b
    The others began a new cluster meanwhile, and it shall stay: let the node join it, with its logs set aside.
      blumfeld salvage aside lab/node-1/data
    \b
    Nobody remembers the metadata of some logs: begin anew, make the topics, and write the records into them.
      blumfeld salvage aside data
      blumfeld salvage records data
    """


@salvage.command()
@click.argument("data", type=FOLDER)
def show(data: Path) -> None:
    """Whose data it is, and which logs it holds."""
    from cluster.host.disk import HostDisk
    from node.salvage.recovery import describe

    with _salvaging():
        for line in describe(HostDisk(str(data))):
            click.echo(line)


@salvage.command()
@click.argument("source", type=FOLDER, metavar="FROM")
@click.argument("target", type=click.Path(path_type=Path, file_okay=False), metavar="TO")
@click.option("--node", "node_id", type=int, required=True, help="The node.id of the node whose data TO is.")
def metadata(source: Path, target: Path, node_id: int) -> None:
    """Give node N, which lost its metadata, a copy of another node's."""
    from node.salvage.recovery import copy_metadata, stopped_node

    with _salvaging():
        target.mkdir(parents=True, exist_ok=True)
        with stopped_node(source) as remembering, stopped_node(target) as forgetting:
            copy_metadata(remembering, forgetting, node_id)
    click.echo(f"node {node_id} remembers what {source} does; start both, and any other node")


@salvage.command()
@click.argument("data", type=FOLDER)
def aside(data: Path) -> None:
    """Let a node begin anew. What it holds stays beside its new data."""
    from node.salvage.recovery import begin_anew, stopped_node

    with _salvaging(), stopped_node(data) as disk:
        for name in begin_anew(disk):
            click.echo(f"set aside  {name}")
    click.echo("this node starts as a new one now")


@salvage.command()
@click.argument("data", type=FOLDER)
@click.option("-t", "--topic", "topics", multiple=True, help="Only logs of this topic; may be repeated.")
@target_options
def records(data: Path, topics: tuple[str, ...], target: Target) -> None:
    """Write the records of logs that were set aside into topics again.

    Each partition gets its own records, with keys, headers and timestamps; one that has records already is left out,
    so that the copies of several nodes can be tried one after the other.
    """
    from client.cli.failures import run
    from cluster.host.disk import HostDisk
    from node.salvage.records import write_back

    with _salvaging():
        run(write_back(target, HostDisk(str(data)), topics))
