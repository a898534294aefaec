"""The broker's side of backup and restore."""

import asyncio
from dataclasses import replace

import pytest

from broker.api.backup.commit_holds import CommitHoldsApi
from broker.replication import copied_logs
from broker.requests.registry import ApiTable, serves
from broker.requests.responses import RequestContext, await_response
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import Uuid
from cluster.metadata.serde import codec
from cluster.metadata.snapshot import MetadataSnapshot
from cluster.metadata.topic_names import CONSUMER_OFFSETS, INTERNAL_TOPICS, TRANSACTION_STATE
from cluster.records.batch import CONTROL_BIT, HEADER_SIZE, parse_header
from cluster.records.record import assemble, build_empty_batch
from cluster.security.acls import AclOperation, AclResourceType
from cluster.wire.messages.backup import (
    HOLD_MS_MAX,
    ExportMetadataRequest,
    HoldCommitsRequest,
    RestoreBatchesRequest,
    RestoreMetadataRequest,
)
from cluster.wire.messages.transactions import (
    END_TXN,
    LIST_TRANSACTIONS,
    EndTxnRequest,
    EndTxnResponse,
    ListedTransaction,
    ListTransactionsResponse,
)
from tests.fakes.clocks import ManualClock
from tests.unit.broker.api.guards.guarded import GuardedBroker, entry
from tests.unit.broker.api.rig import Broker, cluster_image, commit, partition_image, topic_id
from tests.unit.broker.network.wire_rig import on_loop
from tests.unit.broker.replication.rig import Stream, content, image, replica
from tests.unit.tools.backup.rig import batch_at

RECORD = batch_at(0, "a")[HEADER_SIZE:]


def test_an_export_has_no_secret_of_the_nodes_but_tells_clusters_with_one_id_apart(tmp_path):
    configs = {"": {"message.max.bytes": "5"}, "1": {"ssl.key.password": "secret"}}
    fingerprints = set()
    for founding_id in (b"a" * 16, b"b" * 16):
        broker = Broker(tmp_path, replace(cluster_image(broker_configs=configs), founding_id=Uuid(founding_id)))
        response = broker.ask(ExportMetadataRequest(), 0)
        snapshot = codec(MetadataSnapshot).decode(response.snapshot)
        assert (snapshot.brokers, snapshot.founding_id) == ((), None)
        assert [each.key for each in snapshot.configs] == ["message.max.bytes"]
        fingerprints.add(response.fingerprint)
    assert len(fingerprints) == 2


@on_loop
async def test_alter_on_the_cluster_neither_reads_credentials_nor_writes_records(tmp_path):
    broker = GuardedBroker(tmp_path, ("t",))
    await broker.start()
    restore = RestoreBatchesRequest(topic_id=topic_id("t"))
    requests = (ExportMetadataRequest(), RestoreMetadataRequest(), restore)

    async def codes(operation, kind=AclResourceType.CLUSTER, name="kafka-cluster"):
        rights.append(entry("alice", operation, kind, name))
        broker.allow(*rights)
        return [(await broker.answer("alice", request, 0)).error_code for request in requests]

    rights, denied = [], ErrorCode.TOPIC_AUTHORIZATION_FAILED
    assert set(await codes(AclOperation.ALTER)) == {ErrorCode.CLUSTER_AUTHORIZATION_FAILED}
    assert await codes(AclOperation.CLUSTER_ACTION) == [0, 0, denied]
    assert await codes(AclOperation.WRITE, AclResourceType.TOPIC, "t") == [0, 0, denied]
    assert denied not in await codes(AclOperation.DELETE, AclResourceType.TOPIC, "t")


def test_malformed_credentials_are_rejected(tmp_path):
    response = asyncio.run(Broker(tmp_path).await_answer(RestoreMetadataRequest(credentials=b"\xff"), 0))
    assert response.error_code == ErrorCode.INVALID_REQUEST


def test_restored_batches_are_confirmed_once_replicated_and_internal_topics_take_none(tmp_path):
    broker = Broker(tmp_path, cluster_image({"t": [partition_image()], CONSUMER_OFFSETS: [partition_image()]}))
    partition, _ = broker.replicas.add("t", 0), broker.replicas.add(CONSUMER_OFFSETS, 0)
    request = RestoreBatchesRequest(topic_id=topic_id("t"), log_start_offset=8, records=batch_at(7, "a", "b"))
    waiting = broker.ask_later(request, 0)
    assert not waiting.responses
    commit(partition)
    assert (waiting.response.error_code, partition.log.log_start_offset, partition.high_watermark) == (0, 8, 9)
    request.topic_id = topic_id(CONSUMER_OFFSETS)
    assert broker.ask(request, 0).error_code == ErrorCode.INVALID_TOPIC_EXCEPTION


@pytest.fixture
def pair(tmp_path):
    """A leader, its follower and the stream between them."""
    leader, follower = replica(tmp_path, 1), replica(tmp_path, 2)
    for each in (leader, follower):
        each.on_image(image(1, 4, isr=(1, 2)), 0)
    stream = Stream(leader, follower, leader_id=1, follower_id=2).follow()
    stream.pump()
    return leader, follower, stream


def test_a_read_in_a_gap_between_the_newest_batches_begins_with_the_next_batch(pair):
    leader, _, _ = pair
    copied_logs.append_restored(leader, bytearray(batch_at(0, "a") + batch_at(5, "b")), 0, 0)
    assert [parse_header(leader.log.read(offset, 1).data).base_offset for offset in (0, 1, 4, 5)] == [0, 5, 5, 5]


def test_followers_copy_a_restored_log_that_starts_late_and_has_gaps(pair):
    leader, follower, stream = pair
    copied_logs.append_restored(leader, bytearray(batch_at(100, "a", epoch=9) + batch_at(105, "b", epoch=9)), 0, 100)
    stream.pump()
    assert content(follower) == content(leader) == batch_at(100, "a", epoch=4) + batch_at(105, "b", epoch=4)
    assert (follower.log.log_start_offset, leader.high_watermark) == (100, 106)


@pytest.mark.parametrize("kept", [0, 1, 2])
def test_a_repeated_request_appends_only_what_a_new_leader_lacks(pair, kept):
    leader, follower, stream = pair
    batches = [batch_at(100, "a", epoch=4), batch_at(105, "b", epoch=4)]
    if kept:
        copied_logs.append_restored(leader, bytearray(b"".join(batches[:kept])), 0, 100)
        stream.pump()
    follower.on_image(image(2, 5, isr=(2,)), 0)
    assert copied_logs.append_restored(follower, bytearray(b"".join(batches)), 0, 100) == 106
    assert len(content(follower)) == len(b"".join(batches))


@pytest.mark.parametrize(
    ("batches", "previous_end_offset"),
    [
        (b"", 1),
        (batch_at(0, "other"), 0),
        (batch_at(5, "after lost records"), 3),
        (batch_at(5, "after a foreign record"), 0),
        (batch_at(2, "b") + batch_at(1, "out of order"), 1),
        (batch_at(1, "b") + batch_at(2, "damaged")[:-1] + b"\xff", 1),
        (batch_at(2**62, "too high"), 1),
        (assemble(parse_header(batch_at(1, "b"))._replace(attributes=CONTROL_BIT), b"no marker"), 1),
        (assemble(parse_header(batch_at(1, "b")), b"no record"), 1),
        (assemble(parse_header(batch_at(1, "b"))._replace(attributes=1), b"not gzip"), 1),
        (assemble(parse_header(batch_at(1, "b"))._replace(last_offset_delta=5), b"no record"), 1),
        (assemble(parse_header(batch_at(1, "b", "c"))._replace(last_offset_delta=5), RECORD * 2), 1),
        (b"".join(build_empty_batch(offset, offset + 1, 0) for offset in range(1, 2**16 + 2)), 1),
    ],
    ids=lambda value: str(len(value)) if isinstance(value, bytes | bytearray) else None,
)
def test_batches_that_do_not_continue_the_log_or_are_unsound_change_nothing(pair, batches, previous_end_offset):
    leader = pair[0]
    copied_logs.append_restored(leader, bytearray(batch_at(0, "a")), 0, 0)
    before = content(leader)
    with pytest.raises(KafkaError):
        copied_logs.append_restored(leader, bytearray(batches), previous_end_offset, 0)
    assert content(leader) == before


class Coordinators(ManualClock):
    """Coordinators under a hold. Each listing returns the next of `ending`, and the last one for ever."""

    def __init__(self, *ending):
        super().__init__()
        self.ending = list(ending) or [()]
        self.image = cluster_image({TRANSACTION_STATE: [partition_image()]})
        holds = CommitHoldsApi(images=self, clock=self, coordinator_apis=ApiTable([self]))
        self._table = ApiTable([self, holds])
        self._table.wrap_handlers(holds.wrap)

    async def sleep_ms(self, delay_ms):
        self.advance(delay_ms)

    @serves(END_TXN, "0-5")
    def end_txn(self, request, context):
        return EndTxnResponse()

    @serves(LIST_TRANSACTIONS, "0")
    def list_transactions(self, request, context):
        names = self.ending.pop(0) if len(self.ending) > 1 else self.ending[0]
        return ListTransactionsResponse(transaction_states=[ListedTransaction(transactional_id=each) for each in names])

    async def ask(self, request):
        result = self._table[request.api.key].handle(request, RequestContext(0, "", "", ""))
        return (await await_response(result)).error_code

    def send(self, request):
        return asyncio.run(self.ask(request))


async def is_waiting(task):
    for _ in range(5):
        await asyncio.sleep(0)
    return not task.done()


@on_loop
async def test_a_hold_delays_commits_but_not_aborts_until_it_ends():
    broker = Coordinators()
    assert await broker.ask(HoldCommitsRequest(duration_ms=HOLD_MS_MAX + 1)) == ErrorCode.INVALID_REQUEST
    assert await broker.ask(HoldCommitsRequest(duration_ms=1000)) == 0
    committing = asyncio.create_task(broker.ask(EndTxnRequest(committed=True)))
    assert await broker.ask(EndTxnRequest(committed=False)) == 0
    assert await is_waiting(committing)
    assert await broker.ask(HoldCommitsRequest()) == await committing == 0


@on_loop
async def test_holds_that_overlap_and_are_never_ended_delay_a_commit_no_longer_than_the_limit():
    broker, second = Coordinators(), Uuid(b"2" * 16)
    await broker.ask(HoldCommitsRequest(duration_ms=1000))
    committing = asyncio.create_task(broker.ask(EndTxnRequest(committed=True)))
    broker.advance(999)
    await broker.ask(HoldCommitsRequest(hold_id=second, duration_ms=HOLD_MS_MAX))
    broker.advance(HOLD_MS_MAX - 1000)
    assert await is_waiting(committing)
    broker.advance(1)
    assert not await is_waiting(committing)
    assert await committing == 0
    assert await broker.ask(HoldCommitsRequest(hold_id=second)) == ErrorCode.REQUEST_TIMED_OUT


@pytest.mark.parametrize("topic", sorted(INTERNAL_TOPICS))
def test_a_hold_does_not_count_if_a_coordinator_moved(topic):
    broker = Coordinators()
    broker.image = cluster_image({topic: [partition_image()]})
    broker.send(HoldCommitsRequest(duration_ms=1000))
    broker.image = cluster_image({topic: [partition_image(2, epoch=6)]})
    assert broker.send(HoldCommitsRequest()) == ErrorCode.NOT_COORDINATOR


def test_a_hold_waits_for_the_transactions_that_were_ending_and_not_for_later_aborts():
    broker = Coordinators("ab", "bc", "c")
    assert (broker.send(HoldCommitsRequest(duration_ms=1000)), broker.ending) == (0, ["c"])
    assert broker.send(HoldCommitsRequest(duration_ms=1000)) == ErrorCode.CONCURRENT_TRANSACTIONS
