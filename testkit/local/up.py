"""`blumfeld up`: creates or loads a local cluster, forks its nodes, waits until it is ready and then monitors it."""

import errno
import json
import os
import shutil
import signal
import sys
import tempfile
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import replace
from functools import partial
from pathlib import Path

from cluster.config.properties import parse_assignments
from cluster.host.rng import SystemRng
from cluster.ids import Endpoint, format_uuid
from node.runtime.build import describe_build
from node.runtime.logs import as_text_line, set_up_logging
from node.runtime.processes import SignalQueue, describe_exit, fork, prepare_to_fork, reap
from node.runtime.serving import check_port, check_ports, load_roles, node_ports, run_node
from testkit.local import denial_log
from testkit.local.cluster import (
    CLUSTER_FILE,
    DEFAULT_PORT,
    HOST,
    ClusterError,
    LocalCluster,
    LocalNode,
    add_missing_leases,
    add_store,
    create,
    discard,
    load,
    print_ignored_settings,
    reconfigure,
    secure,
    set_metrics_ports,
    start_node,
    stop_all,
)
from testkit.local.console_process import listen, start_console, stop_console
from testkit.local.proxy_process import start_proxy, stop_proxy, wait_for_proxy
from testkit.local.readiness import brokers_seen_by, brokers_seen_with_login, latest_problem_in_log
from testkit.local.registry_process import start_registry, stop_registry
from testkit.local.rest_proxy_process import start_rest_proxy, stop_rest_proxy
from testkit.local.secure_clients import (
    JSON_FILE,
    LIBRDKAFKA_FILE,
    check_secure_allowed,
    client_settings,
    has_secure_clients,
    on_bootstrapped,
    rewrite_client_files,
    secure_clients,
)
from tools.default_cluster import default_directory, remember
from tools.local_cluster import CLIENT_FILE, shell_path

DEFAULT_NODES = 3
#: How much of a log an error shows. A test cluster's log is deleted before anyone reads the error.
_TAIL_LINES = 10
#: Marks the error of a node that fails before its logging is set up.
_CANNOT_START = "cannot start"
#: Timeout for the cluster to become ready for clients.
READY_TIMEOUT_S = 30.0
#: The number of lines at the end of a node's log that are searched for the reason it exited.
LOG_LINES_MAX = 50
_SECOND_CLUSTER = "\nfor a second cluster, use another --dir: blumfeld up --detach --dir DIR --port PORT"
_print = partial(print, flush=True)


def run_up(
    nodes: int | None,
    directory: Path | None,
    port: int | None,
    assignments: Sequence[str],
    *,
    tls: bool,
    detach: bool,
    with_sasl: bool = False,
    console_port: int | None = None,
    with_console: bool = False,
    metrics_port: int | None = None,
    registry_port: int | None = None,
    with_registry: bool = False,
    tiered: bool = False,
    faults: bool = False,
    rest_proxy_port: int | None = None,
    with_rest_proxy: bool = False,
    prepare: Callable[[LocalCluster], None] | None = None,
    write: Callable[[str], None] = _print,
) -> int:
    """Run `blumfeld up`, whose lines go to `write`, and return its exit code. Raises ClusterError and ConfigError.

    `prepare` is called once the cluster serves. If it raises ClusterError, the cluster is stopped.
    """
    started_at = time.monotonic()
    if is_default := detach and directory is None:
        directory = default_directory()
        directory.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    with ExitStack() as stack:
        if directory is None:
            directory = Path(tempfile.mkdtemp(prefix="blumfeld-"))
            stack.callback(shutil.rmtree, directory, ignore_errors=True)
        settings, is_new = parse_assignments(assignments), not (directory / CLUSTER_FILE).exists()
        if faults and (with_sasl or has_secure_clients(directory)):
            raise ClusterError("the fault proxy cannot read TLS; use --faults with a cluster without --secure")
        if with_sasl:
            check_secure_allowed(directory, settings)
        cluster = _find_or_create(directory.absolute(), nodes, port, settings, write)
        try:
            if metrics_port is not None:
                set_metrics_ports(cluster, metrics_port)
            for node in cluster.nodes:
                _check_node_ports(node, is_new=is_new)
                node.partition_marker_file.unlink(missing_ok=True)
            # These outlive nodes that were killed, and still hold their ports.
            _stop_servers(cluster)
            server_ports = {
                "console": console_port if with_console else None,
                "schema registry": registry_port if with_registry else None,
                "REST proxy": rest_proxy_port if with_rest_proxy else None,
            }
            _check_server_ports(cluster, server_ports)
        except (OSError, ClusterError):
            if is_new:
                # The cluster can then be created again on other ports.
                discard(cluster)
            raise
        print_ignored_settings(cluster)
        if tiered:
            add_store(cluster)
        if tls:
            secure(cluster)
        if with_sasl and is_new:
            secure_clients(cluster, settings)
        signals = SignalQueue()
        pids = _fork_nodes(cluster, detach=detach)
        try:
            wait_until_in_service(cluster, cluster.nodes, lambda node: os.waitpid(pids[node], os.WNOHANG)[0] != 0)
        except ClusterError:
            stop_all(cluster, 5.0)
            raise
        cluster = replace(cluster, schema_registry_url=None, faults_url=None, proxy_servers=None, rest_proxy_url=None)
        if faults:
            cluster = start_proxy(cluster, detach=detach)
        if with_registry:
            cluster = start_registry(cluster, registry_port, detach=detach)
        if with_rest_proxy:
            cluster = start_rest_proxy(cluster, rest_proxy_port, detach=detach)
        cluster.save()
        if is_remembered := is_default or cluster.nodes[0].port == DEFAULT_PORT:
            remember(cluster.directory)
        count, elapsed_s = len(cluster.nodes), time.monotonic() - started_at
        # All is started before anything is printed, because the reader of a pipe may leave after one line.
        login = console_url = None
        if has_secure_clients(directory):
            on_bootstrapped(cluster)
            login = rewrite_client_files(cluster)
        if faults:
            wait_for_proxy(cluster)
        if prepare is not None:
            try:
                prepare(cluster)
            except ClusterError:
                _stop_servers(cluster)
                stop_all(cluster)
                raise
        if with_console:
            # A secured cluster's console acts as its super user, so other users of this machine must not reach it.
            console_url = start_console(
                cluster, listen(HOST, console_port), needs_token=login is not None, detach=detach
            )
        write(f"{count} node{'s are' if count > 1 else ' is'} up after {elapsed_s:.2f} s")
        write(describe_build())
        if login is None:
            write(f"bootstrap servers: {cluster.bootstrap_servers}")
        else:
            _print_client_settings(directory, login, write)
        _print_servers(cluster, console_url, write)
        if is_default:
            write(f"directory: {directory}")
        if not is_remembered:
            write(f"to use this cluster, give every command: --dir {shell_path(directory)}")
        if detach:
            write(f"stop them with: blumfeld down --dir {shell_path(directory)}")
            return 0
        write("Ctrl-C stops them")
        _monitor(cluster, pids, signals, write)
        return 0


def _stop_servers(cluster: LocalCluster) -> None:
    stop_console(cluster)
    stop_registry(cluster)
    stop_rest_proxy(cluster)
    stop_proxy(cluster)


def _check_node_ports(node: LocalNode, *, is_new: bool) -> None:
    try:
        check_ports(node.config())
    except OSError as error:
        if is_new and error.errno == errno.EADDRINUSE:
            raise OSError(error.errno, f"{error.strerror} (--port, or --metrics-port for the metrics)") from None
        raise


def _check_server_ports(cluster: LocalCluster, ports: dict[str, int | None]) -> None:
    """Raise ClusterError or OSError if a chosen port is taken, or will be once the nodes run."""
    owners = {bind.port: f"node {node.node_id}" for node in cluster.nodes for _, bind in node_ports(node.config())}
    for name, port in ports.items():
        if port:
            if port in owners:
                raise ClusterError(f"{owners[port]} uses port {port}; choose another port for the {name}")
            check_port(name, Endpoint(HOST, port))
            owners[port] = f"the {name}"


def wait_until_in_service(
    cluster: LocalCluster, nodes: Sequence[LocalNode], has_exited: Callable[[LocalNode], bool]
) -> float:
    """Wait until each of `nodes` lists all of them as in service. Return the elapsed seconds.

    `has_exited` returns whether a node's process has exited. Raises ClusterError if one has, or on timeout.
    """
    started_at = time.monotonic()
    waiting = list(nodes)
    expected = frozenset(node.node_id for node in nodes)
    settings = client_settings(cluster.directory)
    live_brokers = brokers_seen_by if settings is None else partial(brokers_seen_with_login, settings)
    with denial_log.ignoring_handshakes(cluster.directory):
        while waiting := [n for n in waiting if not expected <= live_brokers(HOST, n.port, cluster.cluster_id)]:
            for node in waiting:
                if has_exited(node):
                    raise startup_error(node)
            if time.monotonic() - started_at > READY_TIMEOUT_S:
                ids = ", ".join(str(node.node_id) for node in waiting)
                subject = f"node {ids} is" if len(waiting) == 1 else f"nodes {ids} are"
                problem = latest_problem_in_log(waiting[0].log_file, READY_TIMEOUT_S)
                reason = f": {problem}" if problem else ""
                end = f"{waiting[0].log_file} ends with\n{_tail(waiting[0], only_reasons=False)}"
                raise ClusterError(f"{subject} not in service after {READY_TIMEOUT_S:.0f} s{reason}; {end}")
            time.sleep(0.01)
    return time.monotonic() - started_at


def start_nodes(cluster: LocalCluster, nodes: Sequence[LocalNode]) -> float:
    """Start stopped nodes, wait until they are in service and return the elapsed seconds. Raises ClusterError."""
    add_missing_leases(nodes)
    processes = {node: start_node(node) for node in nodes}
    return wait_until_in_service(cluster, nodes, lambda node: processes[node].poll() is not None)


def fork_node(node: LocalNode, *, parent_death_signal: int | None) -> int:
    """Fork a node as a child of this process and return its pid. Call `prepare_to_fork` first.

    See `fork` for `parent_death_signal`.
    """
    main = partial(_node_main, node)
    return fork(f"node-{node.node_id}", main, parent_death_signal=parent_death_signal, new_group=True)


def startup_error(node: LocalNode) -> ClusterError:
    return ClusterError(f"node {node.node_id} exited during startup; {node.log_file} says\n{_tail(node)}")


def _tail(node: LocalNode, *, only_reasons: bool = True) -> str:
    """Return the lines of the node's log that explain its exit, or else the last few lines."""
    try:
        lines = node.log_file.read_text(errors="replace").splitlines()[-LOG_LINES_MAX:]
    except OSError:
        return "  (no log file)"
    lines = [as_text_line(line) for line in lines]
    reasons = [line for line in lines if " CRITICAL " in line or _CANNOT_START in line]
    shown = reasons[-2:] if reasons and only_reasons else lines[-_TAIL_LINES:]
    return "\n".join("  " + line for line in shown or ["(the log is empty)"])


def _find_or_create(
    directory: Path, nodes: int | None, port: int | None, settings: dict[str, str], write: Callable[[str], None]
) -> LocalCluster:
    if not (directory / CLUSTER_FILE).exists():
        cluster_id = format_uuid(SystemRng().uuid())
        is_absent = not directory.exists()
        is_unused = is_absent or not any(directory.iterdir())
        cluster = create(directory, nodes or DEFAULT_NODES, port or DEFAULT_PORT, cluster_id, settings)
        cluster = replace(cluster, owns_directory=is_unused, created_directory=is_absent)
        cluster.save()
        return cluster
    cluster = load(directory)
    # All projects share the default directory.
    second = _SECOND_CLUSTER if directory == default_directory() else ""
    if nodes not in (None, len(cluster.nodes)):
        advice = "omit -n; `blumfeld node add` and `remove` change a running cluster"
        raise ClusterError(f"{directory} holds a cluster of {len(cluster.nodes)} nodes, not {nodes}; {advice}{second}")
    if port not in (None, cluster.nodes[0].port):
        own_port = cluster.nodes[0].port
        raise ClusterError(f"{directory} holds a cluster on port {own_port}, not {port}; omit --port{second}")
    stopped = [node.node_id for node in cluster.nodes if node.pid is None]
    if len(stopped) < len(cluster.nodes):
        advice = f"stop the cluster with: blumfeld down --dir {shell_path(directory)}"
        if stopped:
            start = f"blumfeld node start {stopped[0]} --dir {shell_path(directory)}"
            advice = f"start node {stopped[0]} with: {start}\nor {advice}"
        raise ClusterError(f"the cluster in {directory} is already running; {advice}{second}")
    if settings:
        reconfigure(cluster, settings)
    add_missing_leases(cluster.nodes)
    write(f"starting the existing cluster in {directory}")
    return cluster


def _print_servers(cluster: LocalCluster, console_url: str | None, write: Callable[[str], None]) -> None:
    if cluster.faults_url:
        write(f"bootstrap servers with faults: {cluster.proxy_servers}\nfaults API: {cluster.faults_url}")
    if cluster.schema_registry_url:
        write(f"schema registry: {cluster.schema_registry_url}")
    if cluster.rest_proxy_url:
        write(f"REST proxy: {cluster.rest_proxy_url}")
    if (store := cluster.nodes[0].config().store) is not None:
        write(f"object store: {store.url}")
    if binds := [bind for node in cluster.nodes if (bind := node.config().metrics_bind)]:
        write(f"metrics: {' '.join(f'http://{bind}/metrics' for bind in binds)}")
    if console_url:
        write(f"console: {console_url}")


def _print_client_settings(directory: Path, settings: Mapping[str, str], write: Callable[[str], None]) -> None:
    """Print the client settings of a secured cluster. The password was generated for this cluster only."""
    write("clients authenticate over TLS:\n")
    for key, value in settings.items():
        write(f"  {key}={value}")
    write(f"""
  blumfeld        blumfeld topic list --dir {shell_path(directory)}
  Java, kafka-*   --command-config {shell_path(directory / CLIENT_FILE)}
  librdkafka      kcat -F {shell_path(directory / LIBRDKAFKA_FILE)} -L    # needs librdkafka 2.6.1 or later; see kcat -V
  Python          Producer(json.load(open({json.dumps(str(directory / JSON_FILE), ensure_ascii=False)})))
""")


def _fork_nodes(cluster: LocalCluster, *, detach: bool) -> dict[LocalNode, int]:
    """Fork all nodes and return their pids."""
    load_roles()
    prepare_to_fork()
    death_signal = None if detach else signal.SIGTERM
    return {node: fork_node(node, parent_death_signal=death_signal) for node in cluster.nodes}


def _node_main(node: LocalNode) -> int:
    """The main function of a forked node: redirect output to its log file and run the node."""
    output = os.open(node.log_file, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
    devnull = os.open(os.devnull, os.O_RDONLY)
    for source, target in ((devnull, 0), (output, 1), (output, 2)):
        os.dup2(source, target)
    os.close(output)
    os.close(devnull)
    try:
        node.hold_lock()
        config = node.config()
        set_up_logging(f"node-{node.node_id}", config)
        return run_node(config, node.settings(), denial_log.net_wrapper(node), node.log_file)
    except Exception as error:
        print(f"node {node.node_id} {_CANNOT_START}: {error}", file=sys.stderr)
        return 1


def _monitor(
    cluster: LocalCluster, pids: dict[LocalNode, int], signals: SignalQueue, write: Callable[[str], None]
) -> None:
    """Report nodes that exit, and stop the cluster when a termination signal arrives."""
    nodes = {pid: node for node, pid in pids.items()}
    while True:
        received = signals.wait(60.0)
        for pid, code in reap():
            node = nodes.pop(pid, None)
            if node is not None and node.removal_marker_file.exists():
                write(f"node {node.node_id} was stopped by `blumfeld node remove`")
            elif node is not None and node.pid is None:
                write(
                    f"node {node.node_id} exited ({describe_exit(code)}); "
                    f"start it again with: blumfeld node start {node.node_id} --dir {shell_path(cluster.directory)}"
                )
        if received in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            write("stopping")
            _stop_servers(cluster)
            for node_id in stop_all(cluster.reloaded()):
                write(f"node {node_id} did not stop in time and was killed")
            return
