"""A snapshot is either complete or rejected, on disk and in transfer."""

import pytest

from controller.raft.barrier import StorageCorrupt, StorageFailed, sync_each
from controller.raft.snapshot import IncomingSnapshot, Snapshot, SnapshotStore, decode_snapshot, encode_snapshot
from tests.sim.simulator.loop import ProcessExit
from tests.unit.controller.raft.disk import VoterDisk

ADVICE = "restore the directory /disk/.* from a backup"
PATH = "snapshot"
SOURCE = (1, 7, 30, 6)


def snapshot(last_index: int = 30) -> Snapshot:
    return Snapshot(last_index=last_index, last_term=6, state=b"some state " * 20)


def test_a_saved_snapshot_loads_unchanged() -> None:
    store = SnapshotStore(VoterDisk(), PATH, 1000)
    assert store.load() is None
    sync_each(store.save(snapshot()))
    assert store.load() == snapshot()


def test_any_damage_is_refused() -> None:
    data = encode_snapshot(snapshot())
    for place in range(len(data)):
        damaged = bytearray(data)
        damaged[place] ^= 0x10
        with pytest.raises(ValueError):
            decode_snapshot(bytes(damaged))
        with pytest.raises(ValueError):
            decode_snapshot(data[:place])
    with pytest.raises(ValueError):
        decode_snapshot(data + b"x")


def test_an_unreadable_snapshot_is_not_treated_as_missing() -> None:
    disk = VoterDisk()
    disk.put(PATH, encode_snapshot(snapshot())[:-1])
    with pytest.raises(StorageCorrupt, match=ADVICE):
        SnapshotStore(disk, PATH, 1000).load()
    with pytest.raises(StorageCorrupt, match=f"exceed 3: {ADVICE}"):
        SnapshotStore(disk, PATH, 3).load()


def test_a_crash_during_a_save_leaves_the_old_or_the_new_snapshot() -> None:
    for step in range(1, 8):
        disk = VoterDisk(step)
        store = SnapshotStore(disk, PATH, 1000)
        sync_each(store.save(snapshot(10)))
        disk.countdown = step
        try:
            sync_each(store.save(snapshot(20)))
        except ProcessExit:
            disk.medium.lose_power()
        loaded = store.load()
        assert loaded is not None
        assert loaded.last_index in (10, 20)


def test_a_state_beyond_the_limit_is_not_saved() -> None:
    with pytest.raises(StorageFailed):
        sync_each(SnapshotStore(VoterDisk(), PATH, 10).save(snapshot()))


def test_chunks_are_reassembled_into_the_file() -> None:
    data = encode_snapshot(snapshot())
    incoming = IncomingSnapshot(1000)
    whole = None
    for offset in range(0, len(data), 50):
        assert whole is None
        whole = incoming.add(SOURCE, offset, len(data), data[offset : offset + 50])
    assert whole == data


def test_a_missing_repeated_or_foreign_chunk_discards_the_received_chunks() -> None:
    data = encode_snapshot(snapshot())
    for source, offset in ((SOURCE, 100), (SOURCE, 25), ((2, 7, 30, 6), 50)):
        incoming = IncomingSnapshot(1000)
        incoming.add(SOURCE, 0, len(data), data[:50])
        with pytest.raises(ValueError):
            incoming.add(source, offset, len(data), data[offset : offset + 50])
        with pytest.raises(ValueError):
            incoming.add(SOURCE, 50, len(data), data[50:100])


def test_an_announced_size_beyond_the_limit_is_refused_at_the_first_chunk() -> None:
    with pytest.raises(ValueError):
        IncomingSnapshot(1000).add(SOURCE, 0, 1 << 40, b"x")
