"""`blumfeld registry`: serves a schema registry for any cluster."""

import socket

import click

from client.cli.options import HELP_OPTIONS, Target, target_options
from node.cli.errors import reporting_errors
from node.registry.configs import LEVELS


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
@click.option("--allow-anonymous", is_flag=True, help="Serve a secured cluster, although requests need no login.")
@target_options
def registry(host: str, port: int, topic: str, compatibility: str, allow_anonymous: bool, target: Target) -> None:
    """Serve a schema registry with Confluent's REST API for any Kafka-compatible cluster, until Ctrl-C.

    Several registries may serve one topic at once. The first change creates the topic.

    \b
      blumfeld registry -b kafka:9092
    """
    from client.cli import failures
    from node.registry.server import serve
    from node.runtime.logs import set_up_logging

    if str(target.config().get("security.protocol", "PLAINTEXT")).upper() != "PLAINTEXT" and not allow_anonymous:
        raise click.UsageError(
            "the registry has no logins, so whoever reaches its port could change all schemas with the rights of "
            "these client settings; to accept that, pass --allow-anonymous"
        )
    with reporting_errors(f"the registry cannot listen on port {port}"):
        listener = socket.create_server((host, port), family=socket.AF_INET6 if ":" in host else socket.AF_INET)
    click.echo(f"schema registry: http://{f'[{host}]' if ':' in host else host}:{listener.getsockname()[1]}")
    set_up_logging("registry")
    failures.run(serve(target, listener, topic=topic, compatibility=compatibility))
