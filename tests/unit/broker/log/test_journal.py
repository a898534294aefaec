"""What the journal has synced survives a crash at any disk call, and a replay brings back nothing that was removed."""

import asyncio
import errno
import random
import threading
from contextlib import suppress
from functools import partial
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from broker.log import names
from broker.log.catalog.entry import NOT_SYNCED, SyncState
from broker.log.checkpoints import parse_meta_properties
from broker.log.config import LogConfig
from broker.log.files import waiting
from broker.log.journal.journal import SIZE_BYTES_MIN, Journal
from broker.log.journal.rounds import (
    PAGE_BYTES,
    WRITE_OVERHEAD_BYTES_MAX,
    Header,
    Write,
    likely_id,
    parse_journal,
    render_round,
)
from broker.log.syncs import SyncFailed
from cluster.ids import TopicPartition, Uuid
from cluster.records.batch import stamp
from cluster.seams import WouldBlock, wait_ignoring_failure
from node.salvage.recovery import reset_node
from node.salvage.stray_log import open_stray
from tests.sim.simulator.disk import Medium, SimDisk
from tests.sim.simulator.loop import ProcessExit
from tests.unit.broker.log.logs import (
    CLUSTER,
    DIRECTORY_ID,
    PARTITION,
    TOPIC_ID,
    Broker,
    damaged_logs,
    load_all,
    plain,
    read_values,
    write_catalog,
)
from tests.unit.broker.unprotected import open_log_dir

ID = Uuid(b"j" * 16)
CONFIG = LogConfig(segment_bytes=12_000)
#: How often each step is taken.
STEPS = dict.fromkeys(("restart", "erase", "delete", "roll", "flush"), 1)
STEPS |= {"write": 16, "truncate": 3, "catalog": 2, "free": 3}
NAMES = (PARTITION, TopicPartition("orders", 1))


class Crashing:
    """A process that ends when its disk's countdown does."""

    alive = True

    def crash(self):
        self.alive = False


def sync(directory, log):
    """Make a log durable as group commit does."""
    journal = directory.files.journal
    if log.durable_end_offset < log.log_end_offset:
        if plan := log.journal_plan(journal.free_bytes - WRITE_OVERHEAD_BYTES_MAX):
            journal.write([plan.write])
            journal.check_syncs()
            log.mark_journaled(plan)
        else:
            directory.flush(log, log.flush_plan(records_only=True))


def free(journal):
    while journal.needs_freeing:
        journal.free_next().finish()


def append(log, value, epoch=0):
    batch = plain(value)
    stamp(batch, log.log_end_offset, epoch)
    log.append_as_follower(batch)


class Machine:
    """A log directory with a journal, and a model of what each log may hold after a crash."""

    def __init__(self, seed):
        self.rng = random.Random(seed)
        self.medium = Medium(seed)
        self.number = 0
        #: For each log, its values by offset, and the offset below which they are acknowledged.
        self.values = {name: {} for name in NAMES}
        self.acknowledged = dict.fromkeys(NAMES, 0)
        #: Earlier contents that a log may still have, because their removal is not known to be synced.
        self.earlier = {name: [] for name in NAMES}
        self.journaled = 0

    def start(self, countdown=None):
        self.disk = SimDisk(self.medium, Crashing())
        self.disk.countdown = countdown
        self.directory = open_log_dir(self.disk, cluster_id=CLUSTER, node_id=1, new_directory_id=DIRECTORY_ID)
        self.directory.load(lambda _: CONFIG)
        self.directory.create_journal(Uuid(self.rng.randbytes(16)), SIZE_BYTES_MIN)

    def check(self):
        assert not self.directory.has_damaged_journal
        assert not damaged_logs(self.directory)
        for name in NAMES:
            log, values = self.directory.logs.get(name), self.values[name]
            found = {} if log is None else dict(enumerate(read_values(log), log.log_start_offset))
            lost = {at for at in values if at < self.acknowledged[name] and found.get(at) != values[at]}
            assert not lost, f"{name} has lost {lost}"
            states = (values, *self.earlier[name])
            assert any(found.items() <= each.items() for each in states), f"{name} has removed records: {found}"
            self.values[name] = found
            self.earlier[name].append(values)

    def step(self):
        name, self.number = self.rng.choice(NAMES), self.number + 1
        directory, log = self.directory, self.directory.logs.get(name)
        if log is None:
            for path in (str(name), *directory.deleted_directories()):
                with suppress(FileNotFoundError):
                    self.disk.rename(path, f"gone-{self.number}-{path}.")
            # The same id, as after a move away and back.
            directory.create_partition(name, TOPIC_ID, CONFIG)
            self.disk.fsync_dir(names.ROOT)
            write_catalog(directory)
            return
        values = self.values[name]
        match self.rng.choices(list(STEPS), list(STEPS.values()))[0]:
            case "write":
                for _ in range(self.rng.randint(1, 2)):
                    # Equal sizes let the batches of two histories pass for one log.
                    value = (b"%04d-%04d " % (self.number, log.log_end_offset)) * self.rng.choice((3, 3, 3, 500))
                    values[log.log_end_offset] = value
                    append(log, value, self.number)
                if self.rng.random() < 0.8:
                    sync(directory, log)
                    self.journaled += log.recovery_point < log.durable_end_offset
                    self.acknowledged[name], self.earlier[name] = log.durable_end_offset, []
            case "truncate":
                offset = self.rng.choice((log.segments.active.base_offset, log.log_end_offset - 1))
                offset = max(offset, log.log_start_offset)
                self._remove(name, range(offset, log.log_end_offset))
                self.acknowledged[name] = min(self.acknowledged[name], offset)
                log.truncate_to(offset)
            case "restart":
                self._remove(name, range(log.log_end_offset))
                self.acknowledged[name] = 0
                log.truncate_fully_and_start_at(log.segments.active.base_offset)
            case "erase":
                offset = min(self.acknowledged[name], log.log_end_offset)
                self._remove(name, range(offset))
                log.increment_log_start_offset(offset)
                log.delete_all_below_start()
            case "delete":
                self._remove(name, range(log.log_end_offset))
                self.acknowledged[name] = 0
                directory.delete_partition(name)
            case "roll":
                log.roll()
            case "flush":
                directory.flush(log, log.flush_plan(sealed_only=self.rng.random() < 0.5))
            case "catalog":
                write_catalog(directory)
            case "free":
                free(directory.files.journal)

    def _remove(self, name, offsets):
        self.earlier[name].append(self.values[name])
        self.values[name] = {at: value for at, value in self.values[name].items() if at not in offsets}

    def crash(self):
        self.disk.process.crash()
        if self.rng.random() < 0.8:
            self.medium.lose_power()


def run_history(seed):
    """Crash at a random disk call of a roll, a truncation, an erasure, a checkpoint or a replay, many times."""
    machine = Machine(seed)
    for _ in range(8):
        with suppress(ProcessExit):
            machine.start(countdown=machine.rng.randint(1, 30))
        machine.crash()
        machine.start()
        machine.check()
        machine.disk.countdown = machine.rng.randint(1, 200)
        with suppress(ProcessExit):
            for _ in range(machine.rng.randint(1, 40)):
                machine.step()
        machine.crash()
    return machine.journaled


@pytest.mark.long
@pytest.mark.parametrize("first_seed", range(0, 400, 100))
def test_a_crash_at_any_disk_call_keeps_what_is_acknowledged_and_revives_nothing(first_seed):
    assert sum(map(run_history, range(first_seed, first_seed + 100))) > 1000


def journaled_machine(count=3):
    """Return a machine whose first log is flushed by its sync state, and has records that only the journal has."""
    machine = Machine(0)
    machine.start()
    log = machine.directory.create_partition(PARTITION, TOPIC_ID, CONFIG)
    log.set_sync_state(SyncState(is_flushed=True))
    write_catalog(machine.directory)
    for number in range(count):
        append(log, b"secret %d" % number)
        sync(machine.directory, log)
    assert (log.recovery_point, log.durable_end_offset) == (0, count)
    return machine, log


def restart_without_unsynced_data(machine):
    machine.disk.process.crash()
    for inode in machine.medium.files().values():
        inode.pending = []
    machine.medium.lose_power()
    machine.start()
    return machine.directory.logs[PARTITION]


def test_small_writes_take_one_sync_each_from_the_first_on():
    machine, log = journaled_machine(count=0)
    for epoch in range(3):
        before = machine.medium.syncs
        append(log, b"value", epoch)
        sync(machine.directory, log)
        assert machine.medium.syncs == before + 1
    assert read_values(restart_without_unsynced_data(machine)) == [b"value"] * 3


def test_a_flush_for_an_acknowledgement_syncs_no_small_file_and_the_shutdown_does():
    machine, log = journaled_machine(count=0)
    for epoch in range(3):
        before = machine.medium.syncs
        append(log, b"value", epoch)
        machine.directory.flush(log, log.flush_plan(records_only=True))
        assert machine.medium.syncs == before + 1
    machine.directory.close(1)
    assert machine.medium.durable(f"{PARTITION}/{names.LEADER_EPOCH_CHECKPOINT}", 0, 100) == b"0\n3\n0 0\n1 1\n2 2\n"


@pytest.mark.parametrize(("page", "kept", "is_known_complete"), [(3, 2, True), (2, 1, False), (1, 0, False)])
def test_a_torn_end_is_normal_but_earlier_damage_ends_the_claim_to_be_flushed(page, kept, is_known_complete):
    machine, _ = journaled_machine()
    machine.medium.find(names.JOURNAL).durable[page * PAGE_BYTES + 100] ^= 1
    log = restart_without_unsynced_data(machine)
    assert (log.log_end_offset, log.sync_state.is_flushed) == (kept, is_known_complete)
    assert restart_without_unsynced_data(machine).sync_state == log.sync_state


@pytest.mark.parametrize("harm", ["deleted", "zeros", "cut"])
def test_a_lost_journal_ends_the_claim_to_be_flushed(harm):
    machine, _ = journaled_machine()
    inode = machine.medium.find(names.JOURNAL)
    if harm == "deleted":
        machine.disk.unlink(names.JOURNAL)
        machine.disk.fsync_dir(names.ROOT)
    elif harm == "zeros":
        inode.durable.clear()
    else:
        inode.durable, inode.allocated = inode.durable[: 2 * PAGE_BYTES], 0
    assert restart_without_unsynced_data(machine).sync_state == NOT_SYNCED


def test_a_replay_needs_no_catalog():
    machine, _ = journaled_machine()
    machine.medium.find(f"{PARTITION}/{names.PARTITION_METADATA}").sync(1)
    for name in names.CATALOGS:
        machine.medium.find(name).durable.clear()
    machine.disk.process.crash()
    machine.medium.find(f"{PARTITION}/{names.segment_file(0, '.log')}").pending = []
    machine.medium.lose_power()
    machine.start()
    load_all(machine.directory, CONFIG)
    assert len(read_values(machine.directory.logs[PARTITION])) == 3


@pytest.mark.parametrize("removal", ["records", "topic"])
def test_the_journal_keeps_no_byte_of_removed_segments(removal):
    machine, log = journaled_machine()
    inode = machine.medium.find(names.JOURNAL)
    assert b"secret" in inode.durable
    if removal == "topic":
        machine.directory.delete_partition(PARTITION)
    else:
        log.increment_log_start_offset(log.log_end_offset)
        log.delete_all_below_start()
    free(machine.directory.files.journal)
    assert b"secret" not in inode.durable + inode.content


def test_a_full_journal_on_a_full_disk_accepts_a_deletion():
    machine, log = journaled_machine()
    journal = machine.directory.files.journal
    while journal.free_bytes >= 0:
        journal.write(())
    machine.medium.health.full = True
    deleted = machine.directory.delete_partition(log.partition)
    machine.directory.files.settle_all()
    assert machine.disk.exists(deleted)


def test_a_failed_sync_of_a_round_is_never_retried():
    machine, _ = journaled_machine()
    journal = machine.directory.files.journal
    machine.medium.health.sync_fails = True
    journal.write(())
    for attempt in (journal.check_syncs, lambda: journal.write(()), journal.check_syncs):
        with pytest.raises(SyncFailed):
            attempt()


def test_a_failed_sync_of_a_covered_file_is_never_retried_and_frees_no_round():
    machine, log = journaled_machine()
    machine.medium.health.sync_fails = True
    for _ in range(2):
        with pytest.raises(SyncFailed):
            log.truncate_to(2)
    free(machine.directory.files.journal)
    assert len(read_values(restart_without_unsynced_data(machine))) == 3


def test_a_truncation_gets_the_error_of_its_checkpoint_and_succeeds_later(tmp_path, monkeypatch):
    """A caller that blocks would otherwise start checkpoints for ever, while nothing can close a descriptor."""

    async def scenario():
        broker = Broker(tmp_path)
        broker.directory.create_journal(ID, 0)
        write_catalog(broker.directory)
        append(broker.log, b"diverged")
        sync(broker.directory, broker.log)
        release = partial(broker.directory.files.journal.require_released, broker.log.segment_paths())
        with monkeypatch.context() as patch:
            patch.setattr(broker.directory.disk, "open", fail_later)
            with pytest.raises(WouldBlock) as blocked:
                release()
            may_fail.set()
            await wait_ignoring_failure(blocked.value.job)
            may_fail.clear()
            with pytest.raises(OSError, match="Too many open files"):
                release()
        assert waiting(partial(broker.log.truncate_to, 0)) == 0
        broker.stop()

    def fail_later(path):
        may_fail.wait(5)
        raise OSError(errno.EMFILE, "Too many open files")

    may_fail = threading.Event()
    asyncio.run(scenario())


def test_the_space_of_a_journal_is_reused():
    machine, log = journaled_machine(count=0)
    for _ in range(100):
        append(log, b"x")
        sync(machine.directory, log)
        free(machine.directory.files.journal)
    assert (log.recovery_point, machine.disk.file_size(names.JOURNAL)) == (0, SIZE_BYTES_MIN)
    assert len(read_values(restart_without_unsynced_data(machine))) == 100


def test_a_journal_that_is_not_open_has_no_space():
    assert Journal(None).free_bytes < 0


def crashed_with_journal(root: Path) -> Broker:
    """Leave a real directory whose record is in the journal alone."""
    broker = Broker(root)
    broker.directory.create_journal(ID, 0)
    write_catalog(broker.directory)
    append(broker.log, b"acknowledged")
    sync(broker.directory, broker.log)
    broker.kill()
    broker.files(".log")[0].write_bytes(b"")
    return broker


def test_only_a_crash_leaves_a_journal_and_a_line_that_earlier_releases_refuse(tmp_path):
    broker, meta = crashed_with_journal(tmp_path), tmp_path / names.META_PROPERTIES
    assert parse_meta_properties(meta.read_bytes()).journal_id == ID
    assert not all("=" in line for line in meta.read_text().splitlines())
    assert read_values(broker.start()) == [b"acknowledged"]
    broker.directory.create_journal(ID, 0)
    broker.stop()
    assert all("=" in line for line in meta.read_text().splitlines())
    assert not (tmp_path / names.JOURNAL).exists()


@pytest.mark.parametrize("has_meta", [True, False])
def test_salvage_replays_the_journal(tmp_path, has_meta, caplog):
    disk = crashed_with_journal(tmp_path).directory.disk
    if not has_meta:
        disk.unlink(names.META_PROPERTIES)
    (stray,) = reset_node(disk)
    with open_stray(tmp_path / stray, PARTITION) as log:
        assert [b"acknowledged" in bytes(batch.data) for batch in log.read()] == [True]
    assert (disk.exists(names.JOURNAL), caplog.messages) == (False, [])


def test_salvage_reports_a_corrupt_journal(tmp_path, caplog):
    disk = crashed_with_journal(tmp_path).directory.disk
    (tmp_path / names.JOURNAL).write_bytes(bytes(SIZE_BYTES_MIN))
    reset_node(disk)
    (message,) = caplog.messages
    assert f"{tmp_path / names.JOURNAL} is missing or corrupt" in message


def test_a_record_cannot_pass_for_a_round():
    forged = render_round(Uuid(b"f" * 16), Header(PAGE_BYTES, 0, 0, 2 * PAGE_BYTES), [Write("a/b", 0, b"forged")])
    content = render_round(ID, Header(0, 0, 0, 2 * PAGE_BYTES), []) + forged
    assert parse_journal(ID, content) == ([], True)


@given(
    st.lists(st.lists(st.binary(max_size=5000), max_size=3), min_size=1, max_size=4),
    st.lists(st.tuples(st.integers(0, 2**16), st.binary(min_size=1, max_size=60)), max_size=3),
)
def test_any_damage_yields_only_writes_that_were_made(rounds, damages):
    content, written = bytearray(), []
    for datas in rounds:
        writes = [Write("a-0/b", len(written) + at, data) for at, data in enumerate(datas)]
        content += render_round(ID, Header(len(content), 0, len(content), 0), writes)
        written += writes
    assert (parse_journal(ID, bytes(content)).writes, likely_id(bytes(content))) == (written, ID)
    for at, noise in damages:
        content[at % len(content) : at % len(content) + len(noise)] = noise
    assert set(parse_journal(ID, bytes(content)).writes) <= set(written)
