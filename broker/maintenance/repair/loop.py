"""Repairs damaged logs with copies from the other replicas, while the broker serves everything else.

Readers, the scrubber and the file watch report suspicions here. One task finds the extent of the damage and records it
on the segment, where it stops reads of those offsets only. Another makes a `RepairAttempt` for each damaged log, until
a replica has sent a copy or the operator gives the offsets up. So a long repair never delays a report.
"""

import logging
from collections.abc import Awaitable, Coroutine, Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Final

from broker.log import names
from broker.log.catalog.entry import Damage
from broker.log.deletion import reasons
from broker.log.integrity import check_files, lacks_derived_state, restore_derived_state
from broker.log.log_dir import LogDir
from broker.log.partition_log import PartitionLog
from broker.log.storage.damage import locate_damage
from broker.log.storage.scan import FileMissing, LogCorrupt
from broker.log.storage.segment import Segment, SegmentState
from broker.maintenance.pacing import PAUSE_MS
from broker.maintenance.repair.attempt import RepairAttempt
from broker.maintenance.repair.file_watch import FileWatch
from broker.maintenance.repair.ranges import DamagedRange, joined, offsets_text
from broker.maintenance.repair.replica_copies import ReplicaCopies
from broker.maintenance.repair.sources import Sources
from broker.maintenance.step_runner import LogChanged, StepRunner
from broker.replication.flusher import Flusher
from broker.replication.manager import ReplicaManager
from broker.replication.partition import Partition
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition
from cluster.seams import Clock, Net, Unreadable
from cluster.tasks.wakeup import Wakeup

log = logging.getLogger(__name__)

#: The backoff after a round in which some range could not be repaired.
RETRY_MS = 1000
#: A leader whose repair takes longer than this hands over. A few corrupt batches are repaired sooner.
HAND_OVER_MS: Final = 500
#: The number of damaged files of one log that are logged individually at a time.
_LOGGED_MAX: Final = 5
UNUSABLE_COPY: Final = (
    "each replica with a copy is compacted differently and lacks other offsets. If that lasts, only "
    "`blumfeld topic give-up --force` makes the log readable"
)


@dataclass(slots=True)
class _Case:
    """A log that needs repair."""

    #: When the leader hands over. None once it has, or once an attempt has shown what the other replicas have.
    hand_over_ms: int | None
    logged: set[Damage] = field(default_factory=set)
    #: The offsets of which the last attempt has found no copy.
    without_copy: list[DamagedRange] = field(default_factory=list)
    #: What was logged about them.
    advice: str = ""
    #: `_replay_inputs` of a replay that has changed nothing. It is not repeated while they are the same.
    replayed: object = None


class LogRepair:
    def __init__(
        self, *, broker_id: int, logs: LogDir, replicas: ReplicaManager, net: Net, flusher: Flusher, clock: Clock
    ) -> None:
        self._broker_id = broker_id
        self._logs = logs
        self._replicas = replicas
        self._flusher = flusher
        self._clock = clock
        on_error = replicas.on_storage_error
        self.copies = ReplicaCopies(net=net, logs=logs, image=lambda: replicas.image, on_storage_error=on_error)
        self._file_watch = FileWatch(logs=logs, clock=clock, on_storage_error=on_error)
        #: For each log with a failed read, the segments to read, each with the position of the failure if known.
        self._suspects: dict[PartitionLog, dict[Segment, int | None]] = {}
        self._cases: dict[PartitionLog, _Case] = {}
        self._has_suspects = Wakeup()
        self._has_cases = Wakeup()
        #: Totals since the process started.
        self.repaired_ranges = self.repaired_bytes = 0
        replicas.storage.on_damage.append(self.on_unreadable)
        for each in logs.logs.values():
            self.note(each)

    def tasks(self) -> Iterator[tuple[str, Coroutine[Any, Any, None]]]:
        """Yield each task with its name."""
        yield "inspection", self._inspect_all()
        yield "repair", self._repair_all()
        yield "file-watch", self._file_watch.run()

    def on_unreadable(self, error: Unreadable) -> None:
        """Handle a read that failed because a file is damaged or missing."""
        name = names.parse_partition_directory(error.path.partition("/")[0])
        partition_log = None if name is None else self._logs.logs.get(name)
        if partition_log is None:
            return
        segment = partition_log.segment_with(error.path)
        if segment is not None and _is_known(segment, error):
            self.note(partition_log)
            return
        # Without a segment to read, the files of all segments are checked.
        suspects = self._suspects.setdefault(partition_log, {})
        if segment is not None and error.path in segment.index_paths():
            segment.indexes.discard_files()
        elif segment is not None and not isinstance(error, FileMissing):
            position = error.position if isinstance(error, LogCorrupt) else None
            suspects[segment] = position if suspects.get(segment, position) == position else None
        self._has_suspects.set()

    # For the operator.

    def damaged_ranges(self, *, with_deleted: bool = True) -> list[DamagedRange]:
        """Return the offsets that are known to be unavailable.

        `with_deleted` includes those that this replica has deleted before its leader, and can still copy back.
        """
        ranges = []
        for each, case in self._cases.items():
            if each.closed:
                continue
            for segment, damage in each.damage():
                first_offset, next_offset = max(damage.first_offset, each.log_start_offset), damage.next_offset
                is_lost = any(
                    known.is_lost and known.first_offset <= first_offset and next_offset <= known.next_offset
                    for known in case.without_copy
                )
                if damage.has_offsets and (with_deleted or is_lost or not segment.was_deleted_early):
                    ranges.append(DamagedRange(each.partition, first_offset, next_offset, is_lost))
        return joined(ranges)

    def give_up(self, name: TopicPartition, first_offset: int, next_offset: int) -> None:
        """Remove offsets from all replicas. Raises KafkaError unless this replica has found no copy of them."""
        partition_log = self._logs.logs.get(name)
        case = None if partition_log is None else self._cases.get(partition_log)
        waiting = [] if case is None else joined(each._replace(is_lost=False) for each in case.without_copy)
        is_named = any(each[:3] == (name, first_offset, next_offset) for each in self.damaged_ranges())
        is_waiting = any(each.first_offset <= first_offset and next_offset <= each.next_offset for each in waiting)
        if partition_log is None or not (is_named and is_waiting):
            offsets = offsets_text(first_offset, next_offset)
            raise KafkaError(ErrorCode.OFFSET_OUT_OF_RANGE, f"{offsets} of {name} are not waiting for a copy")
        partition_log.give_up(partition_log.epochs.spans(first_offset, next_offset))
        self._has_cases.set()

    # Finding damage.

    async def _inspect_all(self) -> None:
        while True:
            while self._suspects:
                partition_log = next(iter(self._suspects))
                await self._reporting_errors(partition_log, self._inspect(partition_log))
                self.note(partition_log)
                self._has_cases.set()
                await self._clock.sleep_ms(PAUSE_MS)
            for partition_log, case in self._cases.items():
                self._hand_over_if_due(partition_log, case)
            await self._wait(self._has_suspects, HAND_OVER_MS // 2)

    async def _inspect(self, partition_log: PartitionLog) -> None:
        suspects = self._suspects.pop(partition_log)
        await self._runner(partition_log, ()).settle()
        if not suspects:
            # Until the directory is restored, each attempt to flush the log adds another failed change.
            partition_log.files.settle_ignoring_vanished(partition_log.directory)
            self._logs.restore_directory(partition_log)
            partition_log.small_files.restore()
        for segment in filter(partition_log.segments.has, tuple(suspects or partition_log.segments)):
            runner = self._runner(partition_log, [segment])
            await runner.settle()
            await runner.run(check_files(partition_log, segment))
            if segment in suspects:
                await runner.run(locate_damage(segment, partition_log.epochs, suspects[segment]))

    def note(self, partition_log: PartitionLog) -> None:
        """Have a log repaired if it needs that, and log its new damage."""
        if not _needs_repair(partition_log):
            return
        case = self._cases.get(partition_log)
        if case is None:
            case = self._cases[partition_log] = _Case(self._clock.now_ms() + HAND_OVER_MS)
            self._has_cases.set()
            self._has_suspects.set()
        new = [each for each in partition_log.damage() if each[1] not in case.logged]
        case.logged.update(damage for _, damage in new)
        self._log_damage(partition_log, new)

    def _log_damage(self, partition_log: PartitionLog, new: list[tuple[Segment, Damage]]) -> None:
        if deleted := [damage for segment, damage in new if segment.was_deleted_early]:
            log.warning(
                "%s: this replica has deleted %s, and copies them back because the leader still has them",
                partition_log.partition,
                offsets_text(deleted[0].first_offset, deleted[-1].next_offset),
            )
        new = [(segment, damage) for segment, damage in new if not segment.was_deleted_early]
        for segment, damage in new[:_LOGGED_MAX]:
            log.error("%s: %s", partition_log.partition, self._describe(segment, damage))
        if len(new) > _LOGGED_MAX:
            log.error("%s: %d more ranges are corrupt or missing", partition_log.partition, len(new) - _LOGGED_MAX)

    def _describe(self, segment: Segment, damage: Damage) -> str:
        disk, path = self._logs.disk, segment.path(names.LOG_SUFFIX)
        offsets = offsets_text(damage.first_offset, damage.next_offset) if damage.has_offsets else "extra bytes"
        if segment.is_lost and not disk.exists(path):
            return f"{disk.full_path(path)} is missing, and its {offsets} are not served until repaired"
        place = f"bytes {damage.start} to {damage.end} of {disk.full_path(path)}"
        return f"{offsets} are corrupt ({place}) and not served until repaired"

    def _hand_over_if_due(self, partition_log: PartitionLog, case: _Case) -> None:
        """Let another replica lead if a repair takes long, or if the followers wait for offsets that nobody has."""
        partition = self._replicas.of_log(partition_log)
        if partition is None or not partition_log.damage():
            return
        is_slow = case.hand_over_ms is not None and self._clock.now_ms() >= case.hand_over_ms
        if (leadership := partition.leadership) is None:
            return
        is_blocking = any(leadership.is_awaited_by_followers(each.next_offset) for each in case.without_copy)
        if (is_slow or is_blocking) and self._replicas.hand_over(partition):
            case.hand_over_ms = None
            log.warning("%s: this broker lacks records, and hands the leadership over", partition_log.partition)

    # Repairing.

    async def _repair_all(self) -> None:
        while True:
            for partition_log, case in tuple(self._cases.items()):
                partition = self._replicas.of_log(partition_log)
                if partition is not None:
                    await self._reporting_errors(partition_log, self._repair(partition, case))
                    self._replicas.on_repair_attempted(partition)
                if not _needs_repair(partition_log):
                    del self._cases[partition_log]
            await self._wait(self._has_cases, RETRY_MS)
            await self._clock.sleep_ms(PAUSE_MS)

    async def _repair(self, partition: Partition, case: _Case) -> None:
        partition_log = partition.log
        if _needs_rewrite(partition_log):
            await self._attempt(partition, case)
        if lacks_derived_state(partition_log) and case.replayed != _replay_inputs(partition_log):
            runner, inputs = self._runner(partition_log, tuple(partition_log.segments)), _replay_inputs(partition_log)
            await runner.settle()
            await runner.run(restore_derived_state(partition_log))
            # Damage that was found meanwhile may have been the obstacle, and may be repaired before the next round.
            is_futile = bool(partition_log.damage()) and inputs == _replay_inputs(partition_log)
            case.replayed = inputs if is_futile else None
            partition.on_producers_restored()
        if case.without_copy and all(each.is_lost for each in case.without_copy):
            partition_log.producer_recovery.accept_incomplete()

    async def _attempt(self, partition: Partition, case: _Case) -> None:
        partition_log, state, runner = partition.log, partition.image, self._runner(partition.log, ())
        assert state is not None
        others = [each for each in dict.fromkeys((*state.isr, *state.replicas)) if each != self._broker_id]
        sources = Sources(self._broker_id, partition_log, partition.key, self.copies)
        await sources.ask(others)
        await runner.settle()
        partition_log.give_up(span for history in sources.histories.values() for span in history.given_up)
        self._logs.restore_directory(partition_log)
        partition_log.delete_segments_below_start()
        attempt = RepairAttempt(partition_log, sources, partial(self._runner, partition_log))
        try:
            await attempt.run()
        finally:
            self.repaired_ranges += len(attempt.copied)
            self.repaired_bytes += sum(attempt.copied)
        # Offsets that another replica has deleted, by retention or on request, are not lost.
        deleted_until = max((history.start_offset for history in sources.histories.values()), default=0)
        deleted = [
            each.next_offset for each in attempt.without_copy if each.is_lost and each.next_offset <= deleted_until
        ]
        if deleted and partition_log.log_start_offset < deleted[-1] <= partition.high_watermark:
            partition.raise_log_start(deleted[-1], reasons.DeletedByReplica(deleted_until))
            partition_log.delete_segments_below_start()
        without_copy = joined(each for each in attempt.without_copy if each.next_offset not in deleted)
        advice = UNUSABLE_COPY if attempt.has_unusable_copy else "see `blumfeld topic give-up --help`"
        advice = f"waiting for brokers {sources.silent}" if sources.silent else advice
        logged = case.without_copy if advice == case.advice else []
        for each in [each for each in without_copy if each not in logged][:_LOGGED_MAX]:
            offsets = offsets_text(each.first_offset, each.next_offset)
            log.error("%s: no intact replica of %s was found: %s", each.partition, offsets, advice)
        case.without_copy, case.advice, case.hand_over_ms = without_copy, advice, None

    def _runner(self, partition_log: PartitionLog, segments: Sequence[Segment]) -> StepRunner:
        return StepRunner(partition_log, segments, self._flusher, self._clock)

    async def _wait(self, wakeup: Wakeup, retry_ms: int) -> None:
        await (wakeup.wait_at_most(self._clock, retry_ms) if self._cases else wakeup.wait())

    async def _reporting_errors(self, partition_log: PartitionLog, work: Awaitable[None]) -> None:
        try:
            await work
        except LogChanged:
            return
        except OSError as error:
            if not partition_log.closed:
                self._replicas.on_storage_error(error)


def _is_known(segment: Segment, error: Unreadable) -> bool:
    if error.path == segment.txn_index.path:
        return segment.txn_index.checksum is None
    if error.path != segment.path(names.LOG_SUFFIX):
        return False
    return segment.is_lost or (type(error) is LogCorrupt and segment.damage_at(error.position) is not None)


def _needs_rewrite(partition_log: PartitionLog) -> bool:
    is_unlinked = any(segment.state is SegmentState.UNLINKED for segment in partition_log.segments)
    return is_unlinked or bool(partition_log.damage() or partition_log.to_remove)


def _needs_repair(partition_log: PartitionLog) -> bool:
    return not partition_log.closed and (_needs_rewrite(partition_log) or lacks_derived_state(partition_log))


def _replay_inputs(partition_log: PartitionLog) -> object:
    unknown = [segment for segment in partition_log.segments if segment.txn_index.checksum is None]
    return partition_log.generation, partition_log.damage(), unknown
