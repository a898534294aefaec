"""Writes Kafka's two small files of a log: the leader epoch checkpoint and partition.metadata.

The catalog has the same facts, so only tools, earlier releases and the importer read these files. A periodic flush or
the shutdown syncs them, and no acknowledgement waits for that.
"""

from functools import partial

from broker.log import names
from broker.log.checkpoints import render_epochs, render_partition_metadata
from broker.log.epochs import LeaderEpochs
from broker.log.files import FileCache
from broker.log.storage.unsynced import Unsynced
from cluster.ids import ZERO_UUID, Uuid
from cluster.seams import Job
from cluster.storage import replace_file, restore_file


class SmallFiles:
    """The small files of the log in `directory`. Methods raise OSError."""

    def __init__(
        self,
        files: FileCache,
        directory: str,
        *,
        topic_id: Uuid,
        epochs: LeaderEpochs,
        unsynced: Unsynced,
        epochs_on_disk: tuple[tuple[int, int], ...] | None,
        must_rewrite_metadata: bool,
    ) -> None:
        self._files = files
        self._directory = directory
        self._topic_id = topic_id
        self._epochs = epochs
        self._unsynced = unsynced
        #: The contents of the leader epoch checkpoint, or None if they are unreliable.
        self.epochs_on_disk = epochs_on_disk
        #: The state of the leader epochs that the checkpoint was last compared with.
        self._epochs_checked: tuple[int, bool] | None = None
        #: The latest write of each of the two files, until its outcome has been seen.
        self._epochs_job: Job[None] | None = None
        self._metadata_job: Job[None] | None = None
        self._must_rewrite_metadata = must_rewrite_metadata

    def write_epochs(self, log_end_offset: int) -> None:
        """Write the leader epoch checkpoint if it does not cover all records.

        An epoch without records may be left out. This saves a write for each idle log on every leader change.
        """
        job, epochs = self._epochs_job, self._epochs
        if job is not None and job.done():
            self._epochs_job = None
            if _has_failed(job):
                self.epochs_on_disk = self._epochs_checked = None
        state = (epochs.version, epochs.latest_start < log_end_offset)
        if state == self._epochs_checked:
            return
        entries = tuple(entry for entry in epochs.entries if entry[1] < log_end_offset)
        if entries != self.epochs_on_disk:
            path = f"{self._directory}/{names.LEADER_EPOCH_CHECKPOINT}"
            write = partial(replace_file, self._files.disk, path, render_epochs(entries), durable=False)
            self._epochs_job = self._files.defer(self._directory, (path,), write)
            self.epochs_on_disk = entries
            self._unsynced.add_small_file(path)
        self._epochs_checked = state

    def write_metadata(self) -> None:
        """Write partition.metadata again, once, if recovery did not trust that it is on disk."""
        job = self._metadata_job
        if job is not None and job.done():
            self._metadata_job = None
            self._must_rewrite_metadata = _has_failed(job)
        if self._must_rewrite_metadata and self._topic_id != ZERO_UUID:
            path = f"{self._directory}/{names.PARTITION_METADATA}"
            write = partial(
                replace_file, self._files.disk, path, render_partition_metadata(self._topic_id), durable=False
            )
            self._metadata_job = self._files.defer(self._directory, (path,), write)
        self._must_rewrite_metadata = False

    def contents(self) -> dict[str, bytes]:
        """Return what the files must hold, by path."""
        contents = {}
        if self._topic_id != ZERO_UUID and not self._must_rewrite_metadata:
            contents[f"{self._directory}/{names.PARTITION_METADATA}"] = render_partition_metadata(self._topic_id)
        if self.epochs_on_disk:
            contents[f"{self._directory}/{names.LEADER_EPOCH_CHECKPOINT}"] = render_epochs(self.epochs_on_disk)
        return contents

    def restore(self) -> list[str]:
        """Rewrite the files that differ from `contents`, and return their paths."""
        files = self._files
        files.settle(self._directory)
        restored = [path for path, content in self.contents().items() if restore_file(files.disk, path, content)]
        for path in restored:
            files.discard(path)
        return restored


def _has_failed(job: Job[None]) -> bool:
    try:
        job.finish()
    except OSError:
        return True
    return False
