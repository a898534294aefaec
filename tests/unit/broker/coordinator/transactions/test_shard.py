"""A transaction shard: its state survives a failover, and every decision is completed."""

from collections import Counter
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from broker.coordinator.effects import Effects, Now
from broker.coordinator.open_transactions import Producer
from broker.coordinator.transactions.shard import (
    AddPartitions,
    Decision,
    TransactionConfig,
    TransactionContext,
    TransactionShard,
)
from broker.coordinator.transactions.transaction import State, initialized, transaction_record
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


class Log:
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

    def init(self, timeout_ms: int = TIMEOUT_MS, **own) -> StoringWaiter:
        request = InitProducerIdRequest(transactional_id=ID, transaction_timeout_ms=timeout_ms, **own)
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


def test_a_commit_is_sent_to_every_partition_and_acknowledged_immediately():
    log = Log()
    producer = log.begin()
    assert log.join(producer, *PARTITIONS[:2]).response == "joined"
    ended = log.end(producer, commit=True)
    assert (ended.response.error_code, ended.response.producer_epoch) == (0, producer.producer_epoch + 1)
    assert log.markers.decided == [Decision(ID, Producer(producer.producer_id, 1), True, PARTITIONS[:2], 2)]
    assert log.state == "PrepareCommit"
    log.complete()
    assert log.state == "CompleteCommit"


def test_a_request_waits_while_markers_are_in_flight():
    log = Log()
    producer = log.begin()
    log.join(producer, PARTITIONS[0])
    log.end(producer, commit=True)
    following = log.join(Producer(producer.producer_id, 1), PARTITIONS[1])
    assert following.response is following.code is None
    log.complete()
    assert following.response == "joined"
    assert log.state == "Ongoing"


def test_a_transaction_that_is_waiting_to_start_can_be_aborted():
    """librdkafka can abort while partitions are being added. A response about the previous transaction would be
    fatal.
    """
    log = Log()
    producer = log.begin()
    log.join(producer, PARTITIONS[0])
    log.end(producer, commit=True, version=0)
    following, aborted = log.join(producer, PARTITIONS[1]), log.end(producer, commit=False, version=0)
    assert aborted.response is aborted.code is None
    log.complete()
    assert (following.response, aborted.response.error_code) == ("joined", 0)
    assert [decided.committed for decided in log.markers.decided] == [True, False]


def test_an_immediate_abort_of_the_next_transaction_is_not_mistaken_for_a_retry():
    """The producer has nothing to abort, but cannot know that."""
    log = Log()
    producer = log.begin()
    log.join(producer, PARTITIONS[0])
    log.end(producer, commit=True)
    aborted = log.end(Producer(producer.producer_id, 1), commit=False)
    assert aborted.response is aborted.code is None
    log.complete()
    assert aborted.response.producer_epoch == 2


def test_a_producer_with_a_new_id_also_waits_for_the_markers():
    """The producer's epochs are exhausted, so it got a new id in the response to its commit."""
    log = Log()
    last = replace(initialized(None, None, TIMEOUT_MS, WALL_MS, lambda: 7), producer_epoch=2**15 - 2)
    log.records.append(transaction_record(ID, last, 2))
    log.shard = log.load()
    log.join(last.producer, PARTITIONS[0])
    response = log.end(last.producer, commit=True).response
    following = log.join(Producer(response.producer_id, response.producer_epoch), PARTITIONS[1])
    assert following.response is following.code is None
    log.complete()
    assert (following.response, log.state) == ("joined", "Ongoing")


def test_waiting_for_markers_times_out_with_concurrent_transactions():
    log = Log()
    producer = log.begin()
    log.join(producer, PARTITIONS[0])
    log.end(producer, commit=True)
    following = log.join(Producer(producer.producer_id, 1), PARTITIONS[1])
    log.advance(200)
    assert following.code is ErrorCode.CONCURRENT_TRANSACTIONS


def test_a_new_producer_waits_until_the_open_transaction_is_aborted():
    log = Log()
    zombie = log.begin()
    log.join(zombie, PARTITIONS[0])
    successor = log.init()
    assert successor.response is None
    assert [decided.committed for decided in log.markers.decided] == [False]
    log.complete()
    assert successor.response.producer_epoch > zombie.producer_epoch + 1
    assert log.join(zombie, PARTITIONS[0]).code is ErrorCode.PRODUCER_FENCED
    assert log.end(zombie, commit=True).code is ErrorCode.PRODUCER_FENCED


#: Steps of a producer that has epoch 2, and what Apache Kafka 4.3.1 answers to each InitProducerId: the epoch, or
#: "fenced". `init:E` sends the producer's id with epoch E, `init` sends neither.
EPOCH_REQUESTS = [
    ("init:2 init:2 init:3 init:2", [3, 3, 4, "fenced"]),
    ("init:1 init:3", ["fenced", "fenced"]),
    ("open:2 init:2 init:2", [3, 3]),
    ("open:2 init:1", ["fenced"]),
    ("open:2 init init:2 init:3", [4, "fenced", "fenced"]),
    ("open:2 commit:2 init:2 init:2", [3, 3]),
    ("open:2 abort:2 init:2 init:2", [3, 3]),
    ("open:2 timeout init:2 init:2 init:3", [3, 3, 4]),
    ("open:2 timeout abort:2 init:2", [3]),
    ("open:2 timeout commit:2 init:2", [3]),
    ("open:2 timeout init init:2", [4, "fenced"]),
    ("init:2 open:3 init:2", [3, "fenced"]),
]


@pytest.mark.parametrize("reloads", [False, True], ids=["one coordinator", "failovers"])
@pytest.mark.parametrize("version", [0, 2])
@pytest.mark.parametrize(("steps", "expected"), EPOCH_REQUESTS)
def test_a_producer_that_asks_for_a_new_epoch_is_answered_as_by_kafka(steps, expected, version, reloads):
    log = Log()
    producer_id = [log.begin() for _ in range(3)][-1].producer_id
    responses = []
    for step in steps.split():
        verb, _, epoch = step.partition(":")
        producer = Producer(producer_id, int(epoch or -1))
        if verb == "init":
            responses.append(log.init(**producer._asdict()) if epoch else log.init())
        elif verb == "open":
            assert log.join(producer, PARTITIONS[0], version=version).response == "joined"
        elif verb == "timeout":
            log.advance(TIMEOUT_MS)
        else:
            log.end(producer, commit=verb == "commit", version=version)
        if log.state.startswith("Prepare"):
            log.complete()
        if reloads:
            log.shard = log.load()
    fenced = ErrorCode.PRODUCER_FENCED
    assert ["fenced" if each.code is fenced else each.response.producer_epoch for each in responses] == expected


@pytest.mark.parametrize("version", [0, 2])
@pytest.mark.parametrize("epoch", [0, 2**15 - 2], ids=["first epoch", "last epoch"])
def test_a_producer_aborts_its_own_transaction_by_asking_for_a_new_epoch(epoch, version):
    """The markers take so long that the producer has to retry the request."""
    log = Log()
    known = replace(initialized(None, None, TIMEOUT_MS, WALL_MS, lambda: 7), producer_epoch=epoch)
    log.records.append(transaction_record(ID, known, 2))
    log.shard = log.load()
    log.join(known.producer, PARTITIONS[0], version=version)
    early = log.init(**known.producer._asdict())
    log.advance(200)
    assert early.code is ErrorCode.CONCURRENT_TRANSACTIONS
    assert [decided.committed for decided in log.markers.decided] == [False]
    log.complete()
    response = log.init(**known.producer._asdict()).response
    assert log.end(known.producer, commit=True, version=version).code is not None
    renewed = Producer(response.producer_id, response.producer_epoch)
    assert renewed != known.producer
    assert log.join(renewed, PARTITIONS[0], version=version).response == "joined"


def test_a_transaction_times_out_even_after_a_failover():
    log = Log()
    producer = log.begin()
    log.join(producer, PARTITIONS[0])
    log.advance(TIMEOUT_MS - 1)
    assert log.state == "Ongoing"
    log.shard = log.load()
    log.advance(1)
    assert log.state == "PrepareAbort"
    assert "30000 ms" in log.log_lines[-1]


def test_a_transaction_with_a_future_start_time_still_times_out():
    """The clock of the next coordinator is five days behind."""
    log = Log()
    log.join(log.begin(), PARTITIONS[0])
    log.wall_ms -= 5 * 24 * 3600 * 1000
    log.shard = log.load()
    log.advance(TIMEOUT_MS)
    assert log.state == "PrepareAbort"


def test_a_new_coordinator_completes_a_decided_transaction():
    log = Log()
    producer = log.begin()
    log.join(producer, PARTITIONS[0])
    log.end(producer, commit=True)
    log.shard = log.load()
    assert log.markers.decided[0] == log.markers.decided[1]
    log.complete()
    log.shard = log.load()
    assert len(log.markers.decided) == 2


def test_a_decision_is_resent_until_its_markers_are_written():
    """The marker sender does not receive a decision whose replication timed out."""
    log = Log()
    producer = log.begin()
    log.join(producer, PARTITIONS[0])
    log.end(producer, commit=True)
    log.advance(5000)
    assert len(log.markers.decided) > 1
    assert len(set(log.markers.decided)) == 1
    log.complete()
    reported = len(log.markers.decided)
    log.advance(TIMEOUT_MS)
    assert len(log.markers.decided) == reported


def test_idle_ids_expire_but_open_transactions_do_not():
    log = Log(expiration_ms=10_000, expiration_check_interval_ms=1000, timeout_ms_max=10**9)
    log.init(timeout_ms=10**9)
    log.advance(11_000)
    assert str(log.shard) == "0 transactional ids"
    assert log.records[-1].value is None
    producer = Producer(log.init(timeout_ms=10**9).response.producer_id, 0)
    log.join(producer, PARTITIONS[0])
    log.advance(50_000)
    assert log.state == "Ongoing"


def test_a_timeout_that_is_not_allowed_is_refused():
    log = Log(timeout_ms_max=5000)
    assert log.init(timeout_ms=5001).code is log.init(timeout_ms=0).code is ErrorCode.INVALID_TRANSACTION_TIMEOUT


@pytest.mark.parametrize("level", [1, 2])
@given(steps=st.lists(st.tuples(st.integers(0, 6), st.integers(0, 3)), max_size=40))
def test_a_reload_matches_the_live_state_and_no_decision_is_reversed(level, steps):
    """Two producers share an id and act in any order. At most one may write, and each transaction has a single
    outcome.
    """
    log = Log(level)
    producers = [log.begin(), log.begin()]
    outcomes: dict[Producer, bool] = {}
    acknowledged: Counter[Producer] = Counter()
    for step, number in steps:
        which = number % 2
        producer = producers[which]
        if step == 0:
            response = log.init().response
            if response is not None:
                producers[which] = Producer(response.producer_id, response.producer_epoch)
        elif step == 1:
            log.join(producer, PARTITIONS[number])
        elif step in (2, 3):
            response = log.end(producer, commit=step == 2).response
            if response is not None:
                acknowledged[producer] += 1
                producers[which] = Producer(response.producer_id, response.producer_epoch)
        elif step == 4 and log.markers.decided:
            log.complete()
        elif step == 5:
            log.advance(TIMEOUT_MS)
        elif step == 6:
            log.shard = log.load()
        for decided in log.markers.decided:
            assert outcomes.setdefault(decided.producer, decided.committed) is decided.committed
        twin = TransactionShard(log.context)
        for record in log.records:
            twin.replay(record.key, record.value)
        assert twin._transactions == log.shard._transactions
        known = log.shard._transactions[ID]
        writers = {each for each in producers if each == known.producer}
        assert len(writers) <= 1
        assert (known.state is State.ONGOING) == bool(known.partitions and not known.state.is_prepared)


def test_an_idle_id_is_kept_until_its_expiration_time():
    log = Log(expiration_ms=10_000, expiration_check_interval_ms=1000)
    log.begin()
    log.advance(9999)
    assert log.state == "Empty"
    log.advance(1)
    assert log.ask(lambda waiter: log.shard.describe(ID, waiter)).code is ErrorCode.TRANSACTIONAL_ID_NOT_FOUND


def test_a_description_has_every_field_of_the_open_transaction():
    log = Log()
    log.begin()
    producer = log.begin()
    assert log.ask(lambda waiter: log.shard.describe(ID, waiter)).response.transaction_start_time_ms == -1
    log.advance(5)
    log.join(producer, *PARTITIONS[:2])
    found = log.ask(lambda waiter: log.shard.describe(ID, waiter)).response
    assert (found.transactional_id, found.producer_id, found.producer_epoch) == (ID, 1000, 1)
    assert (found.transaction_timeout_ms, found.transaction_start_time_ms) == (TIMEOUT_MS, WALL_MS + 5)
    assert [(topic.topic, list(topic.partitions)) for topic in found.topics] == [("t", [0, 1])]
