"""Keeps a producer's batch from passing an earlier one. No I/O.

An idempotent producer has up to five batches in flight. One of them may arrive while the batch before it is on its way
to a former leader, or has been refused. Kafka's rules then do harm. They accept any sequence of an unknown producer,
and librdkafka counts the earlier batch as written too. They report a gap to a known producer, and librdkafka resends,
in every partition, batches that may already be written (librdkafka issue 4953).

Differs from Kafka: a batch that is ahead of the log gets a retriable error. Clients retry from their oldest batch. So
if the batch returns, and no earlier batch has come in between, it is its producer's oldest, and Kafka's rules judge it.
"""

from typing import Final, NamedTuple

from broker.log.producers.state import WINDOW, is_after
from broker.replication.partition import Partition
from broker.requests.responses import RequestContext
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicIdPartition
from cluster.records.batch import HEADER_SIZE, MAGIC, BatchHeader, unpack_header
from cluster.seams import Buffer
from cluster.structures.bounded_dicts import evict_oldest

#: The number of (partition, producer) entries. Beyond it the oldest is dropped, which costs its producer another retry.
ENTRIES_MAX: Final = 10_000
#: The version of Produce in the release of Kafka from which clients name their software (KIP-511).
_FIRST_VERSION_WITH_NAMES: Final = 8


class _Refused(NamedTuple):
    #: A refusal counts only in its leader epoch, because the next election can separate the batches again.
    leader_epoch: int
    producer_epoch: int
    sequence: int


class BatchOrder:
    def __init__(self) -> None:
        #: By partition and producer id, the refused batches that no earlier batch has followed.
        self._refused: dict[tuple[TopicIdPartition, int], list[_Refused]] = {}

    def on_arrival(self, partition: Partition, records: Buffer) -> BatchHeader | None:
        """Call this for every batch, before anything can refuse it. Return its header if the batch needs `check`."""
        if len(records) < HEADER_SIZE:
            return None
        header = unpack_header(records, 0)
        if header.magic != MAGIC or header.producer_id < 0 or header.base_sequence < 0:
            return None
        key = (partition.key, header.producer_id)
        refused = self._refused.pop(key, ()) if self._refused else ()
        if not partition.log.producers.is_ahead(header):
            return None
        if kept := [each for each in refused if not is_after(each.sequence, header.base_sequence)]:
            self._refused[key] = kept
        return header

    def check(self, partition: Partition, header: BatchHeader, context: RequestContext) -> None:
        """Call this just before the append. Raise KafkaError unless Kafka's rules may judge the batch."""
        producers = partition.log.producers
        if not (producers.is_ahead(header) and _retries_in_order(context)):
            return
        producer_id, producer_epoch, sequence = header.producer_id, header.producer_epoch, header.base_sequence
        batch = _Refused(partition.leading().role.leader_epoch, producer_epoch, sequence)
        producers.check_epoch(producer_id, producer_epoch)
        key = (partition.key, producer_id)
        earlier = [each for each in self._refused.get(key, ()) if each[:2] == batch[:2]]
        if batch in earlier:
            return
        self._refused[key] = [*earlier[: WINDOW - 1], batch]
        if len(self._refused) > ENTRIES_MAX:
            evict_oldest(self._refused)
        raise KafkaError(
            ErrorCode.NOT_ENOUGH_REPLICAS,
            f"{partition.log.partition} has no batch of producer {producer_id} that ends before sequence {sequence}; "
            "retry all batches in order",
        )


def _retries_in_order(context: RequestContext) -> bool:
    """A client from before KIP-511 may be kafkajs, which loses records after a retriable error of one partition.

    kafkajs gives the sequences of all partitions of that request to other records. Its batches cannot pass each other
    on one connection, because it has one request in flight.
    """
    return context.api_version >= _FIRST_VERSION_WITH_NAMES or bool(context.software and context.software.name)
