"""The list of a partition's segments in the store. It is all that a restore needs of the partition. No I/O."""

import json
from typing import NamedTuple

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


class RemoteManifest(NamedTuple):
    """See `RemoteLog` and `Uploaded` for the fields."""

    start_offset: int = 0
    complete_ms: int = 0
    epochs: tuple[EpochStart, ...] = ()
    #: Sorted, and without overlap. Offsets between two of them were lost before their upload.
    segments: tuple[RemoteSegment, ...] = ()

    @property
    def end_offset(self) -> int:
        return self.segments[-1].next_offset if self.segments else self.start_offset

    def between(self, first_offset: int, next_offset: int) -> list[RemoteSegment]:
        """Return the segments that have some of these offsets. `next_offset` is exclusive."""
        return [
            each for each in self.segments if max(each.base_offset, first_offset) < min(each.next_offset, next_offset)
        ]

    def summary(self, name: str) -> Uploaded:
        return Uploaded(
            manifest=name,
            end_offset=self.end_offset,
            size_bytes=sum(segment.size for segment in self.segments),
            epochs=self.epochs,
            complete_ms=self.complete_ms,
        )


def render_manifest(manifest: RemoteManifest) -> bytes:
    return json.dumps(manifest._asdict(), separators=(",", ":")).encode()


def parse_manifest(body: bytes) -> RemoteManifest:
    """`body` has passed its checksum."""
    fields = json.loads(body)
    return RemoteManifest(
        fields["start_offset"],
        fields["complete_ms"],
        tuple(map(EpochStart._make, fields["epochs"])),
        tuple(map(RemoteSegment._make, fields["segments"])),
    )
