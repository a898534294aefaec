"""Searches and changes the tree of a manifest. No I/O.

The manifest lists the newest segments. Older ones are in pages, and older pages in pages of a higher level. A page is
never changed, so it may still list entries below the log start offset, which every function here leaves out.

A manifest lists fewer than 48 segments itself. A commit folds the oldest 32 into a page, and 32 pages into a page of
the next level, so ten years of hourly segments make three levels. The entry of a page has its checksum, offsets, size
and timestamps, so a read, a lookup by time and retention load only one path. A segment that is uploaded again gets new
pages along its path.
"""

from collections.abc import Callable, Iterator, Sequence
from itertools import groupby, pairwise

from crc32c import crc32c

from cluster.bucket.manifest import Entry, Page, Place, RemoteManifest, RemoteSegment, render_page
from cluster.tasks.steps import Steps

#: The entries of a full page. Ten years of hourly segments make three levels.
PAGE_ENTRIES = 32

#: Returns the entries of a page. It may raise to have the page loaded, after which the whole call is repeated.
Load = Callable[[Page], Sequence[Entry]]


def expand(entries: Sequence[Entry], offset: int, load: Load, opens: Callable[[Page], bool]) -> Iterator[Entry]:
    """Yield the entries that end after `offset`, with the contents of the chosen pages in their place."""
    for each in entries:
        if each.next_offset <= offset:
            continue
        if isinstance(each, Page) and opens(each):
            yield from expand(load(each), offset, load, opens)
        else:
            yield each


def segments_from(entries: Sequence[Entry], offset: int, load: Load) -> Iterator[RemoteSegment]:
    """Yield the segments that end after `offset`. A page is loaded only when the iteration reaches it."""
    return (each for each in expand(entries, offset, load, lambda _: True) if isinstance(each, RemoteSegment))


def opened_at(entries: Sequence[Entry], offset: int, load: Load) -> list[Entry]:
    """Return the entries that end after `offset`, which is then in none of the pages."""
    return list(expand(entries, offset, load, lambda page: page.base_offset <= offset))


def trimmed(entries: Sequence[Entry], start_offset: int, load: Load) -> list[Entry]:
    """Return the entries that end after `start_offset`. The sums of the first page leave out its other segments."""
    kept = [each for each in entries if each.next_offset > start_offset]
    if kept and isinstance(first := kept[0], Page) and first.base_offset < start_offset:
        page = describe(trimmed(load(first), start_offset, load), first.place)
        kept[0] = page._replace(base_offset=max(page.base_offset, start_offset))
    return kept


def truncated(manifest: RemoteManifest, end_offset: int, load: Load) -> RemoteManifest:
    """Return the manifest with only the segments that end at or below `end_offset`."""
    start_offset = manifest.start_offset
    entries = expand(
        manifest.entries, start_offset, load, lambda page: page.base_offset < end_offset < page.next_offset
    )
    kept = trimmed([each for each in entries if each.next_offset <= end_offset], start_offset, load)
    unmarked = manifest.unmarked if manifest.end_offset <= end_offset else ()
    manifest = manifest._replace(entries=tuple(kept), unmarked=unmarked)
    return manifest._replace(epochs=tuple(each for each in manifest.epochs if each.start_offset < manifest.end_offset))


def holes(entries: Sequence[Entry]) -> list[tuple[int, int]]:
    """Return the bounds of the offsets that are missing between the entries, and of the last such in each page."""
    bounds = [(first.next_offset, second.base_offset) for first, second in pairwise(entries)]
    bounds += [(each.hole_offset, each.hole_end) for each in entries if isinstance(each, Page)]
    return sorted((first, end) for first, end in bounds if first < end)


def describe(entries: Sequence[Entry], place: Place) -> Page:
    hole_offset, hole_end = max(holes(entries), default=(0, 0))
    return Page(
        base_offset=entries[0].base_offset,
        next_offset=entries[-1].next_offset,
        size=sum(each.size for each in entries),
        segments=sum(each.segments for each in entries),
        min_timestamp=min(each.min_timestamp for each in entries),
        max_timestamp=max(each.max_timestamp for each in entries),
        uploaded_ms=max(each.uploaded_ms for each in entries),
        hole_offset=hole_offset,
        hole_end=hole_end,
        level=entries[0].level + 1,
        origins=" ".join(sorted({name for each in entries for name in each.owners} - {place.name.partition("/")[0]})),
        place=place,
    )


def needs_folding(entries: Sequence[Entry]) -> bool:
    return sum(not each.level for each in entries) >= PAGE_ENTRIES + _newest()


def _newest() -> int:
    """Return how many segments stay in the manifest, so that most evictions and reads need no page."""
    return PAGE_ENTRIES // 2


class PageWriter:
    """Collects the new pages of one commit, which share the object `name`."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.content = bytearray()
        self._written: dict[bytes, Page] = {}

    def add(self, entries: Sequence[Entry]) -> Page:
        """A repeated call adds nothing."""
        body = render_page(entries)
        if body not in self._written:
            self._written[body] = describe(entries, Place(self.name, len(self.content), len(body), crc32c(body)))
            self.content += body
        return self._written[body]

    def merged(
        self, entries: Sequence[Entry], added: Sequence[RemoteSegment], start_offset: int, load: Load
    ) -> list[Entry]:
        """Like `trimmed`, with more segments. Each follows the entries, or replaces the segment with the same end."""
        by_end: dict[int, Entry] = {each.next_offset: each for each in added if each.next_offset > start_offset}
        for entry in trimmed(entries, start_offset, load):
            inside = [each for each in added if entry.base_offset < each.next_offset <= entry.next_offset]
            if isinstance(entry, Page) and inside:
                for each in inside:
                    by_end.pop(each.next_offset, None)
                by_end[entry.next_offset] = self.add(self.merged(load(entry), inside, start_offset, load))
            else:
                by_end.setdefault(entry.next_offset, entry)
        return [by_end[end] for end in sorted(by_end)]

    def folded(self, entries: Sequence[Entry]) -> Steps[tuple[Entry, ...]]:
        """Return the same segments with fewer than `PAGE_ENTRIES` pages of each level."""
        level = 0
        while any(each.level >= level for each in entries):
            result: list[Entry] = []
            for run_level, group in groupby(entries, key=lambda each: each.level):
                run, at = list(group), 0
                while run_level == level and len(run) - at >= PAGE_ENTRIES + (0 if level else _newest()):
                    result.append(self.add(run[at : at + PAGE_ENTRIES]))
                    at += PAGE_ENTRIES
                    yield
                result += run[at:]
            entries, level = result, level + 1
        return tuple(entries)
