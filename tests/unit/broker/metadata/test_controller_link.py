"""A broker and its controllers: registration, sessions, commands, failures of either side."""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import replace

import pytest

from broker.metadata.controller_link import ControllerLink
from broker.metadata.link import discovery, watch
from broker.metadata.link.addresses import ControllerAddresses
from broker.metadata.link.context import BrokerIdentity, LinkSettings
from broker.metadata.link.session import Condition
from broker.peer_state.lease import Lease
from broker.replication.leaderless import LeaderlessLogs
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import Endpoint, Uuid
from cluster.metadata.commands import CreateTopics, NewTopic, UnregisterBroker
from cluster.metadata.image import MetadataImage
from cluster.metadata.messages import SESSION, Heartbeat
from cluster.metadata.records import NO_LEADER, BrokerSetup, Listener
from cluster.metadata.results import TopicsCreated
from cluster.metadata.serde import codec
from cluster.seams import StreamBroken, UnknownOutcome
from tests.fakes.network import run
from tests.sim.simulator.host import SimRng
from tests.unit.controller.controllers import VOTERS, Controllers
from tests.unit.controller.fakes import FakeQuorum, Spawner


class Broker:
    """A controller link and the callbacks that it has made."""

    def __init__(
        self,
        controllers: Controllers,
        broker_id: int,
        life: int = 1,
        previous_epoch: int = -1,
        cluster_id: str = "",
        setup=None,
    ) -> None:
        self.broker_id = broker_id
        self.spawner = Spawner()
        self._machine = f"machine-{broker_id}-{life}"
        self.net = controllers.network.net(f"broker-{broker_id}", self._machine)
        self.endpoint = Endpoint("broker", 9200 + broker_id)
        self.images: list[tuple[MetadataImage, MetadataImage]] = []
        self._network = controllers.network
        self.link = ControllerLink(
            lease=Lease(),
            logs=LeaderlessLogs(lambda _: None),
            condition=Condition,
            net=self.net,
            clock=controllers.clock,
            rng=SimRng(1000 + broker_id),
            spawner=self.spawner,
            controllers=ControllerAddresses(VOTERS),
            identity=BrokerIdentity(
                broker_id=broker_id,
                incarnation_id=Uuid(bytes([broker_id]) * 15 + bytes([life])),
                cluster_id=cluster_id,
                listeners=(Listener(name="PLAINTEXT", host="broker", port=9092),),
                node_endpoint=self.endpoint,
                previous_broker_epoch=previous_epoch,
                setup=setup,
            ),
            settings=LinkSettings(),
            on_image=lambda new, old: self.images.append((new, old)),
        )

    async def start(self) -> "Broker":
        await self.net.start(self.endpoint)
        self.link.start()
        return self

    async def kill(self) -> None:
        await self._network.kill(self.net, self.spawner)

    def mute(self) -> None:
        """Block the traffic with the controllers without breaking a stream, as with an unplugged cable."""
        self._network.cut(self._machine, "controller")
        self._network.cut("controller", self._machine)

    def unmute(self) -> None:
        self.break_streams()
        self._network.heal(self._machine, "controller")
        self._network.heal("controller", self._machine)

    def break_streams(self) -> None:
        for stream in tuple(self.net._open):
            stream.abort()

    async def create(self, name: str, replication_factor: int = 1) -> TopicsCreated:
        topic = NewTopic(name=name, replication_factor=replication_factor)
        return await self.link.submit(CreateTopics(topics=(topic,)), 5000, wait_applied=True)


def story(scenario: Callable[[Controllers], Awaitable[None]], **keys: str) -> None:
    """Run `scenario`, which starts the controllers itself, and assert that no background task failed."""

    async def main() -> None:
        controllers = Controllers(**keys)
        try:
            await scenario(controllers)
        finally:
            await controllers.stop()

    run(main)


async def _three(controllers: Controllers) -> list[Broker]:
    await controllers.start()
    brokers = [await Broker(controllers, broker_id).start() for broker_id in (1, 2, 3)]
    for broker in brokers:
        assert await broker.link.wait_unfenced(5000)
    return brokers


def _fenced(controllers: Controllers, broker_id: int) -> bool:
    return controllers.image.brokers[broker_id].fenced


def test_a_broker_registers_catches_up_and_is_unfenced() -> None:
    async def scenario(controllers: Controllers) -> None:
        await controllers.start()
        broker = await Broker(controllers, 1).start()
        assert broker.link.is_fenced
        assert await broker.link.wait_unfenced(1000)
        assert broker.link.controller_id == 100
        assert broker.link.broker_epoch == controllers.image.brokers[1].broker_epoch
        assert controllers.image.cluster_id
        await broker.kill()

    story(scenario)


def test_a_cluster_takes_the_configured_id() -> None:
    async def scenario(controllers: Controllers) -> None:
        await controllers.start()
        await controllers.until(lambda: controllers.image.cluster_id == "wMBf8xL2QJ-q1lqGPcNkVA")

    story(scenario, blumfeld_cluster_id="wMBf8xL2QJ-q1lqGPcNkVA")


def test_images_arrive_in_order_without_gaps() -> None:
    async def scenario(controllers: Controllers) -> None:
        (broker, *_) = brokers = await _three(controllers)
        await broker.create("t")
        for (_, old), (new, _) in zip(broker.images[1:], broker.images, strict=False):
            assert old is new
        assert broker.link.image == controllers.image
        for each in brokers:
            await each.kill()

    story(scenario)


def test_every_broker_knows_a_created_topic_before_the_response() -> None:
    async def scenario(controllers: Controllers) -> None:
        brokers = await _three(controllers)
        created = await brokers[0].create("t", 3)
        assert created.topics[0].error_code is ErrorCode.NONE
        assert all("t" in broker.link.image.topic_ids for broker in brokers)
        for broker in brokers:
            await broker.kill()

    story(scenario)


def test_a_broker_that_is_slow_to_decode_an_update_keeps_its_lease(monkeypatch: pytest.MonkeyPatch) -> None:
    async def scenario(controllers: Controllers) -> None:
        async def slowly(work, *arguments):
            await asyncio.sleep(3)
            return work(*arguments)

        (broker, *_) = brokers = await _three(controllers)
        monkeypatch.setattr(watch, "LARGE_UPDATE_BYTES", 0)
        monkeypatch.setattr(asyncio, "to_thread", slowly)
        await broker.create("t")
        assert "t" not in broker.link.image.topic_ids
        for _ in range(20):
            await asyncio.sleep(0.2)
            assert not any(_fenced(controllers, broker_id) for broker_id in (1, 2, 3))
        assert "t" in broker.link.image.topic_ids
        for each in brokers:
            await each.kill()

    story(scenario)


def test_a_killed_broker_is_fenced_within_milliseconds() -> None:
    async def scenario(controllers: Controllers) -> None:
        brokers = await _three(controllers)
        await brokers[0].create("t", 3)
        leader = controllers.image.topics[controllers.image.topic_ids["t"]].partitions[0].leader
        await brokers[leader - 1].kill()
        assert await controllers.until(lambda: _fenced(controllers, leader)) < 50
        partition = controllers.image.topics[controllers.image.topic_ids["t"]].partitions[0]
        assert partition.leader not in (leader, NO_LEADER)
        for broker in brokers:
            await broker.kill()

    story(scenario)


def test_a_silent_broker_is_fenced_when_its_lease_ends() -> None:
    async def scenario(controllers: Controllers) -> None:
        brokers = await _three(controllers)
        brokers[0].mute()
        took_ms = await controllers.until(lambda: _fenced(controllers, 1))
        assert 1400 <= took_ms <= 2200
        for broker in brokers:
            await broker.kill()

    story(scenario)


def test_a_broken_session_alone_does_not_fence() -> None:
    async def scenario(controllers: Controllers) -> None:
        (broker, *others) = await _three(controllers)
        broker.break_streams()
        await asyncio.sleep(3)
        assert not _fenced(controllers, 1)
        unfencings = [new for new, old in broker.images if old.brokers.get(1) is not new.brokers.get(1)]
        assert len(unfencings) == 2, "registered, unfenced, and nothing else"
        for each in (broker, *others):
            await each.kill()

    story(scenario)


def test_brokers_follow_the_controller_and_none_is_fenced() -> None:
    async def scenario(controllers: Controllers) -> None:
        brokers = await _three(controllers)
        epochs = [broker.link.broker_epoch for broker in brokers]
        await controllers.kill(100)
        await asyncio.sleep(0.5)
        controllers.group.elect(101)
        await controllers.until(lambda: all(broker.link.controller_id == 101 for broker in brokers), 500)
        await asyncio.sleep(5)
        assert not any(_fenced(controllers, broker_id) for broker_id in (1, 2, 3))
        assert [broker.link.broker_epoch for broker in brokers] == epochs
        await brokers[0].create("t", 3)
        assert all("t" in broker.link.image.topic_ids for broker in brokers)
        for broker in brokers:
            await broker.kill()

    story(scenario)


def test_brokers_find_a_controller_soon_after_a_quick_election() -> None:
    async def scenario(controllers: Controllers) -> None:
        brokers = await _three(controllers)
        await controllers.kill(100)
        await asyncio.sleep(0.1)
        controllers.group.elect(101)
        assert await controllers.until(lambda: all(broker.link.controller_id == 101 for broker in brokers)) <= 30
        for broker in brokers:
            await broker.kill()

    story(scenario)


@pytest.mark.parametrize(("is_reachable", "limit_ms"), [(True, 20), (False, 50)])
def test_only_the_broker_on_the_node_of_the_former_controller_is_fenced_at_once(is_reachable, limit_ms) -> None:
    async def scenario(controllers: Controllers) -> None:
        brokers = await _three(controllers)
        beside = await Broker(controllers, 100).start()
        assert await beside.link.wait_unfenced(5000)
        if not is_reachable:
            # This broker can reach the controllers, but they cannot reach it. It is in doubt until it has connected.
            del controllers.network.listeners[brokers[0].endpoint]
        await controllers.kill(100)
        await beside.kill()
        controllers.group.elect(101)
        assert await controllers.until(lambda: _fenced(controllers, 100)) < limit_ms
        await asyncio.sleep(1)
        assert not any(new.brokers[1].fenced for new, _ in brokers[1].images if 100 in new.brokers)
        for broker in brokers:
            await broker.kill()

    story(scenario)


def test_a_broker_that_dies_with_its_controller_is_fenced_soon_by_the_next_one() -> None:
    async def scenario(controllers: Controllers) -> None:
        brokers = await _three(controllers)
        await controllers.kill(100)
        await brokers[0].kill()
        controllers.group.elect(101)
        assert await controllers.until(lambda: _fenced(controllers, 1)) < 600
        assert not _fenced(controllers, 2)
        for broker in brokers:
            await broker.kill()

    story(scenario)


def test_a_deposed_controller_redirects_brokers() -> None:
    async def scenario(controllers: Controllers) -> None:
        brokers = await _three(controllers)
        controllers.group.elect(102)
        await controllers.until(lambda: all(broker.link.controller_id == 102 for broker in brokers), 100)
        await brokers[1].create("t")
        for broker in brokers:
            await broker.kill()

    story(scenario)


def test_the_quorum_status_comes_from_the_active_controller() -> None:
    async def scenario(controllers: Controllers) -> None:
        await controllers.start()
        broker = await Broker(controllers, 1).start()
        assert await broker.link.wait_unfenced(1000)
        assert (await broker.link.quorum_status(1000)).node_id == 100
        controllers.group.elect(101)
        assert (await broker.link.quorum_status(5000)).node_id == 101
        controllers.group.elect(None)
        with pytest.raises(KafkaError) as error:
            await broker.link.quorum_status(300)
        assert error.value.code is ErrorCode.REQUEST_TIMED_OUT
        await broker.kill()

    story(scenario)


def test_a_command_with_unknown_outcome_is_applied_once() -> None:
    async def scenario(controllers: Controllers) -> None:
        (broker, *others) = await _three(controllers)
        controllers.group.outcomes_to_lose = 3
        created = await broker.create("t")
        assert created.topics[0].error_code is ErrorCode.NONE
        for each in (broker, *others):
            await each.kill()

    story(scenario)


def test_a_command_waits_for_a_controller_and_times_out_without_one() -> None:
    async def scenario(controllers: Controllers) -> None:
        (broker, *others) = await _three(controllers)
        controllers.group.elect(None)
        with pytest.raises(KafkaError) as caught:
            await broker.link.submit(CreateTopics(topics=()), 700)
        assert caught.value.code is ErrorCode.REQUEST_TIMED_OUT
        waiting = asyncio.ensure_future(broker.create("t"))
        await asyncio.sleep(1)
        controllers.group.elect(101)
        assert (await waiting).topics[0].error_code is ErrorCode.NONE
        for each in (broker, *others):
            await each.kill()

    story(scenario)


@pytest.mark.long
def test_a_broker_that_finds_no_controller_logs_the_nodes_it_tried(caplog: pytest.LogCaptureFixture) -> None:
    def logged_lines() -> list[str]:
        return [text for record in caplog.records if "reach each other" in (text := record.getMessage())]

    async def scenario(controllers: Controllers) -> None:
        brokers = await _three(controllers)
        controllers.group.elect(None)
        await asyncio.sleep(5)
        assert len(logged_lines()) == 3
        assert all(
            "no leader among the controllers for 3 s: 2 of 3 must run" in sentence for sentence in logged_lines()
        )
        await controllers.kill(100)
        await controllers.kill(101)
        await asyncio.sleep(15)
        assert len(logged_lines()) == 6
        assert all("no majority of the controllers for 18 s" in sentence for sentence in logged_lines()[3:])
        assert f"can be reached, not 100@{VOTERS[100]} (" in logged_lines()[-1]
        for each in brokers:
            await each.kill()

    story(scenario)


@pytest.mark.long
def test_concurrent_commands_stay_within_the_window() -> None:
    async def scenario(controllers: Controllers) -> None:
        (broker, *others) = await _three(controllers)
        controllers.group.outcomes_to_lose = 100
        results = await asyncio.gather(*(broker.create(f"t{number}") for number in range(200)))
        assert all(result.topics[0].error_code is ErrorCode.NONE for result in results)
        for each in (broker, *others):
            await each.kill()

    story(scenario)


def test_a_command_that_fails_as_a_whole_raises_its_code() -> None:
    async def scenario(controllers: Controllers) -> None:
        (broker, *others) = await _three(controllers)
        with pytest.raises(KafkaError) as caught:
            await broker.link.submit(UnregisterBroker(broker_id=9), 1000)
        assert caught.value.code is ErrorCode.BROKER_ID_NOT_REGISTERED
        for each in (broker, *others):
            await each.kill()

    story(scenario)


def _warnings_of_registration(caplog: pytest.LogCaptureFixture) -> list[str]:
    return [each.message for each in caplog.records if each.levelname == "WARNING" and "registered" in each.message]


def test_a_restarted_broker_registers_before_its_previous_lease_expires(caplog: pytest.LogCaptureFixture) -> None:
    async def scenario(controllers: Controllers) -> None:
        (first, *others) = await _three(controllers)
        first.mute()
        del controllers.network.listeners[first.endpoint]
        second = await Broker(controllers, 1, life=2).start()
        assert await second.link.wait_unfenced(1000)
        assert second.link.broker_epoch > first.link.broker_epoch
        assert _warnings_of_registration(caplog) == []
        for each in (first, second, *others):
            await each.kill()

    story(scenario)


def test_a_second_broker_with_the_same_id_is_rejected(caplog: pytest.LogCaptureFixture) -> None:
    async def scenario(controllers: Controllers) -> None:
        (first, *others) = await _three(controllers)
        second = Broker(controllers, 1, life=2)
        second.link.start()
        assert not await second.link.wait_unfenced(4000)
        assert "broker 1 is already running at broker:9201" in _warnings_of_registration(caplog)[0]
        assert not _fenced(controllers, 1)
        assert not first.link.is_fenced
        for each in (first, second, *others):
            await each.kill()

    story(scenario)


def test_a_broker_of_another_cluster_gives_up() -> None:
    async def scenario(controllers: Controllers) -> None:
        await controllers.start()
        broker = await Broker(controllers, 1, cluster_id="another").start()
        await controllers.until(lambda: broker.spawner.failures)
        (error,) = broker.spawner.failures
        assert isinstance(error, KafkaError)
        assert error.code is ErrorCode.INCONSISTENT_CLUSTER_ID
        await broker.kill()

    story(scenario)


@pytest.mark.parametrize(
    ("setup", "replaced", "seconds", "ends"),
    [(BrokerSetup(), 3, 20, True), (BrokerSetup(), 3, 10, False), (BrokerSetup(), 1, 20, False), (None, 3, 20, False)],
)
def test_a_container_ends_if_all_controllers_stay_those_of_another_cluster(monkeypatch, setup, replaced, seconds, ends):
    request_status, cluster_id = discovery.request_status, "wMBf8xL2QJ-q1lqGPcNkVA"

    async def status_of_others(net, address, timeout_ms):
        status = replace(await request_status(net, address, timeout_ms), active=False)
        return replace(status, cluster_id="another") if address in list(VOTERS.values())[:replaced] else status

    async def scenario(controllers):
        await controllers.start()
        await controllers.until(lambda: controllers.image.cluster_id)
        broker = Broker(controllers, 1, cluster_id=cluster_id, setup=setup)
        search = broker.link._discovery
        broker.spawner.spawn(search.run(), "discovery")
        await controllers.until(lambda: search.controller_id)
        monkeypatch.setattr(discovery, "request_status", status_of_others)
        search.forget(search.controller_id)
        await asyncio.sleep(seconds)
        assert ["salvage" in str(each) for each in broker.spawner.failures] == [True] * ends
        await broker.kill()

    story(scenario, blumfeld_cluster_id=cluster_id)


def test_an_unregistered_broker_that_still_runs_registers_again() -> None:
    async def scenario(controllers: Controllers) -> None:
        (broker, *others) = await _three(controllers)
        before = broker.link.broker_epoch
        await others[0].link.submit(UnregisterBroker(broker_id=1), 1000)
        await controllers.until(lambda: broker.link.broker_epoch > before)
        assert await broker.link.wait_unfenced(1000)
        for each in (broker, *others):
            await each.kill()

    story(scenario)


def test_a_controlled_shutdown_moves_leaders_first_and_is_no_failure() -> None:
    async def scenario(controllers: Controllers) -> None:
        brokers = await _three(controllers)
        await brokers[0].create("t", 3)
        leader = controllers.image.topics[controllers.image.topic_ids["t"]].partitions[0].leader
        broker = brokers[leader - 1]
        assert await broker.link.shut_down(2000)
        partition = controllers.image.topics[controllers.image.topic_ids["t"]].partitions[0]
        assert partition.leader not in (leader, NO_LEADER)
        broker.link.stop()
        assert await controllers.until(lambda: _fenced(controllers, leader)) < 50
        await broker.kill()
        again = await Broker(controllers, leader, life=2, previous_epoch=broker.link.broker_epoch).start()
        assert await again.link.wait_unfenced(1000)
        for each in (again, *brokers):
            await each.kill()

    story(scenario)


def _slow_down_commits(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let each command take 2.5 s. As in Raft, a command is committed even if its proposer has stopped waiting."""
    propose = FakeQuorum.propose

    async def slowly(quorum: FakeQuorum, command: bytes, timeout_ms: int) -> tuple[int, bytes]:
        async def commit() -> tuple[int, bytes]:
            await asyncio.sleep(2.5)
            return await propose(quorum, command, timeout_ms)

        done, _ = await asyncio.wait([asyncio.create_task(commit())], timeout=timeout_ms / 1000)
        if not done:
            raise UnknownOutcome
        return done.pop().result()

    monkeypatch.setattr(FakeQuorum, "propose", slowly)


def test_a_controlled_shutdown_completes_while_commits_take_seconds(monkeypatch, caplog) -> None:
    async def scenario(controllers: Controllers) -> None:
        brokers = await _three(controllers)
        await brokers[0].create("t", 3)
        _slow_down_commits(monkeypatch)
        assert await brokers[0].link.shut_down(10_000)
        await asyncio.sleep(3)
        assert caplog.text.count("broker 1 is shutting down") == 1
        for each in brokers:
            await each.kill()

    caplog.set_level("INFO")
    story(scenario)


def test_each_failure_of_a_broker_is_logged_once_while_commits_take_seconds(monkeypatch, caplog) -> None:
    async def scenario(controllers: Controllers) -> None:
        broker, *others = await _three(controllers)
        _slow_down_commits(monkeypatch)
        for failures in (1, 2):
            broker.mute()
            await asyncio.sleep(10)
            assert _fenced(controllers, 1)
            assert caplog.text.count("fencing broker 1") == failures
            broker.unmute()
            await asyncio.sleep(15)
            assert not _fenced(controllers, 1)
        for each in (broker, *others):
            await each.kill()

    story(scenario)


def test_a_shutdown_does_not_wait_for_controllers_that_are_gone() -> None:
    async def scenario(controllers: Controllers) -> None:
        brokers = await _three(controllers)
        for node_id in VOTERS:
            await controllers.kill(node_id)
        began_ms = controllers.clock.now_ms()
        assert not await brokers[0].link.shut_down(10_000)
        assert controllers.clock.now_ms() - began_ms < 4000
        for each in brokers:
            await each.kill()

    story(scenario)


def test_a_node_cannot_act_for_another_broker() -> None:
    async def scenario(controllers: Controllers) -> None:
        (broker, *others) = await _three(controllers)
        outsider = controllers.network.net("broker-2")
        stream = await outsider.open(VOTERS[100], SESSION, 100)
        heartbeat = Heartbeat(
            broker_id=1,
            incarnation_id=controllers.image.brokers[1].incarnation_id,
            broker_epoch=broker.link.broker_epoch,
            applied_offset=0,
        )
        await stream.send(codec(Heartbeat).encode(heartbeat))
        with pytest.raises(StreamBroken):
            await stream.recv()
        for each in (broker, *others):
            await each.kill()

    story(scenario)


def test_a_fenced_broker_that_comes_back_is_unfenced_again() -> None:
    async def scenario(controllers: Controllers) -> None:
        (broker, *others) = await _three(controllers)
        broker.mute()
        await controllers.until(lambda: _fenced(controllers, 1))
        broker.unmute()
        await controllers.until(lambda: not _fenced(controllers, 1))
        assert await broker.link.wait_unfenced(1000)
        for each in (broker, *others):
            await each.kill()

    story(scenario)
