"""Producers of the simulated cluster, on the wire.

Owns what a producer may conclude from an answer: acknowledged, certainly refused, or unknown; a write without an answer
stays unknown for ever. One without idempotence never repeats a batch. An idempotent one has several batches of each
partition under way. As librdkafka does, it sends all that were not acknowledged again, under their old sequences and in
their order, once nothing is under way, and takes a batch for written when a later one is.
"""

import asyncio
from collections import deque
from collections.abc import AsyncIterator
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import count
from typing import Any, Final

from broker.log.producer_state import WINDOW
from client.errors import ClientError
from client.network.connection import Connection
from client.verify.history import Kind
from cluster.errors import ErrorCode
from cluster.ids import TopicPartition
from cluster.records.record import NewRecord, build_batch
from cluster.wire.messages.produce import PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData
from cluster.wire.messages.transactions import InitProducerIdRequest
from tests.sim.clients import NAMES_ONLY, PRODUCE_TIMEOUT_MS, Client
from tests.sim.history import History, Write
from tests.sim.host import WALL_START_MS
from tests.sim.invariants import Observer
from tests.sim.loop import Violation

#: How long an idempotent producer repeats one batch.
PATIENCE_S: Final = 8.0
BATCH_RECORDS_MAX: Final = 5
#: A producer rests after so many writes. Only fast ones come to that: most of what their writes meet, they met by then.
WRITES_BEFORE_REST: Final = 200
REST_S: Final = (3.0, 12.0)
#: Requests that a producer without idempotence sends at once. Brokers serve those that arrive together as a burst.
AT_ONCE: Final = (1, 1, 1, 1, 1, 1, 1, 1, 1, 5)
#: Batches that an idempotent producer has for one partition, one soon after the other.
SALVO: Final = (1, 1, 1, 1, 1, 8)
SALVO_GAP_S: Final = (0.0, 0.01)
#: Until it sends again. Who comes soon meets brokers that have not heard yet what others know.
RETRY_S: Final = (0.0005, 0.005, 0.05)
VALUE_PADDING_MAX: Final = 200

#: After these the batch is certainly in no log.
_REFUSED: Final = (
    ErrorCode.NOT_ENOUGH_REPLICAS,
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    ErrorCode.MESSAGE_TOO_LARGE,
    ErrorCode.RECORD_LIST_TOO_LARGE,
    ErrorCode.INVALID_TIMESTAMP,
)
#: No leader tells these to somebody who keeps the order.
_SEQUENCE_LOST: Final = (
    ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER,
    ErrorCode.UNKNOWN_PRODUCER_ID,
    ErrorCode.INVALID_PRODUCER_EPOCH,
)


class Producer:
    """Writes until it is told to stop; mostly one batch at a time."""

    def __init__(self, client: Client, history: History, partitions: list[TopicPartition]) -> None:
        self._client = client
        self._history = history
        self._partitions = partitions
        self._observer: Observer = client.world.observer
        self.stopping = False
        #: When a write to a partition was last acknowledged.
        self.acknowledged_s: dict[TopicPartition, float] = {}

    async def run(self) -> None:
        async for partition in self._occasions():
            writes = [self._begin(partition) for _ in range(self._client.random.choice(AT_ONCE))]
            responses = await self._send_once(partition, writes)
            for write, waiting in zip(writes, responses, strict=False):
                self._finish(write, *await self._judge(partition, waiting))
            for write in writes[len(responses) :]:
                self._finish(write, Kind.FAIL, None)

    async def _occasions(self) -> AsyncIterator[TopicPartition]:
        """Whenever something is to be written: to which partition."""
        client = self._client
        pause_s = client.world.scenario.pause_s
        for number in count(1):
            await asyncio.sleep(client.random.uniform(*(pause_s if number % WRITES_BEFORE_REST else REST_S)))
            if self.stopping:
                return
            yield client.random.choice(self._partitions)

    def _begin(self, partition: TopicPartition) -> Write:
        client = self._client
        size = client.random.randint(1, BATCH_RECORDS_MAX)
        write = self._history.begin(client.name, partition, size, client.now_s())
        client.world.loop.note(client.name, "write", write.values)
        return write

    async def _send_once(
        self, partition: TopicPartition, writes: list[Write]
    ) -> "list[asyncio.Future[ProduceResponse]]":
        """The answers to come, for as many of `writes` as could be sent."""
        client = self._client
        responses = []
        with suppress(ClientError):
            connection, _ = await client.leader(partition)
            for write in writes:
                padding, now_ms = client.random.randrange(VALUE_PADDING_MAX), client.clock.wall_ms()
                responses.append(connection.start(_request(write, padding, now_ms), version_max=NAMES_ONLY))
        return responses

    async def _judge(
        self, partition: TopicPartition, waiting: "asyncio.Future[ProduceResponse]"
    ) -> tuple[Kind, int | None]:
        """What the answer says of a write, and its offset."""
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
        if code in _SEQUENCE_LOST:
            self._on_lost_sequence(partition, code)
        self._client.forget_leader(partition)
        return (Kind.FAIL if code in _REFUSED else Kind.INFO), None

    def _on_lost_sequence(self, partition: TopicPartition, code: ErrorCode) -> None:
        raise Violation(f"S15: {self._client.name} has no sequence, and is told by {partition}: {code.name}")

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
        """S13: what is acknowledged is below some leader's high watermark."""
        end = self._observer.committed_end(write.partition)
        if offset + len(write.values) > end:
            raise Violation(f"S13: {write} acknowledged at {offset}, committed is {end}")


@dataclass(slots=True)
class _Batch:
    write: Write
    base_sequence: int
    #: What is known of it.
    outcome: Kind = Kind.FAIL


@dataclass(slots=True)
class _Lane:
    """What one producer has for one partition."""

    partition: TopicPartition
    next_sequence: int = 0
    #: Not acknowledged yet, in their order.
    batches: deque[_Batch] = field(default_factory=deque)
    #: The first of them, with the answers to come.
    under_way: "deque[tuple[_Batch, asyncio.Future[ProduceResponse]]]" = field(default_factory=deque)
    #: To the leader; None while nothing more may be sent.
    connection: Connection | None = None
    #: Who is asked, and who led when that was chosen, in which epoch.
    asked: str = ""
    leadership: tuple[int, int] | None = None
    delivery: "asyncio.Task[None] | None" = None


class IdempotentProducer(Producer):
    """Has several batches of each partition under way. Takes another producer id when its patience has ended."""

    def __init__(self, client: Client, history: History, partitions: list[TopicPartition]) -> None:
        super().__init__(client, history, partitions)
        self._producer_id = -1
        self._producer_epoch = -1
        self._lanes: dict[TopicPartition, _Lane] = {}
        self._gave_up = False

    async def run(self) -> None:
        async for partition in self._occasions():
            if self._gave_up:
                await self._end()
            if self._producer_id < 0 and not await self._get_producer_id():
                continue
            lane = self._lanes.setdefault(partition, _Lane(partition))
            for place in range(self._client.random.choice(SALVO)):
                if place:
                    await asyncio.sleep(self._client.random.uniform(*SALVO_GAP_S))
                self._add(lane)
        await self._end()

    def _add(self, lane: _Lane) -> None:
        write = self._begin(lane.partition)
        lane.batches.append(_Batch(write, lane.next_sequence))
        lane.next_sequence += len(write.values)
        if lane.delivery is None or lane.delivery.done():
            lane.delivery = self._client.world.act(self._deliver(lane), f"{self._client.name} {lane.partition}")
        else:
            self._send(lane)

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
        """Forget the producer id when nothing is under way any more."""
        for lane in self._lanes.values():
            if lane.delivery is not None:
                await lane.delivery
            for batch in lane.batches:
                self._finish(batch.write, batch.outcome, None)
        self._lanes.clear()
        self._producer_id, self._gave_up = -1, False

    async def _deliver(self, lane: _Lane) -> None:
        """Returns when everything is acknowledged, or the patience for any partition has ended."""
        while lane.batches and not self._gave_up:
            if self._client.now_s() > lane.batches[0].write.invoked_s + PATIENCE_S:
                self._gave_up = True
                return
            await self._converse(lane)
            if lane.batches:
                await asyncio.sleep(self._client.random.choice(RETRY_S))

    async def _converse(self, lane: _Lane) -> None:
        """Returns when everything is acknowledged; or something is not, and nothing is under way."""
        try:
            lane.connection, _ = await self._client.leader(lane.partition)
        except ClientError:
            return
        lane.asked = lane.connection.endpoint.host
        lane.leadership = self._observer.leadership(lane.partition)
        self._send(lane)
        while lane.under_way:
            batch, waiting = lane.under_way[0]
            outcome, offset = await self._judge(lane.partition, waiting)
            lane.under_way.popleft()
            if outcome is Kind.OK:
                self._acknowledge(lane, batch, offset)
                self._send(lane)
                continue
            lane.connection = None
            if outcome is Kind.INFO:
                batch.outcome = outcome
        lane.connection = None

    def _send(self, lane: _Lane) -> None:
        """What may be sent now."""
        while lane.connection is not None and len(lane.under_way) < min(WINDOW, len(lane.batches)):
            batch = lane.batches[len(lane.under_way)]
            try:
                response = lane.connection.start(self._request_of(batch), version_max=NAMES_ONLY)
            except ClientError:
                lane.connection = None
            else:
                lane.under_way.append((batch, response))

    def _on_lost_sequence(self, partition: TopicPartition, code: ErrorCode) -> None:
        """Only a leader that was deposed, and has not heard of it, may miss what came before."""
        lane, leadership = self._lanes[partition], self._observer.leadership(partition)
        if leadership is not None and leadership == lane.leadership and lane.asked == f"node-{leadership[0]}":
            raise Violation(f"S15: {self._client.name} kept the order, and is told by {partition}: {code.name}")

    def _acknowledge(self, lane: _Lane, batch: _Batch, offset: int | None) -> None:
        if batch.outcome is Kind.INFO:
            self._observer.count("writes repeated after an unknown outcome")
        while lane.batches[0] is not batch:
            self._observer.count("writes known by a later one")
            self._finish(lane.batches.popleft().write, Kind.OK, None)
        lane.batches.popleft()
        self._finish(batch.write, Kind.OK, offset)

    def _request_of(self, batch: _Batch) -> ProduceRequest:
        """The same batch has the same bytes each time: a repetition is not another batch."""
        return _request(
            batch.write,
            batch.write.values[0] % VALUE_PADDING_MAX,
            WALL_START_MS + int(batch.write.invoked_s * 1000),
            producer_id=self._producer_id,
            producer_epoch=self._producer_epoch,
            base_sequence=batch.base_sequence,
        )


def _request(write: Write, padding: int, now_ms: int, **numbers: Any) -> ProduceRequest:
    records = [
        NewRecord(key=b"%d" % value, value=bytes(padding), timestamp=now_ms, headers=()) for value in write.values
    ]
    data = PartitionProduceData(index=write.partition.partition, records=build_batch(records, **numbers))
    topic = TopicProduceData(name=write.partition.topic, partition_data=(data,))
    return ProduceRequest(acks=-1, timeout_ms=PRODUCE_TIMEOUT_MS, topic_data=(topic,))
