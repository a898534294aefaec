"""The journal either recovers the synced data or refuses to open. It never returns other data."""

import itertools
import random
from contextlib import suppress

import pytest

from controller.raft.barrier import StorageCorrupt, StorageFailed, sync_each
from controller.raft.journal import NO_OP, Entry, Identity, Journal, VoterMembership
from tests.sim.simulator.loop import ProcessExit
from tests.unit.controller.raft.disk import VoterDisk

ADVICE = "restore the directory /disk/.* from a backup"
PATH = "journal"
IDENTITY = Identity(1, (1, 2, 3))


def new_journal(disk: VoterDisk) -> Journal:
    journal = Journal(disk, PATH, IDENTITY)
    journal.create(VoterMembership.VOTER)
    return journal


def reopened(disk: VoterDisk, identity: Identity = IDENTITY) -> Journal:
    journal = Journal(disk, PATH, identity)
    journal.recover()
    return journal


def fill(journal: Journal, last: int, term: int = 1) -> None:
    for index in range(journal.last.index + 1, last + 1):
        journal.add(b"\x00command %d" % index, index, term)


State = tuple[list[Entry], int, int | None, VoterMembership]


def state(journal: Journal) -> State:
    return list(journal.entries(0, len(journal))), journal.term, journal.voted_for, journal.membership


def recorded(disk: VoterDisk) -> tuple[bytes, list[tuple[int, State]]]:
    """Return a journal file with all record types and several syncs, and the (end position, state) after each
    record.
    """
    journal = new_journal(disk)
    rng = random.Random(1)
    history = [(journal.size_bytes, state(journal))]
    for step in range(60):
        dice = rng.random()
        if dice < 0.7:
            journal.add(rng.randbytes(rng.randrange(40)), journal.last.index + 1, 1 + step // 10)
        elif dice < 0.8:
            journal.set_term(1 + step // 10, rng.choice([None, 2, 3]))
        elif dice < 0.9 and len(journal) > 4:
            journal.add(b"other", journal.last.index - 2, journal.last.term + 1)
        else:
            sync_each(journal.barrier())
        history.append((journal.size_bytes, state(journal)))
    return disk.read(PATH), history


def expected_at(history: list[tuple[int, State]], cut: int) -> State:
    return [after for end, after in history if end <= cut][-1]


def test_a_reopened_journal_has_the_same_state() -> None:
    disk = VoterDisk()
    journal = new_journal(disk)
    fill(journal, 10)
    journal.set_term(2, 3)
    journal.commit_index = 7
    journal.write_commit_hint()
    again = reopened(disk)
    assert state(again) == state(journal)
    assert again.commit_index == 7


@pytest.mark.long
def test_a_file_truncated_at_any_byte_recovers_the_earlier_records_or_is_rejected() -> None:
    data, history = recorded(VoterDisk())
    initial = history[0][0]
    for cut in range(len(data)):
        disk = VoterDisk()
        disk.put(PATH, data[:cut])
        if cut < initial:
            with pytest.raises(StorageCorrupt):
                reopened(disk)
        else:
            assert state(reopened(disk)) == expected_at(history, cut), f"cut at {cut}"


@pytest.mark.long
def test_any_flipped_byte_is_rejected_or_treated_as_a_torn_tail() -> None:
    data, history = recorded(VoterDisk())
    refused = 0
    for place in range(len(data)):
        disk = VoterDisk()
        damaged = bytearray(data)
        damaged[place] ^= 0x41
        disk.put(PATH, bytes(damaged))
        try:
            recovered = state(reopened(disk))
        except StorageCorrupt:
            refused += 1
        else:
            assert recovered == expected_at(history, place), f"byte {place}"
    assert refused > len(data) // 2


def test_corruption_in_data_known_to_be_synced_is_rejected() -> None:
    disk = VoterDisk()
    journal = new_journal(disk)
    fill(journal, 5)
    place = journal.size_bytes - 3
    sync_each(journal.barrier())
    fill(journal, 6)
    damaged = bytearray(disk.read(PATH))
    damaged[place] ^= 1
    disk.put(PATH, bytes(damaged))
    with pytest.raises(StorageCorrupt, match=f"had been synced.*{ADVICE}"):
        reopened(disk)


def test_a_hole_in_the_unsynced_tail_is_truncated() -> None:
    """A power loss may keep later unsynced sectors and lose earlier sectors."""
    disk = VoterDisk()
    journal = new_journal(disk)
    fill(journal, 5)
    sync_each(journal.barrier())
    synced = state(journal)
    start = journal.size_bytes
    fill(journal, 8)
    torn = bytearray(disk.read(PATH))
    torn[start : start + 20] = bytes(20)
    disk.put(PATH, bytes(torn))
    again = reopened(disk)
    assert state(again) == synced
    assert again.size_bytes == start == len(disk.read(PATH))


def test_a_zero_length_or_foreign_file_is_refused() -> None:
    for content in (b"", b"BLRAFTJ1", b"something else entirely" * 10):
        disk = VoterDisk()
        disk.put(PATH, content)
        with pytest.raises(StorageCorrupt):
            reopened(disk)


def test_another_voters_journal_is_refused() -> None:
    disk = VoterDisk()
    new_journal(disk)
    with pytest.raises(StorageCorrupt, match="belongs to controller 1"):
        reopened(disk, Identity(2, (1, 2, 3)))


def test_the_stored_voters_override_the_configured_ones() -> None:
    disk = VoterDisk()
    new_journal(disk)
    assert reopened(disk, Identity(1, (1, 2, 3, 4))).identity.voters == (1, 2, 3)


def test_a_failed_write_leaves_the_entry_out_of_memory_and_the_journal_unusable() -> None:
    disk = VoterDisk()
    journal = new_journal(disk)
    fill(journal, 3)
    before = state(journal)
    disk.medium.health.full = True
    with pytest.raises(StorageFailed):
        fill(journal, 4)
    assert state(journal) == before
    with pytest.raises(AssertionError):
        journal.add(b"", 4, 1)
    assert state(reopened(disk)) == before


def test_a_failed_sync_is_fail_stop() -> None:
    disk = VoterDisk()
    journal = new_journal(disk)
    fill(journal, 3)
    disk.medium.health.sync_fails = True
    with pytest.raises(StorageFailed):
        sync_each(journal.barrier())


@pytest.mark.parametrize("loses_sectors", [False, True])
def test_data_lost_by_a_failed_sync_is_not_treated_as_durable_after_a_restart(loses_sectors: bool) -> None:
    """The OS reports a failed sync only once. The next sync succeeds, and reads return unwritten data or fail."""
    disk = VoterDisk(1)
    journal = Journal(disk, PATH, IDENTITY)
    journal.create(VoterMembership.VOTER)
    fill(journal, 3)
    sync_each(journal.barrier())
    fill(journal, 30)
    disk.medium.health.sync_fails, disk.medium.health.loses_sectors = True, loses_sectors
    with pytest.raises(StorageFailed):
        sync_each(journal.barrier())
    journal = Journal(disk, PATH, IDENTITY)
    journal.recover()
    known = state(journal)
    disk.medium.lose_power()
    journal = Journal(disk, PATH, IDENTITY)
    journal.recover()
    assert state(journal) == known
    assert journal.last.index == 3


def test_adding_an_existing_entry_keeps_the_later_entries() -> None:
    """Raft paper, AppendEntries step 3: delete only conflicting entries."""
    journal = new_journal(VoterDisk())
    fill(journal, 6)
    before = state(journal)
    journal.add(b"\x00command 3", 3, 1)
    assert state(journal) == before


def test_a_conflicting_entry_truncates_later_entries_in_memory_and_on_disk() -> None:
    disk = VoterDisk()
    journal = new_journal(disk)
    fill(journal, 6)
    journal.add(b"other", 4, 2)
    assert [entry.index for entry in journal.entries(0, 9)] == [1, 2, 3, 4]
    assert state(reopened(disk)) == state(journal)


def test_a_conflict_with_a_committed_entry_stops_the_voter() -> None:
    journal = new_journal(VoterDisk())
    fill(journal, 6)
    journal.commit_index = 4
    with pytest.raises(AssertionError, match="conflicts with a committed one"):
        journal.add(b"other", 4, 2)


def test_a_commit_hint_is_capped_at_the_log_end() -> None:
    """Otherwise a leader would apply new entries without replicating them."""
    disk = VoterDisk()
    journal = new_journal(disk)
    fill(journal, 10)
    journal.commit_index = 100
    journal.write_commit_hint()
    assert reopened(disk).commit_index == 10


@pytest.mark.parametrize("power", [False, True])
def test_a_crash_during_a_trim_leaves_the_old_or_the_new_log(power: bool) -> None:
    for step in itertools.count(1):
        disk = VoterDisk(step)
        journal = new_journal(disk)
        fill(journal, 50)
        sync_each(journal.barrier())
        disk.countdown = step
        try:
            sync_each(journal.trim(20))
        except ProcessExit:
            pass
        else:
            break
        if power:
            disk.medium.lose_power()
        again = reopened(disk)
        assert again.first.index in (1, 20)
        assert again.last.index == 50
    assert step > 4


@pytest.mark.parametrize("rewrite", [Journal.rewrite, lambda it: it.trim(20), lambda it: it.reset(55, 1)])
def test_what_is_synced_after_a_kill_during_a_rewrite_survives_a_later_power_cut(rewrite) -> None:
    for seed in range(10):
        for step in itertools.count(1):
            disk = VoterDisk(seed)
            journal = new_journal(disk)
            fill(journal, 50)
            sync_each(journal.barrier())
            disk.countdown = step
            with suppress(ProcessExit):
                sync_each(rewrite(journal))
                break
            again = reopened(disk)
            again.set_term(2, 3)
            fill(again, 60, 2)
            sync_each(again.barrier())
            disk.medium.lose_power()
            assert state(reopened(disk)) == state(again), (seed, step)
        assert step > 4


def test_a_trimmed_journal_keeps_term_vote_and_membership() -> None:
    disk = VoterDisk()
    journal = new_journal(disk)
    fill(journal, 10)
    journal.set_meta(4, 2, VoterMembership.OBSERVER)
    sync_each(journal.trim(8))
    assert state(reopened(disk)) == state(journal)
    assert (journal.first.index, journal.term, journal.voted_for) == (8, 4, 2)
    sync_each(journal.reset(30, 3))
    assert state(reopened(disk)) == ([Entry(NO_OP, 30, 3)], 4, 2, VoterMembership.OBSERVER)


def test_one_sync_covers_entries_and_vote() -> None:
    disk = VoterDisk()
    journal = new_journal(disk)
    syncs = disk.medium.syncs
    fill(journal, 20)
    journal.set_term(1, 1)
    sync_each(journal.barrier())
    sync_each(journal.barrier())
    assert disk.medium.syncs == syncs + 1


def test_a_batch_holds_at_least_one_entry_and_no_more_than_fit() -> None:
    journal = new_journal(VoterDisk())
    for index in range(2, 8):
        journal.add(bytes(10), index, 1)
    assert [entry.index for entry in journal.batch(3, 25)] == [3, 4]
    assert [entry.index for entry in journal.batch(3, 1)] == [3]
    assert list(journal.batch(8, 25)) == []
