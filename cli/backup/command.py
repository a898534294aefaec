"""`blumfeld backup` and `blumfeld restore`."""

from pathlib import Path
from typing import Any

import click

from cli import failures
from cli.options import HELP_OPTIONS, Target, parse_assignments, target_options


class _FolderOrUrl(click.Path):
    """Leaves a URL as text."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        return value if isinstance(value, str) and "://" in value else super().convert(value, param, ctx)


@click.command(context_settings=HELP_OPTIONS)
@click.argument("folder", type=click.Path(path_type=Path, file_okay=False))
@click.option("--topic", multiple=True, metavar="PATTERN", help="Topics to copy, such as 'orders-*'.  [default: all]")
@click.option("--exclude-topic", multiple=True, metavar="PATTERN", help="Topics to leave out.")
@click.option(
    "--skip-tiered", is_flag=True, help="Leave out the topics that `restore URL` restores from the object store."
)
@click.option("--full", is_flag=True, help="Copy everything again, which replaces corrupt files.")
@click.option(
    "--skip-offline",
    is_flag=True,
    help="Save the other partitions if some have no leader or are corrupt.  [default: fail]",
)
@click.option("--check", is_flag=True, help="Only read and verify the backup in FOLDER; no cluster is needed.")
@target_options
def backup(
    folder: Path,
    full: bool,
    check: bool,
    target: Target,
    skip_offline: bool = False,
    topic: tuple[str, ...] = (),
    exclude_topic: tuple[str, ...] = (),
    skip_tiered: bool = False,
) -> None:
    """Copy a running cluster into FOLDER: topics, records, configs, group offsets, users, ACLs and quotas.

    Another run copies only what is new. It drops deleted records, and keeps deleted topics and truncated logs in
    FOLDER/deleted. The previous backup stays usable until the new one is complete. Commits of transactions wait for a
    moment, while the end offsets are read. FOLDER holds all records and the users' credentials, unencrypted; only you
    can read its files.

    \b
      blumfeld backup /mnt/backups/prod -b kafka-1:9092
      blumfeld backup /mnt/backups/prod --check
    """
    from cli.backup import run
    from tools.backup.topic_choice import ALL_TOPICS, TopicChoice
    from tools.copying.patterns import Patterns

    if full and check:
        raise click.UsageError("--full and --check cannot be combined")
    topics = TopicChoice(Patterns(topic, exclude_topic), skip_tiered)
    if check and topics != ALL_TOPICS:
        raise click.UsageError("--check verifies the whole backup, and cannot choose topics")
    if check:
        failures.run(run.check(folder, skip_offline=skip_offline))
    else:
        failures.run(run.backup(target, folder, full=full, skip_offline=skip_offline, topics=topics))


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
@click.option("--add", is_flag=True, help="After another restore: add the missing topics, with their groups' offsets.")
@click.option(
    "--allow-missing", is_flag=True, help="With a URL, restore although objects are missing.  [default: fail]"
)
@click.option(
    "--consistent",
    is_flag=True,
    help="With a URL, restore the newest restore point, with whole transactions only.  [default: all uploaded records]",
)
@click.option(
    "--latest-offsets",
    is_flag=True,
    help="With a URL, leave the groups where they were, even beyond lost output.  [default: at the restore point]",
)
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
    add: bool = False,
    allow_missing: bool = False,
    consistent: bool = False,
    latest_offsets: bool = False,
) -> None:
    """Restore the backup in FOLDER, or the tiered and copied topics at URL, into a new, running cluster of any size.

    The whole backup is verified first. Records keep their offsets and times, so retention may delete old ones at once.
    Keep clients away until the command has ended.

    URL is blumfeld.remote.storage.url, which the new cluster must have too. Tiered records stay in the object store,
    and nothing of the old cluster is changed there. The keys for S3 are taken from AWS_ACCESS_KEY_ID and
    AWS_SECRET_ACCESS_KEY.

    \b
      blumfeld restore /mnt/backups/prod -b new-1:9092
      blumfeld restore /mnt/backups/prod --dir lab -r 3 --set retention.ms=-1
      blumfeld restore s3://logs/prod -b new-1:9092
      blumfeld restore s3://logs/prod --consistent -b new-1:9092
      blumfeld restore /mnt/backups/prod --add -b new-1:9092
    """
    from cli.backup import run
    from tools.backup.bucket_contents import RestoreMode
    from tools.backup.restore import RestoreOptions

    options = RestoreOptions(replicas=replicas, topic_configs=dict(configs), skip_acls=skip_acls, adds_topics=add)
    for_url = {
        "--allow-missing": allow_missing,
        "--cluster": cluster_name is not None,
        "--consistent": consistent,
        "--latest-offsets": latest_offsets,
    }
    if consistent and latest_offsets:
        raise click.UsageError("--consistent and --latest-offsets cannot be combined")
    if isinstance(folder, str):
        mode = RestoreMode.LATEST_OFFSETS if latest_offsets else RestoreMode.ALL_RECORDS
        mode = RestoreMode.CONSISTENT if consistent else mode
        failures.run(
            run.restore_from_store(
                target, folder, cluster_name, options, mode, dry_run=dry_run, allow_missing=allow_missing
            )
        )
    elif option := next((name for name, is_given in for_url.items() if is_given), None):
        raise click.UsageError(f"{option} needs the URL of an object store, such as file:///mnt/tiered")
    else:
        failures.run(run.restore(target, folder, options, dry_run=dry_run))


@click.command(context_settings=HELP_OPTIONS)
@click.argument("url")
@click.option(
    "--cluster", "cluster_name", metavar="NAME", help="The beginning of the cluster's name, if the store has several."
)
@click.option("--needed", is_flag=True, help="Only print the needed directories of other clusters, one on each line.")
def store(url: str, cluster_name: str | None, needed: bool) -> None:
    """Check that the object store at URL has a cluster's records, and show what it needs of earlier clusters.

    Compares the names and sizes of the objects with the manifests, and fails if records are missing. It changes
    nothing, and needs no running node. The keys for S3 are taken from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.

    \b
      blumfeld store s3://logs/prod
      blumfeld store file:///mnt/tiered --cluster S1tD --needed
    """
    from cli.backup import run

    failures.run(run.check_store(url, cluster_name, lists_needed=needed))
