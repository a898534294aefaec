"""`blumfeld doctor`."""

import click

from cli import failures
from cli.options import HELP_OPTIONS, Target, format_option, target_options


@click.command(context_settings=HELP_OPTIONS)
@format_option("text", "json")
@target_options
def doctor(style: str, target: Target) -> None:
    """Find out why a client cannot use a cluster, and what one more failure would stop.

    Resolves and connects to every bootstrap address and every address that the brokers advertise, checks the TLS and
    SASL settings, then the health of the cluster and the replicas of each topic. Works with any Kafka-compatible
    cluster and changes nothing. Run it where the client runs, with the client's settings.

    Exits with 0 if it finds nothing or only warnings, 1 if it reaches no broker, and 10 for any other problem.

    \b
      blumfeld doctor -b kafka:9092
      blumfeld doctor -b kafka:9093 -F client.properties
    """
    from cli.doctor import run

    failures.run(run.doctor(target, style))
