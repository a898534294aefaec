"""What the uploads, the scan and the collection of one tiered leader share."""

import logging
from typing import NamedTuple

from broker.maintenance.step_runner import LogChanged
from broker.replication.partition import Partition
from broker.tiering.marks import StoreMarks
from cluster.bucket import names
from cluster.bucket.bucket import Bucket
from cluster.bucket.documents import ObjectCorrupt
from cluster.bucket.manifest import RemoteManifest
from cluster.metadata.remote_log import RemoteLog
from cluster.seams import ObjectMissing

log = logging.getLogger(__name__)


class Committed(NamedTuple):
    sequence: int = -1
    #: Empty if there is no manifest, or if all its segments are deleted.
    name: str = ""
    manifest: RemoteManifest = RemoteManifest()


class LedLog:
    """For one leader epoch of a partition that is tiered or was. `directory` is the partition's in the store."""

    def __init__(self, partition: Partition, directory: str, bucket: Bucket, marks: StoreMarks) -> None:
        self.partition = partition
        self.role = partition.leading().role
        self.directory = directory
        self.bucket = bucket
        self.marks = marks
        self._generation = partition.log.generation
        #: The latest commit of which both copies were written.
        self.committed = Committed()
        #: A rebuild may list an object again that earlier commits did not, so these no longer tell what is garbage.
        self.rebuilt_sequence = 0

    @property
    def is_current(self) -> bool:
        return self.partition.role is self.role and self.partition.log.generation == self._generation

    def check(self) -> None:
        if not self.is_current:
            raise LogChanged

    @property
    def remote(self) -> RemoteLog:
        image = self.partition.image
        assert image is not None and image.remote is not None, "a remote log stays as long as its partition"  # noqa: PT018
        return image.remote

    @property
    def is_loaded(self) -> bool:
        return self.committed.sequence == self.remote.sequence

    async def repair_manifest(self) -> None:
        """Write those copies of the committed manifest again that are missing or corrupt."""
        await self.marks.check()
        committed = self.committed
        if committed.name:
            for name in names.manifest_copies(committed.name):
                await self.repair(name, committed.manifest)

    async def repair(self, name: str, manifest: RemoteManifest) -> None:
        try:
            await self.bucket.read(name)
        except (ObjectMissing, ObjectCorrupt) as error:
            self.check()
            await self.bucket.write_manifest(name, manifest)
            log.warning("%s: %s, and is written again", self.partition.log.partition, error)
