"""`blumfeld backup` and `blumfeld restore`."""

from pathlib import Path
from typing import Any

import click

from client.cli.options import HELP_OPTIONS, Target, parse_assignments, target_options


class _FolderOrUrl(click.Path):
    """Leaves a URL as text."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        return value if isinstance(value, str) and "://" in value else super().convert(value, param, ctx)


@click.command(context_settings=HELP_OPTIONS)
@click.argument("folder", type=click.Path(path_type=Path, file_okay=False))
@click.option("--full", is_flag=True, help="Copy everything again, which replaces corrupt files.")
@click.option(
    "--skip-offline",
    is_flag=True,
    help="Save the other partitions if some have no leader or are corrupt.  [default: fail]",
)
@click.option("--check", is_flag=True, help="Only read and verify the backup in FOLDER; no cluster is needed.")
@target_options
def backup(folder: Path, full: bool, check: bool, target: Target, skip_offline: bool = False) -> None:
    """Copy a running cluster into FOLDER: topics, records, configs, group offsets, users, ACLs and quotas.

    Another run copies only what is new. It drops deleted records, and keeps deleted topics and truncated logs in
    FOLDER/deleted. The previous backup stays usable until the new one is complete. Commits of transactions wait for a
    moment, while the end offsets are read. FOLDER holds all records and the users' credentials, unencrypted; only you
    can read its files.

    \b
      blumfeld backup /mnt/backups/prod -b kafka-1:9092
      blumfeld backup /mnt/backups/prod --check
    """
    from client.cli import failures
    from client.cli.backup import run

    if full and check:
        raise click.UsageError("--full and --check cannot be combined")
    failures.run(run.check(folder) if check else run.backup(target, folder, full=full, skip_offline=skip_offline))


@click.command(context_settings=HELP_OPTIONS)
@click.argument("folder", metavar="FOLDER|URL", type=_FolderOrUrl(path_type=Path, exists=True, file_okay=False))
@click.option(
    "--cluster",
    "cluster_name",
    metavar="NAME",
    help="With a URL, the beginning of the old cluster's name, if the object store has several.",
)
@click.option(
    "-r",
    "--replicas",
    type=click.IntRange(1, 2**15 - 1),
    help="Replicas of every topic.  [default: as before, but at most one for each broker]",
)
@click.option(
    "--set",
    "configs",
    multiple=True,
    callback=parse_assignments,
    metavar="KEY=VALUE",
    help="A config for every topic, in place of its own; may be repeated.",
)
@click.option("--skip-acls", is_flag=True, help="Leave out the ACLs, for a cluster without an authorizer.")
@click.option("--dry-run", is_flag=True, help="Check the backup and the cluster without changing anything.")
@target_options
def restore(
    folder: Path | str,
    replicas: int | None,
    configs: tuple[tuple[str, str], ...],
    skip_acls: bool,
    dry_run: bool,
    target: Target,
    cluster_name: str | None = None,
) -> None:
    """Restore the backup in FOLDER, or the tiered topics at URL, into a new, running cluster of any size.

    The whole backup is verified first. Records keep their offsets and times, so retention may delete old ones at once.
    Keep clients away until the command has ended.

    URL is blumfeld.remote.storage.url, which the new cluster must have too. The records stay in the object store, and
    nothing of the old cluster is changed there. The keys for S3 are taken from AWS_ACCESS_KEY_ID and
    AWS_SECRET_ACCESS_KEY.

    \b
      blumfeld restore /mnt/backups/prod -b new-1:9092
      blumfeld restore /mnt/backups/prod --dir lab -r 3 --set retention.ms=-1
      blumfeld restore s3://logs/prod -b new-1:9092
    """
    from client.backup.restore import RestoreOptions
    from client.cli import failures
    from client.cli.backup import run

    options = RestoreOptions(replicas=replicas, topic_configs=dict(configs), skip_acls=skip_acls)
    if isinstance(folder, str):
        failures.run(run.restore_from_store(target, folder, cluster_name, options, dry_run=dry_run))
    elif cluster_name is not None:
        raise click.UsageError("--cluster needs the URL of an object store, such as file:///mnt/tiered")
    else:
        failures.run(run.restore(target, folder, options, dry_run=dry_run))
