"""Simulated producers that use the wire protocol.

Each write ends as acknowledged, rejected or unknown; without a response it stays unknown. A non-idempotent producer
never retries a batch. An idempotent one has several batches per partition in flight. Like librdkafka, it waits until
none is in flight, resends all unacknowledged batches in order with their old sequences, and considers a batch written
when a later one is acknowledged.
"""

import asyncio
from collections import deque
from collections.abc import AsyncIterator
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import count
from typing import Any, Final

from broker.log.producers.state import WINDOW
from client.errors import ClientError
from client.network.connection import Connection
from cluster.errors import ErrorCode
from cluster.ids import TopicPartition
from cluster.records.record import NewRecord, build_batch
from cluster.wire.messages.produce import PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData
from cluster.wire.messages.transactions import InitProducerIdRequest
from tests.sim.checks.history import History, Write
from tests.sim.checks.invariants import Observer
from tests.sim.simulator.clients import NAMES_ONLY, PRODUCE_TIMEOUT_MS, Client
from tests.sim.simulator.host import WALL_START_MS
from tests.sim.simulator.loop import Violation
from tools.verify.history import Kind

#: How long an idempotent producer retries one batch.
DELIVERY_TIMEOUT_S: Final = 8.0
BATCH_RECORDS_MAX: Final = 5
#: A producer pauses after this many writes. Only fast producers get that far, and more writes would add little.
WRITES_BEFORE_REST: Final = 200
REST_S: Final = (3.0, 12.0)
#: Choices for the number of requests that a non-idempotent producer sends at once. Brokers handle them as a burst.
CONCURRENT_REQUESTS: Final = (1, 1, 1, 1, 1, 1, 1, 1, 1, 5)
#: Choices for the number of batches that an idempotent producer sends to one partition in quick succession.
BATCHES_IN_A_ROW: Final = (1, 1, 1, 1, 1, 8)
BATCH_GAP_S: Final = (0.0, 0.01)
#: Choices for the retry backoff. A fast retry reaches brokers whose metadata is still stale.
RETRY_S: Final = (0.0005, 0.005, 0.05)
VALUE_PADDING_MAX: Final = 200

#: Errors that guarantee that the batch was not appended.
_REFUSED: Final = (
    ErrorCode.NOT_ENOUGH_REPLICAS,
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    ErrorCode.MESSAGE_TOO_LARGE,
    ErrorCode.RECORD_LIST_TOO_LARGE,
    ErrorCode.INVALID_TIMESTAMP,
)
#: Errors that no client retries. The batches are valid, so only a node's wrong clock or setting can cause them.
_FINAL: Final = (
    ErrorCode.MESSAGE_TOO_LARGE,
    ErrorCode.RECORD_LIST_TOO_LARGE,
    ErrorCode.INVALID_TIMESTAMP,
    ErrorCode.INVALID_RECORD,
)
#: The age of an idempotent producer's timestamps while nodes differ: more than the expiration of producers.
BACKFILL_MS: Final = 2 * 86_400_000
#: Errors that the current leader must never return to a producer that keeps its sequence order.
_SEQUENCE_LOST: Final = (
    ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER,
    ErrorCode.UNKNOWN_PRODUCER_ID,
    ErrorCode.INVALID_PRODUCER_EPOCH,
)


class Producer:
    """Writes until it is stopped, usually one batch at a time."""

    ACKS = -1

    def __init__(self, client: Client, history: History, partitions: list[TopicPartition]) -> None:
        self._client = client
        self._history = history
        self._partitions = partitions
        self._observer: Observer = client.world.observer
        self.stopping = False
        #: When a write to a partition was last acknowledged.
        self.acknowledged_s: dict[TopicPartition, float] = {}
        #: When a partition was last chosen for a write.
        self.chosen_s: dict[TopicPartition, float] = {}

    async def run(self) -> None:
        async for partition in self._partitions_to_write():
            await self._write(partition)

    async def hear_of(self, partition: TopicPartition, leader: int) -> None:
        """Refresh the metadata until it names `leader`, and connect to that broker."""
        while self._client.known_leader(partition) != leader:
            self._client.forget_leader(partition)
            with suppress(ClientError):
                await self._client.leader(partition)

    async def _write(self, partition: TopicPartition) -> None:
        writes = [self._begin(partition) for _ in range(self._client.random.choice(CONCURRENT_REQUESTS))]
        responses = await self._send_once(partition, writes)
        for write, waiting in zip(writes, responses, strict=False):
            self._finish(write, *await self._outcome(partition, waiting))
        for write in writes[len(responses) :]:
            self._finish(write, Kind.FAIL, None)

    async def _partitions_to_write(self) -> AsyncIterator[TopicPartition]:
        """Yield a partition whenever it is time for a write."""
        client = self._client
        pause_s = client.world.scenario.pause_s
        for number in count(1):
            await asyncio.sleep(client.random.uniform(*(pause_s if number % WRITES_BEFORE_REST else REST_S)))
            if self.stopping:
                return
            partition = client.random.choice(self._partitions)
            self.chosen_s[partition] = client.now_s()
            yield partition

    def _begin(self, partition: TopicPartition) -> Write:
        client = self._client
        size = client.random.randint(1, BATCH_RECORDS_MAX)
        write = self._history.begin(client.name, partition, size, client.now_s())
        client.world.loop.note(client.name, "write", write.values)
        return write

    async def _send_once(
        self, partition: TopicPartition, writes: list[Write]
    ) -> "list[asyncio.Future[ProduceResponse]]":
        """Send as many of `writes` as possible, and return their pending responses."""
        client = self._client
        responses = []
        with suppress(ClientError):
            connection, _ = await client.leader(partition)
            for write in writes:
                padding, now_ms = client.random.randrange(VALUE_PADDING_MAX), client.clock.wall_ms()
                responses.append(connection.start(_request(write, padding, now_ms, self.ACKS), version_max=NAMES_ONLY))
        return responses

    async def _outcome(
        self, partition: TopicPartition, waiting: "asyncio.Future[ProduceResponse]"
    ) -> tuple[Kind, int | None]:
        """Return the outcome and the offset of a write from its response."""
        try:
            response = (await waiting).responses[0].partition_responses[0]
        except ClientError:
            self._client.forget_leader(partition)
            return Kind.INFO, None
        code = ErrorCode(response.error_code)
        if code is ErrorCode.NONE:
            return Kind.OK, response.base_offset
        self._observer.count(f"produce {code.name}")
        if code is ErrorCode.DUPLICATE_SEQUENCE_NUMBER:
            return Kind.OK, None
        if code in _FINAL and self._client.world.scenario.nodes_differ:
            raise Violation(f"D1: {self._client.name} got the final error {code.name} from {partition}")
        if code in _SEQUENCE_LOST:
            self._on_lost_sequence(partition, code)
        self._client.forget_leader(partition)
        return (Kind.FAIL if code in _REFUSED else Kind.INFO), None

    def _on_lost_sequence(self, partition: TopicPartition, code: ErrorCode) -> None:
        raise Violation(f"S15: {self._client.name} has no sequence, but got from {partition}: {code.name}")

    def _finish(self, write: Write, outcome: Kind, offset: int | None) -> None:
        now_s = self._client.now_s()
        self._client.world.loop.note(self._client.name, outcome, write.values, offset)
        self._observer.count(f"writes {outcome}")
        self._history.end(write, outcome, offset, now_s)
        if outcome is Kind.OK:
            self.acknowledged_s[write.partition] = now_s
            if offset is not None:
                self._check_committed(write, offset)

    def _check_committed(self, write: Write, offset: int) -> None:
        """S13: an acknowledged record is below some leader's high watermark."""
        end = self._observer.committed_end(write.partition)
        if offset + len(write.values) > end:
            raise Violation(f"S13: {write} acknowledged at {offset}, committed is {end}")


class LeaderOnlyProducer(Producer):
    """Writes with acks=1. An acknowledgement counts only if the leader was replaced before the write."""

    ACKS = 1
    _is_leader_replaced = False

    async def write_to_replaced_leader(self, partition: TopicPartition) -> None:
        self._is_leader_replaced = True
        await self._write(partition)

    def _finish(self, write: Write, outcome: Kind, offset: int | None) -> None:
        self._observer.count(f"writes with acks=1 {outcome}")
        may_be_lost = outcome is Kind.OK and not self._is_leader_replaced
        super()._finish(write, Kind.INFO if may_be_lost else outcome, None)


@dataclass(slots=True)
class _Batch:
    write: Write
    base_sequence: int
    #: The outcome as known so far.
    outcome: Kind = Kind.FAIL


@dataclass(slots=True)
class _PartitionState:
    """One producer's state for one partition."""

    partition: TopicPartition
    next_sequence: int = 0
    #: The unacknowledged batches, in order.
    batches: deque[_Batch] = field(default_factory=deque)
    #: The batches in flight, with their pending responses.
    in_flight: "deque[tuple[_Batch, asyncio.Future[ProduceResponse]]]" = field(default_factory=deque)
    #: The connection to the leader, or None while sending is suspended.
    connection: Connection | None = None
    #: The broker that receives the requests, and the true leader and epoch at the time it was chosen.
    asked: str = ""
    leadership: tuple[int, int] | None = None
    delivery: "asyncio.Task[None] | None" = None


class IdempotentProducer(Producer):
    """Keeps several batches per partition in flight. Gets a new producer id after a delivery timeout."""

    def __init__(self, client: Client, history: History, partitions: list[TopicPartition]) -> None:
        super().__init__(client, history, partitions)
        self._producer_id = -1
        self._producer_epoch = -1
        self._states: dict[TopicPartition, _PartitionState] = {}
        self._gave_up = False

    async def run(self) -> None:
        async for partition in self._partitions_to_write():
            if self._gave_up:
                await self._end()
            if self._producer_id < 0 and not await self._get_producer_id():
                continue
            state = self._states.setdefault(partition, _PartitionState(partition))
            for place in range(self._client.random.choice(BATCHES_IN_A_ROW)):
                if place:
                    await asyncio.sleep(self._client.random.uniform(*BATCH_GAP_S))
                self._add(state)
        await self._end()

    def _add(self, state: _PartitionState) -> None:
        write = self._begin(state.partition)
        state.batches.append(_Batch(write, state.next_sequence))
        state.next_sequence += len(write.values)
        if state.delivery is None or state.delivery.done():
            state.delivery = self._client.world.act(self._deliver(state), f"{self._client.name} {state.partition}")
        else:
            self._send(state)

    async def _get_producer_id(self) -> bool:
        try:
            response = await self._client.ask_anybody(InitProducerIdRequest(transaction_timeout_ms=60_000))
        except ClientError:
            return False
        if response.error_code != ErrorCode.NONE:
            return False
        self._producer_id, self._producer_epoch = response.producer_id, response.producer_epoch
        return True

    async def _end(self) -> None:
        """Drop the producer id once no batch is in flight."""
        for state in self._states.values():
            if state.delivery is not None:
                await state.delivery
            for batch in state.batches:
                self._finish(batch.write, batch.outcome, None)
        self._states.clear()
        self._producer_id, self._gave_up = -1, False

    async def _deliver(self, state: _PartitionState) -> None:
        """Return when all batches are acknowledged, or delivery has timed out on any partition."""
        while state.batches and not self._gave_up:
            if self._client.now_s() > state.batches[0].write.invoked_s + DELIVERY_TIMEOUT_S:
                self._gave_up = True
                return
            await self._send_and_receive(state)
            if state.batches:
                await asyncio.sleep(self._client.random.choice(RETRY_S))

    async def _send_and_receive(self, state: _PartitionState) -> None:
        """Return when all batches are acknowledged, or when one has failed and none is in flight."""
        try:
            state.connection, _ = await self._client.leader(state.partition)
        except ClientError:
            return
        state.asked = state.connection.endpoint.host
        state.leadership = self._observer.leadership(state.partition)
        self._send(state)
        while state.in_flight:
            batch, waiting = state.in_flight[0]
            outcome, offset = await self._outcome(state.partition, waiting)
            state.in_flight.popleft()
            if outcome is Kind.OK:
                self._acknowledge(state, batch, offset)
                self._send(state)
                continue
            state.connection = None
            if outcome is Kind.INFO:
                batch.outcome = outcome
        state.connection = None

    def _send(self, state: _PartitionState) -> None:
        """Send the batches that may be sent now."""
        while state.connection is not None and len(state.in_flight) < min(WINDOW, len(state.batches)):
            batch = state.batches[len(state.in_flight)]
            try:
                response = state.connection.start(self._request_of(batch), version_max=NAMES_ONLY)
            except ClientError:
                state.connection = None
            else:
                state.in_flight.append((batch, response))

    def _on_lost_sequence(self, partition: TopicPartition, code: ErrorCode) -> None:
        """Check a sequence error. Only a deposed leader may be missing the previous batches."""
        state, leadership = self._states[partition], self._observer.leadership(partition)
        if leadership is not None and leadership == state.leadership and state.asked == f"node-{leadership[0]}":
            raise Violation(f"S15: {self._client.name} kept the order, but got from {partition}: {code.name}")

    def _acknowledge(self, state: _PartitionState, batch: _Batch, offset: int | None) -> None:
        if batch.outcome is Kind.INFO:
            self._observer.count("writes repeated after an unknown outcome")
        while state.batches[0] is not batch:
            self._observer.count("writes known by a later one")
            self._finish(state.batches.popleft().write, Kind.OK, None)
        state.batches.popleft()
        self._finish(batch.write, Kind.OK, offset)

    def _request_of(self, batch: _Batch) -> ProduceRequest:
        """Build the request for a batch. A retry has exactly the same bytes."""
        return _request(
            batch.write,
            batch.write.values[0] % VALUE_PADDING_MAX,
            WALL_START_MS + int(batch.write.invoked_s * 1000) - BACKFILL_MS * self._client.world.scenario.nodes_differ,
            producer_id=self._producer_id,
            producer_epoch=self._producer_epoch,
            base_sequence=batch.base_sequence,
        )


class LateProducer(IdempotentProducer):
    """Hears of the present leader between two batches, so that the later batch can pass the earlier one."""

    async def write_in_a_row(self, partition: TopicPartition) -> None:
        client = self._client
        while self._producer_id < 0:
            await self._get_producer_id()
        state = self._states.setdefault(partition, _PartitionState(partition))
        for _ in range(client.random.randint(2, 7)):
            self._add(state)
            await asyncio.sleep(client.random.uniform(*BATCH_GAP_S))
            with suppress(ClientError):
                await client.refresh(partition.topic)
                connection, _ = await client.leader(partition)
                if state.connection not in (None, connection):
                    self._observer.count("changes of leader with batches in flight")
                    state.connection, state.asked = connection, connection.endpoint.host
        await state.delivery
        if state.batches:
            raise Violation(f"L3: {client.name} cannot write to {partition}")


def _request(write: Write, padding: int, now_ms: int, acks: int = -1, **numbers: Any) -> ProduceRequest:
    records = [
        NewRecord(key=b"%d" % value, value=bytes(padding), timestamp=now_ms, headers=()) for value in write.values
    ]
    data = PartitionProduceData(index=write.partition.partition, records=build_batch(records, **numbers))
    topic = TopicProduceData(name=write.partition.topic, partition_data=(data,))
    return ProduceRequest(acks=acks, timeout_ms=PRODUCE_TIMEOUT_MS, topic_data=(topic,))
