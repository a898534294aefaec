"""Administration of transactions: which there are, what they hold up, how to end one that nobody ends.

Owns the part of `Admin` that concerns transactions and the producers that write them. A transaction is known to two
sides: its coordinator, by the transactional id, and the leaders of its partitions, by the producer id. One that hangs
is open for a leader and over for every coordinator; nobody but an administrator will end it.

Source: KIP-664 (tools for hanging transactions), KIP-588 and KIP-707 (fencing), KIP-994, KIP-1152 (filters).
"""

from collections.abc import Collection, Iterable
from dataclasses import dataclass
from typing import Final

from client.admin.calls import AdminCalls
from client.errors import ClientError, failure
from client.group.coordinator import RETRIED, TRANSACTION_KEY, CoordinatorAddress
from client.group.protocol import by_topic
from client.network.metadata import topic_metadata
from client.network.retry import TRANSIENT, Deadline
from client.producer.accumulator import ProducerId
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from cluster.wire.messages.transactions import (
    LIST_TRANSACTIONS,
    DescribeProducersRequest,
    DescribeProducersTopic,
    DescribeTransactionsRequest,
    InitProducerIdRequest,
    ListTransactionsRequest,
    ProducerState,
    WritableTxnMarker,
    WritableTxnMarkerTopic,
    WriteTxnMarkersRequest,
)

#: The first versions of ListTransactions that filter by these.
_VERSION_OF_DURATION: Final = 1
_VERSION_OF_PATTERN: Final = 2
#: Of the producer that fences: it begins no transaction, so that the time never runs.
_FENCING_TIMEOUT_MS: Final = 60_000
#: Partitions that are asked about in one request.
_PARTITIONS_AT_ONCE: Final = 500
#: Kafka's default for transaction.max.timeout.ms: no coordinator lets a transaction be open for longer.
HANGING_MS: Final = 15 * 60_000
#: Of transactions that are not over.
OPEN_STATES: Final = ("Ongoing", "PrepareCommit", "PrepareAbort")
_NONE: Final = -1


@dataclass(frozen=True, slots=True, kw_only=True)
class TransactionListing:
    """A transactional id, as the list of all tells. The state is that of its latest transaction."""

    transactional_id: str
    state: str
    producer_id: int
    coordinator: int


@dataclass(frozen=True, slots=True, kw_only=True)
class TransactionDescription:
    """What the coordinator knows of a transactional id."""

    transactional_id: str
    state: str
    producer_id: int
    producer_epoch: int
    #: After this time an open transaction is aborted.
    timeout_ms: int
    #: When the open transaction began, in ms since the Unix epoch; None where none is open.
    start_time: int | None
    #: Those that are written to, or that wait to hear how it ended.
    partitions: frozenset[TopicPartition]
    coordinator: int


@dataclass(frozen=True, slots=True, kw_only=True)
class ActiveProducer:
    """A producer with an id, as the leader of a partition knows it."""

    producer_id: int
    producer_epoch: int
    last_sequence: int
    #: When it wrote last, in ms since the Unix epoch.
    last_timestamp: int
    #: Of the coordinator that ended its last transaction here; -1 before the first.
    coordinator_epoch: int
    #: The offset at which its open transaction begins; None where none is open.
    transaction_start: int | None


@dataclass(frozen=True, slots=True, kw_only=True)
class HangingTransaction:
    """A transaction that a partition holds open, and that no coordinator will end."""

    partition: TopicPartition
    producer: ActiveProducer


class TransactionAdmin(AdminCalls):
    """The calls of `Admin` about transactions."""

    async def list_transactions(
        self,
        *,
        states: Collection[str] = (),
        producer_ids: Collection[int] = (),
        min_duration_ms: int | None = None,
        pattern: str | None = None,
        timeout_ms: int | None = None,
    ) -> list[TransactionListing]:
        """All transactional ids that coordinators remember, by name.

        `states` as Kafka spells them, as in Ongoing, CompleteCommit; `min_duration_ms` leaves those that have been open
        for longer; `pattern` (RE2) is for whole ids. Raises KafkaError, UNSUPPORTED_VERSION for a filter that a broker
        does not know.
        """
        deadline = self._cluster.deadline(timeout_ms)
        request = ListTransactionsRequest(
            # Brokers take an id without an open transaction for one that is open since 1970.
            state_filters=list(states or (OPEN_STATES if min_duration_ms is not None else ())),
            producer_id_filters=list(producer_ids),
            duration_filter=_NONE if min_duration_ms is None else min_duration_ms,
            transactional_id_pattern=pattern,
        )
        version_min = 0
        if pattern is not None:
            version_min = _VERSION_OF_PATTERN
        elif min_duration_ms is not None:
            version_min = _VERSION_OF_DURATION

        async def of_broker(node_id: int) -> list[TransactionListing]:
            subject = f"broker {node_id}"
            await self._cluster.refresh_if_stale(deadline)
            connection = await self._cluster.connection(node_id)
            if connection.version_for(LIST_TRANSACTIONS) < version_min:
                raise failure(ErrorCode.UNSUPPORTED_VERSION, subject, "it cannot filter transactions in this way")
            response = await connection.call(request, timeout_ms=self._request_timeout_ms(deadline))
            if response.error_code != ErrorCode.NONE:
                raise failure(response.error_code, subject)
            if response.unknown_state_filters:
                unknown = ", ".join(response.unknown_state_filters)
                raise failure(ErrorCode.INVALID_REQUEST, subject, f"it knows no state {unknown}")
            return [
                TransactionListing(
                    transactional_id=each.transactional_id,
                    state=each.transaction_state,
                    producer_id=each.producer_id,
                    coordinator=node_id,
                )
                for each in response.transaction_states
            ]

        return sorted(await self._of_all_coordinators(of_broker, deadline), key=lambda each: each.transactional_id)

    async def describe_transactions(
        self, transactional_ids: Collection[str], *, timeout_ms: int | None = None
    ) -> dict[str, TransactionDescription | KafkaError]:
        """The latest transaction of each id; TRANSACTIONAL_ID_NOT_FOUND for one that no coordinator knows."""
        deadline = self._cluster.deadline(timeout_ms)
        return await self._of_each(transactional_ids, lambda name: self._describe_transaction(name, deadline))

    async def fence_producers(
        self, transactional_ids: Collection[str], *, timeout_ms: int | None = None
    ) -> dict[str, ProducerId | KafkaError]:
        """Abort the open transaction of each id, and refuse whatever its producer sends from now on.

        A new producer may begin under the same id. Returns producer id and epoch that fenced each.
        """
        deadline = self._cluster.deadline(timeout_ms)

        async def fence(transactional_id: str) -> ProducerId:
            coordinator = self._transaction_coordinator(transactional_id)
            request = InitProducerIdRequest(
                transactional_id=transactional_id, transaction_timeout_ms=_FENCING_TIMEOUT_MS
            )

            async def attempt() -> ProducerId:
                response = await self._ask_coordinator(coordinator, request, deadline)
                self._check(response.error_code, transactional_id, coordinator)
                return ProducerId(response.producer_id, response.producer_epoch)

            return await self._cluster.retrying(attempt, deadline, RETRIED | {ErrorCode.CONCURRENT_TRANSACTIONS})

        return await self._of_each(transactional_ids, fence)

    async def describe_producers(
        self, partitions: Collection[TopicPartition], *, broker: int | None = None, timeout_ms: int | None = None
    ) -> dict[TopicPartition, tuple[ActiveProducer, ...] | KafkaError]:
        """Who writes to each partition with a producer id, by that id: as its leader knows it, or replica `broker`."""
        deadline = self._cluster.deadline(timeout_ms)
        results: dict[TopicPartition, tuple[ActiveProducer, ...] | KafkaError] = {}

        async def attempt() -> None:
            remaining = [partition for partition in partitions if not isinstance(results.get(partition), tuple)]
            results.update(await self._ask_about_producers(remaining, broker, deadline))
            for result in results.values():
                if isinstance(result, KafkaError) and result.code in TRANSIENT:
                    raise result

        try:
            await self._cluster.retrying(attempt, deadline)
        except KafkaError:
            # The deadline passed. The partitions that still fail have their errors in the results.
            pass
        return results

    async def find_hanging_transactions(
        self,
        topics: Collection[str] | None = None,
        *,
        min_duration_ms: int = HANGING_MS,
        timeout_ms: int | None = None,
    ) -> list[HangingTransaction]:
        """Transactions that hold up readers for ever, in `topics` or in all, by partition.

        Looks at those only whose producer has been silent for `min_duration_ms`: younger ones may be about to end.
        Raises the KafkaError of any partition.
        """
        deadline = self._cluster.deadline(timeout_ms)
        response = await self._cluster.describe_topics(topics, deadline)
        partitions = []
        for topic in response.topics:
            if topic.error_code != ErrorCode.NONE:
                raise failure(topic.error_code, topic.name or "")
            partitions += [TopicPartition(topic.name or "", number) for number in topic_metadata(topic).partitions]
        silent_since = self._cluster.clock.wall_ms() - min_duration_ms
        open_ones = []
        for partition, producers in (
            await self.describe_producers(partitions, timeout_ms=deadline.remaining_ms())
        ).items():
            if isinstance(producers, KafkaError):
                raise producers
            open_ones += [
                HangingTransaction(partition=partition, producer=producer)
                for producer in producers
                if producer.transaction_start is not None and producer.last_timestamp <= silent_since
            ]
        if not open_ones:
            return []
        expected = await self._expected_ends({each.producer.producer_id for each in open_ones}, deadline)
        hanging = [each for each in open_ones if (each.producer.producer_id, each.partition) not in expected]
        return sorted(hanging, key=lambda each: (each.partition, each.producer.transaction_start or 0))

    async def abort_transaction(
        self, partition: TopicPartition, start_offset: int, *, timeout_ms: int | None = None
    ) -> None:
        """Abort the transaction that is open in one partition since `start_offset`, past its coordinator.

        For transactions that hang: of one that is alive it would undo a part. `fence_producers` ends those. Raises
        KafkaError, INVALID_TXN_STATE when no open transaction begins there.
        """
        deadline = self._cluster.deadline(timeout_ms)
        subject = f"{partition.topic}/{partition.partition}"
        producers = (await self.describe_producers([partition], timeout_ms=deadline.remaining_ms()))[partition]
        if isinstance(producers, KafkaError):
            raise producers
        producer = next((each for each in producers if each.transaction_start == start_offset), None)
        if producer is None:
            raise ClientError(
                ErrorCode.INVALID_TXN_STATE,
                f"no open transaction begins at offset {start_offset}",
                subject=subject,
                advice="look for those that hang",
            )
        marker = WritableTxnMarker(
            producer_id=producer.producer_id,
            producer_epoch=producer.producer_epoch,
            transaction_result=False,
            topics=[WritableTxnMarkerTopic(name=partition.topic, partition_indexes=[partition.partition])],
            # Before its first transaction ended no coordinator is known here; any may follow on the lowest epoch.
            coordinator_epoch=max(0, producer.coordinator_epoch),
        )

        async def attempt() -> None:
            connection, _ = await self._cluster.leader_connection(partition, deadline)
            response = await connection.call(
                WriteTxnMarkersRequest(markers=[marker]), timeout_ms=self._request_timeout_ms(deadline)
            )
            codes = [
                answer.error_code for each in response.markers for topic in each.topics for answer in topic.partitions
            ]
            for code in codes or [ErrorCode.UNKNOWN_SERVER_ERROR]:
                if code != ErrorCode.NONE:
                    raise failure(code, subject)

        await self._cluster.retrying(attempt, deadline)

    # Questions.

    def _transaction_coordinator(self, transactional_id: str) -> CoordinatorAddress:
        return CoordinatorAddress(self._cluster, transactional_id, TRANSACTION_KEY)

    async def _describe_transaction(self, transactional_id: str, deadline: Deadline) -> TransactionDescription:
        coordinator = self._transaction_coordinator(transactional_id)

        async def attempt() -> TransactionDescription:
            request = DescribeTransactionsRequest(transactional_ids=[transactional_id])
            response = await self._ask_coordinator(coordinator, request, deadline)
            for each in response.transaction_states:
                self._check(each.error_code, transactional_id, coordinator)
                return TransactionDescription(
                    transactional_id=transactional_id,
                    state=each.transaction_state,
                    producer_id=each.producer_id,
                    producer_epoch=each.producer_epoch,
                    timeout_ms=each.transaction_timeout_ms,
                    start_time=each.transaction_start_time_ms if each.transaction_start_time_ms >= 0 else None,
                    partitions=frozenset(
                        TopicPartition(topic.topic, number) for topic in each.topics for number in topic.partitions
                    ),
                    coordinator=coordinator.node_id if coordinator.node_id is not None else _NONE,
                )
            raise failure(ErrorCode.TRANSACTIONAL_ID_NOT_FOUND, transactional_id)

        return await self._retrying(attempt, deadline)

    async def _expected_ends(self, producer_ids: set[int], deadline: Deadline) -> set[tuple[int, TopicPartition]]:
        """The partitions in which a coordinator is still going to end the transaction of a producer."""
        listed = await self.list_transactions(producer_ids=producer_ids, timeout_ms=deadline.remaining_ms())
        described = await self.describe_transactions(
            [each.transactional_id for each in listed], timeout_ms=deadline.remaining_ms()
        )
        expected = set()
        for each in described.values():
            if isinstance(each, TransactionDescription):
                expected |= {(each.producer_id, partition) for partition in each.partitions}
            elif each.code is not ErrorCode.TRANSACTIONAL_ID_NOT_FOUND:
                raise each
        return expected

    async def _ask_about_producers(
        self, partitions: Iterable[TopicPartition], broker: int | None, deadline: Deadline
    ) -> dict[TopicPartition, tuple[ActiveProducer, ...] | KafkaError]:
        """One round of questions."""
        results: dict[TopicPartition, tuple[ActiveProducer, ...] | KafkaError] = {}
        by_node: dict[int, list[TopicPartition]] = {}
        for partition in partitions:
            try:
                topic = await self._cluster.topic(partition.topic, deadline)
                node_id = self._cluster.leader_of(topic, partition.partition)
                by_node.setdefault(node_id if broker is None else broker, []).append(partition)
            except KafkaError as error:
                results[partition] = error
        for node_id, asked in by_node.items():
            for start in range(0, len(asked), _PARTITIONS_AT_ONCE):
                some = asked[start : start + _PARTITIONS_AT_ONCE]
                request = DescribeProducersRequest(
                    topics=[DescribeProducersTopic(name=name, partition_indexes=each) for name, each in by_topic(some)]
                )
                try:
                    response = await self._ask(node_id, request, deadline)
                except KafkaError as error:
                    results |= dict.fromkeys(some, error)
                    continue
                for told in response.topics:
                    for answer in told.partitions:
                        subject = f"{told.name}/{answer.partition_index}"
                        results[TopicPartition(told.name, answer.partition_index)] = (
                            failure(answer.error_code, subject, answer.error_message)
                            if answer.error_code != ErrorCode.NONE
                            else _active(answer.active_producers)
                        )
        return results


def _active(producers: Iterable[ProducerState]) -> tuple[ActiveProducer, ...]:
    return tuple(
        ActiveProducer(
            producer_id=each.producer_id,
            producer_epoch=each.producer_epoch,
            last_sequence=each.last_sequence,
            last_timestamp=each.last_timestamp,
            coordinator_epoch=each.coordinator_epoch,
            transaction_start=each.current_txn_start_offset if each.current_txn_start_offset >= 0 else None,
        )
        for each in sorted(producers, key=lambda each: each.producer_id)
    )
