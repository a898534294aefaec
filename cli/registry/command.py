"""`blumfeld registry`: serves a schema registry for any cluster."""

import click

from cli.nodes.errors import reporting_errors
from cli.options import HELP_OPTIONS, Target, run_watched, target_options
from client.schemas.format import LEVELS


@click.command(context_settings=HELP_OPTIONS)
@click.option("--host", default="127.0.0.1", show_default=True, help="The address to listen on.")
@click.option("--port", type=click.IntRange(0, 65535), default=8081, show_default=True, help="The port to listen on.")
@click.option("--topic", default="_schemas", show_default=True, help="The topic that holds the schemas.")
@click.option(
    "--compatibility",
    type=click.Choice(LEVELS, case_sensitive=False),
    default="BACKWARD",
    metavar="LEVEL",
    help="The level of subjects for which none is configured.  [default: BACKWARD]",
)
@click.option("--key-store", metavar="FILE", help="Serve HTTPS with the key and certificate in this PEM file.")
@click.option(
    "--allow-host",
    "hosts",
    multiple=True,
    metavar="NAME",
    help="Serve browsers also under this host name. May be repeated.",
)
@click.option("--allow-anonymous", is_flag=True, help="Disable authentication, even if the cluster has users.")
@click.option("--socket", "descriptor", type=int, hidden=True, help="A listening socket that `up` passes on.")
@target_options
def registry(
    host: str,
    port: int,
    topic: str,
    compatibility: str,
    key_store: str | None,
    hosts: tuple[str, ...],
    allow_anonymous: bool,
    descriptor: int | None,
    target: Target,
) -> None:
    """Serve a schema registry with Confluent's REST API for any Kafka-compatible cluster, until Ctrl-C.

    Several registries may serve one topic at once. The first change creates the topic. If the client settings use
    SASL, each request needs the credentials of a cluster user.

    \b
      blumfeld registry -b kafka:9092
    """
    from cli.http_servers import announce, open_listener
    from cluster.config.tls import CertificateStores, Store
    from cluster.net.web_pages import WebPageGuard
    from node.registry.server import serve, tls_context
    from node.registry.settings import RegistrySettings

    store = Store(key="--key-store", path=key_store)
    certificate = CertificateStores(key_store=store, trust_store=None) if key_store else None
    with reporting_errors("the registry cannot start"):
        settings = RegistrySettings(
            target=target,
            topic=topic,
            compatibility=compatibility,
            certificate=certificate,
            guard=WebPageGuard(hosts, own_hosts=[host]),
            allows_anonymous=allow_anonymous,
        )
        settings.needs_login(host)
        if certificate:
            tls_context(certificate)
        listener = open_listener(host, port, descriptor)
    announce("schema registry", "registry", host, listener, has_tls=bool(key_store))
    run_watched(serve(listener, settings), target)
