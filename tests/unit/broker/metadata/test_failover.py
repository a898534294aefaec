"""Clients that ask for metadata while a broker dies are told who leads instead of it."""

import asyncio
from dataclasses import replace
from typing import cast

import pytest

from broker.api.discovery.metadata import MetadataApi
from broker.metadata.failover import DECISION_MS, DETECTION_MS, LISTED_MS, WAITS_EVERY_MS, FailoverTracker
from broker.quotas.client_quotas import ClientQuotas
from broker.quotas.mutation_quota import MutationQuota
from broker.requests.responses import Encoded, RequestContext
from cluster.metadata.image import MetadataImage
from cluster.wire.headers import decode_response
from cluster.wire.messages.metadata import MetadataRequest, MetadataRequestTopic, MetadataResponse
from tests.unit.broker.api.rig import broker_image, cluster_image, partition_image
from tests.unit.controller.fakes import LoopClock, run


class Metadata:
    def __init__(self, image: MetadataImage) -> None:
        self.image = image


def with_leader(leader: int, *, fenced: tuple[int, ...] = (), offset: int = 1) -> MetadataImage:
    brokers = [broker_image(number, fenced=number in fenced) for number in (1, 2, 3)]
    return replace(cluster_image({"t": [partition_image(leader=leader)]}, brokers=brokers), offset=offset)


class Case:
    def __init__(self) -> None:
        self.metadata = Metadata(with_leader(2))
        self.failover = FailoverTracker(LoopClock(), self.metadata, LoopClock().sleep_ms)
        self.api = MetadataApi(
            broker_id=1,
            images=self.metadata,
            creator=None,
            quota=MutationQuota(ClientQuotas(), LoopClock()),
            default_partitions=1,
            failover=self.failover,
        )

    async def ask(self, topics: list[MetadataRequestTopic] | None = None) -> tuple[list[int], int]:
        """Whom a client is told of: brokers, and the leader."""
        context = RequestContext(9, None, "PLAINTEXT", "here")
        answer = self.api.metadata(MetadataRequest(topics=topics), context)
        if not isinstance(answer, Encoded):
            answer = await cast("asyncio.Future[MetadataResponse | Encoded]", answer)
        response = answer
        if isinstance(answer, Encoded):
            response = decode_response(MetadataResponse, 9, bytes(4) + answer.body)
        return [broker.node_id for broker in response.brokers], response.topics[0].partitions[0].leader_id


def test_an_answer_waits_until_it_is_decided_who_leads_instead_of_a_dead_broker() -> None:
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


def test_a_client_that_knows_of_a_death_first_is_told_of_the_new_leader() -> None:
    async def main() -> None:
        case = Case()
        assert await case.ask() == ([1, 2, 3], 2)
        asking = asyncio.ensure_future(case.ask())
        await asyncio.sleep(0.002)
        case.failover.on_stream_broken(2)
        await asyncio.sleep(0.1)
        assert not asking.done()
        case.metadata.image = with_leader(3, fenced=(2,), offset=2)
        assert await asking == ([1, 2, 3], 3)

    run(main)


def test_a_client_that_connects_because_its_leader_died_is_told_of_the_new_leader() -> None:
    async def main() -> None:
        case = Case()
        asking = asyncio.ensure_future(case.ask())
        await asyncio.sleep(0.002)
        case.failover.on_stream_broken(2)
        await asyncio.sleep(0.1)
        case.metadata.image = with_leader(3, fenced=(2,), offset=2)
        assert await asking == ([1, 2, 3], 3)

    run(main)


def test_a_new_client_that_asks_two_things_at_once_is_told_of_the_new_leader_twice() -> None:
    async def main() -> None:
        case = Case()
        asking = asyncio.gather(case.ask(), case.ask([MetadataRequestTopic(name=name) for name in "tu"]))
        await asyncio.sleep(0.002)
        case.metadata.image = with_leader(3, fenced=(2,), offset=2)
        assert await asking == [([1, 2, 3], 3)] * 2

    run(main)


def test_a_lone_broker_answers_a_new_client_at_once() -> None:
    async def main() -> None:
        case = Case()
        case.metadata.image = cluster_image({"t": [partition_image(leader=1)]}, brokers=[broker_image(1)])
        began = asyncio.get_running_loop().time()
        assert await case.ask() == ([1], 1)
        assert asyncio.get_running_loop().time() == began

    run(main)


def test_two_questions_of_a_client_that_knows_of_a_death_first_are_answered_alike() -> None:
    async def main() -> None:
        case = Case()
        assert await case.ask() == ([1, 2, 3], 2)
        first = asyncio.ensure_future(case.ask())
        await asyncio.sleep(0.001)
        second = asyncio.ensure_future(case.ask())
        await asyncio.sleep(0.001)
        case.metadata.image = with_leader(3, fenced=(2,), offset=2)
        assert await first == await second == ([1, 2, 3], 3)

    run(main)


def test_a_client_that_asks_often_waits_for_signs_once_in_a_while() -> None:
    async def main() -> None:
        case = Case()
        loop = asyncio.get_running_loop()
        await asyncio.gather(case.ask(), asyncio.sleep(1))
        for _ in range(3):
            began = loop.time()
            for _ in range(10):
                assert await case.ask() == ([1, 2, 3], 2)
            assert loop.time() - began == pytest.approx(DETECTION_MS / 1000)
            await asyncio.sleep(WAITS_EVERY_MS / 1000)

    run(main)


@pytest.mark.parametrize("returns", [True, False])
def test_a_broker_that_lives_holds_no_answer_up_for_long(returns: bool) -> None:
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
        assert not case.failover.is_undecided
        assert case.failover.still_listed() == ()

    run(main)


def test_a_broker_that_comes_back_and_leaves_again_is_listed_for_as_long_again() -> None:
    async def main() -> None:
        case = Case()
        for offset in (2, 4):
            case.metadata.image = with_leader(3, fenced=(2,), offset=offset)
            assert case.failover.still_listed() == (2,)
            await asyncio.sleep(LISTED_MS / 2000)
            assert case.failover.still_listed() == (2,)
            case.metadata.image = with_leader(3, offset=offset + 1)
            assert case.failover.still_listed() == ()

    run(main)
