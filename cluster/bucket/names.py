"""The names of the objects. No I/O.

    CLUSTER/topics/TOPIC_ID/PARTITION/segments/STEM/N.log      parts of a segment: whole batches, as in a log file
    CLUSTER/topics/TOPIC_ID/PARTITION/segments/STEM/index      its blocks and aborted transactions
    CLUSTER/topics/TOPIC_ID/PARTITION/manifests/STEM.manifest  the list of segments, written before the commit
    CLUSTER/topics/TOPIC_ID/PARTITION/manifests/STEM.committed its duplicate, written after the commit
    CLUSTER/topics/TOPIC_ID/PARTITION/pages/STEM.a, STEM.b     two copies of the pages that a commit has added
    CLUSTER/topics/TOPIC_ID/PARTITION/restored                 a manifest of the segments of earlier clusters
    CLUSTER/state/metadata/VERSION, schemas/VERSION, groups/PARTITION/VERSION
    CLUSTER/state/points/STEM.point                            a restore point
    CLUSTER/state/history/STEM                                 a step, which the controllers have recorded before
    CLUSTER/state/history/NUMBER-conflict                      two histories have used the store up to that step
    CLUSTER/copies/TOPIC_ID/PARTITION/STEM.log                 a piece of the snapshot of a topic that is not tiered
    CLUSTER/brokers/ID-EPOCH                                   shows that a broker uses this store
    CLUSTER/marks/MARK                                         identifies the store

A STEM is the sequence of the commit, or the number of the point or step, that is to introduce the object, and a random
part. So no name is used twice. The STEM of a new manifest ends with `_MARK`.
"""

import hashlib
import re
from collections.abc import Iterable
from typing import Final

from cluster.ids import CLUSTER_ID_PATTERN, TopicIdPartition, Uuid
from cluster.metadata.image import MetadataImage

TOPICS: Final = "topics/"
SEGMENTS: Final = "segments/"
MANIFESTS: Final = "manifests/"
PAGES: Final = "pages/"
STATE: Final = "state/"
BROKERS: Final = "brokers/"
METADATA: Final = "state/metadata/"
SCHEMAS: Final = "state/schemas/"
GROUPS: Final = "state/groups/"
POINTS: Final = "state/points/"
HISTORY: Final = "state/history/"
COPIES: Final = "copies/"
MARKS: Final = "marks/"
RESTORED: Final = "restored"
INDEX: Final = "index"
PART_SUFFIX: Final = ".log"
POINT_SUFFIX: Final = ".point"
MANIFEST_SUFFIX: Final = ".manifest"
COMMITTED_SUFFIX: Final = ".committed"

_OFFSETS_PER_EPOCH: Final = 10**10
_NUMBER: Final = re.compile(r"[0-9]{20}")
_STEP: Final = re.compile(r"[0-9]{20}-(?:[0-9a-f]{32}|conflict)")
_MARK: Final = re.compile(r"[0-9a-f]{12}")
_CLUSTER: Final = re.compile(CLUSTER_ID_PATTERN + r"\.[0-9a-f]{12}/")


def cluster_directory(image: MetadataImage) -> str:
    """Operators choose cluster ids, so the name also has a hash of the founding id, which is a secret."""
    digest = hashlib.sha256(b"bucket" + (image.founding_id or b"")).hexdigest()
    return f"{image.cluster_id}.{digest[:12]}/"


def is_cluster_directory(name: str) -> bool:
    return _CLUSTER.fullmatch(name) is not None


def topic_directory(topic_id: Uuid) -> str:
    return f"{topic_id.hex()}/"


def partition_directory(cluster: str, key: TopicIdPartition) -> str:
    return f"{cluster}{TOPICS}{topic_directory(key.topic_id)}{key.partition}/"


def number_name(number: int) -> str:
    """Return twenty digits, so that names sort by number."""
    return f"{number:020d}"


def new_stem(sequence: int, unique: Uuid) -> str:
    return f"{number_name(sequence)}-{unique.hex()}"


def steps_among(listed: Iterable[str]) -> list[str]:
    """Return the steps and conflicts of a listing, which may also have the temporary files of unfinished PUTs."""
    return list(filter(_STEP.fullmatch, listed))


def conflict_name(step_number: int) -> str:
    return f"{number_name(step_number)}-conflict"


def highest_number(listed: Iterable[str]) -> int:
    return max((number_of(name) or 0 for name in listed), default=0)


def schemas_version(leader_epoch: int, end_offset: int) -> int:
    return leader_epoch * _OFFSETS_PER_EPOCH + end_offset


def new_mark(unique: bytes) -> str:
    return unique.hex()[-12:]


def is_mark(name: str) -> bool:
    return _MARK.fullmatch(name) is not None


def new_manifest(directory: str, sequence: int, unique: Uuid, mark: str) -> str:
    """`directory` is the partition's."""
    return f"{directory}{MANIFESTS}{new_stem(sequence, unique)}_{mark}"


def mark_of(manifest: str) -> str:
    """Return the mark of the store that got a manifest, or an empty string if its name has none."""
    return manifest.rpartition("/")[2].partition("_")[2]


def number_of(name: str) -> int | None:
    """Return the sequence or the version that a name in a listing begins with, or None for a foreign object."""
    match = _NUMBER.match(name)
    return None if match is None else int(match[0])


def part_name(segment_directory: str, number: int) -> str:
    return f"{segment_directory}{number}{PART_SUFFIX}"


def manifest_copies(manifest: str) -> tuple[str, str]:
    return manifest + MANIFEST_SUFFIX, manifest + COMMITTED_SUFFIX


def page_copies(name: str) -> tuple[str, str]:
    return f"{name}.a", f"{name}.b"


def segment_objects(directory: str, parts: int) -> list[str]:
    return [*(part_name(directory, number) for number in range(parts)), directory + INDEX]


def point_name(cluster: str, number: int, unique: Uuid) -> str:
    return f"{cluster}{POINTS}{new_stem(number, unique)}{POINT_SUFFIX}"
