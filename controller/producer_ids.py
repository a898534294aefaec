"""Allocate producer ids to brokers in blocks, so that brokers need not request each id (KIP-730). No I/O."""

from cluster.errors import ErrorCode
from cluster.metadata.commands import AllocateProducerIds, ReserveProducerIds
from cluster.metadata.records import ProducerIdsRecord
from cluster.metadata.releases import V0_3
from cluster.metadata.results import ProducerIdBlock
from controller.decision import Context, Decision, current_broker, reject, with_cause
from controller.mirrors import has_mirrors

BLOCK_SIZE = 1000
PRODUCER_ID_MAX = 2**63 - 1


def decide_allocate_producer_ids(context: Context, command: AllocateProducerIds) -> Decision:
    """Allocate the next block. Ids are never reused, even if the broker fails before using them."""
    broker = current_broker(context, command.broker_id, command.broker_epoch)
    if isinstance(broker, Decision):
        return broker
    first = context.image.next_producer_id
    if first > PRODUCER_ID_MAX - BLOCK_SIZE:
        return reject(ErrorCode.UNKNOWN_SERVER_ERROR, "all producer ids are used up")
    record = ProducerIdsRecord(next_producer_id=first + BLOCK_SIZE)
    return Decision(
        result=ProducerIdBlock(first_producer_id=first, count=BLOCK_SIZE),
        records=(with_cause(record, f"broker {broker.broker_id} requested a block of producer ids"),),
    )


def decide_reserve_producer_ids(context: Context, command: ReserveProducerIds) -> Decision:
    """Skip the ids below `next_producer_id`.

    A broker goes on using the block that it has. So this is rejected once there is one, except for the switch of
    mirrored topics, whose leaders keep the producers of the two clusters apart.
    """
    if context.stamp.rules < V0_3.rules:
        return reject(
            ErrorCode.UNSUPPORTED_VERSION, "a node runs a release before 0.3.0, which cannot restore a backup"
        )
    if not 0 < command.next_producer_id <= PRODUCER_ID_MAX - BLOCK_SIZE:
        return reject(ErrorCode.INVALID_REQUEST, f"{command.next_producer_id} cannot be the next producer id")
    if context.image.next_producer_id == command.next_producer_id:
        return Decision()
    if has_mirrors(context.image):
        record = ProducerIdsRecord(next_producer_id=max(command.next_producer_id, context.image.next_producer_id))
        return Decision(records=(with_cause(record, "an operator switched mirrored topics"),))
    if context.image.next_producer_id:
        return reject(ErrorCode.POLICY_VIOLATION, "the cluster is not new: it has handed out producer ids")
    record = ProducerIdsRecord(next_producer_id=command.next_producer_id)
    return Decision(records=(with_cause(record, "an operator restored a backup"),))
