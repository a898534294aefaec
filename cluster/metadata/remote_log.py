"""What the controllers record about the part of a partition that is in the object store. No I/O.

The record has a bounded size: the list of segments is an object itself. See docs/adr/0010-tiered-storage.md.
"""

from collections.abc import Mapping
from typing import Final, NamedTuple

from cluster.structures.value_class import value_class

ENABLE: Final = "remote.storage.enable"
COPY_DISABLE: Final = "remote.log.copy.disable"
DELETE_ON_DISABLE: Final = "remote.log.delete.on.disable"
#: Keys of the cluster's config. The first is a setting, and the others are state.
COPIED_TOPICS: Final = "blumfeld.remote.copied.topics"
COPIES_MARK: Final = "blumfeld.remote.copies.mark"
UNFINISHED_RESTORE: Final = "blumfeld.restore.unfinished"
#: The value of local.retention.ms and local.retention.bytes that stands for the limit of both tiers.
SAME_AS_TOTAL: Final = -2
#: Only the newest leader epochs are recorded. The epoch of an older offset is reported as unknown.
EPOCHS_MAX: Final = 256


class EpochStart(NamedTuple):
    leader_epoch: int
    start_offset: int


@value_class(frozen=True, slots=True, kw_only=True)
class Uploaded:
    """The summary of a manifest."""

    #: The name of the manifest without its suffix. Empty before the first upload.
    manifest: str = ""
    #: The offset after the last uploaded batch.
    end_offset: int = 0
    size_bytes: int = 0
    epochs: tuple[EpochStart, ...] = ()
    #: The wall time at which the store last had all stable records, or at which tiering began.
    complete_ms: int = 0


@value_class(frozen=True, slots=True, kw_only=True)
class RemoteLog:
    """The offsets from `start_offset` to `end_offset` are in the store. No replica deletes any above them."""

    #: Incremented whenever `uploaded` is replaced. The name of each object has the sequence that was to introduce it.
    sequence: int
    #: The log start offset of the partition.
    start_offset: int = 0
    uploaded: Uploaded = Uploaded()
    #: False once tiering is switched off. Only the sequence is left then, by which the objects are collected.
    is_enabled: bool = True

    @property
    def end_offset(self) -> int:
        """Every offset below is uploaded or deleted."""
        return max(self.uploaded.end_offset, self.start_offset)

    @property
    def is_empty(self) -> bool:
        return self.uploaded.end_offset <= self.start_offset


def is_set(config: Mapping[str, str], key: str) -> bool:
    """Return whether a topic sets one of the three switches, none of which has a default on the broker."""
    return config.get(key, "").strip().lower() == "true"


def is_compacted(config: Mapping[str, str]) -> bool:
    """Return whether a topic's cleanup.policy includes compaction, which rules out tiering."""
    return "compact" in config.get("cleanup.policy", "")
