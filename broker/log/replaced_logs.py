"""Damaged logs that are being fetched again. They are kept until then, as they may have the last sound copy of a batch.

Such a log is moved to a directory of its own, where it only serves copies to other replicas.
"""

import json
from dataclasses import replace
from itertools import count
from typing import Final

from broker.log import names
from broker.log.checkpoints import CHECKPOINT_SIZE_MAX
from broker.log.damage import StoredLog
from broker.log.epochs import LeaderEpochs
from broker.log.files import FileCache
from broker.log.inventory import Expected
from broker.log.manifest import ListedSegment
from broker.log.recovery import open_unloaded
from cluster.ids import TopicIdPartition, TopicPartition, Uuid
from cluster.storage import read_optional_file, replace_file

#: In the directory of such a log, what the checkpoints and the manifest said about it.
_DESCRIPTION: Final = ".blumfeld-replaced"


class ReplacedLogs:
    """`found` has the names in the log directory."""

    def __init__(self, files: FileCache, found: list[str]) -> None:
        self._files = files
        #: The partition of each directory.
        self.directories = {name: key for name in found if (key := names.parse_replaced_directory(name)) is not None}

    def prepare(self, partition: TopicPartition, topic_id: Uuid, stored: StoredLog) -> str:
        """Describe the log in its directory, and return the name that the caller must give that directory."""
        base_offsets = [segment.base_offset for segment in stored.segments]
        content = json.dumps([stored.start_offset, stored.end_offset, stored.segments.first.dense, base_offsets])
        replace_file(self._files.disk, f"{names.partition_directory(partition)}/{_DESCRIPTION}", content.encode())
        candidates = (names.replaced_directory(partition, topic_id, number) for number in count(1))
        directory = next(name for name in candidates if name not in self.directories)
        self.directories[directory] = TopicIdPartition(topic_id, partition.partition)
        return directory

    def of(self, key: TopicIdPartition) -> list[StoredLog]:
        """Open the replaced logs of a partition."""
        opened = (self._open(directory) for directory, each in self.directories.items() if each == key)
        return [stored for stored in opened if stored is not None]

    def _open(self, directory: str) -> StoredLog | None:
        content = read_optional_file(self._files.disk, f"{directory}/{_DESCRIPTION}", CHECKPOINT_SIZE_MAX)
        try:
            start, end, dense, base_offsets = json.loads(content or b"")
        except ValueError:
            return None
        segments = {base_offset: ListedSegment(base_offset, 0, 0) for base_offset in base_offsets}
        # The description has all segments, so no removal matters.
        expected = Expected(segments, self._files.removals, start, end, end, dense, 4096)
        # The replica that asks for a copy checks the leader epochs, and the checkpoint here may be out of date.
        return replace(open_unloaded(self._files, directory, expected, None), epochs=LeaderEpochs())
