"""The state of the log directory's disk, and what follows from each of its errors.

Any OSError of a log other than a full disk, a lack of file descriptors or a damaged file stops the process, because
there is only one log directory and none of its data can be trusted afterwards.
"""

import logging
from collections.abc import Callable

from broker.log import names
from broker.log.storage.scan import FileMissing
from broker.log.syncs import SyncFailed
from broker.replication.full_disks import FullDisks
from broker.replication.partition import Partition
from cluster.errors import ErrorCode, KafkaError
from cluster.seams import Buffer, Clock, Unreadable
from cluster.storage import FULL, OUT_OF_DESCRIPTORS

log = logging.getLogger(__name__)

#: How long all appends are rejected after the process ran out of file descriptors. Otherwise the next in-flight batches
#: would cause a sequence gap, and an idempotent producer would bump its epoch and resend records that may already be
#: written.
APPEND_PAUSE_MS = 1000
#: A lack of file descriptors is reported once its errors have gone on for this long, with no pause of this length.
SHORTAGE_MS = 10_000
#: For how long it is then reported. A broker without leaderships opens fewer files, so its errors may end too early.
SHORTAGE_REPORT_MS = 300_000


class StorageHealth:
    """`fail_stop` ends the process. So does `exit_disk_full`, but the node restarts it once the disk has free space."""

    def __init__(
        self, clock: Clock, *, fail_stop: Callable[[str], None], exit_disk_full: Callable[[str], None]
    ) -> None:
        self._clock = clock
        self._fail_stop = fail_stop
        self._exit_disk_full = exit_disk_full
        self.full_disks = FullDisks()
        #: Whether the disk was full or nearly full at the last check.
        self.is_short_of_space = False
        #: Called when a write finds the disk full, and for every read that finds damage.
        self.on_full: list[Callable[[OSError], None]] = []
        self.on_damage: list[Callable[[Unreadable], None]] = []
        #: Monotonic time until which appends are rejected. 0 if they never were.
        self._reject_until_ms = 0
        #: When the last series of errors for lack of descriptors began, and until when that lack is reported.
        self._shortage_since_ms = self._report_until_ms = 0

    @property
    def is_out_of_descriptors(self) -> bool:
        return self._clock.now_ms() < self._report_until_ms

    @property
    def has_descriptor_errors(self) -> bool:
        """Whether such an error is recent. Unlike `is_out_of_descriptors`, this begins at once and ends soon."""
        return bool(self._reject_until_ms) and self._clock.now_ms() < self._reject_until_ms + SHORTAGE_MS

    def check_append(self, coordinated: Partition | None = None, records: Buffer = b"") -> None:
        """`coordinated` is the partition if `records` are those of a coordinator, which may use the reserve."""
        is_full = self.full_disks.includes_own
        if is_full and coordinated is not None:
            try:
                is_full = not self.full_disks.may_append(coordinated.log, coordinated.image, len(records))
            except OSError as error:
                raise self.refusal(error) from None
        if is_full or (self._reject_until_ms and self._clock.now_ms() < self._reject_until_ms):
            raise KafkaError(
                ErrorCode.KAFKA_STORAGE_ERROR, "the disk of the log directory is full, or no file can be opened"
            )

    def refusal(self, error: OSError) -> KafkaError:
        """Handle `error`, and return the error for the client whose request has met it."""
        self.on_error(error)
        return KafkaError(ErrorCode.KAFKA_STORAGE_ERROR, f"the log directory failed: {error}")

    def on_error(self, error: OSError) -> None:
        """Handle a failure to read, write or sync a log."""
        if isinstance(error, Unreadable):
            self._report_damage(error)
        elif isinstance(error, FileNotFoundError) and (path := _path_in_partition(str(error.filename))) is not None:
            self._report_damage(FileMissing(path))
        elif error.errno in OUT_OF_DESCRIPTORS:
            self._on_out_of_descriptors(self._clock.now_ms())
            log.error("out of file descriptors, so appends are paused: raise `ulimit -n` (%s)", error)
        elif error.errno in FULL and not isinstance(error, SyncFailed):
            if not self.full_disks.includes_own:
                self.full_disks.includes_own = True
                for callback in self.on_full:
                    callback(error)
        else:
            self._fail_stop(f"the log directory failed: {error}")

    def end_process(self, error: OSError, activity: str) -> None:
        """End the process, because a change of the replicas failed halfway."""
        end = self._exit_disk_full if error.errno in FULL else self._fail_stop
        end(f"the log directory failed while {activity}: {error}")

    def _on_out_of_descriptors(self, now_ms: int) -> None:
        if not self._reject_until_ms or now_ms - self._reject_until_ms >= SHORTAGE_MS - APPEND_PAUSE_MS:
            self._shortage_since_ms = now_ms
        elif now_ms - self._shortage_since_ms >= SHORTAGE_MS:
            self._report_until_ms = now_ms + SHORTAGE_REPORT_MS
        self._reject_until_ms = now_ms + APPEND_PAUSE_MS

    def _report_damage(self, error: Unreadable) -> None:
        for callback in self.on_damage:
            callback(error)


def _path_in_partition(full_path: str) -> str | None:
    """Return a path from its partition's directory on, or None if it is neither such a directory nor a file in one."""
    parts = full_path.split("/")
    for count in (1, 2):
        if len(parts) >= count and names.parse_partition_directory(parts[-count]) is not None:
            return "/".join(parts[-count:])
    return None
