"""A tree of pages behaves like the flat list of its segments."""

import asyncio
import random

import pytest

from broker.clocks import AgreedTime
from broker.log.config import LogConfig
from broker.log.retention import SegmentInfo
from broker.tiering import policy
from cluster.bucket import tree
from cluster.bucket.manifest import RemoteManifest, RemoteSegment, parse_manifest, parse_page, render_manifest
from cluster.tasks.turns import finish


class Stored:
    def __init__(self):
        self.entries, self.objects, self.loads = (), {}, 0

    def load(self, page):
        name, position, size, _ = page.place
        self.loads += 1
        return parse_page(self.objects[name][position : position + size])

    def commit(self, added, start_offset):
        """Return the bytes that were written."""
        writer = tree.PageWriter(f"cluster/pages/{len(self.objects)}")
        entries = asyncio.run(finish(writer.folded(writer.merged(self.entries, added, start_offset, self.load))))
        body = render_manifest(RemoteManifest(entries=entries))
        self.entries, self.objects[writer.name] = parse_manifest(body).entries, writer.content
        return len(body) + len(writer.content)


@pytest.mark.long
@pytest.mark.parametrize("seed", range(12))
def test_any_series_of_commits_agrees_with_a_list(seed, monkeypatch):
    monkeypatch.setattr(tree, "PAGE_ENTRIES", 2 + seed % 3)
    rng, stored, flat, start, end = random.Random(seed), Stored(), [], 0, 0
    for step in range(40):
        again = rng.sample(flat, min(len(flat), rng.choice((0, 0, 2))))
        added = [each._replace(directory=f"again/{step}/", size=each.size + 1) for each in again]
        for _ in range(rng.choice((0, 1, 1, 7))):
            base, timestamp = end + (rng.random() < 0.03), -1 if rng.random() < 0.02 else end + rng.randrange(30)
            end = base + rng.randint(1, 4)
            added.append(RemoteSegment(base, end, rng.randint(1, 9), 1, timestamp, step, f"cluster/{end}/"))
        start = min(end, start + rng.choice((0, 0, 1, 9)))
        stored.commit(added, start)
        flat = sorted({each.next_offset: each for each in flat + added if each.next_offset > start}.values())
        manifest, offset = RemoteManifest(start, entries=stored.entries), rng.randint(start, end)
        assert list(tree.segments_from(stored.entries, start, stored.load)) == flat
        assert manifest.size_bytes == sum(each.size for each in flat)
        assert tree.holes(stored.entries)[-1:] == tree.holes(flat)[-1:]
        shorter, kept = tree.truncated(manifest, offset, stored.load), [each for each in flat if each[1] <= offset]
        assert list(tree.segments_from(shorter.entries, start, stored.load)) == kept
        assert shorter.size_bytes == sum(each.size for each in kept)
        config = LogConfig(retention_ms=rng.randint(-1, end), retention_bytes=rng.choice((-1, rng.randint(0, end))))
        pending, time = [SegmentInfo(end, end, 0, -1)], AgreedTime(end, end)
        rest = offset // 2 + start // 2 + start % 2, pending, config, time, {}.get, stored.load
        assert policy.retention_start(stored.entries, *rest) == policy.retention_start(flat, *rest)


@pytest.mark.long
def test_ten_years_cost_about_as_much_as_a_month(monkeypatch):
    monkeypatch.setattr(tree, "PAGE_ENTRIES", 32)
    written = []
    for hours in (720, 87_600):
        stored = Stored()
        segments = [RemoteSegment(n, n + 1, 1, 1, n, n, "c/" * 70) for n in range(hours + 32)]
        stored.commit(segments[:hours], 0)
        written.append(sum(stored.commit([each], 0) for each in segments[hours:]))
        assert next(tree.segments_from(stored.entries, 5, stored.load)) == segments[5]
        assert stored.loads <= 3
    assert written[1] < 2 * written[0]
