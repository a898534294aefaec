"""The controller service: its RPC methods, and the role of the active controller."""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import replace

from cluster.errors import ErrorCode
from cluster.ids import ZERO_UUID, Uuid
from cluster.metadata.commands import Bootstrap, CommandEnvelope, CreateTopics, NewTopic
from cluster.metadata.history import QUERY_HISTORY, HistoryPage, HistoryQuery
from cluster.metadata.messages import (
    STATUS,
    SUBMIT,
    NotController,
    OutcomeUnknown,
    Overloaded,
    StatusRequest,
    StatusResponse,
    SubmitRequest,
    SubmitResponse,
    VoterStatus,
)
from cluster.metadata.results import AppliedCommand, BrokerRegistered, CommandFailed
from cluster.metadata.serde import codec
from controller.proposals import IN_FLIGHT_MAX
from controller.replica_defaults import BROKERS_WAIT_MS
from tests.fakes.network import run
from tests.unit.controller.controllers import VOTERS, Controllers
from tests.unit.controller.world import registration


class Caller:
    """A client of the controllers' RPC methods."""

    def __init__(self, controllers: Controllers) -> None:
        self._network = controllers.network
        self._net = self._network.net("broker-9")

    async def raw(self, node_id: int, data: bytes) -> object:
        return codec(SubmitResponse).decode(await self._net.call(VOTERS[node_id], SUBMIT, data, 5000)).outcome

    async def submit(self, node_id: int, sequence: int = 1, name: str = "t", replicas: int = 1) -> object:
        topic = NewTopic(name=name, replication_factor=replicas)
        request = SubmitRequest(
            client=Uuid(b"c" * 16),
            sequence=sequence,
            settled_below=0,
            command=CreateTopics(topics=(topic,)),
            timeout_ms=1000,
        )
        return await self.raw(node_id, codec(SubmitRequest).encode(request))

    async def register(self, node_id: int, broker_id: int, caller: int | None = None, **fields: str) -> object:
        command = replace(registration(broker_id), **fields)
        request = SubmitRequest(client=ZERO_UUID, sequence=0, settled_below=0, command=command, timeout_ms=1000)
        net = self._network.net(f"broker-{caller or broker_id}")
        response = await net.call(VOTERS[node_id], SUBMIT, codec(SubmitRequest).encode(request), 5000)
        return codec(SubmitResponse).decode(response).outcome

    async def status(self, node_id: int) -> StatusResponse:
        data = codec(StatusRequest).encode(StatusRequest())
        return codec(StatusResponse).decode(await self._net.call(VOTERS[node_id], STATUS, data, 1000))

    async def history(self, node_id: int) -> list[str]:
        data = codec(HistoryQuery).encode(HistoryQuery())
        page = codec(HistoryPage).decode(await self._net.call(VOTERS[node_id], QUERY_HISTORY, data, 1000))
        return [event.text for entry in page.entries for event in entry.events]


def story(scenario: Callable[[Controllers, Caller], Awaitable[None]], leader_id: int | None = 100) -> None:
    async def main() -> None:
        controllers = Controllers()
        await controllers.start(leader_id)
        if leader_id is not None:
            await controllers.until(lambda: controllers.servers[leader_id].is_active)
            await asyncio.sleep(0.05)  # the new controller announces itself
        try:
            await scenario(controllers, Caller(controllers))
        finally:
            await controllers.stop()

    run(main)


def test_the_active_controller_bootstraps_the_cluster_once() -> None:
    async def scenario(controllers: Controllers, caller: Caller) -> None:
        cluster_id = controllers.image.cluster_id
        assert len(cluster_id) == 22
        controllers.group.elect(101)
        await controllers.until(lambda: controllers.servers[101].is_active)
        assert controllers.image.cluster_id == cluster_id
        commands = [codec(CommandEnvelope).decode(data).command for _, data in controllers.group.log]
        assert sum(isinstance(command, Bootstrap) for command in commands) == 1

    story(scenario)


def test_a_follower_redirects_to_the_leader() -> None:
    async def scenario(controllers: Controllers, caller: Caller) -> None:
        assert await caller.submit(101) == NotController(leader_id=100)

    story(scenario)


def test_without_a_leader_not_controller_has_no_leader_id() -> None:
    async def scenario(controllers: Controllers, caller: Caller) -> None:
        assert await caller.submit(101) == NotController(leader_id=None)

    story(scenario, leader_id=None)


def test_a_broker_cannot_be_registered_by_another_one() -> None:
    async def scenario(controllers: Controllers, caller: Caller) -> None:
        refused = await caller.register(100, 1, caller=2)
        assert isinstance(refused, AppliedCommand)
        assert isinstance(refused.result, CommandFailed)
        assert refused.result.message == "only broker 1 itself may send this command"
        assert not controllers.image.brokers

    story(scenario)


def test_a_broker_that_is_refused_keeps_no_topic_waiting() -> None:
    async def scenario(controllers: Controllers, caller: Caller) -> None:
        await asyncio.sleep(BROKERS_WAIT_MS / 1000)
        await caller.register(100, 1, cluster_id="another")
        assert not controllers.image.brokers
        assert isinstance(await caller.submit(100, replicas=-1), AppliedCommand)
        await caller.register(100, 1)
        assert await caller.submit(100, 2, replicas=-1) == Overloaded()

    story(scenario)


def test_a_command_is_applied_once_across_controller_changes() -> None:
    async def scenario(controllers: Controllers, caller: Caller) -> None:
        registered = await caller.register(100, 1)
        assert isinstance(registered, AppliedCommand)
        assert isinstance(registered.result, BrokerRegistered)
        controllers.group.outcomes_to_lose = 1
        assert await caller.submit(100) == OutcomeUnknown()
        again = await caller.submit(100)
        controllers.group.elect(102)
        await controllers.until(lambda: controllers.servers[102].is_active)
        assert await caller.submit(102) == again

    story(scenario)


def test_malformed_and_oversized_commands_are_rejected_before_the_log() -> None:
    async def scenario(controllers: Controllers, caller: Caller) -> None:
        length = len(controllers.group.log)
        for data in (b"\xff\xff\xff", b"", bytes(600_000)):
            outcome = await caller.raw(100, data)
            assert isinstance(outcome, AppliedCommand)
            assert isinstance(outcome.result, CommandFailed)
            assert outcome.result.error_code is ErrorCode.INVALID_REQUEST
        assert len(controllers.group.log) == length

    story(scenario)


def test_commands_over_the_in_flight_limit_are_rejected() -> None:
    async def scenario(controllers: Controllers, caller: Caller) -> None:
        calls = [caller.submit(100, sequence=number, name=f"t{number}") for number in range(IN_FLIGHT_MAX + 10)]
        outcomes = await asyncio.gather(*calls)
        assert outcomes.count(Overloaded()) == 10

    story(scenario)


def test_status_reports_the_active_controller() -> None:
    async def scenario(controllers: Controllers, caller: Caller) -> None:
        active, passive = await caller.status(100), await caller.status(101)
        assert (active.active, passive.active) == (True, False)
        assert (active.leader_id, passive.leader_id) == (100, 100)
        assert active.cluster_id == controllers.image.cluster_id
        assert active.metadata_offset == controllers.image.offset
        controllers.group.elect(None)
        assert not (await caller.status(100)).active

    story(scenario)


def test_only_the_leader_reports_voter_progress() -> None:
    """KIP-836. Values that the leader does not know are -1."""

    async def scenario(controllers: Controllers, caller: Caller) -> None:
        active, passive = await caller.status(100), await caller.status(101)
        own, other = active.voters
        assert (own.voter_id, own.log_end_offset) == (100, active.applied_index + 1)
        assert 0 < own.heard_ms == own.caught_up_ms <= controllers.clock.wall_ms()
        assert other == VoterStatus(voter_id=101, log_end_offset=-1, heard_ms=-1, caught_up_ms=-1)
        assert passive.voters == ()

    story(scenario)


def test_any_controller_serves_the_history() -> None:
    async def scenario(controllers: Controllers, caller: Caller) -> None:
        await caller.register(100, 1)
        await caller.submit(100)
        history = await caller.history(101)
        assert history == await caller.history(100)
        assert "controller 100 is active, term 1" in history
        assert any(text.startswith("broker 1 registered") for text in history)

    story(scenario)
