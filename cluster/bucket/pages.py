"""Reads the pages of one partition for the functions of `tree`. Raises StoreError."""

from collections.abc import AsyncIterator, Callable, Sequence
from typing import Final

from cluster.bucket.bucket import Bucket
from cluster.bucket.documents import ObjectCorrupt
from cluster.bucket.manifest import Entry, Page, Place, RemoteSegment
from cluster.bucket.tree import Load
from cluster.seams import ObjectMissing, ResultT

#: Enough for the paths to the log start offset and to the local start.
_KEPT_MAX: Final = 8


class _NotLoaded(Exception):
    def __init__(self, page: Page) -> None:
        self.page = page


class Pages:
    def __init__(self, bucket: Bucket) -> None:
        self._bucket = bucket
        self._kept: dict[Place, Sequence[Entry]] = {}

    async def resolve(self, search: Callable[[Load], ResultT]) -> ResultT:
        """Repeat `search` until it has all the pages that it asks for, which must be few."""
        loaded = dict(self._kept)

        def load(page: Page) -> Sequence[Entry]:
            if page.place not in loaded:
                raise _NotLoaded(page)
            loaded[page.place] = entries = loaded.pop(page.place)
            return entries

        while True:
            try:
                result = search(load)
            except _NotLoaded as wanted:
                loaded[wanted.page.place] = await self._bucket.read_page(wanted.page)
            else:
                self._kept = dict(list(loaded.items())[-_KEPT_MAX:])
                return result


async def walk(
    bucket: Bucket, entries: Sequence[Entry], offset: int, lost: list[Page] | None = None
) -> AsyncIterator[Entry]:
    """Yield all pages and segments that end after `offset`. With `lost`, an unreadable page is noted there."""
    for entry in entries:
        if entry.next_offset <= offset:
            continue
        yield entry
        if isinstance(entry, Page):
            try:
                children = await bucket.read_page(entry)
            except (ObjectMissing, ObjectCorrupt):
                if lost is None:
                    raise
                lost.append(entry)
            else:
                async for each in walk(bucket, children, offset, lost):
                    yield each


async def all_segments(
    bucket: Bucket, entries: Sequence[Entry], offset: int, lost: list[Page] | None = None
) -> list[RemoteSegment]:
    return [each async for each in walk(bucket, entries, offset, lost) if isinstance(each, RemoteSegment)]
