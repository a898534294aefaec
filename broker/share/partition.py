"""One share partition on the broker that leads it: the I/O shell around its `DeliveryWindow`.

It loads the state from the share coordinator, reads the log for fetches, stores every change, expires locks and writes
dead letters. One write is in flight at a time, and carries all changes since the previous one. A share partition lives
for one leader epoch at most. It is dropped earlier if its stored state is replaced, or when no session uses it.
"""

import logging
from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from itertools import islice
from typing import Final, NamedTuple, Protocol

from broker.coordinator.share_state.batches import batches_below
from broker.coordinator.share_state.client import ShareStateClient
from broker.metadata.cluster_view import Images
from broker.replication.partition import Partition
from broker.replication.roles import LeaderRole
from broker.share.acknowledgements import Acknowledgement
from broker.share.dead_letters import DeadLetterWriter
from broker.share.expired_jobs import has_retention_limit
from broker.share.log_scan import LogAccess, Scan, batches_with, scan_batches, split_ranges
from broker.share.settings import DeliveryDefaults, DeliverySettings
from broker.share.window import DeliveryWindow
from cluster.config.offset_reset import reset_duration_ms
from cluster.errors import ErrorCode, KafkaError
from cluster.seams import Buffer, Clock, Job, Spawner, Timer, WouldBlock
from cluster.wire.messages.share_fetch import AcquiredRecords, HeldBackPartition
from cluster.wire.messages.share_state import NO_START_OFFSET, ReadStateResult, WriteStatePartition

log = logging.getLogger(__name__)

#: The most reads of the log for one attempt of a fetch.
_READS_MAX: Final = 16
#: A read asks for this many bytes more than the wanted records are expected to take.
_READ_MARGIN_BYTES: Final = 4096
#: To end at a batch boundary, a fetch acquires at most so many records beyond its limit.
_RECORDS_BEYOND_LIMIT_MAX: Final = 250
#: The most dead letters in one write.
_DEAD_LETTERS_MAX: Final = 500
_BACKOFF_MS: Final = 100
_INT32_MAX: Final = 2**31 - 1
_NO_COORDINATOR: Final = "the share coordinator is not available -> run `blumfeld cluster status`"
_OPEN_TRANSACTION: Final = "jobs wait behind an open transaction -> let its producer commit or abort it"
_SLOW_READ: Final = (
    "the broker has not read the next jobs from its disk or object store -> run `blumfeld cluster status`"
)
_FULL_WINDOW: Final = (
    "jobs wait behind group.share.partition.max.record.locks unfinished ones -> look for a worker that hangs, "
    "a long retry delay, or dead letters that cannot be written"
)


class ShareServices(NamedTuple):
    """What all share partitions of a broker use."""

    state: ShareStateClient
    dead_letters: DeadLetterWriter
    defaults: DeliveryDefaults
    read_log: LogAccess
    images: Images
    clock: Clock
    spawner: Spawner
    #: Turns this broker's wall time into one that has passed on a second machine too, or into 0.
    expiry_wall_ms: Callable[[int], int] = lambda wall_ms: wall_ms


class WaitingFetch(Protocol):
    def retry(self) -> None:
        """Try to acquire records again."""
        ...

    def limit_wait(self, wait_ms: int) -> None:
        """Respond within `wait_ms`, with or without records."""
        ...


@dataclass(slots=True)
class FetchBudget:
    """What one fetch may still acquire, over all its partitions."""

    member_id: str
    records_left: int
    bytes_left: int
    #: A fetch without records so far acquires nothing if the rest of the log has fewer bytes than this.
    bytes_min: int
    #: Whether `records_left` may be exceeded a little, to end at a batch boundary.
    is_batch_optimized: bool
    #: The number of offsets that the member prefers in one acquired range, or 0 for any.
    batch_size: int = 0
    has_records: bool = False

    @property
    def is_spent(self) -> bool:
        return self.records_left <= 0 or self.bytes_left <= 0


@dataclass(slots=True)
class Delivery:
    """The offsets that a fetch has acquired in one partition, and the batches that contain them."""

    acquired: list[AcquiredRecords] = field(default_factory=list)
    batches: list[Buffer] = field(default_factory=list)
    #: The offset after the last batch.
    next_offset: int = 0


class SharePartition:
    """Delivers the records of `partition`, which this broker must lead, to one share group.

    `on_closed` is called once, when this object stops serving.
    """

    def __init__(
        self,
        group_id: str,
        partition: Partition,
        services: ShareServices,
        on_closed: Callable[["SharePartition"], None],
    ) -> None:
        self.group_id = group_id
        self.partition = partition
        self.leader_epoch = partition.leading().role.leader_epoch
        self._services = services
        self._on_closed = on_closed
        #: None until the state is loaded.
        self.window: DeliveryWindow | None = None
        #: Why this object no longer serves, or NONE.
        self.error = ErrorCode.NONE
        #: The number of sessions that include this partition.
        self.session_count = 0
        #: The fetches that wait for records, by member id, oldest first.
        self.waiting: dict[str, WaitingFetch] = {}
        #: These identify the stored state that was loaded.
        self._state_epoch = self._create_timestamp = 0
        #: The number of unfinished offsets that retention has removed.
        self._expired_count = 0
        #: The configs and the ACLs from which `window.settings` were computed.
        self._configs: object = None
        self._acls: object = None
        #: The callbacks that wait for a version to be stored, in order.
        self._store_waiters: deque[tuple[int, Callable[[ErrorCode], None]]] = deque()
        self._is_storing = self._is_dead_lettering = self._is_waking = self._is_verifying = False
        #: Whether the last write has found no share coordinator. Released records wait for that write.
        self._has_store_failed = False
        #: What the last read that could not be served at once has waited for.
        self._read_job: Job[object] | None = None
        self._timer: Timer | None = None
        self._timer_ms = 0
        #: The average bytes per offset in the last read, used to estimate the size of the next read.
        self._bytes_per_offset = 0.0
        partition.watchers[self] = None
        services.spawner.spawn(self._load(), f"loading of {self}")

    def __str__(self) -> str:
        return f"{self.partition.topic}-{self.partition.partition} of share group {self.group_id!r}"

    # Loading and closing.

    async def _load(self) -> None:
        while not self.error:
            try:
                window = await self._read_window()
            except WouldBlock as blocked:
                await blocked.job.wait()
                continue
            except KafkaError as error:
                if error.code in (ErrorCode.COORDINATOR_NOT_AVAILABLE, ErrorCode.OFFSET_NOT_AVAILABLE):
                    await self._services.clock.sleep_ms(_BACKOFF_MS)
                else:
                    self._close(error.code)
                continue
            if not self.error:
                self.window = window
                self._skip_deleted(window)
                self._after_change()
                self._start_dead_lettering(window)
            return

    async def _read_window(self) -> DeliveryWindow:
        """Read the stored state. Raises KafkaError."""
        stored = await self._services.state.read(self.group_id, self.partition.key, self.leader_epoch)
        if stored.error_code:
            raise KafkaError(_error_for_members(ErrorCode(stored.error_code)))
        self._state_epoch, self._create_timestamp = stored.state_epoch, stored.create_timestamp
        self._expired_count = stored.expired_count
        settings = self._services.defaults.for_group(self._services.images.image, self.group_id)
        end_offset = end_of_earlier_epoch(self.partition, self.leader_epoch, stored.written_epoch)
        if stored.start_offset > NO_START_OFFSET:
            clock = self._services.clock
            window = DeliveryWindow(
                settings,
                stored.start_offset,
                stored.state_batches,
                stored.given_up_count,
                now_ms=clock.now_ms(),
                wall_ms=self._services.expiry_wall_ms(clock.wall_ms()),
            )
            if end_offset is not None and window.end_offset > end_offset:
                code = await self._truncate(stored, end_offset, settings)
            elif stored.written_epoch < 0 and window.end_offset <= self.partition.high_watermark:
                # Store this epoch, so that the next leader can compare. If that fails, the next change does it.
                await self._write(self._changes_of(window))
                return window
            else:
                return window
        else:
            # Differs from Kafka, which stores the first start offset with the first acknowledgement. After a failover
            # before that, `latest` would skip records.
            start_offset = self._reset_offset(settings)
            if settings.offset_reset == "latest" and stored.subscribed_offset >= 0:
                start_offset = min(start_offset if end_offset is None else end_offset, stored.subscribed_offset)
            code = await self._write(self._changes_of(DeliveryWindow(settings, start_offset)))
        if code:
            raise KafkaError(_error_for_members(code))
        # Read it back, as an earlier attempt that timed out may have stored another offset.
        return await self._read_window()

    async def _truncate(self, stored: ReadStateResult, end_offset: int, settings: DeliverySettings) -> ErrorCode:
        """Store the state without the offsets from `end_offset` on, whose records the log has lost.

        Differs from Kafka, which skips the new records at those offsets.
        """
        log.warning("%s: the log was truncated to offset %d, so the group goes back there", self, end_offset)
        batches = batches_below(stored.state_batches, end_offset)
        state = self._changes_of(DeliveryWindow(settings, min(stored.start_offset, end_offset), batches))
        state.state_batches, state.is_truncated = batches, True
        return await self._write(state)

    def _reset_offset(self, settings: DeliverySettings) -> int:
        """Return the offset at which a group starts that has never read this partition. Raises KafkaError."""
        partition = self.partition
        latest = partition.latest_offset(self.leader_epoch)
        if settings.offset_reset == "earliest":
            return partition.tiers.start_offset
        duration_ms = reset_duration_ms(settings.offset_reset)
        if duration_ms is None:
            return latest
        timestamp = max(self._services.clock.wall_ms() - duration_ms, 0)
        found = self._services.read_log(lambda: partition.tiers.offset_for_timestamp(timestamp))
        return latest if found is None else min(found.offset, latest)

    def verify_state(self) -> None:
        """Deliver nothing until the coordinator confirms that the loaded state is still the group's.

        The session of a member that has vanished keeps the state loaded, while an operator may set the start offset or
        delete the group. Only a write would be fenced, and there may be none, so each new session calls this.
        """
        if self.window is not None and not self._is_verifying:
            self._is_verifying = True
            self._services.spawner.spawn(self._verify_state(), f"verification of {self}")

    async def _verify_state(self) -> None:
        while not self.error and not await self._close_if_replaced():
            pass
        self._is_verifying = False
        self.wake()

    async def _close_if_replaced(self) -> bool:
        """Compare the loaded state with the stored one. Return False if the coordinator is not available."""
        stored = await self._services.state.read(self.group_id, self.partition.key, self.leader_epoch)
        if stored.error_code == ErrorCode.COORDINATOR_NOT_AVAILABLE:
            return False
        is_same = (stored.state_epoch, stored.create_timestamp) == (self._state_epoch, self._create_timestamp)
        if stored.error_code or not is_same:
            self._close(ErrorCode.NOT_LEADER_OR_FOLLOWER)
        return True

    def close_if_unused(self) -> None:
        """Drop the state if no session needs it, so that the next session sees a start offset set meanwhile."""
        if not self.session_count and (self.window is None or self.window.is_idle):
            self._close(ErrorCode.NOT_LEADER_OR_FOLLOWER)

    def _close(self, code: ErrorCode) -> None:
        if self.error:
            return
        self.error, self.window = code, None
        self.partition.watchers.pop(self, None)
        if self._timer is not None:
            self._timer.cancel()
        self._on_closed(self)
        self._complete_store_waiters(code)
        self.wake()

    def on_append(self) -> None:
        """Do nothing: only records below the high watermark are delivered."""

    def on_high_watermark(self) -> None:
        self.wake()

    def on_role_change(self) -> None:
        role = self.partition.role
        if not (isinstance(role, LeaderRole) and role.leader_epoch == self.leader_epoch):
            self._close(ErrorCode.NOT_LEADER_OR_FOLLOWER)

    # Fetching.

    def wake(self) -> None:
        """Let the waiting fetches try again, oldest first, in the next iteration of the event loop."""
        if self.waiting and not self._is_waking:
            self._is_waking = True
            self._services.clock.call_later_ms(0, self._retry_waiting)

    def _retry_waiting(self) -> None:
        self._is_waking = False
        for fetch in tuple(self.waiting.values()):
            if not self.error and not self._may_have_records():
                break
            fetch.retry()
        self._shorten_blocking_fetch()

    def _shorten_blocking_fetch(self) -> None:
        """If the window is full, shorten the waiting fetch of the member that holds its oldest record.

        A client that fetches ahead cannot acknowledge until that fetch returns, so all members would wait for its
        timeout. The wait grows with the age of the delivery, so that the fetches of a slow member back off.
        """
        window = self.window
        if window is None or (holder := window.oldest_holder) is None or holder.member_id not in self.waiting:
            return
        if not window.next_fetch(1) and window.end_offset < self._readable_end(window):
            age_ms = self._services.clock.now_ms() - holder.acquired_ms
            self.waiting[holder.member_id].limit_wait(age_ms // 2)

    def _may_have_records(self) -> bool:
        window = self._current_window()
        return window is not None and bool(wanted := window.next_fetch(1)) and wanted.start < self._readable_end(window)

    def _current_window(self) -> DeliveryWindow | None:
        """Return the window, if it is loaded, with the group's current settings."""
        image = self._services.images.image
        if self.window is not None and (image.configs is not self._configs or image.acls is not self._acls):
            self._configs, self._acls = image.configs, image.acls
            self.window.settings = self._services.defaults.for_group(image, self.group_id)
        return self.window

    def _readable_end(self, window: DeliveryWindow) -> int:
        high_watermark = self.partition.high_watermark
        return (
            self.partition.log.last_stable_offset(high_watermark) if window.settings.read_committed else high_watermark
        )

    def held_back(self) -> HeldBackPartition | None:
        """Return why no member can acquire the next records, if there may be any."""
        window = self.window
        if self.error:
            return None
        if window is None or self._is_verifying or self._has_store_failed:
            offset, reason = -1, _NO_COORDINATOR
        elif self._read_job is not None and not self._read_job.done():
            offset, reason = window.next_fetch(1).start, _SLOW_READ
        elif window.end_offset >= self.partition.high_watermark:
            return None
        elif window.is_full:
            offset, reason = window.end_offset, _FULL_WINDOW
        elif window.end_offset >= self._readable_end(window):
            offset, reason = window.end_offset, _OPEN_TRANSACTION
        else:
            return None
        topic_id, number = self.partition.key
        return HeldBackPartition(topic_id=topic_id, partition_index=number, offset=offset, reason=reason)

    def acquire(self, budget: FetchBudget) -> Delivery:
        """Acquire what `budget` allows, and charge it. Raises KafkaError."""
        if self.error:
            raise KafkaError(self.error)
        window, delivery = self._current_window(), Delivery()
        if self.partition.is_isolated and (self._is_verifying or not self._may_have_records()):
            # A successor may have further records.
            raise KafkaError(ErrorCode.NOT_LEADER_OR_FOLLOWER)
        if window is None or self._is_verifying:
            return delivery
        self._skip_deleted(window)
        try:
            if all(self._acquire_next(window, budget, delivery) for _ in range(_READS_MAX)):
                # There is more to read, though no event will announce it.
                self._services.clock.call_later_ms(0, self.wake)
        except KafkaError:
            # What is acquired counts as delivered, so it must be sent. The next fetch meets the error again.
            if not delivery.acquired:
                raise
        finally:
            self._store_and_schedule(window)
        return delivery

    def skip_deleted(self) -> None:
        """Do now what the next fetch would do about records that have left the log."""
        if self.window is not None:
            self._skip_deleted(self.window)
            self._after_change()

    def _skip_deleted(self, window: DeliveryWindow) -> None:
        """Skip the offsets below the start of the log, and count the unfinished ones that no client has deleted."""
        log, start_offset = self.partition.log, self.partition.tiers.start_offset
        if window.start_offset >= start_offset:
            return
        erased_offset = min(log.files.deleted_segments.erasures.offset_of(self.partition.key), start_offset)
        if window.start_offset < erased_offset:
            window.skip(window.start_offset, erased_offset - 1)
        finished_count = window.start_offset + window.complete_count
        if window.start_offset < start_offset:
            window.skip(window.start_offset, start_offset - 1)
        if has_retention_limit(log.config):
            self._expired_count += window.start_offset + window.complete_count - finished_count

    def _acquire_next(self, window: DeliveryWindow, budget: FetchBudget, delivery: Delivery) -> bool:
        """Read the log once and add to `delivery`. Return whether another read may add more."""
        wanted, end_offset = window.next_fetch(budget.records_left), self._readable_end(window)
        if not wanted or wanted.start >= end_offset or budget.is_spent:
            return False
        try:
            scan = self.partition.log.files.without_blocking(lambda: self._scan(window, wanted, end_offset, budget))
        except WouldBlock as blocked:
            self._read_job = blocked.job
            blocked.job.on_done(self.wake)
            return False
        for first, last in scan.skipped:
            window.skip(first, last)
        if not scan.batches:
            return bool(scan.skipped)
        is_short = scan.next_offset >= end_offset and scan.next_offset < wanted.stop and not budget.has_records
        if is_short and budget.bytes_min > 1 and sum(len(batch.data) for batch in scan.batches) < budget.bytes_min:
            return False
        # Differs from Kafka, which acquires all of a large batch. Its last jobs outlast their locks, and run again.
        beyond_limit = _RECORDS_BEYOND_LIMIT_MAX if budget.is_batch_optimized else 0
        last = min(scan.batches[-1].last_offset, wanted[-1] + beyond_limit)
        now_ms = self._services.clock.now_ms()
        acquired, may_continue = window.acquire(
            budget.member_id, wanted.start, last, now_ms, has_records=bool(delivery.acquired)
        )
        for batch in batches_with(scan.batches, acquired):
            if batch.last_offset >= delivery.next_offset:
                delivery.batches.append(batch.data)
                delivery.next_offset = batch.last_offset + 1
                budget.bytes_left -= len(batch.data)
        if budget.is_batch_optimized and budget.batch_size > 0:
            acquired = split_ranges(acquired, scan.batches, budget.batch_size)
        delivery.acquired += acquired
        budget.records_left -= sum(each.last_offset - each.first_offset + 1 for each in acquired)
        budget.has_records |= bool(acquired)
        return may_continue

    def _scan(self, window: DeliveryWindow, wanted: range, end_offset: int, budget: FetchBudget) -> Scan:
        tier, read_log = self.partition.tiers.holding(wanted.start), self._services.read_log
        size = max(int(self._bytes_per_offset * len(wanted)) + _READ_MARGIN_BYTES, budget.bytes_min)
        found = read_log(lambda: tier.read(wanted.start, min(size, budget.bytes_left), end_offset))
        if not found.data:
            # Compaction has removed all records up to `end_offset`.
            return Scan([], [(wanted.start, end_offset - 1)], end_offset)
        self._bytes_per_offset = len(found.data) / (found.next_offset - found.base_offset)
        aborted = []
        if window.settings.read_committed:
            aborted = read_log(lambda: tier.aborted_transactions(wanted.start, found.next_offset))
        return scan_batches(found.data, wanted, budget.bytes_left, aborted, min_one_batch=not budget.has_records)

    # Acknowledging and releasing.

    def acknowledge(self, member_id: str, acknowledgements: Sequence[Acknowledgement], *, is_unseen: bool) -> None:
        """Apply the acknowledgements. Use `when_stored` to wait until they are durable. Raises KafkaError."""
        window = self._current_window()
        if window is None:
            raise KafkaError(ErrorCode.INVALID_RECORD_STATE, "No record of this partition is acquired.")
        window.acknowledge(member_id, acknowledgements, self._services.clock.now_ms(), is_unseen=is_unseen)
        self._after_change()

    def release_member(self, member_id: str) -> None:
        window = self._current_window()
        if window is not None:
            window.release_member(member_id, self._services.clock.now_ms())
            self._after_change()

    def _on_timer(self) -> None:
        self._timer = None
        window = self._current_window()
        if window is not None:
            window.on_time(self._services.clock.now_ms())
            self._after_change()

    def _after_change(self) -> None:
        if self.window is not None:
            self._store_and_schedule(self.window)
            self.wake()
            self.close_if_unused()

    def _store_and_schedule(self, window: DeliveryWindow) -> None:
        """Start a write if there are changes, and make sure that the timer fires by the window's next deadline."""
        if self.error:
            return
        if window.version > window.stored_version and not self._is_storing:
            self._is_storing = True
            self._services.spawner.spawn(self._store(window), f"storing of {self}")
        deadline_ms, clock = window.next_deadline_ms, self._services.clock
        if deadline_ms is not None and (self._timer is None or deadline_ms < self._timer_ms):
            if self._timer is not None:
                self._timer.cancel()
            self._timer_ms = deadline_ms
            self._timer = clock.call_later_ms(max(deadline_ms - clock.now_ms(), 1), self._on_timer)

    # Storing.

    def when_stored(self, done: Callable[[ErrorCode], None]) -> None:
        """Call `done` once, now or later, with NONE if all changes so far are stored."""
        if self.window is None or self.window.version == self.window.stored_version:
            done(ErrorCode.NONE)
        else:
            self._store_waiters.append((self.window.version, done))

    async def _store(self, window: DeliveryWindow) -> None:
        while not self.error and window.version > window.stored_version:
            version = window.version
            code = await self._write(self._changes_of(window))
            self._has_store_failed = code is ErrorCode.COORDINATOR_NOT_AVAILABLE
            if code is ErrorCode.NONE:
                window.stored_version = version
                while self._store_waiters and self._store_waiters[0][0] <= version:
                    self._store_waiters.popleft()[1](code)
                self._start_dead_lettering(window)
                self.wake()
            elif code is ErrorCode.COORDINATOR_NOT_AVAILABLE:
                # The changes stay in effect and are written again. Only the members stop waiting for them.
                self._complete_store_waiters(code)
            else:
                log.info("%s: dropping its state, because the share coordinator responded with %s", self, code.name)
                self._close(ErrorCode.NOT_LEADER_OR_FOLLOWER)
        self._is_storing = False
        self.close_if_unused()

    def _changes_of(self, window: DeliveryWindow) -> WriteStatePartition:
        return WriteStatePartition(
            partition=self.partition.partition,
            state_epoch=self._state_epoch,
            leader_epoch=self.leader_epoch,
            start_offset=window.start_offset,
            delivery_complete_count=min(window.complete_count, _INT32_MAX),
            state_batches=window.unstored_batches(self._services.clock.wall_ms() - self._services.clock.now_ms()),
            given_up_count=window.given_up_count,
            expired_count=self._expired_count,
            create_timestamp=self._create_timestamp,
        )

    async def _write(self, state: WriteStatePartition) -> ErrorCode:
        return await self._services.state.write(self.group_id, self.partition.key, state)

    def _complete_store_waiters(self, code: ErrorCode) -> None:
        while self._store_waiters:
            self._store_waiters.popleft()[1](code)

    # Dead letters.

    def _start_dead_lettering(self, window: DeliveryWindow) -> None:
        if not self._is_dead_lettering and not self.error and any(window.dead_letters()):
            self._is_dead_lettering = True
            self._services.spawner.spawn(self._write_dead_letters(window), f"dead letters of {self}")

    async def _write_dead_letters(self, window: DeliveryWindow) -> None:
        while self._current_window() is window and (given_up := list(islice(window.dead_letters(), _DEAD_LETTERS_MAX))):
            done = await self._services.dead_letters.write(self.group_id, self.partition, window.settings, given_up)
            for offset in done:
                window.on_dead_lettered(offset)
            self._after_change()
            if not done and not self.error:
                # No write is due that would be fenced if an operator has deleted the group or set its start offset.
                await self._close_if_replaced()
            await self._services.clock.sleep_ms(0 if done else _BACKOFF_MS)
        self._services.dead_letters.forget(self.group_id, self.partition)
        self._is_dead_lettering = False


def end_of_earlier_epoch(partition: Partition, leader_epoch: int, epoch: int) -> int | None:
    """Return where an epoch before `leader_epoch` ends in the log, or None for any other epoch. Raises KafkaError."""
    if not 0 <= epoch < leader_epoch:
        return None
    own_start_offset = partition.leading(leader_epoch).role.epoch_start_offset
    end_offset = partition.tiers.end_offset_for_epoch(epoch).end_offset
    return own_start_offset if end_offset < 0 else end_offset


def _error_for_members(code: ErrorCode) -> ErrorCode:
    """Translate an error of the share coordinator."""
    if code in (ErrorCode.FENCED_LEADER_EPOCH, ErrorCode.FENCED_STATE_EPOCH):
        return ErrorCode.NOT_LEADER_OR_FOLLOWER
    # INVALID_REQUEST means that the group has not initialized the partition.
    return ErrorCode.UNKNOWN_TOPIC_OR_PARTITION if code is ErrorCode.INVALID_REQUEST else code
