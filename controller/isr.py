"""Apply the ISR changes that partition leaders propose, by compare-and-set. No I/O.

A proposal is accepted only from the current incarnation of the current leader, with the current leader epoch and
partition epoch. A retry of a proposal that was already applied returns the current state. A replica can join the ISR
only if its broker is unfenced, not shutting down, not full, and still the incarnation that the leader saw catching up.

Differs from Kafka: a leader whose log lacks records, or which its followers cannot reach, may propose an ISR without
itself, and so hand over.

Source: KIP-497, KIP-704, KIP-841, KIP-903.
"""

from cluster.errors import ErrorCode
from cluster.metadata.commands import AlterPartitions, PartitionAlteration
from cluster.metadata.image import MetadataImage, PartitionImage
from cluster.metadata.records import CausedRecord, PartitionChangeRecord, RecoveryState
from cluster.metadata.releases import V0_6
from cluster.metadata.results import AlteredPartition, PartitionsAltered
from controller.decision import Context, Decision, LeaderEligibility, current_broker, in_replica_order, reject
from controller.elections import PartitionChangeRequest, PartitionChanges, eligibility_of

PARTITIONS_MAX = 10_000


def decide_alter_partitions(context: Context, command: AlterPartitions) -> Decision:
    broker = current_broker(context, command.broker_id, command.broker_epoch)
    if isinstance(broker, Decision):
        # KIP-903: an unregistered leader gets the same error as one with a stale epoch.
        return reject(ErrorCode.STALE_BROKER_EPOCH, f"broker {command.broker_id} is not the current incarnation")
    requested = [(item.topic_id, item.partition) for item in command.partitions]
    if len(requested) > PARTITIONS_MAX or len(set(requested)) < len(requested):
        return reject(ErrorCode.INVALID_REQUEST, "the request has a duplicate partition or too many partitions")
    changes = PartitionChanges(context, eligibility_of(context.image))
    records: list[CausedRecord] = []
    results: list[AlteredPartition] = []
    for item in command.partitions:
        result, record = _alter(context.image, command.broker_id, item, changes)
        results.append(result)
        if record is not None:
            records.append(record)
    return Decision(result=PartitionsAltered(partitions=tuple(results)), records=tuple(records))


def _alter(
    image: MetadataImage, leader: int, item: PartitionAlteration, changes: PartitionChanges
) -> tuple[AlteredPartition, CausedRecord | None]:
    ineligible_reason = changes.ineligible_reason
    topic = image.topics.get(item.topic_id)
    partition = image.partition(item.topic_id, item.partition)
    if topic is None or partition is None:
        code = ErrorCode.UNKNOWN_TOPIC_ID if topic is None else ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        return _failed(item, code), None
    isr = in_replica_order(partition.replicas, [member.broker_id for member in item.isr])
    has_successor = leader not in isr and any(each in partition.isr and not ineligible_reason(each) for each in isr)
    code = _validate(leader, item, partition, isr, may_leave=has_successor and image.supports(V0_6.level))
    if code is ErrorCode.INVALID_UPDATE_VERSION and _is_retry(item, partition, isr):
        return _current_state(item, partition), None
    if code is ErrorCode.NONE:
        code = _check_eligibility(image, item, ineligible_reason, partition)
    if code is not ErrorCode.NONE:
        return _failed(item, code), None
    target = isr
    if ineligible_reason(leader) is not None and len(isr) > 1:
        # A leader that is shutting down or has a full disk hands over as soon as another replica has caught up.
        target = tuple(member for member in isr if member != leader)
    request = PartitionChangeRequest(
        _describe_change(leader, item, partition, isr), isr=target, recovery_state=item.recovery_state
    )
    record = changes.change(topic, item.partition, request)
    if record is None:
        return _current_state(item, partition), None
    assert isinstance(record.record, PartitionChangeRecord), "expected a PartitionChangeRecord"
    after = partition.changed(record.record)
    if after.leader_epoch != partition.leader_epoch:
        return _failed(item, ErrorCode.NEW_LEADER_ELECTED), record
    return _current_state(item, after), record


def _validate(
    leader: int, item: PartitionAlteration, partition: PartitionImage, isr: tuple[int, ...], *, may_leave: bool
) -> ErrorCode:
    """Return the error code for a stale or malformed proposal, otherwise NONE."""
    if item.leader_epoch < partition.leader_epoch:
        return ErrorCode.FENCED_LEADER_EPOCH
    # Differs from Kafka, which returns NOT_CONTROLLER: commands are decided against the committed state, so this
    # cluster never issued a higher epoch.
    if item.leader_epoch > partition.leader_epoch:
        return ErrorCode.UNKNOWN_LEADER_EPOCH
    if partition.leader != leader:
        return ErrorCode.INVALID_REQUEST
    if item.partition_epoch != partition.partition_epoch:
        return ErrorCode.INVALID_UPDATE_VERSION
    if len(isr) != len(item.isr) or not (leader in isr or may_leave):
        return ErrorCode.INVALID_REQUEST
    recovering = item.recovery_state is RecoveryState.RECOVERING
    if recovering and (partition.recovery_state is RecoveryState.RECOVERED or len(isr) > 1):
        return ErrorCode.INVALID_REQUEST
    return ErrorCode.NONE


def _is_retry(item: PartitionAlteration, partition: PartitionImage, isr: tuple[int, ...]) -> bool:
    """Return whether the proposal is a retry of one that was already applied."""
    return (
        item.partition_epoch < partition.partition_epoch
        and isr == partition.isr
        and len(isr) == len(item.isr)
        and item.recovery_state is partition.recovery_state
    )


def _check_eligibility(
    image: MetadataImage, item: PartitionAlteration, ineligible_reason: LeaderEligibility, partition: PartitionImage
) -> ErrorCode:
    for member in item.isr:
        broker = image.brokers.get(member.broker_id)
        is_stale = broker is None or member.broker_epoch not in (-1, broker.broker_epoch)
        joins = member.broker_id not in partition.isr
        if is_stale or (joins and ineligible_reason(member.broker_id) is not None):
            return ErrorCode.INELIGIBLE_REPLICA
    return ErrorCode.NONE


def _describe_change(leader: int, item: PartitionAlteration, partition: PartitionImage, isr: tuple[int, ...]) -> str:
    if item.is_disk_slow:
        slow = " and ".join(f"broker {member}" for member in partition.isr if member not in isr)
        return f"{slow} left the ISR, because its disk is far slower than the others"
    if leader not in isr:
        cause = "its followers cannot reach it" if item.is_unreachable else "its log lacks records"
        return f"leader {leader} handed over, because {cause}"
    joined = [f"broker {member}" for member in isr if member not in partition.isr]
    left = [f"broker {member}" for member in partition.isr if member not in isr]
    changes = []
    if joined:
        changes.append(f"{' and '.join(joined)} caught up")
    if left:
        changes.append(f"{' and '.join(left)} fell behind")
    if not changes:
        return f"leader {leader} completed its recovery"
    return f"leader {leader} changed the ISR: " + "; ".join(changes)


def _current_state(item: PartitionAlteration, partition: PartitionImage) -> AlteredPartition:
    return AlteredPartition(
        topic_id=item.topic_id,
        partition=item.partition,
        leader=partition.leader,
        leader_epoch=partition.leader_epoch,
        isr=partition.isr,
        recovery_state=partition.recovery_state,
        partition_epoch=partition.partition_epoch,
    )


def _failed(item: PartitionAlteration, code: ErrorCode) -> AlteredPartition:
    return AlteredPartition(topic_id=item.topic_id, partition=item.partition, error_code=code)
