"""A client is limited to its quota across all its connections, and responses report the throttle time."""

import pytest

from broker.quotas.client_quotas import ClientQuotas
from broker.quotas.request_throttle import PRODUCE_DELAY_MS_MAX
from broker.requests.responses import RequestContext
from cluster.security.principals import user
from cluster.security.quotas import QuotaEntity, QuotaPart
from cluster.wire.messages.fetch import FETCH, FetchableTopicResponse, FetchRequest, FetchResponse, PartitionData
from cluster.wire.messages.metadata import MetadataRequest, MetadataResponse
from cluster.wire.messages.produce import PRODUCE, ProduceRequest, ProduceResponse
from cluster.wire.messages.share_fetch import (
    FetchedSharePartition,
    FetchedShareTopic,
    ShareFetchRequest,
    ShareFetchResponse,
)
from tests.unit.broker import unprotected

RATE = 1_000_000
ALICE = QuotaEntity(parts=(QuotaPart(kind="user", name="alice"),))


def _limited(**limits: float) -> ClientQuotas:
    of_all = ClientQuotas()
    of_all.follow({ALICE: limits})
    return of_all


def _context(name: str = "alice") -> RequestContext:
    return RequestContext(12, "app", "PLAINTEXT", "10.0.0.9:5000", user(name))


def _records(size: int) -> FetchResponse:
    part = PartitionData(records=memoryview(bytes(size)))
    return FetchResponse(responses=[FetchableTopicResponse(topic="t", partitions=[part])])


class Writer:
    """A producer that sends its next request as soon as it has a response and is not throttled."""

    size = 100_000

    def __init__(self, of_all: ClientQuotas) -> None:
        self.throttle, self.context, self.done = unprotected.request_throttle(of_all), _context(), 0

    def step(self, now_ms: int) -> None:
        allowance = self.throttle.of(self.context, now_ms)
        if self.throttle.throttle_time_ms(now_ms) or self.throttle.has_to_wait(PRODUCE.key, now_ms):
            return
        assert self.throttle.on_request(ProduceRequest(), self.size, allowance, now_ms) is None
        self.throttle.on_response(ProduceResponse(), allowance, now_ms)
        self.done += self.size


class Reader(Writer):
    """A consumer that always finds as much data as it requests."""

    def step(self, now_ms: int) -> None:
        allowance = self.throttle.of(self.context, now_ms)
        if self.throttle.throttle_time_ms(now_ms) or self.throttle.has_to_wait(FETCH.key, now_ms):
            return
        request = FetchRequest(max_bytes=self.size)
        response = self.throttle.on_request(request, 100, allowance, now_ms) or _records(request.max_bytes)
        self.throttle.on_response(response, allowance, now_ms)
        self.done += sum(len(part.records) for topic in response.responses for part in topic.partitions)


@pytest.mark.parametrize("connections", [1, 20])
@pytest.mark.parametrize(("kind", "key"), [(Writer, "producer_byte_rate"), (Reader, "consumer_byte_rate")])
def test_throughput_matches_the_quota_with_any_number_of_connections(kind, key, connections):
    of_all = _limited(**{key: RATE})
    clients = [kind(of_all) for _ in range(connections)]
    for now_ms in range(0, 10_000, 5):
        for client in clients:
            client.step(now_ms)
    assert sum(client.done for client in clients) == pytest.approx(10 * RATE, rel=0.05)


def test_a_share_fetch_above_the_quota_keeps_its_records_and_is_throttled():
    throttle = unprotected.request_throttle(_limited(consumer_byte_rate=RATE))
    buckets, request = throttle.of(_context(), 0), ShareFetchRequest()
    assert throttle.on_request(request, 100, buckets, 0) is None
    assert request.max_bytes == RATE
    part = FetchedSharePartition(records=[bytes(3 * RATE)])
    response = ShareFetchResponse(responses=[FetchedShareTopic(partitions=[part])])
    throttle.on_response(response, buckets, 0)
    assert response.responses[0].partitions == [part]
    assert response.throttle_time_ms >= 2000


def test_a_response_reports_the_throttle_time():
    throttle = unprotected.request_throttle(_limited(producer_byte_rate=RATE))
    allowance = throttle.of(_context(), 0)
    throttle.on_request(ProduceRequest(), 3 * RATE, allowance, 0)
    response = ProduceResponse()
    throttle.on_response(response, allowance, 500)
    assert (response.throttle_time_ms, throttle.throttle_time_ms(500)) == (2300, 2300)


def test_a_clients_quota_does_not_throttle_other_clients():
    of_all = _limited(producer_byte_rate=1)
    greedy, other = unprotected.request_throttle(of_all), unprotected.request_throttle(of_all)
    greedy.on_request(ProduceRequest(), 10**6, greedy.of(_context(), 0), 0)
    allowance = other.of(_context("bob"), 0)
    assert not other.has_to_wait(PRODUCE.key, 0)
    response = MetadataResponse()
    assert other.on_request(MetadataRequest(), 100, allowance, 0) is None
    other.on_response(response, allowance, 0)
    assert response.throttle_time_ms == 0


def test_a_produce_waits_for_its_quota_for_a_bounded_time():
    of_all = _limited(producer_byte_rate=1)
    first, second = unprotected.request_throttle(of_all), unprotected.request_throttle(of_all)
    first.on_request(ProduceRequest(), 10**6, first.of(_context(), 0), 0)
    second.of(_context(), 0)
    now_ms, waits = 0, 0
    while second.has_to_wait(PRODUCE.key, now_ms):
        assert second.throttle_time_ms(now_ms) > 0
        now_ms += second.throttle_time_ms(now_ms)
        waits += 1
    assert (now_ms, waits) == (PRODUCE_DELAY_MS_MAX, 1)


def test_a_fetch_returns_no_records_if_its_quota_ran_out_while_it_waited():
    """The fetch started within the quota, but another connection used up the quota meanwhile."""
    throttle = unprotected.request_throttle(_limited(consumer_byte_rate=RATE))
    allowance = throttle.of(_context(), 0)
    assert throttle.on_request(FetchRequest(), 100, allowance, 0) is None
    allowance.fetch.use(5 * RATE, 0)
    response = _records(1000)
    throttle.on_response(response, allowance, 0)
    assert (response.responses, response.throttle_time_ms) == ([], 4800)


def test_event_loop_time_counts_toward_the_request_quota():
    """10% of one second is 100 ms."""
    throttle = unprotected.request_throttle(_limited(request_percentage=10))
    throttle.on_request_time(300, throttle.of(_context(), 0), 0)
    assert throttle.throttle_time_ms(0) == 2800
