"""What the leader of a partition does in one leader epoch: appends, the high watermark, and changes of the ISR.

A state machine over its log. The caller reports events and the time; a leadership never sends or reads a clock. It
raises `KafkaError`, and passes an OSError of the log on. Sources: KIP-207, KIP-497, KIP-903, KIP-966.
"""

from collections import deque
from collections.abc import Callable, Container, Mapping
from typing import Final

from broker.log.append.validator import AppendOrigin
from broker.log.partition_log import AppendInfo, PartitionLog
from broker.peer_state.lease import Lease
from broker.replication import takeover
from broker.replication.config import ReplicationConfig
from broker.replication.full_disks import FullDisks, may_use_reserve
from broker.replication.isr import (
    NO_SLOW_DISKS,
    NO_STREAMLESS,
    CommittedIsr,
    FasterBrokers,
    PendingExpand,
    Streamless,
    advanced_high_watermark,
    committed_epoch,
    counted_replicas,
)
from broker.replication.roles import FollowerProgress, LeaderRole, ProduceWaiter
from broker.replication.watchers import Watchers
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicIdPartition
from cluster.metadata.commands import PartitionAlteration
from cluster.metadata.image import PartitionImage
from cluster.metadata.results import AlteredPartition

#: `acks` of a produce request that waits for the whole ISR.
ACKS_ALL: Final = -1
#: `acks` of a produce request that waits for the leader only.
ACKS_LEADER: Final = 1

#: The controller usually gives a partition back within this time after its preferred replica has caught up.
PREFERRED_ELECTION_MS: Final = 5000

#: Errors of an ISR change that mean the controller has a newer ISR, which a later image will deliver.
_ISR_OUTDATED = frozenset(
    (
        ErrorCode.FENCED_LEADER_EPOCH,
        ErrorCode.INVALID_UPDATE_VERSION,
        ErrorCode.NEW_LEADER_ELECTED,
        ErrorCode.UNKNOWN_TOPIC_ID,
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    )
)
#: Errors of an ISR change that mean the controller's ISR is unchanged.
_ISR_REJECTED = frozenset((ErrorCode.INELIGIBLE_REPLICA, ErrorCode.INVALID_REQUEST, ErrorCode.OPERATION_NOT_ATTEMPTED))


class ActiveLeaderships:
    """The leaderships of a broker that need timer ticks. Most are idle and need none."""

    __slots__ = ("leaderships", "on_first", "ticked_ms")

    def __init__(self, on_first: Callable[[], None]) -> None:
        #: An ordered set, by time of activation.
        self.leaderships: dict[Leadership, None] = {}
        #: The followers of all idle leaderships were caught up as of this time.
        self.ticked_ms = 0
        #: Called before a leadership is added to an empty set, which gets no ticks.
        self.on_first = on_first

    def tick(self, now_ms: int) -> None:
        self.ticked_ms = now_ms
        for leadership in tuple(self.leaderships):
            leadership.on_tick(now_ms)
            if leadership.is_idle(now_ms):
                self.leaderships.pop(leadership, None)


class Leadership:
    """Call `begin` first. No method may be called after `end`, except for `on_isr_response`."""

    def __init__(
        self,
        *,
        key: TopicIdPartition,
        log: PartitionLog,
        image: PartitionImage,
        config: ReplicationConfig,
        watchers: Watchers,
        active: ActiveLeaderships,
        full_disks: FullDisks,
        lease: Lease,
    ) -> None:
        self._lease = lease
        self._expects_election_until_ms: int | None = None
        self.log = log
        isr = CommittedIsr(isr=tuple(sorted(image.isr)), partition_epoch=image.partition_epoch)
        self.role = LeaderRole(image.leader, image.leader_epoch, log.log_end_offset, isr, {}, deque(), deque())
        #: min.insync.replicas, capped at the number of replicas that count for it (see `counted_replicas`).
        self.min_isr = 1
        self._key = key
        self._image = image
        self._config = config
        self._watchers = watchers
        self._active = active
        self._full_disks = full_disks

    def begin(self, previous: "Leadership | None", now_ms: int) -> None:
        """`previous` is the leadership of the same replica in the epoch before, whose requests go on waiting.

        Failing them would let the producer's next batch overtake them.
        """
        if previous is not None:
            self.role.take_over(previous.role)
            previous._leave()
        self.on_image(self._image, now_ms)

    def end(self) -> None:
        """Fail the waiting requests."""
        self._leave()
        self.role.resign()

    def _leave(self) -> None:
        self._active.leaderships.pop(self, None)
        # The response to a proposal may still arrive.
        self.role.proposal = None

    def on_image(self, image: PartitionImage, now_ms: int) -> None:
        """Take another image of the same leader epoch."""
        self._image = image
        self._limit_min_isr()
        self.mark_active()
        self._on_isr_committed(image.isr, image.partition_epoch)
        self.role.retain_followers(image, now_ms)
        # The image may have lowered `min_isr` without changing the ISR.
        self._advance_high_watermark()

    def on_config(self, config: ReplicationConfig) -> None:
        previous, self._config = self._config, config
        self._limit_min_isr()
        self.mark_active()
        if config.mirror_switch != previous.mirror_switch:
            takeover.forget_mirrored_producers(self.log, config)
        self.on_durable()

    def _limit_min_isr(self) -> None:
        self.min_isr = min(self._config.min_insync_replicas, counted_replicas(self._image, self.role.isr))

    def _full_eligible_replicas(self) -> tuple[int, ...]:
        """Return the replicas outside a too small ISR that count for the records which end transactions.

        Those are all last eligible replicas, if their disks are full. The high watermark waits for each of them, so
        that any replica which the controller may elect still has all committed records.
        """
        image, isr = self._image, self.role.isr
        # An older image, or a pending change, may hide an eligible replica.
        is_current = isinstance(isr, CommittedIsr) and isr.partition_epoch == image.partition_epoch
        if not (self._full_disks.brokers and is_current and len(isr.isr) < self.min_isr):
            return ()
        eligible = image.last_eligible
        return eligible if self._full_disks.brokers.issuperset(eligible) and may_use_reserve(self.log, image) else ()

    @property
    def uses_reserve(self) -> bool:
        """Whether an append would need a full disk, so that only records which end transactions may be written."""
        return self._full_disks.includes_own or bool(self._full_eligible_replicas())

    def successors(self) -> dict[int, FollowerProgress]:
        """Return the followers that could win a clean election."""
        electable = (*self.role.isr.maximal, *self._image.elr)
        return {broker: each for broker, each in self.role.followers.items() if broker in electable}

    def may_be_replaced(self, now_ms: int) -> bool:
        """Return whether another replica may lead before this one hears of that."""
        until_ms = self._expects_election_until_ms
        return self._lease.is_in_doubt(now_ms) or (until_ms is not None and now_ms < until_ms)

    def _is_last_alive(self) -> bool:
        return self._lease.dead_brokers.issuperset(self.successors())

    def set_isolated(self, *, on: bool) -> None:
        """Refuse writes before they are appended, and end the requests that wait for the followers."""
        role = self.role
        was_isolated, role.is_isolated = role.is_isolated, on
        while on and role.waiters:
            role.waiters.popleft().complete(ErrorCode.NOT_LEADER_OR_FOLLOWER)
        while on and role.successor_waiters and not self._is_last_alive():
            role.successor_waiters.popleft().complete(ErrorCode.NOT_LEADER_OR_FOLLOWER)
        if on and not was_isolated:
            self._notify_high_watermark()

    def _notify_high_watermark(self) -> None:
        for watcher in tuple(self._watchers):
            watcher.on_high_watermark()

    # Writing.

    def append(
        self,
        batches: bytearray | memoryview,
        acks: int,
        wall_ms: int,
        *,
        origin: AppendOrigin = AppendOrigin.CLIENT,
        transaction_verified: bool = False,
    ) -> AppendInfo:
        """Append what a client or a coordinator sent. For acks=all the caller then waits with `wait_for`.

        `origin` and `transaction_verified` are for the log; see `PartitionLog.append_as_leader`.
        Raises NOT_ENOUGH_REPLICAS before anything is written, NOT_LEADER_OR_FOLLOWER, and the validator's errors.
        """
        role = self.role
        self.check_writable()
        self.mark_active()
        if self._full_disks.brokers and (eligible := self._full_eligible_replicas()):
            # Clients are refused with any acks, because the full followers would have to copy their batches first.
            role.check_in_sync(self.min_isr - (len(eligible) if origin is AppendOrigin.COORDINATOR else 0))
        elif acks == ACKS_ALL:
            role.check_in_sync(self.min_isr)
        if role.is_isolated and (acks == ACKS_ALL or not self._is_last_alive()):
            raise self._isolation_error()
        info = self.log.append_as_leader(
            batches, role.leader_epoch, wall_ms, origin=origin, transaction_verified=transaction_verified
        )
        if not info.duplicate:
            for watcher in self._watchers:
                watcher.on_append()
            if len(role.isr.maximal) == 1:
                self._advance_high_watermark()
        return info

    def on_copied(self) -> None:
        """`copied_logs` has appended to the log."""
        for watcher in self._watchers:
            watcher.on_append()
        self._advance_high_watermark()

    def check_writable(self) -> None:
        """Raise POLICY_VIOLATION if clients may not change this log."""
        if self._config.is_read_only:
            raise takeover.read_only_error(self.log.partition.topic)

    def check_append(self) -> None:
        """Raise the errors that `append` with acks=all would raise for any batch of a coordinator."""
        self.check_writable()
        counted = len(self._full_eligible_replicas()) if self._full_disks.brokers else 0
        self.role.check_in_sync(self.min_isr - counted)
        if self.role.is_isolated:
            raise self._isolation_error()

    def _isolation_error(self) -> KafkaError:
        return KafkaError(
            ErrorCode.NOT_LEADER_OR_FOLLOWER,
            f"this broker reaches neither the controllers nor the followers of {self.log.partition}, "
            "and may no longer be its leader",
        )

    # Waiting.

    def wait_for(self, end_offset: int, deadline_ms: int, complete: Callable[[ErrorCode], None]) -> None:
        """Call `complete` once, now or later: when all records below `end_offset` are committed, or never will be."""
        self.mark_active()
        if end_offset <= self.log.high_watermark:
            complete(self.role.committed_code(self.min_isr))
        else:
            self.role.wait_for_commit(ProduceWaiter(end_offset, deadline_ms, complete))

    def wait_for_disk(self, end_offset: int, deadline_ms: int, complete: Callable[[ErrorCode], None]) -> None:
        """Call `complete` once, now or later, when all records below `end_offset` are synced on this replica.

        This serves acks=1 with group commit. As in Kafka, acknowledged records then survive a power loss of the leader.
        """
        self.mark_active()
        if end_offset <= self._written_end_offset:
            complete(ErrorCode.NONE)
        else:
            self.role.wait_for_disk(ProduceWaiter(end_offset, deadline_ms, complete))

    def wait_for_successors(self, end_offset: int, deadline_ms: int, complete: Callable[[ErrorCode], None]) -> None:
        """Call `complete` once, when no replica that may lead by now lacks the records below `end_offset`.

        This serves acks=1 while `may_be_replaced`. The high watermark would not do, as it stands still below
        min.insync.replicas, and behind a dead follower that no controller removes from the ISR.
        """
        self.mark_active()
        self.role.successor_waiters.append(ProduceWaiter(end_offset, deadline_ms, complete))
        self._release_successor_waiters()

    def _release_successor_waiters(self, ruled_out: Container[int] = ()) -> None:
        """`ruled_out` are the followers that are known not to lead."""
        offsets = (each.end_offset for broker, each in self.successors().items() if broker not in ruled_out)
        lowest, waiters = min(offsets, default=self.log.log_end_offset), self.role.successor_waiters
        while waiters and waiters[0].end_offset <= lowest:
            waiters.popleft().complete(ErrorCode.NONE)

    def confirm(self, deadline_ms: int, complete: Callable[[ErrorCode], None]) -> None:
        """Check that this replica is still the leader, and call `complete` once with the outcome, now or later.

        A leader that is partitioned from the controllers and the other replicas does not learn that it was replaced.
        Any successor comes from the ISR, so every ISR member must confirm that it still follows. Eligible leader
        replicas (KIP-966) are not asked: most of them are down, and a successor among them commits nothing without
        this replica until its ISR has grown.
        """
        self.mark_active()
        self.role.confirm(deadline_ms, complete)

    def mark_active(self) -> None:
        """Mark this leadership as needing timer ticks."""
        active = self._active
        if self not in active.leaderships:
            if not active.leaderships:
                active.on_first()
            active.leaderships[self] = None
            # Catch up on the ticks that were skipped while it was idle.
            for follower in self.role.followers.values():
                if follower.disconnected_since_ms is None:
                    follower.caught_up_ms = max(follower.caught_up_ms, active.ticked_ms)

    def is_idle(self, now_ms: int) -> bool:
        return self.role.is_idle(self.log.log_end_offset, now_ms)

    def on_tick(self, now_ms: int) -> None:
        if self.role.successor_waiters:
            self._release_successor_waiters(
                self._lease.dead_brokers if self.may_be_replaced(now_ms) else self.role.followers
            )
        self.role.on_tick(self.log.log_end_offset, now_ms)
        if self._full_disks.brokers:
            # A follower may have acknowledged its records before the metadata said that its disk is full.
            self._advance_high_watermark()

    # Replication.

    def on_follower_end_offset(self, broker_id: int, broker_epoch: int, end_offset: int, now_ms: int) -> None:
        """A follower has reported that it has all records below `end_offset`."""
        progress = self.role.followers.get(broker_id)
        # A report from before the follower's restart may name records that the restart has lost (KIP-903).
        if progress is not None and broker_epoch >= progress.broker_epoch:
            self.mark_active()
            progress.broker_epoch = broker_epoch
            progress.disconnected_since_ms = None
            progress.on_end_offset(end_offset, self.log.log_end_offset, now_ms)
            self._advance_high_watermark()
            if self.role.successor_waiters:
                self._release_successor_waiters()

    def on_follower_disconnected(self, broker_id: int, broker_epoch: int, now_ms: int) -> None:
        """The follower's stream ended."""
        self.mark_active()
        progress = self.role.followers.get(broker_id)
        if progress is not None and progress.broker_epoch == broker_epoch and progress.disconnected_since_ms is None:
            progress.disconnected_since_ms = now_ms

    def on_durable(self) -> None:
        """More of the log has been synced."""
        self._advance_high_watermark()
        self.role.on_synced(self._written_end_offset)

    @property
    def _written_end_offset(self) -> int:
        return self.log.durable_end_offset if self._config.group_commit else self.log.log_end_offset

    def _advance_high_watermark(self) -> None:
        role, lowest = self.role, self._written_end_offset
        followers, min_isr = role.followers, self.min_isr
        if self._full_disks.brokers:
            for broker in self._full_eligible_replicas():
                progress = followers.get(broker)
                lowest = min(lowest, progress.end_offset if progress and progress.disconnected_since_ms is None else -1)
                min_isr -= 1
        for broker in role.isr.maximal:
            if broker != role.broker_id:
                progress = followers.get(broker)
                end_offset = -1 if progress is None else progress.end_offset
                if end_offset < lowest:
                    lowest = end_offset
        if lowest <= self.log.high_watermark:
            return
        new = advanced_high_watermark(self.log.high_watermark, (lowest,), len(role.isr.isr), min_isr)
        if new == self.log.high_watermark:
            return
        role.assert_replicated(new, min_isr)
        self.log.on_high_watermark(new)
        waiters = role.waiters
        if waiters and waiters[0].end_offset <= new:
            code = role.committed_code(min_isr)
            while waiters and waiters[0].end_offset <= new:
                waiters.popleft().complete(code)
        self._notify_high_watermark()

    def is_awaited_by_followers(self, end_offset: int) -> bool:
        """Return whether an in-sync follower has yet to get the records below `end_offset`."""
        role = self.role
        return any(
            broker in role.isr.isr and 0 <= each.end_offset < end_offset for broker, each in role.followers.items()
        )

    def followers_waiting_since(self, since_ms: int) -> set[int]:
        """Return the followers that could lead, and that have been asking for records they lack since `since_ms`."""
        role = self.role
        return {
            broker
            for broker, each in role.followers.items()
            if (broker in role.isr.isr or broker in self._image.elr)
            and 0 <= each.end_offset < self.log.log_end_offset
            and each.caught_up_ms <= since_ms
            and (each.disconnected_since_ms is None or each.disconnected_since_ms > since_ms)
            and not each.waits_for_leader
        }

    @property
    def lowest_connected_offset(self) -> int:
        """The offset below which the records are committed, and on all connected followers."""
        connected = [each.end_offset for each in self.role.followers.values() if each.disconnected_since_ms is None]
        return min([self.log.high_watermark, *connected])

    # The ISR.

    def decide_isr(
        self,
        now_ms: int,
        joinable: Callable[[int, int], bool],
        broker_epochs: Mapping[int, int],
        streamless: Streamless = NO_STREAMLESS,
        faster: FasterBrokers = NO_SLOW_DISKS,
    ) -> PartitionAlteration | None:
        """Return the ISR change that is due, or None. The same change is returned until it gets a response.

        `joinable(broker_id, broker_epoch)` says whether a broker's current incarnation may be in an ISR (KIP-841).
        """
        limit_ms = now_ms - self._config.replica_lag_time_max_ms
        too_slow = self.role.too_slow(faster, self.min_isr, now_ms) if faster and self._config.group_commit else ()
        proposal = self.role.decide_isr(
            self._key, self.log, limit_ms, joinable, broker_epochs, streamless, self.min_isr, too_slow
        )
        if isinstance(self.role.isr, PendingExpand) and self.role.isr.joining == self._image.replicas[0]:
            self._expects_election_until_ms = now_ms + PREFERRED_ELECTION_MS
        return proposal

    def on_isr_response(self, proposal: PartitionAlteration, response: AlteredPartition) -> None:
        """Apply the controller's response to `proposal`, or to an identical earlier proposal.

        An error ends the pending state only if it means that the controller's ISR is the one that this leader knows.
        """
        role = self.role
        if role.proposal != proposal:
            return
        assert not isinstance(role.isr, CommittedIsr), "an ISR change is pending until its definite response"
        if response.error_code is ErrorCode.NONE and response.leader_epoch == role.leader_epoch:
            self._on_isr_committed(response.isr, response.partition_epoch)
        elif response.error_code in _ISR_REJECTED:
            role.isr = role.isr.committed
            role.proposal = None
            # The rejected follower may have been the only one holding the high watermark back.
            self._advance_high_watermark()
        elif response.error_code in _ISR_OUTDATED:
            role.proposal = None

    def _on_isr_committed(self, isr: tuple[int, ...], partition_epoch: int) -> None:
        role = self.role
        if partition_epoch > committed_epoch(role.isr):
            role.isr = CommittedIsr(isr=tuple(sorted(isr)), partition_epoch=partition_epoch)
            role.proposal = None
            self._limit_min_isr()
            self._advance_high_watermark()
            role.check_confirmations()

    def hand_over(self) -> bool:
        """Propose an ISR without this leader. Return False if that is impossible now."""
        role = self.role
        if not isinstance(role.isr, CommittedIsr) or len(role.isr.isr) < 2:
            return False
        role.hands_over = True
        self.mark_active()
        return True
