"""The metadata log: updates for watchers, and the change history for operators."""

import asyncio

import pytest

from cluster.ids import Endpoint
from cluster.metadata.image import MetadataImage
from cluster.metadata.messages import WatchChunk, WatchRequest, WatchUpdate
from cluster.metadata.records import MetadataEntry
from cluster.metadata.serde import codec
from cluster.metadata.updates import image_after
from cluster.seams import Stream
from cluster.tasks import steps
from cluster.timeouts import DEFAULT_TIMEOUTS
from controller import metadata_log
from controller.metadata_log import MetadataLog
from tests.fakes.clocks import LoopClock
from tests.fakes.network import CalmNetwork, run
from tests.fakes.steps import result_of
from tests.sim.simulator.net import WINDOW_BYTES
from tests.unit.controller.world import World


def _filled(world: World) -> MetadataLog:
    """Return a metadata log with all entries that the world's machine has produced."""
    log = MetadataLog(LoopClock())
    image = MetadataImage()
    for entry in world.recorder.entries:
        image = image.apply([item.record for item in entry.records], entry.offset, entry.controller_epoch)
        log.on_entry(entry, image)
    return log


def _update_after(log, offset):
    return result_of(log.update_after(offset))


def _follow(log: MetadataLog, image: MetadataImage) -> MetadataImage:
    """Return `image` after applying all newer updates, as a watcher does."""
    while (found := _update_after(log, image.offset)) is not None:
        offset, update = found
        image = image_after(image, codec(WatchUpdate).encode(update))
        assert image.offset == offset
    return image


async def _stream_ends() -> tuple[Stream, Stream]:
    """Return both ends of a stream that only the test reads, writes and aborts."""
    network, accepted = CalmNetwork(), asyncio.Queue()

    async def accept(_peer: str, stream: Stream) -> None:
        accepted.put_nowait(stream)
        await asyncio.Event().wait()

    server = network.net("controller-1")
    server.serve_stream("watch", accept)
    endpoint = await server.start(Endpoint("host", 1))
    return await network.net("broker-1").open(endpoint, "watch", 1000), await accepted.get()


def _world() -> World:
    world = World()
    world.start(1, 2, 3)
    world.create("t", (1, 2, 3))
    world.fence(1)
    return world


def test_entries_rebuild_the_image_from_any_offset() -> None:
    world = _world()
    log = _filled(world)
    images = [MetadataImage()]
    for entry in world.recorder.entries:
        images.append(images[-1].apply([item.record for item in entry.records], entry.offset, entry.controller_epoch))
    for image in images:
        assert _follow(log, image) == world.image


def test_a_watcher_at_or_beyond_the_end_gets_no_update() -> None:
    world = _world()
    log = _filled(world)
    assert _update_after(log, world.image.offset) is None
    assert _update_after(log, world.image.offset + 5) is None


def test_a_watcher_behind_the_retained_history_gets_a_snapshot() -> None:
    world = _world()
    log = _filled(world)
    log.on_snapshot(world.image)
    found = _update_after(log, 3)
    assert found is not None
    assert found[1].snapshot is not None
    assert _follow(log, MetadataImage()) == world.image
    world.fence(2)
    log.on_entry(world.last_entry, world.image)
    assert _follow(log, MetadataImage()) == world.image
    found = _update_after(log, world.last_entry.offset - 1)
    assert found is not None
    assert found[0] == world.last_entry.offset
    (entry,) = [codec(MetadataEntry).decode(encoded) for encoded in found[1].entries]
    assert [item.record for item in entry.records] == [item.record for item in world.last_entry.records]
    assert {item.cause.event for item in entry.records} == {""}, "watchers are told no causes"


def test_a_large_snapshot_is_encoded_in_steps_and_is_the_state_at_its_start(monkeypatch):
    monkeypatch.setattr(steps, "WORK_PER_STEP", 10)
    world = _world()
    for number in range(12):
        world.create(f"topic-{number}", *[(2, 3)] * 4)
    log, before = _filled(world), world.image
    log.on_snapshot(before)
    first, second = log.update_after(0), log.update_after(0)
    for watcher in (first, second, first, second):
        next(watcher)
    world.fence(2)
    log.on_entry(world.last_entry, world.image)
    for offset, update in (result_of(first), result_of(second)):
        assert offset == before.offset
        assert image_after(MetadataImage(), codec(WatchUpdate).encode(update)) == before


def test_the_history_is_bounded_and_a_snapshot_replaces_dropped_entries(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(metadata_log, "RECORDS_MAX", 100)
    world = World()
    world.start(1)
    world.create("t", *[(1,)] * 10)
    log = _filled(world)
    for number in range(40):
        (world.fence if number % 2 == 0 else world.unfence)(1)
        log.on_entry(world.last_entry, world.image)
    first = _update_after(log, 0)
    assert first is not None
    assert first[1].snapshot is not None
    assert _follow(log, MetadataImage()) == world.image


def test_an_update_is_close_to_the_size_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(metadata_log, "UPDATE_BYTES", 10_000)
    world = World()
    world.start(1)
    world.create("t", *[(1,)] * 10)
    for number in range(40):
        (world.fence if number % 2 == 0 else world.unfence)(1)
    found = _update_after(_filled(world), 3)
    assert found is not None
    assert 5_000 < sum(map(len, found[1].entries)) <= metadata_log.UPDATE_BYTES
    assert found[0] < world.image.offset


def test_a_watcher_gets_updates_immediately_and_large_ones_in_chunks(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(metadata_log, "CHUNK_BYTES", 1000)

    async def scenario() -> None:
        world = World()
        world.start(1)
        log = _filled(world)
        ours, theirs = await _stream_ends()
        serving = asyncio.ensure_future(log.serve_watch("broker-1", theirs))
        await ours.send(codec(WatchRequest).encode(WatchRequest(offset=world.image.offset)))
        await asyncio.sleep(1)
        world.create("t", *[(1,)] * 50)
        world.fence(1)
        for entry in world.recorder.entries[-2:]:
            log.on_entry(entry, world.image)
        pieces: list[bytes] = []
        updates: list[WatchUpdate] = []
        count = 0
        while sum(len(update.entries) for update in updates) < 2:
            chunk = codec(WatchChunk).decode(await ours.recv())
            assert len(chunk.data) <= metadata_log.CHUNK_BYTES
            count += 1
            pieces.append(chunk.data)
            if chunk.last:
                updates.append(codec(WatchUpdate).decode(b"".join(pieces)))
                pieces = []
        assert count > len(updates)
        ours.abort()
        await serving

    run(scenario)


def test_a_watcher_disconnect_is_detected_while_idle() -> None:
    async def scenario() -> None:
        world = World()
        log = _filled(world)
        ours, theirs = await _stream_ends()
        serving = asyncio.ensure_future(log.serve_watch("broker-1", theirs))
        await ours.send(codec(WatchRequest).encode(WatchRequest(offset=world.image.offset)))
        await asyncio.sleep(1)
        assert not serving.done()
        ours.abort()
        await serving

    run(scenario)


def test_a_watcher_that_does_not_read_is_disconnected() -> None:
    async def scenario() -> None:
        log = _filled(_world())
        ours, theirs = await _stream_ends()
        await theirs.send(bytes(WINDOW_BYTES))
        serving = asyncio.ensure_future(log.serve_watch("broker-1", theirs))
        await ours.send(codec(WatchRequest).encode(WatchRequest(offset=-1)))
        started = LoopClock().now_ms()
        await serving
        assert LoopClock().now_ms() - started >= DEFAULT_TIMEOUTS.progress_ms

    run(scenario)


def test_a_malformed_message_from_a_watcher_ends_its_stream() -> None:
    async def scenario() -> None:
        ours, theirs = await _stream_ends()
        await ours.send(b"\xff\xff")
        await _filled(_world()).serve_watch("broker-1", theirs)

    run(scenario)
