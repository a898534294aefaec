"""Runs a backup, its check or a restore, and shows the progress and the result."""

import asyncio
import sys
import time
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Final

from rich import progress as bars
from rich.console import Console

from cli.failures import CommandFailed, usage_errors
from cli.options import Target
from cli.output import count, format_size, table
from cli.terminal import echo
from client.admin.health import use_current_broker
from client.wording import some_of
from cluster.bucket import names
from cluster.bucket.bucket import Bucket
from cluster.config.store import parse_store_url
from cluster.host.stores import open_bucket
from cluster.metadata.topic_names import CONSUMER_OFFSETS, REPLAY_LEDGER, SHARE_GROUP_STATE, TRANSACTION_STATE
from cluster.seams import StoreError
from tools.backup.backup import back_up
from tools.backup.bucket_check import Needed, check_topics_are_known, find_losses, needed_by_owner
from tools.backup.bucket_contents import RestoreMode, find_cluster, read_contents
from tools.backup.bucket_report import group_lines, partition_lines, point_text
from tools.backup.bucket_restore import BucketRestore
from tools.backup.folder import Folder
from tools.backup.manifest import Manifest, utc_text
from tools.backup.restore import ClusterRestore, Restore, RestoreOptions
from tools.backup.survey import survey_backup
from tools.backup.topic_choice import ALL_TOPICS, TopicChoice
from tools.copying.calls import BackupAdmin
from tools.copying.contents import user_partitions, user_topics
from tools.copying.errors import BackupError
from tools.copying.foreign_metadata import ForeignMetadata
from tools.copying.patterns import describe_unmatched, unmatched
from tools.copying.progress import Progress
from tools.replay.last_run import describe_lost_runs
from tools.replay_ledger.copy import is_ledger_denied

#: Unless --timeout is given, each step may take this long, which outlasts a failover or a restart.
_STEP_TIMEOUT_MS: Final = 60_000
_BAR_INTERVAL_S: Final = 0.2
#: Without a terminal, progress is printed this often.
_LINE_INTERVAL_S: Final = 5
#: What offline partitions of each internal topic mean for a backup.
_WITHOUT_COORDINATORS: Final = {
    CONSUMER_OFFSETS: "some groups are missing or have the offsets of an earlier run",
    SHARE_GROUP_STATE: "some start offsets of share groups are missing or those of an earlier run",
    TRANSACTION_STATE: "a transaction may be committed in only some of its partitions",
}


async def backup(
    target: Target, path: Path, *, full: bool, skip_offline: bool = False, topics: TopicChoice = ALL_TOPICS
) -> None:
    folder = Folder(path)
    async with _connected(target) as admin, _reporting() as progress:
        await use_current_broker(admin, target.timeout_ms)
        is_denied = topics.matches(REPLAY_LEDGER) and await is_ledger_denied(admin)
        if is_denied and not topics.patterns.matches(REPLAY_LEDGER):
            topics = topics.without_replays()
        foreign = ForeignMetadata(admin, topics.matches)
        manifest, copied_bytes, deleted, left_out = await back_up(
            admin, folder, progress, full=full, skip_offline=skip_offline, foreign=foreign, topics=topics
        )
        lost_runs = await describe_lost_runs(admin)
    echo(f"backed up {_describe(manifest)}")
    echo(f"copied {format_size(copied_bytes)} into {path}; it holds credentials and records, so keep it private")
    if foreign.omitted:
        echo(f"the backup was taken with Kafka's APIs, and lacks: {'; '.join(sorted(foreign.omitted))}")
        echo("a transaction that ended during the run may be committed in only some of its partitions")
    for note in sorted(foreign.notes):
        echo(note)
    _echo_skipped(folder, manifest)
    if left_out:
        echo(f"left out: {some_of(left_out)}")
    for pattern in unmatched(topics.patterns.excluded, {*left_out, REPLAY_LEDGER}):
        echo(f"warning: {describe_unmatched('--exclude-topic', pattern, 'topic')}", err=True)
    if is_denied and (manifest.lacks_replays or foreign.omitted):
        echo(f"the backup lacks what replays may have sent -> grant Read and DescribeConfigs on {REPLAY_LEDGER}")
    if lost_runs:
        echo(lost_runs)
    if deleted is not None and (gone := deleted.topics - left_out):
        echo(f"the cluster has deleted {some_of(gone)}; the last copy is now the backup in {deleted.path}")
    if deleted is not None and (dropped := deleted.topics & left_out):
        echo(f"an earlier run has copied {some_of(dropped)}; that copy is now the backup in {deleted.path}")
    if deleted is not None and deleted.truncated:
        logs = some_of({f"{key.topic}/{key.partition} from offset {at}" for key, at in deleted.truncated.items()})
        echo(f"the cluster has lost records of {logs}; their last copy is now the backup in {deleted.path}")
    if any(folder.deleted.glob("*")):
        echo(f"{folder.deleted} keeps the records of deleted topics and truncated logs until you remove it")
    _fail_if_incomplete(path, manifest, skip_offline=skip_offline)


def _fail_if_incomplete(path: Path, manifest: Manifest, *, skip_offline: bool) -> None:
    if manifest.overtaken:
        raise CommandFailed(f"the backup in {path} is incomplete -> back up again")
    if manifest.skipped and not skip_offline:
        raise CommandFailed(f"the backup in {path} is incomplete -> back up again, or accept that with --skip-offline")


def _echo_skipped(folder: Folder, manifest: Manifest) -> None:
    """Name what a backup lacks because partitions were offline, or records were deleted during the run."""
    for key, name in user_partitions(manifest.metadata):
        if name in manifest.skipped:
            copy = manifest.partitions[key]
            lack = f"the records from offset {copy.end_offset} on" if copy.files else "all records of the partition"
            echo(f"incomplete: {name.topic}/{name.partition} was offline or corrupt, so the backup lacks {lack}")
    for topic, consequence in _WITHOUT_COORDINATORS.items():
        if offline := sum(name.topic == topic for name in manifest.skipped):
            echo(f"incomplete: {topic} had {count(offline, 'offline partition')}, so {consequence}")
    if manifest.overtaken:
        partitions = some_of({f"{key.topic}/{key.partition}" for key in manifest.overtaken})
        echo(f"incomplete: groups skip records of {partitions} that were deleted during the run")
    if not manifest.is_complete and folder.last_complete.exists():
        echo(f"the last complete backup is in {folder.last_complete}")


async def check(path: Path, *, skip_offline: bool = False) -> None:
    folder = Folder(path)
    async with _reporting() as progress:
        with folder.for_reading() as manifest:
            await survey_backup(folder, manifest, progress)
    echo(f"{path} is {'a complete and' if manifest.is_complete else 'an'} intact backup of {_describe(manifest)}")
    _echo_skipped(folder, manifest)
    _fail_if_incomplete(path, manifest, skip_offline=skip_offline)


async def restore(target: Target, path: Path, options: RestoreOptions, *, dry_run: bool) -> None:
    folder = Folder(path)
    async with _connected(target) as admin, _reporting() as progress:
        with folder.for_reading() as manifest:
            work = Restore(admin, folder, manifest, options, progress)
            await _carry_out(work, options, dry_run=dry_run)
    echo(f"{'would restore' if dry_run else 'restored'} {_describe(work.manifest)}")
    _echo_skipped(folder, work.manifest)
    for note in work.notes:
        echo(note)


@contextmanager
def _opened(url: str) -> Iterator[Bucket]:
    with usage_errors(ValueError):
        settings = parse_store_url(url)
    try:
        yield open_bucket(settings, _STEP_TIMEOUT_MS)
    except StoreError as error:
        raise CommandFailed(f"{url} cannot be read: {error}") from None


async def check_store(url: str, cluster_name: str | None, *, lists_needed: bool) -> None:
    with _opened(url) as bucket:
        async with _reporting() as progress:
            contents = await read_contents(bucket, await find_cluster(bucket, cluster_name), progress)
            losses = [*contents.damage, *(await find_losses(bucket, contents, progress)).values()]
            # Without a manifest, needed objects would look unneeded.
            if losses:
                raise BackupError("\n".join([f"{url} lacks records -> put the objects back:", *losses]))
            await check_topics_are_known(bucket, contents)
            clusters = [name[:-1] for name in await bucket.children("") if names.is_cluster_directory(name)]
            own, owners = contents.manifest.fingerprint, await needed_by_owner(bucket, contents)
    if lists_needed:
        for directory in sorted(each for needed in owners.values() for each in needed.directories):
            echo(directory)
        return
    rows = []
    for name in clusters:
        needed = owners.get(name, Needed())
        need = "all: its own" if name == own else "these segments: see --needed" if name in owners else "nothing"
        rows.append((name, f"{needed.segments:,}", format_size(needed.size_bytes), need))
    echo(f"no segment of cluster {own} is missing or truncated, in {count(len(contents.logs), 'partition')}")
    if contents.point is not None and contents.point.taken_ms:
        point = point_text(contents.point, time.time_ns() // 10**6)
        echo(f"the store has {point}, with snapshots of {count(len(contents.copies), 'partition')}")
    else:
        echo("the store has no restore point yet")
    if contents.omitted:
        echo(f"a restore would leave out: {some_of(contents.omitted)}")
    echo(table(("DIRECTORY", "SEGMENTS", "SIZE", "THE CLUSTER NEEDS"), rows))


async def restore_from_store(
    target: Target,
    url: str,
    cluster_name: str | None,
    options: RestoreOptions,
    mode: RestoreMode,
    *,
    dry_run: bool,
    allow_missing: bool,
) -> None:
    with _opened(url) as bucket:
        async with _connected(target) as admin, _reporting() as progress:
            contents = await read_contents(bucket, await find_cluster(bucket, cluster_name), progress, mode)
            options = replace(options, allows_missing=allow_missing, is_thorough=dry_run)
            work = BucketRestore(admin, bucket, contents, options, progress)
            await _carry_out(work, options, dry_run=dry_run)
    manifest, losses = work.manifest, work.losses
    entries = [
        each for key, log in contents.logs.items() if key in manifest.partitions for each in log.manifest.entries
    ]
    pieces = [each for key, copy in contents.copies.items() if key in manifest.partitions for each in copy.pieces]
    size_bytes = sum(each.size for each in entries) + sum(each.size for each in pieces)
    echo(
        f"{'would restore' if dry_run else 'restored'} cluster {manifest.fingerprint}: {_counts(manifest, size_bytes)}"
    )
    for line in partition_lines(contents, manifest, losses, is_thorough=dry_run):
        echo(line)
    for line in group_lines(contents, manifest, time.time_ns() // 10**6):
        echo(line)
    for line in contents.damage:
        echo(f"incomplete: {line}")
    if any(name in losses and key in contents.logs for key, name in user_partitions(manifest.metadata)):
        echo("consumers wait at missing segments, until you give them up with `blumfeld topic delete-records`")
    if contents.omitted:
        omitted = some_of(contents.omitted)
        echo(f"left out, because they were not tiered and have no snapshot: {omitted} -> blumfeld restore FOLDER --add")
    for note in work.notes:
        echo(note)
    for owner in sorted({name for each in entries for name in each.owners}):
        echo(f"tiered records stay in the directory {owner} of the object store: do not delete it")
    if entries:
        echo("if the old cluster still runs, the records that it deletes from now on become unreadable here too")


async def _carry_out(work: ClusterRestore, options: RestoreOptions, *, dry_run: bool) -> None:
    await work.prepare()
    try:
        if not dry_run:
            await work.write()
    except BaseException:
        cure = "discard this cluster, and restore into a new one"
        if options.adds_topics:
            cure = f"delete the topics {', '.join(work.manifest.metadata.topic_ids)}, and add them again"
        echo(f"the restore is incomplete: {cure}", err=True)
        raise


def _describe(manifest: Manifest) -> str:
    counts = _counts(manifest, manifest.size_bytes)
    return f"cluster {manifest.metadata.cluster_id} as of {utc_text(manifest.taken_ms)}: {counts}"


def _counts(manifest: Manifest, size_bytes: int) -> str:
    metadata = manifest.metadata
    parts = (
        count(len(user_topics(metadata)), "topic"),
        count(len(manifest.partitions), "partition"),
        format_size(size_bytes),
        count(len(manifest.groups), "group"),
        count(len({user for user, _ in metadata.scram_credentials}), "user"),
        count(len(metadata.acls), "ACL"),
        count(len(metadata.client_quotas), "quota"),
    )
    return ", ".join(parts)


@asynccontextmanager
async def _connected(target: Target) -> AsyncIterator[BackupAdmin]:
    patient = replace(target, timeout_ms=target.timeout_or(_STEP_TIMEOUT_MS))
    async with BackupAdmin(patient.config()) as admin:
        await admin.open(target.timeout_ms)
        yield admin


@asynccontextmanager
async def _reporting() -> AsyncIterator[Progress]:
    """Show the yielded progress on standard error, and turn a BackupError into the command's failure."""
    progress = Progress()
    display = asyncio.create_task(_show_bar(progress) if sys.stderr.isatty() else _print_lines(progress))
    try:
        yield progress
    except BackupError as error:
        raise CommandFailed(str(error)) from None
    finally:
        display.cancel()
        await asyncio.gather(display, return_exceptions=True)


async def _show_bar(progress: Progress) -> None:
    columns = (bars.TextColumn("{task.description}"), bars.BarColumn(), bars.TimeElapsedColumn())
    with bars.Progress(*columns, console=Console(stderr=True), transient=True) as bar:
        task = bar.add_task("")
        while True:
            bar.update(task, description=_progress_text(progress), completed=progress.done, total=progress.total + 1)
            await asyncio.sleep(_BAR_INTERVAL_S)


async def _print_lines(progress: Progress) -> None:
    while True:
        await asyncio.sleep(_LINE_INTERVAL_S)
        echo(_progress_text(progress), err=True)


def _progress_text(progress: Progress) -> str:
    if not progress.total:
        return progress.step
    return f"{progress.step}: {min(100, 100 * progress.done // progress.total)}%, {format_size(progress.size_bytes)}"
