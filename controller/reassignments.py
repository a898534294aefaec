"""Start, replace and cancel partition reassignments. No I/O.

Each partition succeeds or fails independently. Completion is checked at every change of a partition (see `elections`),
so a reassignment that only removes or reorders replicas completes immediately if the remaining ones are in sync.

Source: KIP-455, KIP-860 (allow_replication_factor_change).
"""

from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.commands import AlterPartitionReassignments, PartitionReassignment
from cluster.metadata.image import MetadataImage, PartitionImage, TopicImage
from cluster.metadata.records import CausedRecord
from cluster.metadata.results import PartitionsReassigned, ReassignedPartition
from controller.decision import Context, Decision, reject
from controller.elections import PartitionChangeRequest, PartitionChanges, eligibility_of
from controller.replica_sets import (
    cancel_reassignment,
    is_reassigning,
    original_replicas,
    preserves_acknowledged_records,
    start_reassignment,
)

#: Maximum number of partitions per command.
PARTITIONS_MAX = 10_000


def decide_alter_partition_reassignments(context: Context, command: AlterPartitionReassignments) -> Decision:
    if len(command.partitions) > PARTITIONS_MAX:
        return reject(
            ErrorCode.INVALID_REQUEST,
            f"{len(command.partitions)} reassignments in one request; at most {PARTITIONS_MAX} are allowed",
        )
    changes = PartitionChanges(context, eligibility_of(context.image))
    seen: set[tuple[str, int]] = set()
    records: list[CausedRecord] = []
    results: list[ReassignedPartition] = []
    for item in command.partitions:
        code, message = ErrorCode.NONE, ""
        try:
            if (item.topic, item.partition) in seen:
                raise KafkaError(ErrorCode.INVALID_REQUEST, "duplicate partition in the request")
            seen.add((item.topic, item.partition))
            record = _alter(context.image, item, changes, allow_change=command.allow_replication_factor_change)
        except KafkaError as error:
            code, message = error.code, error.message
        else:
            records += [] if record is None else [record]
        results.append(
            ReassignedPartition(topic=item.topic, partition=item.partition, error_code=code, error_message=message)
        )
    return Decision(result=PartitionsReassigned(partitions=tuple(results)), records=tuple(records))


def _alter(
    image: MetadataImage, item: PartitionReassignment, changes: PartitionChanges, *, allow_change: bool
) -> CausedRecord | None:
    """Return the record for one reassignment, or None if nothing changes. Raises KafkaError."""
    topic, partition = _find(image, item)
    target = item.replicas
    if target is None:
        if not is_reassigning(partition):
            raise KafkaError(ErrorCode.NO_REASSIGNMENT_IN_PROGRESS, "")
        updated, event = cancel_reassignment(partition), "a client cancelled the reassignment"
    else:
        _check(image, target)
        factor = len(original_replicas(partition))
        if len(target) != factor and not allow_change:
            raise KafkaError(
                ErrorCode.INVALID_REPLICATION_FACTOR,
                f"the request does not allow changing the replication factor from {factor} to {len(target)}",
            )
        updated, event = (
            start_reassignment(partition, target),
            f"a client requested a reassignment to brokers {list(target)}",
        )
    if not preserves_acknowledged_records(partition, updated, changes.ineligible_reason):
        raise KafkaError(
            ErrorCode.INVALID_REPLICA_ASSIGNMENT,
            "no remaining replica would be in sync and able to lead; wait until one is, or until the current "
            "reassignment completes",
        )
    return changes.change(topic, item.partition, PartitionChangeRequest(event, reassigned=updated))


def _find(image: MetadataImage, item: PartitionReassignment) -> tuple[TopicImage, PartitionImage]:
    topic = image.topic(item.topic)
    if topic is None:
        raise KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, f"there is no topic {item.topic}")
    if not 0 <= item.partition < len(topic.partitions):
        raise KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, f"there is no partition {item.topic}-{item.partition}")
    return topic, topic.partitions[item.partition]


def _check(image: MetadataImage, target: tuple[int, ...]) -> None:
    unknown = [broker_id for broker_id in target if broker_id not in image.brokers]
    if not target:
        problem = "the list of replicas is empty"
    elif len(set(target)) < len(target):
        problem = f"duplicate broker in {list(target)}"
    elif unknown:
        problem = f"broker {unknown[0]} is not registered"
    else:
        return
    raise KafkaError(ErrorCode.INVALID_REPLICA_ASSIGNMENT, problem)
