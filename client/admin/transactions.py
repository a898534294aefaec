"""The `Admin` calls for transactions and transactional producers.

The coordinator tracks a transaction by transactional id, and partition leaders track it by producer id. A hanging
transaction is open on a leader but finished on the coordinator, so only an administrator can end it.

Source: KIP-664 (tools for hanging transactions), KIP-588 and KIP-707 (fencing), KIP-994, KIP-1152 (filters).
"""

from collections.abc import Collection, Iterable
from dataclasses import dataclass
from typing import Final

from client.admin.calls import AdminCalls, for_each
from client.errors import ClientError, failure
from client.group.coordinator import COORDINATOR_RETRIABLE, TRANSACTION_KEY, CoordinatorAddress
from client.group.protocol import by_topic
from client.network.metadata import topic_metadata
from client.network.retry import TRANSIENT, Deadline
from client.producer.sequence_history import ProducerId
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

#: The first ListTransactions versions that support the duration and pattern filters.
_DURATION_FILTER_VERSION: Final = 1
_PATTERN_FILTER_VERSION: Final = 2
#: Transaction timeout sent when fencing. It never applies, because no transaction is started.
_FENCING_TIMEOUT_MS: Final = 60_000
#: Maximum number of partitions in one DescribeProducers request.
_PARTITIONS_PER_REQUEST: Final = 500
#: Kafka's default for transaction.max.timeout.ms, the longest time that a coordinator lets a transaction stay open.
HANGING_MS: Final = 15 * 60_000
#: The states of unfinished transactions.
OPEN_STATES: Final = ("Ongoing", "PrepareCommit", "PrepareAbort")
_NONE: Final = -1


@dataclass(frozen=True, slots=True, kw_only=True)
class TransactionListing:
    """An entry in the list of transactional ids. `state` is the state of the id's latest transaction."""

    transactional_id: str
    state: str
    producer_id: int
    coordinator: int


@dataclass(frozen=True, slots=True, kw_only=True)
class TransactionDescription:
    """The coordinator's state for a transactional id."""

    transactional_id: str
    state: str
    producer_id: int
    producer_epoch: int
    #: After this time an open transaction is aborted.
    timeout_ms: int
    #: Start of the open transaction in ms since the Unix epoch, or None if no transaction is open.
    start_time: int | None
    #: The partitions in the transaction, or those still waiting for its marker.
    partitions: frozenset[TopicPartition]
    coordinator: int


@dataclass(frozen=True, slots=True, kw_only=True)
class ActiveProducer:
    """A partition leader's state for one producer id."""

    producer_id: int
    producer_epoch: int
    last_sequence: int
    #: Time of the producer's last write, in ms since the Unix epoch.
    last_timestamp: int
    #: Epoch of the coordinator that wrote this producer's last marker to the partition, or -1 if there is none.
    coordinator_epoch: int
    #: First offset of the producer's open transaction, or None if no transaction is open.
    transaction_start: int | None


@dataclass(frozen=True, slots=True, kw_only=True)
class HangingTransaction:
    """A transaction that is open in a partition and that no coordinator will end."""

    partition: TopicPartition
    producer: ActiveProducer


class TransactionAdmin(AdminCalls):
    """Lists, describes and aborts transactions."""

    async def list_transactions(
        self,
        *,
        states: Collection[str] = (),
        producer_ids: Collection[int] = (),
        min_duration_ms: int | None = None,
        pattern: str | None = None,
        timeout_ms: int | None = None,
    ) -> list[TransactionListing]:
        """Return the transactional ids known to the coordinators, sorted by id.

        `states` uses Kafka's spelling, such as Ongoing or CompleteCommit. `min_duration_ms` selects transactions that
        have been open for longer than that. `pattern` (RE2) must match the whole id. Raises KafkaError, with
        UNSUPPORTED_VERSION if a broker does not support a filter.
        """
        deadline = self._cluster.deadline(timeout_ms)
        request = ListTransactionsRequest(
            # The duration filter treats an id without an open transaction as open since 1970, so also filter by state.
            state_filters=list(states or (OPEN_STATES if min_duration_ms is not None else ())),
            producer_id_filters=list(producer_ids),
            duration_filter=_NONE if min_duration_ms is None else min_duration_ms,
            transactional_id_pattern=pattern,
        )
        version_min = 0
        if pattern is not None:
            version_min = _PATTERN_FILTER_VERSION
        elif min_duration_ms is not None:
            version_min = _DURATION_FILTER_VERSION

        async def list_on_broker(node_id: int) -> list[TransactionListing]:
            subject = f"broker {node_id}"
            await self._cluster.refresh_if_stale(deadline)
            connection = await self._cluster.connection(node_id)
            if connection.version_for(LIST_TRANSACTIONS) < version_min:
                raise failure(ErrorCode.UNSUPPORTED_VERSION, subject, "the broker does not support this filter")
            response = await connection.call(request, timeout_ms=self._cluster.request_timeout_ms(deadline))
            if response.error_code != ErrorCode.NONE:
                raise failure(response.error_code, subject)
            if response.unknown_state_filters:
                unknown = ", ".join(response.unknown_state_filters)
                raise failure(ErrorCode.INVALID_REQUEST, subject, f"unknown transaction state {unknown}")
            return [
                TransactionListing(
                    transactional_id=each.transactional_id,
                    state=each.transaction_state,
                    producer_id=each.producer_id,
                    coordinator=node_id,
                )
                for each in response.transaction_states
            ]

        return sorted(
            await self._collect_from_coordinators(list_on_broker, deadline), key=lambda each: each.transactional_id
        )

    async def describe_transactions(
        self, transactional_ids: Collection[str], *, timeout_ms: int | None = None
    ) -> dict[str, TransactionDescription | KafkaError]:
        """Describe each id's latest transaction. The result for an unknown id is TRANSACTIONAL_ID_NOT_FOUND."""
        deadline = self._cluster.deadline(timeout_ms)
        return await for_each(transactional_ids, lambda name: self._describe_transaction(name, deadline))

    async def fence_producers(
        self, transactional_ids: Collection[str], *, timeout_ms: int | None = None
    ) -> dict[str, ProducerId | KafkaError]:
        """Abort each id's open transaction and fence its current producer.

        A new producer can still use the same id. Returns the new producer id and epoch for each id.
        """
        deadline = self._cluster.deadline(timeout_ms)

        async def fence(transactional_id: str) -> ProducerId:
            coordinator = self._transaction_coordinator(transactional_id)
            request = InitProducerIdRequest(
                transactional_id=transactional_id, transaction_timeout_ms=_FENCING_TIMEOUT_MS
            )

            async def attempt() -> ProducerId:
                response = await self._call_coordinator(coordinator, request, deadline)
                self._check(response.error_code, transactional_id, coordinator)
                return ProducerId(response.producer_id, response.producer_epoch)

            return await self._cluster.retrying(
                attempt, deadline, COORDINATOR_RETRIABLE | {ErrorCode.CONCURRENT_TRANSACTIONS}
            )

        return await for_each(transactional_ids, fence)

    async def describe_producers(
        self, partitions: Collection[TopicPartition], *, broker: int | None = None, timeout_ms: int | None = None
    ) -> dict[TopicPartition, tuple[ActiveProducer, ...] | KafkaError]:
        """Return each partition's producers, sorted by producer id, as known to the leader or to replica `broker`."""
        deadline = self._cluster.deadline(timeout_ms)
        results: dict[TopicPartition, tuple[ActiveProducer, ...] | KafkaError] = {}

        async def attempt() -> None:
            remaining = [partition for partition in partitions if not isinstance(results.get(partition), tuple)]
            results.update(await self._describe_producers_once(remaining, broker, deadline))
            for result in results.values():
                if isinstance(result, KafkaError) and result.code in TRANSIENT:
                    raise result

        try:
            await self._cluster.retrying(attempt, deadline)
        except KafkaError as error:
            # The deadline passed. If it interrupted the first attempt, the partitions have no errors of their own.
            for partition in partitions:
                results.setdefault(partition, error)
        return results

    async def find_hanging_transactions(
        self,
        topics: Collection[str] | None = None,
        *,
        min_duration_ms: int = HANGING_MS,
        timeout_ms: int | None = None,
    ) -> list[HangingTransaction]:
        """Return the hanging transactions in `topics` (default: all), sorted by partition.

        Only producers that have not written for `min_duration_ms` are considered, because a more recent transaction may
        be about to end. Raises KafkaError if any partition fails.
        """
        deadline = self._cluster.deadline(timeout_ms)
        response = await self._cluster.describe_topics(topics, deadline)
        partitions = []
        for topic in response.topics:
            if topic.error_code != ErrorCode.NONE:
                raise failure(topic.error_code, topic.name or "")
            partitions += [TopicPartition(topic.name or "", number) for number in topic_metadata(topic).partitions]
        idle_since = self._cluster.clock.wall_ms() - min_duration_ms
        candidates = []
        for partition, producers in (
            await self.describe_producers(partitions, timeout_ms=deadline.remaining_ms())
        ).items():
            if isinstance(producers, KafkaError):
                raise producers
            candidates += [
                HangingTransaction(partition=partition, producer=producer)
                for producer in producers
                if producer.transaction_start is not None and producer.last_timestamp <= idle_since
            ]
        if not candidates:
            return []
        expected = await self._pending_markers({each.producer.producer_id for each in candidates}, deadline)
        hanging = [each for each in candidates if (each.producer.producer_id, each.partition) not in expected]
        return sorted(hanging, key=lambda each: (each.partition, each.producer.transaction_start or 0))

    async def abort_transaction(
        self, partition: TopicPartition, start_offset: int, *, timeout_ms: int | None = None
    ) -> None:
        """Abort the transaction that starts at `start_offset` in one partition, bypassing the coordinator.

        Use this only for hanging transactions: it would abort just part of a live one. Use `fence_producers` to end a
        live transaction. Raises KafkaError, with INVALID_TXN_STATE if no open transaction starts at that offset.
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
                advice="list the hanging transactions to find the offset",
            )
        marker = WritableTxnMarker(
            producer_id=producer.producer_id,
            producer_epoch=producer.producer_epoch,
            transaction_result=False,
            topics=[WritableTxnMarkerTopic(name=partition.topic, partition_indexes=[partition.partition])],
            # The epoch is -1 until the producer's first marker. Use 0, which fences no real coordinator.
            coordinator_epoch=max(0, producer.coordinator_epoch),
        )

        async def attempt() -> None:
            connection, _ = await self._cluster.leader_connection(partition, deadline)
            response = await self._cluster.request(connection, WriteTxnMarkersRequest(markers=[marker]), deadline)
            codes = [item.error_code for each in response.markers for topic in each.topics for item in topic.partitions]
            for code in codes or [ErrorCode.UNKNOWN_SERVER_ERROR]:
                if code != ErrorCode.NONE:
                    raise failure(code, subject)

        await self._cluster.retrying(attempt, deadline)

    # Requests.

    def _transaction_coordinator(self, transactional_id: str) -> CoordinatorAddress:
        return CoordinatorAddress(self._cluster, transactional_id, TRANSACTION_KEY)

    async def _describe_transaction(self, transactional_id: str, deadline: Deadline) -> TransactionDescription:
        coordinator = self._transaction_coordinator(transactional_id)

        async def attempt() -> TransactionDescription:
            request = DescribeTransactionsRequest(transactional_ids=[transactional_id])
            response = await self._call_coordinator(coordinator, request, deadline)
            if not response.transaction_states:
                raise failure(ErrorCode.TRANSACTIONAL_ID_NOT_FOUND, transactional_id)
            found = response.transaction_states[0]
            self._check(found.error_code, transactional_id, coordinator)
            return TransactionDescription(
                transactional_id=transactional_id,
                state=found.transaction_state,
                producer_id=found.producer_id,
                producer_epoch=found.producer_epoch,
                timeout_ms=found.transaction_timeout_ms,
                start_time=found.transaction_start_time_ms if found.transaction_start_time_ms >= 0 else None,
                partitions=frozenset(
                    TopicPartition(topic.topic, number) for topic in found.topics for number in topic.partitions
                ),
                coordinator=coordinator.node_id if coordinator.node_id is not None else _NONE,
            )

        return await self._retrying(attempt, deadline)

    async def _pending_markers(self, producer_ids: set[int], deadline: Deadline) -> set[tuple[int, TopicPartition]]:
        """Return the (producer id, partition) pairs for which a coordinator will still write a marker."""
        listings = await self.list_transactions(producer_ids=producer_ids, timeout_ms=deadline.remaining_ms())
        descriptions = await self.describe_transactions(
            [each.transactional_id for each in listings], timeout_ms=deadline.remaining_ms()
        )
        expected = set()
        for each in descriptions.values():
            if isinstance(each, TransactionDescription):
                expected |= {(each.producer_id, partition) for partition in each.partitions}
            elif each.code is not ErrorCode.TRANSACTIONAL_ID_NOT_FOUND:
                raise each
        return expected

    async def _describe_producers_once(
        self, partitions: Collection[TopicPartition], broker: int | None, deadline: Deadline
    ) -> dict[TopicPartition, tuple[ActiveProducer, ...] | KafkaError]:
        """Send DescribeProducers for the partitions once, without retries."""
        results: dict[TopicPartition, tuple[ActiveProducer, ...] | KafkaError] = {}
        by_node: dict[int, list[TopicPartition]] = {}
        self._cluster.expect(partition.topic for partition in partitions)
        for partition in partitions:
            try:
                topic = await self._cluster.topic(partition.topic, deadline)
                node_id = self._cluster.leader_of(topic, partition.partition)
                by_node.setdefault(node_id if broker is None else broker, []).append(partition)
            except KafkaError as error:
                results[partition] = error
        for node_id, node_partitions in by_node.items():
            for start in range(0, len(node_partitions), _PARTITIONS_PER_REQUEST):
                chunk = node_partitions[start : start + _PARTITIONS_PER_REQUEST]
                request = DescribeProducersRequest(
                    topics=[DescribeProducersTopic(name=name, partition_indexes=each) for name, each in by_topic(chunk)]
                )
                try:
                    response = await self._cluster.request(node_id, request, deadline)
                except KafkaError as error:
                    results |= dict.fromkeys(chunk, error)
                    continue
                for topic_result in response.topics:
                    for item in topic_result.partitions:
                        subject = f"{topic_result.name}/{item.partition_index}"
                        results[TopicPartition(topic_result.name, item.partition_index)] = (
                            failure(item.error_code, subject, item.error_message)
                            if item.error_code != ErrorCode.NONE
                            else _to_active_producers(item.active_producers)
                        )
        return results


def _to_active_producers(producers: Iterable[ProducerState]) -> tuple[ActiveProducer, ...]:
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
