"""The segments that replicas have set aside are read as one log, of which only committed records are recovered."""

import random

import pytest

from broker.log.deletion.deleted_segments import parse_name
from cluster.records.batch import stamp
from cluster.records.record import ControlType
from cluster.storage import DELETED_SEGMENTS
from node.salvage.deleted_log import find_log_directories
from node.salvage.stray_log import Unavailable
from tests.unit.broker.log.deletions import VALUES, delete_topic, recovered
from tests.unit.broker.log.logs import idempotent, marker, plain
from tests.unit.node.salvage.replicas import expire_up_to, files, plain_batches, replica


@pytest.mark.parametrize("seed", range(12))
def test_replicas_with_other_segments_yield_what_a_consumer_of_committed_records_got(tmp_path, seed):
    rng, batches, pending, sequences, visible = random.Random(seed), [], {}, dict.fromkeys(range(3), 0), set()
    for offset in range(60):
        producer = rng.randrange(4)
        if producer == 3:
            batch = plain(b"%d" % offset)
            visible.add(offset)
        elif producer in pending and rng.random() < 0.4:
            kind = rng.choice([ControlType.COMMIT, ControlType.ABORT])
            batch, offsets = marker(producer, kind), pending.pop(producer)
            visible.update(offsets if kind is ControlType.COMMIT else ())
        else:
            batch = idempotent(producer, sequences[producer], b"%d" % offset, transactional=True)
            sequences[producer] += 1
            pending.setdefault(producer, []).append(offset)
        batches.append((offset, 1, batch))
    then = expire_up_to(rng.randrange(20, 50)) if seed % 2 else delete_topic
    roots = [replica(tmp_path / str(size), batches, size, then) for size in (300, 500, 700)]
    end_offset = max(parse_name(files(root)[-1].name).next_offset for root in roots)
    values, committed = recovered(*roots)
    assert values == [b"%d" % offset for offset in sorted(visible) if offset < end_offset]
    assert committed.undecided == sum(offset < end_offset for each in pending.values() for offset in each)
    assert committed.unavailable == []


def test_another_replica_stands_in_for_corrupt_and_missing_bytes(tmp_path):
    first, second = (replica(tmp_path / str(size), plain_batches(range(30)), size) for size in (400, 800))
    for root, value in ((first, VALUES[2]), (first, VALUES[22]), (second, VALUES[22]), (second, VALUES[29])):
        for file in files(root):
            file.write_bytes(file.read_bytes().replace(value, b"x" * len(value)))
    files(first)[2].unlink()
    values, committed = recovered(first, second)
    assert (values, committed.unavailable) == (VALUES[:22] + VALUES[23:], [Unavailable(22, 23)])
    assert recovered(first)[1].unavailable == [Unavailable(2, 3), Unavailable(10, 15), Unavailable(22, 23)]


def test_a_stale_replica_does_not_stand_in_for_a_compacted_one(tmp_path):
    """Compaction may have removed the tombstones of the stale replica's records."""
    stale = replica(tmp_path / "1", plain_batches(range(8)), 400, lambda broker: delete_topic(broker, isr=(2,)))
    compacted = replica(tmp_path / "2", plain_batches([*range(6), 20]), 400)
    files(compacted)[0].unlink()
    values, committed = recovered(stale, compacted)
    assert (values, committed.unavailable) == ([VALUES[5], VALUES[20]], [Unavailable(0, 5)])


def test_the_gaps_of_compaction_are_no_loss(tmp_path):
    values, committed = recovered(replica(tmp_path, plain_batches([0, 3, 4, 9, 20, 21, 29]), 200))
    assert (values, committed.unavailable) == ([VALUES[each] for each in (0, 3, 4, 9, 20, 21, 29)], [])


def test_a_replica_that_has_missed_an_unclean_election_adds_none_of_its_diverged_records(tmp_path):
    diverged = replica(tmp_path / "1", plain_batches(range(10)), 400, lambda broker: delete_topic(broker, isr=(2,)))
    elected = replica(tmp_path / "2", [*plain_batches(range(4)), (4, 2, plain(b"new"))], 400)
    assert recovered(diverged, elected)[0] == [*VALUES[:4], b"new"]


@pytest.mark.parametrize("epoch", [0, 257])
@pytest.mark.parametrize("sizes", [[400], [400, 800], [800, 400]])
def test_a_corrupt_leader_epoch_costs_no_record(tmp_path, sizes, epoch):
    roots = [replica(tmp_path / str(size), plain_batches(range(30)), size) for size in sizes]
    file = files(tmp_path / "400")[1]
    content = bytearray(file.read_bytes())
    stamp(content, 5, epoch)
    file.write_bytes(content)
    assert recovered(*roots)[0] == VALUES


@pytest.mark.parametrize("ends", [[2], [2, 4]], ids=["living", "set aside"])
def test_a_marker_that_compaction_has_removed_is_not_replaced_by_the_next_one(tmp_path, ends):
    batches = [
        (0, 1, idempotent(0, 0, b"aborted", transactional=True)),
        (2, 1, idempotent(0, 1, b"committed", transactional=True)),
        (3, 1, marker(0, ControlType.COMMIT)),
    ]
    values, committed = recovered(replica(tmp_path, batches, 100, expire_up_to(*ends)))
    assert (b"aborted" in values, committed.undecided) == (False, 1)


def test_log_directories_are_found_in_a_local_cluster_and_as_bare_copies(tmp_path):
    data, copy = tmp_path / "lab" / "node-1" / "data", tmp_path / "copy"
    replica(data, plain_batches(range(3)), 400)
    (copy / DELETED_SEGMENTS).mkdir(parents=True)
    assert find_log_directories([tmp_path / "lab", data, copy / DELETED_SEGMENTS]) == [copy, data]
