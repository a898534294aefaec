"""No record is lost with a file or a directory while one sound copy exists, and what is lost is named."""

import asyncio
import random
from dataclasses import replace
from functools import partial
from itertools import product

import pytest

from broker.log.config import LogConfig
from broker.log.files import waiting
from broker.log.storage.scan import FileMissing
from broker.maintenance.repair.ranges import DamagedRange
from cluster.errors import KafkaError
from cluster.records.batch import iterate_batches
from cluster.records.record import ControlType
from controller.crash_elections import leader_after_crash
from tests.fakes.virtual_loop import run
from tests.unit.broker.api.rig import cluster_image, partition_image
from tests.unit.broker.log.logs import (
    NOW,
    idempotent,
    marker,
    plain,
    read_bytes,
    records_of,
    write_catalog,
)
from tests.unit.broker.maintenance.histories import HARMS, put
from tests.unit.broker.maintenance.rig import BATCHES, NAME, assert_whole, settle, stamped, three_replicas

END = 2 * BATCHES


def lose(broker, what, bases):
    """Delete `what` of a log whose segments start at `bases`, and return the offsets that it held."""
    if what == "folder":
        broker.remove_folder()
    elif what == "all files":
        broker.remove()
    else:
        place, _, how = what.partition(" ")
        number = {"first": 0, "middle": 2, "last": len(bases) - 1}[place]
        if how in ("emptied", "shortened"):
            inode = broker.medium.find(f"{NAME}/{bases[number]:020d}.log")
            last_position, _ = list(iterate_batches(bytes(inode.content)))[-1]
            inode.change(0 if how == "emptied" else last_position, None)
        else:
            broker.remove(*((".log",) if how == "log" else ()), base_offset=bases[number])
        return range(bases[number], (*bases, END)[number + 1])
    return range(END)


def interrupt(broker, how):
    if how == "stopped":
        broker.stop()
    elif how != "running":
        if how == "killed before a recovery point":
            broker.forget_syncs()
            broker.remove("leader-epoch-checkpoint")
        broker.kill()


def resume(broker):
    if not broker.tasks:
        broker.start()


LOSSES = [
    "first log",
    "first segment",
    "middle log",
    "middle segment",
    "last log",
    "last segment",
    "all files",
    "folder",
]
INTERRUPTIONS = ["stopped", "killed", "killed before a recovery point", "running"]


@pytest.mark.long
@pytest.mark.parametrize("policy", ["delete", "compact"])
@pytest.mark.parametrize("how", INTERRUPTIONS)
@pytest.mark.parametrize("what", LOSSES)
def test_whatever_one_replica_loses_is_restored_without_a_restart(what, how, policy):
    async def scene():
        brokers, expected = three_replicas(policy)
        broker, bases = brokers[0], brokers[0].base_offsets
        interrupt(broker, how)
        lose(broker, what, bases)
        resume(broker)
        await settle(brokers)
        assert_whole(brokers, expected)
        assert broker.log.log_start_offset == 0
        assert broker.log.epochs.entries == brokers[1].log.epochs.entries
        for other in brokers:
            other.kill()
        broker.start()
        assert read_bytes(broker.log) == expected

    run(scene)


@pytest.mark.long
@pytest.mark.parametrize("policy", ["delete", "compact"])
@pytest.mark.parametrize("how", ["stopped", "killed", "running"])
@pytest.mark.parametrize(
    "what", [f"{place} {how}" for place in ("first", "middle", "last") for how in ("emptied", "shortened")]
)
def test_what_a_file_has_lost_at_its_end_counts_as_missing(what, how, policy):
    async def scene():
        brokers, expected = three_replicas(policy)
        bases = brokers[0].base_offsets
        interrupt(brokers[0], how)
        lose(brokers[0], what, bases)
        resume(brokers[0])
        await settle(brokers)
        assert_whole(brokers, expected)

    run(scene)


@pytest.mark.long
@pytest.mark.parametrize("how", ["stopped", "killed"])
@pytest.mark.parametrize("place", ["first log", "middle segment"])
def test_a_missing_segment_of_a_compacted_log_is_never_served_as_a_gap(place, how):
    async def scene():
        brokers, _ = three_replicas("compact")
        for broker in brokers:
            broker.log.update_config(LogConfig(segment_bytes=1, cleanup_policy=broker.log.config.cleanup_policy))
            broker.compact()
        first, kept, bases = brokers[0], brokers[0].offsets(), brokers[0].base_offsets
        for broker in brokers:
            interrupt(broker, how)
        lost = lose(first, place, bases)
        first.start()
        with pytest.raises(KafkaError):
            first.read(lost[0])
        assert records_of(first.read(lost[-1] + 1))
        brokers[1].start()
        await settle(brokers)
        assert first.offsets() == kept

    run(scene)


@pytest.mark.long
@pytest.mark.parametrize("policy", ["delete", "compact"])
@pytest.mark.parametrize("seed", range(12))
def test_logs_end_whole_although_every_segment_is_missing_on_two_of_three_replicas(seed, policy, monkeypatch):
    monkeypatch.setattr("broker.log.storage.damage.COPY_BYTES", 300)

    async def scene():
        (brokers, expected), rng = three_replicas(policy), random.Random(seed)
        bases = brokers[0].base_offsets
        for broker in brokers:
            interrupt(broker, rng.choice(INTERRUPTIONS))
        for base_offset in bases:
            for broker in rng.sample(brokers, 2):
                broker.remove(*rng.choice(((), (".log",))), base_offset=base_offset)
        for broker in brokers:
            resume(broker)
        await asyncio.sleep(30)
        await settle(brokers)
        assert_whole(brokers, expected)

    run(scene)


@pytest.mark.long
@pytest.mark.parametrize("how", INTERRUPTIONS[:3])
@pytest.mark.parametrize("what", LOSSES)
def test_with_one_replica_the_rest_is_served_and_the_missing_offsets_are_named_and_can_be_given_up(what, how):
    async def scene():
        (broker,), _ = three_replicas(replicas=(1,))
        bases = broker.base_offsets
        interrupt(broker, how)
        lost = lose(broker, what, bases)
        broker.start()
        await settle([broker])
        kept, ranges = [offset for offset in range(END) if offset not in lost], broker.repair.damaged_ranges()
        assert [offset for each in ranges for offset in range(*each[1:3])] == list(lost)
        assert all(each.is_lost for each in ranges)
        assert all(records_of(broker.read(offset))[0].offset == offset for offset in kept[::2])
        broker.append(stamped(plain(b"new", key=b"k"), END, 9))
        for each in ranges:
            broker.repair.give_up(NAME, each.first_offset, each.next_offset)
        await settle([broker])
        for _ in range(2):
            assert broker.repair.damaged_ranges() == []
            assert broker.offsets() == [*kept, END]
            broker.kill()
            broker.start()

    run(scene)


def elected_after_crash(last_leader, brokers):
    reports = {}
    for each in brokers:
        each.replicas.leaderless.on_new_session()
        (reports[each.broker_id],) = each.replicas.leaderless.take_reports()
    return leader_after_crash(replace(partition_image(leader=-1, isr=()), last_known_elr=(last_leader,)), reports)


def test_a_last_leader_whose_end_is_missing_is_not_elected_before_a_replica_that_may_have_more():
    async def scene():
        brokers, _ = three_replicas()
        first, _, ahead = brokers
        bases, last = first.base_offsets, stamped(plain(b"acknowledged"), END, 7)
        ahead.append(last)
        first.log.append_as_follower(last)
        first.kill()
        lose(first, "last segment", bases)
        first.image = cluster_image({"t": [replace(partition_image(leader=-1, isr=()), last_known_elr=(1,))]})
        for _ in range(2):
            first.start()
            await settle(brokers)
            assert elected_after_crash(1, brokers[:2]) is None
            assert elected_after_crash(1, brokers) == 3
            first.kill()

    run(scene)


@pytest.mark.long
@pytest.mark.parametrize(
    ("harm", "number"), [*product(("one bit", "one early bit", "cut"), (0, 1)), ("emptied", 0), ("deleted", 0)]
)
@pytest.mark.parametrize("synced_end", [0, END])
def test_a_last_leader_whose_start_cuts_off_its_end_is_not_elected_before_a_replica_that_may_have_more(
    harm, number, synced_end
):
    async def scene():
        brokers, _ = three_replicas(count=synced_end // 2)
        first, _, ahead = brokers
        for offset in (synced_end, synced_end + 1):
            batch = stamped(plain(b"acknowledged"), offset, 7)
            ahead.append(batch)
            first.log.roll()
            first.log.append_as_follower(batch)
        first.kill()
        path = f"{NAME}/{synced_end + number:020d}.log"
        put(first.medium, path, HARMS[harm](first.medium.content(path, 0), None, random.Random(0)))
        first.image = cluster_image({"t": [replace(partition_image(leader=-1, isr=()), last_known_elr=(1,))]})
        for _ in range(2):
            first.start()
            assert elected_after_crash(1, brokers[:2]) is None
            assert elected_after_crash(1, brokers) == 3
            first.kill()

    run(scene)


@pytest.mark.long
@pytest.mark.parametrize(
    ("corrupt", "committed", "last_leader", "elected"),
    [
        ((0, 1), 0, 1, 1),
        ((0, 1), 1, 1, 3),
        ((0,), 0, 1, 3),
        ((1,), 0, 1, 3),
        ((0, 1), 0, 3, 3),
    ],
)
def test_a_follower_is_not_elected_for_a_corrupt_end_unless_that_is_known_to_be_committed(
    corrupt, committed, last_leader, elected
):
    async def scene():
        brokers, _ = three_replicas()
        ahead = brokers[2]
        for offset in (END, END + 1):
            ahead.log.append_as_follower(stamped(plain(b"one copy"), offset, (BATCHES - 1) // 7))
        ahead.log.on_high_watermark(END + committed)
        ahead.logs.flush(ahead.log, ahead.log.flush_plan())
        write_catalog(ahead.logs)
        for number in corrupt:
            ahead.flip(END + number)
        await settle(brokers)
        state = replace(partition_image(leader=-1, isr=()), last_known_elr=(last_leader,))
        for each in brokers:
            each.kill()
            each.image = cluster_image({"t": [state]})
            each.start()
        assert ahead.log.damage()
        assert elected_after_crash(last_leader, brokers) == elected

    run(scene)


def test_a_follower_whose_file_is_cut_does_not_report_its_former_end_as_committed():
    async def scene():
        brokers, _ = three_replicas()
        ahead = brokers[2]
        ahead.log.append_as_follower(stamped(plain(b"one copy"), END, (BATCHES - 1) // 7))
        ahead.logs.flush(ahead.log, ahead.log.flush_plan())
        write_catalog(ahead.logs)
        path = ahead.log.segments.active.path(".log")
        ahead.kill()
        put(ahead.medium, path, ahead.medium.content(path, 0)[:-1])
        ahead.image = cluster_image({"t": [replace(partition_image(leader=-1, isr=()), last_known_elr=(1,))]})
        ahead.start()
        (end,) = ahead.replicas.leaderless.ends().values()
        assert (end.end_offset, end.high_watermark) == (END, END)

    run(scene)


def test_a_missing_end_is_not_copied_from_a_replica_that_has_diverged_before_it():
    async def scene():
        brokers, expected = three_replicas()
        first, diverged, alike = brokers
        tail = [stamped(plain(bytes(1000)), END + number, 5) for number in range(2)]
        for broker in (first, alike):
            broker.append(b"".join(tail))
        diverged.append(b"".join(stamped(plain(b"other"), END + number, 6) for number in range(3)))
        first.kill()
        first.remove(base_offset=END + 1)
        first.start()
        await settle(brokers)
        assert_whole([first], expected + b"".join(tail))

    run(scene)


def with_leader(broker, leader):
    state = partition_image(leader=leader, isr=(leader,), epoch=9)
    broker.image = cluster_image({"t": [state]})


def test_a_follower_that_lacks_its_last_segment_keeps_the_others():
    async def scene():
        brokers, expected = three_replicas()
        follower, bases = brokers[0], brokers[0].base_offsets
        follower.stop()
        lose(follower, "last log", bases)
        with_leader(follower, 2)
        brokers[1].flip(8)
        brokers[2].kill()
        follower.start()
        await settle(brokers)
        assert follower.offsets() == list(range(END))
        assert_whole([brokers[1]], expected)

    run(scene)


def test_a_follower_can_truncate_where_it_has_diverged_within_a_missing_segment():
    async def scene():
        brokers, expected = three_replicas()
        follower, bases = brokers[0], brokers[0].base_offsets
        follower.append(stamped(plain(b"diverged"), END, 5))
        follower.kill()
        lose(follower, "last segment", bases)
        follower.start()
        await settle(brokers)
        assert waiting(partial(follower.log.truncate_to, END)) == END
        assert_whole([follower], expected)

    run(scene)


@pytest.mark.long
@pytest.mark.parametrize(
    ("what", "how"),
    [
        *product(["first segment", "middle segment"], INTERRUPTIONS),
        # A running broker saves its last segment from the open file.
        *product(["last segment", "folder"], INTERRUPTIONS[:-1]),
    ],
)
@pytest.mark.parametrize("kept", [0, 1, 2])
def test_missing_offsets_that_another_replica_has_deleted_end_below_the_log_start(kept, what, how):
    async def scene():
        brokers, _ = three_replicas()
        broker, bases = brokers[0], brokers[0].base_offsets
        interrupt(broker, how)
        start = lose(broker, what, bases).stop - kept
        for other in brokers[1:]:
            other.log.increment_log_start_offset(start)
        resume(broker)
        await settle(brokers)
        assert broker.repair.damaged_ranges() == []
        for _ in range(2):
            assert broker.log.log_start_offset == start
            # Batches are served whole.
            assert broker.offsets() == list(range(start - start % 2, END))
            await broker.lose_power()
            broker.start()

    run(scene)


def test_a_follower_can_truncate_a_segment_whose_deleted_start_was_missing():
    async def scene():
        brokers, _ = three_replicas()
        for broker in brokers:
            broker.log.roll()
            for sequence in range(5):
                broker.append(stamped(idempotent(7, sequence, b"x"), END + sequence, 5))
            broker.log.roll()
        for other in brokers[1:]:
            other.log.increment_log_start_offset(END + 2)
        brokers[0].stop()
        brokers[0].remove(".log", base_offset=END)
        brokers[0].start()
        await settle(brokers)
        assert waiting(partial(brokers[0].log.truncate_to, END + 4)) == END + 4

    run(scene)


def test_the_log_start_does_not_pass_the_high_watermark_for_a_missing_segment():
    async def scene():
        brokers, _ = three_replicas()
        broker, bases = brokers[0], brokers[0].base_offsets
        broker.log.high_watermark = 0
        lose(broker, "first segment", bases)
        for other in brokers[1:]:
            other.log.increment_log_start_offset(bases[2])
        await settle(brokers)
        assert broker.log.log_start_offset == 0
        assert broker.repair.damaged_ranges() == [DamagedRange(NAME, 0, bases[1], False)]
        broker.log.high_watermark = END
        await settle(brokers)
        assert (broker.log.log_start_offset, broker.repair.damaged_ranges()) == (bases[1], [])

    run(scene)


def test_a_damaged_log_does_not_serve_deleted_offsets_as_a_gap():
    async def scene():
        brokers, _ = three_replicas()
        (offline, repairing, intact), bases = brokers, brokers[0].base_offsets
        offline.log.increment_log_start_offset(2)
        lose(offline, "first segment", bases)
        await settle(brokers)
        for broker in brokers:
            broker.stop()
        lose(offline, "last segment", bases)
        lose(repairing, "first segment", bases)
        offline.start()
        repairing.start()
        await settle(brokers)
        intact.start()
        await settle(brokers)
        assert repairing.offsets() == list(range(END))

    run(scene)


@pytest.mark.parametrize("loss", ["missing", "corrupt"])
def test_a_repair_leaves_a_gap_below_the_log_start_only_when_that_start_is_durable(loss):
    async def scene():
        brokers, _ = three_replicas()
        broker = brokers[0]
        broker.log.increment_log_start_offset(2)
        if loss == "missing":
            lose(broker, "first segment", broker.base_offsets)
        else:
            broker.flip(0)
            broker.flip(2)
        await settle(brokers)
        await broker.lose_power()
        broker.start()
        assert broker.offsets() == list(range(broker.log.log_start_offset, END))

    run(scene)


@pytest.mark.parametrize("what", ["middle segment", "middle emptied"])
def test_a_missing_segment_below_the_log_start_does_not_end_the_log(what):
    async def scene():
        (broker, *others), _ = three_replicas()
        for other in others:
            other.stop()
        bases = broker.base_offsets
        broker.log.increment_log_start_offset(bases[3])
        write_catalog(broker.logs)
        lose(broker, what, bases)
        for _ in range(2):
            interrupt(broker, "killed before a recovery point")
            broker.start()
            await settle([broker])
            assert (broker.offsets(), broker.repair.damaged_ranges()) == (list(range(bases[3], END)), [])
            write_catalog(broker.logs)

    run(scene)


@pytest.mark.long
@pytest.mark.parametrize("how", INTERRUPTIONS)
@pytest.mark.parametrize("start", [END + 2, END + 3])
def test_a_transaction_whose_marker_is_missing_and_deleted_does_not_stay_open(start, how):
    async def scene():
        brokers, _ = three_replicas()
        segments = [[idempotent(7, 0, b"x", transactional=True)], [marker(7, ControlType.COMMIT), *[plain(b"a")] * 2]]
        for broker in brokers:
            for batches in (*segments, [plain(b"b")]):
                broker.log.roll()
                for batch in batches:
                    broker.append(stamped(batch, broker.log.log_end_offset, 5))
        for other in brokers[1:]:
            other.log.increment_log_start_offset(start)
        broker = brokers[0]
        interrupt(broker, how)
        broker.remove(".log", base_offset=END + 1)
        resume(broker)
        await settle(brokers)
        interrupt(broker, "killed before a recovery point")
        broker.start()
        broker.log.on_high_watermark(END + 5)
        assert (broker.offsets(), broker.log.last_stable_offset(END + 5)) == (list(range(start, END + 5)), END + 5)

    run(scene)


def test_given_up_offsets_do_not_return_with_an_older_copy_of_their_file():
    async def scene():
        brokers, _ = three_replicas()
        follower = brokers[2]
        path = follower.log.segments.floor(4).path(".log")
        intact = follower.medium.content(path, 0)
        for each in brokers:
            each.flip(4)
        await settle(brokers)
        follower.repair.give_up(NAME, 4, 6)
        # The follower then waits for broker 1, which decides how transactions end.
        await asyncio.sleep(0.1)
        assert follower.log.damage()
        assert not follower.log.to_remove
        write_catalog(follower.logs)
        follower.kill()
        put(follower.medium, path, intact)
        follower.medium.find(path).rot.clear()
        follower.start()
        await settle(brokers)
        for each in brokers:
            assert each.offsets() == [offset for offset in range(END) if offset not in (4, 5)]

    run(scene)


def test_giving_up_corrupt_offsets_after_a_crash_costs_no_other_records():
    async def scene():
        (broker,), _ = three_replicas(replicas=(1,))
        broker.kill()
        broker.flip(48)
        broker.flip(50)
        broker.start()
        await settle([broker])
        broker.repair.give_up(NAME, 48, 52)
        await settle([broker])
        assert broker.offsets() == [*range(48), *range(52, END)]

    run(scene)


def with_an_abort_in_its_own_segment(replicas):
    brokers, _ = three_replicas(replicas=replicas)
    batches = (idempotent(7, 0, b"x", transactional=True), marker(7, ControlType.ABORT), plain(b"later"))
    for broker in brokers:
        for number, batch in enumerate(batches):
            broker.log.roll()
            broker.append(stamped(batch, END + number, 5))
    return brokers


@pytest.mark.long
@pytest.mark.parametrize("how", INTERRUPTIONS)
@pytest.mark.parametrize("suffixes", [(), (".txnindex",)])
def test_records_whose_abort_marker_is_missing_never_count_as_committed(suffixes, how):
    async def scene():
        brokers = with_an_abort_in_its_own_segment((1, 2, 3))
        first = brokers[0]
        interrupt(first, how)
        first.remove(*suffixes, base_offset=END + 1)
        resume(first)
        for _ in range(2):
            try:
                assert [each.producer_id for each in first.log.aborted_transactions(END, END + 1)] == [7]
            except (OSError, KeyError):
                assert first.repair.damaged_ranges()
            else:
                assert first.log.aborted_transactions(0, 2) == []
            await settle(brokers)
        assert first.repair.damaged_ranges() == []
        first.kill()
        first.start()
        assert [each.producer_id for each in first.log.aborted_transactions(END, END + 1)] == [7]

    run(scene)


@pytest.mark.parametrize("size", [None, 0, 34])
@pytest.mark.parametrize("is_sealed", [True, False])
def test_an_index_of_aborted_transactions_that_lost_entries_is_rebuilt_at_the_start(is_sealed, size):
    async def scene():
        (broker,), _ = three_replicas(replicas=(1,))
        broker.log.roll()
        for producer_id in (7, 8):
            for batch in (idempotent(producer_id, 0, b"x", transactional=True), marker(producer_id, ControlType.ABORT)):
                broker.append(stamped(batch, broker.log.log_end_offset, 5))
        if is_sealed:
            broker.log.roll()
        broker.stop()
        if size is None:
            broker.remove(".txnindex")
        else:
            broker.files(".txnindex")[0].change(size, None)
        broker.start()
        assert [each.producer_id for each in broker.log.aborted_transactions(0, END + 4)] == [7, 8]

    run(scene)


def test_a_lookup_by_time_does_not_skip_a_missing_segment():
    async def scene():
        (broker,), _ = three_replicas(replicas=(1,))
        bases = broker.base_offsets
        broker.stop()
        lost = lose(broker, "first segment", bases)
        broker.start()
        with pytest.raises(OSError, match="missing"):
            broker.log.offset_for_timestamp(NOW + 1)
        assert broker.log.offset_for_timestamp(NOW + 20).offset == 40
        await settle([broker])
        assert broker.repair.damaged_ranges() == [DamagedRange(NAME, 0, lost[-1] + 1, is_lost=True)]

    run(scene)


@pytest.mark.parametrize("what", ["last log", "folder"])
def test_the_only_copy_of_a_deleted_segment_is_saved_from_the_open_file(what):
    async def scene():
        (broker,), _ = three_replicas(replicas=(1,))
        bases = broker.base_offsets
        lose(broker, what, bases)
        broker.log.append_as_follower(stamped(plain(b"acknowledged after the loss"), END, 5))
        await settle([broker])
        broker.kill()
        broker.start()
        await settle([broker])
        assert records_of(broker.read(bases[-1]))[-1].offset == END

    run(scene)


def test_a_deleted_directory_is_restored_while_changes_in_it_keep_failing():
    async def scene():
        brokers, expected = three_replicas()
        broker, files = brokers[0], brokers[0].logs.files
        broker.remove_folder()
        for _ in range(300):
            for _ in range(3):
                files.defer(str(NAME), (), lambda: files.disk.listdir(str(NAME)))
            broker.repair.on_unreadable(FileMissing(str(NAME)))
            await asyncio.sleep(0.05)
        assert files.disk.exists(str(NAME))
        await settle(brokers)
        assert_whole(brokers, expected)

    run(scene)


@pytest.mark.long
@pytest.mark.parametrize("what", ["middle segment", "last segment", "folder"])
@pytest.mark.parametrize("policy", ["delete", "compact"])
def test_a_power_cut_at_any_moment_of_a_restoration_loses_nothing(what, policy, monkeypatch):
    monkeypatch.setattr("broker.log.storage.damage.COPY_BYTES", 500)
    monkeypatch.setattr("broker.maintenance.repair.attempt.COPY_BYTES", 500)

    async def scene():
        for after_ms in range(2, 1000, 3 if what != "folder" else 13):
            brokers, expected = three_replicas(policy)
            broker, bases = brokers[0], brokers[0].base_offsets
            broker.stop()
            lose(broker, what, bases)
            broker.medium.root.sync(broker.medium.root.made)
            broker.start()
            await asyncio.sleep(after_ms / 1000)
            was_done = not broker.repair.damaged_ranges()
            await broker.lose_power()
            broker.start()
            await asyncio.sleep(2)
            assert_whole(brokers, expected)
            for each in brokers:
                each.kill()
            if was_done:
                assert after_ms > 10
                return
        raise AssertionError("the restoration never ended")

    run(scene, limit_s=10_000)


def test_a_segment_that_ends_within_a_batch_is_noticed_at_every_start():
    async def scene():
        (broker,), _ = three_replicas(replicas=(1,))
        bases = broker.base_offsets
        broker.stop()
        inode = broker.medium.find(f"{NAME}/{bases[1]:020d}.log")
        inode.change(len(inode.content) - 10, None)
        for _ in range(2):
            broker.start()
            await asyncio.sleep(0.5)
            assert broker.repair.damaged_ranges() == [DamagedRange(NAME, bases[2] - 2, bases[2], is_lost=True)]
            broker.stop()

    run(scene)


def test_giving_up_an_aborted_transaction_does_not_hide_the_next_one_of_its_producer():
    async def scene():
        (broker,), _ = three_replicas(replicas=(1,))
        broker.log.roll()
        broker.append(stamped(plain(b"sound"), END, 5))
        sound_size = broker.log.segments.active.size
        for batch in (idempotent(7, 0, b"aborted", transactional=True), marker(7, ControlType.ABORT)):
            broker.append(stamped(batch, broker.log.log_end_offset, 5))
        broker.log.roll()
        for batch in (idempotent(7, 1, b"committed", transactional=True), marker(7, ControlType.COMMIT)):
            broker.append(stamped(batch, broker.log.log_end_offset, 5))
        broker.stop()
        broker.medium.find(f"{NAME}/{END:020d}.log").change(sound_size + 10, None)
        broker.start()
        await settle([broker])
        broker.repair.give_up(NAME, END + 1, END + 3)
        await settle([broker])
        assert broker.repair.damaged_ranges() == []
        assert broker.log.aborted_transactions(END, END + 5) == []

    run(scene)


def test_a_log_that_is_loaded_without_committed_records_is_named():
    async def scene():
        (broker,), _ = three_replicas(replicas=(1,))
        bases = broker.base_offsets
        interrupt(broker, "killed before a recovery point")
        lose(broker, "last emptied", bases)
        broker.image = cluster_image({"t": [partition_image(leader=-1, replicas=(1,), isr=())]})
        broker.start()
        (end,) = broker.replicas.leaderless.ends().values()
        assert (end.end_offset, end.high_watermark) == (bases[-1], END)
        assert (end.last_epoch, end.previous_epoch, end.previous_end_offset) == (3, 2, 42)
        broker.kill()
        broker.start()
        assert broker.log.lost_until == END, "the next start must notice it too"

    run(scene)


def test_records_are_not_written_to_a_segment_that_recovery_has_dropped():
    async def scene():
        (broker,), _ = three_replicas(replicas=(1,))
        bases = broker.base_offsets
        broker.forget_syncs()
        broker.kill()
        paths = [f"{NAME}/{base:020d}.log" for base in bases]
        for path in paths[1:3]:
            broker.medium.find(path).change(0, None)
        broker.start()
        while broker.log.log_end_offset < bases[2]:
            broker.append(stamped(plain(b"again"), broker.log.log_end_offset, 5))
        broker.log.roll()
        broker.append(stamped(plain(b"in the new file"), bases[2], 5))
        assert b"in the new file" in broker.medium.content(paths[2], 0)

    run(scene)


def test_a_torn_tail_that_is_removed_after_a_repair_does_not_cost_later_segments():
    async def scene():
        brokers, _ = three_replicas()
        broker = brokers[0]
        broker.flip(broker.base_offsets[-1])
        broker.kill()
        last = broker.files(".log")[-1]
        last.change(len(last.content), bytes(100))
        broker.start()
        write_catalog(broker.logs)
        await settle(brokers)
        broker.log.roll()
        broker.log.append_as_follower(stamped(plain(b"later"), END, 5))
        broker.logs.flush(broker.log, broker.log.flush_plan())
        broker.kill()
        broker.start()
        assert broker.offsets() == list(range(END + 1))

    run(scene)


def test_a_kill_after_a_vanished_segment_is_restored_from_a_more_compacted_copy_loses_no_later_segment():
    async def scene():
        brokers, _ = three_replicas("compact")
        broker, first = brokers[0], brokers[0].log.segments.first
        for other in brokers[1:]:
            other.compact()
            other.logs.files.settle_all()
        broker.forget_syncs()
        first.release()
        broker.logs.files.discard(first.path(".log"))
        broker.remove(".log", base_offset=0)
        await settle(brokers)
        broker.kill()
        broker.start()
        assert broker.log.log_end_offset == END

    run(scene)
