"""The manifest tells a lost segment from one that was removed on purpose, whenever the process ends."""

import asyncio
import random
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from broker.log.log_dir import open_log_dir
from broker.log.manifest import ListedLog, ListedSegment, Manifest, parse_manifest, render_manifest
from tests.fakes.virtual_loop import run
from tests.sim.disk import Medium, SimDisk
from tests.sim.loop import Process
from tests.unit.broker.log.logs import (
    CLUSTER,
    DIRECTORY_ID,
    NOW,
    PARTITION,
    SMALL,
    TOPIC_ID,
    Broker,
    plain,
    read_values,
)

MANIFEST = Manifest(7, {PARTITION: ListedLog(TOPIC_ID, 90, (ListedSegment(0, 500, 34), ListedSegment(40, 0, 0)))})


@given(st.integers(0, 200), st.integers(0, 3), st.binary(max_size=3))
def test_a_changed_manifest_is_never_believed(position, removed, inserted):
    content = render_manifest(MANIFEST)
    changed = content[:position] + inserted + content[position + removed :]
    if changed == content:
        assert parse_manifest(changed) == MANIFEST
    else:
        with pytest.raises(ValueError, match="checksum"):
            parse_manifest(changed)


@pytest.mark.parametrize("is_clean", [True, False])
def test_a_directory_of_a_release_without_a_manifest_shows_a_missing_segment_by_its_indexes(tmp_path, is_clean):
    broker = Broker(tmp_path)
    for number in range(20):
        broker.log.append_as_leader(plain(b"%02d" % number * 30), 0, NOW)
    broker.flush()
    broker.stop(5 if is_clean else None)
    for path in (tmp_path / ".blumfeld-segments", broker.files(".log")[0], tmp_path / ".blumfeld-logs"):
        path.unlink(missing_ok=True)
    log = broker.start()
    assert (log.log_start_offset, [each.base_offset for each in log.segments.missing()]) == (0, [0])


@pytest.mark.long
@pytest.mark.parametrize("first_seed", range(0, 150, 50))
def test_no_crash_makes_a_segment_that_was_removed_on_purpose_look_missing(first_seed):
    def start(medium):
        process = Process("broker", "machine")
        logs = open_log_dir(SimDisk(medium, process), cluster_id=CLUSTER, node_id=1, new_directory_id=DIRECTORY_ID)
        logs.load(lambda _: replace(SMALL, retention_bytes=1000, retention_ms=-1))
        assert not logs.corrupt
        assert not any(log.segments.missing() for log in logs.logs.values())
        return process, logs

    async def scene():
        for seed in range(first_seed, first_seed + 50):
            rng, medium = random.Random(seed), Medium(seed)
            process, logs = start(medium)
            for _ in range(80):
                log = logs.logs.get(PARTITION)
                if log is None:
                    logs.create_partition(PARTITION, TOPIC_ID, replace(SMALL, retention_bytes=1000, retention_ms=-1))
                    continue
                match rng.choice([*["append"] * 6, *["manifest", "retain", "wait"] * 2, *"tTdukp"]):
                    case "append":
                        log.append_as_leader(plain(b"x" * 200), 0, NOW)
                    case "manifest":
                        logs.write_manifest()
                    case "retain":
                        log.delete_old_segments(NOW, log.log_end_offset)
                    case "wait":
                        await asyncio.sleep(0.002)
                    case "t":
                        log.truncate_to(rng.randint(log.log_start_offset, log.log_end_offset))
                    case "T":
                        log.truncate_fully_and_start_at(log.log_end_offset + rng.randrange(3))
                    case "d":
                        logs.delete_partition(PARTITION, TOPIC_ID)
                    case "u":
                        removed = log.take_removed_files()
                        logs.write_manifest()
                        for path in filter(logs.disk.exists, removed):
                            logs.disk.unlink(path)
                    case end:
                        process.alive = False
                        if end == "p":
                            medium.lose_power()
                        process, logs = start(medium)
                        for each in logs.logs.values():
                            assert len(read_values(each)) == each.log_end_offset - each.log_start_offset

    run(scene)
