"""Runs a mirror, its dry run or its switch, and shows the progress and the result."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Final

from cli.failures import EXIT_UNDECIDED, CommandFailed, describe_os_error, exit_code_of, format_error
from cli.options import Target
from cli.output import count, format_size, table
from cli.terminal import echo
from client.wording import some_of
from cluster.diagnostics.printable import one_line
from cluster.errors import KafkaError
from cluster.ids import TopicPartition
from cluster.metadata.image import TopicImage
from tools.copying.calls import BackupAdmin
from tools.copying.errors import BackupError, NoBackupApis
from tools.mirror import switch as switching
from tools.mirror.errors import MirrorError, SourceError, UncheckedError, at_source
from tools.mirror.follower import Mirror, read_bounds
from tools.mirror.options import MirrorOptions
from tools.replay.last_run import describe_lost_runs

_LINE_INTERVAL_S: Final = 5
_ALL_SWITCHED: Final = "the selected topics have been switched, so nothing is left to copy"


async def follow(source: Target, target: Target, options: MirrorOptions, metrics: tuple[str, int] | None) -> None:
    async with _prepared(source, target, options) as mirror:
        if metrics is not None:
            from cli.mirror.metrics import serve_metrics

            try:
                serve_metrics(mirror, *metrics)
            except OSError as error:
                raise CommandFailed(f"--metrics {metrics[0]}:{metrics[1]}: {describe_os_error(error)}") from None
        if not mirror.is_switched:
            echo(f"following cluster {mirror.image.cluster_id}; the mirrored topics are read-only until --switch")
            _echo_omitted(mirror)
            _echo_switched_earlier(mirror)
            for each in mirror.hidden:
                mirror.note(f"the switch will be refused: {each}")
        await mirror.warn_of_unmatched()
        await mirror.follow()
    echo(_ALL_SWITCHED)


async def dry_run(source: Target, target: Target, options: MirrorOptions) -> None:
    async with _prepared(source, target, options) as mirror:
        await mirror.warn_of_unmatched()
        plan = mirror.plan
        states = [(topic, "new") for topic in plan.missing] + [(topic, "mirrored") for topic, _ in plan.mirrored]
        keys = {key for topic, _ in states for key in _partitions(topic)}
        bounds = await read_bounds(mirror.source, keys)
        with at_source():
            sizes = await _sizes(mirror.source)
        groups = await mirror.groups.read(keys)
    rows = []
    for topic, state in sorted(states, key=lambda each: each[0].name):
        own = _partitions(topic)
        spans = [each.end_offset - each.start_offset for key in own if not isinstance(each := bounds[key], KafkaError)]
        size_bytes = sum(sizes[key] for key in own) if sizes.keys() >= set(own) else None
        offsets = f"{sum(spans):,}" if len(spans) == len(own) else "?"
        rows.append((topic.name, str(len(own)), offsets, format_size(size_bytes), state))
    echo(table(("TOPIC", "PARTITIONS", "OFFSETS", "SIZE", "STATE"), rows))
    acls = 0 if options.skip_acls else len(mirror.image.acls)
    quotas = 0 if options.skip_quotas else len(mirror.image.client_quotas)
    parts = (count(len(rows), "topic"), count(len(groups), "group"), count(acls, "ACL"), count(quotas, "quota"))
    echo(f"would copy {', '.join(parts)}")
    _echo_omitted(mirror)
    _echo_switched_earlier(mirror)
    if problems := [*mirror.problems, *mirror.check_failures, *mirror.hidden]:
        raise CommandFailed("\n".join(problems))


async def switch(source: Target, target: Target, options: MirrorOptions) -> None:
    async with _prepared(source, target, options) as mirror:
        _echo_switched_earlier(mirror)
        await mirror.check_groups_of_switched_topics()
        if mirror.is_switched:
            mirror.refuse_problems()
            await mirror.warn_of_unmatched()
            echo(_ALL_SWITCHED)
            return
        result = await switching.switch(mirror)
    echo(
        f"equal on both sides: the end offsets of {count(result.partitions, 'partition')}, and the last batch of "
        f"{result.compared_batches:,} of them; earlier batches were verified by their checksums when they were copied"
    )
    echo(f"copied the offsets of {count(result.groups, 'group')}")
    _echo_omitted(mirror)
    _echo_switched(result.topics)


async def force(target: Target, options: MirrorOptions) -> None:
    async with _destination(target) as destination:
        _echo_switched(await switching.force_switch(destination, options, echo))
        await switching.check_all_were_copied(destination, options)


def _echo_omitted(mirror: Mirror) -> None:
    echo(f"not copied: {'; '.join(sorted(mirror.omitted))}")


def _echo_switched_earlier(mirror: Mirror) -> None:
    if mirror.plan.switched:
        echo(f"already switched: {some_of(set(mirror.plan.switched))}")


def _echo_switched(topics: list[TopicImage]) -> None:
    done = f"switched {count(len(topics), 'topic')} -> restart the clients with this cluster's address"
    echo(done if topics else _ALL_SWITCHED)


def _partitions(topic: TopicImage) -> list[TopicPartition]:
    return [TopicPartition(topic.name, number) for number in range(len(topic.partitions))]


async def _sizes(admin: BackupAdmin) -> dict[TopicPartition, int]:
    """Return the size of each partition's largest replica, or of both its tiers, as far as this user may know it."""
    sizes: dict[TopicPartition, int] = {}
    brokers = (await admin.describe_cluster()).brokers
    for log_dirs in (await admin.describe_log_dirs([broker.node_id for broker in brokers])).values():
        if isinstance(log_dirs, KafkaError):
            continue
        for log_dir in log_dirs:
            for key, replica in log_dir.replicas.items():
                sizes[key] = max(sizes.get(key, 0), replica.size_bytes)
            for key, tiered in log_dir.tiered.items():
                sizes[key] = max(sizes.get(key, 0), tiered.remote_bytes + tiered.pending_bytes)
    return sizes


@asynccontextmanager
async def _destination(target: Target) -> AsyncIterator[BackupAdmin]:
    """Connect, and turn a refusal or a failure of either cluster into the command's failure."""
    async with BackupAdmin(target.config()) as admin:
        try:
            await admin.open(target.timeout_ms)
            yield admin
        except SourceError as error:
            # The usual advice names -b and --dir, which are not the source.
            raise CommandFailed(one_line(str(error)), exit_code_of(error.cause)) from None
        except KafkaError as error:
            raise CommandFailed(f"the destination: {format_error(error)}", exit_code_of(error)) from None
        except NoBackupApis:
            advice = "name the source with --from, and Blumfeld with -b"
            raise CommandFailed(f"the destination is not Blumfeld -> {advice}") from None
        except UncheckedError as error:
            raise CommandFailed(str(error), EXIT_UNDECIDED) from None
        except (MirrorError, BackupError) as error:
            raise CommandFailed(str(error)) from None


@asynccontextmanager
async def _prepared(source: Target, target: Target, options: MirrorOptions) -> AsyncIterator[Mirror]:
    async with _destination(target) as destination, BackupAdmin(source.config()) as origin:
        with at_source():
            await origin.open(source.timeout_ms)
        mirror = Mirror(origin, destination, options, lambda text: echo(one_line(text), err=True))
        await mirror.prepare()
        if lost_runs := await describe_lost_runs(origin):
            mirror.note(lost_runs)
        display = asyncio.create_task(_print_progress(mirror))
        try:
            yield mirror
        finally:
            display.cancel()
            await asyncio.gather(display, return_exceptions=True)


async def _print_progress(mirror: Mirror) -> None:
    shown = ""
    while True:
        await asyncio.sleep(_LINE_INTERVAL_S)
        partitions = mirror.partitions.values()
        waiting = sum(not each.is_located for each in partitions)
        line = f"{count(len(partitions), 'partition')}, {format_size(mirror.copied_bytes)} copied, "
        line += f"lag {count(mirror.lag, 'offset')}"
        if waiting:
            line += f"; unknown for {count(waiting, 'partition')}"
        if remaining := mirror.id_search.remaining:
            line += f"; {count(remaining, 'offset')} to search for schema ids"
        if partitions and line != shown:
            echo(shown := line, err=True)
