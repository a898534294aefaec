"""Generates the object store of a cluster that has uploaded a segment of each partition every hour.

Ten years of 200 partitions have 35 million objects. So only the oldest and the newest segments are written, with the
pages that lead to them. A broker that needed any other would fail.
"""

from pathlib import Path

from crc32c import crc32c

from cluster.bucket import names, tree
from cluster.bucket.blocks import Block, render_blocks
from cluster.bucket.documents import PAGED_FORMAT, frame
from cluster.bucket.manifest import Entry, Page, Place, RemoteManifest, RemoteSegment, render_manifest
from cluster.ids import Uuid
from cluster.metadata.remote_log import EpochStart
from cluster.records.batch import stamp
from cluster.records.record import NewRecord, build_batch

#: The segments that exist at the start and at the end. Each has one record.
OLDEST, NEWEST = 32, 2
_HOUR_MS = 3_600_000
_UNIQUE = Uuid(bytes(16))


class History:
    """`directory` is the partition's."""

    def __init__(self, store: Path, directory: str, hours: int, now_ms: int) -> None:
        self._store = store
        self._directory = directory
        self._hours = hours
        self._now_ms = now_ms
        self._size = len(self._batch(0))
        self._writer = tree.PageWriter(directory + names.PAGES + names.new_stem(hours, _UNIQUE))

    def write(self) -> None:
        entries, hour, in_pages = list[Entry](), 0, self._hours - tree.PAGE_ENTRIES // 2
        for level in (3, 2, 1, 0):
            while hour + tree.PAGE_ENTRIES**level <= (in_pages if level else self._hours):
                entries.append(self._entry(hour, level))
                hour = entries[-1].next_offset
        body = render_manifest(RemoteManifest(0, self._now_ms, (EpochStart(0, 0),), tuple(entries)))
        for name in names.page_copies(self._writer.name):
            self._put(name, bytes(self._writer.content))
        for name in names.manifest_copies(names.new_manifest(self._directory, self._hours, _UNIQUE, "0" * 12)):
            self._put(name, frame(name, body, PAGED_FORMAT))

    def _entry(self, hour: int, level: int) -> Entry:
        count = tree.PAGE_ENTRIES**level
        if not level:
            return self._segment(hour)
        if hour <= OLDEST:
            hours = range(hour, hour + count, count // tree.PAGE_ENTRIES)
            return self._writer.add([self._entry(each, level - 1) for each in hours])
        first_ms, last_ms = self._time_ms(hour), self._time_ms(hour + count - 1)
        place = Place(self._writer.name, 0, 7000, 2**32 - 1)
        return Page(hour, hour + count, count * self._size, count, first_ms, last_ms, last_ms, 0, 0, level, "", place)

    def _segment(self, hour: int) -> RemoteSegment:
        directory, at_ms = f"{self._directory}{names.SEGMENTS}{names.new_stem(hour + 1, _UNIQUE)}/", self._time_ms(hour)
        if not OLDEST <= hour < self._hours - NEWEST:
            (part, index), batch = names.segment_objects(directory, 1), self._batch(hour)
            self._put(part, batch)
            self._put(index, frame(index, render_blocks([Block(hour + 1, at_ms, 0, 0, len(batch), crc32c(batch))])))
        return RemoteSegment(hour, hour + 1, self._size, 1, at_ms, at_ms, directory)

    def _batch(self, hour: int) -> bytes:
        batch = bytearray(build_batch([NewRecord(None, b"x" * 2000, self._time_ms(hour))]))
        stamp(batch, hour, 0)
        return bytes(batch)

    def _time_ms(self, hour: int) -> int:
        return self._now_ms - (self._hours - hour) * _HOUR_MS

    def _put(self, name: str, content: bytes) -> None:
        (self._store / name).parent.mkdir(parents=True, exist_ok=True)
        (self._store / name).write_bytes(content)
