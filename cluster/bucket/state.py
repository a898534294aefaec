"""The formats of what a restore needs beside the tiered records: group offsets and schemas. No I/O.

The metadata is a `MetadataSnapshot`, and the schemas are the batches of their topic.
"""

import json
from collections.abc import Mapping
from typing import Any, Final, NamedTuple

from cluster.metadata.records import ResourceType

#: No topic has this name. Its config has the retention and the flushing that topics inherit from the brokers' files or
#: release, which a restore compares with the new cluster's. Stores before 0.15.0 lack it.
FILE_DEFAULTS: Final = (ResourceType.TOPIC, "")


class SavedOffset(NamedTuple):
    #: In hexadecimal, so that a topic which was created again does not inherit the offset.
    topic_id: str
    partition: int
    offset: int
    metadata: str


class SavedGroup(NamedTuple):
    is_share: bool
    offsets: tuple[SavedOffset, ...]


def render_groups(groups: Mapping[str, SavedGroup]) -> bytes:
    return json.dumps(groups, sort_keys=True, separators=(",", ":")).encode()


def parse_groups(body: bytes) -> dict[str, SavedGroup]:
    """`body` has passed its checksum."""
    return groups_from(json.loads(body))


def groups_from(rows: Mapping[str, Any]) -> dict[str, SavedGroup]:
    return {
        group_id: SavedGroup(is_share, tuple(map(SavedOffset._make, offsets)))
        for group_id, (is_share, offsets) in rows.items()
    }
