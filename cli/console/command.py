"""`blumfeld console`: serves the web page for any cluster."""

import os
import secrets
import socket

import click

from cli.nodes.errors import reporting_errors
from cli.options import HELP_OPTIONS, parse_assignments, target_options
from cli.schema.options import registry_options
from cluster.config.addresses import is_loopback
from tools.registry_target import RegistryTarget

_TOKEN_LENGTH_MIN = 16
_LOOPBACK_BY_WILDCARD = {"0.0.0.0": "127.0.0.1", "::": "::1"}


@click.command(context_settings=HELP_OPTIONS)
@click.option("--host", default="127.0.0.1", show_default=True, help="The address to listen on.")
@click.option("--port", type=click.IntRange(0, 65535), help="The port to listen on.  [default: 19080, or a free one]")
@click.option("--allow-host", "names", multiple=True, metavar="NAME", help="A DNS name under which browsers reach it.")
@click.option("--read-only", is_flag=True, help="Refuse every request that would change a cluster.")
@click.option("--name", metavar="NAME", help="The name of the first cluster.  [default with --cluster: default]")
@click.option(
    "--cluster",
    "others",
    multiple=True,
    callback=parse_assignments,
    metavar="NAME=SOURCE",
    help="Another cluster: HOST:PORT, a file of client settings, or a local cluster's directory; may be repeated.",
)
@click.option(
    "--read-only-cluster", "read_only_names", multiple=True, metavar="NAME", help="As --read-only, for this cluster."
)
@click.option("--socket", "descriptor", type=int, hidden=True, help="A listening socket that `up` passes on.")
@target_options
@registry_options
def console(
    host: str,
    port: int | None,
    names: tuple[str, ...],
    read_only: bool,
    name: str | None,
    others: tuple[tuple[str, str], ...],
    read_only_names: tuple[str, ...],
    descriptor: int | None,
    registry: RegistryTarget,
) -> None:
    """Serve a live web page for any Kafka-compatible cluster, until Ctrl-C.

    The page has the permissions of the client settings given here. If these include credentials, or --host is not a
    loopback address, the page needs a token: BLUMFELD_CONSOLE_TOKEN, or else a random one that is part of the printed
    address. With --dir, the page can also kill, pause and cut off nodes, and inject failures into requests. The client
    settings and the registry's options apply only to the first cluster.

    \b
      blumfeld console -b kafka:9092
      blumfeld console -b kafka:9093 -F admin.properties --host 0.0.0.0 --allow-host console.example.org
      blumfeld console --name test -b kafka:9092 --cluster live=live.properties --read-only-cluster live
    """
    from cli import failures
    from cli.console.clusters import read_clusters
    from testkit.local.console import serve_clusters
    from testkit.local.console_process import TOKEN_VARIABLE, listen
    from tools.http.access import AccessPolicy

    token = os.environ.pop(TOKEN_VARIABLE, None) or None
    if token is not None and not (len(token) >= _TOKEN_LENGTH_MIN and token.isascii() and _is_url_safe(token)):
        raise click.UsageError(f"{TOKEN_VARIABLE} needs at least {_TOKEN_LENGTH_MIN} letters, digits, - or _")
    clusters = read_clusters(registry, name, others, read_only_names)
    with reporting_errors("the console cannot listen"):
        listener = listen(host, port) if descriptor is None else socket.socket(fileno=descriptor)
    address, bound_port = listener.getsockname()[:2]
    has_login = any(_has_login(each.registry) for each in clusters)
    if token is None and descriptor is None and (not is_loopback(address) or has_login):
        token = secrets.token_urlsafe(24)
    policy = AccessPolicy(token=token, hosts=frozenset(each.lower() for each in (*names, host)), read_only=read_only)
    if descriptor is None:
        click.echo(announcement(names[0] if names else None, host, address, bound_port, token))
    failures.run(serve_clusters(clusters, listener, policy))


def announcement(name: str | None, host: str, address: str, port: int, token: str | None) -> str:
    """Say where the page is. `host` is what the user asked for, and `address` what the socket is bound to."""
    from testkit.local.console_process import console_url

    if address not in _LOOPBACK_BY_WILDCARD:
        return f"console: {console_url(name or host, port, token)}"
    # A socket for both families reports the wildcard of IPv6.
    address = host if host in _LOOPBACK_BY_WILDCARD else address
    return (
        f"console: {console_url(name or _LOOPBACK_BY_WILDCARD[address], port, token)}\n"
        f"it listens on every interface ({address}) without TLS: anyone with the token can use port {port}"
    )


def _is_url_safe(token: str) -> bool:
    return token.replace("-", "a").replace("_", "a").isalnum()


def _has_login(registry: RegistryTarget) -> bool:
    """Return whether the client settings may give rights that other users of this machine do not have."""
    return (
        registry.has_login()
        or str(registry.target.config().get("security.protocol", "PLAINTEXT")).upper() != "PLAINTEXT"
    )
