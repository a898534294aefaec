"""Tells the store that has the cluster's records from any other, such as an empty mount point.

Before the first commit, a leader gives the store a mark: an object with a random name. The name of each manifest ends
with that mark, so the controllers record which store has the records. Leaders that begin at once write a mark each.
Copies have no manifest, so the mark of their store is a key of the cluster's config.
"""

from itertools import islice
from typing import Final

from broker.metadata.commands import Controller, submit_and_wait
from broker.tiering.commits import TIMEOUT_MS
from cluster.bucket import names
from cluster.bucket.bucket import Bucket
from cluster.metadata.commands import ConfigChange, ConfigChanges, ConfigOperation, IncrementalAlterConfigs
from cluster.metadata.records import ResourceType
from cluster.metadata.remote_log import COPIES_MARK, RemoteLog
from cluster.seams import Rng, StoreError

#: A store without a mark is recognized by the objects of one of this many partitions.
_SAMPLES_MAX: Final = 8


class StoreMarks:
    def __init__(self, bucket: Bucket, controller: Controller, rng: Rng) -> None:
        self._bucket = bucket
        self._controller = controller
        self._rng = rng
        #: The marks of the committed manifests. Kept, because finding them takes a look at every partition.
        self._needed: set[str] = set()
        #: How often the store was found to be another one.
        self.refusals = 0

    @property
    def _directory(self) -> str:
        return names.cluster_directory(self._controller.image) + names.MARKS

    @property
    def _of_copies(self) -> str:
        """Empty without copies. A tool that copies configs may have brought another cluster's, which does not count."""
        mark = self._controller.image.cluster_value(COPIES_MARK).partition(self._directory)[2]
        return mark if names.is_mark(mark) else ""

    async def check(self, *, refresh: bool = False) -> list[str]:
        """Return the store's marks. Raises StoreError unless it is the store that got the uploaded records."""
        logs: list[RemoteLog] = []
        if refresh or not self._needed:
            remotes = (each.remote for _, _, each in self._controller.image.partitions())
            logs = [each for each in remotes if each is not None and not each.is_empty]
            self._needed = {names.mark_of(each.uploaded.manifest) for each in logs} - {""}
        needed = (self._needed | {self._of_copies}) - {""}
        marks = list(filter(names.is_mark, await self._bucket.children(self._directory)))
        missing = sorted(needed.difference(marks))
        if logs and not (needed or marks or await self._has_objects_of(logs)):
            missing = [names.new_mark(bytes(16))]
        if missing:
            self.refusals += 1
            raise StoreError(
                "this is not the store that has the cluster's records, or it was emptied: mount or configure the right "
                f"one. Only if that is lost for good, accept this one by creating the object {self._directory}"
                f"{missing[0]}"
            )
        return marks

    async def claim(self) -> str:
        """Like `check`, but return the mark for a new manifest, and write one if the store has none."""
        if marks := await self.check():
            return marks[0]
        mark = names.new_mark(self._rng.uuid())
        await self._bucket.write(self._directory + mark, b"")
        return mark

    async def record(self, *, has_copies: bool) -> bool:
        """Bind the cluster to this store while it has copies there. Return whether the controllers have done so."""
        if has_copies != bool(self._of_copies):
            change = ConfigChange(key=COPIES_MARK, operation=ConfigOperation.DELETE)
            if has_copies:
                name = self._directory + await self.claim()
                change = ConfigChange(key=COPIES_MARK, operation=ConfigOperation.SET, value=name)
            resource = ConfigChanges(resource_type=ResourceType.BROKER, resource_name="", changes=(change,))
            await submit_and_wait(self._controller, IncrementalAlterConfigs(resources=(resource,)), TIMEOUT_MS)
        return has_copies == bool(self._of_copies)

    async def _has_objects_of(self, logs: list[RemoteLog]) -> bool:
        for remote in islice(logs, _SAMPLES_MAX):
            for kind in (names.MANIFESTS, names.SEGMENTS):
                listed = await self._bucket.children(remote.uploaded.manifest.rpartition(names.MANIFESTS)[0] + kind)
                if any(0 < (names.number_of(name) or 0) <= remote.sequence for name in listed):
                    return True
        return False
