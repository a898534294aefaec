"""Whether a partition is part of a producer's open transaction, as the coordinator of that transaction says.

Owns the question as those ask it who append for a producer: leaders of data partitions, and coordinators of groups.
Finds the coordinators, and asks each of them one request at a time, with everything that came up meanwhile.
Source: KIP-890.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable
from typing import Final, NamedTuple, Protocol

from broker.coordinator.routing import leader_of_key
from broker.metadata.cluster_view import Images
from broker.requests.peers import Peers
from broker.requests.request_batcher import Bundles
from cluster.errors import ErrorCode
from cluster.ids import TopicPartition
from cluster.seams import Clock, Spawner, Unavailable
from cluster.topic_names import TRANSACTION_STATE
from cluster.wire.messages.transactions import (
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse,
    AddPartitionsToTxnTopic,
    AddPartitionsToTxnTransaction,
)

#: The version of AddPartitionsToTxn that is spoken.
_VERSION: Final = 5
#: How long a coordinator may take. A producer waits at least three times as long by default.
_TIMEOUT_MS: Final = 5000


class TransactionalProducer(NamedTuple):
    """Who writes in a transaction, by the name that its coordinator knows."""

    transactional_id: str
    producer_id: int
    producer_epoch: int


class Enlistment(Protocol):
    """The way to the coordinators of transactions."""

    def ask(
        self,
        producer: TransactionalProducer,
        partition: TopicPartition,
        *,
        join: bool,
        done: Callable[[ErrorCode], None],
    ) -> None:
        """Call `done` once and later: with NONE when `partition` is part of the producer's open transaction.

        `join`: the coordinator adds it, and opens the transaction if need be (transactions version 2); otherwise it
        only confirms what the producer added itself. A coordinator that cannot be asked now is
        COORDINATOR_NOT_AVAILABLE; all other codes are its own. Questions that come together travel together.
        """
        ...


class _Question(NamedTuple):
    producer: TransactionalProducer
    join: bool
    partition: TopicPartition
    done: Callable[[ErrorCode], None]


class AskingCoordinators:
    """`Enlistment` over the connections between brokers."""

    def __init__(self, *, peers: Peers, images: Images, clock: Clock, spawner: Spawner) -> None:
        self._peers = peers
        self._images = images
        self._clock = clock
        self._questions = Bundles(spawner=spawner, name="questions for the coordinator on broker", send=self._ask_all)

    def ask(
        self,
        producer: TransactionalProducer,
        partition: TopicPartition,
        *,
        join: bool,
        done: Callable[[ErrorCode], None],
    ) -> None:
        """See `Enlistment`."""
        broker_id = leader_of_key(self._images.image, TRANSACTION_STATE, producer.transactional_id)
        if broker_id is None:
            self._clock.call_later_ms(0, lambda: done(ErrorCode.COORDINATOR_NOT_AVAILABLE))
        else:
            self._questions.add(broker_id, _Question(producer, join, partition, done))

    async def _ask_all(self, broker_id: int, questions: list[_Question]) -> None:
        now, later = _compatible(questions)
        for question in later:
            self._questions.add(broker_id, question)
        codes = await self._codes(broker_id, now)
        for question in now:
            code = codes.get((question.producer.transactional_id, question.partition))
            question.done(ErrorCode.COORDINATOR_NOT_AVAILABLE if code is None else code)

    async def _codes(
        self, broker_id: int, questions: Iterable[_Question]
    ) -> dict[tuple[str, TopicPartition], ErrorCode]:
        try:
            answer = await self._peers.ask(broker_id, _request(questions), _VERSION, _TIMEOUT_MS)
        except Unavailable:
            return {}
        return _codes_of(answer)


def _compatible(questions: list[_Question]) -> tuple[list[_Question], list[_Question]]:
    """Those that fit one request, and the rest. An answer names transactional ids only, not whose question it was."""
    kinds: dict[str, tuple[TransactionalProducer, bool]] = {}
    now: list[_Question] = []
    later: list[_Question] = []
    for question in questions:
        kind = (question.producer, question.join)
        fits = kinds.setdefault(question.producer.transactional_id, kind) == kind
        (now if fits else later).append(question)
    return now, later


def _request(questions: Iterable[_Question]) -> AddPartitionsToTxnRequest:
    grouped: dict[tuple[TransactionalProducer, bool], dict[str, dict[int, None]]] = {}
    for producer, join, partition, _ in questions:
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


def _codes_of(answer: AddPartitionsToTxnResponse) -> dict[tuple[str, TopicPartition], ErrorCode]:
    return {
        (result.transactional_id, TopicPartition(topic.name, partition.partition_index)): ErrorCode(
            partition.partition_error_code
        )
        for result in answer.results_by_transaction
        for topic in result.topic_results
        for partition in topic.results_by_partition
    }
