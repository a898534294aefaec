"""Start, replace and cancel partition reassignments. No I/O.

Each partition succeeds or fails independently. Completion is checked at every change of a partition (see `elections`),
so a reassignment that only removes or reorders replicas completes immediately.

Source: KIP-455, KIP-860 (allow_replication_factor_change).
"""

from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.commands import AlterPartitionReassignments, PartitionReassignment
from cluster.metadata.image import MetadataImage, PartitionImage, TopicImage
from cluster.metadata.records import CausedRecord
from cluster.metadata.results import PartitionsReassigned, ReassignedPartition
from controller.decision import Context, Decision, refuse
from controller.elections import Changes, PartitionChangeRequest, eligibility_of
from controller.replica_sets import is_reassigning, keeps_records, reassigned, replicas_before, reverted

#: Maximum number of partitions per command.
PARTITIONS_MAX = 10_000


def decide_alter_partition_reassignments(context: Context, command: AlterPartitionReassignments) -> Decision:
    if len(command.partitions) > PARTITIONS_MAX:
        return refuse(
            ErrorCode.INVALID_REQUEST,
            f"{len(command.partitions)} reassignments in one request; {PARTITIONS_MAX} are allowed",
        )
    changes = Changes(context, eligibility_of(context.image))
    seen: set[tuple[str, int]] = set()
    records: list[CausedRecord] = []
    results: list[ReassignedPartition] = []
    for item in command.partitions:
        code, message = ErrorCode.NONE, ""
        try:
            if (item.topic, item.partition) in seen:
                raise KafkaError(ErrorCode.INVALID_REQUEST, "this partition is in the request twice")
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
    image: MetadataImage, item: PartitionReassignment, changes: Changes, *, allow_change: bool
) -> CausedRecord | None:
    """Return the record for one reassignment, or None if nothing changes. Raises KafkaError."""
    topic, partition = _find(image, item)
    target = item.replicas
    if target is None:
        if not is_reassigning(partition):
            raise KafkaError(ErrorCode.NO_REASSIGNMENT_IN_PROGRESS, "")
        moved, event = reverted(partition), "the reassignment was cancelled"
    else:
        _check(image, target)
        factor = len(replicas_before(partition))
        if len(target) != factor and not allow_change:
            raise KafkaError(
                ErrorCode.INVALID_REPLICATION_FACTOR,
                f"the partition has {factor} replicas and {len(target)} are wanted, which this request does not allow",
            )
        moved, event = reassigned(partition, target), f"a reassignment to {list(target)} was asked for"
    if not keeps_records(partition, moved, changes.why_not):
        raise KafkaError(
            ErrorCode.INVALID_REPLICA_ASSIGNMENT,
            "none of the replicas that would stay is in sync and able to lead; wait for them, or for the reassignment "
            "that is under way",
        )
    return changes.change(topic, item.partition, PartitionChangeRequest(event, moved=moved))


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
        problem = f"a broker is there twice: {list(target)}"
    elif unknown:
        problem = f"broker {unknown[0]} is not registered"
    else:
        return
    raise KafkaError(ErrorCode.INVALID_REPLICA_ASSIGNMENT, problem)
