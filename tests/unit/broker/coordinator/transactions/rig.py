"""A transaction coordinator's shard with fake collaborators."""

from broker.coordinator.effects import Effects, Now
from broker.coordinator.open_transactions import Producer
from broker.coordinator.transactions.shard import (
    AddPartitions,
    Decision,
    TransactionConfig,
    TransactionContext,
    TransactionShard,
)
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from cluster.metadata.image import MetadataImage
from cluster.wire.messages.transactions import EndTxnRequest, InitProducerIdRequest

WALL_MS = 1_700_000_000_000
TIMEOUT_MS = 30_000
ID = "tx"
PARTITIONS = tuple(TopicPartition("t", number) for number in range(4))


class StoringWaiter:
    """A waiter that stores one response or error code."""

    def __init__(self) -> None:
        self.response = None
        self.code = None

    def respond(self, response) -> None:
        assert self.response is self.code is None
        self.response = response

    def fail(self, code: ErrorCode) -> None:
        assert self.response is self.code is None
        self.code = code


class FakeMarkerSender:
    """Collects decisions in place of the marker sender."""

    def __init__(self) -> None:
        self.decided: list[Decision] = []

    def respond(self, decided: Decision) -> None:
        self.decided.append(decided)

    def fail(self, code: ErrorCode) -> None:
        raise AssertionError("everything is replicated here")


class ShardRig:
    """A shard whose records are always written and replicated at once."""

    def __init__(self, level: int = 2, **config) -> None:
        self.time_ms = 0
        self.wall_ms = WALL_MS
        self.ids = iter(range(1000, 2000))
        self.markers = FakeMarkerSender()
        image = MetadataImage(features={"transaction.version": level})
        self.context = TransactionContext(TransactionConfig(**config), lambda: next(self.ids), self.markers, image)
        self.records: list = []
        self.log_lines: list[str] = []
        self.shard = self.load()

    def load(self) -> TransactionShard:
        shard = TransactionShard(self.context)
        latest = {record.key: record.value for record in self.records}
        for key, value in latest.items():
            shard.replay(key, value)
        self.carry_out(shard.on_loaded(self.now))
        return shard

    @property
    def now(self) -> Now:
        return Now(self.time_ms, self.wall_ms + self.time_ms)

    def carry_out(self, effects) -> None:
        for step in (effects,) if isinstance(effects, Effects) else effects:
            self.records += step.records
            self.log_lines += step.log_lines
            for reply in step.replies:
                reply.waiter.respond(reply.response)

    def ask(self, event) -> StoringWaiter:
        waiter = StoringWaiter()
        try:
            self.carry_out(event(waiter))
        except KafkaError as error:
            waiter.fail(error.code)
        return waiter

    def init(self, timeout_ms: int = TIMEOUT_MS, **producer_fields) -> StoringWaiter:
        request = InitProducerIdRequest(transactional_id=ID, transaction_timeout_ms=timeout_ms, **producer_fields)
        return self.ask(lambda waiter: self.shard.init_producer_id(self.now, request, waiter))

    def begin(self) -> Producer:
        response = self.init().response
        return Producer(response.producer_id, response.producer_epoch)

    def join(self, producer: Producer, *partitions: TopicPartition, version: int = 2) -> StoringWaiter:
        joining = AddPartitions(ID, producer, partitions, version)
        return self.ask(lambda waiter: self.shard.join(self.now, joining, "joined", waiter))

    def end(self, producer: Producer, *, commit: bool, version: int = 2) -> StoringWaiter:
        request = EndTxnRequest(
            transactional_id=ID,
            producer_id=producer.producer_id,
            producer_epoch=producer.producer_epoch,
            committed=commit,
        )
        return self.ask(lambda waiter: self.shard.end(self.now, request, version, waiter))

    def complete(self) -> None:
        """Report that all markers of the latest decision are written."""
        assert self.ask(lambda waiter: self.shard.complete(self.now, self.markers.decided[-1], waiter)).code is None

    def advance(self, by_ms: int) -> None:
        until_ms = self.time_ms + by_ms
        while (due_ms := self.shard.next_deadline_ms) is not None and due_ms <= until_ms:
            self.time_ms = max(self.time_ms, due_ms)
            self.carry_out(self.shard.on_time(self.now))
        self.time_ms = until_ms

    @property
    def state(self) -> str:
        return self.ask(lambda waiter: self.shard.describe(ID, waiter)).response.transaction_state
