"""The quorum's public interface, on an event loop with streams and waiting callers."""

import asyncio
import errno
from collections.abc import Awaitable, Callable

import pytest

from cluster.host.spawner import TaskSpawner
from cluster.ids import Endpoint
from cluster.rpc.raft_pb2 import AppendEntries, Entry, Frame, Greeting, Message, TimeoutNow
from cluster.seams import NotLeader, Stream, StreamBroken, Unavailable, UnknownOutcome
from controller.raft.barrier import StorageCorrupt
from controller.raft.settings import RaftSettings
from controller.raft.transport import METHOD, StreamTransport, pack_frames
from controller.raft.voter import Connected, Disconnected, IncomingStreamClosed, Received
from tests.fakes.clocks import LoopClock
from tests.fakes.network import CalmNetwork, run
from tests.sim.simulator.host import SimRng
from tests.sim.simulator.net import SimNet
from tests.unit.controller.raft.disk import VoterDisk
from tests.unit.controller.raft.quorum_cluster import SETTINGS, Cluster, Process, voter_name


def scenario(size: int, story: Callable[[Cluster], Awaitable[None]]) -> None:
    async def main() -> None:
        cluster = Cluster(size)
        await cluster.start()
        await story(cluster)
        await cluster.end()

    run(main)


def test_three_voters_elect_replicate_and_survive_their_leader() -> None:
    async def story(cluster: Cluster) -> None:
        leader = await cluster.leader()
        assert await leader.propose(b"a", 1000) == (3, b"1")
        await cluster.kill(leader.node_id)
        clock = LoopClock()
        died_ms = clock.now_ms()
        successor = await cluster.leader()
        assert await successor.propose(b"b", 1000) == (5, b"2")
        assert clock.now_ms() - died_ms < 500
        await cluster.start(leader.node_id)
        await asyncio.sleep(1)
        assert [process.machine.commands for process in cluster.processes.values()] == [[b"a", b"b"]] * 3

    scenario(3, story)


def test_a_stall_of_all_voters_causes_no_election():
    async def story(cluster):
        leader = await cluster.leader()
        await asyncio.sleep(1)
        roles = [list(process.roles) for process in cluster.processes.values()]
        asyncio.get_running_loop()._now_s += 60
        await asyncio.sleep(5)
        assert [process.roles for process in cluster.processes.values()] == roles
        await leader.propose(b"a", 1000)

    scenario(3, story)


def test_a_voter_that_has_stopped_refuses_its_peers_quietly(caplog):
    async def story(cluster):
        await cluster.leader()
        await cluster.processes[1].quorum.stop()
        await asyncio.sleep(5)
        assert "not a peer" not in caplog.text

    scenario(3, story)


def test_a_voter_never_joins_a_quorum_that_was_bootstrapped_again_without_it(caplog):
    """Two of three voters lost their disks and bootstrapped again while the third was down.

    The logs are unrelated even if indexes and terms match, and the third voter's log may be the last copy.
    """

    async def story(cluster):
        leader = await cluster.leader()
        for number in range(5):
            await leader.propose(b"old %d" % number, 1000)
        await asyncio.sleep(0.5)
        for node_id in cluster.voters:
            await cluster.kill(node_id)
        before = cluster.disks[3].read("raft/journal")
        for node_id in (1, 2):
            cluster.disks[node_id].wipe()
            await cluster.start(node_id)
        leader = await cluster.leader()
        await leader.propose(b"new", 1000)
        await cluster.start(3)
        survivor = cluster.processes.pop(3)
        async with asyncio.timeout(10):
            while not survivor.failures:  # noqa: ASYNC110
                await asyncio.sleep(0.01)
        assert isinstance(survivor.failures[0], StorageCorrupt)
        assert "controllers 1 and 2 bootstrapped a new cluster" in str(survivor.failures[0])
        assert "Traceback" not in caplog.text
        await survivor.kill()
        assert all(command.startswith(b"old") for command in survivor.machine.commands)
        assert cluster.disks[3].read("raft/journal").startswith(before)
        assert await leader.propose(b"newer", 1000)
        assert all(process.machine.commands[0] == b"new" for process in cluster.processes.values())

    scenario(3, story)


@pytest.mark.long
@pytest.mark.parametrize("damage", [b"firsu", b"fir", b"", b"x" * 1000])
@pytest.mark.parametrize("damaged", [(1,), (1, 2), (1, 2, 3)])
def test_a_corrupt_founding_file_is_restored_without_reporting_a_foreign_quorum(caplog, damaged, damage):
    async def story(cluster):
        await (await cluster.leader()).propose(b"first", 1000)
        await asyncio.sleep(0.5)
        for node_id in damaged:
            await cluster.kill(node_id)
            cluster.disks[node_id].put("raft/founding", damage)
        await cluster.start(*damaged)
        await asyncio.sleep(3)
        await (await cluster.leader()).propose(b"second", 1000)
        await asyncio.sleep(0.5)
        assert [process.machine.commands for process in cluster.processes.values()] == [[b"first", b"second"]] * 3
        assert [disk.read("raft/founding") for disk in cluster.disks.values()] == [b"first"] * 3

    scenario(3, story)
    assert "different founding id" not in caplog.text
    if damage.startswith(b"fir"):
        assert caplog.text.count("/disk/raft/founding was corrupt") == len(damaged)


def flip_a_bit(disk, path):
    data = bytearray(disk.read(path))
    data[len(data) // 3] ^= 4
    disk.put(path, bytes(data))
    return bytes(data)


async def propose_past_a_snapshot(cluster):
    commands = [b"%d" % number for number in range(70)]
    for command in commands:
        await (await cluster.leader()).propose(command, 1000)
    await asyncio.sleep(2)
    return commands


@pytest.mark.long
@pytest.mark.parametrize("name", ["journal", "snapshot"])
def test_a_voter_with_a_damaged_file_keeps_it_aside_and_votes_only_after_it_has_copied_from_a_majority(name):
    async def story(cluster):
        commands = await propose_past_a_snapshot(cluster)
        for node_id in cluster.voters:
            await cluster.kill(node_id)
        damaged = flip_a_bit(cluster.disks[1], f"raft/{name}")
        await cluster.start(1, 2)
        await asyncio.sleep(10)
        assert not any(process.quorum.is_leader for process in cluster.processes.values())
        await cluster.start(3)
        await asyncio.sleep(10)
        await cluster.kill(2)
        await (await cluster.leader()).propose(b"last", 1000)
        await asyncio.sleep(1)
        assert cluster.processes[1].machine.commands == [*commands, b"last"]
        assert cluster.disks[1].read(f"raft.damaged-1/{name}") == damaged

    scenario(3, story)


@pytest.mark.parametrize("name", ["journal", "snapshot"])
def test_a_running_voter_rewrites_a_damaged_file_from_memory(name):
    async def story(cluster):
        commands = await propose_past_a_snapshot(cluster)
        flip_a_bit(cluster.disks[1], f"raft/{name}")
        await asyncio.sleep(RaftSettings().scrub_interval_ms / 1000 + 1)
        await cluster.kill(1)
        await cluster.start(1)
        await asyncio.sleep(1)
        assert cluster.processes[1].machine.commands == commands

    scenario(1, story)


def test_empty_voters_beside_a_survivor_log_why_there_is_no_leader(caplog):
    async def story(cluster):
        await (await cluster.leader()).propose(b"first", 1000)
        await asyncio.sleep(0.5)
        for node_id in (2, 3):
            await cluster.kill(node_id)
            cluster.disks[node_id].wipe()
        await asyncio.sleep(5)
        await cluster.start(2, 3)
        await asyncio.sleep(10)
        assert not any(process.quorum.is_leader for process in cluster.processes.values())

    scenario(3, story)
    reported = [text for text in caplog.messages if "may not vote" in text]
    assert len(reported) == 2
    assert all("no leader among the controllers" in text and "blumfeld salvage" in text for text in reported)


def test_a_single_voter_keeps_acknowledged_entries() -> None:
    async def story(cluster: Cluster) -> None:
        leader = await cluster.leader()
        results = await asyncio.gather(*(leader.propose(b"%d" % number, 1000) for number in range(120)))
        assert results[-1][1] == b"120"
        await cluster.kill(1)
        await cluster.start(1)
        leader = await cluster.leader()
        await leader.barrier(1000)
        assert cluster.processes[1].machine.commands == [b"%d" % number for number in range(120)]

    scenario(1, story)


def test_concurrent_proposals_share_syncs() -> None:
    async def story(cluster: Cluster) -> None:
        leader = await cluster.leader()
        await leader.barrier(1000)
        syncs = cluster.disks[leader.node_id].medium.syncs
        await asyncio.gather(*(leader.propose(b"%d" % number, 1000) for number in range(40)))
        assert cluster.disks[leader.node_id].medium.syncs - syncs < 5

    scenario(3, story)


def test_a_barrier_confirms_leadership_and_covers_acknowledged_entries() -> None:
    async def story(cluster: Cluster) -> None:
        leader = await cluster.leader()
        index, _ = await leader.propose(b"a", 1000)
        assert await leader.barrier(1000) > index
        assert leader.applied_index > index

    scenario(3, story)


def test_a_follower_raises_not_leader_with_the_leaders_id() -> None:
    async def story(cluster: Cluster) -> None:
        leader = await cluster.leader()
        await asyncio.sleep(0.5)
        for process in cluster.processes.values():
            if process.quorum is not leader:
                with pytest.raises(NotLeader) as error:
                    await process.quorum.propose(b"a", 1000)
                assert error.value.leader_id == leader.node_id

    scenario(3, story)


def test_without_a_majority_the_outcome_is_unknown_within_the_timeout() -> None:
    async def story(cluster: Cluster) -> None:
        leader = await cluster.leader()
        await leader.propose(b"a", 1000)
        for node_id in list(cluster.processes):
            if node_id != leader.node_id:
                await cluster.kill(node_id)
        with pytest.raises(UnknownOutcome):
            await leader.propose(b"b", 200)
        await asyncio.sleep(3)
        assert not leader.is_leader
        with pytest.raises(NotLeader):
            await leader.propose(b"c", 200)

    scenario(3, story)


@pytest.mark.long
def test_a_voter_without_a_majority_logs_the_unreachable_voters_and_why(caplog: pytest.LogCaptureFixture) -> None:
    def logged_lines() -> list[str]:
        return [text for record in caplog.records if "reach each other" in (text := record.getMessage())]

    async def main() -> None:
        cluster = Cluster(3)
        await cluster.start(1)
        await asyncio.sleep(10)
        (sentence,) = logged_lines()
        assert "no majority of the controllers for 3 s: 2 of 3 must run and reach each other" in sentence
        assert "from here 1@host:9001 can be reached, not 2@host:9002 (nobody listens on host:9002), 3@" in sentence
        await cluster.start(2)
        leader = await cluster.leader()
        await asyncio.sleep(100)
        assert len(logged_lines()) == 1, "all is well"
        await cluster.kill(3 - leader.node_id)
        await asyncio.sleep(60)
        assert len(logged_lines()) == 4, "a leader says so, too: after 3, 18 and 48 seconds"
        await cluster.end()

    run(main)


def test_a_leader_that_stops_is_succeeded_at_once() -> None:
    async def story(cluster: Cluster) -> None:
        leader = await cluster.leader()
        await leader.propose(b"a", 1000)
        await asyncio.sleep(0.3)
        process = cluster.processes[leader.node_id]
        await process.quorum.stop()
        assert not process.quorum.is_leader
        others = [other.quorum for other in cluster.processes.values() if other is not process]
        assert [other.is_leader for other in others].count(True) == 1
        with pytest.raises(NotLeader):
            await leader.propose(b"b", 1000)

    scenario(3, story)


def test_role_changes_are_announced_once_each() -> None:
    async def story(cluster: Cluster) -> None:
        await cluster.leader()
        await asyncio.sleep(1)
        for process in cluster.processes.values():
            assert len(process.roles) == len(set(process.roles))
            assert process.roles[-1] == (process.quorum.term, process.quorum.leader_id, process.quorum.is_leader)

    scenario(3, story)


def test_a_failing_disk_ends_the_process() -> None:
    async def main() -> None:
        cluster = Cluster(3)
        await cluster.start()
        leader = await cluster.leader()
        cluster.disks[leader.node_id].medium.health.sync_fails = True
        with pytest.raises(UnknownOutcome):
            await leader.propose(b"a", 1000)
        await asyncio.sleep(0.01)
        (failure,) = cluster.processes[leader.node_id].failures
        assert "input/output error" in str(failure)
        with pytest.raises(NotLeader):
            await leader.propose(b"b", 1000)
        await cluster.kill(leader.node_id)
        assert await (await cluster.leader()).barrier(1000) > 0
        await cluster.end()

    run(main)


def test_unknown_peers_and_malformed_frames_are_disconnected() -> None:
    async def story(cluster: Cluster) -> None:
        leader = await cluster.leader()
        await asyncio.sleep(0.3)
        endpoint = cluster.voters[leader.node_id]
        role = (leader.term, leader.leader_id, leader.is_leader)
        usurper = Frame(messages=[Message(append_entries=AppendEntries(term=99, entries=[Entry(term=99)]))])
        for name, frame in (
            ("broker-1", usurper.SerializeToString()),
            ("controller-9", usurper.SerializeToString()),
            (voter_name(leader.node_id), usurper.SerializeToString()),
            ("", b""),
            (voter_name(2 if leader.node_id != 2 else 3), b"\x80\x04garbage\xff"),
        ):
            stream = await cluster.network.net(name).open(endpoint, METHOD, 1000)
            try:
                await stream.send(frame)
            except StreamBroken:
                pass  # the stream was closed before the first send
            with pytest.raises(StreamBroken):
                await stream.recv()
            await asyncio.sleep(0.1)
            assert (leader.term, leader.leader_id, leader.is_leader) == role
        await leader.barrier(1000)

    scenario(3, story)


def test_messages_are_packed_into_as_few_frames_as_fit() -> None:
    messages = [
        Message(append_entries=AppendEntries(term=number, entries=[Entry(command=bytes(1000))])) for number in range(10)
    ]
    frames = pack_frames(messages, 5000)
    assert all(len(frame) <= 5000 for frame in frames)
    unpacked = [message for frame in frames for message in Frame.FromString(frame).messages]
    assert unpacked == messages
    assert len(frames) == 4
    assert pack_frames([], 5000) == []


def test_messages_queued_before_a_reconnect_are_not_sent_on_the_new_connection() -> None:
    """The voter learns of a break before anything new is sent, so a gap is never silent."""

    async def main() -> None:
        network = CalmNetwork()
        voters = {1: Endpoint("host", 9001), 2: Endpoint("host", 9002)}
        spawner = TaskSpawner(lambda _name, _error: None)
        transports = {}
        for node_id, endpoint in voters.items():
            net = network.net(voter_name(node_id))
            transports[node_id] = StreamTransport(
                node_id=node_id,
                configured=voters,
                net=net,
                clock=LoopClock(),
                rng=SimRng(node_id),
                spawner=spawner,
                settings=RaftSettings(),
                wake=lambda: None,
            )
            await net.start(endpoint)
        for transport in transports.values():
            transport.start()
        await asyncio.sleep(0.5)
        reported = {2: [Message(timeout_now=TimeoutNow(term=1))]}
        transports[1].send(reported)
        assert Connected(2) in transports[1].take_events()
        await asyncio.sleep(0.1)
        assert [event for event in transports[2].take_events() if event != Received(1, [])] == [Connected(1)]
        transports[1].send(reported)
        await asyncio.sleep(0.1)
        assert transports[2].take_events() == [Received(1, reported[2])]
        transports[2].stop()
        await asyncio.sleep(0.1)
        events = transports[1].take_events()
        assert Disconnected(2) in events
        assert IncomingStreamClosed(2) in events
        transports[1].stop()
        await spawner.cancel_all()

    run(main)


def test_a_returning_voter_is_reached_soon_despite_connection_backoff() -> None:
    """Otherwise a newly bootstrapped quorum would stall if its leader died within the first second."""

    class BackoffNet(SimNet):
        """A network that, like gRPC, backs off for 200 ms after a failed connection."""

        sulks_until_ms = 0

        async def open(self, peer: Endpoint, method: str, timeout_ms: int, *, receiver: str = "") -> Stream:
            if LoopClock().now_ms() < self.sulks_until_ms:
                raise Unavailable("as before")
            try:
                return await super().open(peer, method, timeout_ms)
            except Unavailable:
                self.sulks_until_ms = LoopClock().now_ms() + 200
                raise

    async def main() -> None:
        network, spawner = CalmNetwork(), TaskSpawner(lambda _name, _error: None)
        voters = {1: Endpoint("host", 9001), 2: Endpoint("host", 9002)}
        nets = {node_id: network.net(voter_name(node_id), kind=BackoffNet) for node_id in voters}
        first, second = (
            StreamTransport(
                node_id=node_id,
                configured=voters,
                net=nets[node_id],
                clock=LoopClock(),
                rng=SimRng(node_id),
                spawner=spawner,
                settings=RaftSettings(),
                wake=lambda: None,
            )
            for node_id in voters
        )
        await nets[1].start(voters[1])
        first.start()
        await asyncio.sleep(10)
        sulks_until_ms = nets[1].sulks_until_ms
        while nets[1].sulks_until_ms == sulks_until_ms:  # noqa: ASYNC110
            await asyncio.sleep(0.001)
        await nets[2].start(voters[2])
        second.start()
        await asyncio.sleep(0.4)
        assert not first.unreached()
        for transport in (first, second):
            transport.stop()
        await spawner.cancel_all()

    run(main)


async def grown_from_one(cluster):
    """Add voters 2 and 3, which know only their own address and that of voter 1."""
    leader = await cluster.leader()
    await leader.propose(b"old", 1000)
    await leader.change_voters(leader.addresses(), 1000)
    for node_id in (2, 3):
        cluster.disks[node_id] = VoterDisk()
        address = Endpoint("host", 9000 + node_id)
        process = cluster.processes[node_id] = Process(node_id, {}, cluster.network, cluster.disks[node_id], address)
        await process.start()
        process.quorum.set_contacts({1: cluster.voters[1]})
        await asyncio.sleep(1)
        assert leader.announced_address(node_id) == address
        process.quorum.set_contacts({})
        await leader.change_voters({**leader.stored_voters, node_id: address}, 1000)
    await asyncio.sleep(1)


def test_voters_that_were_added_find_each_other_through_the_log():
    async def story(cluster):
        await grown_from_one(cluster)
        await cluster.kill(1)
        leader = await cluster.leader()
        assert (await leader.propose(b"new", 1000))[1] == b"2"
        await leader.change_voters({node_id: leader.stored_voters[node_id] for node_id in (2, 3)}, 1000)
        await asyncio.sleep(2)
        assert list(leader.addresses()) == [2, 3], "a removed voter is no longer dialed"

    scenario(1, story)


def test_the_first_voter_stops_if_it_starts_a_new_cluster_with_its_old_list_and_an_empty_disk():
    async def story(cluster):
        await grown_from_one(cluster)
        await cluster.kill(1)
        await cluster.leader()
        cluster.disks[1].wipe()
        await cluster.start(1)
        first = cluster.processes.pop(1)
        await asyncio.sleep(0.002)
        await first.quorum.propose(b"new", 1000)
        await asyncio.sleep(3)
        assert "controllers 2 and 3 count controller 1 as a voter" in str(first.failures[0])
        await first.kill()
        assert all(process.machine.commands == [b"old"] for process in cluster.processes.values())

    scenario(1, story)


def test_a_voter_goes_on_if_removed_voters_start_a_new_cluster_with_their_old_list_and_empty_disks():
    async def story(cluster):
        await asyncio.sleep(1)
        # Only voter 3 can win the next election, because only it has the last entry.
        if (first := await cluster.leader()).node_id != 3:
            await cluster.kill(3 - first.node_id)
            await first.propose(b"old", 1000)
            await cluster.kill(first.node_id)
            await cluster.start(3 - first.node_id)
            await cluster.leader()
            await cluster.start(first.node_id)
        leader = await cluster.leader()
        await leader.propose(b"old", 1000)
        for remaining in ((1, 2, 3), (2, 3), (3,)):
            await leader.change_voters({node_id: cluster.voters[node_id] for node_id in remaining}, 1000)
        for node_id in cluster.voters:
            await cluster.kill(node_id)
        for node_id in (1, 2):
            cluster.disks[node_id].wipe()
            await cluster.start(node_id)
        await (await cluster.leader()).propose(b"new", 1000)
        await cluster.start(3)
        await asyncio.sleep(5)
        assert cluster.processes[3].failures == []
        await cluster.processes[3].quorum.propose(b"more", 1000)
        assert cluster.processes[3].machine.commands[0] == b"old"

    scenario(3, story)


@pytest.mark.long
def test_a_second_process_with_the_id_of_a_running_voter_is_refused(caplog):
    async def story(cluster):
        await grown_from_one(cluster)
        leader = await cluster.leader()
        twin = cluster.processes[4] = Process(3, {}, cluster.network, VoterDisk(), Endpoint("other", 9003))
        await twin.start()
        twin.quorum.set_contacts({1: cluster.voters[1]})
        for _ in range(1000):
            await asyncio.sleep(0.01)
            assert leader.announced_address(3) == Endpoint("host", 9003)

    scenario(1, story)
    assert caplog.text.count("controller 3 is refused: a process at other:9003 claims its id") == 1


def test_a_release_that_ignores_the_stored_voters_is_refused_once_there_are_any(caplog):
    async def story(cluster):
        await grown_from_one(cluster)
        await cluster.kill(3)
        leader = await cluster.leader()
        term = leader.term
        without_greeting = Frame(messages=[Message(append_entries=AppendEntries(term=99))])
        for _ in range(10):
            stream = await cluster.network.net(voter_name(3)).open(cluster.voters[1], METHOD, 1000)
            await stream.send(without_greeting.SerializeToString())
            await asyncio.sleep(1)
        assert leader.term == term

    scenario(1, story)
    assert caplog.text.count("controller 3 is refused: it runs a release") == 1


def test_a_controller_that_announces_an_unreachable_address_is_known_by_the_one_that_works():
    async def main():
        network, reachable = CalmNetwork(), Endpoint("host", 9001)
        first = Process(1, {1: reachable}, network, VoterDisk(), Endpoint("127.0.0.1", 9001))
        first.endpoint = reachable
        second = Process(2, {}, network, VoterDisk(), Endpoint("host", 9002))
        for process in (first, second):
            await process.start()
        second.quorum.set_contacts({1: reachable})
        await asyncio.sleep(1)
        second.quorum.set_contacts({})
        assert second.quorum.addresses()[1] == reachable
        for process in (first, second):
            await process.kill()

    run(main)


def test_a_controller_at_the_address_of_a_former_voter_is_not_taken_for_it(monkeypatch):
    """The quorum checks this itself, since the network of a release before 0.9.0 does not name the receiver."""
    monkeypatch.setattr("tests.sim.simulator.net.mismatch", lambda *_names: None)

    async def story(cluster):
        await grown_from_one(cluster)
        await cluster.kill(3)
        process = cluster.processes[4] = Process(4, {}, cluster.network, VoterDisk(), Endpoint("host", 9003))
        await process.start()
        process.quorum.set_contacts({1: cluster.voters[1]})
        await asyncio.sleep(3)
        states = {state.voter_id: state for state in (await cluster.leader()).voter_states()}
        assert states[3].silent_ms is None
        assert states[4].behind_ms < 2 * SETTINGS.idle_period_ms
        assert not process.quorum.is_joining

    scenario(1, story)


@pytest.mark.parametrize(("receiver_id", "is_accepted"), [(1, True), (2, False)])
def test_a_voter_accepts_only_a_stream_whose_greeting_names_it(receiver_id, is_accepted):
    async def story(cluster):
        leader = await cluster.leader()
        stream = await cluster.network.net(voter_name(3)).open(cluster.voters[1], METHOD, 1000)
        await stream.send(Frame(greeting=Greeting(receiver_id=receiver_id, host="host", port=9003)).SerializeToString())
        await asyncio.sleep(0.1)
        assert (leader._transport.announced_address(3) is not None) == is_accepted

    scenario(1, story)


def test_a_voter_without_file_descriptors_verifies_its_files_later(caplog, monkeypatch):
    def no_descriptors(*_arguments, **_options):
        raise OSError(errno.EMFILE, "Too many open files")

    async def story(cluster):
        leader = await cluster.leader()
        await leader.propose(b"a", 1000)
        monkeypatch.setattr(cluster.disks[1], "open", no_descriptors)
        await asyncio.sleep(RaftSettings().scrub_interval_ms / 1000 + 1)
        assert "verified later" in caplog.text
        assert (await leader.propose(b"b", 1000))[1] == b"2"

    scenario(1, story)


def slow_down(cluster, node_ids, sync_s):
    for node_id in node_ids:
        cluster.disks[node_id].medium.health.delay_s = sync_s


async def longest_silence_ms(leader, duration_s):
    """Return the longest time that the leader goes without a response of its first follower, sampled every 10 ms."""
    silences_ms = []
    for _ in range(100 * duration_s):
        await asyncio.sleep(0.01)
        silences_ms.append(next(each.silent_ms for each in leader.voter_states() if each.voter_id != leader.node_id))
    return max(silences_ms)


def test_only_a_complete_and_idle_quorum_has_fewer_heartbeats():
    async def story(cluster):
        leader = await cluster.leader()
        await asyncio.sleep(1)
        assert 200 < await longest_silence_ms(leader, 1) <= 260
        await cluster.kill(max(cluster.voters.keys() - {leader.node_id}))
        await asyncio.sleep(1)
        assert await longest_silence_ms(leader, 1) <= 110

    scenario(3, story)


def test_a_sync_that_is_shorter_than_an_idle_heartbeat_is_announced():
    """Several such syncs in a row, as for a snapshot, would otherwise be longer than the election timeout."""

    async def story(cluster):
        leader = await cluster.leader()
        await asyncio.sleep(1)
        sent, send = [], leader._transport.send
        leader._transport.send = lambda outbox: (sent.extend(m for each in outbox.values() for m in each), send(outbox))
        slow_down(cluster, [leader.node_id], 0.2)
        await leader.propose(b"a", 1000)
        assert any(message.HasField("waiting_for_disk") for message in sent)

    scenario(3, story)


@pytest.mark.long
@pytest.mark.parametrize("slow", ["leader", "followers", "all"])
def test_syncs_that_take_seconds_delay_commands_but_change_no_role(slow):
    async def story(cluster):
        leader = await cluster.leader()
        await leader.propose(b"first", 1000)
        await asyncio.sleep(2)
        roles = {node_id: list(process.roles) for node_id, process in cluster.processes.items()}
        followers = cluster.voters.keys() - {leader.node_id}
        slow_down(cluster, {"leader": [leader.node_id], "followers": followers, "all": cluster.voters}[slow], 3)
        proposals = []
        for number in range(120):
            proposals.append(asyncio.ensure_future(leader.propose(b"%d" % number, 25_000)))
            await asyncio.sleep(0.5)
        await asyncio.gather(*proposals)
        assert {node_id: process.roles for node_id, process in cluster.processes.items()} == roles

    scenario(3, story)


@pytest.mark.long
def test_a_snapshot_whose_encoding_takes_seconds_changes_no_role():
    encoded = []

    class SlowEncoding:
        def __init__(self, encode):
            self._encode = encode

        async def wait(self):
            await asyncio.sleep(5)

        def finish(self):
            encoded.append(self._encode())
            return encoded[-1]

    async def story(cluster):
        leader = await cluster.leader()
        await asyncio.sleep(2)
        roles = {node_id: list(process.roles) for node_id, process in cluster.processes.items()}
        disk, machine = cluster.disks[leader.node_id], cluster.processes[leader.node_id].machine
        capture, start = machine.capture, disk.start
        machine.capture = lambda: SlowEncoding(capture())
        disk.start = lambda work: work if isinstance(work, SlowEncoding) else start(work)
        for number in range(60):
            await leader.propose(b"%d" % number, 25_000)
        assert encoded[0] in disk.read("raft/snapshot")
        assert {node_id: process.roles for node_id, process in cluster.processes.items()} == roles

    scenario(3, story)


def test_a_leader_sends_no_entry_before_its_slow_sync_has_ended():
    async def story(cluster):
        leader = await cluster.leader()
        await leader.propose(b"first", 1000)
        await asyncio.sleep(2)
        slow_down(cluster, [leader.node_id], 3)
        proposal = asyncio.ensure_future(leader.propose(b"unsynced", 20_000))
        await asyncio.sleep(2.9)
        holders = [node_id for node_id, disk in cluster.disks.items() if b"unsynced" in disk.read("raft/journal")]
        assert holders == [leader.node_id]
        await proposal

    scenario(3, story)


def test_slow_voters_elect_a_leader():
    async def story(cluster):
        leader = await cluster.leader()
        await leader.propose(b"first", 1000)
        slow_down(cluster, cluster.voters, 3)
        await cluster.kill(leader.node_id)
        await asyncio.sleep(15)
        assert (await (await cluster.leader()).propose(b"second", 20_000))[1] == b"2"

    scenario(3, story)


@pytest.mark.long
def test_a_leader_whose_disk_hangs_gives_way():
    async def story(cluster):
        leader = await cluster.leader()
        await leader.propose(b"first", 1000)
        await asyncio.sleep(2)
        slow_down(cluster, [leader.node_id], 60)
        with pytest.raises(UnknownOutcome):
            await leader.propose(b"lost", RaftSettings().disk_timeout_ms + 2500)
        await asyncio.sleep(0.5)
        assert [process.quorum.is_leader for process in cluster.processes.values()].count(True) == 1
        successor = await cluster.leader()
        assert successor is not leader
        await successor.propose(b"second", 1000)
        slow_down(cluster, [leader.node_id], 0)
        await asyncio.sleep(60)
        assert cluster.processes[leader.node_id].machine.commands == [b"first", b"second"]

    scenario(3, story)


@pytest.mark.parametrize(("faster_count", "gives_way"), [(1, False), (2, True)])
def test_a_leader_gives_way_early_only_to_a_majority_with_faster_disks(faster_count, gives_way):
    async def story(cluster):
        leader = await cluster.leader()
        await leader.propose(b"first", 1000)
        await asyncio.sleep(2)
        leader.set_faster_nodes([7, 8, *sorted(set(cluster.voters) - {leader.node_id})[:faster_count]])
        slow_down(cluster, [leader.node_id], 3)
        with pytest.raises(UnknownOutcome):
            await leader.propose(b"slow", 1000)
        await asyncio.sleep(0.5)
        leaders = [each.quorum for each in cluster.processes.values() if each.quorum.is_leader]
        assert [each is not leader for each in leaders] == [gives_way]

    scenario(3, story)


@pytest.mark.parametrize("voter_count", [3, 5])
@pytest.mark.parametrize("delay_s", [0.31, 0.36, 0.45])
def test_a_leader_that_gave_way_is_replaced_although_its_sync_ends_before_the_election(voter_count, delay_s):
    async def story(cluster):
        leader = await cluster.leader()
        await leader.propose(b"first", 1000)
        await asyncio.sleep(2)
        leader.set_faster_nodes(set(cluster.voters) - {leader.node_id})
        slow_down(cluster, [leader.node_id], delay_s)
        with pytest.raises(UnknownOutcome):
            await leader.propose(b"slow", 1000)
        await asyncio.sleep(0.5)
        leaders = [each.quorum for each in cluster.processes.values() if each.quorum.is_leader]
        assert [each is not leader for each in leaders] == [True]

    scenario(voter_count, story)


def test_an_idle_quorum_does_little_work() -> None:
    """A voter runs one round per heartbeat and response, and does not poll."""

    async def story(cluster: Cluster) -> None:
        leader = await cluster.leader()
        await asyncio.sleep(1)
        rounds = 0
        voter = cluster.processes[leader.node_id].quorum._voter
        original = voter.take_outbox

        def counting() -> dict[int, list[Message]]:
            nonlocal rounds
            rounds += 1
            return original()

        voter.take_outbox = counting  # type: ignore[method-assign]
        await asyncio.sleep(10)
        assert rounds < 450

    scenario(3, story)
