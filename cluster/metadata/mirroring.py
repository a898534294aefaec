"""The state of a topic that `blumfeld mirror` has created. No I/O.

A topic with a source is read-only until it also has a switch. The state is `MetadataImage.mirrors`. Requests, records
and snapshots carry it as configs with reserved keys, which earlier releases read too. See docs/adr/0008-mirror.md.
"""

import re
from collections.abc import Mapping
from typing import Final, NamedTuple

MIRROR_KEY_PREFIX: Final = "blumfeld.mirror."
MIRROR_SOURCE: Final = "blumfeld.mirror.source"
MIRROR_SWITCH: Final = "blumfeld.mirror.switch"
#: The number of the source's partitions, which a read-only mirrored topic must not exceed.
MIRROR_PARTITIONS: Final = "blumfeld.mirror.partitions"
SOURCE_FORMAT: Final = re.compile(r"([^@]+)/([^/@]+)@(.+)")
SWITCH_FORMAT: Final = re.compile(r"[0-9]{1,19}:[0-9]{1,19}(,[0-9]{1,19})*")


class MirrorSource(NamedTuple):
    """The source of a mirrored topic. The ids identify it; `servers` are its addresses when mirroring began."""

    cluster_id: str
    topic_id: str
    servers: str

    def encode(self) -> str:
        return f"{self.cluster_id}/{self.topic_id}@{self.servers}"


class MirrorSwitch(NamedTuple):
    """Where the copied records of a topic end."""

    #: A producer id below this one may have been handed out by both clusters.
    next_producer_id: int
    #: The end offset of each partition at the switch.
    end_offsets: tuple[int, ...]

    def encode(self) -> str:
        return f"{self.next_producer_id}:{','.join(map(str, self.end_offsets))}"


def source_of(state: Mapping[str, str]) -> MirrorSource | None:
    match = SOURCE_FORMAT.fullmatch(state.get(MIRROR_SOURCE, "").strip())
    return None if match is None else MirrorSource(match[1], match[2], match[3])


def switch_of(state: Mapping[str, str]) -> MirrorSwitch | None:
    if not state.get(MIRROR_SWITCH):
        return None
    next_producer_id, _, end_offsets = state[MIRROR_SWITCH].partition(":")
    return MirrorSwitch(int(next_producer_id), tuple(int(offset) for offset in end_offsets.split(",")))


def is_read_only(state: Mapping[str, str]) -> bool:
    return bool(state.get(MIRROR_SOURCE)) and not state.get(MIRROR_SWITCH)
