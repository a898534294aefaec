"""`blumfeld verify`: its options."""

from pathlib import Path

import click

from cli import failures
from cli.options import HELP_OPTIONS, Target, format_option, parse_duration, target_options


@click.command(context_settings=HELP_OPTIONS)
@click.option(
    "--duration",
    "duration_ms",
    default="30s",
    show_default=True,
    callback=parse_duration,
    metavar="DURATION",
    help="How long to write. Ctrl-C ends the writing early, with a verdict and exit code 130.",
)
@click.option("--rate", type=click.IntRange(1, 100_000), default=500, show_default=True, help="Records per second.")
@click.option("--producers", type=click.IntRange(1, 64), default=2, show_default=True, help="Number of producers.")
@click.option("--readers", type=click.IntRange(0, 4), default=1, show_default=True, help="Number of live readers.")
@click.option("--acks", type=click.Choice(["all", "1", "0"]), default="all", show_default=True, help="As in Kafka.")
@click.option("--idempotence/--no-idempotence", default=None, help="[default: on with --acks all]")
@click.option("--transactions", is_flag=True, help="Write ten records per transaction, and abort every fifth one.")
@click.option("-t", "--topic", help="Write to this topic, and keep it.  [default: a temporary topic]")
@click.option(
    "-p", "--partitions", type=click.IntRange(1, 1000), default=3, show_default=True, help="Partitions of a new topic."
)
@click.option("-r", "--replicas", type=click.IntRange(1, 99), help="Replicas of a new topic.  [default: up to 3]")
@click.option("--history", type=click.Path(dir_okay=False, path_type=Path), help="Save all operations as JSON lines.")
@format_option("table", "json")
@target_options
def verify(
    duration_ms: int,
    rate: int,
    producers: int,
    readers: int,
    acks: str,
    idempotence: bool | None,
    transactions: bool,
    topic: str | None,
    partitions: int,
    replicas: int | None,
    history: Path | None,
    style: str,
    target: Target,
) -> None:
    """Write numbered records to any Kafka-compatible cluster, read them back, and report what went wrong.

    Inject failures while it runs, for example with `blumfeld chaos`. It reports lost, duplicated and reordered
    records, the longest stall and the latencies. A temporary topic is kept only if something went wrong.

    Exits with 11 if an acknowledged record is lost, with 12 if another guarantee of the chosen settings is broken, and
    with 1 if there is no verdict.

    \b
      blumfeld verify --duration 1m
      blumfeld verify -b kafka:9092 --acks 1
      blumfeld verify --transactions --format json
    """
    import secrets

    from cli.verify import run
    from tools.verify.workload import RECORDS_MAX, WorkloadSettings

    idempotent = acks == "all" if idempotence is None else idempotence
    if idempotent and acks != "all":
        raise click.UsageError("idempotence needs --acks all")
    if transactions and not idempotent:
        raise click.UsageError("transactions need --acks all and idempotence")
    if rate * duration_ms > RECORDS_MAX * 1000:
        raise click.UsageError(f"one run checks at most {RECORDS_MAX:,} records: lower --rate or --duration")
    settings = WorkloadSettings(
        topic=topic or f"blumfeld-verify-{secrets.token_hex(4)}",
        partitions=partitions,
        replication_factor=replicas,
        producers=producers,
        readers=readers,
        records_per_second=rate,
        acks=acks,
        idempotent=idempotent,
        transactional=transactions,
        timeout_ms=target.timeout_or(60_000),
    )
    failures.run(run.verify(target, settings, duration_ms, is_temporary=topic is None, history=history, style=style))
