"""Choose the next moves of automatic balancing. No I/O.

Replicas move for two reasons only, so a placement that an operator chose stays until the set of brokers changes:

- A broker has been out of service for `replace_after_ms`. Its replicas are replaced, the least replicated first.
- A broker has joined. It gets its share once no broker has started or stopped, and no client's reassignment has run,
  for `settle_ms`. Only partitions whose replicas are all in sync move, and only when no replacement is waiting.

A partition with one replica never moves, because that replica would be deleted before its copy is synced to disk.

`BrokerTimes` keeps the times in memory. A newly active controller starts them again, which can only delay a move.
"""

from cluster.ids import TopicPartition
from cluster.metadata.balancing import DRAINED_BROKERS, JOINED_BROKERS, BalanceSettings, listed_brokers
from cluster.metadata.commands import AutomaticMove, BalanceReplicas
from cluster.metadata.image import MetadataImage, PartitionImage
from cluster.metadata.records import NO_LEADER
from cluster.metadata.replica_plans import Move, Placement, plan_fill, plan_replacement
from cluster.structures.value_class import value_class
from controller.balancing.automatic_moves import can_cancel, is_copying
from controller.balancing.cancelled_moves import CancelledMoves
from controller.decision import min_insync_replicas
from controller.replica_sets import is_reassigning, original_replicas

#: A broker that was short of space gets no replicas for this many times `settle_ms`. Cancelling its moves frees space,
#: so they would otherwise start again at once.
SHORT_OF_SPACE_SETTLES = 10


@value_class(frozen=True, slots=True, kw_only=True)
class Situation:
    """What the policy needs to know besides the metadata."""

    settings: BalanceSettings
    #: The brokers that have been in service for `settle_ms`, are not drained and have free space.
    receivers: frozenset[int]
    #: The brokers to which moves are cancelled, each with the reason.
    unfit: dict[int, str]
    #: The brokers that have been out of service for `replace_after_ms`.
    gone: frozenset[int]
    is_settled: bool
    #: The partitions that stay where they are, because an operator has cancelled their moves.
    cancelled: frozenset[TopicPartition]


class BrokerTimes:
    """Since when each broker has been in or out of service, as far as this controller has seen while it is active."""

    def __init__(self, image: MetadataImage, now_ms: int, cancelled: CancelledMoves) -> None:
        self._cancelled = cancelled
        self._started_ms = self._unsettled_ms = now_ms
        #: Broker -> its epoch, or None while it is out of service, and since when.
        self._states: dict[int, tuple[int | None, int]] = {}
        self._short_of_space_ms: dict[int, int] = {}
        self.on_image(image, now_ms)

    def on_image(self, image: MetadataImage, now_ms: int) -> None:
        for broker_id in (*image.brokers, *self._states):
            broker = image.brokers.get(broker_id)
            epoch = broker.broker_epoch if broker is not None and broker.active else None
            if broker_id not in self._states or self._states[broker_id][0] != epoch:
                self._states[broker_id] = (epoch, now_ms)
                self._unsettled_ms = now_ms

    def on_short_of_space(self, broker_id: int, now_ms: int) -> None:
        self._short_of_space_ms[broker_id] = now_ms

    def situation(self, image: MetadataImage, settings: BalanceSettings, now_ms: int) -> Situation:
        holders: set[int] = set()
        for _, _, partition in image.partitions():
            holders.update(partition.replicas)
            if is_reassigning(partition) and not partition.is_automatic_move:
                self._unsettled_ms = now_ms
        drained = listed_brokers(image, DRAINED_BROKERS)
        receivers, gone, unfit = set(), set(), {}
        for broker_id in holders.union(image.brokers):
            epoch, since_ms = self._states.get(broker_id, (None, self._started_ms))
            is_steady = now_ms - since_ms >= settings.settle_ms
            short_ms = self._short_of_space_ms.get(broker_id)
            if epoch is None and 0 <= settings.replace_after_ms <= now_ms - since_ms:
                gone.add(broker_id)
            if broker_id in drained:
                unfit[broker_id] = "is drained"
            elif short_ms is not None and now_ms - short_ms < SHORT_OF_SPACE_SETTLES * settings.settle_ms:
                unfit[broker_id] = "is short of disk space"
            elif epoch is None and is_steady:
                unfit[broker_id] = "is out of service"
            elif is_steady:
                receivers.add(broker_id)
        return Situation(
            settings=settings,
            receivers=frozenset(receivers),
            unfit=unfit,
            gone=frozenset(gone),
            is_settled=now_ms - self._unsettled_ms >= settings.settle_ms,
            cancelled=self._cancelled.partitions(),
        )


def next_step(image: MetadataImage, situation: Situation) -> BalanceReplicas | None:
    """Return the command to propose, or None if there is nothing to do now."""
    settings = situation.settings
    partitions = {TopicPartition(topic.name, number): state for topic, number, state in image.partitions()}
    copying = {key: state for key, state in partitions.items() if is_copying(state)}
    # The others wait for a target that has all acknowledged records and may never return, so they are not counted.
    running = {key: state for key, state in copying.items() if can_cancel(state)}
    moves = [
        _change(image, key, None, reason) for key, state in running.items() if (reason := _why_cancel(state, situation))
    ]
    filled: frozenset[int] = frozenset()
    if settings.enabled and not moves:
        moves = _redirections(image, situation, partitions)
    if settings.enabled and not moves:
        free = settings.moves_max - len(running)
        moves = _replacements(image, situation, partitions, max(free, 1))
        if moves and free <= 0:
            moves = _make_room(image, running)
        elif not moves and free > 0 and situation.is_settled:
            moves, filled = _shares(image, situation, partitions, free)
    if not moves and not filled:
        return None
    moves_max = settings.moves_max + len(copying) - len(running)
    return BalanceReplicas(moves=tuple(moves), moves_max=moves_max, filled=tuple(sorted(filled)))


def _why_cancel(state: PartitionImage, situation: Situation) -> str | None:
    (target,) = state.adding_replicas
    if not situation.settings.enabled:
        return "it was turned off"
    return f"broker {target} {situation.unfit[target]}" if target in situation.unfit else None


def _redirections(
    image: MetadataImage, situation: Situation, partitions: dict[TopicPartition, PartitionImage]
) -> list[AutomaticMove]:
    """Let the moves in progress replace a replica that is gone, instead of one that is not."""
    moves = []
    for key, state in partitions.items():
        if state.is_automatic_move and state.leader != NO_LEADER and situation.gone.isdisjoint(state.removing_replicas):
            original, (target,) = original_replicas(state), state.adding_replicas
            gone = next((each for each in original if each in situation.gone), None)
            if gone is not None and target in situation.receivers:
                replicas = tuple(target if each == gone else each for each in original)
                moves.append(_change(image, key, replicas, _gone_reason(gone, situation)))
    return moves


def _gone_reason(broker_id: int, situation: Situation) -> str:
    return f"broker {broker_id} has been out of service for {situation.settings.replace_after_ms / 1000:g} s"


def _make_room(image: MetadataImage, running: dict[TopicPartition, PartitionImage]) -> list[AutomaticMove]:
    """Cancel the moves that only balance, so that replacements can start."""
    return [
        _change(image, key, None, "replacing the replicas of a broker that is gone comes first")
        for key, state in running.items()
        if set(state.removing_replicas).issubset(state.isr)
    ]


def _replacements(
    image: MetadataImage, situation: Situation, partitions: dict[TopicPartition, PartitionImage], limit: int
) -> list[AutomaticMove]:
    movable = {
        key
        for key, state in partitions.items()
        if not situation.gone.isdisjoint(state.replicas)
        and state.leader != NO_LEADER
        and not is_reassigning(state)
        and len(state.replicas) > 1
    } - situation.cancelled
    if not movable:
        return []
    racks = {broker_id: broker.rack for broker_id, broker in image.brokers.items() if broker_id not in situation.gone}
    planned = plan_replacement(
        _placements(partitions), racks, situation.receivers, situation.gone, movable, limit, _machines(image)
    )
    return [_start(image, move, _gone_reason(move.removed[0], situation)) for move in planned]


def _shares(
    image: MetadataImage, situation: Situation, partitions: dict[TopicPartition, PartitionImage], limit: int
) -> tuple[list[AutomaticMove], frozenset[int]]:
    """Return the next moves to the brokers that have joined, and those of them that will get no more."""
    active = {broker_id: broker for broker_id, broker in image.brokers.items() if broker.active}
    joined = listed_brokers(image, JOINED_BROKERS).intersection(active)
    receivers = joined & situation.receivers
    if not receivers:
        return [], joined
    drained = listed_brokers(image, DRAINED_BROKERS)
    racks = {broker_id: broker.rack for broker_id, broker in image.brokers.items() if broker_id not in drained}
    needed = {name: min_insync_replicas(image, name, 1) for name in image.topic_ids}
    # A partition with one replica, or with fewer than min.insync.replicas, stays where it is.
    eligible = {
        key
        for key, state in partitions.items()
        if len(state.replicas) >= max(2, needed[key.topic]) and drained.isdisjoint(state.replicas)
    } - situation.cancelled
    in_sync = {
        key
        for key in eligible
        if set(partitions[key].isr).intersection(active) == set(partitions[key].replicas)
        and not is_reassigning(partitions[key])
    }
    placements = _placements(partitions)
    planned = plan_fill(placements, racks, receivers, in_sync, limit, _machines(image))
    moves = [_start(image, move, f"broker {move.added[0]} joined and gets its share") for move in planned]
    if moves:
        return moves, joined - receivers
    is_waiting = any(state.is_automatic_move for state in partitions.values()) or (
        in_sync != eligible and bool(plan_fill(placements, racks, receivers, eligible, 1, _machines(image)))
    )
    return [], joined - receivers if is_waiting else joined


def _machines(image: MetadataImage) -> dict[int, str]:
    return {broker_id: broker.machine for broker_id, broker in image.brokers.items()}


def _placements(partitions: dict[TopicPartition, PartitionImage]) -> list[Placement]:
    """A partition that is being moved is listed with its target."""
    return [
        Placement(
            partition=key,
            replicas=tuple(each for each in state.replicas if each not in state.removing_replicas),
            isr=state.isr,
        )
        for key, state in partitions.items()
    ]


def _start(image: MetadataImage, move: Move, reason: str) -> AutomaticMove:
    return _change(image, move.placement.partition, move.replicas, reason)


def _change(image: MetadataImage, key: TopicPartition, replicas: tuple[int, ...] | None, reason: str) -> AutomaticMove:
    topic = image.topics[image.topic_ids[key.topic]]
    return AutomaticMove(
        topic_id=topic.topic_id,
        partition=key.partition,
        partition_epoch=topic.partitions[key.partition].partition_epoch,
        replicas=replicas,
        reason=reason,
    )
