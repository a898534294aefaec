"""Transactional copiers under faults. Each transaction copies records from one partition to two others and commits the
consumer offset.

Two copiers share a transactional id, so they repeatedly fence each other and return as zombies. After an error, a
copier reinitializes and resumes from the group's committed offset. read_committed consumers must see each record once
and in order in both partitions (T1), never see the end offset decrease (T2), and reach the log end once the faults are
over (T3). No two starts of a copier may get the same producer id and epoch (T4).
"""

import asyncio
import random
from collections import defaultdict
from collections.abc import Awaitable, Callable, Iterable, Iterator
from functools import partial
from typing import Any, Final

from client.errors import ClientError
from client.network.connection import Connection
from cluster.errors import ErrorCode
from cluster.ids import Endpoint, TopicPartition
from cluster.metadata.topic_names import TRANSACTION_STATE
from cluster.records.batch import iterate_batches
from cluster.records.record import ControlType, NewRecord, build_batch, decode_records, parse_end_txn_marker
from cluster.wire.messages.fetch import FetchPartition, FetchRequest, FetchTopic, PartitionData
from cluster.wire.messages.groups import FindCoordinatorRequest
from cluster.wire.messages.list_offsets import ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic
from cluster.wire.messages.offsets import OffsetFetchRequest, OffsetFetchRequestTopic
from cluster.wire.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from cluster.wire.messages.transactions import (
    AddOffsetsToTxnRequest,
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnTopic,
    EndTxnRequest,
    InitProducerIdRequest,
    TxnOffsetCommitRequest,
    TxnOffsetCommitRequestPartition,
    TxnOffsetCommitRequestTopic,
)
from tests.sim.injection.faults import Injector
from tests.sim.injection.strikes import Strikes
from tests.sim.scenario import CopyingPlan, TopicPlan
from tests.sim.simulator.clients import NAMES_ONLY, PRODUCE_TIMEOUT_MS, Client
from tests.sim.simulator.loop import Process, Violation
from tests.sim.simulator.world import World

TARGET: Final = "copied"
TARGET_PLAN: Final = TopicPlan(
    name=TARGET, partitions=2, replication_factor=3, min_insync_replicas=2, group_commit=True, segment_bytes=4096
)
_TARGETS: Final = tuple(TopicPartition(TARGET, number) for number in range(TARGET_PLAN.partitions))
TRANSACTIONAL_ID: Final = "copier"
GROUP: Final = "copies"
TIMEOUT_MS: Final = 3000
_COPIERS: Final = 2
_BATCH_MAX: Final = 20
_FETCH_WAIT_MS: Final = 300
_ABORTS: Final = 0.15
_PAUSE_S: Final = (0.01, 0.3)
#: How long a fenced copier waits before it restarts.
_REST_S: Final = (1.0, 6.0)
_TRANSACTION, _GROUP = 1, 0
_READ_COMMITTED: Final = 1
_LATEST: Final = -1
_SECOND: Final = 2
#: The last API versions of transaction protocol v1.
_PRODUCE_FIRST, _OFFSETS_FIRST, _END_FIRST = 11, 4, 4
_FENCED: Final = (
    ErrorCode.PRODUCER_FENCED,
    ErrorCode.INVALID_PRODUCER_EPOCH,
    ErrorCode.INVALID_PRODUCER_ID_MAPPING,
)
#: Errors that are retried, because the previous transaction is still completing.
_BUSY: Final = (ErrorCode.CONCURRENT_TRANSACTIONS, ErrorCode.UNSTABLE_OFFSET_COMMIT)


class _Refused(Exception):
    """A broker responded with an error code."""

    def __init__(self, code: ErrorCode) -> None:
        super().__init__(code.name)
        self.code = code


def _check(error_code: int) -> None:
    if error_code != ErrorCode.NONE:
        raise _Refused(ErrorCode(error_code))


class Copier:
    """One copier. `on_step` is called with the name of each transaction step before its request is sent.

    `granted` is shared by all copiers, and holds each producer id and epoch that InitProducerId has returned.
    """

    def __init__(
        self,
        client: Client,
        source: TopicPartition,
        plan: CopyingPlan,
        granted: set[tuple[int, int]],
        on_step: Callable[[str], None],
    ) -> None:
        self._client = client
        self._source = source
        #: In protocol v1 the client adds partitions itself and keeps its epoch. In v2 the leaders add them.
        self._adds_partitions = plan.version < _SECOND
        self._granted = granted
        self._on_step = on_step
        self._producer_id, self._epoch = -1, -1
        self._sequences: dict[TopicPartition, int] = defaultdict(int)
        self.stopping = False
        self.committed_s = -1.0

    async def run(self) -> None:
        while not self.stopping:
            try:
                await self._work()
            except ClientError:
                pass
            except _Refused as refused:
                self._count(refused.code.name)
                if refused.code in _FENCED and not self.stopping:
                    await asyncio.sleep(self._client.random.uniform(*_REST_S))
            for partition in (self._source, *_TARGETS):
                self._client.forget_leader(partition)
            await self._client.pause()

    async def _work(self) -> None:
        """Copy until stopped. This and the methods below raise ClientError and _Refused, after which the copier
        restarts.
        """
        await self._begin()
        position = await self._committed()
        while not self.stopping:
            await asyncio.sleep(self._client.random.uniform(*_PAUSE_S))
            found = await fetch(self._client, self._source, position)
            end = min(_end_of(found, position), position + _BATCH_MAX)
            if end == position:
                continue
            await self._write(range(position, end))
            await self._send_offset(end)
            commit = self._client.random.random() >= _ABORTS
            await self._end(commit=commit)
            self._count("commits" if commit else "aborts")
            if commit:
                position = end
                self.committed_s = self._client.now_s()

    async def abandon(self, timeout_s: float) -> None:
        """Leave a transaction open. Raises Violation if none can be started."""
        deadline_s = self._client.now_s() + timeout_s
        while self._client.now_s() < deadline_s:
            try:
                await self._begin()
                await self._write(range(1))
                return
            except (ClientError, _Refused):
                for target in _TARGETS:
                    self._client.forget_leader(target)
                await self._client.pause()
        raise Violation(f"T3: no transaction can be begun within {timeout_s} s")

    def _count(self, what: str) -> None:
        self._client.world.observer.count(f"copier {what}")

    async def _until_free(self, ask: Callable[[], Awaitable[tuple[Any, int]]]) -> Any:
        """Retry `ask`, which returns a response and an error code, until no other transaction blocks it."""
        while True:
            response, code = await ask()
            if code not in _BUSY:
                _check(code)
                return response
            self._count(ErrorCode(code).name)
            await self._client.pause()

    async def _coordinator(self, key_type: int, key: str) -> Connection:
        connection = await self._client.any_connection()
        found = await connection.call(FindCoordinatorRequest(key=key, key_type=key_type), version_max=3)
        _check(found.error_code)
        return await self._client.connection(Endpoint(found.host, found.port))

    async def _begin(self) -> None:
        coordinator = await self._coordinator(_TRANSACTION, TRANSACTIONAL_ID)
        request = InitProducerIdRequest(transactional_id=TRANSACTIONAL_ID, transaction_timeout_ms=TIMEOUT_MS)

        async def ask() -> tuple[Any, int]:
            self._on_step("init")
            response = await coordinator.call(request)
            return response, response.error_code

        response = await self._until_free(ask)
        producer = (response.producer_id, response.producer_epoch)
        if producer in self._granted:
            raise Violation(f"T4: two producers got the id and epoch {producer}")
        self._granted.add(producer)
        self._become(*producer)

    def _become(self, producer_id: int, epoch: int) -> None:
        if (producer_id, epoch) != (self._producer_id, self._epoch):
            self._producer_id, self._epoch = producer_id, epoch
            self._sequences.clear()

    async def _committed(self) -> int:
        coordinator = await self._coordinator(_GROUP, GROUP)
        topics = (OffsetFetchRequestTopic(name=self._source.topic, partition_indexes=(self._source.partition,)),)
        request = OffsetFetchRequest(group_id=GROUP, topics=topics, require_stable=True)

        async def ask() -> tuple[Any, int]:
            response = await coordinator.call(request, version_max=7)
            _check(response.error_code)
            found = response.topics[0].partitions[0]
            return found, found.error_code

        return max((await self._until_free(ask)).committed_offset, 0)

    async def _write(self, keys: range) -> None:
        """Write to the targets one at a time, so that a fault can leave only one of them written."""
        if self._adds_partitions:
            coordinator = await self._coordinator(_TRANSACTION, TRANSACTIONAL_ID)
            topic = AddPartitionsToTxnTopic(name=TARGET, partitions=[target.partition for target in _TARGETS])
            request = AddPartitionsToTxnRequest(
                v3_and_below_transactional_id=TRANSACTIONAL_ID,
                v3_and_below_producer_id=self._producer_id,
                v3_and_below_producer_epoch=self._epoch,
                v3_and_below_topics=(topic,),
            )

            async def ask() -> tuple[Any, int]:
                self._on_step("join")
                response = await coordinator.call(request, version_max=3)
                return response, response.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code

            await self._until_free(ask)
        for target in _TARGETS:
            await self._until_free(partial(self._produce, target, self._batch(target, keys)))
            self._sequences[target] += len(keys)

    def _batch(self, target: TopicPartition, keys: range) -> bytes:
        now_ms = self._client.clock.wall_ms()
        return bytes(
            build_batch(
                [NewRecord(key=b"%d" % key, value=b"", timestamp=now_ms) for key in keys],
                producer_id=self._producer_id,
                producer_epoch=self._epoch,
                base_sequence=self._sequences[target],
                transactional=True,
            )
        )

    async def _produce(self, target: TopicPartition, batch: bytes) -> tuple[Any, int]:
        connection, _ = await self._client.leader(target)
        data = PartitionProduceData(index=target.partition, records=batch)
        request = ProduceRequest(
            transactional_id=TRANSACTIONAL_ID,
            acks=-1,
            timeout_ms=PRODUCE_TIMEOUT_MS,
            topic_data=(TopicProduceData(name=target.topic, partition_data=(data,)),),
        )
        self._on_step("produce")
        response = await connection.call(request, version_max=_PRODUCE_FIRST if self._adds_partitions else NAMES_ONLY)
        return response, response.responses[0].partition_responses[0].error_code

    async def _send_offset(self, offset: int) -> None:
        if self._adds_partitions:
            coordinator = await self._coordinator(_TRANSACTION, TRANSACTIONAL_ID)
            self._on_step("join")
            response = await coordinator.call(
                AddOffsetsToTxnRequest(
                    transactional_id=TRANSACTIONAL_ID,
                    producer_id=self._producer_id,
                    producer_epoch=self._epoch,
                    group_id=GROUP,
                )
            )
            _check(response.error_code)
        coordinator = await self._coordinator(_GROUP, GROUP)
        partition = TxnOffsetCommitRequestPartition(partition_index=self._source.partition, committed_offset=offset)
        request = TxnOffsetCommitRequest(
            transactional_id=TRANSACTIONAL_ID,
            group_id=GROUP,
            producer_id=self._producer_id,
            producer_epoch=self._epoch,
            topics=(TxnOffsetCommitRequestTopic(name=self._source.topic, partitions=(partition,)),),
        )

        async def ask() -> tuple[Any, int]:
            response = await coordinator.call(request, version_max=_OFFSETS_FIRST if self._adds_partitions else 5)
            return response, response.topics[0].partitions[0].error_code

        await self._until_free(ask)

    async def _end(self, *, commit: bool) -> None:
        """End the transaction. Without a response, the group's committed offset later shows the outcome."""
        coordinator = await self._coordinator(_TRANSACTION, TRANSACTIONAL_ID)
        request = EndTxnRequest(
            transactional_id=TRANSACTIONAL_ID,
            producer_id=self._producer_id,
            producer_epoch=self._epoch,
            committed=commit,
        )
        self._on_step("end")
        response = await coordinator.call(request, version_max=_END_FIRST if self._adds_partitions else None)
        _check(response.error_code)
        if not self._adds_partitions:
            self._become(response.producer_id, response.producer_epoch)


async def fetch(client: Client, partition: TopicPartition, position: int, *, isolation_level: int = 0) -> PartitionData:
    """Fetch from `position`. Raises ClientError and _Refused."""
    connection, leader = await client.leader(partition)
    requested = FetchPartition(
        partition=partition.partition,
        current_leader_epoch=leader.epoch,
        fetch_offset=position,
        partition_max_bytes=client.random.choice((1, 1000, 1 << 20)),
    )
    request = FetchRequest(
        max_wait_ms=_FETCH_WAIT_MS,
        min_bytes=1,
        isolation_level=isolation_level,
        topics=(FetchTopic(topic=partition.topic, partitions=(requested,)),),
    )
    response = await connection.call(request, version_max=NAMES_ONLY)
    found: PartitionData = response.responses[0].partitions[0]
    _check(found.error_code)
    return found


def _end_of(found: PartitionData, position: int) -> int:
    """Return the offset after the last record in a response to a fetch from `position`."""
    return max([position, *(header.next_offset for _, header in iterate_batches(_bytes_of(found)))])


def _bytes_of(found: PartitionData) -> bytes:
    records = found.records or b""
    assert isinstance(records, bytes | bytearray | memoryview)
    return bytes(records)


def committed_records(data: bytes, transactions: Iterable[Any], position: int) -> Iterator[Any]:
    """Yield the records from `position` on, skipping the aborted `transactions` as Kafka clients do."""
    aborted = sorted((each.first_offset, each.producer_id) for each in transactions)
    ignored: set[int] = set()
    for at, header in iterate_batches(data):
        while aborted and aborted[0][0] <= header.last_offset:
            ignored.add(aborted.pop(0)[1])
        records = decode_records(data, header, at)
        if header.is_control:
            marker = parse_end_txn_marker(records)
            if marker is not None and marker.control_type is ControlType.ABORT:
                ignored.discard(header.producer_id)
        elif header.producer_id not in ignored:
            yield from (record for record in records if record.offset >= position)


class CommittedReader:
    """Reads one target partition from beginning to end, repeatedly."""

    def __init__(self, client: Client, target: TopicPartition) -> None:
        self._client = client
        self._target = target
        self._position = 0
        #: The number of records seen in this pass, which is also the next expected key.
        self.count = 0
        self._latest = dict.fromkeys((0, _READ_COMMITTED), 0)

    async def run(self) -> None:
        while True:
            try:
                if self._client.random.random() < 0.1:
                    await self.ask_latest(_READ_COMMITTED)
                await self.read()
            except (ClientError, _Refused):
                self._client.forget_leader(self._target)
                await self._client.pause()

    async def read(self) -> None:
        """Fetch once. Raises ClientError and _Refused."""
        found = await fetch(self._client, self._target, self._position, isolation_level=_READ_COMMITTED)
        for record in committed_records(_bytes_of(found), found.aborted_transactions or (), self._position):
            if (key := int(record.key)) != self.count:
                raise Violation(f"T1: {self._target} holds a copy of record {key} where that of {self.count} is due")
            self.count += 1
        self._position = _end_of(found, self._position)

    async def ask_latest(self, isolation_level: int) -> int:
        """Return the end offset at this isolation level. Raises ClientError and _Refused."""
        connection, leader = await self._client.leader(self._target)
        requested = ListOffsetsPartition(
            partition_index=self._target.partition, current_leader_epoch=leader.epoch, timestamp=_LATEST
        )
        request = ListOffsetsRequest(
            replica_id=-1,
            isolation_level=isolation_level,
            topics=(ListOffsetsTopic(name=self._target.topic, partitions=(requested,)),),
        )
        response = (await connection.call(request)).topics[0].partitions[0]
        _check(response.error_code)
        if response.offset < self._latest[isolation_level]:
            raise Violation(
                f"T2: {self._target} ends at {response.offset} for isolation level {isolation_level}, "
                f"and was said to end at {self._latest[isolation_level]}"
            )
        self._latest[isolation_level] = response.offset
        return int(response.offset)

    async def has_read_all(self) -> bool:
        """Return whether all records are read and no transaction is open."""
        try:
            end = await self.ask_latest(0)
            if await self.ask_latest(_READ_COMMITTED) == end:
                while self._position < end:
                    await self.read()
                return True
        except (ClientError, _Refused):
            self._client.forget_leader(self._target)
        await self._client.pause()
        return False


class Copying:
    """The copiers and readers of one run. Does nothing if the scenario has no copiers."""

    def __init__(
        self,
        world: World,
        new_client: Callable[[], tuple[Client, Process]],
        watch: Callable[[Process, Any], "asyncio.Task[Any]"],
    ) -> None:
        self._world = world
        self._new_client = new_client
        self._watch = watch
        self._plan = world.scenario.copying
        self._strikes: Strikes | None = None
        self._granted: set[tuple[int, int]] = set()
        self._copiers: list[Copier] = []
        self._tasks: list[asyncio.Task[Any]] = []

    def start(self, injector: Injector) -> None:
        plan, observer = self._plan, self._world.observer
        if plan is None:
            return
        self._strikes = Strikes(
            self._world,
            plan.strikes,
            TRANSACTION_STATE,
            TRANSACTIONAL_ID,
            random.Random(self._world.scenario.seed * 86_028_121 + 7),
            injector.strike,
            lambda what: observer.count(f"copier {what}"),
        )
        source = TopicPartition(self._world.scenario.topics[0].name, 0)
        for _ in range(_COPIERS):
            client, process = self._new_client()
            copier = Copier(client, source, plan, self._granted, self._strikes.on_step)
            self._copiers.append(copier)
            self._tasks.append(self._watch(process, copier.run()))
        for target in _TARGETS:
            client, process = self._new_client()
            self._watch(process, CommittedReader(client, target).run())

    def calm(self) -> None:
        if self._strikes is not None:
            self._strikes.is_calm = True

    def committed_since(self, since_s: float) -> bool:
        """Return whether a transaction was committed since `since_s`."""
        return not self._copiers or any(copier.committed_s > since_s for copier in self._copiers)

    async def finish(self, timeout_s: float) -> None:
        """Stop all copiers, one with an open transaction, and read all committed records again. Raises Violation."""
        if self._plan is None:
            return
        for copier in self._copiers:
            copier.stopping = True
        await asyncio.gather(*self._tasks)
        client, process = self._new_client()
        source = TopicPartition(self._world.scenario.topics[0].name, 0)
        last = Copier(client, source, self._plan, self._granted, lambda _step: None)
        await self._watch(process, last.abandon(timeout_s))
        counts = []
        for target in _TARGETS:
            client, process = self._new_client()
            reader = CommittedReader(client, target)
            await self._watch(process, _read_all(reader, timeout_s))
            counts.append(reader.count)
        if len(set(counts)) != 1:
            raise Violation(f"T1: the targets hold {counts} copies")
        self._world.observer.count("copier runs that end with copies" if counts[0] else "copier runs without copies")


async def _read_all(reader: CommittedReader, timeout_s: float) -> None:
    deadline_s = asyncio.get_running_loop().time() + timeout_s
    while not await reader.has_read_all():
        if asyncio.get_running_loop().time() > deadline_s:
            raise Violation(f"T3: a transaction is open {timeout_s} s after the last copier stopped")
