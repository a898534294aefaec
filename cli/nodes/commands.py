"""The commands that run nodes: `serve`, `up`, `down`, `logs` and `node ...`."""

import os
import sys
import time
from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from pathlib import Path

import click
from click.core import ParameterSource

from cli.nodes.errors import reporting_errors
from cli.options import directory_option, reduce_replicas_option, stacked, throttle_option
from tools.local_cluster import shell_path

SET_HELP = "A key of server.properties, as key=value; may be repeated. Not for secrets: `ps` shows it."
FAULTS_HELP = "Start a fault injection proxy for clients; see `blumfeld fault`."
PATH = click.Path(path_type=Path)

_first_port_option = click.option(
    "--port",
    type=click.IntRange(1, 65000),
    help="Port of the first node; the others use the next ports, and controllers add 100.  [default: 19092]",
)


#: The options that configure a node: a properties file, --set and --no-environment.
_settings_options = stacked(
    click.argument("file", type=PATH, required=False),
    click.option("-c", "--config", "config_option", type=PATH, metavar="FILE", help="The same as FILE."),
    click.option("--set", "assignments", multiple=True, metavar="KEY=VALUE", help=SET_HELP),
    click.option(
        "--no-environment",
        "no_environment",
        is_flag=True,
        help="Ignore KAFKA_* variables, which otherwise override the file (--set overrides both).",
    ),
)


def _environment(no_environment: bool) -> Mapping[str, str]:
    from node.runtime.settings import without_settings

    return without_settings(os.environ) if no_environment else os.environ


def _config_file(file: Path | None, config_option: Path | None) -> Path | None:
    if file is not None and config_option is not None:
        raise click.UsageError(f"both {file} and -c {config_option} were given; pass only one config file")
    return file or config_option


@click.command()
@_settings_options
@click.option(
    "--partitionable",
    envvar="BLUMFELD_PARTITIONABLE",
    is_flag=True,
    hidden=True,
    help="Obey `blumfeld node cut`; for nodes of `up`.",
)
def serve(
    file: Path | None,
    config_option: Path | None,
    assignments: tuple[str, ...],
    no_environment: bool,
    partitionable: bool,
) -> None:
    """Run one node in the foreground, until SIGTERM or Ctrl-C.

    FILE is its server.properties. Without one, the node runs as a one-node cluster on 127.0.0.1:9092, with its data in
    ./blumfeld-data. Variables such as KAFKA_NODE_ID (or KAFKA_CFG_NODE_ID) set the key node.id.

    \b
      blumfeld serve server.properties
      blumfeld serve server.properties --set broker.rack=b
    """
    from node.runtime.serving import serve_node

    file = _config_file(file, config_option)
    with reporting_errors("this node cannot start"):
        wrap_net = log_file = None
        if partitionable and file is not None:
            from testkit.local import denial_log
            from testkit.local.cluster import load

            nodes = {node.directory.name: node for node in load(file.parent.parent).nodes}
            node = nodes[file.parent.name]
            node.hold_lock()
            wrap_net, log_file = denial_log.net_wrapper(node), node.log_file
        sys.exit(serve_node(file, assignments, _environment(no_environment), wrap_net, log_file))


@click.command()
@click.argument("shell", type=click.Choice(["bash", "zsh", "fish"]))
@click.pass_context
def completion(ctx: click.Context, shell: str) -> None:
    """Print a shell completion script.

    \b
      blumfeld completion bash > ~/.local/share/bash-completion/completions/blumfeld
      blumfeld completion zsh > "${fpath[1]}/_blumfeld"
      blumfeld completion fish > ~/.config/fish/completions/blumfeld.fish
    """
    from click.shell_completion import get_completion_class

    completion_class = get_completion_class(shell)
    assert completion_class is not None, f"click supports {shell}"
    click.echo(completion_class(ctx.find_root().command, {}, "blumfeld", "_BLUMFELD_COMPLETE").source())


@click.group()
def config() -> None:
    """Check the configuration of a node, and look up its keys."""


@config.command()
@_settings_options
def check(file: Path | None, config_option: Path | None, assignments: tuple[str, ...], no_environment: bool) -> None:
    """Validate FILE and print the node's roles and ports, without starting the node.

    \b
      blumfeld config check server.properties
    """
    from cli.nodes.config_check import check_settings
    from node.runtime.serving import read_settings

    with reporting_errors("this node cannot start"):
        settings = read_settings(_config_file(file, config_option), assignments, _environment(no_environment))
        errors, lines = check_settings(settings)
    for line in (*errors, *lines):
        click.echo(line, err=bool(errors))
    sys.exit(1 if errors else 0)


@config.command()
@click.argument("words", nargs=-1, metavar="[WORD]...")
def keys(words: tuple[str, ...]) -> None:
    """List the keys of server.properties with their defaults: all, or those that contain every WORD."""
    from cluster.config.keys import BROKER_KEYS

    for name, key in sorted(BROKER_KEYS.items()):
        if all(word.lower() in f"{name} {key.doc}".lower() for word in words):
            click.echo(f"{name}={'' if key.default is None else key.default}\n    {key.doc}")


@click.command()
@click.option("-n", "--nodes", type=click.IntRange(1, 99), help="Number of nodes in a new cluster.  [default: 3]")
@click.option(
    "--dir",
    "directory",
    type=PATH,
    help="The cluster's directory.  [default: a temporary one; with --detach, ~/.local/state/blumfeld/cluster]",
)
@_first_port_option
@click.option("--set", "assignments", multiple=True, metavar="KEY=VALUE", help=SET_HELP)
@click.option("--file", type=PATH, help="Apply this file, as `blumfeld apply` does; its services only with --secure.")
@click.option("--tls", is_flag=True, help="Use mutual TLS between nodes, with certificates generated for this cluster.")
@click.option(
    "--secure",
    is_flag=True,
    help="Like --tls, and clients authenticate over TLS. Creates a user and client config files.",
)
@click.option("--tiered", is_flag=True, help="Use DIR/store as the object store of tiered topics, from now on.")
@click.option("--faults", is_flag=True, help=FAULTS_HELP)
@click.option("--detach", is_flag=True, help="Return when the cluster is up, and leave it running.")
@click.option(
    "--console-port", type=click.IntRange(0, 65535), help="Port of the console.  [default: 19080, or a free one]"
)
@click.option(
    "--metrics-port",
    type=click.IntRange(1, 65000),
    help="Serve the first node's metrics and health checks on this port; the others use the next ports.",
)
@click.option("--no-console", is_flag=True, help="Do not serve the console.")
@click.option(
    "--registry-port",
    type=click.IntRange(0, 65535),
    help="Port of the schema registry.  [default: 18081, or a free one]",
)
@click.option("--no-registry", is_flag=True, help="Do not serve the schema registry.")
@click.option(
    "--rest-proxy-port",
    type=click.IntRange(0, 65535),
    help="Port of the REST proxy.  [default: 18082, or a free one]",
)
@click.option("--no-rest-proxy", is_flag=True, help="Do not serve the REST proxy.")
def up(
    nodes: int | None,
    directory: Path | None,
    port: int | None,
    assignments: tuple[str, ...],
    file: Path | None,
    tls: bool,
    secure: bool,
    tiered: bool,
    faults: bool,
    detach: bool,
    console_port: int | None,
    metrics_port: int | None,
    no_console: bool,
    registry_port: int | None,
    no_registry: bool,
    rest_proxy_port: int | None,
    no_rest_proxy: bool,
) -> None:
    """Start a cluster on this machine; Ctrl-C stops it.

    Every node is a controller and a broker. If the directory already holds a cluster, that cluster is restarted
    with all of its data. The console, a web page on 127.0.0.1, shows the cluster live.

    \b
      blumfeld up                        three nodes on 127.0.0.1:19092-19094, deleted on exit
      blumfeld up --detach               keep running until: blumfeld down
      blumfeld up -n 1 --set num.partitions=6
      blumfeld up --secure               a cluster with TLS, users and ACLs
    """
    from testkit.local.up import run_up

    prepare = None
    if file is not None:
        from cli.apply.run import read_file
        from testkit.local.declared import apply_to_local

        prepare = partial(apply_to_local, declared=read_file(file))
    with reporting_errors("the cluster cannot start"):
        sys.exit(
            run_up(
                nodes,
                directory,
                port,
                assignments,
                tls=tls,
                detach=detach,
                with_sasl=secure,
                console_port=console_port,
                with_console=not no_console,
                metrics_port=metrics_port,
                tiered=tiered,
                faults=faults,
                registry_port=registry_port,
                with_registry=not no_registry,
                rest_proxy_port=rest_proxy_port,
                with_rest_proxy=not no_rest_proxy,
                prepare=prepare,
                write=click.echo,
            )
        )


@click.command()
@_first_port_option
def demo(port: int | None) -> None:
    """Show a failover: run three nodes under load, kill the leader with kill -9, and check for lost records."""
    from cli.nodes.demo import DemoFailed, run_demo

    with reporting_errors("the demo failed"):
        try:
            sys.exit(run_demo(port))
        except (DemoFailed, TimeoutError) as error:
            raise click.ClickException(f"the demo failed: {str(error) or 'the cluster took too long'}") from None


@click.command()
@directory_option
@click.option("--purge", is_flag=True, help="Also delete the cluster's files, and its directory if `up` created it.")
@click.option("-y", "--yes", is_flag=True, help="With --purge on a terminal, do not ask for confirmation.")
@click.pass_context
def down(ctx: click.Context, directory: Path, purge: bool, yes: bool) -> None:
    """Stop every node of a local cluster. Its data stays, unless you pass --purge.

    --purge needs --dir, except for the default cluster and for a cluster directly in the working directory.
    """
    from testkit.local import purge as purging
    from testkit.local.cluster import load, stop_all
    from testkit.local.console_process import stop_console
    from testkit.local.proxy_process import stop_proxy
    from testkit.local.registry_process import stop_registry
    from testkit.local.rest_proxy_process import stop_rest_proxy

    if purge:
        with reporting_errors("nothing was stopped or deleted"):
            if ctx.get_parameter_source("directory") is ParameterSource.DEFAULT:
                purging.check_unnamed(directory)
            purging.check_purge(load(directory))
        if not yes and sys.stdin.isatty():
            click.confirm(f"Delete the cluster in {directory}, with all its records?", abort=True, err=True)
    with reporting_errors("the cluster cannot be stopped"):
        cluster = load(directory)
        stop_console(cluster)
        stop_registry(cluster)
        stop_rest_proxy(cluster)
        stop_proxy(cluster)
        running = [node.node_id for node in cluster.nodes if node.pid is not None]
        killed = stop_all(cluster)
        cluster.save()
    for node_id in running:
        click.echo(f"node {node_id} " + ("did not stop in time and was killed" if node_id in killed else "stopped"))
    if not running:
        click.echo("no node was running")
    if purge:
        with reporting_errors("the directory cannot be deleted"):
            kept = purging.purge(cluster)
        click.echo(f"deleted {'the cluster in ' if cluster.directory.exists() else ''}{cluster.directory}")
        for path in kept:
            click.echo(f"kept the log directory {path}, which is outside the cluster's directory")


@click.command()
@click.argument("source", metavar="[NODE|SERVER]", required=False)
@click.option("-f", "--follow", is_flag=True, help="Keep printing new lines, until Ctrl-C.")
@click.option("--tail", type=click.IntRange(min=0), metavar="N", help="Start with the last N lines.")
@directory_option
def logs(source: str | None, follow: bool, tail: int | None, directory: Path) -> None:
    """Print the log of one node or server of a local cluster, or the logs of all nodes merged by timestamp.

    SERVER is registry, rest-proxy, fault-proxy or console.

    \b
      blumfeld logs 2 --tail 20
      blumfeld logs registry
      blumfeld logs -f | grep WARNING
    """
    from cli.terminal import echo
    from testkit.local.cluster import SERVERS, ClusterError, load
    from testkit.local.node_logs import read_logs

    def paths() -> list[Path]:
        return [chosen] if chosen else [each.log_file for each in cluster.reloaded().nodes]

    if source is not None and source not in SERVERS and not source.isdecimal():
        raise click.UsageError(f"{source!r} is neither a node's id nor one of: {', '.join(SERVERS)}")
    with reporting_errors("the logs cannot be read"):
        cluster = load(directory)
        chosen: Path | None = None
        if source is not None:
            chosen = cluster.server_log_file(source) if source in SERVERS else cluster.node(int(source)).log_file
            if source in SERVERS and not chosen.parent.exists():
                raise ClusterError(f"the cluster in {directory} has never had a {source}")
    with suppress(KeyboardInterrupt):
        for line in read_logs(paths, follow=follow, tail=tail):
            echo(line)


@click.group()
def node() -> None:
    """Add and remove nodes of a local cluster; kill, stop, pause and cut them off, to test failures."""


_NODE_ID = click.argument("node_id", metavar="N", type=int)


@node.command()
@click.argument("node_id", metavar="[N]", type=int, required=False)
@directory_option
def add(node_id: int | None, directory: Path) -> None:
    """Add a node to the running cluster, as a broker and a voter. By default it gets the next id.

    It holds only new topics until `blumfeld cluster balance`. To finish an interrupted command, run it with N.
    """
    from cli.nodes.resize import add_node
    from testkit.local.cluster import load

    with reporting_errors("the node cannot be added"):
        added = add_node(load(directory), node_id)
    click.echo(f"node {added} added; give it replicas with: blumfeld cluster balance --dir {shell_path(directory)}")


@node.command()
@_NODE_ID
@directory_option
@throttle_option
@reduce_replicas_option
def remove(node_id: int, directory: Path, throttle: int, reduce_replicas: bool) -> None:
    """Remove node N, which may be down.

    Moves its replicas to the other brokers, removes it from the voters of the quorum, and stops it.
    """
    from cli.nodes.resize import remove_node
    from testkit.local.cluster import load

    with reporting_errors(f"node {node_id} was not removed"):
        removed = remove_node(load(directory), node_id, throttle=throttle, reduce_replicas=reduce_replicas)
    click.echo(f"node {node_id} removed; you can delete {removed.directory}")


@node.command()
@_NODE_ID
@directory_option
def kill(node_id: int, directory: Path) -> None:
    """Kill all processes of node N with SIGKILL, to simulate a crash."""
    _apply("kill", node_id, directory)


@node.command()
@_NODE_ID
@directory_option
def stop(node_id: int, directory: Path) -> None:
    """Stop node N gracefully, moving its partition leaderships first."""
    _apply("stop", node_id, directory)


@node.command()
@_NODE_ID
@directory_option
def pause(node_id: int, directory: Path) -> None:
    """Freeze node N with SIGSTOP: its connections stay open, but it does not respond."""
    _apply("pause", node_id, directory)


@node.command()
@_NODE_ID
@directory_option
def resume(node_id: int, directory: Path) -> None:
    """Resume the paused node N."""
    _apply("resume", node_id, directory)


@node.command()
@_NODE_ID
@directory_option
def cut(node_id: int, directory: Path) -> None:
    """Cut node N off from the other nodes, as in a network partition. Clients can still reach it."""
    _apply("cut", node_id, directory)


@node.command()
@_NODE_ID
@directory_option
def rejoin(node_id: int, directory: Path) -> None:
    """Reconnect node N after `cut`."""
    _apply("rejoin", node_id, directory)


@node.command()
@_NODE_ID
@directory_option
def start(node_id: int, directory: Path) -> None:
    """Restart node N with its existing data."""
    from testkit.local import faults
    from testkit.local.cluster import load

    started_at = time.monotonic()
    with reporting_errors(f"node {node_id} cannot start"):
        faults.apply(load(directory), "start", node_id)
    click.echo(f"node {node_id} started in {time.monotonic() - started_at:.2f} s")


def _apply(action: str, node_id: int, directory: Path) -> None:
    from testkit.local import faults
    from testkit.local.cluster import load

    past_tense = faults.ACTIONS[action].past_tense
    with reporting_errors(f"node {node_id} was not {past_tense}"):
        faults.apply(load(directory), action, node_id)
    click.echo(f"node {node_id} {past_tense}")
