"""Verifies with a transaction's coordinator that a partition is part of that transaction.

Partition leaders and group coordinators use this before they append for a producer. Each coordinator has one request in
flight, which carries all verifications queued meanwhile. Source: KIP-890.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable
from typing import Final, NamedTuple, Protocol

from broker.coordinator.routing import leader_of_key
from broker.metadata.cluster_view import Images
from broker.requests.peers import Peers
from broker.requests.request_batcher import RequestBatcher
from cluster.errors import ErrorCode
from cluster.ids import TopicPartition
from cluster.metadata.topic_names import TRANSACTION_STATE
from cluster.seams import Clock, Spawner, Unavailable
from cluster.wire.messages.transactions import (
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse,
    AddPartitionsToTxnTopic,
    AddPartitionsToTxnTransaction,
)

#: The version of AddPartitionsToTxn that is sent.
_VERSION: Final = 5
#: The request timeout. By default a producer waits at least three times as long.
_TIMEOUT_MS: Final = 5000


class TransactionalProducer(NamedTuple):
    """A transactional producer, as its coordinator identifies it."""

    transactional_id: str
    producer_id: int
    producer_epoch: int


class TxnVerifier(Protocol):
    """Sends verifications to transaction coordinators."""

    def verify(
        self,
        producer: TransactionalProducer,
        partition: TopicPartition,
        *,
        join: bool,
        done: Callable[[ErrorCode], None],
    ) -> None:
        """Call `done` once, later, with NONE if `partition` is part of the producer's open transaction.

        With `join` the coordinator adds the partition, and opens the transaction if necessary (transactions version 2).
        Otherwise it only confirms what the producer added itself. An unreachable coordinator gives
        COORDINATOR_NOT_AVAILABLE; all other codes come from the coordinator. Concurrent calls share a request.
        """
        ...


class _Verification(NamedTuple):
    producer: TransactionalProducer
    join: bool
    partition: TopicPartition
    done: Callable[[ErrorCode], None]


class CoordinatorTxnVerifier:
    """A `TxnVerifier` that uses the connections between brokers."""

    def __init__(self, *, peers: Peers, images: Images, clock: Clock, spawner: Spawner) -> None:
        self._peers = peers
        self._images = images
        self._clock = clock
        self._pending = RequestBatcher(
            spawner=spawner, name="verifications for the coordinator on broker", send=self._send
        )

    def verify(
        self,
        producer: TransactionalProducer,
        partition: TopicPartition,
        *,
        join: bool,
        done: Callable[[ErrorCode], None],
    ) -> None:
        """See `TxnVerifier`."""
        broker_id = leader_of_key(self._images.image, TRANSACTION_STATE, producer.transactional_id)
        if broker_id is None:
            self._clock.call_later_ms(0, lambda: done(ErrorCode.COORDINATOR_NOT_AVAILABLE))
        else:
            self._pending.add(broker_id, _Verification(producer, join, partition, done))

    async def _send(self, broker_id: int, verifications: list[_Verification]) -> None:
        now, later = _compatible(verifications)
        for verification in later:
            self._pending.add(broker_id, verification)
        codes = await self._codes(broker_id, now)
        for verification in now:
            code = codes.get((verification.producer.transactional_id, verification.partition))
            verification.done(ErrorCode.COORDINATOR_NOT_AVAILABLE if code is None else code)

    async def _codes(
        self, broker_id: int, verifications: Iterable[_Verification]
    ) -> dict[tuple[str, TopicPartition], ErrorCode]:
        try:
            response = await self._peers.send(broker_id, _request(verifications), _VERSION, _TIMEOUT_MS)
        except Unavailable:
            return {}
        return _codes_of(response)


def _compatible(verifications: list[_Verification]) -> tuple[list[_Verification], list[_Verification]]:
    """Split verifications into those that fit one request and the rest.

    A response has only one result per transactional id.
    """
    kinds: dict[str, tuple[TransactionalProducer, bool]] = {}
    now: list[_Verification] = []
    later: list[_Verification] = []
    for verification in verifications:
        kind = (verification.producer, verification.join)
        fits = kinds.setdefault(verification.producer.transactional_id, kind) == kind
        (now if fits else later).append(verification)
    return now, later


def _request(verifications: Iterable[_Verification]) -> AddPartitionsToTxnRequest:
    grouped: dict[tuple[TransactionalProducer, bool], dict[str, dict[int, None]]] = {}
    for producer, join, partition, _ in verifications:
        topics = grouped.setdefault((producer, join), defaultdict(dict))
        topics[partition.topic][partition.partition] = None
    return AddPartitionsToTxnRequest(
        transactions=[
            AddPartitionsToTxnTransaction(
                transactional_id=producer.transactional_id,
                producer_id=producer.producer_id,
                producer_epoch=producer.producer_epoch,
                verify_only=not join,
                topics=[
                    AddPartitionsToTxnTopic(name=name, partitions=list(numbers)) for name, numbers in topics.items()
                ],
            )
            for (producer, join), topics in grouped.items()
        ]
    )


def _codes_of(response: AddPartitionsToTxnResponse) -> dict[tuple[str, TopicPartition], ErrorCode]:
    return {
        (result.transactional_id, TopicPartition(topic.name, partition.partition_index)): ErrorCode(
            partition.partition_error_code
        )
        for result in response.results_by_transaction
        for topic in result.topic_results
        for partition in topic.results_by_partition
    }
