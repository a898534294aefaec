"""The console's searches find every match, or say what they have not read."""

import asyncio
import json
import random
from itertools import count
from types import SimpleNamespace

import pytest

from cluster.records.record import NewRecord, build_batch
from tests.unit.tools.console.scanning import console, fake_session
from tools.console import groups, record_scan, records
from tools.http.arguments import Arguments
from tools.search import scan, time_range


def fill(fake, timestamps):
    log = fake.add_topic("t").logs[0]
    log.append(build_batch([NewRecord(b"%d" % (n % 7), b"v", ms, ()) for n, ms in enumerate(timestamps)]))


async def all_pages(session, **search):
    """Go back as the page does: first through what a step has left unread."""
    pages, places = [], [{}]
    while places:
        place = places.pop()
        pages.append(page := await records.search(session, Arguments({"topic": "t"} | search | place)))
        places += [{"before": page["before"]}] if page["before"] and "cursor" not in place else []
        places += [page["unread"]] if page["unread"] else []
    return pages


def offsets_of(pages):
    return sorted(each["offset"] for page in pages for each in page["records"])


def test_what_a_slow_step_has_not_read_is_read_by_the_next(monkeypatch):
    # A step has time for one poll of 40 records.
    monkeypatch.setattr(record_scan, "time", SimpleNamespace(monotonic=count(step=6).__next__))
    monkeypatch.setattr(record_scan, "_NEWEST_SEARCHED", 100)
    monkeypatch.setattr(scan.Scan.poll, "__defaults__", (60_000, 40))

    async def main():
        async with fake_session() as (fake, session):
            fill(fake, [1] * 200)
            return await all_pages(session, exact_key="3")

    pages = asyncio.run(main())
    assert offsets_of(pages) == list(range(3, 200, 7))
    assert sum(page["unread"] is not None for page in pages) == 4


@pytest.mark.parametrize("further", [5, 5000])
def test_a_range_of_times_has_the_records_with_these_timestamps_or_names_the_unread_offsets(monkeypatch, further):
    monkeypatch.setattr(time_range, "FURTHER_OFFSETS", further)
    monkeypatch.setattr(time_range, "FURTHER_OFFSETS_MIN", 1)
    timestamps = random.Random(1).choices(range(100), k=80)

    async def main():
        async with fake_session() as (fake, session):
            fill(fake, timestamps)
            pages = await all_pages(session, until="@60"), await all_pages(session, until="@60", **{"from": "@30"})
        async with console() as (fake, run):
            fill(fake, timestamps)
            return *pages, (await run("records/count", topic="t", path="@.topic", until="@60"))[-1]

    newest, between, counted = asyncio.run(main())
    read = timestamps[: len(timestamps) - newest[0]["later_unread"]]
    assert (read == timestamps) == (further == 5000) == ("later offsets not read" not in counted["progress"])
    assert offsets_of(newest) == [offset for offset, ms in enumerate(read) if ms < 60]
    assert offsets_of(between) == [offset for offset, ms in enumerate(read) if 30 <= ms < 60]
    assert counted["matches"] == len(offsets_of(newest))


def test_the_table_of_the_newest_values_is_exported():
    async def main():
        async with console() as (fake, run):
            fill(fake, [1] * 9)
            return await run("records/export-all", topic="t", format="jsonl", latest=True)

    lines = "".join(step["text"] for step in asyncio.run(main())).splitlines()
    assert [json.loads(line)["offset"] for line in lines] == list(range(2, 9))


@pytest.mark.parametrize("fixes_ages", [True, False])
def test_the_next_page_of_a_range_of_ages_skips_nothing(monkeypatch, fixes_ages):
    monkeypatch.setattr(groups, "time", SimpleNamespace(time=lambda: now_s))
    now_s, search = 1000, {"topic": "t", "from": "100s", "until": "10s"}

    async def main():
        nonlocal now_s
        async with fake_session() as (fake, session):
            fill(fake, range(900_000, 1_000_000, 1000))
            first = await records.search(session, Arguments(search))
            now_s += 60
            place = {"cursor": first["cursor"]} | (first["ages"] if fixes_ages else {})
            return first, await records.search(session, Arguments(search | place))

    assert offsets_of(asyncio.run(main())) == list(range(90 if fixes_ages else 100))


@pytest.mark.parametrize("fixes_ages", [True, False])
def test_what_has_reached_an_age_since_the_preview_is_not_sent(monkeypatch, fixes_ages):
    monkeypatch.setattr(groups, "time", SimpleNamespace(time=lambda: now_s))
    now_s, search = 1000, {"topic": "t", "to": "copy", "until": "95s"}

    async def main():
        nonlocal now_s
        async with console() as (fake, run):
            fill(fake, range(900_000, 910_000, 1000))
            fake.add_topic("copy")
            plan = (await run("replay/preview", **search))[-1]
            now_s += 60
            previewed = {"ends": plan["ends"]} | (plan["ages"] if fixes_ages else {})
            return plan["groups"][0]["waiting"], (await run("replay/send", **search | previewed))[-1]["sent"]

    assert asyncio.run(main()) == (5, 5)
