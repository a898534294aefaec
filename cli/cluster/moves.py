"""Implements the commands that move replicas: `cluster balance`, `drain` and `remove`, and `topic alter --replicas`.

A plan starts from where the partitions are, or are being moved to, so running an interrupted command again continues
it. The only state is the list of drained brokers, which automatic balancing and later plans leave empty.
"""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

from cli.cluster.mover import (
    POLL_S,
    Mover,
    PlanOutdated,
    drained_brokers,
    read_drained,
    replica_sizes,
)
from cli.connection import open_admin
from cli.failures import EXIT_NOT_FOUND, CommandFailed
from cli.options import Target
from cli.output import count, format_size, join_ids, table
from cli.terminal import echo
from client.admin.admin import Admin, AlterOperation, ConfigChange, ConfigResource, ResourceType
from client.errors import failure
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition, Uuid
from cluster.metadata.balancing import DRAINED_BROKERS, format_broker_list
from cluster.metadata.replica_plans import Move, Placement, PlanError, plan_balance, plan_drain, plan_replication
from tools.admin_calls import config_changes
from tools.reports.machines import machines_of

_MOVES_SHOWN: Final = 20
#: A drain gives up if its broker still has replicas after this many plans.
_PLANS_MAX: Final = 10


@dataclass(frozen=True, slots=True, kw_only=True)
class _ClusterState:
    #: The racks of the brokers in service.
    racks: Mapping[int, str | None]
    machines: Mapping[int, str]
    #: The brokers that are registered or hold replicas, but are not in service.
    down: frozenset[int]
    drained: frozenset[int]
    topic_ids: Mapping[str, Uuid]
    #: A partition that is being moved is listed with its target.
    placements: Sequence[Placement]
    leaderless: frozenset[TopicPartition]
    in_progress: Sequence[Move]


#: Returns the moves of a command. Raises PlanError.
_Planner = Callable[[_ClusterState], list[Move]]


async def balance(target: Target, *, throttle: int, dry_run: bool) -> None:
    def plan(state: _ClusterState) -> list[Move]:
        if down := sorted({broker for each in state.placements for broker in each.replicas} & state.down):
            raise PlanError(
                f"broker {down[0]} is down -> start it, or move its replicas: blumfeld cluster drain {down[0]}"
            )
        return plan_balance(state.placements, state.racks, state.machines)

    await _plan_and_move(target, plan, throttle, dry_run=dry_run, undrain=True)


async def drain(target: Target, broker: int, *, throttle: int, dry_run: bool) -> None:
    def plan(state: _ClusterState) -> list[Move]:
        if broker not in state.racks and broker not in state.down:
            raise _no_such_broker(broker)
        return plan_drain(state.placements, state.racks, broker, state.drained, state.machines)

    if dry_run:
        await _plan_and_move(target, plan, throttle, dry_run=True)
    else:
        await _empty_broker(target, broker, plan, throttle)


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
        moves = plan_drain(replaced, state.racks, broker, state.drained, state.machines)
        # Internal topics regain their replicas on any broker in service, so these are dropped after it has stopped.
        if broker not in state.racks:
            moves += [Move(each, tuple(other for other in each.replicas if other != broker)) for each in surplus]
        return moves

    async def empty() -> None:
        await _empty_broker(target, broker, plan, throttle)

    async with open_admin(target) as admin:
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
                await asyncio.sleep(POLL_S)
            # It may have received replicas of new topics in the meantime.
            await empty()
        if is_known:
            try:
                await admin.unregister_broker(broker)
            except KafkaError as error:
                if error.code is not ErrorCode.BROKER_ID_NOT_REGISTERED:
                    raise
                # Only an unregistration takes the id off the list, and a new broker may use it again.
                await _undrain(admin, await _read_state(admin), {broker})
    echo(f"unregistered broker {broker}")


def _no_such_broker(broker: int) -> CommandFailed:
    return CommandFailed(f"there is no broker {broker} -> list them: blumfeld cluster status", EXIT_NOT_FOUND)


async def set_replica_count(target: Target, topic: str, replica_count: int, *, throttle: int) -> None:
    def plan(state: _ClusterState) -> list[Move]:
        if not any(each.partition.topic == topic for each in state.placements):
            raise failure(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, topic)
        return plan_replication(state.placements, state.racks, topic, replica_count, state.drained, state.machines)

    await _plan_and_move(target, plan, throttle, dry_run=False)
    echo(f"{topic} has {count(replica_count, 'replica')}; for its new guarantee see: blumfeld topic describe {topic}")


async def _is_in_service(admin: Admin, broker: int) -> bool:
    return any(each.node_id == broker for each in (await admin.describe_cluster()).brokers)


async def _plan_and_move(
    target: Target, plan: _Planner, throttle: int, *, dry_run: bool, undrain: bool = False
) -> None:
    """With `undrain`, the brokers in service are taken off the list of drained brokers."""
    async with open_admin(target) as admin:
        state = await _read_state(admin)
        moves = _checked_plan(plan, state)
        echo(_format_plan(state, moves))
        if dry_run:
            echo("nothing was changed (--dry-run)", err=True)
            return
        if undrain:
            await _undrain(admin, state, state.drained - state.down)
        await _move(admin, state, moves, throttle)


async def _empty_broker(target: Target, broker: int, plan: _Planner, throttle: int) -> None:
    """Plan and move until a new plan has no moves. Other drains and new topics may add replicas meanwhile."""
    async with open_admin(target) as admin:
        state = await _read_state(admin)
        # A plan that is impossible must not leave the broker on the list.
        _checked_plan(plan, state)
        if await read_drained(admin, min(state.racks)) is not None:
            change = ConfigChange(DRAINED_BROKERS, str(broker), AlterOperation.APPEND)
            await admin.alter_configs(ConfigResource(ResourceType.BROKER, ""), [change])
        for number in range(_PLANS_MAX):
            state = await _read_state(admin)
            moves = _checked_plan(plan, state)
            if number and not moves and not any(broker in each.placement.replicas for each in state.in_progress):
                return
            echo(_format_plan(state, moves))
            try:
                await _move(admin, state, moves, throttle)
            except PlanOutdated as outdated:
                others = await drained_brokers(admin) - {broker}
                if others.isdisjoint((*outdated.move.placement.replicas, *outdated.move.replicas)):
                    raise
                echo("another drain affects the same partitions; planning again", err=True)
            # Let a wave begin that another drain had checked just before this broker was listed.
            await asyncio.sleep(POLL_S)
    raise CommandFailed(
        f"broker {broker} is not empty after {_PLANS_MAX} plans, as it keeps getting replicas -> wait for other drains "
        "and for the creation of topics to end, and run the command again"
    )


def _checked_plan(plan: _Planner, state: _ClusterState) -> list[Move]:
    try:
        moves = plan(state)
    except PlanError as error:
        raise CommandFailed(str(error)) from None
    if stuck := [move.placement.partition for move in moves if move.placement.partition in state.leaderless]:
        name = f"{stuck[0].topic}/{stuck[0].partition}"
        raise CommandFailed(f"{name} has no leader to copy from -> start one of its replicas: blumfeld explain {name}")
    return moves


async def _move(admin: Admin, state: _ClusterState, moves: Sequence[Move], throttle: int) -> None:
    mover = Mover(admin, throttle, state.topic_ids, state.drained)
    try:
        await mover.run(state.in_progress, moves)
    except CommandFailed:
        with suppress(KafkaError):
            await mover.remove_throttles()
        raise
    except (asyncio.CancelledError, KafkaError):
        echo("the moves that have begun continue, throttled; run the command again to finish", err=True)
        raise


async def _undrain(admin: Admin, state: _ClusterState, brokers: Collection[int]) -> None:
    """Take `brokers` off the list of drained brokers, if the cluster has one. Raises KafkaError."""
    listed = await read_drained(admin, min(state.racks))
    if listed is not None and not listed.isdisjoint(brokers):
        changes = config_changes({DRAINED_BROKERS: format_broker_list(listed.difference(brokers))})
        await admin.alter_configs(ConfigResource(ResourceType.BROKER, ""), changes)


async def _read_state(admin: Admin) -> _ClusterState:
    cluster = await admin.describe_cluster()
    reassignments = await admin.list_partition_reassignments()
    topics = await admin.list_topics(internal=True)
    sizes: dict[TopicPartition, int] = {}
    for held in (await replica_sizes(admin, [each.node_id for each in cluster.brokers])).values():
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
    return _ClusterState(
        racks=racks,
        machines=machines_of((*cluster.brokers, *cluster.fenced)),
        down=frozenset(known - racks.keys()),
        drained=await drained_brokers(admin),
        topic_ids={topic.name: topic.topic_id for topic in topics},
        placements=placements,
        leaderless=frozenset(leaderless),
        in_progress=in_progress,
    )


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
    refilled = sorted(state.drained.intersection(broker for move in moves for broker in move.added))
    copies = count(sum(len(move.added) for move in moves), "replica")
    return "\n".join(
        (
            f"{waiting}plan: change {count(len(moves), 'partition')}, copy {copies}, "
            + format_size(sum(move.copied_bytes for move in moves)),
            table(("BROKER", "REPLICAS", "PREFERRED LEADERS", "SIZE"), broker_rows),
            table(("PARTITION", "REPLICAS", "COPIED"), move_rows),
            *([f"and {len(moves) - len(largest):,} smaller ones"] if len(moves) > len(largest) else []),
            *(f"warning: broker {broker} was drained, and gets replicas again" for broker in refilled),
        )
    )
