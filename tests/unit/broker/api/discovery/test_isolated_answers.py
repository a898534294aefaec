"""What every API answers on a broker that has lost the controllers."""

from dataclasses import replace

import pytest

from broker.api.discovery.isolated_answers import ISOLATED_ANSWERS, REFUSALS, STANDING_CODES, Answer
from broker.api.discovery.redirects import FIRST_ROUND_MS, STAY_MS, Redirects
from broker.api.guards.table import GUARDS
from broker.replication.isolation import Isolation
from broker.requests.responses import CloseConnection, DeferredResponse, RequestContext
from broker.requests.turns import as_future
from cluster.errors import ErrorCode
from cluster.wire.messages.groups import FindCoordinatorRequest
from cluster.wire.messages.metadata import MetadataRequest, MetadataRequestTopic
from cluster.wire.messages.offsets import OffsetFetchRequest
from cluster.wire.messages.transactions import InitProducerIdRequest
from cluster.wire.schema import Api
from tests.unit.broker.api.guards.guarded import GuardedBroker, codes
from tests.unit.broker.api.guards.requests import SECRET, TOPIC, sample_requests
from tests.unit.broker.api.rig import topic_id, turn
from tests.unit.broker.network.wire_rig import on_loop
from tests.unit.broker.peer_state.rig import FENCING_MS, OVERDUE_MS, find_all_down, peer_table


class StaleBroker(GuardedBroker):
    """A broker without an authorizer, whose partitions are isolated once it has lost the controllers."""

    def __init__(self, directory, topics=(TOPIC, SECRET)):
        super().__init__(directory, topics, {"auto.create.topics.enable": "false"})
        self.led = [self.partition, *(self.replicas.partition(name, 0) for name in topics)]
        self.overdue_ms = 0
        self.peers = peer_table(self.clock)
        self.isolation = Isolation(lambda: self.led, self.peers)
        self.closed = set()
        self.redirects = Redirects(
            isolation=self.isolation,
            replicas=self.replicas,
            heartbeat_overdue_ms=lambda: self.overdue_ms,
            clock=self.clock,
        )
        self.table.wrap_handlers(self.redirects.wrap)

    async def lose_controllers(self, overdue_ms=OVERDUE_MS, *, followers_too=True):
        await self.start()
        for partition in self.led if followers_too else ():
            image = replace(partition.image, replicas=(1, 2), isr=(1, 2), partition_epoch=99)
            partition.on_image(image, self.clock.now_ms())
        self.overdue_ms = overdue_ms
        self.peers.on_tick(overdue_ms)
        self.redirects.check()
        return self

    def call_as(self, who, request, version):
        context = RequestContext(
            version, "test", "PLAINTEXT", who, close_callbacks={}, close=lambda: self.closed.add(who)
        )
        return self.table[request.api.key].handle(request, context)

    async def answer_samples(self):
        """Send the sample of every API on a connection of its own. Return the APIs that were refused, and closed."""
        refused, names = set(), {}
        for number, sample in enumerate(sample_requests(topic_id(TOPIC))):
            who, api = f"client {number}", sample.request.api
            names[who] = api
            try:
                if not REFUSALS.isdisjoint(codes(await self.answer(who, sample.request, sample.version))):
                    refused.add(api)
            except CloseConnection:
                refused.add(api)
                self.closed.add(who)
        self.clock.advance(STAY_MS)
        return refused, {names[who] for who in self.closed}


def apis_with(*answers):
    return {api for api, answer in ISOLATED_ANSWERS.items() if answer in answers}


def test_every_api_has_a_row_and_one_without_is_refused(tmp_path):
    assert ISOLATED_ANSWERS.keys() == GUARDS.keys()
    redirects = Redirects(isolation=Isolation(list, None), replicas=None, heartbeat_overdue_ms=int, clock=None)
    with pytest.raises(AssertionError, match="New has no row"):
        redirects.wrap(Api(999, "New", versions="0", flexible="0"), print)


@pytest.mark.parametrize("topics", [(TOPIC, SECRET), ()])
@pytest.mark.parametrize("followers_too", [True, False])
@on_loop
async def test_a_broker_that_is_cut_off_sends_away_exactly_the_clients_that_it_refuses(tmp_path, topics, followers_too):
    broker = await StaleBroker(tmp_path, topics).lose_controllers(FENCING_MS, followers_too=followers_too)
    refused, closed = await broker.answer_samples()
    assert closed <= refused
    assert refused - closed <= apis_with(Answer.AS_ALWAYS, Answer.WRITE, Answer.RECORDS)
    assert (MetadataRequest.api in closed) == (not topics)
    assert (OffsetFetchRequest.api in closed) == followers_too


@on_loop
async def test_an_election_of_the_controllers_closes_no_connection(tmp_path):
    broker = await StaleBroker(tmp_path, topics=()).lose_controllers(FENCING_MS - 1, followers_too=False)
    refused, closed = await broker.answer_samples()
    assert refused
    assert not closed


@on_loop
async def test_a_broker_whose_metadata_all_others_confirm_answers_as_always(tmp_path):
    healthy = await StaleBroker(tmp_path / "healthy", topics=()).lose_controllers(0, followers_too=False)
    broker = StaleBroker(tmp_path / "confirmed", topics=())
    find_all_down(broker.peers)
    await broker.lose_controllers(FENCING_MS, followers_too=False)
    for sample in sample_requests(topic_id(TOPIC)):
        responses = [await each.answer("new", sample.request, sample.version) for each in (healthy, broker)]
        assert list(codes(responses[0])) == list(codes(responses[1]))
    broker.clock.advance(STAY_MS)
    assert not broker.closed


@on_loop
async def test_no_api_gives_a_final_error_for_a_topic_that_was_created_after_the_cut(tmp_path):
    broker = await StaleBroker(tmp_path, topics=()).lose_controllers()
    broker.clock.advance(FIRST_ROUND_MS)
    checked = apis_with(Answer.RECORDS, Answer.FROM_REPLICA, Answer.FROM_METADATA, Answer.BY_CONTROLLERS)
    for sample in sample_requests(topic_id(TOPIC)):
        if sample.request.api in checked:
            response = await broker.answer("new", sample.request, sample.version)
            assert set(codes(response)) <= STANDING_CODES, response


@pytest.mark.parametrize("are_back", [False, True])
@on_loop
async def test_a_missing_topic_is_unknown_and_its_client_is_sent_away_unless_the_controllers_return(tmp_path, are_back):
    broker = await StaleBroker(tmp_path).lose_controllers(FENCING_MS, followers_too=False)
    request = MetadataRequest(topics=[MetadataRequestTopic(name="missing")])
    assert (await broker.answer("new", request, 9)).topics[0].error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    broker.overdue_ms = 0 if are_back else FENCING_MS
    broker.peers.on_tick(broker.overdue_ms)
    broker.redirects.check()
    broker.clock.advance(STAY_MS)
    assert bool(broker.closed) != are_back


@pytest.mark.parametrize(
    ("followers_too", "expected"),
    [(True, (ErrorCode.COORDINATOR_NOT_AVAILABLE, ErrorCode.NOT_COORDINATOR)), (False, (ErrorCode.NONE,) * 2)],
)
@on_loop
async def test_a_coordinator_that_may_be_replaced_neither_names_itself_nor_reports_offsets(
    tmp_path, followers_too, expected
):
    broker = await StaleBroker(tmp_path).lose_controllers(followers_too=followers_too)
    broker.clock.advance(FIRST_ROUND_MS)
    found = await broker.answer("new", FindCoordinatorRequest(key="g"), 3)
    offsets = await broker.answer("new", OffsetFetchRequest(group_id="g", topics=None), 7)
    assert (found.error_code, offsets.error_code) == expected


@on_loop
async def test_a_new_producer_does_not_wait_for_ids_that_cannot_come(tmp_path):
    broker = await StaleBroker(tmp_path).lose_controllers(FENCING_MS, followers_too=False)

    async def never_respond(*_):
        await as_future(DeferredResponse())

    broker.controller.submit = never_respond
    response = as_future(broker.call_as("new", InitProducerIdRequest(transactional_id=None), 4))
    await turn()
    broker.clock.advance(STAY_MS)
    with pytest.raises(CloseConnection):
        await response
