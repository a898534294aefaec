"""The list of a partition's segments in the store. It is all that a restore needs of the partition. No I/O."""

import json
from collections.abc import Sequence
from typing import Any, NamedTuple

from cluster.metadata.remote_log import EpochStart, Uploaded


class RemoteSegment(NamedTuple):
    """The batches of the offsets from `base_offset` to `next_offset` (exclusive). The last batch ends there."""

    base_offset: int
    next_offset: int
    size: int
    #: The number of objects that hold the batches.
    parts: int
    #: -1 if no record has a timestamp.
    max_timestamp: int
    #: The wall time of the upload.
    uploaded_ms: int
    #: Where its objects are. After a restore, that may be the directory of another cluster.
    directory: str

    @property
    def level(self) -> int:
        return 0

    @property
    def segments(self) -> int:
        return 1

    @property
    def min_timestamp(self) -> int:
        return self.max_timestamp

    @property
    def owners(self) -> set[str]:
        return {self.directory.partition("/")[0]}


class Place(NamedTuple):
    """Where a page is, in both copies of the object `name`. After a restore, that may be another cluster's."""

    name: str
    position: int
    size: int
    crc: int


class Page(NamedTuple):
    """Stands for a list of segments, or of pages of the level below, and has their sums. See `tree`."""

    base_offset: int
    next_offset: int
    size: int
    segments: int
    #: The smallest and the largest `max_timestamp` of the segments, and their latest upload.
    min_timestamp: int
    max_timestamp: int
    uploaded_ms: int
    #: The last offsets that are missing between two of the segments. Both are 0 without any.
    hole_offset: int
    hole_end: int
    level: int
    #: The other clusters than that of `place` whose objects it needs, separated by spaces.
    origins: str
    place: Place

    @property
    def owners(self) -> set[str]:
        return {self.place.name.partition("/")[0], *self.origins.split()}


Entry = RemoteSegment | Page


class UnmarkedTxn(NamedTuple):
    """A transaction that has ended and has uploaded records, but whose marker is not uploaded."""

    producer_id: int
    producer_epoch: int
    is_aborted: bool


class RemoteManifest(NamedTuple):
    """See `RemoteLog` and `Uploaded` for the fields."""

    start_offset: int = 0
    complete_ms: int = 0
    epochs: tuple[EpochStart, ...] = ()
    #: Sorted, and without overlap. Offsets between two of them were lost before their upload.
    entries: tuple[Entry, ...] = ()
    #: A restore writes their markers. A manifest that is rebuilt, or lacks the field, names none.
    unmarked: tuple[UnmarkedTxn, ...] = ()

    @property
    def end_offset(self) -> int:
        return self.entries[-1].next_offset if self.entries else self.start_offset

    @property
    def size_bytes(self) -> int:
        return sum(each.size for each in self.entries)

    @property
    def has_pages(self) -> bool:
        """Pages come before segments."""
        return bool(self.entries) and isinstance(self.entries[0], Page)

    def summary(self, name: str) -> Uploaded:
        return Uploaded(
            manifest=name,
            end_offset=self.end_offset,
            size_bytes=self.size_bytes,
            epochs=self.epochs,
            complete_ms=self.complete_ms,
        )


def render_manifest(manifest: RemoteManifest) -> bytes:
    fields = manifest._asdict()
    fields["segments"] = fields.pop("entries")
    if not manifest.unmarked:
        del fields["unmarked"]
    return json.dumps(fields, separators=(",", ":")).encode()


def parse_manifest(body: bytes) -> RemoteManifest:
    """`body` has passed its checksum."""
    fields = json.loads(body)
    return RemoteManifest(
        fields["start_offset"],
        fields["complete_ms"],
        tuple(map(EpochStart._make, fields["epochs"])),
        tuple(map(_entry, fields["segments"])),
        tuple(map(UnmarkedTxn._make, fields.get("unmarked", ()))),
    )


def render_page(entries: Sequence[Entry]) -> bytes:
    return json.dumps(entries, separators=(",", ":")).encode() + b"\n"


def parse_page(body: bytes) -> tuple[Entry, ...]:
    """`body` has passed its checksum."""
    return tuple(map(_entry, json.loads(body)))


def _entry(row: list[Any]) -> Entry:
    return RemoteSegment._make(row) if isinstance(row[-1], str) else Page._make([*row[:-1], Place._make(row[-1])])
