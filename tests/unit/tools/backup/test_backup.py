"""A restored log equals the original, whatever happened to that between the runs and during them."""

import asyncio
import fcntl
import os
import random
import resource
from contextlib import nullcontext
from dataclasses import replace
from functools import partial
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from cli.backup import run
from cli.failures import CommandFailed
from client.admin.cluster import DamagedOffsets
from client.network.metadata import PartitionMetadata, TopicMetadata
from client.offsets import OffsetAndMetadata
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import Endpoint, TopicPartition, Uuid
from cluster.metadata.topic_names import CONSUMER_OFFSETS, REPLAY_LEDGER
from cluster.records.batch import HEADER_SIZE, parse_header, stamp
from cluster.records.compression import CompressionType
from cluster.records.record import ControlType, EndTxnMarker, assemble, build_end_txn_marker
from tests.unit.broker.api.rig import partition_image
from tests.unit.tools.backup.rig import KEY, Rig, batch_at
from tools.backup import cut, folder, partition_copier
from tools.backup.backup import can_extend_compacted
from tools.backup.manifest import BatchFile, PartitionCopy
from tools.copying import calls
from tools.copying.contents import GroupOffsets
from tools.copying.errors import BackupError
from tools.replay.last_run import describe_lost_runs


@pytest.fixture(autouse=True)
def small_chunks(monkeypatch):
    monkeypatch.setattr(calls, "CHUNK_BYTES", 160)
    monkeypatch.setattr(folder, "CHUNK_BYTES", 160)
    monkeypatch.setattr(partition_copier, "FILE_BYTES", 300)


def numbered(first, end, epoch=0):
    return [batch_at(offset, f"{offset} of {epoch}", epoch=epoch) for offset in range(first, end)]


def compacted(batch, last_offset_delta):
    """Return the batch as if compaction had removed records from its end."""
    return bytes(assemble(parse_header(batch)._replace(last_offset_delta=last_offset_delta), batch[HEADER_SIZE:]))


def once(action):
    pending = [action]
    return lambda: pending and pending.pop()()


def files(tmp_path):
    return set((tmp_path / "backup" / "batches").iterdir())


@pytest.mark.parametrize(
    ("batches", "start"),
    [
        ([], 0),
        (numbered(0, 9), 0),
        (numbered(0, 9), 6),
        (numbered(0, 9), 9),
        ([batch_at(0, "a", "b", "c"), batch_at(3, "d", "e" * 500)], 4),
        ([batch_at(5, "a"), batch_at(9, "b", epoch=3), batch_at(2**33, "c", epoch=7)], 0),
        ([batch_at(2**33, "a")], 0),
        ([compacted(batch_at(0, "a", "b"), 5)], 1),
        ([compacted(batch_at(0, "a", "b", compression=CompressionType.GZIP), 5), batch_at(6, "c")], 3),
    ],
    ids=[
        "empty",
        "plain",
        "start deleted",
        "all deleted",
        "start within a batch",
        "gaps",
        "a huge first gap",
        "start within a compacted batch",
        "start after its last record",
    ],
)
def test_a_log_is_restored_with_its_offsets(tmp_path, batches, start):
    source = Rig(tmp_path, *batches, start=start)
    source.back_up()
    assert source.restored().visible() == source.visible()


@pytest.mark.parametrize("compression", CompressionType)
def test_a_log_start_within_a_batch_needs_no_checkpoint_after_a_restore(tmp_path, compression):
    producer = {"producer_id": 7, "producer_epoch": 0, "base_sequence": 2**31 - 2}
    source = Rig(tmp_path, batch_at(0, *map(str, range(200)), compression=compression, **producer), start=150)
    source.back_up()
    restored = source.restored()
    assert restored.visible() == source.visible()
    # A log without a checkpoint starts where its first segment does.
    assert [int(path.stem) for path in restored.directory.rglob("*.log")] == [150]
    assert restored.partition.log.producers.next_sequence(7, 0) == 198


@pytest.mark.parametrize("has_links", [True, False])
def test_the_records_of_a_deleted_topic_stay_in_a_backup_of_their_own(tmp_path, monkeypatch, has_links):
    def refuse(*_):
        raise PermissionError

    if not has_links:
        monkeypatch.setattr(os, "link", refuse)
    source = Rig(tmp_path, *numbered(0, 9))
    assert source.back_up().deleted is None
    expected, source.topic_id = source.visible(), Uuid(b"2" * 16)
    source.set_log(batch_at(0, "new"))
    deleted = source.back_up().deleted
    assert source.back_up(full=True).deleted is None
    assert (deleted.topics, source.restored(deleted.path).visible()) == ({"t"}, expected)
    assert source.restored().visible() == source.visible()
    assert not any(path.stat().st_mode & 0o077 for path in (tmp_path / "backup").rglob("*"))


def test_a_full_disk_leaves_the_previous_backup_and_no_new_files(tmp_path):
    source = Rig(tmp_path, *numbered(0, 2))
    source.back_up()
    expected, before = source.visible(), set((tmp_path / "backup").rglob("*"))
    source.set_log(*numbered(0, 3))
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    # No room for the batch, and then none for the manifest.
    for size_bytes in (10, 200):
        resource.setrlimit(resource.RLIMIT_FSIZE, (size_bytes, limits[1]))
        try:
            with pytest.raises(BackupError, match="cannot write"):
                source.back_up()
        finally:
            resource.setrlimit(resource.RLIMIT_FSIZE, limits)
        assert (source.restored().visible(), set((tmp_path / "backup").rglob("*"))) == (expected, before)


def test_a_later_run_copies_only_new_batches_and_drops_deleted_files(tmp_path):
    source = Rig(tmp_path, *numbered(0, 20))
    source.back_up()
    before = files(tmp_path)
    source.set_log(*numbered(0, 20), *numbered(20, 22, epoch=1), start=10)
    assert source.back_up().copied_bytes == len(b"".join(numbered(20, 22, epoch=1)))
    assert before - files(tmp_path)
    assert source.back_up().copied_bytes == 0
    assert source.restored().visible() == source.visible()


@pytest.mark.parametrize("end", [7, 10, 15])
def test_a_log_that_was_truncated_and_written_again_is_copied_again(tmp_path, end):
    source = Rig(tmp_path, *numbered(0, 10))
    source.back_up()
    source.set_log(*numbered(0, 5), *numbered(5, end, epoch=1))
    source.back_up()
    assert source.restored().visible() == source.visible()


@pytest.mark.parametrize("full", [False, True])
@pytest.mark.parametrize("end", [5, 8, 10, 14])
def test_the_records_that_a_truncated_log_has_lost_are_kept(tmp_path, end, full):
    source = Rig(tmp_path, *numbered(0, 10))
    source.back_up()
    before = source.visible()
    source.set_log(*numbered(0, 5), *numbered(5, end, epoch=1))
    deleted = source.back_up(full=full).deleted
    assert (deleted.topics, deleted.truncated) == (set(), {TopicPartition("t", 0): 5})
    assert source.restored(deleted.path).visible() == before


@pytest.mark.parametrize(("end", "full"), [(13, False), (6, True)])
@pytest.mark.parametrize("policy", ["delete", "compact"])
def test_copied_records_that_the_cluster_has_given_up_are_kept_once(tmp_path, end, full, policy):
    source = Rig(tmp_path, *numbered(0, 10))
    source.config["cleanup.policy"] = policy
    source.back_up()
    source.given_up = [DamagedOffsets(partition=KEY, first_offset=3, last_offset=end - 1, is_lost=True)]
    before = source.visible()
    source.set_log(*numbered(0, 3), *numbered(end, 20))
    deleted = source.back_up(full=full).deleted
    assert (deleted.truncated, source.restored(deleted.path).visible()) == ({KEY: 3}, before)
    assert source.back_up(full=True).deleted is None


@pytest.mark.parametrize(("policy", "start"), [("compact", 0), ("delete", 6)])
def test_records_that_were_compacted_or_deleted_are_not_kept(tmp_path, policy, start):
    source = Rig(tmp_path, *numbered(0, 10))
    source.config["cleanup.policy"] = policy
    source.back_up()
    source.set_log(*numbered(0, 3), *numbered(6, 10), *numbered(12, 14), start=start)
    assert source.back_up(full=True).deleted is None


def test_a_log_that_only_grew_under_a_new_leader_is_not_kept_twice(tmp_path):
    source = Rig(tmp_path, *numbered(0, 10))
    source.back_up()
    source.set_log(*numbered(0, 10), *numbered(10, 12, epoch=1))
    assert source.back_up(full=True).deleted is None


def test_on_macos_files_and_directories_are_flushed_to_the_drive(tmp_path, monkeypatch):
    source, flushed = Rig(tmp_path, *numbered(0, 2)), set()
    monkeypatch.setattr(fcntl, "F_FULLFSYNC", 51, raising=False)
    monkeypatch.setattr(fcntl, "fcntl", lambda descriptor, _: flushed.add(os.fstat(descriptor).st_ino))
    source.back_up()
    folder = tmp_path / "backup"
    assert {path.stat().st_ino for path in (folder, *folder.rglob("*"))} <= flushed


def test_a_key_is_not_lost_if_compaction_replaces_it_by_a_record_after_the_cut(tmp_path):
    source = Rig(tmp_path, batch_at(0, "k=1"), batch_at(1, "other"))
    source.before_fetch = once(lambda: source.set_log(batch_at(1, "other"), batch_at(2, "k=2")))
    source.back_up()
    assert [value for _, _, value in source.restored().visible()[2]] == [b"other", b"k=2"]


class Repartitioning(Rig):
    """A job is two records behind the end, and deletes what it has processed. Another group was abandoned long ago."""

    position = 2

    def __init__(self, directory):
        super().__init__(directory, *numbered(0, 4), start=2)

    def work(self):
        self.position += 3
        self.set_log(*numbered(0, self.position + 2), start=self.position)

    async def all_group_offsets(self, **_):
        offsets = {"job": self.position, "abandoned": 1}
        return {
            name: GroupOffsets(is_share=False, offsets={KEY: OffsetAndMetadata(at)}) for name, at in offsets.items()
        }


@pytest.mark.parametrize("moment", ["fetch", "release"])
def test_a_group_skips_no_records_that_it_deletes_during_the_run(tmp_path, moment):
    async def hold_commits(node_ids, hold_id, duration_ms, timeout_ms):
        if not duration_ms:
            work()
        return {}

    source = Repartitioning(tmp_path)
    work = once(source.work)
    if moment == "fetch":
        source.before_fetch = work
    else:
        source.hold_commits = hold_commits
    manifest = source.back_up().manifest
    assert (manifest.groups["job"].offsets[KEY].offset, source.restored().visible()) == (5, source.visible())
    assert not manifest.overtaken


def test_a_backup_that_deletions_keep_overtaking_fails_and_keeps_the_last_complete_one(tmp_path, capsys, monkeypatch):
    source, path = Repartitioning(tmp_path), tmp_path / "backup"
    monkeypatch.setattr(run, "_connected", lambda _: nullcontext(source))
    monkeypatch.setattr(run, "use_current_broker", lambda *_: asyncio.sleep(0))
    back_up = partial(run.backup, SimpleNamespace(timeout_ms=1), path, full=False)
    asyncio.run(back_up())
    complete, source.before_fetch = source.visible(), source.work
    for command in (back_up, partial(back_up, skip_offline=True), partial(run.check, path, skip_offline=True)):
        source.work()
        capsys.readouterr()
        with pytest.raises(CommandFailed, match="is incomplete"):
            asyncio.run(command())
        said = capsys.readouterr().out
        assert ("a complete" in said, "incomplete: groups skip records of t/0" in said) == (False, True)
        assert str(path / "last-complete") in said
        assert source.restored(path / "last-complete").visible() == complete
    source.before_fetch = lambda: None
    asyncio.run(back_up())
    assert {each.name for each in path.iterdir()} == {"manifest", "batches"}


@pytest.mark.parametrize(("policy", "retention_ms"), [("compact", "0"), ("compact", "86400000"), ("delete", "0")])
def test_a_compacted_log_is_copied_again_if_a_tombstone_may_have_come_and_gone(tmp_path, policy, retention_ms):
    """The config may have been another between the runs."""
    source = Rig(tmp_path, batch_at(0, "k=1"), batch_at(1, "other"))
    source.config = {"cleanup.policy": policy, "delete.retention.ms": retention_ms}
    source.back_up()
    source.set_log(batch_at(1, "other"), batch_at(3, "last"))
    source.back_up()
    assert source.restored().visible() == source.visible()


@pytest.mark.parametrize(("last_leader", "retention_ms"), [("second", "0"), ("third", "86400000")])
def test_no_tombstone_is_missed_among_offsets_that_were_a_gap_at_the_previous_cut(tmp_path, last_leader, retention_ms):
    """The first leader has removed offsets 1 to 3. The second still has the value, whose tombstone is at offset 2."""

    def next_state():
        if states:
            leader, batches = states.pop(0)
            source.endpoint = Endpoint(leader, 1)
            source.set_log(*batches)

    other, value, tombstone = batch_at(0, "other"), batch_at(1, "k=1" * 20), batch_at(2, "k=")
    old, new = batch_at(3, "x=1"), batch_at(4, "x=2")
    source = Rig(tmp_path, other, value, tombstone, old)
    source.config = {"cleanup.policy": "compact", "delete.retention.ms": retention_ms}
    states = [
        ("first", [other, new]),
        ("second", [other, value, tombstone, old, new]),
        (last_leader, [other, old, new]),
    ]
    source.before_fetch = next_state
    source.back_up()
    assert source.restored().visible() == source.visible()


def test_no_tombstone_is_missed_among_offsets_that_were_a_gap_in_the_previous_run(tmp_path):
    async def fetch_from_compacted_log(*arguments):
        source.set_log(other, new)
        response = await Rig.fetch_with_leader(source, *arguments)
        source.set_log(other, value, tombstone)
        return response

    other, value, tombstone, new = map(batch_at, range(4), ("other", "k=1" * 20, "k=", "x=1"))
    source = Rig(tmp_path, other, value, tombstone)
    source.config = {"cleanup.policy": "compact", "delete.retention.ms": "86400000"}
    source.fetch_with_leader = fetch_from_compacted_log
    source.back_up()
    del source.fetch_with_leader
    states = [[other, value, tombstone], [other, new]]
    source.before_fetch = lambda: states and source.set_log(*states.pop(0))
    source.back_up()
    assert source.restored().visible() == source.visible()


def test_a_slow_copy_of_a_compacted_log_succeeds_while_retention_deletes_its_start(tmp_path):
    async def fetch_and_delete(key, topic_id, offset, epoch):
        if offset > 28:
            source.partition.delete_records(source.partition.log.log_start_offset + 1)
        return await fetch(key, topic_id, offset, epoch)

    source = Rig(tmp_path, *numbered(0, 30), *numbered(31, 32))
    source.config = {"cleanup.policy": "compact,delete", "delete.retention.ms": "0"}
    fetch, source.fetch_with_leader = source.fetch_with_leader, fetch_and_delete
    source.back_up()
    assert source.restored().visible()[2][-20:] == source.visible()[2][-20:]


def test_the_copy_of_a_compacted_log_is_extended_while_it_is_recent_and_has_not_doubled():
    def copy(size_mib):
        file = BatchFile(name="", size_bytes=size_mib * 2**20, sha256="", end_offset=1, leader_epoch=0)
        return PartitionCopy(files=(file,), first_size_bytes=100 * 2**20)

    assert can_extend_compacted(copy(200), 499, 1000)
    assert not any(can_extend_compacted(copy(size), age_ms, 1000) for size, age_ms in ((201, 0), (1, 500), (1, -1)))


@pytest.mark.long
@pytest.mark.parametrize("seed", range(12))
def test_the_backup_follows_random_changes_between_and_during_runs(tmp_path, seed):
    rng, source = random.Random(seed), Rig(tmp_path)
    log, state = [], {"start": 0, "epoch": 0}

    def end():
        return parse_header(log[-1]).next_offset if log else 0

    def change():
        kind = rng.choice(("append", "append", "delete", "truncate", "recreate"))
        if kind == "delete":
            state["start"] = rng.randint(state["start"], end())
        elif kind == "truncate":
            del log[rng.randint(0, len(log)) :]
            state.update(start=min(state["start"], end()), epoch=state["epoch"] + 1)
        elif kind == "recreate":
            log.clear()
            state.update(start=0, epoch=0)
            source.topic_id = Uuid(rng.randbytes(16))
        for _ in range(rng.randint(kind == "truncate", 6)):
            values = [str(rng.random())] * rng.randint(1, 3)
            log.append(batch_at(end(), *values, epoch=state["epoch"]))
        source.set_log(*log, start=state["start"])
        seen.append(source.visible())

    for _ in range(8):
        seen = []
        change()
        source.before_fetch = lambda: len(seen) < 4 and rng.random() < 0.2 and change()  # noqa: B023
        source.back_up()
        start, end_offset, records = source.restored().visible()
        # The backup is one of the states during the run, less what was deleted from its start meanwhile.
        assert any(
            end_offset == each[1] and records == [record for record in each[2] if record[0] >= start] for each in seen
        )
        assert start <= max(each[0] for each in seen)


def test_open_transactions_are_aborted_and_ended_ones_stay_as_they_ended(tmp_path):
    def data(offset, producer_id):
        return batch_at(offset, "x", producer_id=producer_id, producer_epoch=3, base_sequence=0, transactional=True)

    def marker(offset, producer_id, kind):
        made = build_end_txn_marker(EndTxnMarker(kind, 9), producer_id=producer_id, producer_epoch=3, timestamp=1)
        stamp(made, offset, 0)
        return bytes(made)

    ends = (marker(3, 1, ControlType.COMMIT), marker(4, 2, ControlType.ABORT))
    source = Rig(tmp_path, data(0, 1), data(1, 2), data(2, 3), *ends, data(5, 1))
    source.back_up()
    log = source.restored().partition.log
    assert log.last_stable_offset(log.log_end_offset) == log.log_end_offset == 8
    aborted = log.aborted_transactions(0, 8)
    assert [(each.producer_id, each.first_offset) for each in aborted] == [
        (2, 1),
        (3, 2),
        (1, 5),
    ]


def test_a_run_that_fails_leaves_the_previous_backup_and_no_new_files(tmp_path):
    source = Rig(tmp_path, *numbered(0, 5))
    source.back_up()
    expected, before, fetches = source.visible(), files(tmp_path), iter(range(6))

    def fail_later():
        if next(fetches, None) is None:
            raise KafkaError(ErrorCode.TOPIC_AUTHORIZATION_FAILED, "denied")

    source.set_log(*numbered(0, 40), start=8)
    source.before_fetch = fail_later
    with pytest.raises(KafkaError):
        source.back_up()
    assert (source.restored().visible(), files(tmp_path)) == (expected, before)


def test_a_missing_file_is_copied_again_and_a_damaged_one_by_a_full_run(tmp_path):
    source = Rig(tmp_path, *numbered(0, 9))
    source.back_up()
    files(tmp_path).pop().unlink()
    source.back_up()
    assert source.restored().visible() == source.visible()
    victim = files(tmp_path).pop()
    victim.write_bytes(bytes(victim.stat().st_size))
    source.back_up(full=True)
    assert source.restored().visible() == source.visible()


def test_the_folder_of_another_cluster_is_refused_and_left_alone(tmp_path):
    source = Rig(tmp_path, *numbered(0, 3))
    source.back_up()
    expected, source.cluster_id = source.visible(), "second"
    source.set_log()
    with pytest.raises(BackupError, match="another cluster"):
        source.back_up()
    assert source.restored().visible() == expected


def test_no_cut_is_taken_while_the_offsets_of_some_groups_have_no_coordinator(tmp_path):
    source = Rig(tmp_path)
    source.other_topics = {CONSUMER_OFFSETS: [partition_image(-1)]}
    source.set_log()
    source.cluster.config = replace(source.cluster.config, default_api_timeout_ms=1)
    with pytest.raises(KafkaError, match=CONSUMER_OFFSETS):
        asyncio.run(cut.take_cut(source))


def test_the_metadata_of_a_cut_is_not_that_of_a_broker_that_lags(tmp_path):
    """It could lack a topic in which a transaction has committed."""

    class TwoBrokers(Rig):
        async def request(self, node_id, request, deadline):
            return await (self if node_id == 2 else lagging).call(request)

        async def describe_cluster(self):
            return SimpleNamespace(brokers=[SimpleNamespace(node_id=1), SimpleNamespace(node_id=2)])

    lagging, source = Rig(tmp_path), TwoBrokers(tmp_path)
    lagging.broker.controller.image = replace(lagging.broker.controller.image, topics={}, topic_ids={}, offset=-1)
    source.broker.controller.image = replace(source.broker.controller.image, offset=7)
    assert "t" in asyncio.run(cut.take_cut(source)).metadata.topic_ids


def test_a_lost_range_is_named_and_its_partition_is_skipped_on_request(tmp_path):
    async def unreadable(*_):
        raise KafkaError(ErrorCode.KAFKA_STORAGE_ERROR, "the disk")

    async def damage_of(key):
        return damage

    source = Rig(tmp_path, *numbered(0, 3))
    source.back_up()
    earlier, damage = source.visible(), None
    source.set_log(*numbered(0, 9))
    source.fetch_with_leader, source.damage_of = unreadable, damage_of
    with pytest.raises(KafkaError, match="the disk"):
        source.back_up(skip_offline=True)
    damage = DamagedOffsets(partition=TopicPartition("t", 0), first_offset=5, last_offset=6, is_lost=True)
    with pytest.raises(BackupError, match="offsets 5 to 6 of t/0 are corrupt, and no replica has them intact"):
        source.back_up()
    assert source.back_up(skip_offline=True).manifest.skipped == {damage.partition}
    assert source.restored().visible() == earlier
    asyncio.run(run.check(tmp_path / "backup", skip_offline=True))
    with pytest.raises(CommandFailed, match="is incomplete"):
        asyncio.run(run.check(tmp_path / "backup"))


def test_an_old_record_format_is_refused_by_name(tmp_path):
    async def fetch_old(*_):
        batch = bytearray(batch_at(0, "a"))
        batch[16] = 1
        return SimpleNamespace(records=batch, diverging_epoch=None), None

    source = Rig(tmp_path, batch_at(0, "a"))
    source.fetch_with_leader = fetch_old
    with pytest.raises(BackupError, match="t/0 has records of format 1"):
        source.back_up()


def test_a_backup_names_the_replays_whose_ledger_was_deleted(tmp_path, monkeypatch, capsys):
    source = Rig(tmp_path, batch_at(0, "a"))
    monkeypatch.setattr(run, "_connected", lambda _: nullcontext(source))
    monkeypatch.setattr(run, "use_current_broker", lambda *_: asyncio.sleep(0))
    for transactional_id, is_named in (("billing", False), ("blumfeld-replay.dlq", True)):
        source.transactional_ids = [transactional_id]
        asyncio.run(run.backup(SimpleNamespace(timeout_ms=1), tmp_path / "backup", full=False))
        assert ("in the copy what replays of dlq have sent" in capsys.readouterr().out) == is_named


def test_the_check_of_replays_does_not_wait_for_a_ledger_without_a_leader(tmp_path):
    source = Rig(tmp_path)
    source.transactional_ids = ["blumfeld-replay.dlq"]
    ledger = TopicMetadata(REPLAY_LEDGER, source.topic_id, False, {0: PartitionMetadata(0, -1, 3)})
    source.describe_topics = AsyncMock(return_value={REPLAY_LEDGER: ledger})
    source.offsets_at = AsyncMock(side_effect=AssertionError("this call would wait until its timeout"))
    assert asyncio.run(describe_lost_runs(source)) is None


def lost_runs_of(source, state, monkeypatch):
    """The source's partition is the ledger, and the last replay of `dlq` had the producer id 7."""
    name = "blumfeld-replay.dlq"
    source.transactional_ids = [name]
    monkeypatch.setattr("tools.replay.last_run.LEDGER_PARTITION", KEY)
    ledger = TopicMetadata(REPLAY_LEDGER, source.topic_id, False, {0: PartitionMetadata(0, 1, 0)})
    source.describe_topics = AsyncMock(return_value={REPLAY_LEDGER: ledger})
    last = SimpleNamespace(state=state, start_time=1, producer_id=7, producer_epoch=1)
    source.describe_transactions = AsyncMock(return_value={name: last})
    return asyncio.run(describe_lost_runs(source))


@pytest.mark.parametrize(("state", "verdict"), [("CompleteCommit", "is missing or"), ("CompleteAbort", "may be")])
def test_a_ledger_is_not_called_incomplete_for_a_replay_whose_write_may_have_been_denied(
    tmp_path, monkeypatch, state, verdict
):
    assert f"{REPLAY_LEDGER} {verdict} incomplete" in lost_runs_of(Rig(tmp_path, batch_at(0, "a")), state, monkeypatch)


@pytest.mark.parametrize("state", ["Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteAbort"])
@pytest.mark.parametrize("has_entry", [False, True])
@pytest.mark.parametrize("end", [None, ControlType.ABORT, ControlType.COMMIT])
def test_only_a_committed_entry_shows_that_the_ledger_has_a_replay(tmp_path, monkeypatch, state, has_entry, end):
    producer = {"producer_id": 7, "producer_epoch": 1}
    batches = [batch_at(0, "a", base_sequence=0, transactional=True, **producer) if has_entry else batch_at(0, "a")]
    if end is not None:
        marker = build_end_txn_marker(EndTxnMarker(end, 9), timestamp=1, **producer)
        stamp(marker, 1, 0)
        batches.append(bytes(marker))
    warning = lost_runs_of(Rig(tmp_path, *batches), state, monkeypatch)
    assert (warning is None) == (has_entry and end is ControlType.COMMIT)
