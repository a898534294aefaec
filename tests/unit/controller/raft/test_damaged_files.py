"""Every file of a voter, taken from a listing, under every kind of damage; and voters on old disk snapshots."""

import asyncio
from dataclasses import replace
from itertools import product

import pytest

from controller.raft.barrier import StorageCorrupt
from controller.raft.copy import copy_voter
from controller.raft.settings import RaftSettings
from tests.fakes.network import run
from tests.unit.controller.raft.disk import VoterDisk
from tests.unit.controller.raft.quorum_cluster import Cluster

SETTINGS = RaftSettings(snapshot_entries=10, retained_entries=2, scrub_interval_ms=500, append_entries_period_ms=300)


def flip(data, position):
    return data[:position] + bytes([data[position] ^ 4]) + data[position + 1 :]


#: From a file's content and an older one to its new content. None deletes the file.
DAMAGES = {
    "deleted": lambda _data, _older: None,
    "emptied": lambda _data, _older: b"",
    "cut in half": lambda data, _older: data[: len(data) // 2],
    "cut near the end": lambda data, _older: data[: len(data) * 9 // 10],
    "older": lambda _data, older: older,
    "first bit": lambda data, _older: flip(data, 0),
    "middle bit": lambda data, _older: flip(data, len(data) // 2),
    "last bit": lambda data, _older: flip(data, len(data) - 1),
}


class Story(Cluster):
    def __init__(self, size, settings=SETTINGS):
        super().__init__(size, settings)
        self.committed = []

    async def commit(self, count):
        for _ in range(count):
            command = b"command %d" % len(self.committed)
            await (await self.leader()).propose(command, 1000)
            self.committed.append(command)
        await asyncio.sleep(0.05)

    async def halt(self, *, is_clean=False):
        for node_id in list(self.processes):
            if is_clean:
                await self.processes[node_id].quorum.stop()
            await self.kill(node_id)

    def files(self, node_id):
        return {path: self.disks[node_id].read(path) for path in sorted(self.disks[node_id].medium.files())}

    def put_back(self, node_id, files):
        self.disks[node_id].wipe()
        for path, content in files.items():
            self.disks[node_id].put(path, content)

    async def assert_whole(self):
        await self.commit(1)
        await asyncio.sleep(1)
        for process in self.processes.values():
            assert process.machine.commands == self.committed
            assert not process.quorum.is_joining
        await self.end()


def listing(count, *, is_clean):
    paths = []

    async def main():
        story = Story(1)
        await story.start()
        await story.commit(2 * count)
        await story.halt(is_clean=is_clean)
        paths.extend(story.files(1))

    run(main)
    return paths


async def damaged_quorum(size, victims, count, path, damage, moment):
    """Return a halted quorum. With one victim of three, only voter 2 has another copy of the last entries."""
    story = Story(size)
    await story.start()
    await story.commit(count)
    older = {node_id: story.files(node_id) for node_id in victims}
    if len(victims) < size:
        await story.kill(3)
    await story.commit(count)
    if moment != "running":
        await story.halt(is_clean=moment == "stopped")
    for node_id in victims:
        disk = story.disks[node_id]
        content = DAMAGES[damage](disk.read(path), older[node_id].get(path))
        if content is None:
            disk.unlink(path)
        else:
            disk.put(path, content)
    if moment == "running":
        await story.commit(1)
        await asyncio.sleep(2)
        assert not any(process.failures for process in story.processes.values())
        await story.halt()
    return story


def each_damage(test):
    """Run `test` on the files of a voter that has no snapshot yet, and of one that has replaced its snapshot."""
    cases = [
        *product([3], listing(3, is_clean=False), DAMAGES, ["killed"]),
        *product([12], listing(12, is_clean=True), DAMAGES, ["stopped", "killed", "running"]),
    ]
    return pytest.mark.long(pytest.mark.parametrize("case", cases, ids=str)(test))


@each_damage
def test_damage_on_one_voter_loses_no_entry_although_it_first_meets_a_voter_that_lags(case):
    async def main():
        story = await damaged_quorum(3, [1], *case)
        await story.start(1, 3)
        await asyncio.sleep(2)
        await story.start(2)
        await asyncio.sleep(2)
        await story.assert_whole()

    run(main)


@each_damage
@pytest.mark.parametrize("size", [1, 3])
def test_damage_on_all_voters_loses_no_entry_or_is_refused_with_cause_and_cure(size, case, caplog):
    async def refusal_of_start():
        story = await damaged_quorum(size, range(1, size + 1), *case)
        try:
            await story.start()
        except StorageCorrupt as error:
            return str(error)
        await asyncio.sleep(2)
        if any(process.quorum.is_leader for process in story.processes.values()):
            return await story.assert_whole()
        await asyncio.sleep(10)
        await story.end()
        return caplog.text

    async def main():
        if (refusal := await refusal_of_start()) is not None:
            assert "running" not in case
            assert "/disk/raft" in refusal
            assert "blumfeld salvage" in refusal

    run(main)


@pytest.mark.parametrize("count", [3, 30])
def test_a_voter_on_an_old_disk_snapshot_catches_up_with_a_running_majority(count):
    async def main():
        story = Story(3)
        await story.start()
        await story.commit(3)
        follower = (await story.leader()).node_id % 3 + 1
        older = story.files(follower)
        await story.commit(count)
        await story.kill(follower)
        story.put_back(follower, older)
        await story.start(follower)
        await story.assert_whole()

    run(main)


@pytest.mark.long
@pytest.mark.parametrize("elections", [0, 1, 2], ids=["lower term", "same term", "higher term"])
@pytest.mark.parametrize(("forgotten", "added"), [(4, 0), (4, 2), (4, 4), (4, 8), (40, 0), (40, 25)])
def test_histories_that_an_old_disk_snapshot_has_split_are_named_and_the_cure_works(elections, forgotten, added):
    async def main():
        story = Story(3, replace(SETTINGS, snapshot_entries=20))
        await story.start()
        await story.commit(3)
        intact = (await story.leader()).node_id
        restored, lagging = (node_id for node_id in story.voters if node_id != intact)
        older = story.files(restored)
        await story.kill(lagging)
        for _ in range(elections):
            await story.halt()
            await story.start(intact, restored)
            await (await story.leader()).barrier(1000)
        await story.commit(forgotten)
        await story.halt()
        story.put_back(restored, older)
        await story.start(restored, lagging)
        await (await story.leader()).barrier(1000)
        for number in range(added):
            await (await story.leader()).propose(b"other %d" % number, 1000)
        await story.start(intact)
        await asyncio.sleep(5)

        failures = [failure for process in story.processes.values() for failure in process.failures]
        for failure in failures:
            assert isinstance(failure, StorageCorrupt)
            assert "older copy of its disk" in str(failure)
            assert "blumfeld salvage metadata" in str(failure)
        if failures:
            await story.halt()
            for node_id in (restored, lagging):
                story.disks[node_id] = VoterDisk(forgotten + node_id)
                copy_voter(story.disks[intact], story.disks[node_id], node_id)
                story.disks[node_id].medium.lose_power()
            await story.start()
        else:
            # The intact voter leads, and its snapshot has replaced entries that it can no longer compare.
            assert not added or forgotten > story.settings.snapshot_entries
        await story.assert_whole()

    run(main)


def test_a_clean_stop_writes_a_snapshot():
    assert set(listing(3, is_clean=True)) - set(listing(3, is_clean=False)) == {"raft/snapshot"}
