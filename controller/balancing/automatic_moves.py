"""Start and cancel the moves of automatic balancing, and keep its lists of brokers. No I/O.

An automatic move is a reassignment that exchanges one replica, and is marked in its partition. The old replica stays
until the new one is in sync. `move_policy.py` chooses the moves from an image that may be outdated when the
command is applied, so each move is checked again here, and is skipped if anything about it has changed.
"""

from collections.abc import Iterable

from cluster.errors import ErrorCode
from cluster.metadata.balancing import (
    DRAINED_BROKERS,
    JOINED_BROKERS,
    format_broker_list,
    is_balancing_enabled,
    listed_brokers,
)
from cluster.metadata.commands import BalanceReplicas
from cluster.metadata.image import MetadataImage, PartitionImage
from cluster.metadata.records import NO_LEADER, CausedRecord, ConfigRecord, ResourceType
from cluster.metadata.releases import V0_3
from controller.decision import Context, Decision, reject, with_cause
from controller.elections import PartitionChangeRequest, PartitionChanges, eligibility_of
from controller.replica_sets import cancel_reassignment, is_reassigning, start_reassignment

CAUSE = "automatic balancing"


def decide_balance_replicas(context: Context, command: BalanceReplicas) -> Decision:
    image = context.image
    if not image.supports(V0_3.level):
        return reject(ErrorCode.UNSUPPORTED_VERSION, "a broker still runs a release before 0.3.0: upgrade it first")
    changes = PartitionChanges(context, eligibility_of(image))
    drained = listed_brokers(image, DRAINED_BROKERS)
    running = sum(is_copying(partition) for _, _, partition in image.partitions())
    records: list[CausedRecord] = []
    replaced: set[int] = set()
    for move in {(move.topic_id, move.partition): move for move in command.moves}.values():
        partition = image.partition(move.topic_id, move.partition)
        if partition is None or partition.partition_epoch != move.partition_epoch:
            continue
        if move.replicas is None:
            updated = cancel_reassignment(partition) if can_cancel(partition) else None
        elif partition.is_automatic_move or running < command.moves_max:
            updated = _start(context, partition, move.replicas, drained)
        else:
            updated = None
        if updated is None:
            continue
        running += is_copying(updated) - is_copying(partition)
        replaced.update(each for each in updated.removing_replicas if changes.ineligible_reason(each))
        request = PartitionChangeRequest(f"{CAUSE}: {move.reason}", reassigned=updated)
        record = changes.change(image.topics[move.topic_id], move.partition, request)
        records += [] if record is None else [record]
    joined = listed_brokers(image, JOINED_BROKERS)
    returning = replaced.intersection(image.brokers) - drained - joined
    if returning:
        event = f"{CAUSE}: a broker that is being replaced gets its share again if it comes back"
        records += _set_list(image, JOINED_BROKERS, joined | returning, event)
    else:
        event = f"{CAUSE}: nothing more can move to broker {format_broker_list(joined.intersection(command.filled))}"
        records += _set_list(image, JOINED_BROKERS, joined.difference(command.filled), event)
    return Decision(records=tuple(records))


def is_copying(partition: PartitionImage) -> bool:
    """Return whether an automatic move counts toward the limit. Those that wait for a broker hold up no others."""
    return (
        partition.is_automatic_move
        and partition.leader != NO_LEADER
        and partition.adding_replicas[0] not in partition.isr
    )


def can_cancel(partition: PartitionImage) -> bool:
    """Return whether an automatic move's new replica is dispensable. Without a leader it may be the best one left."""
    return is_copying(partition) and partition.adding_replicas[0] not in partition.elr


def on_first_registration(context: Context, broker_id: int) -> list[CausedRecord]:
    """List a new broker as joined, if there is anything that it could get a share of."""
    image = context.image
    if not (image.topics and _is_enabled(context)):
        return []
    event = f"{CAUSE}: broker {broker_id} joined the cluster"
    return _set_list(image, JOINED_BROKERS, listed_brokers(image, JOINED_BROKERS) | {broker_id}, event)


def on_unregistration(image: MetadataImage, broker_id: int, event: str) -> list[CausedRecord]:
    """Remove a broker from both lists, as its id may be used again."""
    if not image.supports(V0_3.level):
        return []
    return [
        record
        for key in (JOINED_BROKERS, DRAINED_BROKERS)
        for record in _set_list(image, key, listed_brokers(image, key) - {broker_id}, event)
    ]


def _is_enabled(context: Context) -> bool:
    image = context.image
    return image.supports(V0_3.level) and is_balancing_enabled(image, context.stamp.balance_enable)


def _start(
    context: Context, partition: PartitionImage, target: tuple[int, ...], drained: frozenset[int]
) -> PartitionImage | None:
    """Return the partition with the move started, or None if it must not start.

    An automatic move in progress may change which replica it removes, but not which one it adds.
    """
    started = start_reassignment(partition, target, automatic=True)
    is_exchange = len(started.adding_replicas) == len(started.removing_replicas) == 1
    if not is_exchange or len(set(target)) < len(target) or partition.leader == NO_LEADER or not _is_enabled(context):
        return None
    if is_reassigning(partition) and not (
        partition.is_automatic_move and partition.adding_replicas == started.adding_replicas
    ):
        return None
    receiver = context.image.brokers.get(started.adding_replicas[0])
    return started if receiver is not None and receiver.active and receiver.broker_id not in drained else None


def _set_list(image: MetadataImage, key: str, brokers: Iterable[int], event: str) -> list[CausedRecord]:
    if frozenset(brokers) == listed_brokers(image, key):
        return []
    record = ConfigRecord(
        resource_type=ResourceType.BROKER, resource_name="", key=key, value=format_broker_list(brokers)
    )
    return [with_cause(record, event)]
