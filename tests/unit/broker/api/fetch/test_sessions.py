"""Fetch sessions (KIP-227), of both the broker and the consumer."""

import random
from dataclasses import replace

import pytest

from broker.api.fetch import handler
from broker.api.fetch.sessions import FAILED_PARTITIONS_MAX, PARTITIONS_MAX, UNUSED_MS_MAX, SessionPartition
from broker.api.fetch.sessions import FetchSession as BrokerSession
from broker.quotas.client_quotas import ClientBuckets, ClientQuotas
from broker.quotas.token_bucket import TokenBucket
from broker.requests.responses import RequestContext
from client.consumer.fetch_session import FetchSession
from cluster.errors import ErrorCode
from cluster.security.acls import AclOperation, AclResourceType
from cluster.wire.messages.fetch import FetchPartition, FetchRequest, FetchTopic, ForgottenTopic, PartitionData
from tests.unit.broker import unprotected
from tests.unit.broker.api.fetch.rig import broker_with, fetch_request, offsets, put
from tests.unit.broker.api.guards.guarded import AUTHORIZER, GuardedBroker, entry
from tests.unit.broker.api.rig import Broker, partition_image, turn
from tests.unit.broker.network.wire_rig import on_loop


def opened(broker, *positions, **fields):
    return broker.ask(fetch_request(*positions, session_epoch=0, **fields), 12).session_id


def follow_up(session_id, epoch, **fields):
    return FetchRequest(session_id=session_id, session_epoch=epoch, **{"min_bytes": 1} | fields)


def parts(response):
    return {data.partition_index: data for topic in response.responses for data in topic.partitions}


def contents(response):
    return {number: data.error_code or offsets(data) for number, data in parts(response).items()}


def test_only_news_is_returned_but_errors_and_unread_records_are_repeated(tmp_path):
    broker = broker_with(tmp_path, partitions=3)
    session_id = opened(broker, 0, 0, 9)
    put(broker, "a", partition=1)
    for epoch in (1, 2):
        assert contents(broker.ask(follow_up(session_id, epoch), 12)) == {1: [0], 2: ErrorCode.OFFSET_OUT_OF_RANGE}


@on_loop
async def test_idle_partitions_wake_a_waiting_fetch_and_count_towards_its_minimum(tmp_path):
    broker = broker_with(tmp_path, partitions=3)
    session_id = opened(broker, 0, 0, 0)
    waiting = broker.ask_later(follow_up(session_id, 1, max_wait_ms=500, min_bytes=200), 12)
    for number in (0, 2, 2):
        assert not waiting.responses
        put(broker, "a", partition=number)
        await turn()
    assert (waiting.response.session_id, contents(waiting.response)) == (session_id, {0: [0], 2: [0, 1]})


def after_one_record(tmp_path):
    """Return a broker, and a session whose response has had the only record."""
    broker = broker_with(tmp_path)
    put(broker, "a")
    return broker, opened(broker, 0)


@on_loop
async def test_a_partition_whose_records_were_all_sent_is_not_read_until_it_has_more(tmp_path):
    broker, session_id = after_one_record(tmp_path)
    waiting = broker.ask_later(follow_up(session_id, 1, max_wait_ms=500, topics=fetch_request(1).topics), 12)
    put(broker, "b")
    await turn()
    assert contents(waiting.response) == {0: [1]}
    assert contents(broker.ask(follow_up(session_id, 2, topics=fetch_request(2).topics), 12)) == {}
    assert broker.replicas.partition("t", 0).traffic.fetch_requests == 2


@on_loop
async def test_records_that_the_client_has_not_passed_are_in_the_next_response_once(tmp_path):
    broker, session_id = after_one_record(tmp_path)
    waiting = broker.ask_later(follow_up(session_id, 1, max_wait_ms=500, min_bytes=10_000), 12)
    put(broker, "b")
    await turn()
    broker.clock.advance(500)
    assert [offsets(data) for topic in waiting.response.responses for data in topic.partitions] == [[0, 1]]


@pytest.mark.parametrize(
    ("offset", "fields", "expected"),
    [
        (0, {}, [0]),
        (2, {}, ErrorCode.OFFSET_OUT_OF_RANGE),
        (1, {"current_leader_epoch": 1}, ErrorCode.FENCED_LEADER_EPOCH),
        (1, {"last_fetched_epoch": 99}, ErrorCode.OFFSET_OUT_OF_RANGE),
    ],
)
def test_another_offset_or_epoch_is_checked_after_all_records_were_sent(tmp_path, offset, fields, expected):
    broker, session_id = after_one_record(tmp_path)
    request = follow_up(session_id, 1, topics=fetch_request(offset, **fields).topics)
    assert contents(broker.ask(request, 12)) == {0: expected}


@on_loop
async def test_a_new_leader_of_an_idle_partition_ends_the_wait(tmp_path):
    broker = broker_with(tmp_path, partitions=2)
    waiting = broker.ask_later(follow_up(opened(broker, 0, 0), 1, max_wait_ms=500), 12)
    broker.replicas.partition("t", 1).on_image(partition_image(leader=2, epoch=6), 0)
    await turn()
    assert contents(waiting.response) == {1: ErrorCode.NOT_LEADER_OR_FOLLOWER}


@on_loop
async def test_a_fetch_that_was_overtaken_leaves_the_session_to_the_later_one(tmp_path):
    broker = broker_with(tmp_path)
    session_id = opened(broker, 0)
    first = broker.ask_later(follow_up(session_id, 1, max_wait_ms=100), 12)
    second = broker.ask_later(follow_up(session_id, 2, max_wait_ms=500), 12)
    broker.clock.advance(100)
    put(broker, "a")
    await turn()
    assert (contents(first.response), contents(second.response)) == ({}, {0: [0]})


@pytest.mark.parametrize("withheld", ["never", "at the request", "at the response"])
@pytest.mark.parametrize("partitions", [2, 3])
def test_partitions_take_turns_in_full_responses_even_if_a_quota_withholds_every_other(tmp_path, partitions, withheld):
    broker, positions = broker_with(tmp_path, partitions=partitions), [0] * partitions
    for number in range(partitions):
        put(broker, *"abcdefgh", partition=number)
    throttle, exceeded = unprotected.request_throttle(ClientQuotas()), ClientBuckets(fetch=TokenBucket(1))
    exceeded.fetch.use(1000, 0)
    session = FetchSession(partitions_min=1)

    def fetch(how):
        full = fetch_request(*positions, max_bytes=1)
        request = session.shorten(full)
        if how == "at the request":
            assert throttle.on_request(request, 10, exceeded, 0) is None
        response = broker.ask(request, 12)
        if how == "at the request":
            assert not any(contents(response).values()), "a throttled fetch reads nothing"
        if how != "never":
            throttle.on_response(response, exceeded, 0)
        session.complete(full, response)
        for number, read in contents(response).items():
            positions[number] += len(read)

    for _ in range(2 * partitions):
        fetch("never")
        if withheld != "never":
            fetch(withheld)
    assert positions == [2] * partitions


def opened_by(broker, who, partitions=1):
    return broker.call_as(who, fetch_request(*[0] * partitions, session_epoch=0), 12).session_id


def is_open(broker, who, session_id):
    return not broker.call_as(who, follow_up(session_id, 1), 12).error_code


@on_loop
async def test_users_share_the_slots_of_a_full_cache_evenly(tmp_path):
    broker = GuardedBroker(tmp_path, ["t"], {"max.incremental.fetch.session.cache.slots": "6"})
    sessions = {who: [opened_by(broker, who) for _ in range(9)] for who in ("alice", "bob", "carol")}
    assert [sum(is_open(broker, who, each) for each in ids) for who, ids in sessions.items()] == [2, 2, 2]


@pytest.mark.skipif(not handler.__file__.endswith(".py"), reason="a compiled module has its constants built in")
@on_loop
async def test_a_user_with_all_partitions_of_the_cache_makes_room_for_another(tmp_path, monkeypatch):
    monkeypatch.setattr("broker.api.fetch.sessions.PARTITIONS_MAX", 10)
    broker = GuardedBroker(tmp_path, ["t"], {})
    large = opened_by(broker, "alice", 10)
    assert large
    assert not opened_by(broker, "alice")
    small = opened_by(broker, "bob")
    assert not opened_by(broker, "alice", 10)
    assert (is_open(broker, "alice", large), is_open(broker, "bob", small)) == (False, True)


@pytest.mark.parametrize("settings", [AUTHORIZER, {}], ids=["denied", "unknown"])
@on_loop
async def test_a_session_with_many_partitions_that_fail_is_not_kept(tmp_path, settings):
    broker = GuardedBroker(tmp_path, [], settings)
    await broker.start()
    assert is_open(broker, "alice", opened_by(broker, "alice", FAILED_PARTITIONS_MAX))
    assert not is_open(broker, "alice", opened_by(broker, "alice", FAILED_PARTITIONS_MAX + 1))


def test_a_session_reports_a_last_stable_offset_that_moves_alone():
    session = BrokerSession(1, RequestContext(12, None, "PLAINTEXT", "client"))
    partition = SessionPartition(session, FetchTopic(topic="t"), FetchPartition())
    reads = [PartitionData(high_watermark=9, last_stable_offset=stable, log_start_offset=0) for stable in (3, 3, 9)]
    assert [partition.on_read(data, None, 0) for data in reads] == [True, False, True]


def test_a_wrong_id_epoch_or_version_is_refused_and_changes_nothing(tmp_path):
    broker = broker_with(tmp_path)
    session_id = opened(broker, 0)
    assert broker.ask(follow_up(session_id + 1, 1), 12).error_code == ErrorCode.FETCH_SESSION_ID_NOT_FOUND
    assert broker.ask(follow_up(session_id, 2), 12).error_code == ErrorCode.INVALID_FETCH_SESSION_EPOCH
    assert broker.ask(follow_up(session_id, 1), 13).error_code == ErrorCode.FETCH_SESSION_TOPIC_ID_ERROR
    assert broker.ask(follow_up(session_id, 1), 12).session_id == session_id


@pytest.mark.parametrize(
    ("epoch", "fields"),
    [
        (-1, {}),
        (1, {"forgotten_topics_data": [ForgottenTopic(topic="t", partitions=[0])]}),
        (1, {"topics": [FetchTopic(topic="u", partitions=[FetchPartition()] * PARTITIONS_MAX)]}),
        (1, {"topics": [FetchTopic(topic="u" * 1000, partitions=[FetchPartition()])]}),
    ],
)
def test_a_session_that_is_closed_empty_or_too_large_leaves_nothing_behind(tmp_path, epoch, fields):
    broker = broker_with(tmp_path)
    session_id = opened(broker, 0)
    assert broker.ask(follow_up(session_id, epoch, **fields), 12).session_id == 0
    assert broker.ask(follow_up(session_id, 2), 12).error_code == ErrorCode.FETCH_SESSION_ID_NOT_FOUND
    assert not broker.replicas.partition("t", 0).watchers


def test_only_an_unused_session_makes_room_for_a_new_one(tmp_path):
    broker = Broker(tmp_path, settings={"max.incremental.fetch.session.cache.slots": "2"})
    used, unused = opened(broker, 0), opened(broker, 0)
    assert opened(broker, 0) == 0
    broker.clock.advance(UNUSED_MS_MAX)
    broker.ask(follow_up(used, 1), 12)
    assert opened(broker, 0) != 0
    assert broker.ask(follow_up(used, 2), 12).session_id == used
    assert broker.ask(follow_up(unused, 1), 12).error_code == ErrorCode.FETCH_SESSION_ID_NOT_FOUND


@on_loop
async def test_a_session_gives_no_access_to_another_user_or_after_a_revocation(tmp_path):
    broker = GuardedBroker(tmp_path, ["t"])
    await broker.start()
    broker.allow(entry("alice", AclOperation.READ, AclResourceType.TOPIC, "t"))
    session_id = broker.call_as("alice", fetch_request(0, session_epoch=0), 12).session_id
    assert broker.call_as("bob", follow_up(session_id, 1), 12).error_code == ErrorCode.FETCH_SESSION_ID_NOT_FOUND
    broker.call_as("bob", follow_up(session_id, -1), 12)
    broker.show(replace(broker.controller.image, acls=frozenset(), offset=99))
    denied = broker.call_as("alice", follow_up(session_id, 1, max_wait_ms=500), 12)
    assert (denied.session_id, contents(denied)) == (session_id, {0: ErrorCode.TOPIC_AUTHORIZATION_FAILED})


def test_an_exceeded_quota_withholds_the_records_but_keeps_the_session(tmp_path):
    broker = broker_with(tmp_path)
    session_id = opened(broker, 0)
    put(broker, "a")
    throttle, buckets = unprotected.request_throttle(ClientQuotas()), ClientBuckets(fetch=TokenBucket(1))
    buckets.fetch.use(1000, 0)
    request = follow_up(session_id, 1)
    response = throttle.on_request(request, 10, buckets, 0) or broker.ask(request, 12)
    throttle.on_response(response, buckets, 0)
    assert (contents(response), parts(response)[0].high_watermark) == ({0: []}, 1)
    assert contents(broker.ask(follow_up(session_id, 2), 12)) == {0: [0]}


@pytest.mark.long
@pytest.mark.parametrize("seed", range(5))
def test_a_consumer_with_a_session_sees_what_full_requests_would_return(tmp_path, seed):
    rng, broker, session = random.Random(seed), broker_with(tmp_path, partitions=4), FetchSession(partitions_min=1)
    positions, paused, shortened = [0] * 5, set(), 0

    def seen(response):
        return contents(response), {
            n: (each.high_watermark, each.log_start_offset) for n, each in parts(response).items()
        }

    for step in range(300):
        number = rng.randrange(4)
        match rng.randrange(8):
            case 0 | 1:
                put(broker, "a", partition=number, committed=rng.random() < 0.7)
            case 2:
                positions[number] = rng.randrange(positions[number] + 3)
            case 3:
                paused ^= {number}
            case 4:
                broker.replicas.partition("t", number).on_image(partition_image(epoch=6 + step), 0)
        full = fetch_request(*positions)
        full.topics[0].partitions = [each for each in full.topics[0].partitions if each.partition not in paused]
        response = broker.ask(session.shorten(full), 12)
        shortened += len(parts(response)) < len(full.topics[0].partitions)
        if rng.random() < 0.05:
            continue  # the response is lost
        session.complete(full, response)
        assert seen(response) == seen(broker.ask(full, 12))
        for number, data in parts(response).items():
            positions[number] += len(offsets(data))
    assert shortened > 100
