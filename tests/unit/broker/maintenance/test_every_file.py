"""Every file of a log directory is harmed in every way. The files come from a listing, so a new kind is covered too.

The rule: no reader ever gets another answer than before. While one intact copy exists, all answers come back.
Otherwise the offsets are named as unavailable, or the broker refuses to start and names the file.
"""

import asyncio
import random
from itertools import combinations, product

import pytest

from broker.log import names
from broker.log.config import LogConfig
from broker.log.log_dir import WrongDirectory
from broker.log.storage.damage import read_copy
from broker.log.storage.index import IndexCheck
from tests.fakes.virtual_loop import run
from tests.unit.broker.log import logs
from tests.unit.broker.maintenance.histories import HARMS, answers, copy_of, put, replicas_on, with_history


async def trial(media, older, policy, expected, paths, harm, *, victims, is_running):
    brokers, where = replicas_on(media, policy), f"{paths} {harm} on {victims}"
    contents = {
        (number, path): HARMS[harm](
            media[number].content(path, 0), older[number].content(path, 0), random.Random(where)
        )
        for number in range(victims)
        for path in paths
    }
    if all(content == media[number].content(path, 0) for (number, path), content in contents.items()):
        return
    for broker in brokers if is_running else ():
        broker.start()
    for (number, path), content in contents.items():
        put(brokers[number].medium, path, content)
    for broker in () if is_running else tuple(brokers):
        try:
            broker.start()
        except WrongDirectory as refusal:
            assert paths == [names.META_PROPERTIES], f"{where}: {refusal}"  # noqa: PT017
            brokers.remove(broker)
    for pause_s in (0, 0.5, 5.5):
        await asyncio.sleep(pause_s)
        found = [answers(broker) for broker in brokers[:victims]]
        for each in found:
            assert each == {question: expected.get(question) for question in each}, where
    for broker, each in zip(brokers, found, strict=False):
        named = broker.repair.damaged_ranges()
        has_lost_batches = victims == len(media) and any(path.endswith(names.LOG_SUFFIX) for path in paths)
        assert (each == expected and not named) or (has_lost_batches and named and named[0].is_lost), where
    for broker in brokers:
        broker.kill()


def interrupted(policy, how):
    brokers, older = with_history(policy)
    expected = answers(brokers[0])
    assert len(expected) == brokers[0].log.log_end_offset - brokers[0].log.log_start_offset + 7
    for broker in brokers:
        broker.stop() if how == "stopped" else broker.kill()
    return [copy_of(broker.medium) for broker in brokers], older, expected


@pytest.mark.long
@pytest.mark.parametrize("victims", [1, 3])
@pytest.mark.parametrize("how", ["stopped", "killed", "running"])
@pytest.mark.parametrize("policy", ["delete", "compact"])
def test_no_damaged_file_changes_what_readers_get(policy, how, victims):
    async def scene():
        media, older, expected = interrupted(policy, how)
        kinds = {}
        for path in media[0].files():
            kinds.setdefault(path.rpartition(".")[2], []).append(path)
        assert {"log", "index", "timeindex", "txnindex", "snapshot", "copy"} <= kinds.keys()
        assert ("gapindex" in kinds) == (policy == "compact")
        alone = [[path] for path in media[0].files()]
        for paths in (*alone, *(each for each in kinds.values() if len(each) > 1), list(names.CATALOGS)):
            for harm in HARMS:
                await trial(media, older, policy, expected, paths, harm, victims=victims, is_running=how == "running")

    run(scene, limit_s=100_000)


@pytest.mark.long
@pytest.mark.parametrize("policy", ["delete", "compact"])
@pytest.mark.parametrize("name", [*names.CHECKPOINTS, f"t-0/{names.LEADER_EPOCH_CHECKPOINT}", *names.CATALOGS])
def test_no_older_checkpoint_changes_what_readers_get(policy, name):
    async def scene():
        media, older, expected = interrupted(policy, "stopped")
        await trial(media, older, policy, expected, [name], "older", victims=3, is_running=False)

    run(scene)


@pytest.mark.long
@pytest.mark.parametrize("policy", ["delete", "compact"])
def test_no_two_damaged_files_of_a_segment_change_what_readers_get(policy):
    async def scene():
        media, older, expected = interrupted(policy, "stopped")
        segments = {}
        for path in media[0].files():
            if (parsed := names.parse_segment_file(path.rpartition("/")[2])) is not None:
                segments.setdefault(parsed[0], []).append(path)
        for paths in (list(pair) for files in segments.values() for pair in combinations(files, 2)):
            for harm in HARMS:
                await trial(media, older, policy, expected, paths, harm, victims=1, is_running=False)

    run(scene, limit_s=100_000)


@pytest.mark.long
def test_no_bit_of_a_time_index_changes_a_lookup_or_escapes_the_scrubber_although_timestamps_repeat(tmp_path):
    times = [0, 1, 1, 2, 1, 3, 2, 3]
    broker = logs.Broker(tmp_path, LogConfig(index_interval_bytes=1))
    for each in times:
        broker.log.append_as_leader(logs.plain(b"v", timestamp=logs.NOW + each), 0, logs.NOW)
    broker.log.roll()
    broker.flush()
    path = broker.files(".timeindex")[0]
    content = path.read_bytes()
    for bit, time in product(range(8 * len(content)), set(times)):
        path.write_bytes((int.from_bytes(content) ^ 1 << bit).to_bytes(len(content)))
        broker.log.files.close()
        assert broker.log.offset_for_timestamp(logs.NOW + time).offset == times.index(time), bit
    for flipped in (0, *(1 << bit for bit in range(8 * len(content)))):
        check = IndexCheck(0, b"", (int.from_bytes(content) ^ flipped).to_bytes(len(content)))
        for position, header in broker.log.segments.first.walk(0, 0):
            check.on_batch(position, header)
        assert check.all_matched == (not flipped)
    broker.kill()


@pytest.mark.long
def test_no_bit_of_an_offset_index_changes_a_copy_for_another_replica_or_hides_damage(tmp_path):
    broker, offsets = logs.Broker(tmp_path, LogConfig(index_interval_bytes=1)), range(6)
    log = broker.log
    for _ in offsets:
        log.append_as_leader(logs.plain(b"v"), 0, logs.NOW)
    log.roll()
    broker.flush()
    segment, path = log.segments.first, broker.files(".index")[0]
    content, positions = path.read_bytes(), [position for position, _ in segment.walk(0, 0)]
    copies = [read_copy(log.segments, log.epochs, offset, offset + 1) for offset in offsets]
    assert all(copy.batches for copy in copies)
    for bit, offset in product(range(8 * len(content)), offsets):
        path.write_bytes((int.from_bytes(content) ^ 1 << bit).to_bytes(len(content)))
        assert read_copy(log.segments, log.epochs, offset, offset + 1) == copies[offset], (bit, offset)
        assert segment.indexed_start_before(positions[offset])[0] <= positions[offset], (bit, offset)
    broker.kill()
