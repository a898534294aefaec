"""The leader's side of one replication stream: the partitions that a follower subscribed to, and what to send it.

This state machine consumes and produces frames; the caller reads and writes the stream. A frame is built only when the
stream can take one, so it carries everything appended meanwhile, to any partition. After sending a small frame, the
session delays the next until the follower acknowledges, for at most a few milliseconds. Many small requests then share
one frame, one write on the follower and one acknowledgement. While bulk data fills the window of unacknowledged bytes,
partitions with little to send may still do so.
"""

from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from typing import Protocol

from broker.log.catalog.entry import FinalStart, Purge
from broker.log.file_records import records_to_send
from broker.log.read.reader import RecordsToSend
from broker.quotas.token_bucket import TokenBucket
from broker.replication import imported_start
from broker.replication.frames import (
    Acknowledgement,
    FrameError,
    LeaderRow,
    decode_follower,
    encode_leader,
)
from broker.replication.partition import Partition
from broker.replication.refusals import log_refusal, metadata_refusal, start_refusal
from broker.replication.removals import purge_in, spans_in
from broker.replication.send_window import SendWindow
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicIdPartition, Uuid
from cluster.rpc.replication_pb2 import FollowerFrame, LeaderFrame, Refusal, Subscribe
from cluster.seams import Buffer, Clock, Payload, Timer, Unreadable, WouldBlock

#: Maximum number of partitions that a follower may subscribe to on one stream.
SUBSCRIPTIONS_MAX = 100_000
#: A throttled subscription is checked again after at most this time, as the rate may change.
PAUSE_MS_MAX = 1000
#: A frame with less record data than this is mostly overhead, so the next frame waits for its acknowledgement.
SMALL_FRAME_BYTES = 16 * 1024
#: A partition may have this much in flight although the window is full, as long as all stay below twice its maximum.
QUIET_BYTES = 64 * 1024


@dataclass(frozen=True, slots=True, kw_only=True)
class SessionLimits:
    #: A soft limit for the batches in one frame. The first batch of a partition is always sent whole.
    frame_bytes: int
    #: The maximum of the `SendWindow`. Its minimum is one frame.
    in_flight_bytes: int
    #: The stream is closed if more refusals than this are queued. The default allows refusing every subscription twice.
    refusals: int = 2 * SUBSCRIPTIONS_MAX


class Subscription:
    """One partition of one follower; wakes its session when there is more to send."""

    __slots__ = (
        "_in_flight",
        "data_due",
        "handle",
        "high_watermark_sent",
        "in_flight_bytes",
        "is_loading",
        "leadership",
        "log_start_sent",
        "next_offset",
        "partition",
        "purge",
        "queued",
        "role",
        "session",
        "verify_until",
    )

    def __init__(
        self, session: "LeaderSession", handle: int, partition: Partition, next_offset: int, purge: Purge | None
    ) -> None:
        #: That of the follower's log. None if the follower has not sent it.
        self.purge = purge
        self.session = session
        self.handle = handle
        self.partition = partition
        #: A subscription ends with this leadership.
        self.leadership = partition.leading()
        self.role = self.leadership.role
        #: The first offset that has not been sent.
        self.next_offset = next_offset
        #: The batches that the log had at the time of subscribing are verified before they are sent. A follower
        #: subscribes again after it has rejected a batch, so its leader then finds the damage.
        self.verify_until = partition.log.log_end_offset
        self.high_watermark_sent = -1
        self.log_start_sent = -1
        #: `queued`: this subscription is in the session's send queue. `data_due`: it has records to send, and not only
        #: a new high watermark or log start offset.
        self.queued = False
        self.data_due = False
        #: (end offset, bytes, time) of each send that is not acknowledged yet.
        self._in_flight: deque[tuple[int, int, int]] = deque()
        self.in_flight_bytes = 0
        #: Whether its next batches are being read into the page cache.
        self.is_loading = False

    def on_append(self) -> None:
        if not self.data_due:
            self.data_due = True
            self.session.enqueue(self)

    def on_high_watermark(self) -> None:
        self.session.enqueue_offsets(self)

    def on_role_change(self) -> None:
        self.session.on_role_change(self)

    def request_echo(self) -> int:
        """Send an echo request, which asks the follower to confirm that it still follows this leader.

        Returns the number that `LeaderRole.on_echo` will be called with, or 0 if the follower cannot confirm.
        """
        return self.session.request_echo(self)

    def sent(self, end_offset: int, size: int, now_ms: int) -> None:
        assert end_offset > self.next_offset, "each batch is sent once, in order"
        self.next_offset = end_offset
        self._in_flight.append((end_offset, size, now_ms))
        self.in_flight_bytes += size

    def acknowledged(self, end_offset: int, window: SendWindow, now_ms: int) -> int:
        """Record an acknowledgement, and return the bytes that are no longer in flight."""
        freed = 0
        in_flight = self._in_flight
        while in_flight and in_flight[0][0] <= end_offset:
            _, size, sent_ms = in_flight.popleft()
            window.on_acknowledged(size, sent_ms, now_ms, includes_sync=self.partition.config.group_commit)
            freed += size
        self.in_flight_bytes -= freed
        return freed


class Sender(Protocol):
    """Decides when `LeaderSession.next_frame` is called."""

    def wake(self) -> None:
        """There is a frame."""

    def wake_later(self) -> None:
        """The frame may wait a few milliseconds: it has only offsets, or follows an unacknowledged small frame."""

    def wake_for_high_watermark(self) -> None:
        """The frame has only high watermarks."""


class Replicas(Protocol):
    """The leader's replicas."""

    def find(self, key: TopicIdPartition, /) -> Partition | None: ...

    def throttles(self, topic: str, partition: int, follower_id: int, /) -> tuple[TokenBucket, ...]:
        """Return the throttles for a follower that is out of sync."""

    def on_storage_error(self, error: OSError, /) -> None:
        """A log cannot be read."""


class LeaderSession:
    """The session of one follower, identified by its broker id and epoch."""

    def __init__(
        self,
        *,
        broker_id: int,
        broker_epoch: int,
        limits: SessionLimits,
        replicas: Replicas,
        sender: Sender,
        clock: Clock,
    ) -> None:
        self.broker_id = broker_id
        self.broker_epoch = broker_epoch
        self._limits = limits
        self._replicas = replicas
        self._sender = sender
        self._clock = clock
        self._subscriptions: dict[int, Subscription] = {}
        #: The capabilities from the follower's Hello. A generated stub (proto/README.md) may have neither.
        self._supports_echo = False
        self._reads_short_frames = False
        #: The latest echo number, and whether it still has to be sent.
        self._echo = 0
        self._echo_due = False
        #: The subscriptions that wait for an echo, each with the first and the last number that it waits for.
        self._awaiting_echo: dict[Subscription, tuple[int, int]] = {}
        self._queue: deque[Subscription] = deque()
        #: The queued subscriptions that have new records and little in flight, and may pass a full window.
        self._quiet: dict[Subscription, None] = {}
        self._refusals: list[Refusal] = []
        #: The last timer for `on_pause_end`, and when it fires.
        self._resume_timer: Timer | None = None
        self._resume_at_ms = 0.0
        #: Bytes sent but not yet acknowledged. No records are sent while this is at or above the limit.
        self._in_flight_bytes = 0
        self._window = SendWindow(limits.frame_bytes, limits.in_flight_bytes)
        #: Whether the last frame left subscriptions in the queue because the window was full.
        self._waits_for_window = False
        #: `_awaits_acknowledgement`: the last frame with records was small and is not acknowledged yet.
        #: `_is_holding_records`: new records are being held back until that acknowledgement.
        self._awaits_acknowledgement = False
        self._is_holding_records = False

    def receive(self, frame: Buffer, now_ms: int) -> None:
        """Handle a received frame. Raises FrameError if the follower violates the protocol or has stopped reading."""
        message, acknowledgements = decode_follower(frame)
        if message is not None:
            self._on_subscriptions(message, now_ms)
        self._on_acknowledgements(acknowledgements, now_ms)
        if message is not None and message.echo:
            self._on_echo(message.echo, now_ms)

    def _on_subscriptions(self, frame: FollowerFrame, now_ms: int) -> None:
        if len(self._refusals) > self._limits.refusals:
            raise FrameError(f"the follower has not read {len(self._refusals)} refusals")
        self._supports_echo |= frame.hello.echoes
        self._reads_short_frames |= frame.hello.reads_short_frames
        for handle in frame.unsubscribe:
            self._end(handle, now_ms)
        for request in frame.subscribe:
            self._subscribe(request, now_ms)

    def _on_echo(self, number: int, now_ms: int) -> None:
        for subscription in [each for each, (first, _) in self._awaiting_echo.items() if first <= number]:
            # A confirmation that completes may request another echo, or end a subscription.
            if (awaited := self._awaiting_echo.get(subscription)) is None:
                continue
            last = awaited[1]
            if last <= number:
                del self._awaiting_echo[subscription]
            subscription.role.on_echo(self.broker_id, min(number, last))
            if (progress := subscription.role.followers.get(self.broker_id)) is not None:
                progress.reached_ms = now_ms

    def close(self, now_ms: int) -> None:
        """End all subscriptions, because the stream has ended."""
        for handle in tuple(self._subscriptions):
            self._end(handle, now_ms)

    def request_echo(self, subscription: Subscription) -> int:
        """See `Subscription.request_echo`."""
        if not self._supports_echo:
            return 0
        if not self._echo_due:
            self._echo += 1
            self._echo_due = True
            self._sender.wake()
        first, _ = self._awaiting_echo.get(subscription, (self._echo, 0))
        self._awaiting_echo[subscription] = first, self._echo
        return self._echo

    def _schedule_resume(self, now_ms: int, pause_ms: float) -> None:
        """Check the throttled subscriptions after `pause_ms`. One timer serves all of them, at the earliest time."""
        if not now_ms < self._resume_at_ms <= now_ms + pause_ms:
            if self._resume_timer is not None:
                self._resume_timer.cancel()
            self._resume_timer = self._clock.call_later_ms(pause_ms, self.on_pause_end)
            self._resume_at_ms = now_ms + pause_ms

    def on_pause_end(self) -> None:
        """Handle the timer of `_schedule_resume`.

        The timer may fire slightly early. Clearing `_resume_at_ms` lets `_schedule_resume` set a new one.
        """
        self._resume_at_ms = 0.0
        self._sender.wake()

    # Called by `Subscription`.

    def enqueue(self, subscription: Subscription) -> None:
        if not subscription.queued:
            subscription.queued = True
            self._queue.append(subscription)
        if subscription.in_flight_bytes < QUIET_BYTES:
            self._quiet[subscription] = None
        if not self._awaits_acknowledgement:
            self._sender.wake()
        elif not self._is_holding_records:
            self._is_holding_records = True
            self._sender.wake_later()

    def enqueue_offsets(self, subscription: Subscription) -> None:
        if subscription.partition.log.log_start_offset != subscription.log_start_sent:
            self._sender.wake_later()
        if not subscription.queued:
            subscription.queued = True
            self._queue.append(subscription)
            self._sender.wake_for_high_watermark()

    def on_role_change(self, subscription: Subscription) -> None:
        self._drop(subscription.handle)
        self._refuse(metadata_refusal(subscription.handle, ErrorCode.NOT_LEADER_OR_FOLLOWER))

    # Subscribing.

    def _subscribe(self, request: Subscribe, now_ms: int) -> None:
        if request.handle in self._subscriptions or len(self._subscriptions) >= SUBSCRIPTIONS_MAX:
            raise FrameError(
                f"handle {request.handle} is in use, or the limit of {SUBSCRIPTIONS_MAX} subscriptions is reached"
            )
        offsets = (request.start_offset, request.final_start_offset, request.acked_offset)
        if len(request.topic_id) != 16 or not all(0 <= each <= request.end_offset for each in offsets):
            raise FrameError("a subscription has an invalid topic id or offset")
        partition = self._replicas.find(TopicIdPartition(Uuid(request.topic_id), request.partition))
        if partition is None:
            self._refuse(metadata_refusal(request.handle, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION))
            return
        try:
            role = partition.leading(request.leader_epoch).role
        except KafkaError as error:
            self._refuse(metadata_refusal(request.handle, error.code))
            return
        if self.broker_id not in role.followers:
            self._refuse(metadata_refusal(request.handle, ErrorCode.UNKNOWN_LEADER_EPOCH))
            return
        if partition.log.unconfirmed_start_offset and imported_start.compare(
            partition.log, role, self.broker_id, request.claimed_start_offset
        ):
            partition.notify_high_watermark()
        partition.adopt_final_start(FinalStart(request.final_start_offset, request.final_start_epoch))
        if self._reject_if_diverged(partition, request):
            return
        purge = purge_in(request.removals) if request.HasField("removals") else None
        if purge is not None:
            partition.give_up(spans_in(request.removals))
            if len(partition.log.given_up) > len(request.removals.given_up):
                self._refuse(log_refusal(request.handle, Refusal.MISSED_GIVE_UP, partition))
                return
        if (refusal := start_refusal(request, partition)) is not None:
            self._refuse(refusal)
            return
        subscription = Subscription(self, request.handle, partition, request.end_offset, purge)
        self._subscriptions[request.handle] = subscription
        partition.watchers[subscription] = None
        subscription.leadership.on_follower_end_offset(self.broker_id, self.broker_epoch, request.acked_offset, now_ms)
        subscription.role.on_followed(self.broker_id, subscription.request_echo)
        subscription.on_append()

    def _reject_if_diverged(self, partition: Partition, request: Subscribe) -> bool:
        """Reject a follower whose log is not a prefix of the leader's (KIP-101, KIP-279, KIP-595)."""
        log = partition.log
        # Once an epoch is evicted, the leader cannot tell whether the follower's producer state has diverged in it.
        is_evicted = partition.tiers.remote is not None and 0 <= request.last_epoch < log.epochs.earliest
        if request.end_offset < log.log_start_offset or (is_evicted and log.log_start_offset > 0):
            cause = Refusal.BELOW_LOG_START if request.end_offset < log.log_start_offset else Refusal.EPOCH_EVICTED
            self._refuse(log_refusal(request.handle, cause, partition))
            return True
        if request.last_epoch < 0:
            # The follower's log is empty, so it cannot diverge, but it may start beyond the leader's end.
            epoch, end_offset = -1, log.log_end_offset
        else:
            epoch, end_offset = log.end_offset_for_epoch(request.last_epoch)
        if epoch == request.last_epoch and request.end_offset <= end_offset and not request.asks_for_epoch_end:
            return False
        refusal = log_refusal(request.handle, Refusal.DIVERGED, partition)
        refusal.diverging_epoch, refusal.diverging_end_offset = epoch, end_offset
        self._refuse(refusal)
        return True

    def _cancel(self, subscription: Subscription, cause: "Refusal.Cause", now_ms: int) -> None:
        self._end(subscription.handle, now_ms)
        self._refuse(log_refusal(subscription.handle, cause, subscription.partition))

    def _refuse(self, refusal: Refusal) -> None:
        self._refusals.append(refusal)
        self._sender.wake()

    def _end(self, handle: int, now_ms: int) -> None:
        """End a subscription, and report the follower as gone unless it has subscribed on another stream meanwhile."""
        subscription = self._drop(handle)
        if subscription is None:
            return
        partition = subscription.partition
        if not any(isinstance(w, Subscription) and w.session.broker_id == self.broker_id for w in partition.watchers):
            subscription.leadership.on_follower_disconnected(self.broker_id, self.broker_epoch, now_ms)

    def _drop(self, handle: int) -> Subscription | None:
        """Remove the subscription and return it, or None if there is none."""
        subscription = self._subscriptions.pop(handle, None)
        if subscription is None:
            return None
        subscription.partition.watchers.pop(subscription, None)
        self._awaiting_echo.pop(subscription, None)
        subscription.role.on_unfollowed(self.broker_id, subscription.request_echo)
        self._release(subscription.in_flight_bytes)
        return subscription

    # Acknowledgements.

    def _on_acknowledgements(self, acknowledgements: list[Acknowledgement], now_ms: int) -> None:
        self._awaits_acknowledgement = False
        if self._is_holding_records:
            self._sender.wake()
        for handle, end_offset in acknowledgements:
            subscription = self._subscriptions.get(handle)
            if subscription is None:
                continue
            if end_offset > subscription.next_offset:
                raise FrameError(f"offset {end_offset} is acknowledged, but only {subscription.next_offset} was sent")
            self._release(subscription.acknowledged(end_offset, self._window, now_ms))
            subscription.leadership.on_follower_end_offset(self.broker_id, self.broker_epoch, end_offset, now_ms)

    def _release(self, size: int) -> None:
        """Release `size` bytes from the in-flight window."""
        self._in_flight_bytes -= size
        assert self._in_flight_bytes >= 0
        if self._waits_for_window:
            self._sender.wake()

    # Sending.

    def next_frame(self, now_ms: int) -> bytes | Sequence[Payload] | None:
        """Return the next frame, or None. It is a sequence of pieces if some of its batches are sent from a file.

        The sender is woken if more may be due. Raises OSError if a log cannot be read.
        """
        limits = self._limits
        self._is_holding_records = False
        rows: list[LeaderRow] = []
        payload: list[Payload] = []
        remaining_bytes = limits.frame_bytes
        window_bytes = self._window.limit_bytes
        if self._in_flight_bytes >= window_bytes:
            quiet, self._quiet = self._quiet, {}
            for subscription in quiet:
                if self._in_flight_bytes < 2 * limits.in_flight_bytes and self._is_current(subscription):
                    max_bytes = min(QUIET_BYTES - subscription.in_flight_bytes, remaining_bytes)
                    remaining_bytes -= self._add_to_frame(rows, payload, subscription, max_bytes, now_ms, False)
        for _ in range(len(self._queue)):
            if remaining_bytes <= 0 or not self._queue or self._in_flight_bytes >= window_bytes:
                break
            subscription = self._queue.popleft()
            subscription.queued = False
            self._quiet.pop(subscription, None)
            if self._is_current(subscription):
                remaining_bytes -= self._add_to_frame(rows, payload, subscription, remaining_bytes, now_ms, True)
        self._waits_for_window = self._in_flight_bytes >= window_bytes and bool(self._queue)
        if self._echo_due:
            self._add_log_starts(rows)
        if not rows and not self._refusals and not self._echo_due:
            return None
        if self._queue:
            self._sender.wake()
        if payload:
            self._awaits_acknowledgement = limits.frame_bytes - remaining_bytes < SMALL_FRAME_BYTES
        payload.insert(0, self._header(rows))
        in_memory = [piece for piece in payload if isinstance(piece, bytes)]
        return b"".join(in_memory) if len(in_memory) == len(payload) else payload

    def _add_log_starts(self, rows: list[LeaderRow]) -> None:
        """An echo also confirms a deletion, so it must not overtake a log start offset that is still queued."""
        for subscription in tuple(self._awaiting_echo):
            log = subscription.partition.log
            is_delayed = subscription.queued or subscription.is_loading
            if is_delayed and subscription.log_start_sent != log.log_start_offset:
                rows.append((subscription.handle, log.high_watermark, log.log_start_offset, 0))
                subscription.high_watermark_sent, subscription.log_start_sent = log.high_watermark, log.log_start_offset

    def _header(self, rows: list[LeaderRow]) -> bytes:
        """Encode the frame header, with any pending refusals and echo request."""
        if self._reads_short_frames and not (self._refusals or self._echo_due):
            return encode_leader(None, rows)
        header = LeaderFrame(refusals=self._refusals, echo=self._echo if self._echo_due else 0)
        self._refusals, self._echo_due = [], False
        return encode_leader(header, rows)

    def _add_to_frame(
        self,
        rows: list[LeaderRow],
        payload: list[Payload],
        subscription: Subscription,
        max_bytes: int,
        now_ms: int,
        min_one_batch: bool,
    ) -> int:
        """Add the pending data of `subscription` to the frame and return its size. Requeue it if more remains."""
        partition = subscription.partition
        log = partition.log
        assert partition.role is subscription.role
        size = 0
        if subscription.next_offset < log.log_start_offset:
            # The records that the follower needs next were deleted meanwhile.
            self._cancel(subscription, Refusal.BELOW_LOG_START, now_ms)
            return 0
        if subscription.next_offset < log.purge.offset and self._has_missed_purge(subscription):
            # The follower keeps its log for as long as it may have the last copy of a batch.
            self._cancel(subscription, Refusal.LEADER_DAMAGED if log.damage() else Refusal.MISSED_PURGE, now_ms)
            return 0
        if subscription.data_due and not subscription.is_loading:
            throttles: tuple[TokenBucket, ...] = ()
            if self.broker_id not in subscription.role.isr.maximal:
                throttles = self._replicas.throttles(partition.topic, partition.partition, self.broker_id)
            pause_ms = max([throttle.deficit_ms(now_ms) for throttle in throttles]) if throttles else 0
            for throttle in throttles:
                # A bucket is charged after the read, so read only one second's worth.
                max_bytes = min(max_bytes, int(throttle.rate))
            if pause_ms > 0:
                self._schedule_resume(now_ms, min(pause_ms, PAUSE_MS_MAX))
            else:
                try:
                    result = log.read_recent(subscription.next_offset, max_bytes) or log.files.without_blocking(
                        partial(self._read, subscription, max_bytes, min_one_batch)
                    )
                except WouldBlock as blocked:
                    subscription.is_loading = True
                    subscription.role.on_loading_for(self.broker_id, is_loading=True)
                    blocked.job.on_done(partial(self._on_loaded, subscription))
                    return 0
                except Unreadable as error:
                    # The follower retries until the damage is repaired. Its other partitions are not affected.
                    self._replicas.on_storage_error(error)
                    self._cancel(subscription, Refusal.LEADER_DAMAGED, now_ms)
                    return 0
                size = len(result.data)
            if size:
                payload.append(result.data)
                subscription.sent(result.next_offset, size, now_ms)
                self._in_flight_bytes += size
                for throttle in throttles:
                    throttle.use(size, now_ms)
            if subscription.next_offset >= log.log_end_offset:
                subscription.data_due = False
            elif not subscription.queued:
                subscription.queued = True
                self._queue.append(subscription)
        high_watermark = log.high_watermark
        log_start = log.log_start_offset
        if size or high_watermark != subscription.high_watermark_sent or log_start != subscription.log_start_sent:
            rows.append((subscription.handle, high_watermark, log_start, size))
            subscription.high_watermark_sent = high_watermark
            subscription.log_start_sent = log_start
        return size

    def _has_missed_purge(self, subscription: Subscription) -> bool:
        """Return whether a follower below the purge offset may have records whose tombstones it will never get."""
        partition = subscription.partition
        is_in_sync = self.broker_id in subscription.role.isr.maximal
        return subscription.purge is not None and subscription.purge != partition.log.purge and not is_in_sync

    def _read(self, subscription: Subscription, max_bytes: int, min_one_batch: bool) -> RecordsToSend:
        partition, start = subscription.partition, subscription.next_offset
        return records_to_send(
            partition.log,
            start,
            max_bytes,
            partition.log.log_end_offset,
            min_one_batch=min_one_batch,
            on_failure=self._replicas.on_storage_error,
            verify=start < subscription.verify_until or start < partition.log.high_watermark,
        )

    def _on_loaded(self, subscription: Subscription) -> None:
        subscription.is_loading = False
        if self._is_current(subscription):
            subscription.role.on_loading_for(self.broker_id, is_loading=False)
            self.enqueue(subscription)

    def _is_current(self, subscription: Subscription) -> bool:
        """Return False for a subscription that has ended. It may still be in a queue."""
        return self._subscriptions.get(subscription.handle) is subscription
