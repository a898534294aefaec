"""The roles of a replica. A leader's has its followers, its ISR and the requests that wait. No I/O.

`Leadership` reports the events that concern the log, and a follower's `Subscription` those of its stream.
"""

from bisect import insort
from collections import deque
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from operator import attrgetter
from typing import Final

from broker.log.partition_log import PartitionLog
from broker.replication.isr import (
    CommittedIsr,
    FasterBrokers,
    IsrState,
    PendingExpand,
    PendingShrink,
    Streamless,
    may_join,
)
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicIdPartition
from cluster.metadata.commands import IsrMember, PartitionAlteration
from cluster.metadata.image import PartitionImage

#: An ISR member that has had no stream for this long does not count toward min.insync.replicas for new writes.
DISCONNECTED_MS = 2000
_END_OFFSET: Final = attrgetter("end_offset")


class FollowerProgress:
    """What a leader knows about one follower."""

    __slots__ = (
        "broker_epoch",
        "caught_up_ms",
        "disconnected_since_ms",
        "end_offset",
        "previous_ack_ms",
        "previous_leader_end_offset",
        "reached_ms",
        "request_echo",
        "waits_for_leader",
    )

    def __init__(self, now_ms: int) -> None:
        #: The follower has all records below this offset (synced, with group commit). -1 until it first reports.
        self.end_offset = -1
        #: The last time at which its end offset grew, or it echoed a frame and so had all that was sent before.
        self.reached_ms = now_ms
        self.broker_epoch = -1
        #: The last time at which it was known to have all of the leader's records.
        self.caught_up_ms = now_ms
        #: The leader's log end and the time at the previous acknowledgement. A follower that reaches this offset was
        #: caught up as of that time.
        self.previous_leader_end_offset = 0
        self.previous_ack_ms = now_ms
        #: When its stream ended. None while it has a stream.
        self.disconnected_since_ms: int | None = now_ms
        #: Sends it an echo request (a leadership check). None while it is not subscribed.
        self.request_echo: Callable[[], int] | None = None
        #: Whether its next batches wait for the leader's disk. It is not removed from the ISR meanwhile, or a leader
        #: whose disk hangs would have nobody to hand over to.
        self.waits_for_leader = False

    def on_end_offset(self, end_offset: int, leader_end_offset: int, now_ms: int) -> None:
        assert end_offset <= leader_end_offset, "a follower acknowledges only records of its leader"
        if end_offset > self.end_offset:
            self.reached_ms = now_ms
        self.end_offset = end_offset
        if end_offset >= leader_end_offset:
            self.caught_up_ms = now_ms
        elif end_offset >= self.previous_leader_end_offset:
            self.caught_up_ms = max(self.caught_up_ms, self.previous_ack_ms)
        self.previous_leader_end_offset = leader_end_offset
        self.previous_ack_ms = now_ms


@dataclass(slots=True)
class ProduceWaiter:
    """An append that completes when the high watermark, or this replica's synced offset, reaches `end_offset`."""

    end_offset: int
    deadline_ms: int
    complete: Callable[[ErrorCode], None]


@dataclass(slots=True)
class Confirmation:
    """A pending check that this replica is still the leader."""

    deadline_ms: int
    complete: Callable[[ErrorCode], None]
    #: The replicas that could be leader instead and have not confirmed yet, each with the echo number that it must
    #: return, or None while it is not subscribed.
    missing: dict[int, int | None]


@dataclass(slots=True)
class LeaderRole:
    broker_id: int
    leader_epoch: int
    #: The log end offset when the epoch began. Records below it are from earlier leaders.
    epoch_start_offset: int
    isr: IsrState
    followers: dict[int, FollowerProgress]
    #: Requests with acks=all, sorted by `end_offset`.
    waiters: deque[ProduceWaiter]
    #: Requests with acks=1 under group commit, sorted by `end_offset`.
    disk_waiters: deque[ProduceWaiter]
    #: Requests with acks=1 that were appended while another replica may have led, in the order of their arrival.
    successor_waiters: deque[ProduceWaiter] = field(default_factory=deque)
    confirmations: list[Confirmation] = field(default_factory=list)
    #: The proposal behind a pending `isr`. It is resent until the controller responds.
    proposal: PartitionAlteration | None = None
    #: The number of ISR members without a stream for longer than DISCONNECTED_MS, as of the last tick.
    disconnected: int = 0
    #: Whether another replica may have become the leader unnoticed; see `broker.replication.isolation`.
    is_isolated: bool = False
    #: Whether this leader is to leave the ISR, because its log lacks records.
    hands_over: bool = False
    #: The followers that have reported their log start offset while this leader's was unconfirmed.
    start_compared_with: frozenset[int] = frozenset()

    def take_over(self, previous: "LeaderRole") -> None:
        """Take the waiting requests of the same replica's previous epoch."""
        assert previous.leader_epoch < self.leader_epoch
        assert not self._all_waiters(), "no waiting request is dropped"
        self.waiters, self.disk_waiters = previous.waiters, previous.disk_waiters
        self.successor_waiters = previous.successor_waiters
        self.confirmations, previous.confirmations = previous.confirmations, []
        for confirmation in self.confirmations:
            confirmation.missing = dict.fromkeys(self.isr.maximal)

    def resign(self) -> None:
        waiters = self._all_waiters()
        self.waiters, self.disk_waiters, self.successor_waiters, self.confirmations = deque(), deque(), deque(), []
        for waiter in waiters:
            waiter.complete(ErrorCode.NOT_LEADER_OR_FOLLOWER)

    def retain_followers(self, image: PartitionImage, now_ms: int) -> None:
        previous = self.followers
        self.followers = {
            broker: previous.get(broker) or FollowerProgress(now_ms)
            for broker in image.replicas
            if broker != self.broker_id
        }

    # Requests that wait.

    def _all_waiters(self) -> tuple[ProduceWaiter | Confirmation, ...]:
        return (*self.waiters, *self.disk_waiters, *self.successor_waiters, *self.confirmations)

    def check_in_sync(self, min_isr: int) -> None:
        in_sync = len(self.isr.isr) - self.disconnected
        if in_sync < min_isr:
            disconnected = f", {self.disconnected} of them disconnected" if self.disconnected else ""
            raise KafkaError(
                ErrorCode.NOT_ENOUGH_REPLICAS,
                f"the ISR is {list(self.isr.isr)}{disconnected}, and min.insync.replicas is {min_isr}",
            )

    def assert_replicated(self, high_watermark: int, min_isr: int) -> None:
        """Assert the rules for an advance of the high watermark, without the code that has computed it."""
        isr = self.isr
        members = isr.isr
        assert len(members) >= min_isr, "the high watermark stands still below min.insync.replicas"
        for broker in (*members, isr.joining) if type(isr) is PendingExpand else members:
            has_records = broker == self.broker_id or self.followers[broker].end_offset >= high_watermark
            assert has_records, "the high watermark waits for every replica that may be in the ISR"

    def committed_code(self, min_isr: int) -> ErrorCode:
        if len(self.isr.isr) < min_isr:
            return ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND
        return ErrorCode.NONE

    def on_synced(self, end_offset: int) -> None:
        waiters = self.disk_waiters
        while waiters and waiters[0].end_offset <= end_offset:
            waiters.popleft().complete(ErrorCode.NONE)

    def wait_for_commit(self, waiter: ProduceWaiter) -> None:
        if self.waiters and self.waiters[-1].end_offset > waiter.end_offset:
            # A duplicate batch waits for the offset of the original.
            insort(self.waiters, waiter, key=_END_OFFSET)
        else:
            self.waiters.append(waiter)

    def wait_for_disk(self, waiter: ProduceWaiter) -> None:
        insort(self.disk_waiters, waiter, key=_END_OFFSET)

    # Checks of the leadership.

    def confirm(self, deadline_ms: int, complete: Callable[[ErrorCode], None]) -> None:
        """See `Leadership.confirm`."""
        confirmation = Confirmation(deadline_ms, complete, dict.fromkeys(self.isr.maximal))
        self.confirmations.append(confirmation)
        for broker, progress in self.followers.items():
            if broker in confirmation.missing and progress.request_echo is not None:
                confirmation.missing[broker] = progress.request_echo()
        self.check_confirmations()

    def on_followed(self, broker_id: int, request_echo: Callable[[], int]) -> None:
        """A follower has subscribed."""
        if (progress := self.followers.get(broker_id)) is not None:
            progress.request_echo, progress.waits_for_leader = request_echo, False
            for confirmation in self.confirmations:
                if broker_id in confirmation.missing:
                    confirmation.missing[broker_id] = request_echo()
            self.check_confirmations()

    def on_unfollowed(self, broker_id: int, request_echo: Callable[[], int]) -> None:
        """The subscription reported by `on_followed` has ended."""
        progress = self.followers.get(broker_id)
        if progress is not None and progress.request_echo == request_echo:
            progress.request_echo, progress.waits_for_leader = None, False
            for confirmation in self.confirmations:
                if broker_id in confirmation.missing:
                    confirmation.missing[broker_id] = None

    def on_echo(self, broker_id: int, number: int) -> None:
        """A follower has returned the echo `number`, confirming that it follows this leader."""
        for confirmation in self.confirmations:
            echo_number = confirmation.missing.get(broker_id)
            if echo_number is not None and echo_number <= number:
                del confirmation.missing[broker_id]
        self.check_confirmations()

    def check_confirmations(self) -> None:
        """Complete the confirmations that have all their echoes."""
        if not self.confirmations:
            return
        confirmed = []
        for confirmation in self.confirmations:
            confirmation.missing = {
                broker: echo_number
                for broker, echo_number in confirmation.missing.items()
                # 0 marks a follower that does not support echoes.
                if broker in self.isr.maximal and broker != self.broker_id and echo_number != 0
            }
            if not confirmation.missing:
                confirmed.append(confirmation)
        self.confirmations = [confirmation for confirmation in self.confirmations if confirmation.missing]
        for confirmation in confirmed:
            confirmation.complete(ErrorCode.NONE)

    # The followers and the ISR. `end_offset` is the leader's log end offset.

    def on_loading_for(self, broker_id: int, *, is_loading: bool) -> None:
        """The next batches of a follower have begun or ceased to wait for this broker's disk."""
        if (progress := self.followers.get(broker_id)) is not None:
            progress.waits_for_leader = is_loading

    def is_idle(self, end_offset: int, now_ms: int) -> bool:
        """Return whether timer ticks would change nothing until the next event.

        That is so if no request waits, and each follower is either in the ISR and caught up, or outside it and
        disconnected.
        """
        if self.waiters or self.disk_waiters or self.successor_waiters or self.confirmations or self.hands_over:
            return False
        isr = self.isr
        return isinstance(isr, CommittedIsr) and all(
            follower.disconnected_since_ms is None and follower.end_offset >= end_offset
            if broker in isr.isr
            else follower.disconnected_since_ms is not None
            and now_ms - follower.disconnected_since_ms > DISCONNECTED_MS
            for broker, follower in self.followers.items()
        )

    def on_tick(self, end_offset: int, now_ms: int) -> None:
        """Time out waiting requests, count disconnected followers, and mark idle followers as caught up."""
        for follower in self.followers.values():
            # A follower sends no acknowledgements while nothing is appended, but it is still caught up.
            if follower.end_offset >= end_offset and follower.disconnected_since_ms is None:
                follower.caught_up_ms = now_ms
        self.disconnected = sum(
            1
            for broker in self.isr.isr
            if (progress := self.followers.get(broker)) is not None
            and progress.disconnected_since_ms is not None
            and now_ms - progress.disconnected_since_ms > DISCONNECTED_MS
        )
        waiters = self._all_waiters()
        expired = [waiter for waiter in waiters if waiter.deadline_ms <= now_ms]
        if expired:
            self.confirmations = [waiter for waiter in self.confirmations if waiter.deadline_ms > now_ms]
            self.waiters = deque(waiter for waiter in self.waiters if waiter.deadline_ms > now_ms)
            self.disk_waiters = deque(waiter for waiter in self.disk_waiters if waiter.deadline_ms > now_ms)
            self.successor_waiters = deque(waiter for waiter in self.successor_waiters if waiter.deadline_ms > now_ms)
            for waiter in expired:
                waiter.complete(ErrorCode.REQUEST_TIMED_OUT)

    def too_slow(self, faster: FasterBrokers, min_isr: int, now_ms: int) -> tuple[int, ...]:
        """Return the replicas whose disks are far slower than those of `min_isr` members of the ISR.

        A member without a stream makes no replica leave. It keeps one out for a moment, as after a change of leader.
        """
        members = self.isr.isr
        since_ms = {broker: each.disconnected_since_ms for broker, each in self.followers.items()}
        connected = {each for each in members if since_ms.get(each) is None}
        expected = {each for each in members if now_ms - (since_ms.get(each) or now_ms) <= DISCONNECTED_MS}
        return tuple(
            broker
            for broker, others in sorted(faster.items())
            if len(others & (connected if broker in members else expected)) >= min_isr
        )

    def decide_isr(
        self,
        key: TopicIdPartition,
        log: PartitionLog,
        limit_ms: int,
        joinable: Callable[[int, int], bool],
        broker_epochs: Mapping[int, int],
        streamless: Streamless,
        min_isr: int,
        too_slow: tuple[int, ...],
    ) -> PartitionAlteration | None:
        """See `Leadership.decide_isr`. A follower lags if it was last caught up before `limit_ms`.

        Differs from Kafka, whose leader removes the live followers that cannot reach it, and then refuses all writes.
        """
        if not isinstance(self.isr, CommittedIsr):
            return self.proposal
        assert self.proposal is None, "one ISR change is pending at a time"
        committed = self.isr
        pending: PendingExpand | PendingShrink
        joining = self._joining(committed, joinable, log.high_watermark, limit_ms, too_slow)
        slow_member = next((each for each in too_slow if each in committed.isr), None)
        hands_over, self.hands_over = self.hands_over, False
        needed = self._needed_without_stream(committed, streamless, min_isr)
        is_unreachable = bool(needed) and max(needed.values()) <= streamless.alive_since_ms
        if (hands_over or is_unreachable) and len(committed.isr) > 1:
            pending, slow_member = PendingShrink(committed=committed, leaving=(self.broker_id,)), None
        elif slow_member is not None:
            pending = PendingShrink(committed=committed, leaving=(slow_member,))
        elif joining is not None:
            pending = PendingExpand(committed=committed, joining=joining)
        else:
            leaving = tuple(
                each for each in self._leaving(committed, log.log_end_offset, limit_ms) if each not in needed
            )
            if not leaving:
                return None
            pending = PendingShrink(committed=committed, leaving=leaving)
        assert pending.proposed, "an ISR is never empty"
        self.isr = pending
        self.proposal = PartitionAlteration(
            topic_id=key.topic_id,
            partition=key.partition,
            leader_epoch=self.leader_epoch,
            partition_epoch=committed.partition_epoch,
            isr=tuple(
                IsrMember(broker_id=broker, broker_epoch=self._epoch_of(broker, broker_epochs))
                for broker in pending.proposed
            ),
            is_unreachable=is_unreachable,
            is_disk_slow=slow_member is not None,
        )
        return self.proposal

    def _needed_without_stream(self, committed: CommittedIsr, streamless: Streamless, min_isr: int) -> dict[int, int]:
        """Return since when each live ISR member has had no stream, if writes are impossible without those members."""
        since_ms = {
            broker: progress.disconnected_since_ms
            for broker, progress in self.followers.items()
            if progress.disconnected_since_ms is not None and broker in streamless.brokers and broker in committed.isr
        }
        return since_ms if len(committed.isr) - len(since_ms) < min_isr else {}

    def _joining(
        self,
        committed: CommittedIsr,
        joinable: Callable[[int, int], bool],
        high_watermark: int,
        limit_ms: int,
        too_slow: tuple[int, ...],
    ) -> int | None:
        for broker, progress in self.followers.items():
            if (
                broker not in committed.isr
                and broker not in too_slow
                # Differs from Kafka: a follower that would be removed again at once does not join.
                and progress.caught_up_ms >= limit_ms
                and may_join(progress.end_offset, high_watermark, self.epoch_start_offset)
                and joinable(broker, progress.broker_epoch)
            ):
                return broker
        return None

    def _leaving(self, committed: CommittedIsr, end_offset: int, limit_ms: int) -> tuple[int, ...]:
        return tuple(
            broker
            for broker in committed.isr
            if broker != self.broker_id
            and (progress := self.followers.get(broker)) is not None
            and progress.end_offset < end_offset
            and progress.caught_up_ms < limit_ms
            and not progress.waits_for_leader
        )

    def _epoch_of(self, broker: int, broker_epochs: Mapping[int, int]) -> int:
        """Return the broker epoch to propose: the one that the follower reported, or else the one in the image."""
        progress = self.followers.get(broker)
        if progress is not None and progress.broker_epoch >= 0:
            return progress.broker_epoch
        return broker_epochs.get(broker, -1)


@dataclass(frozen=True, slots=True)
class FollowerRole:
    leader_epoch: int
    #: NO_LEADER while there is none.
    leader: int


def check_epoch(role: LeaderRole | FollowerRole, current_leader_epoch: int) -> None:
    if current_leader_epoch != role.leader_epoch:
        older = current_leader_epoch < role.leader_epoch
        raise KafkaError(
            ErrorCode.FENCED_LEADER_EPOCH if older else ErrorCode.UNKNOWN_LEADER_EPOCH,
            f"the leader epoch is {role.leader_epoch}, but the request has {current_leader_epoch}",
        )
