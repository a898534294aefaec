"""`blumfeld rest-proxy`: serves records over HTTP for any cluster."""

from dataclasses import replace

import click

from cli.nodes.errors import reporting_errors
from cli.options import HELP_OPTIONS, run_watched, target_options
from cli.schema.options import registry_options
from tools.registry_target import RegistryTarget


@click.command(context_settings=HELP_OPTIONS)
@click.option("--host", default="127.0.0.1", show_default=True, help="The address to listen on.")
@click.option("--port", type=click.IntRange(0, 65535), default=8082, show_default=True, help="The port to listen on.")
@click.option("--key-store", metavar="FILE", help="Serve HTTPS with the key and certificate in this PEM file.")
@click.option(
    "--allow-origin",
    "origins",
    multiple=True,
    metavar="URL",
    help="Serve the web pages of this origin, such as https://app.example.com. May be repeated.",
)
@click.option(
    "--allow-host",
    "hosts",
    multiple=True,
    metavar="NAME",
    help="Serve browsers also under this host name. May be repeated.",
)
@click.option(
    "--protobuf-names",
    type=click.Choice(["both", "json", "schema"]),
    default="both",
    show_default=True,
    help="Whether a read names a Protobuf field orderId (json), order_id (schema), or in both ways.",
)
@click.option("--allow-anonymous", is_flag=True, help="Disable authentication, and use the proxy's own credentials.")
@click.option("--allow-topic-creation", is_flag=True, help="Let callers create topics with POST /v3/clusters/C/topics.")
@click.option("--registry-logins", is_flag=True, help="Forward the caller's credentials to an HTTPS registry.")
@click.option("--socket", "descriptor", type=int, hidden=True, help="A listening socket that `up` passes on.")
@target_options
@registry_options
def rest_proxy(
    host: str,
    port: int,
    key_store: str | None,
    origins: tuple[str, ...],
    hosts: tuple[str, ...],
    protobuf_names: str,
    allow_anonymous: bool,
    allow_topic_creation: bool,
    registry_logins: bool,
    descriptor: int | None,
    registry: RegistryTarget,
) -> None:
    """Produce and consume over HTTP, with the API of Confluent's REST proxy, for any Kafka-compatible cluster.

    If the client settings use SASL, each request needs the credentials of a cluster user, and runs as that user.
    Ctrl-C stops the proxy.

    \b
      blumfeld rest-proxy -b kafka:9092 --registry http://registry:8081
      curl localhost:8082/topics/orders/records -d '{"id": 1}'
    """
    from cli.http_servers import announce, open_listener
    from cluster.config.tls import CertificateStores, Store
    from cluster.net.web_pages import WebPageGuard
    from tools.rest.server import certificate_of, serve
    from tools.rest.settings import RestSettings

    store = Store(key="--key-store", path=key_store)
    with reporting_errors("the REST proxy cannot start"):
        settings = RestSettings(
            registry=replace(registry, takes_cluster_login=registry_logins),
            certificate=CertificateStores(key_store=store, trust_store=None) if key_store else None,
            guard=WebPageGuard(hosts, origins, own_hosts=[host], origin_option="--allow-origin"),
            protobuf_names=protobuf_names,
            creates_topics=allow_topic_creation,
            allows_anonymous=allow_anonymous,
        )
        settings.check(host)
        certificate_of(settings)
        listener = open_listener(host, port, descriptor)
    announce("REST proxy", "rest-proxy", host, listener, has_tls=bool(key_store))
    run_watched(serve(listener, settings), registry.target)
