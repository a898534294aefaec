"""Keeps a producer's batch from passing an earlier one. No I/O.

An idempotent producer has up to five batches in flight. One of them may arrive while the batch before it is on its way
to a former leader, or has been refused. Kafka's rules then do harm. They accept any sequence of an unknown producer,
and librdkafka counts the earlier batch as written too. They report a gap to a known producer, and librdkafka resends,
in every partition, batches that may already be written (librdkafka issue 4953).

Differs from Kafka: a batch that is ahead of the log gets a retriable error. The client retries from its oldest batch.
So if the batch returns, and no earlier batch has come in between, it is its producer's oldest, and Kafka's rules apply.

Only clients that are tested to retry in that way get this error. Others can lose records in a retry, or retry each
batch on its own timer, so they get Kafka's rules at once.
"""

from typing import Final, NamedTuple

from broker.log.producers.state import SEQUENCE_MASK, WINDOW, is_after
from broker.replication.partition import Partition
from broker.requests.responses import RequestContext, is_librdkafka
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicIdPartition
from cluster.records.batch import HEADER_SIZE, MAGIC, BatchHeader, unpack_header
from cluster.seams import Buffer
from cluster.structures.bounded_dicts import evict_oldest
from cluster.wire.messages.api_versions import OWN_SOFTWARE_NAME

#: The number of (partition, producer) entries. Beyond it the oldest is dropped, which costs its producer another retry.
ENTRIES_MAX: Final = 10_000
#: The software names (KIP-511) of the protected clients, besides librdkafka and its wrappers. A client belongs here
#: only if its current release and an old one pass `make job NAME=same-faults` and the election tests with the rule.
PROTECTED_CLIENTS: Final = frozenset({OWN_SOFTWARE_NAME, "apache-kafka-java", "kgo", "kafka-python"})


class _Position(NamedTuple):
    #: A refusal counts only in its leader epoch, because the next election can separate the batches again.
    leader_epoch: int
    producer_epoch: int
    sequence: int


class BatchOrder:
    def __init__(self) -> None:
        #: By partition and producer id, the batches that count as the oldest unless an earlier one arrives first.
        self._oldest: dict[tuple[TopicIdPartition, int], list[_Position]] = {}

    def on_arrival(self, partition: Partition, records: Buffer) -> BatchHeader | None:
        """Call this for every batch, before anything can refuse it. Return its header if the batch needs `check`."""
        if len(records) < HEADER_SIZE:
            return None
        header = unpack_header(records, 0)
        if header.magic != MAGIC or header.producer_id < 0 or header.base_sequence < 0:
            return None
        key = (partition.key, header.producer_id)
        known = self._oldest.pop(key, ()) if self._oldest else ()
        if not partition.log.producers.is_ahead(header):
            return None
        if kept := [each for each in known if not is_after(each.sequence, header.base_sequence)]:
            self._oldest[key] = kept
        return header

    def check(self, partition: Partition, header: BatchHeader, context: RequestContext) -> None:
        """Call this just before the append. Raise KafkaError unless Kafka's rules may judge the batch."""
        producers = partition.log.producers
        if not (producers.is_ahead(header) and _is_protected(context)):
            return
        position = _Position(partition.leading().role.leader_epoch, header.producer_epoch, header.base_sequence)
        producers.check_epoch(header.producer_id, header.producer_epoch)
        key = (partition.key, header.producer_id)
        if position not in self._oldest.get(key, ()):
            self._add(key, position)
            raise KafkaError(
                ErrorCode.NOT_ENOUGH_REPLICAS,
                f"{partition.log.partition} lacks the batch of producer {header.producer_id} before sequence "
                f"{header.base_sequence}; retry all batches in order",
            )

    def on_failed(self, partition: Partition, records: Buffer, code: ErrorCode) -> None:
        """Kafka's rules have refused a batch. If the producer will not retry it, the next batch is the oldest."""
        if code.retriable or partition.leadership is None or len(records) < HEADER_SIZE:
            return
        header = unpack_header(records, 0)
        if header.producer_id >= 0:
            sequence = (header.last_sequence + 1) & SEQUENCE_MASK
            position = _Position(partition.leadership.role.leader_epoch, header.producer_epoch, sequence)
            self._add((partition.key, header.producer_id), position)

    def _add(self, key: tuple[TopicIdPartition, int], position: _Position) -> None:
        of_same_epochs = [each for each in self._oldest.get(key, ()) if each[:2] == position[:2]]
        self._oldest[key] = [*of_same_epochs[: WINDOW - 1], position]
        if len(self._oldest) > ENTRIES_MAX:
            evict_oldest(self._oldest)


def _is_protected(context: RequestContext) -> bool:
    return is_librdkafka(context) or (context.software is not None and context.software.name in PROTECTED_CLIENTS)
