"""The leader's half of one replication stream: which partitions a follower subscribed to, and what it is owed.

A state machine: frames in, frames out. It builds a frame only when the stream can take one, so that whatever was
appended meanwhile, by any connection and to any partition, leaves together. After a small frame it also waits for the
follower's acknowledgement, for a few milliseconds at most: many small requests then share one frame, one write on the
follower and one acknowledgement. Never sleeps; never sends.
"""

from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from broker.log.file_records import records_to_send
from broker.quotas.token_bucket import Share
from broker.replication.frames import (
    Acknowledgement,
    FrameError,
    LeaderRow,
    decode_follower_frame,
    decode_short_follower_frame,
    encode_leader_header,
    encode_short_leader_header,
    is_short,
)
from broker.replication.partition import Partition
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicIdPartition, Uuid
from cluster.rpc.replication_pb2 import FollowerFrame, LeaderFrame, Refusal, Subscribe
from cluster.seams import Buffer, Payload

#: Partitions that one follower may follow on one stream.
SUBSCRIPTIONS_MAX = 100_000
#: Who is held back is looked at again after this time, as rates may change.
PAUSE_MS_MAX = 1000
#: Below so many bytes of batches, a frame costs more than its content, and the next one waits for its acknowledgement.
SMALL_FRAME_BYTES = 16 * 1024


@dataclass(frozen=True, slots=True, kw_only=True)
class SessionLimits:
    #: Soft limit of the batches in one frame: the first of a partition goes whole.
    frame_bytes: int
    #: Bytes sent and not yet acknowledged, from which no more are sent.
    in_flight_bytes: int
    #: Refusals that may wait to be sent when more requests come: as many as a whole round of subscriptions, twice.
    refusals: int = 2 * SUBSCRIPTIONS_MAX


class Subscription:
    """One partition of one follower; wakes its session when there is more to send."""

    __slots__ = (
        "_in_flight",
        "data_due",
        "handle",
        "high_watermark_sent",
        "log_start_sent",
        "next_offset",
        "partition",
        "queued",
        "session",
    )

    def __init__(self, session: "LeaderSession", handle: int, partition: Partition, next_offset: int) -> None:
        self.session = session
        self.handle = handle
        self.partition = partition
        #: First offset that was not sent yet.
        self.next_offset = next_offset
        self.high_watermark_sent = -1
        self.log_start_sent = -1
        #: Whether it stands in the session's queue, and whether for records or only for its offsets.
        self.queued = False
        self.data_due = False
        #: (end offset, bytes) of what was sent and not acknowledged.
        self._in_flight: deque[tuple[int, int]] = deque()

    def on_append(self) -> None:
        if not self.data_due:
            self.data_due = True
            self.session.enqueue(self)

    def on_high_watermark(self) -> None:
        if not self.queued:
            self.session.enqueue_offsets(self)

    def on_role_change(self) -> None:
        self.session.on_role_change(self)

    def ask_echo(self) -> int:
        """Have the follower say that it still follows this leader.

        Returns the number with which `Partition.on_echo` hears of it; 0 for a follower of an earlier release, which
        cannot say so.
        """
        return self.session.ask_echo(self)

    def sent(self, end_offset: int, size: int) -> None:
        self.next_offset = end_offset
        self._in_flight.append((end_offset, size))

    def acknowledged(self, end_offset: int) -> int:
        """Bytes that are no longer in flight."""
        freed = 0
        in_flight = self._in_flight
        while in_flight and in_flight[0][0] <= end_offset:
            freed += in_flight.popleft()[1]
        return freed

    def unacknowledged_bytes(self) -> int:
        return sum(size for _, size in self._in_flight)


class LeaderSession:
    """One follower, identified by its broker id and epoch.

    `find` gives the local replica of a partition. `wake` is called when `next_frame` has something; `wake_later` when
    that may wait a few milliseconds: offsets without records, or records behind an unacknowledged small frame;
    `wake_after` when `on_pause_end` is due in so many ms. `shares` tells what throttles a follower of a partition that
    is behind. `on_failure` hears of a log that cannot be read while it is being sent.
    """

    def __init__(
        self,
        *,
        broker_id: int,
        broker_epoch: int,
        find: Callable[[TopicIdPartition], Partition | None],
        limits: SessionLimits,
        wake: Callable[[], None],
        wake_later: Callable[[], None],
        wake_after: Callable[[float], object],
        shares: Callable[[str, int, int], tuple[Share, ...]],
        on_failure: Callable[[OSError], None],
    ) -> None:
        self._on_failure = on_failure
        self.broker_id = broker_id
        self.broker_epoch = broker_epoch
        self._find = find
        self._limits = limits
        self._wake = wake
        self._wake_later = wake_later
        self._wake_after = wake_after
        self._shares = shares
        self._subscriptions: dict[int, Subscription] = {}
        #: What the follower's Hello says that it can do. One of an earlier release may do neither.
        self._echoes = False
        self._reads_short_frames = False
        #: The latest number that it was, or is to be, asked to send back, and whether that is still due.
        self._echo = 0
        self._echo_due = False
        #: For which subscriptions, in order of the numbers.
        self._asked: deque[tuple[int, Subscription]] = deque()
        self._queue: deque[Subscription] = deque()
        self._refusals: list[Refusal] = []
        #: When `wake_after` is to call.
        self._resumes_ms = 0.0
        #: 0 <= in_flight; data is held back while it is at the limit.
        self._in_flight_bytes = 0
        #: The last frame with records was small and no acknowledgement has come since; and records wait for that.
        self._awaits_acknowledgement = False
        self._records_wait = False
        #: The frame being built has records that the follower acknowledges only when they are on its disk.
        self._needs_sync = False

    def receive(self, frame: Buffer, now_ms: int) -> None:
        """A frame of either kind, as it was received. Raises FrameError."""
        if is_short(frame):
            self._on_acknowledgements(decode_short_follower_frame(frame), now_ms)
        else:
            self.on_frame(decode_follower_frame(frame), now_ms)

    def on_frame(self, frame: FollowerFrame, now_ms: int) -> None:
        """What the follower says. Raises FrameError when it breaks the protocol, or asks and does not take answers."""
        if len(self._refusals) > self._limits.refusals:
            raise FrameError(f"{len(self._refusals)} refusals wait to be taken")
        self._echoes |= frame.hello.echoes
        self._reads_short_frames |= frame.hello.reads_short_frames
        for handle in frame.unsubscribe:
            self._end(handle, now_ms)
        for request in frame.subscribe:
            self._subscribe(request, now_ms)
        self._on_acknowledgements(list(zip(frame.ack_handles, frame.ack_offsets, strict=True)), now_ms)
        while self._asked and self._asked[0][0] <= frame.echo:
            number, subscription = self._asked.popleft()
            if subscription.handle in self._subscriptions:
                subscription.partition.on_echo(self.broker_id, number)

    def close(self, now_ms: int) -> None:
        """The stream ended."""
        for handle in tuple(self._subscriptions):
            self._end(handle, now_ms)

    def ask_echo(self, subscription: Subscription) -> int:
        """See `Subscription.ask_echo`."""
        if not self._echoes:
            return 0
        if not self._echo_due:
            self._echo += 1
            self._echo_due = True
            self._wake()
        self._asked.append((self._echo, subscription))
        return self._echo

    def _resume(self, now_ms: int, pause_ms: float) -> None:
        """Look again after a pause. Whoever has to wait longer than others is looked at with them, and waits on."""
        if not now_ms < self._resumes_ms <= now_ms + pause_ms:
            self._resumes_ms = now_ms + pause_ms
            self._wake_after(pause_ms)

    def on_pause_end(self) -> None:
        """A timer of `wake_after` has fired. It may be early by `now_ms`, and the rest of the pause needs a new one."""
        self._resumes_ms = 0.0
        self._wake()

    # What Subscription calls.

    def enqueue(self, subscription: Subscription) -> None:
        if not subscription.queued:
            subscription.queued = True
            self._queue.append(subscription)
        if not self._awaits_acknowledgement:
            self._wake()
        elif not self._records_wait:
            self._records_wait = True
            self._wake_later()

    def enqueue_offsets(self, subscription: Subscription) -> None:
        subscription.queued = True
        self._queue.append(subscription)
        self._wake_later()

    def on_role_change(self, subscription: Subscription) -> None:
        self._drop(subscription.handle)
        self._refuse(subscription.handle, ErrorCode.NOT_LEADER_OR_FOLLOWER)

    # Subscribing.

    def _subscribe(self, request: Subscribe, now_ms: int) -> None:
        if request.handle in self._subscriptions or len(self._subscriptions) >= SUBSCRIPTIONS_MAX:
            raise FrameError(f"handle {request.handle} is in use, or {SUBSCRIPTIONS_MAX} partitions are followed")
        if len(request.topic_id) != 16 or not 0 <= request.acked_offset <= request.end_offset:
            raise FrameError("a subscription with a bad topic id or offset")
        partition = self._find(TopicIdPartition(Uuid(request.topic_id), request.partition))
        if partition is None:
            self._refuse(request.handle, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
            return
        try:
            role = partition.leader_role(request.leader_epoch)
        except KafkaError as error:
            self._refuse(request.handle, error.code)
            return
        if self.broker_id not in role.followers:
            self._refuse(request.handle, ErrorCode.UNKNOWN_LEADER_EPOCH)
            return
        if self._diverges(partition, request):
            return
        subscription = Subscription(self, request.handle, partition, request.end_offset)
        self._subscriptions[request.handle] = subscription
        partition.watchers[subscription] = None
        partition.on_follower_end_offset(self.broker_id, self.broker_epoch, request.acked_offset, now_ms)
        partition.on_followed(self.broker_id, subscription.ask_echo)
        subscription.on_append()

    def _diverges(self, partition: Partition, request: Subscribe) -> bool:
        """Refuse a follower whose log is not a prefix of the leader's (KIP-101, KIP-279, KIP-595)."""
        log = partition.log
        if request.end_offset < log.log_start_offset:
            self._refuse(request.handle, ErrorCode.OFFSET_OUT_OF_RANGE, log_start_offset=log.log_start_offset)
            return True
        if request.last_epoch < 0:
            # Nothing in the follower's log, so nothing can differ; but it may begin beyond the leader's end.
            epoch, end_offset = -1, log.log_end_offset
        else:
            epoch, end_offset = log.end_offset_for_epoch(request.last_epoch)
        if epoch == request.last_epoch and request.end_offset <= end_offset:
            return False
        refusal = Refusal(handle=request.handle, diverging=True, diverging_epoch=epoch, diverging_end_offset=end_offset)
        self._refusals.append(refusal)
        self._wake()
        return True

    def _refuse(self, handle: int, code: ErrorCode, log_start_offset: int = -1) -> None:
        self._refusals.append(Refusal(handle=handle, error_code=code, log_start_offset=log_start_offset))
        self._wake()

    def _end(self, handle: int, now_ms: int) -> None:
        """The follower does not follow any more, unless it has subscribed on another stream meanwhile."""
        subscription = self._drop(handle)
        if subscription is None:
            return
        partition = subscription.partition
        if not any(isinstance(w, Subscription) and w.session.broker_id == self.broker_id for w in partition.watchers):
            partition.on_follower_gone(self.broker_id, self.broker_epoch, now_ms)

    def _drop(self, handle: int) -> Subscription | None:
        """Returns it, if there was one."""
        subscription = self._subscriptions.pop(handle, None)
        if subscription is None:
            return None
        subscription.partition.watchers.pop(subscription, None)
        subscription.partition.on_unfollowed(self.broker_id, subscription.ask_echo)
        if subscription.queued:
            self._queue.remove(subscription)
        self._release(subscription.unacknowledged_bytes())
        return subscription

    # Acknowledgements.

    def _on_acknowledgements(self, acknowledgements: list[Acknowledgement], now_ms: int) -> None:
        self._awaits_acknowledgement = False
        if self._records_wait:
            self._wake()
        for handle, end_offset in acknowledgements:
            subscription = self._subscriptions.get(handle)
            if subscription is None:
                continue
            if end_offset > subscription.next_offset:
                raise FrameError(f"offset {end_offset} is acknowledged, {subscription.next_offset} was not sent yet")
            self._release(subscription.acknowledged(end_offset))
            subscription.partition.on_follower_end_offset(self.broker_id, self.broker_epoch, end_offset, now_ms)

    def _release(self, size: int) -> None:
        """So many bytes are no longer in flight."""
        held_back = self._in_flight_bytes >= self._limits.in_flight_bytes
        self._in_flight_bytes -= size
        if held_back and self._queue:
            self._wake()

    # Sending.

    def next_frame(self, now_ms: int) -> bytes | Sequence[Payload] | None:
        """The next frame to send, in pieces if some of it is still on the disk; None when nothing is due.

        When more may be due, `wake` is called. Raises OSError when a log cannot be read.
        """
        limits = self._limits
        self._records_wait = self._needs_sync = False
        if self._in_flight_bytes >= limits.in_flight_bytes and not (self._refusals or self._echo_due):
            return None
        rows: list[LeaderRow] = []
        payload: list[Payload] = []
        room = limits.frame_bytes
        for _ in range(len(self._queue)):
            if room <= 0:
                break
            room -= self._add(rows, payload, self._queue.popleft(), room, now_ms)
        if not rows and not self._refusals and not self._echo_due:
            return None
        if self._queue:
            self._wake()
        if payload:
            self._awaits_acknowledgement = limits.frame_bytes - room < SMALL_FRAME_BYTES and not self._needs_sync
        payload.insert(0, self._header(rows))
        whole = [piece for piece in payload if isinstance(piece, bytes)]
        return b"".join(whole) if len(whole) == len(payload) else payload

    def _header(self, rows: list[LeaderRow]) -> bytes:
        """With the refusals and the echo that are due."""
        if self._reads_short_frames and not (self._refusals or self._echo_due):
            return encode_short_leader_header(rows)
        header = LeaderFrame(refusals=self._refusals, echo=self._echo if self._echo_due else 0)
        self._refusals, self._echo_due = [], False
        return encode_leader_header(header, rows)

    def _add(
        self, rows: list[LeaderRow], payload: list[Payload], subscription: Subscription, room: int, now_ms: int
    ) -> int:
        """Add what `subscription` is due; returns its bytes. Queues it again when something is left."""
        subscription.queued = False
        partition = subscription.partition
        log = partition.log
        size = 0
        if subscription.next_offset < log.log_start_offset:
            # What it needs next was deleted meanwhile.
            self._end(subscription.handle, now_ms)
            self._refuse(subscription.handle, ErrorCode.OFFSET_OUT_OF_RANGE, log.log_start_offset)
            return 0
        if subscription.data_due:
            shares = self._shares(partition.topic, partition.partition, self.broker_id)
            if shares and self.broker_id in partition.leader_role().isr.maximal:
                shares = ()
            pause_ms = max([share.owes_ms(now_ms) for share in shares]) if shares else 0
            if pause_ms > 0:
                self._resume(now_ms, min(pause_ms, PAUSE_MS_MAX))
            else:
                start, end = subscription.next_offset, log.log_end_offset
                result = records_to_send(log, start, room, end, min_one_batch=True, on_failure=self._on_failure)
                size = len(result.data)
            if size:
                payload.append(result.data)
                subscription.sent(result.next_offset, size)
                self._in_flight_bytes += size
                self._needs_sync |= partition.config.group_commit
                for share in shares:
                    share.use(size, now_ms)
            if subscription.next_offset < log.log_end_offset:
                subscription.queued = True
                self._queue.append(subscription)
            else:
                subscription.data_due = False
        high_watermark = partition.high_watermark
        log_start = log.log_start_offset
        if size or high_watermark != subscription.high_watermark_sent or log_start != subscription.log_start_sent:
            rows.append((subscription.handle, high_watermark, log_start, size))
            subscription.high_watermark_sent = high_watermark
            subscription.log_start_sent = log_start
        return size
