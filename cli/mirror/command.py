"""`blumfeld mirror`."""

import math
from pathlib import Path

import click

from cli import failures
from cli.options import HELP_OPTIONS, Target, parse_assignments, read_client_file, target_options
from client.security.settings import canonical_name


def _parse_address(
    ctx: click.Context, param: click.Parameter, value: str | None, example: str = "127.0.0.1:9405"
) -> tuple[str, int] | None:
    if value is None:
        return None
    host, _, port = value.rpartition(":")
    if not host or not (port.isascii() and port.isdigit() and len(port) < 6 and 0 < int(port) < 2**16):
        raise click.BadParameter(f"{value!r} is not HOST:PORT, such as {example}")
    return host.strip("[]"), int(port)


def _check_servers(ctx: click.Context, param: click.Parameter, value: str) -> str:
    for server in filter(None, value.replace(" ", "").split(",")):
        _parse_address(ctx, param, server, example="kafka-1:9092")
    return value


def _read_source_settings(ctx: click.Context, param: click.Parameter, path: Path | None) -> dict[str, str]:
    try:
        return {} if path is None else read_client_file(path)
    except click.BadParameter as error:
        # That error names --command-config.
        raise click.BadParameter(error.message) from None


@click.command(context_settings=HELP_OPTIONS)
@click.option(
    "--from",
    "servers",
    required=True,
    callback=_check_servers,
    metavar="HOST:PORT",
    help="Brokers of the source, as a comma list.",
)
@click.option(
    "--from-config",
    type=click.Path(path_type=Path),
    callback=_read_source_settings,
    metavar="FILE",
    help="A properties file with the client settings for the source; -F and -X are for the destination.",
)
@click.option(
    "--from-setting",
    multiple=True,
    callback=parse_assignments,
    metavar="KEY=VALUE",
    help="A client setting for the source. Not for secrets: `ps` shows it.",
)
@click.option("--topic", multiple=True, metavar="PATTERN", help="Topics to copy, such as 'orders-*'.  [default: all]")
@click.option("--exclude-topic", multiple=True, metavar="PATTERN", help="Topics to leave out.")
@click.option("--group", multiple=True, metavar="PATTERN", help="Groups whose offsets are copied.  [default: all]")
@click.option("--exclude-group", multiple=True, metavar="PATTERN", help="Groups to leave out.")
@click.option(
    "-r",
    "--replicas",
    type=click.IntRange(1, 2**15 - 1),
    help="Replicas of every new mirrored topic.  [default: as at the source, but at most one for each broker]",
)
@click.option(
    "--throttle", type=click.FloatRange(0, 1e6), default=0, metavar="MIB", help="MiB per second.  [default: no limit]"
)
@click.option("--skip-acls", is_flag=True, help="Leave out the ACLs.")
@click.option("--skip-quotas", is_flag=True, help="Leave out the quotas.")
@click.option("--skip-schemas", is_flag=True, help="Do not compare the schema ids of the two clusters' registries.")
@click.option("--skip-hidden-groups", is_flag=True, help="Switch although the source may hide groups from this user.")
@click.option("--metrics", callback=_parse_address, metavar="HOST:PORT", help="Serve metrics for Prometheus there.")
@click.option("--dry-run", is_flag=True, help="Show what would be copied, without changing anything.")
@click.option("--switch", is_flag=True, help="Copy the rest, compare the ends and make the topics writable.")
@click.option("--force", is_flag=True, help="With --switch: do not ask the source, and abort open transactions.")
@target_options
def mirror(
    servers: str,
    from_config: dict[str, str],
    from_setting: tuple[tuple[str, str], ...],
    topic: tuple[str, ...],
    exclude_topic: tuple[str, ...],
    group: tuple[str, ...],
    exclude_group: tuple[str, ...],
    replicas: int | None,
    throttle: float,
    skip_acls: bool,
    skip_quotas: bool,
    skip_schemas: bool,
    metrics: tuple[str, int] | None,
    dry_run: bool,
    switch: bool,
    force: bool,
    target: Target,
    skip_hidden_groups: bool = False,
) -> None:
    """Copy a running Kafka or Blumfeld into this cluster with every offset kept, and follow it until stopped.

    Topics, records, configs, group offsets, ACLs and quotas are copied; the source is only read. The topics are
    read-only until --switch. A new run continues where the last one ended. Patterns may contain * and ?, and may be
    repeated.

    \b
      blumfeld mirror --from kafka-1:9092 -b new-1:9092 --dry-run
      blumfeld mirror --from kafka-1:9092 -b new-1:9092
      blumfeld mirror --from kafka-1:9092 -b new-1:9092 --switch
    """
    from cli.mirror import run
    from tools.copying.patterns import Patterns
    from tools.mirror.options import MirrorOptions

    if force and not switch:
        raise click.UsageError("--force needs --switch")
    if dry_run and switch:
        raise click.UsageError("--dry-run and --switch cannot be combined")
    source = Target(
        bootstrap_servers=servers,
        timeout_ms=target.timeout_ms,
        settings={canonical_name(name): value for name, value in from_setting},
        file_settings=from_config,
    )
    options = MirrorOptions(
        servers=servers.replace(" ", ""),
        topics=Patterns(topic, exclude_topic),
        groups=Patterns(group, exclude_group),
        replicas=replicas,
        bytes_per_second=math.ceil(throttle * 2**20) if throttle > 0 else 0,
        skip_acls=skip_acls,
        skip_quotas=skip_quotas,
        skip_schemas=skip_schemas,
        skip_hidden_groups=skip_hidden_groups,
    )
    if force:
        failures.run(run.force(target, options))
    elif switch:
        failures.run(run.switch(source, target, options))
    elif dry_run:
        failures.run(run.dry_run(source, target, options))
    else:
        failures.run(run.follow(source, target, options, metrics))
