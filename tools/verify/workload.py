"""A workload of numbered producers and readers, for any Kafka-compatible cluster.

The producers write at a steady rate while the readers follow the topic. At the end the topic is read again from the
start of the run, and `report` compares that with the acknowledgements. A value holds the run's id and the record's
number, so the records of other writers are ignored.
"""

import asyncio
import itertools
import secrets
import time
from collections import deque
from collections.abc import Callable, Mapping
from contextlib import AsyncExitStack, nullcontext, suppress
from dataclasses import dataclass
from functools import partial
from typing import Final

from client.admin.admin import Admin, NewTopic
from client.admin.topic_defaults import with_safe_min_isr
from client.config import CONSUMER_KEYS, PRODUCER_KEYS, Setting, consumer_config, producer_config
from client.consumer.consumer import Consumer
from client.consumer.record_reader import ConsumerRecord
from client.errors import AbortableError, ClientError, timed_out
from client.network.client import Cluster
from client.network.current_leaders import confirm_leaders, describe_unconfirmed
from client.network.metadata import Leader
from client.offsets import LATEST
from client.producer.closing import closing_soon
from client.producer.producer import Producer, RecordMetadata
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from tools.admin_calls import checked
from tools.verify.history import Kind, Operation
from tools.verify.report import Report, Write, make_report

#: A run ends after this many records, because checking them needs about a kilobyte of memory for each.
RECORDS_MAX: Final = 500_000
#: Shorter stalls count for the longest stall, but are not worth a message: a busy machine causes them too.
NOTABLE_STALL_S: Final = 0.25
_WARM_UP_MS: Final = 3000
_RECORDS_PER_TRANSACTION: Final = 10
#: Every fifth transaction is aborted on purpose, to check that readers never see it.
_ABORT_EVERY: Final = 5
#: The final read waits this long for acknowledged records above the high watermark, as acks=1 can leave them.
_GRACE_S: Final = 5.0
_CHECK_STATUS: Final = "check the cluster's status"
#: The clients retry quickly, so that a stall measures the cluster and not their backoff.
_QUICK_RETRIES: Final = {"retry.backoff.ms": 20, "retry.backoff.max.ms": 100, "request.timeout.ms": 5000}


@dataclass(frozen=True, slots=True, kw_only=True)
class WorkloadSettings:
    """What a workload writes and how. `partitions` and `replication_factor` apply only if the topic is new."""

    topic: str
    partitions: int = 3
    #: None means three, or the number of brokers if there are fewer.
    replication_factor: int | None = None
    producers: int = 1
    readers: int = 1
    #: The rate of all producers together.
    records_per_second: int = 500
    acks: str = "all"
    idempotent: bool = True
    transactional: bool = False
    #: After the last write, the time allowed for its acknowledgement, and for each step of the final read.
    timeout_ms: int = 60_000


@dataclass(frozen=True, slots=True)
class Stall:
    """A time in which a partition had a pending write and acknowledged none."""

    partition: int
    began_s: float
    ended_s: float

    @property
    def duration_s(self) -> float:
        return self.ended_s - self.began_s


class Workload:
    """One run. Use it with `async with`, which starts the load, and call `finish` for the result.

    `client_config` may mix producer and consumer settings. `on_stall` gets the stall that each acknowledgement ends,
    however short. Entering raises KafkaError and ConfigError.
    """

    def __init__(
        self,
        client_config: Mapping[str, Setting],
        settings: WorkloadSettings,
        on_stall: Callable[[Stall], None] = lambda stall: None,
    ) -> None:
        self.settings = settings
        #: All writes so far, indexed by record number.
        self.writes: list[Write] = []
        #: The readers' polls, and after `finish` the final read.
        self.reads: list[Operation] = []
        self.acknowledged = 0
        self.longest_stall_s = 0.0
        #: True if this run created the topic.
        self.created_topic = False
        #: The latest error of a producer or reader.
        self.last_error: KafkaError | None = None
        self._config = {**client_config, **_QUICK_RETRIES}
        self._on_stall = on_stall
        self._run_id = secrets.token_hex(4)
        self._prefix = b'{"run":"%s","n":' % self._run_id.encode()
        self._start_offsets: dict[TopicPartition, int] = {}
        #: By partition: the writes from the oldest pending one on, and the time of the last acknowledgement.
        self._pending: dict[int, deque[Write]] = {}
        self._last_ack_s: dict[int, float] = {}
        self._read_numbers: set[int] = set()
        #: By partition, the highest offset that a reader has seen.
        self._read_offsets: dict[int, int] = {}
        #: The acknowledged writes that no reader has seen yet, by number.
        self._unread: dict[int, Write] = {}
        self._stopping = False
        self._producers: list[asyncio.Task[None]] = []
        self._readers: list[asyncio.Task[None]] = []
        self._exit_stack = AsyncExitStack()

    async def __aenter__(self) -> "Workload":
        async with AsyncExitStack() as stack:
            self._admin = await stack.enter_async_context(Admin(self._settings_for(PRODUCER_KEYS, CONSUMER_KEYS)))
            await self._prepare_topic()
            stack.push_async_callback(self._cancel_tasks)
            self._readers = [asyncio.create_task(self._read(n)) for n in range(self.settings.readers)]
            self._producers = [asyncio.create_task(self._produce(n)) for n in range(self.settings.producers)]
            self._exit_stack = stack.pop_all()
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self._exit_stack.aclose()

    @property
    def is_writing(self) -> bool:
        """False once a client has failed or RECORDS_MAX is reached. Call `finish` then."""
        return not any(task.done() for task in (*self._producers, *self._readers))

    @property
    def read_back(self) -> int:
        """The number of acknowledged records that a reader has seen."""
        return self.acknowledged - len(self._unread)

    def lost_so_far(self) -> int:
        """Count the acknowledged records whose offsets the readers have passed without seeing them."""
        return sum(
            write.offset is not None and write.offset <= self._read_offsets.get(write.partition, -1)
            for write in self._unread.values()
        )

    @property
    def partition_count(self) -> int:
        return len(self._pending)

    def current_stalls(self) -> list[Stall]:
        """Return the notable stalls that have not ended yet, as they are up to now."""
        now_s = time.monotonic()
        waits = (Stall(key, self._waiting_since_s(each[0]), now_s) for key, each in self._pending.items() if each)
        return [wait for wait in waits if wait.duration_s >= NOTABLE_STALL_S]

    async def finish(self) -> Report:
        """Stop writing, read the topic again and return the verdict. Raises KafkaError if that is not possible."""
        self._stopping = True
        done, _ = await asyncio.wait(self._producers, timeout=self.settings.timeout_ms / 1000)
        # Writes that are still pending keep an unknown outcome.
        await self._cancel_tasks()
        for task in (*done, *self._readers):
            if not task.cancelled():
                task.result()
        final_read, leaders = await self._final_read()
        self.reads.append(final_read)
        settings = self.settings
        return await asyncio.to_thread(
            make_report, self.writes, self.reads, idempotent=settings.idempotent, acks=settings.acks, leaders=leaders
        )

    async def _cancel_tasks(self) -> None:
        for task in (*self._producers, *self._readers):
            task.cancel()
        await asyncio.gather(*self._producers, *self._readers, return_exceptions=True)

    def _settings_for(self, *key_tables: Mapping[str, object]) -> dict[str, Setting]:
        """Return the client settings that all of `key_tables` know."""
        return {name: value for name, value in self._config.items() if all(name in keys for keys in key_tables)}

    async def _prepare_topic(self) -> None:
        """Create the topic unless it exists, and note where its partitions end."""
        name = self.settings.topic
        if isinstance((await self._admin.describe_topics([name]))[name], KafkaError):
            cluster = await self._admin.describe_cluster()
            replicas = self.settings.replication_factor or min(3, len(cluster.brokers) + len(cluster.fenced))
            topic = NewTopic(name=name, partitions=self.settings.partitions, replication_factor=replicas)
            await self._admin.create_topic(await with_safe_min_isr(self._admin, topic))
            self.created_topic = True
        partitions = [TopicPartition(name, number) for number in (await self._admin.wait_for_topic(name)).partitions]
        self._pending = {each.partition: deque() for each in partitions}
        self._start_offsets = dict.fromkeys(partitions, 0)
        if not self.created_topic:
            self._start_offsets = await self._high_watermarks(self._admin)

    async def _high_watermarks(self, admin: Admin) -> dict[TopicPartition, int]:
        latest = dict.fromkeys(self._start_offsets, LATEST)
        ends = await admin.list_offsets(latest, timeout_ms=self.settings.timeout_ms)
        return {partition: checked(end).offset for partition, end in ends.items()}

    # Writing.

    async def _produce(self, index: int) -> None:
        settings = self.settings
        config = {"linger.ms": 0} | self._settings_for(PRODUCER_KEYS)
        config |= {"acks": settings.acks, "enable.idempotence": settings.idempotent}
        if settings.transactional:
            config |= {"transactional.id": f"{settings.topic}-{self._run_id}-{index}", "transaction.timeout.ms": 30_000}
        records_per_step = _RECORDS_PER_TRANSACTION if settings.transactional else 1
        step_s = records_per_step * settings.producers / settings.records_per_second
        while self._has_work():
            try:
                cluster = Cluster(producer_config(config))
                async with closing_soon(Producer(config, cluster=cluster)) as producer:
                    await self._warm_up(producer)
                    due_s = time.monotonic()
                    for step in itertools.count(1):
                        if not self._has_work():
                            break
                        if settings.transactional:
                            await self._write_transaction(producer, index, abort=step % _ABORT_EVERY == 0)
                        else:
                            await self._send(
                                producer, self._new_write(index, None), partial(self._on_delivery, cluster)
                            )
                        # After a long wait, catch up by at most a second's worth of records.
                        due_s = max(due_s + step_s, time.monotonic() - 1.0)
                        await asyncio.sleep(max(0.0, due_s - time.monotonic()))
            except KafkaError as error:
                if not self.acknowledged and not isinstance(error, AbortableError) and not error.code.retriable:
                    raise
                # Continue with a new producer, which also ends the transaction that this one left open.
                self.last_error = error
                await asyncio.sleep(0.1)

    async def _warm_up(self, producer: Producer) -> None:
        """Write one unnumbered record to each partition, so that connecting does not count as a stall."""
        async with producer.transaction() if self.settings.transactional else nullcontext():
            for partition in self._pending:
                await producer.send(self.settings.topic, b'{"warm-up":true}', partition=partition)
            with suppress(KafkaError):
                await producer.flush(timeout_ms=_WARM_UP_MS)
        if producer.counters.first_error is not None:
            raise producer.counters.first_error

    def _has_work(self) -> bool:
        return not self._stopping and len(self.writes) < RECORDS_MAX

    def _new_write(self, producer: int, transaction: int | None) -> Write:
        number = len(self.writes)
        write = Write(number, producer, number % len(self._pending), time.monotonic(), transaction)
        self.writes.append(write)
        self._pending[write.partition].append(write)
        return write

    async def _send(
        self,
        producer: Producer,
        write: Write,
        on_delivery: Callable[[Write, RecordMetadata | None, KafkaError | None], None],
    ) -> None:
        value = b"%s%d}" % (self._prefix, write.number)
        try:
            await producer.send(
                self.settings.topic, value, partition=write.partition, on_delivery=partial(on_delivery, write)
            )
        except KafkaError:
            self._end_write(write, Kind.INFO)
            raise

    def _on_delivery(
        self, cluster: Cluster, write: Write, metadata: RecordMetadata | None, error: KafkaError | None
    ) -> None:
        write.leader = cluster.metadata.leader(TopicPartition(self.settings.topic, write.partition))
        self._note_offset(write, metadata, error)
        # A failed write may still have been stored, and acks=0 promises nothing.
        self._end_write(write, Kind.OK if error is None and self.settings.acks != "0" else Kind.INFO)

    def _note_offset(self, write: Write, metadata: RecordMetadata | None, error: KafkaError | None) -> None:
        self.last_error = error or self.last_error
        if metadata is not None and metadata.offset >= 0:
            write.offset = metadata.offset

    async def _write_transaction(self, producer: Producer, index: int, *, abort: bool) -> None:
        await producer.begin()
        writes: list[Write] = []
        outcome = Kind.FAIL
        try:
            for _ in range(_RECORDS_PER_TRANSACTION):
                writes.append(self._new_write(index, writes[0].number if writes else len(self.writes)))
                await self._send(producer, writes[-1], self._note_offset)
            if abort:
                await producer.flush()
                await producer.abort()
            else:
                outcome = Kind.INFO
                await producer.commit()
                outcome = Kind.OK
        finally:
            for write in writes:
                self._end_write(write, outcome)

    def _end_write(self, write: Write, kind: Kind) -> None:
        if write.ended_s is not None:
            return
        write.kind, write.ended_s = kind, time.monotonic()
        pending = self._pending[write.partition]
        while pending and pending[0].ended_s is not None:
            pending.popleft()
        if kind is not Kind.OK:
            return
        self.acknowledged += 1
        if write.number not in self._read_numbers:
            self._unread[write.number] = write
        stall = Stall(write.partition, self._waiting_since_s(write), write.ended_s)
        self._last_ack_s[write.partition] = write.ended_s
        self.longest_stall_s = max(self.longest_stall_s, stall.duration_s)
        self._on_stall(stall)

    def _waiting_since_s(self, write: Write) -> float:
        return max(write.sent_s, self._last_ack_s.get(write.partition, 0.0))

    # Reading.

    def _consumer_config(self) -> dict[str, Setting]:
        own: dict[str, Setting] = {
            "isolation.level": "read_committed",
            "auto.offset.reset": "earliest",
            "max.poll.records": 10_000,
        }
        return self._settings_for(CONSUMER_KEYS) | own | {"group.id": "", "enable.auto.commit": False}

    def _consumer(self, cluster: Cluster | None = None) -> Consumer:
        """Return a consumer at the start of the run. If the log is truncated below its position, it starts over."""
        consumer = Consumer(self._consumer_config(), cluster=cluster)
        consumer.assign(self._start_offsets)
        for partition, offset in self._start_offsets.items():
            consumer.seek(partition, offset)
        return consumer

    def _own_reads(self, records: list[ConsumerRecord]) -> list[tuple[str, int, int]]:
        """Return (partition, offset, number) for the records of this run. A malformed number becomes -1."""
        reads = []
        for record in records:
            if record.value is not None and record.value.startswith(self._prefix):
                digits = record.value[len(self._prefix) : -1]
                reads.append((str(record.partition), record.offset, int(digits) if digits.isdigit() else -1))
        return reads

    async def _read(self, index: int) -> None:
        async with self._consumer() as consumer:
            while True:
                try:
                    reads = self._own_reads(await consumer.poll(1000))
                except KafkaError as error:
                    if error.code is ErrorCode.TOPIC_AUTHORIZATION_FAILED:
                        raise
                    self.last_error = error
                    reads = []
                if reads:
                    self.reads.append(Operation(process=f"reader-{index}", kind=Kind.OK, reads=tuple(reads)))
                for partition, offset, number in reads:
                    self._read_numbers.add(number)
                    self._unread.pop(number, None)
                    self._read_offsets[int(partition)] = max(offset, self._read_offsets.get(int(partition), -1))
                # Reading in larger batches leaves the CPU to the cluster under test.
                await asyncio.sleep(0.05)

    async def _final_read(self) -> tuple[Operation, dict[int, Leader | None]]:
        """Read the topic again. Return the records, and the leader of each partition.

        A leader that is cut off lacks the newest records, so a record counts as missing only once the leaders are
        confirmed after the read. Raises KafkaError if they cannot be.
        """
        topic, give_up_s = self.settings.topic, time.monotonic() + self.settings.timeout_ms / 1000
        acknowledged = [write for write in self.writes if write.kind is Kind.OK]
        while True:
            cluster = Cluster(consumer_config(self._consumer_config()))
            async with self._consumer(cluster) as consumer:
                await confirm_leaders(cluster, [topic])
                leaders = self._leaders(cluster)
                reads = await self._read_to_end(consumer, Admin(cluster=cluster))
                result = Operation(process="final-reader", kind=Kind.OK, reads=tuple(reads), final=True)
                stored = {number for _, _, number in reads}
                short = {write.partition for write in acknowledged if write.number not in stored}
                if not short:
                    return result, leaders
                unconfirmed = await confirm_leaders(cluster, [topic])
                unconfirmed = {key: silent for key, silent in unconfirmed.items() if key.partition in short}
                if not unconfirmed and self._leaders(cluster) == leaders:
                    return result, leaders
            if time.monotonic() > give_up_s:
                reason = describe_unconfirmed(unconfirmed) if unconfirmed else "the leaders keep changing"
                raise ClientError(
                    ErrorCode.LEADER_NOT_AVAILABLE, f"no verdict; {reason}", subject=topic, advice=_CHECK_STATUS
                )

    def _leaders(self, cluster: Cluster) -> dict[int, Leader | None]:
        return {each.partition: cluster.metadata.leader(each) for each in self._start_offsets}

    async def _read_to_end(self, consumer: Consumer, admin: Admin) -> list[tuple[str, int, int]]:
        """Read every partition up to its high watermark, and then wait briefly for missing acknowledged records."""
        ends = await self._high_watermarks(admin)
        missing = {write.number for write in self.writes if write.kind is Kind.OK}
        reads: list[tuple[str, int, int]] = []
        progress_s = time.monotonic()
        while ends or (missing and time.monotonic() < progress_s + _GRACE_S):
            records = await consumer.poll(100)
            own = self._own_reads(records)
            reads += own
            missing.difference_update(number for _, _, number in own)
            if own or (records and ends):
                progress_s = time.monotonic()
            ends = {each: end for each, end in ends.items() if await consumer.position(each) < end}
            if ends and time.monotonic() > progress_s + self.settings.timeout_ms / 1000:
                raise timed_out(", ".join(map(str, ends)), "the final read did not reach the end", _CHECK_STATUS)
        return reads
