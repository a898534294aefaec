"""The I/O tasks on the leader and follower sides of a replication stream."""

import asyncio
from pathlib import Path

import pytest

from broker.replication.flusher import Flusher
from broker.replication.frames import (
    FOLLOW_METHOD,
    decode_follower,
    decode_leader,
)
from broker.replication.leader_streams import HIGH_WATERMARK_DELAY_MS, OFFSETS_DELAY_MS
from broker.replication.partition import Partition
from cluster.diagnostics.outage import FIRST_WARNING_MS, WARNING_INTERVAL_MS
from cluster.host.disk import HostDisk, HostFile
from cluster.ids import Endpoint, TopicIdPartition
from cluster.records import batch
from cluster.rpc.replication_pb2 import FollowerFrame, Hello, LeaderFrame, Subscribe
from cluster.seams import Stream, StreamBroken
from tests.fakes.clocks import LoopClock
from tests.fakes.network import CalmNetwork, run
from tests.sim.simulator.net import SimNet
from tests.unit.broker import unprotected
from tests.unit.broker.replication.managers import leader_streams
from tests.unit.broker.replication.rig import TOPIC_ID, WALL_MS, image, records, replica
from tests.unit.controller.fakes import Spawner

LEADER = Endpoint("leader", 1)


class NarrowStream(Stream):
    """A stream from a follower that has sent `frame`. Every send fails."""

    def __init__(self, frame: bytes) -> None:
        self._frames = [frame]
        self._end = asyncio.get_running_loop().create_future()

    async def send(self, message: bytes) -> None:
        raise ValueError("the message is too long")

    async def recv(self) -> bytes:
        return self._frames.pop() if self._frames else await self._end

    def abort(self) -> None:
        if not self._end.done():
            self._end.set_exception(StreamBroken("aborted"))
            # Mark the exception as retrieved, because there may be no waiter.
            self._end.exception()


class ServingNet(SimNet):
    async def serve(self, method: str, peer: str, stream: Stream) -> None:
        await self._streams[method](peer, stream)


def test_a_send_failure_is_not_ignored(tmp_path: Path) -> None:
    """A follower that gets nothing would leave the ISR and never come back."""

    async def scene() -> None:
        partition = replica(tmp_path, 1)
        partition.on_image(image(1, 1), now_ms=0)
        partition.leading().append(records("a"), 1, WALL_MS)
        net, spawner = CalmNetwork().net("broker-1", kind=ServingNet), Spawner()
        leader_streams(net, spawner, partition)
        subscribe = Subscribe(handle=1, topic_id=TOPIC_ID, leader_epoch=1, last_epoch=-1)
        hello = FollowerFrame(hello=Hello(broker_id=2, broker_epoch=102), subscribe=[subscribe])
        stream = NarrowStream(hello.SerializeToString())
        spawner.spawn(net.serve(FOLLOW_METHOD, "broker-2", stream), "serve")
        await asyncio.sleep(1)
        assert [str(failure) for failure in spawner.failures] == ["the message is too long"]
        stream.abort()
        await spawner.cancel_all()

    run(scene)


class RecordingStream(Stream):
    """A stream to a follower that acknowledges each record immediately and records what it receives and when."""

    def __init__(self) -> None:
        subscribe = Subscribe(handle=1, topic_id=TOPIC_ID, leader_epoch=1, last_epoch=-1)
        hello = FollowerFrame(hello=Hello(broker_id=2, broker_epoch=102), subscribe=[subscribe])
        self._frames: asyncio.Queue[bytes] = asyncio.Queue()
        self._frames.put_nowait(hello.SerializeToString())
        self._records = 0
        #: (ms, high watermark, whether a record came with it)
        self.received_frames: list[tuple[float, int, bool]] = []

    async def send(self, message: bytes) -> None:
        _, parts = decode_leader(message)
        for handle, high_watermark, _, batches in parts:
            self.received_frames.append((asyncio.get_running_loop().time() * 1000, high_watermark, len(batches) > 0))
            if len(batches):
                self._records += 1
                self._frames.put_nowait(
                    FollowerFrame(ack_handles=[handle], ack_offsets=[self._records]).SerializeToString()
                )

    async def recv(self) -> bytes:
        return await self._frames.get()

    def abort(self) -> None:
        pass


@pytest.mark.parametrize(("serves_reads", "delay_ms"), [(True, OFFSETS_DELAY_MS), (False, HIGH_WATERMARK_DELAY_MS)])
def test_a_high_watermark_is_sent_with_the_next_record_or_alone_after_a_delay(tmp_path, serves_reads, delay_ms):
    async def scene() -> None:
        partition = replica(tmp_path, 1)
        partition.on_image(image(1, 1, isr=(1, 2)), now_ms=0)
        net, spawner, stream = CalmNetwork().net("broker-1", kind=ServingNet), Spawner(), RecordingStream()
        leader_streams(net, spawner, partition, followers_serve_reads=serves_reads)
        spawner.spawn(net.serve(FOLLOW_METHOD, "broker-2", stream), "serve")
        await asyncio.sleep(1)
        stream.received_frames.clear()
        for _ in range(10):
            partition.leading().append(records("a"), 1, WALL_MS)
            last_ms = asyncio.get_running_loop().time() * 1000
            await asyncio.sleep(delay_ms * 0.8 / 1000)
        await asyncio.sleep(1)
        assert [received[1:] for received in stream.received_frames] == [
            *((offset, True) for offset in range(10)),
            (10, False),
        ]
        assert delay_ms <= stream.received_frames[-1][0] - last_ms <= 2 * delay_ms
        partition.delete_records(5)
        await asyncio.sleep(2 * OFFSETS_DELAY_MS / 1000)
        assert len(stream.received_frames) == 12, "a new log start offset does not wait that long"
        await spawner.cancel_all()

    run(scene)


def streams_of_broker_2(net, spawner, disk, broker_epoch=lambda: 102):
    group_commit = unprotected.group_commit(Flusher(disk), lambda error: None, spawner=spawner)
    spawner.spawn(group_commit.run(), "group-commit")
    return unprotected.follower_streams(
        net=net,
        clock=LoopClock(),
        spawner=spawner,
        group_commit=group_commit,
        broker_id=2,
        broker_epoch=broker_epoch,
        endpoint_of=lambda broker_id: LEADER,
        on_storage_error=lambda error: None,
    )


def test_a_reregistered_broker_sends_its_new_epoch_to_its_leaders(tmp_path: Path) -> None:
    """Under its old broker epoch it is kept out of every ISR (KIP-903)."""

    async def scene() -> None:
        network, spawner = CalmNetwork(), Spawner()
        leader, follower = network.net("broker-1"), network.net("broker-2")
        received: asyncio.Queue[int] = asyncio.Queue()

        async def serve(peer: str, stream: Stream) -> None:
            received.put_nowait(FollowerFrame.FromString(await stream.recv()).hello.broker_epoch)
            await stream.recv()

        leader.serve_stream(FOLLOW_METHOD, serve)
        await leader.start(LEADER)
        broker_epoch = 102
        streams = streams_of_broker_2(follower, spawner, HostDisk(str(tmp_path)), lambda: broker_epoch)
        partition = replica(tmp_path, 2)
        partition.on_image(image(1, 1), now_ms=0)
        streams.follow(partition)
        assert await received.get() == 102
        broker_epoch = 202
        streams.reopen()
        assert await received.get() == 202
        await spawner.cancel_all()
        await leader.stop()
        assert spawner.failures == []

    run(scene)


def test_a_follower_warns_of_an_unreachable_leader_after_a_few_seconds_and_until_it_connects(tmp_path, caplog):
    async def scene() -> None:
        network, spawner = CalmNetwork(), Spawner()
        leader = network.net("broker-1")
        streams = streams_of_broker_2(network.net("broker-2"), spawner, HostDisk(str(tmp_path)))
        partition = replica(tmp_path, 2)
        partition.on_image(image(1, 1), now_ms=0)
        streams.follow(partition)
        await asyncio.sleep(FIRST_WARNING_MS / 1000 - 0.5)
        assert caplog.messages == []
        await asyncio.sleep(WARNING_INTERVAL_MS / 1000 + 1.5)
        assert [message.partition(" s: ")[0] for message in caplog.messages] == [
            f"cannot replicate 1 partitions from their leader, broker 1 at leader:1, for {duration_s}"
            for duration_s in (3, 18)
        ]

        async def serve(peer: str, stream: Stream) -> None:
            while True:
                await stream.recv()

        leader.serve_stream(FOLLOW_METHOD, serve)
        await leader.start(LEADER)
        await asyncio.sleep(4 * WARNING_INTERVAL_MS / 1000)
        assert len(caplog.messages) == 2
        await spawner.cancel_all()
        await leader.stop()
        assert spawner.failures == []

    run(scene)


def test_an_invariant_violation_ends_the_process_and_not_only_the_stream(tmp_path: Path) -> None:
    """Otherwise the network layer would swallow the error, and the follower would reconnect and trigger it again."""

    async def scene() -> None:
        net, spawner = CalmNetwork().net("broker-1", kind=ServingNet), Spawner()

        def find(key: TopicIdPartition) -> Partition:
            raise AssertionError("a rule is broken")

        leader_streams(net, spawner, replica(tmp_path, 1)).find = find
        hello = FollowerFrame(
            hello=Hello(broker_id=2, broker_epoch=102), subscribe=[Subscribe(handle=1, topic_id=TOPIC_ID)]
        )
        await net.serve(FOLLOW_METHOD, "broker-2", NarrowStream(hello.SerializeToString()))
        await asyncio.sleep(1)
        assert [str(failure) for failure in spawner.failures] == ["a rule is broken"]

    run(scene)


class StuckFile(HostFile):
    async def sync_async(self) -> None:
        await asyncio.get_running_loop().create_future()


class StuckDisk(HostDisk):
    """A disk that accepts writes but never completes a sync."""

    def open(self, path: str, *, create: bool = False) -> HostFile:
        plain = super().open(path, create=create)
        return StuckFile(path, plain._descriptor, self)


def test_a_slow_disk_delays_acks_only_for_topics_that_require_a_sync(tmp_path: Path) -> None:
    async def scene() -> None:
        network, spawner = CalmNetwork(), Spawner()
        leader, follower = network.net("broker-1"), network.net("broker-2")
        acknowledged: asyncio.Queue[tuple[int, int]] = asyncio.Queue()

        async def serve(peer: str, stream: Stream) -> None:
            subscribed = list(FollowerFrame.FromString(await stream.recv()).subscribe)
            for offset in range(3):
                data = records("a")
                batch.stamp(data, offset, 1)
                header = LeaderFrame(
                    handles=[each.handle for each in subscribed],
                    high_watermarks=[0, 0],
                    log_start_offsets=[0, 0],
                    lengths=[len(data), len(data)],
                )
                header.batches = bytes(data) * 2
                await stream.send(header.SerializeToString())
                for entry in decode_follower(await stream.recv())[1]:
                    acknowledged.put_nowait(entry)
            await stream.recv()

        leader.serve_stream(FOLLOW_METHOD, serve)
        await leader.start(LEADER)
        streams = streams_of_broker_2(follower, spawner, StuckDisk(str(tmp_path)))
        plain = replica(tmp_path / "plain", 2)
        careful = replica(tmp_path / "careful", 2, group_commit=True, disk=StuckDisk(str(tmp_path / "stuck")))
        careful.partition = 1
        for partition in (plain, careful):
            partition.on_image(image(1, 1), now_ms=0)
            streams.follow(partition)
        assert [await acknowledged.get() for _ in range(3)] == [(1, 1), (1, 2), (1, 3)]
        assert careful.log.log_end_offset == 3
        await spawner.cancel_all()
        await leader.stop()
        assert spawner.failures == []

    run(scene)
