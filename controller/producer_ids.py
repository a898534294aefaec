"""Allocate producer ids to brokers in blocks, so that brokers need not request each id (KIP-730). No I/O."""

from cluster.errors import ErrorCode
from cluster.metadata.commands import AllocateProducerIds
from cluster.metadata.records import ProducerIdsRecord
from cluster.metadata.results import ProducerIdBlock
from controller.decision import Context, Decision, current_broker, reject, with_cause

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
