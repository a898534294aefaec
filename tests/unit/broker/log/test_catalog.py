"""The catalog's files yield a state that was written, or nothing, and no file changes before its edit is durable."""

import asyncio
from contextlib import suppress
from itertools import pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st

from broker.log import names
from broker.log.catalog.catalog import Catalog
from broker.log.catalog.copies import read_copies
from broker.log.catalog.edits import NOTHING, Contents, parse, render_edit
from broker.log.catalog.entry import (
    Arrival,
    Checksum,
    Damage,
    FinalStart,
    LogEntry,
    Purge,
    SegmentEntry,
    Span,
    Timestamps,
)
from tests.fakes.virtual_loop import run
from tests.sim.simulator.disk import Medium, SimDisk
from tests.unit.broker.log.logs import TOPIC_ID
from tests.unit.broker.unprotected import ignore

SMALL = st.integers(0, 3)
SEGMENTS = st.builds(
    SegmentEntry,
    base_offset=SMALL,
    next_offset=SMALL,
    size=SMALL,
    txn_index=st.none() | st.builds(Checksum),
    timestamps=st.none() | st.builds(Timestamps),
    index_entries=st.none() | st.tuples(SMALL, SMALL),
    holes=st.lists(st.builds(Damage), max_size=1).map(tuple),
)
ENTRIES = st.builds(
    LogEntry,
    topic_id=st.just(TOPIC_ID),
    segments=st.lists(SEGMENTS, min_size=1, unique_by=lambda each: each.base_offset).map(sorted).map(tuple),
    epochs=st.lists(st.tuples(SMALL, SMALL), max_size=2).map(tuple),
    purge=st.builds(Purge),
    given_up=st.lists(st.builds(Span), max_size=1).map(tuple),
    arrivals=st.lists(st.builds(Arrival), max_size=1).map(tuple),
    final_start=st.builds(FinalStart, SMALL, SMALL),
)
ENTRY = LogEntry(TOPIC_ID, (SegmentEntry(0, 0, 0),))


@given(st.lists(st.dictionaries(st.sampled_from("ab"), ENTRIES), min_size=1, max_size=3), st.data())
def test_edits_lead_to_the_last_state_and_changed_ones_to_no_invented_state(steps, data):
    states = [Contents(number, logs, running_ms=data.draw(SMALL)) for number, logs in enumerate(steps, 1)]
    content = b"".join(render_edit(old, new, "ab") for old, new in pairwise([NOTHING, *states]))
    assert parse(content + bytes(9)) == (states[-1], len(content))
    at = data.draw(st.integers(0, len(content)))
    with suppress(ValueError):
        assert parse(content[:at] + data.draw(st.binary(max_size=3)) + content[at + data.draw(SMALL) :])[0] in states


def test_commits_that_wait_share_one_write():
    async def scene():
        medium = Medium(1)
        catalog = Catalog(SimDisk(medium), NOTHING, {}, ignore)
        for number in range(100):
            catalog.put(f"t-{number}", ENTRY)
            job = catalog.commit()
        await job.wait()
        assert (catalog.stored.sequence, len(read_copies(SimDisk(medium))[0].logs)) == (2, 100)

    run(scene)


def test_no_file_changes_while_the_catalog_cannot_be_written():
    async def scene():
        medium, done, failures = Medium(1), [], []
        catalog = Catalog(SimDisk(medium), NOTHING, {}, failures.append)
        medium.health.full = True
        catalog.put("t-0", ENTRY)
        job = catalog.commit(lambda: done.append(1))
        await asyncio.sleep(1)
        assert (job.done(), done, len(failures)) == (False, [], 1)
        medium.health.full = False
        await catalog.commit().wait()
        assert (job.done(), done, read_copies(SimDisk(medium))[0].logs) == (True, [1], {"t-0": ENTRY})

    run(scene)


@pytest.mark.parametrize("name", names.CATALOGS)
def test_a_file_that_is_damaged_under_a_running_broker_is_written_again(name):
    async def scene():
        medium = Medium(1)
        catalog = Catalog(SimDisk(medium), NOTHING, {}, ignore)
        await catalog.commit().wait()
        medium.find(name).rot[12] = 1
        assert await catalog.scrub() == [name]
        await catalog.commit().wait()
        assert tuple(read_copies(SimDisk(medium))[1]) == names.CATALOGS

    run(scene)
