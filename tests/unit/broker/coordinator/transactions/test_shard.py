"""A transaction shard: its state survives a failover, and every decision is completed."""

from collections import Counter
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from broker.coordinator.open_transactions import Producer
from broker.coordinator.transactions.shard import (
    Decision,
    TransactionShard,
)
from broker.coordinator.transactions.transaction import State, initialized, transaction_record
from cluster.errors import ErrorCode
from tests.unit.broker.coordinator.transactions.rig import (
    ID,
    PARTITIONS,
    TIMEOUT_MS,
    WALL_MS,
    ShardRig,
)


def test_a_commit_is_sent_to_every_partition_and_acknowledged_immediately():
    rig = ShardRig()
    producer = rig.begin()
    assert rig.join(producer, *PARTITIONS[:2]).response == "joined"
    ended = rig.end(producer, commit=True)
    assert (ended.response.error_code, ended.response.producer_epoch) == (0, producer.producer_epoch + 1)
    assert rig.markers.decided == [Decision(ID, Producer(producer.producer_id, 1), True, PARTITIONS[:2], 2)]
    assert rig.state == "PrepareCommit"
    rig.complete()
    assert rig.state == "CompleteCommit"


def test_a_request_waits_while_markers_are_in_flight():
    rig = ShardRig()
    producer = rig.begin()
    rig.join(producer, PARTITIONS[0])
    rig.end(producer, commit=True)
    following = rig.join(Producer(producer.producer_id, 1), PARTITIONS[1])
    assert following.response is following.code is None
    rig.complete()
    assert following.response == "joined"
    assert rig.state == "Ongoing"


def test_a_transaction_that_is_waiting_to_start_can_be_aborted():
    """librdkafka can abort while partitions are being added. A response about the previous transaction would be
    fatal.
    """
    rig = ShardRig()
    producer = rig.begin()
    rig.join(producer, PARTITIONS[0])
    rig.end(producer, commit=True, version=0)
    following, aborted = rig.join(producer, PARTITIONS[1]), rig.end(producer, commit=False, version=0)
    assert aborted.response is aborted.code is None
    rig.complete()
    assert (following.response, aborted.response.error_code) == ("joined", 0)
    assert [decided.committed for decided in rig.markers.decided] == [True, False]


def test_an_immediate_abort_of_the_next_transaction_is_not_mistaken_for_a_retry():
    """The producer has nothing to abort, but cannot know that."""
    rig = ShardRig()
    producer = rig.begin()
    rig.join(producer, PARTITIONS[0])
    rig.end(producer, commit=True)
    aborted = rig.end(Producer(producer.producer_id, 1), commit=False)
    assert aborted.response is aborted.code is None
    rig.complete()
    assert aborted.response.producer_epoch == 2


def test_a_producer_with_a_new_id_also_waits_for_the_markers():
    """The producer's epochs are exhausted, so it got a new id in the response to its commit."""
    rig = ShardRig()
    last = replace(initialized(None, None, TIMEOUT_MS, WALL_MS, lambda: 7), producer_epoch=2**15 - 2)
    rig.records.append(transaction_record(ID, last, 2))
    rig.shard = rig.load()
    rig.join(last.producer, PARTITIONS[0])
    response = rig.end(last.producer, commit=True).response
    following = rig.join(Producer(response.producer_id, response.producer_epoch), PARTITIONS[1])
    assert following.response is following.code is None
    rig.complete()
    assert (following.response, rig.state) == ("joined", "Ongoing")


def test_waiting_for_markers_times_out_with_concurrent_transactions():
    rig = ShardRig()
    producer = rig.begin()
    rig.join(producer, PARTITIONS[0])
    rig.end(producer, commit=True)
    following = rig.join(Producer(producer.producer_id, 1), PARTITIONS[1])
    rig.advance(200)
    assert following.code is ErrorCode.CONCURRENT_TRANSACTIONS


def test_a_new_producer_waits_until_the_open_transaction_is_aborted():
    rig = ShardRig()
    zombie = rig.begin()
    rig.join(zombie, PARTITIONS[0])
    successor = rig.init()
    assert successor.response is None
    assert [decided.committed for decided in rig.markers.decided] == [False]
    rig.complete()
    assert successor.response.producer_epoch > zombie.producer_epoch + 1
    assert rig.join(zombie, PARTITIONS[0]).code is ErrorCode.PRODUCER_FENCED
    assert rig.end(zombie, commit=True).code is ErrorCode.PRODUCER_FENCED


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


@pytest.mark.long
@pytest.mark.parametrize("reloads", [False, True], ids=["one coordinator", "failovers"])
@pytest.mark.parametrize("version", [0, 2])
@pytest.mark.parametrize(("steps", "expected"), EPOCH_REQUESTS)
def test_a_producer_that_asks_for_a_new_epoch_is_answered_as_by_kafka(steps, expected, version, reloads):
    rig = ShardRig()
    producer_id = [rig.begin() for _ in range(3)][-1].producer_id
    responses = []
    for step in steps.split():
        verb, _, epoch = step.partition(":")
        producer = Producer(producer_id, int(epoch or -1))
        if verb == "init":
            responses.append(rig.init(**producer._asdict()) if epoch else rig.init())
        elif verb == "open":
            assert rig.join(producer, PARTITIONS[0], version=version).response == "joined"
        elif verb == "timeout":
            rig.advance(TIMEOUT_MS)
        else:
            rig.end(producer, commit=verb == "commit", version=version)
        if rig.state.startswith("Prepare"):
            rig.complete()
        if reloads:
            rig.shard = rig.load()
    fenced = ErrorCode.PRODUCER_FENCED
    assert ["fenced" if each.code is fenced else each.response.producer_epoch for each in responses] == expected


@pytest.mark.parametrize("version", [0, 2])
@pytest.mark.parametrize("epoch", [0, 2**15 - 2], ids=["first epoch", "last epoch"])
def test_a_producer_aborts_its_own_transaction_by_asking_for_a_new_epoch(epoch, version):
    """The markers take so long that the producer has to retry the request."""
    rig = ShardRig()
    known = replace(initialized(None, None, TIMEOUT_MS, WALL_MS, lambda: 7), producer_epoch=epoch)
    rig.records.append(transaction_record(ID, known, 2))
    rig.shard = rig.load()
    rig.join(known.producer, PARTITIONS[0], version=version)
    early = rig.init(**known.producer._asdict())
    rig.advance(200)
    assert early.code is ErrorCode.CONCURRENT_TRANSACTIONS
    assert [decided.committed for decided in rig.markers.decided] == [False]
    rig.complete()
    response = rig.init(**known.producer._asdict()).response
    assert rig.end(known.producer, commit=True, version=version).code is not None
    renewed = Producer(response.producer_id, response.producer_epoch)
    assert renewed != known.producer
    assert rig.join(renewed, PARTITIONS[0], version=version).response == "joined"


def test_a_transaction_times_out_even_after_a_failover():
    rig = ShardRig()
    producer = rig.begin()
    rig.join(producer, PARTITIONS[0])
    rig.advance(TIMEOUT_MS - 1)
    assert rig.state == "Ongoing"
    rig.shard = rig.load()
    rig.advance(1)
    assert rig.state == "PrepareAbort"
    assert "30000 ms" in rig.log_lines[-1]


def test_a_transaction_with_a_future_start_time_still_times_out():
    """The clock of the next coordinator is five days behind."""
    rig = ShardRig()
    rig.join(rig.begin(), PARTITIONS[0])
    rig.wall_ms -= 5 * 24 * 3600 * 1000
    rig.shard = rig.load()
    rig.advance(TIMEOUT_MS)
    assert rig.state == "PrepareAbort"


def test_a_new_coordinator_completes_a_decided_transaction():
    rig = ShardRig()
    producer = rig.begin()
    rig.join(producer, PARTITIONS[0])
    rig.end(producer, commit=True)
    rig.shard = rig.load()
    assert rig.markers.decided[0] == rig.markers.decided[1]
    rig.complete()
    rig.shard = rig.load()
    assert len(rig.markers.decided) == 2


def test_a_decision_is_resent_until_its_markers_are_written():
    """The marker sender does not receive a decision whose replication timed out."""
    rig = ShardRig()
    producer = rig.begin()
    rig.join(producer, PARTITIONS[0])
    rig.end(producer, commit=True)
    rig.advance(5000)
    assert len(rig.markers.decided) > 1
    assert len(set(rig.markers.decided)) == 1
    rig.complete()
    reported = len(rig.markers.decided)
    rig.advance(TIMEOUT_MS)
    assert len(rig.markers.decided) == reported


def test_idle_ids_expire_but_open_transactions_do_not():
    rig = ShardRig(expiration_ms=10_000, expiration_check_interval_ms=1000, timeout_ms_max=10**9)
    rig.init(timeout_ms=10**9)
    rig.advance(11_000)
    assert str(rig.shard) == "0 transactional ids"
    assert rig.records[-1].value is None
    producer = Producer(rig.init(timeout_ms=10**9).response.producer_id, 0)
    rig.join(producer, PARTITIONS[0])
    rig.advance(50_000)
    assert rig.state == "Ongoing"


def test_a_timeout_that_is_not_allowed_is_refused():
    rig = ShardRig(timeout_ms_max=5000)
    assert rig.init(timeout_ms=5001).code is rig.init(timeout_ms=0).code is ErrorCode.INVALID_TRANSACTION_TIMEOUT


@pytest.mark.parametrize("level", [1, 2])
@given(steps=st.lists(st.tuples(st.integers(0, 6), st.integers(0, 3)), max_size=40))
def test_a_reload_matches_the_live_state_and_no_decision_is_reversed(level, steps):
    """Two producers share an id and act in any order. At most one may write, and each transaction has a single
    outcome.
    """
    rig = ShardRig(level)
    producers = [rig.begin(), rig.begin()]
    outcomes: dict[Producer, bool] = {}
    acknowledged: Counter[Producer] = Counter()
    for step, number in steps:
        which = number % 2
        producer = producers[which]
        if step == 0:
            response = rig.init().response
            if response is not None:
                producers[which] = Producer(response.producer_id, response.producer_epoch)
        elif step == 1:
            rig.join(producer, PARTITIONS[number])
        elif step in (2, 3):
            response = rig.end(producer, commit=step == 2).response
            if response is not None:
                acknowledged[producer] += 1
                producers[which] = Producer(response.producer_id, response.producer_epoch)
        elif step == 4 and rig.markers.decided:
            rig.complete()
        elif step == 5:
            rig.advance(TIMEOUT_MS)
        elif step == 6:
            rig.shard = rig.load()
        for decided in rig.markers.decided:
            assert outcomes.setdefault(decided.producer, decided.committed) is decided.committed
        twin = TransactionShard(rig.context)
        for record in rig.records:
            twin.replay(record.key, record.value)
        assert twin._transactions == rig.shard._transactions
        known = rig.shard._transactions[ID]
        writers = {each for each in producers if each == known.producer}
        assert len(writers) <= 1
        assert (known.state is State.ONGOING) == bool(known.partitions and not known.state.is_prepared)


def test_an_idle_id_is_kept_until_its_expiration_time():
    rig = ShardRig(expiration_ms=10_000, expiration_check_interval_ms=1000)
    rig.begin()
    rig.advance(9999)
    assert rig.state == "Empty"
    rig.advance(1)
    assert rig.ask(lambda waiter: rig.shard.describe(ID, waiter)).code is ErrorCode.TRANSACTIONAL_ID_NOT_FOUND


def test_a_description_has_every_field_of_the_open_transaction():
    rig = ShardRig()
    rig.begin()
    producer = rig.begin()
    assert rig.ask(lambda waiter: rig.shard.describe(ID, waiter)).response.transaction_start_time_ms == -1
    rig.advance(5)
    rig.join(producer, *PARTITIONS[:2])
    found = rig.ask(lambda waiter: rig.shard.describe(ID, waiter)).response
    assert (found.transactional_id, found.producer_id, found.producer_epoch) == (ID, 1000, 1)
    assert (found.transaction_timeout_ms, found.transaction_start_time_ms) == (TIMEOUT_MS, WALL_MS + 5)
    assert [(topic.topic, list(topic.partitions)) for topic in found.topics] == [("t", [0, 1])]


def test_on_a_full_disk_a_transaction_ends_and_nothing_else_is_written():
    rig = ShardRig(expiration_ms=0, expiration_check_interval_ms=1000)
    producer = rig.begin()
    rig.join(producer, PARTITIONS[0])
    rig.shard._uses_reserve, count = lambda _: True, len(rig.records)
    assert rig.join(producer, PARTITIONS[1]).code is ErrorCode.COORDINATOR_NOT_AVAILABLE
    response = rig.end(producer, commit=True).response
    rig.complete()
    producer = Producer(response.producer_id, response.producer_epoch)
    for refused in (rig.init(), rig.join(producer, PARTITIONS[0]), rig.end(producer, commit=False)):
        assert refused.code is ErrorCode.COORDINATOR_NOT_AVAILABLE
    rig.advance(2000)
    assert (rig.state, len(rig.records)) == ("CompleteCommit", count + 2)
