"""Implements the commands that move replicas: `cluster balance`, `drain` and `remove`, and `topic alter --replicas`.

A plan starts from where the partitions are, or are being moved to, so running an interrupted command again continues
it. The only state is the list of drained brokers, which automatic balancing and later plans leave empty.
"""

import asyncio
import sys
from collections import Counter
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

from rich.console import Console
from rich.progress import BarColumn, DownloadColumn, Progress, TextColumn, TimeRemainingColumn

from client.admin.admin import Admin, AlterOperation, ConfigChange, ConfigResource, ConfigSource, ResourceType
from client.admin.cluster import ElectionType
from client.cli.failures import EXIT_NOT_FOUND, CommandFailed, fail_on_errors
from client.cli.options import Target
from client.cli.output import count, format_size, join_ids, table
from client.cli.terminal import echo
from client.errors import failure
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from cluster.metadata.balancing import DRAINED_BROKERS, format_broker_list, parse_broker_list
from cluster.replica_plans import Move, Placement, PlanError, plan_balance, plan_drain, plan_replication

#: The number of partitions that move at a time.
_WAVE_SIZE: Final = 50
_POLL_S: Final = 0.5
#: Without a terminal, progress is printed once in this many polls.
_POLLS_PER_LINE: Final = 10
#: How often the metadata is read before a move that it does not show counts as cancelled.
_METADATA_ATTEMPTS: Final = 10
_MOVES_SHOWN: Final = 20
_REPLAN: Final = "run the command again for a new plan"
_THROTTLED_REPLICAS: Final = ("leader.replication.throttled.replicas", "follower.replication.throttled.replicas")
_THROTTLED_RATES: Final = ("leader.replication.throttled.rate", "follower.replication.throttled.rate")


@dataclass(frozen=True, slots=True, kw_only=True)
class _ClusterState:
    #: The racks of the brokers in service.
    racks: Mapping[int, str | None]
    #: The brokers that are registered or hold replicas, but are not in service.
    down: frozenset[int]
    drained: frozenset[int]
    #: A partition that is being moved is listed with its target.
    placements: Sequence[Placement]
    leaderless: frozenset[TopicPartition]
    in_progress: Sequence[Move]


#: Returns the drained brokers after a command, given those before it.
_DrainedAfter = Callable[[frozenset[int], _ClusterState], frozenset[int]]


async def balance(target: Target, *, throttle: int, dry_run: bool) -> None:
    def plan(state: _ClusterState) -> list[Move]:
        if down := sorted({broker for each in state.placements for broker in each.replicas} & state.down):
            raise PlanError(
                f"broker {down[0]} is down -> start it, or move its replicas: blumfeld cluster drain {down[0]}"
            )
        return plan_balance(state.placements, state.racks)

    await _plan_and_move(target, plan, throttle, dry_run=dry_run, drained=lambda listed, state: listed & state.down)


async def drain(target: Target, broker: int, *, throttle: int, dry_run: bool) -> None:
    def plan(state: _ClusterState) -> list[Move]:
        if broker not in state.racks and broker not in state.down:
            raise _no_such_broker(broker)
        return plan_drain(state.placements, state.racks, broker, state.drained)

    await _plan_and_move(target, plan, throttle, dry_run=dry_run, drained=lambda listed, _: listed | {broker})


async def remove(
    target: Target,
    broker: int,
    *,
    throttle: int,
    reduce_replicas: bool = False,
    retire: Callable[[], Awaitable[None]] | None = None,
) -> None:
    """Drain a broker, and unregister it once it has stopped. `retire` stops it; without that, the user must."""

    def plan(state: _ClusterState) -> list[Move]:
        others = (state.racks.keys() | state.down) - {broker}
        surplus = [each for each in state.placements if others and others | {broker} <= set(each.replicas)]
        if not reduce_replicas and surplus:
            topic = surplus[0].partition.topic
            raise PlanError(
                f"{topic} has a replica on every broker -> add a broker, or accept fewer replicas: --reduce-replicas"
            )
        skipped = {each.partition for each in surplus}
        replaced = [each for each in state.placements if each.partition not in skipped]
        moves = plan_drain(replaced, state.racks, broker, state.drained)
        # Internal topics regain their replicas on any broker in service, so these are dropped after it has stopped.
        if broker not in state.racks:
            moves += [Move(each, tuple(other for other in each.replicas if other != broker)) for each in surplus]
        return moves

    async def empty() -> None:
        await _plan_and_move(target, plan, throttle, dry_run=False, drained=lambda listed, _: listed | {broker})

    async with Admin(target.config()) as admin:
        await admin.open(target.timeout_ms)
        state = await _read_state(admin)
        is_known = broker in state.racks or broker in state.down
        if not is_known and retire is None:
            raise _no_such_broker(broker)
        if is_known:
            await empty()
        if retire is not None:
            await retire()
        elif await _is_in_service(admin, broker):
            echo(f"stop broker {broker} now, as it would register again (waiting; Ctrl-C ends this)", err=True)
        if broker in state.racks:
            while await _is_in_service(admin, broker):  # noqa: ASYNC110
                await asyncio.sleep(_POLL_S)
            # It may have received replicas of new topics in the meantime.
            await empty()
        if is_known:
            try:
                await admin.unregister_broker(broker)
            except KafkaError as error:
                if error.code is not ErrorCode.BROKER_ID_NOT_REGISTERED:
                    raise
                # Only an unregistration takes the id off the list, and a new broker may use it again.
                await _update_drained(admin, await _read_state(admin), lambda listed, _: listed - {broker})
    echo(f"unregistered broker {broker}")


def _no_such_broker(broker: int) -> CommandFailed:
    return CommandFailed(f"there is no broker {broker} -> list them: blumfeld cluster status", EXIT_NOT_FOUND)


async def set_replica_count(target: Target, topic: str, replica_count: int, *, throttle: int) -> None:
    def plan(state: _ClusterState) -> list[Move]:
        if not any(each.partition.topic == topic for each in state.placements):
            raise failure(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, topic)
        return plan_replication(state.placements, state.racks, topic, replica_count, state.drained)

    await _plan_and_move(target, plan, throttle, dry_run=False)
    echo(f"{topic} has {count(replica_count, 'replica')}; for its new guarantee see: blumfeld topic describe {topic}")


async def _is_in_service(admin: Admin, broker: int) -> bool:
    return any(each.node_id == broker for each in (await admin.describe_cluster()).brokers)


async def _plan_and_move(
    target: Target,
    plan: Callable[[_ClusterState], list[Move]],
    throttle: int,
    *,
    dry_run: bool,
    drained: _DrainedAfter | None = None,
) -> None:
    async with Admin(target.config()) as admin:
        await admin.open(target.timeout_ms)
        state = await _read_state(admin)
        try:
            moves = plan(state)
        except PlanError as error:
            raise CommandFailed(str(error)) from None
        if stuck := [move.placement.partition for move in moves if move.placement.partition in state.leaderless]:
            name = f"{stuck[0].topic}/{stuck[0].partition}"
            raise CommandFailed(
                f"{name} has no leader to copy from -> start one of its replicas: blumfeld explain {name}"
            )
        echo(_format_plan(state, moves))
        if dry_run:
            echo("nothing was changed (--dry-run)", err=True)
            return
        if drained is not None:
            await _update_drained(admin, state, drained)
        try:
            await _Mover(admin, throttle).run(state.in_progress, moves)
        except (asyncio.CancelledError, KafkaError):
            echo("the moves that have begun continue, throttled; run the command again to finish", err=True)
            raise


async def _update_drained(admin: Admin, state: _ClusterState, after: _DrainedAfter) -> None:
    """Change the list of drained brokers, if the cluster has one. Raises KafkaError."""
    listed = await _read_drained(admin, min(state.racks))
    if listed is not None and (wanted := after(listed, state)) != listed:
        change = _change(DRAINED_BROKERS, format_broker_list(wanted))
        await admin.alter_configs(ConfigResource(ResourceType.BROKER, ""), [change])


async def _read_drained(admin: Admin, asked_broker: int) -> frozenset[int] | None:
    """Return the drained brokers, or None for Apache Kafka and earlier releases. Raises KafkaError."""
    resource = ConfigResource(ResourceType.BROKER, str(asked_broker))
    entries = (await admin.describe_configs([resource], names=[DRAINED_BROKERS]))[resource]
    if isinstance(entries, KafkaError):
        raise entries
    for entry in entries:
        if not entry.is_sensitive:
            return parse_broker_list(entry.value if entry.source is ConfigSource.DYNAMIC_DEFAULT_BROKER else None)
    return None


async def _read_state(admin: Admin) -> _ClusterState:
    cluster = await admin.describe_cluster()
    reassignments = await admin.list_partition_reassignments()
    topics = await admin.list_topics(internal=True)
    sizes: dict[TopicPartition, int] = {}
    for held in (await _replica_sizes(admin, [each.node_id for each in cluster.brokers])).values():
        sizes |= {partition: max(size, sizes.get(partition, 0)) for partition, size in held.items()}
    placements, in_progress, leaderless = [], [], set()
    for topic in topics:
        for each in topic.partitions.values():
            key, replicas = TopicPartition(topic.name, each.partition), each.replicas
            if (moving := reassignments.get(key)) is not None:
                replicas = tuple(broker for broker in moving.replicas if broker not in moving.removing)
                before = tuple(broker for broker in moving.replicas if broker not in moving.adding)
                source = Placement(partition=key, replicas=before, isr=each.isr, size_bytes=sizes.get(key, 0))
                in_progress.append(Move(source, replicas))
            placements.append(Placement(partition=key, replicas=replicas, isr=each.isr, size_bytes=sizes.get(key, 0)))
            if each.leader_id < 0:
                leaderless.add(key)
    racks = {broker.node_id: broker.rack for broker in cluster.brokers}
    known = {broker.node_id for broker in cluster.fenced} | {broker for each in placements for broker in each.replicas}
    drained = None
    # A plan needs no right to read the brokers' configs.
    with suppress(KafkaError):
        drained = await _read_drained(admin, min(racks)) if racks else None
    return _ClusterState(
        racks=racks,
        down=frozenset(known - racks.keys()),
        drained=drained or frozenset(),
        placements=placements,
        leaderless=frozenset(leaderless),
        in_progress=in_progress,
    )


async def _replica_sizes(admin: Admin, brokers: Sequence[int]) -> dict[int, dict[TopicPartition, int]]:
    """Return the size of each replica, for the brokers that report them."""
    return {
        broker: {partition: replica.size_bytes for each in dirs for partition, replica in each.replicas.items()}
        for broker, dirs in (await admin.describe_log_dirs(brokers)).items()
        if not isinstance(dirs, KafkaError)
    }


def _format_plan(state: _ClusterState, moves: Sequence[Move]) -> str:
    waiting = f"{count(len(state.in_progress), 'partition')} in progress; " if state.in_progress else ""
    if not moves:
        return f"{waiting}nothing {'else ' if waiting else ''}needs to move"
    targets = {move.placement.partition: move.replicas for move in moves}

    def loads(planned: bool) -> tuple[Counter[int], Counter[int], Counter[int]]:
        replicas, leaders, sizes = Counter[int](), Counter[int](), Counter[int]()
        for each in state.placements:
            brokers = targets.get(each.partition, each.replicas) if planned else each.replicas
            replicas.update(brokers)
            leaders[brokers[0]] += 1
            sizes.update(dict.fromkeys(brokers, each.size_bytes))
        return replicas, leaders, sizes

    (replicas, leaders, sizes), (new_replicas, new_leaders, new_sizes) = loads(False), loads(True)
    broker_rows = [
        (
            str(broker),
            f"{replicas[broker]} -> {new_replicas[broker]}",
            f"{leaders[broker]} -> {new_leaders[broker]}",
            f"{format_size(sizes[broker])} -> {format_size(new_sizes[broker])}",
        )
        for broker in sorted({*state.racks, *replicas})
    ]
    largest = sorted(moves, key=lambda move: -move.copied_bytes)[:_MOVES_SHOWN]
    move_rows = [
        (
            f"{move.placement.partition.topic}/{move.placement.partition.partition}",
            f"{join_ids(move.placement.replicas)} -> {join_ids(move.replicas)}",
            format_size(move.copied_bytes),
        )
        for move in largest
    ]
    copies = count(sum(len(move.added) for move in moves), "replica")
    return "\n".join(
        (
            f"{waiting}plan: change {count(len(moves), 'partition')}, copy {copies}, "
            + format_size(sum(move.copied_bytes for move in moves)),
            table(("BROKER", "REPLICAS", "PREFERRED LEADERS", "SIZE"), broker_rows),
            table(("PARTITION", "REPLICAS", "COPIED"), move_rows),
            *([f"and {len(moves) - len(largest):,} smaller ones"] if len(moves) > len(largest) else []),
        )
    )


class _Mover:
    """Carries out moves in waves, with a progress bar. `throttle` is in bytes per second and broker; 0 is no limit."""

    def __init__(self, admin: Admin, throttle: int) -> None:
        self._admin = admin
        self._throttle = throttle
        columns = (TextColumn("{task.description}"), BarColumn(), DownloadColumn(True), TimeRemainingColumn())
        self._progress = Progress(
            *columns, console=Console(stderr=True), transient=True, disable=not sys.stderr.isatty()
        )
        self._task = self._progress.add_task("")
        self._total = self._done = self._done_bytes = 0

    async def run(self, in_progress: Sequence[Move], moves: Sequence[Move]) -> None:
        """Finish the moves in progress, unless they are replaced, and then carry out `moves`. Raises KafkaError."""
        replaced = {move.placement.partition for move in moves}
        resumed = [move for move in in_progress if move.placement.partition not in replaced]
        waves = [moves[start : start + _WAVE_SIZE] for start in range(0, len(moves), _WAVE_SIZE)]
        everything = [*resumed, *moves]
        self._total = len(everything)
        self._progress.update(self._task, total=sum(move.copied_bytes for move in everything))
        if everything:
            await self._set_rates(self._throttle)
        with self._progress:
            await self._wait(resumed, ", finishing earlier moves first (blumfeld topic reassign)")
            for wave in waves:
                await self._check_plan(wave)
                await self._throttle_replicas(wave)
                targets = {move.placement.partition: move.replicas for move in wave}
                results = await self._admin.alter_partition_reassignments(targets)
                fail_on_errors([error for error in results.values() if error is not None])
                await self._wait(wave)
        await self._remove_throttles()
        if everything:
            # A preferred leader that is not in sync at this moment takes over later, by the controller's own balancing.
            await self._admin.elect_leaders(ElectionType.PREFERRED, [move.placement.partition for move in everything])
            echo(f"changed {count(len(everything), 'partition')}")

    async def _check_plan(self, moves: Sequence[Move]) -> None:
        """Raise CommandFailed if a replica that a move keeps has left, maybe because its broker is gone for good."""
        topics = await self._admin.describe_topics({move.placement.partition.topic for move in moves})
        for move in moves:
            name, number = move.placement.partition
            kept = set(move.replicas).difference(move.added)
            if not isinstance(topic := topics[name], KafkaError) and kept.difference(topic.partitions[number].replicas):
                raise CommandFailed(f"{name}/{number} has moved since the plan was made -> {_REPLAN}")

    async def _wait(self, moves: Sequence[Move], remark: str = "") -> None:
        """Wait until the moves are complete and visible in the metadata. `remark` is shown with the progress."""
        polls = 0
        while pending := await self._unfinished(moves):
            sizes = await _replica_sizes(self._admin, sorted({each for move in pending for each in move.added}))
            missing_bytes = sum(
                max(0, move.placement.size_bytes - sizes.get(broker, {}).get(move.placement.partition, 0))
                for move in pending
                for broker in move.added
            )
            copied = self._done_bytes + sum(move.copied_bytes for move in moves) - missing_bytes
            text = f"{self._done + len(moves) - len(pending):,} of {count(self._total, 'partition')}{remark}"
            if unresponsive := sorted({each for move in pending for each in move.added} - sizes.keys()):
                text += f", waiting for broker {join_ids(unresponsive)}"
            self._progress.update(self._task, description=text, completed=copied)
            polls += 1
            if self._progress.disable and polls % _POLLS_PER_LINE == 0:
                echo(f"{text}, {format_size(copied)} copied", err=True)
            await asyncio.sleep(_POLL_S)
        self._done += len(moves)
        self._done_bytes += sum(move.copied_bytes for move in moves)

    async def _unfinished(self, moves: Sequence[Move]) -> list[Move]:
        """Return the moves that are in progress. A move that was cancelled by someone else raises CommandFailed."""
        if not moves:
            return []
        for attempt in range(_METADATA_ATTEMPTS):
            running = await self._admin.list_partition_reassignments([move.placement.partition for move in moves])
            topics = await self._admin.describe_topics({move.placement.partition.topic for move in moves})
            # The broker that answered may not have seen the start or the end of a move yet.
            unconfirmed = [
                key
                for move in moves
                if (key := move.placement.partition) not in running
                and not isinstance(topic := topics[key.topic], KafkaError)
                and set(topic.partitions[key.partition].replicas) != set(move.replicas)
            ]
            if not unconfirmed:
                return [move for move in moves if move.placement.partition in running]
            await asyncio.sleep(_POLL_S * attempt / 5)
        name = f"{unconfirmed[0].topic}/{unconfirmed[0].partition}"
        raise CommandFailed(f"the move of {name} was cancelled or replaced -> {_REPLAN}")

    async def _set_rates(self, rate: int) -> None:
        """Set the brokers' replication throttles, or remove them if `rate` is 0."""
        changes = [_change(name, str(rate) if rate else None) for name in _THROTTLED_RATES]
        for broker in (await self._admin.describe_cluster()).brokers:
            await self._admin.alter_configs(ConfigResource(ResourceType.BROKER, str(broker.node_id)), changes)

    async def _throttle_replicas(self, moves: Sequence[Move]) -> None:
        """Apply the throttles to the sources and the targets of the moves, and to no other replica of their topics."""
        by_topic: dict[str, tuple[list[str], list[str]]] = {}
        for move in moves:
            if move.added and self._throttle:
                topic, number = move.placement.partition
                sources, targets = by_topic.setdefault(topic, ([], []))
                sources += [f"{number}:{broker}" for broker in move.placement.replicas]
                targets += [f"{number}:{broker}" for broker in move.added]
        for topic, lists in by_topic.items():
            changes = [_change(name, ",".join(each)) for name, each in zip(_THROTTLED_REPLICAS, lists, strict=True)]
            await self._admin.alter_configs(ConfigResource(ResourceType.TOPIC, topic), changes)

    async def _remove_throttles(self) -> None:
        """Remove all replication throttles, also those that an interrupted run left, unless other moves need them."""
        moving = await self._admin.list_partition_reassignments()
        resources = [
            ConfigResource(ResourceType.TOPIC, each.name) for each in await self._admin.list_topics(internal=True)
        ]
        configs = await self._admin.describe_configs(resources, names=_THROTTLED_REPLICAS)
        lists = {
            resource: ",".join(each.value or "" for each in entries)
            for resource, entries in configs.items()
            if not isinstance(entries, KafkaError) and any(each.source is ConfigSource.TOPIC for each in entries)
        }
        throttled = [resource for resource, listed in lists.items() if not _lists_any(resource.name, listed, moving)]
        for resource in throttled:
            await self._admin.alter_configs(resource, [_change(name, None) for name in _THROTTLED_REPLICAS])
        if throttled and not self._total:
            echo(f"removed the replication throttles of {count(len(throttled), 'topic')}", err=True)
        if needed := len(lists) - len(throttled):
            topics = count(needed, "topic")
            echo(f"other moves use the replication throttles of {topics} -> run the command again after them", err=True)
        elif throttled or self._total:
            await self._set_rates(0)


def _lists_any(topic: str, throttled_replicas: str, partitions: Collection[TopicPartition]) -> bool:
    """Return whether a topic's throttled replicas, such as `0:1,2:3` or `*`, include one of `partitions`."""
    numbers = {each.partition(":")[0].strip() for each in throttled_replicas.split(",")}
    return any(each.topic == topic and numbers & {"*", str(each.partition)} for each in partitions)


def _change(name: str, value: str | None) -> ConfigChange:
    return ConfigChange(name, value, AlterOperation.DELETE if value is None else AlterOperation.SET)
