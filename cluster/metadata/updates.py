"""Apply a WatchUpdate from the controller to a broker's metadata image. No I/O.

Brokers need only the records, not their causes. Controllers send empty causes, which are not decoded.
"""

from cluster.metadata.image import MetadataImage
from cluster.metadata.messages import WatchUpdate
from cluster.metadata.records import MetadataEntry, MetadataRecord
from cluster.metadata.serde import codec, partial_codec
from cluster.metadata.snapshot import MetadataSnapshot, image_of
from cluster.structures.value_class import value_class


@value_class(frozen=True, slots=True, kw_only=True)
class _RecordOnly:
    """A CausedRecord without its cause."""

    record: MetadataRecord


@value_class(frozen=True, slots=True, kw_only=True)
class _EntryRecords:
    """The fields of a MetadataEntry that are needed to update an image."""

    offset: int
    controller_epoch: int
    records: tuple[_RecordOnly, ...]


_ENTRY_RECORDS_CODEC = partial_codec(_EntryRecords, MetadataEntry)


def image_after(image: MetadataImage, data: bytes) -> MetadataImage:
    """Return `image` with the encoded WatchUpdate `data` applied, or the same object if the update has nothing new.

    Raises ValueError if `data` is malformed.
    """
    update = codec(WatchUpdate).decode(data)
    if update.snapshot is not None:
        snapshot = image_of(codec(MetadataSnapshot).decode(update.snapshot))
        image = snapshot if snapshot.offset > image.offset else image
    entries = [_ENTRY_RECORDS_CODEC.decode(encoded) for encoded in update.entries]
    for entry in entries:
        if entry.offset > image.offset:
            image = image.apply([item.record for item in entry.records], entry.offset, entry.controller_epoch)
    return image
