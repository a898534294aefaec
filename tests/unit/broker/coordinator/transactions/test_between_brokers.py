"""Transaction requests between coordinators and leaders: their fields, and the handling of each response."""

import asyncio
from types import SimpleNamespace

import pytest

from broker.coordinator.open_transactions import Producer
from broker.coordinator.transactions.markers import MarkerSender
from broker.coordinator.transactions.shard import Decision
from broker.coordinator.transactions.txn_verifier import CoordinatorTxnVerifier, TransactionalProducer
from cluster.errors import ErrorCode
from cluster.ids import TopicPartition
from cluster.metadata.topic_names import TRANSACTION_STATE
from cluster.seams import Unavailable
from cluster.wire.codec import decode_message, encode_message
from cluster.wire.messages import transactions as wire
from cluster.wire.schema import Struct
from tests.fakes.clocks import ManualClock
from tests.unit.broker.api.rig import LoopSpawner, cluster_image, partition_image
from tests.unit.broker.network.wire_rig import on_loop

A0, A1, B0 = TopicPartition("a", 0), TopicPartition("a", 1), TopicPartition("b", 0)
DECIDED = Decision("copier", Producer(7, 3), True, (A0, A1, B0), 2)


def image(coordinator=1, coordinator_epoch=5, leader_of_b=3):
    return cluster_image(
        {
            TRANSACTION_STATE: [partition_image(leader=coordinator, epoch=coordinator_epoch)],
            "a": [partition_image(leader=2)] * 2,
            "b": [partition_image(leader=leader_of_b)],
        }
    )


def fields_left_at_their_default(struct):
    """Yield the fields that still have their default. The receiver's tests cannot detect a field that the sender
    forgot.
    """
    default = type(struct)()
    for name in struct.rows:
        value = getattr(struct, name)
        if isinstance(value, list | tuple) and value and isinstance(value[0], Struct):
            yield from fields_left_at_their_default(value[0])
        elif value == getattr(default, name) and not name.startswith("v3_and_below"):
            yield name


class Brokers:
    """Broker 1's marker sender and verifier. The test plays the other brokers and responds to their requests."""

    def __init__(self):
        self.image, self.clock = image(), ManualClock()
        self.in_flight, self.completed, self.refusal = [], [], None
        parts = {"peers": self, "images": self, "clock": self.clock, "spawner": LoopSpawner()}
        self.markers, self.verifier = MarkerSender(broker_id=1, **parts), CoordinatorTxnVerifier(**parts)
        self.markers.coordinator = self

    async def send(self, broker_id, request, version, timeout_ms):
        response = asyncio.get_running_loop().create_future()
        received = decode_message(type(request), version, encode_message(request, version))
        self.in_flight.append((broker_id, received, response))
        return await response

    def submit(self, key, event, waiter):
        if self.refusal is not None:
            waiter.fail(self.refusal)
            return
        event(SimpleNamespace(complete=lambda _, decided, waiter: self.completed.append((key, decided, waiter))), 0)

    async def settle(self, elapsed_ms=0):
        self.clock.advance(elapsed_ms)
        for _ in range(5):
            await asyncio.sleep(0)

    async def respond_to_markers(self, codes=None):
        """Respond to all requests in flight, and return the partitions that were sent to each broker."""
        await self.settle()
        requests, self.in_flight, requested = self.in_flight, [], {}
        for broker_id, request, response in requests:
            (marker,) = request.markers
            requested[broker_id] = [
                TopicPartition(t.name, number) for t in marker.topics for number in t.partition_indexes
            ]
            if codes == Unavailable:
                response.set_exception(Unavailable("gone"))
                continue
            topics = [
                wire.WritableTxnMarkerTopicResult(
                    name=each.topic,
                    partitions=[
                        wire.WritableTxnMarkerPartitionResult(
                            partition_index=each.partition, error_code=(codes or {}).get(each, 0)
                        )
                    ],
                )
                for each in requested[broker_id]
            ]
            result = wire.WritableTxnMarkerResult(producer_id=marker.producer_id, topics=topics)
            response.set_result(wire.WriteTxnMarkersResponse(markers=[result]))
        await self.settle()
        return requested


@pytest.mark.parametrize(("committed", "version"), [(True, 2), (False, 1)])
@on_loop
async def test_a_marker_carries_every_field_of_the_decision(committed, version):
    brokers = Brokers()
    brokers.markers.respond(DECIDED._replace(committed=committed, version=version))
    await brokers.settle()
    request = next(request for broker_id, request, _ in brokers.in_flight if broker_id == 2)
    assert request.markers == [
        wire.WritableTxnMarker(
            producer_id=7,
            producer_epoch=3,
            transaction_result=committed,
            topics=[wire.WritableTxnMarkerTopic(name="a", partition_indexes=[0, 1])],
            coordinator_epoch=5,
            transaction_version=version,
        )
    ]
    assert list(fields_left_at_their_default(request)) == ([] if committed else ["transaction_result"])


@on_loop
async def test_markers_are_repeated_until_all_are_written_and_only_then_the_transaction_completes():
    brokers = Brokers()
    for _ in range(2):
        brokers.markers.respond(DECIDED)
    assert await brokers.respond_to_markers(Unavailable) == {2: [A0, A1], 3: [B0]}
    await brokers.settle(1000)
    codes = {A0: ErrorCode.INVALID_PRODUCER_EPOCH, A1: ErrorCode.NOT_LEADER_OR_FOLLOWER}
    assert await brokers.respond_to_markers(codes) == {2: [A0, A1], 3: [B0]}
    await brokers.settle(1000)
    assert not brokers.completed
    assert await brokers.respond_to_markers() == {2: [A1]}
    ((key, decided, waiter),) = brokers.completed
    assert (key, decided) == ("copier", DECIDED)
    waiter.respond(None)
    assert not brokers.markers._pending


@on_loop
async def test_a_refused_completion_is_repeated():
    brokers = Brokers()
    brokers.refusal = ErrorCode.COORDINATOR_NOT_AVAILABLE
    brokers.markers.respond(DECIDED)
    await brokers.respond_to_markers()
    await brokers.settle(1000)
    assert not brokers.completed
    brokers.refusal = None
    await brokers.settle(1000)
    assert (len(brokers.completed), brokers.in_flight) == (1, [])


@on_loop
async def test_a_completion_that_timed_out_does_not_complete_the_next_transaction():
    """Before version 2 a producer keeps its epoch, so its next decision can equal the last one."""
    brokers, decided = Brokers(), DECIDED._replace(version=0)
    brokers.markers.respond(decided)
    await brokers.respond_to_markers()
    ((_, _, waiter),) = brokers.completed
    waiter.fail(ErrorCode.COORDINATOR_NOT_AVAILABLE)
    brokers.markers.respond(decided)
    await brokers.settle(1000)
    assert len(brokers.completed) == 1
    assert await brokers.respond_to_markers() == {2: [A0, A1], 3: [B0]}
    assert len(brokers.completed) == 2


@on_loop
async def test_a_marker_waits_for_a_leader_and_a_deleted_partition_needs_none(caplog):
    brokers = Brokers()
    brokers.image = image(leader_of_b=-1)
    brokers.markers.respond(DECIDED._replace(partitions=(TopicPartition("gone", 0), TopicPartition("a", 2), B0)))
    await brokers.settle(10_000)
    assert not brokers.completed
    assert "b-0" in caplog.text
    brokers.image = image()
    await brokers.settle(1000)
    assert await brokers.respond_to_markers() == {3: [B0]}
    assert len(brokers.completed) == 1


@pytest.mark.parametrize("later", [{"coordinator": 2}, {"coordinator_epoch": 6}])
@on_loop
async def test_a_broker_that_no_longer_coordinates_in_that_epoch_sends_and_completes_nothing(later):
    brokers = Brokers()
    brokers.markers.respond(DECIDED)
    await brokers.respond_to_markers({B0: ErrorCode.NOT_LEADER_OR_FOLLOWER})
    brokers.image = image(**later)
    await brokers.settle(1000)
    assert (brokers.in_flight, brokers.completed, brokers.markers._pending) == ([], [], {})


@pytest.mark.parametrize("join", [False, True])
@on_loop
async def test_a_verification_carries_the_producer_and_gets_the_code_of_its_own_partition(join):
    brokers, reported = Brokers(), []
    for partition in (A0, A1, B0):
        brokers.verifier.verify(TransactionalProducer("copier", 7, 3), partition, join=join, done=reported.append)
    brokers.verifier.verify(TransactionalProducer("copier", 7, 4), A0, join=join, done=reported.append)
    await brokers.settle()
    ((_, request, response),) = brokers.in_flight
    (transaction,) = request.transactions
    assert (transaction.transactional_id, transaction.producer_id, transaction.producer_epoch) == ("copier", 7, 3)
    assert [(topic.name, topic.partitions) for topic in transaction.topics] == [("a", [0, 1]), ("b", [0])]
    assert list(fields_left_at_their_default(request)) == (["verify_only"] if join else [])
    results = [
        wire.AddPartitionsToTxnPartitionResult(partition_index=number, partition_error_code=code)
        for number, code in ((1, ErrorCode.INVALID_TXN_STATE), (0, ErrorCode.NONE))
    ]
    topic = wire.AddPartitionsToTxnTopicResult(name="a", results_by_partition=results)
    result = wire.AddPartitionsToTxnResult(transactional_id="copier", topic_results=[topic])
    response.set_result(wire.AddPartitionsToTxnResponse(results_by_transaction=[result]))
    await brokers.settle()
    assert reported == [ErrorCode.NONE, ErrorCode.INVALID_TXN_STATE, ErrorCode.COORDINATOR_NOT_AVAILABLE]
    assert brokers.in_flight[1][1].transactions[0].producer_epoch == 4


@on_loop
async def test_a_repeated_decision_does_not_restart_its_markers():
    brokers = Brokers()
    brokers.markers.respond(DECIDED)
    await brokers.respond_to_markers({B0: ErrorCode.NOT_LEADER_OR_FOLLOWER})
    brokers.markers.respond(DECIDED)
    await brokers.settle(1000)
    assert await brokers.respond_to_markers() == {3: [B0]}


@pytest.mark.parametrize("later", [image(coordinator=2), image(coordinator_epoch=6)])
@on_loop
async def test_markers_of_an_earlier_coordinator_epoch_are_not_retried(later):
    brokers = Brokers()
    brokers.markers.respond(DECIDED)
    await brokers.respond_to_markers(Unavailable)
    brokers.image = later
    await brokers.settle(1000)
    assert await brokers.respond_to_markers() == {}
    assert not brokers.completed


@on_loop
async def test_a_verification_goes_to_the_coordinator_and_fails_asynchronously_if_there_is_none():
    brokers, codes = Brokers(), []
    producer = TransactionalProducer("copier", 7, 3)
    brokers.image = image(coordinator=-1)
    brokers.verifier.verify(producer, A0, join=True, done=codes.append)
    assert not codes
    await brokers.settle(1)
    assert codes == [ErrorCode.COORDINATOR_NOT_AVAILABLE]
    brokers.image = image(coordinator=3)
    brokers.verifier.verify(producer, A0, join=True, done=codes.append)
    await brokers.settle()
    ((broker_id, _, response),) = brokers.in_flight
    assert broker_id == 3
    response.set_exception(Unavailable("gone"))
    await brokers.settle()
    assert codes == [ErrorCode.COORDINATOR_NOT_AVAILABLE] * 2
