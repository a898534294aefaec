"""A client that requests metadata while a broker fails gets the new leader."""

import asyncio
from dataclasses import replace
from functools import partial
from typing import cast

import pytest

from broker.api.discovery.api_versions import ApiVersionsApi
from broker.api.discovery.metadata import MetadataApi
from broker.metadata.failover import (
    DECISION_MS,
    DELAY_INTERVAL_MS,
    DETECTION_MS,
    LISTED_MS,
    NEW_CLIENT_DETECTION_MS,
    FailoverTracker,
)
from broker.quotas.client_quotas import ClientQuotas
from broker.quotas.mutation_quota import MutationQuota
from broker.requests.responses import ClientSoftware, Encoded, RequestContext
from cluster.metadata.image import MetadataImage
from cluster.wire.headers import decode_response
from cluster.wire.messages.api_versions import ApiVersionsRequest
from cluster.wire.messages.metadata import MetadataRequest, MetadataResponse
from tests.fakes.clocks import LoopClock
from tests.fakes.virtual_loop import run
from tests.unit.broker.api.rig import broker_image, cluster_image, partition_image
from tests.unit.broker.peer_state.polling_brokers import ONE_WAY_S, three_brokers

PING_MS = round(2 * ONE_WAY_S * 1000)


def with_leader(leader: int, *, fenced: tuple[int, ...] = (), offset: int = 1) -> MetadataImage:
    brokers = [broker_image(number, fenced=number in fenced) for number in (1, 2, 3)]
    return replace(cluster_image({"t": [partition_image(leader=leader)]}, brokers=brokers), offset=offset)


class Case:
    def __init__(self) -> None:
        self.software = ClientSoftware()
        self.software.identify("librdkafka")
        self.close_callbacks = {}
        self.metadata, self.leader, _ = three_brokers(with_leader(2))
        expected_change = partial(self.metadata.polling.wait_unless_current, self.next_change)
        self.failover = FailoverTracker(LoopClock(), self.metadata, self.next_change, expected_change)
        self.api = MetadataApi(
            broker_id=1,
            images=self.metadata,
            creator=None,
            quota=MutationQuota(ClientQuotas(), LoopClock()),
            default_partitions=1,
            failover=self.failover,
        )

    async def next_change(self, timeout_ms):
        image = self.metadata.image
        for _ in range(timeout_ms):
            if self.metadata.image is image:
                await asyncio.sleep(0.001)

    async def delay_ms(self):
        """Return how long the response to a Metadata request takes."""
        now = asyncio.get_running_loop().time
        started = now()
        assert await self.ask() == ([1, 2, 3], 2)
        return round((now() - started) * 1000)

    async def ask(self) -> tuple[list[int], int]:
        """Send a Metadata request and return the listed broker ids and the leader."""
        context = RequestContext(
            9, None, "PLAINTEXT", "here", close_callbacks=self.close_callbacks, software=self.software
        )
        reply = self.api.metadata(MetadataRequest(topics=None), context)
        if not isinstance(reply, Encoded):
            reply = await cast("asyncio.Future[MetadataResponse | Encoded]", reply)
        response = reply
        if isinstance(reply, Encoded):
            response = decode_response(MetadataResponse, 9, bytes(4) + reply.body)
        return [broker.node_id for broker in response.brokers], response.topics[0].partitions[0].leader_id


def test_a_response_waits_until_a_dead_leader_is_replaced() -> None:
    async def main() -> None:
        case = Case()
        assert await case.ask() == ([1, 2, 3], 2)
        case.failover.on_stream_broken(2)
        asking = asyncio.ensure_future(case.ask())
        await asyncio.sleep(0.1)
        assert not asking.done()
        case.metadata.image = with_leader(3, fenced=(2,), offset=2)
        assert await asking == ([1, 2, 3], 3)
        await asyncio.sleep(LISTED_MS / 1000)
        assert await case.ask() == ([1, 3], 3)

    run(main)


@pytest.mark.parametrize("fault", ["dead", "frozen"])
@pytest.mark.parametrize("is_new", [True, False])
def test_a_client_that_detects_a_failure_first_gets_the_new_leader(is_new, fault) -> None:
    async def main() -> None:
        case = Case()
        if not is_new:
            assert await case.ask() == ([1, 2, 3], 2)
        case.leader.fault = fault
        asking = asyncio.ensure_future(case.ask())
        await asyncio.sleep(0.004)
        case.failover.on_stream_broken(2)
        await asyncio.sleep(0.1)
        assert not asking.done()
        case.metadata.image = with_leader(3, fenced=(2,), offset=2)
        assert await asking == ([1, 2, 3], 3)

    run(main)


def test_a_response_waits_for_the_metadata_that_another_broker_already_has():
    async def main():
        case = Case()
        case.leader.image = with_leader(3, offset=2)
        asking = asyncio.ensure_future(case.ask())
        await asyncio.sleep(0.0035)
        case.metadata.image = case.leader.image
        assert await asking == ([1, 2, 3], 3)

    run(main)


@pytest.mark.parametrize(
    ("fault", "delays_ms"),
    [
        (None, [PING_MS, PING_MS, 0]),
        *((each, [NEW_CLIENT_DETECTION_MS, DETECTION_MS, 0]) for each in ("dead", "frozen")),
    ],
)
def test_a_response_waits_only_until_all_brokers_have_responded_to_a_ping(fault, delays_ms):
    async def main():
        case = Case()
        case.leader.fault = fault
        assert [await case.delay_ms() for _ in delays_ms] == delays_ms

    run(main)


def test_a_connection_is_new_although_an_earlier_one_had_the_same_address():
    async def main():
        case = Case()
        case.leader.fault = "dead"
        for _ in range(3):
            assert await case.delay_ms() == NEW_CLIENT_DETECTION_MS
            while case.close_callbacks:
                case.close_callbacks.popitem()[1]()

    run(main)


def test_a_lone_broker_answers_a_new_client_at_once() -> None:
    async def main() -> None:
        case = Case()
        case.metadata.image = cluster_image({"t": [partition_image(leader=1)]}, brokers=[broker_image(1)])
        started = asyncio.get_running_loop().time()
        assert await case.ask() == ([1], 1)
        assert asyncio.get_running_loop().time() == started

    run(main)


def test_a_frequently_polling_client_is_delayed_only_occasionally() -> None:
    async def main() -> None:
        case = Case()
        loop = asyncio.get_running_loop()
        await asyncio.gather(case.ask(), asyncio.sleep(1))
        for _ in range(3):
            started = loop.time()
            for _ in range(10):
                assert await case.ask() == ([1, 2, 3], 2)
            assert loop.time() - started == pytest.approx(PING_MS / 1000)
            await asyncio.sleep(DELAY_INTERVAL_MS / 1000)

    run(main)


@pytest.mark.parametrize("returns", [True, False])
def test_a_suspected_but_live_broker_delays_a_response_only_briefly(returns: bool) -> None:
    async def main() -> None:
        case = Case()
        case.failover.on_stream_broken(2)
        asking = asyncio.ensure_future(case.ask())
        await asyncio.sleep(0.001)
        if returns:
            case.failover.on_stream_opened(2)
        await asyncio.sleep(0.1 if returns else (DECISION_MS + 100) / 1000)
        assert asking.done()
        assert await asking == ([1, 2, 3], 2)

    run(main)


def test_a_broker_that_was_fenced_before_is_neither_waited_for_nor_listed() -> None:
    async def main() -> None:
        case = Case()
        case.metadata.image = with_leader(3, fenced=(2,))
        case.failover = FailoverTracker(LoopClock(), case.metadata, LoopClock().sleep_ms)
        case.failover.on_stream_broken(2)
        case.failover.on_stream_broken(7)
        assert not case.failover.is_failover_pending
        assert case.failover.recently_fenced() == ()

    run(main)


def test_the_listing_period_restarts_when_a_broker_returns_and_leaves_again() -> None:
    async def main() -> None:
        case = Case()
        for offset in (2, 4):
            case.metadata.image = with_leader(3, fenced=(2,), offset=offset)
            assert case.failover.recently_fenced() == (2,)
            await asyncio.sleep(LISTED_MS / 2000)
            assert case.failover.recently_fenced() == (2,)
            case.metadata.image = with_leader(3, offset=offset + 1)
            assert case.failover.recently_fenced() == ()

    run(main)


def test_only_librdkafka_is_told_of_a_fenced_broker():
    async def main():
        case = Case()
        case.metadata.image = with_leader(3, fenced=(2,), offset=2)
        for name, version, listed in (
            ("confluent-kafka-go", "1", [1, 2, 3]),
            ("a-wrapper", "1-librdkafka-2.6", [1, 2, 3]),
            ("apache-kafka-java", "1", [1, 3]),
            ("an-unknown-client", "1", [1, 3]),
        ):
            request = ApiVersionsRequest(client_software_name=name, client_software_version=version)
            ApiVersionsApi(()).api_versions(request, RequestContext(3, None, "", "", software=case.software))
            assert await case.ask() == (listed, 3)

    run(main)
