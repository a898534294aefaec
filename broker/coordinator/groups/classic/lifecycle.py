"""The lifecycle of a classic group: its members, its generation, and the rebalances between generations.

This module handles membership, phases and their deadlines, sessions, persistence and the rebalance history. `group`
validates the requests. No I/O or clock.

A group is written to the log when it is created, when its leader has assigned, when it becomes empty, and when a static
member is replaced. Any state in between is lost with the broker, and the members then rejoin. Source: KIP-62 (sessions,
rebalance timeout), KIP-134 (initial delay), KIP-345 (static members).
"""

from collections.abc import Sequence
from typing import Final, assert_never

from broker.coordinator.deadlines import Deadlines
from broker.coordinator.effects import Effects, Now, Reply, Waiter, size_bytes
from broker.coordinator.groups.classic.conversions import format_seconds, join_error
from broker.coordinator.groups.classic.members import Member, Members
from broker.coordinator.groups.classic.records import (
    assigned_partitions,
    group_record,
    members_to_values,
    subscribed_topics,
    values_to_members,
    with_current_static_ids,
)
from broker.coordinator.groups.classic.states import (
    CompletingRebalance,
    Dead,
    Empty,
    InitialDelay,
    PreparingRebalance,
    Stable,
    State,
)
from broker.coordinator.groups.consumer.subscriptions import metadata_hash
from broker.coordinator.groups.group import RAISE_BATCH_LIMIT, GroupContext
from broker.coordinator.groups.rebalance_history import LOADED, Cause, RebalanceHistory, format_log_line
from cluster.errors import ErrorCode, KafkaError
from cluster.wire.messages.groups import JoinGroupResponse, SyncGroupRequest, SyncGroupResponse
from cluster.wire.messages.internal_records import GroupMetadataValue

#: The protocol type of consumers. The metadata of other protocol types is opaque.
CONSUMER_PROTOCOL: Final = "consumer"

#: How long a new member's first JoinGroup may wait. There is no other way to detect that its client is gone.
NEW_MEMBER_JOIN_TIMEOUT_MS: Final = 300_000
#: The most pending member ids (assigned, but not rejoined yet). Beyond this the oldest is dropped.
PENDING_MEMBERS_MAX: Final = 10_000


class Lifecycle:
    """The state of one classic group. Only these methods modify it; `ClassicGroup` reads its fields."""

    def __init__(self, group_id: str, context: GroupContext) -> None:
        self._group_id = group_id
        self._context = context
        self.state: State = Empty()
        #: The wall time of the last state change, or -1 if unknown.
        self.state_since_ms = -1
        self.members = Members()
        #: Assigned member ids that have not rejoined yet, oldest first.
        self.pending: dict[str, None] = {}
        #: The session deadlines of pending ids and of members that are not waiting for a response.
        self._sessions = Deadlines()
        self.protocol_type = ""
        #: The protocol that the members voted for. None while the group is empty.
        self.protocol_name: str | None = None
        #: The generation id, which never decreases.
        self.generation = 0
        #: The topics that its consumers subscribe to, or None if unknown.
        self.subscribed: frozenset[str] | None = None
        #: The hash of those topics when a leader last assigned them with metadata that it had just fetched, or 0.
        self._metadata_hash = 0
        #: Whether the leader has restarted during this rebalance.
        self._has_restarted_leader = False
        #: Whether the leader is known to watch the subscribed topics for new partitions.
        self._is_watched = False
        #: The group's last record in the log.
        self._stored: GroupMetadataValue | None = None
        self.history: Final = RebalanceHistory()

    # State.

    @property
    def in_log(self) -> bool:
        return self._stored is not None

    @property
    def next_deadline_ms(self) -> int | None:
        phase_ms = self._phase_deadline_ms()
        session_ms = self._sessions.next_ms
        if phase_ms is None or session_ms is None:
            return session_ms if phase_ms is None else phase_ms
        return min(phase_ms, session_ms)

    def misses_new_partitions(self) -> bool:
        """Return whether a partition has no reader, and the assignor may not have left it out on purpose."""
        image, names = self._context.image, self.subscribed
        if not names or metadata_hash(names, image) == self._metadata_hash:
            return False
        last = {(topic.name, len(topic.partitions) - 1) for topic in map(image.topic, names) if topic is not None}
        return not last <= assigned_partitions(self.members)

    def check_alive(self) -> None:
        if isinstance(self.state, Dead):
            raise KafkaError(
                ErrorCode.COORDINATOR_NOT_AVAILABLE, f"group {self._group_id} is no longer coordinated here"
            )

    def current_member(self, member_id: str, instance_id: str | None, generation: int) -> Member:
        member = self.members.lookup(member_id, instance_id)
        if generation != self.generation:
            text = f"group {self._group_id} is at generation {self.generation}, not {generation}"
            raise KafkaError(ErrorCode.ILLEGAL_GENERATION, text)
        return member

    # Loading and unloading.

    def replay(self, value: GroupMetadataValue) -> None:
        """Restore the group from a record."""
        assert not self.members.joining, "no request is pending while a group is loaded"
        self.members = values_to_members(value)
        self.state = Stable(deadline_ms=0, missing=set()) if value.members else Empty()
        self.state_since_ms = value.current_state_timestamp
        self.generation = value.generation
        self.protocol_type = value.protocol_type
        self.protocol_name = value.protocol
        self._metadata_hash = value.metadata_hash
        self._stored = value
        self.update_subscribed_topics()

    def on_loaded(self, now: Now) -> Effects:
        effects = Effects()
        for member in self.members:
            self.restart_session(now, member)
        if self.members and not self.history:
            self.record_cause(now, Cause(LOADED))
        size_max = self._context.config.size_max
        if len(self.members) > size_max:
            reason = f"the group was loaded with {len(self.members)} members, more than the limit of {size_max}"
            self.prepare_rebalance(now, [Cause(reason)], effects)
        elif self.members and self.members.leader_id is None:
            reason = "downgraded from a consumer group: the last member with the consumer protocol left"
            self.prepare_rebalance(now, [Cause(reason)], effects)
        return effects

    def on_image(self, now: Now) -> Effects:
        """Differs from Kafka, which relies on the leader. But a static member can lead without having been told."""
        effects = Effects()
        is_unwatched = self.members.has_static and not self._is_watched
        if is_unwatched and isinstance(self.state, Stable) and self.misses_new_partitions():
            self.prepare_rebalance(now, [Cause("subscribed topics have new partitions")], effects)
        return effects

    def unload(self, code: ErrorCode) -> None:
        for member in self.members:
            for waiter in (self.members.take_join(member), member.take_sync()):
                if waiter is not None:
                    waiter.fail(code)
        self.pending.clear()
        self._sessions.clear()
        self.state = Dead()

    # Membership.

    def add_pending(self, now: Now, member_id: str, session_timeout_ms: int) -> None:
        """Register `member_id` as pending. It must rejoin within the session timeout."""
        if len(self.pending) >= PENDING_MEMBERS_MAX:
            self.forget_pending(next(iter(self.pending)))
        self.pending[member_id] = None
        self._sessions.set(member_id, now.monotonic_ms + session_timeout_ms)

    def forget_pending(self, member_id: str) -> None:
        if member_id in self.pending:
            del self.pending[member_id]
            self._sessions.cancel(member_id)

    def add(self, now: Now, member: Member, protocol_type: str, waiter: Waiter) -> None:
        """Add a new member, which waits for the next generation. The caller must then call `on_membership_change`."""
        self.pending.pop(member.member_id, None)
        if not self.members:
            self.protocol_type = protocol_type
        member.is_new = True
        self.members.add(member)
        self.members.hold_join(member, waiter)
        # A new member cannot heartbeat before its first response. Without this timeout, clients that gave up and
        # retried would fill the group.
        self._sessions.set(member.member_id, now.monotonic_ms + NEW_MEMBER_JOIN_TIMEOUT_MS)
        if isinstance(self.state, PreparingRebalance) and self.state.initial is not None:
            self.state.initial.joined = True

    def replace(self, now: Now, old: Member, new: Member, waiter: Waiter, effects: Effects) -> None:
        """Replace the static member `old` with `new`, and fence the old client (KIP-345)."""
        self.fail_pending_requests(old, ErrorCode.FENCED_INSTANCE_ID, old.member_id, effects)
        self._sessions.cancel(old.member_id)
        self.members.replace(old, new)
        self._has_restarted_leader |= self.members.leader_id == new.member_id
        self.hold_join(new, waiter, effects)
        self.restart_session(now, new)
        if isinstance(self.state, CompletingRebalance | Stable) and old.member_id in self.state.missing:
            self.state.missing.remove(old.member_id)
            self.state.missing.add(new.member_id)

    def keep_assignment(self, now: Now, effects: Effects, *, is_role_told: bool) -> None:
        """Finish `replace` without a rebalance. `is_role_told` says whether a leader learns that it leads."""
        if self._has_restarted_leader:
            self._has_restarted_leader, self._is_watched = False, is_role_told
        self.write(now, effects)

    def remove(self, member: Member, effects: Effects) -> None:
        """Remove a member. Its waiting requests get UNKNOWN_MEMBER_ID, after which it may join again."""
        self.fail_pending_requests(member, ErrorCode.UNKNOWN_MEMBER_ID, "", effects)
        self.members.remove(member)
        self._sessions.cancel(member.member_id)
        if isinstance(self.state, CompletingRebalance | Stable):
            self.state.missing.discard(member.member_id)

    def restart_session(self, now: Now, member: Member) -> None:
        self._sessions.set(member.member_id, now.monotonic_ms + member.session_timeout_ms)

    # Time.

    def on_time(self, now: Now) -> Effects:
        effects = Effects()
        # This terminates: each pass removes a deadline, and any new deadline lies in the future.
        while (member_id := self._sessions.pop_due(now.monotonic_ms)) is not None:
            self._on_session_expired(now, member_id, effects)
        deadline_ms = self._phase_deadline_ms()
        if deadline_ms is not None and deadline_ms <= now.monotonic_ms:
            self._on_phase_timeout(now, effects)
        return effects

    def _on_session_expired(self, now: Now, member_id: str, effects: Effects) -> None:
        member = self.members.get(member_id)
        if member is None:
            self.forget_pending(member_id)
            if isinstance(self.state, PreparingRebalance):
                self.complete_if_all_joined(now, effects)
            return
        if member.is_new:
            reason = (
                f"timed out after waiting {format_seconds(NEW_MEMBER_JOIN_TIMEOUT_MS)} for the other members to join"
            )
        elif member.join_waiter is not None or member.sync_waiter is not None:
            # A member that waits for a response cannot heartbeat. Its session restarts with the response.
            return
        else:
            reason = f"did not heartbeat for {format_seconds(member.session_timeout_ms)}"
        self.remove(member, effects)
        self.on_membership_change(now, [Cause(reason, member_id)], effects)

    def _phase_deadline_ms(self) -> int | None:
        match self.state:
            case PreparingRebalance(deadline_ms=deadline_ms):
                return deadline_ms
            case CompletingRebalance(deadline_ms=deadline_ms, missing=missing):
                return deadline_ms if missing else None
            case Stable(deadline_ms=deadline_ms, missing=missing):
                return deadline_ms if missing else None
            case Empty() | Dead():
                return None
            case _:
                assert_never(self.state)

    def _on_phase_timeout(self, now: Now, effects: Effects) -> None:
        match self.state:
            case PreparingRebalance(initial=initial) if initial is not None and initial.joined and initial.remaining_ms:
                # A member joined during the last wait, so wait again for more.
                step_ms = min(self._initial_delay_ms(), initial.remaining_ms)
                self.state = PreparingRebalance(
                    deadline_ms=now.monotonic_ms + step_ms,
                    initial=InitialDelay(step_ms=step_ms, remaining_ms=max(initial.remaining_ms - initial.step_ms, 0)),
                )
            case PreparingRebalance():
                self._complete_join(now, effects)
            case CompletingRebalance(missing=missing) | Stable(missing=missing):
                late = [member for member in self.members if member.member_id in missing]
                for member in late:
                    self.remove(member, effects)
                reason = "did not send SyncGroup in time"
                self.prepare_rebalance(now, [Cause(reason, member.member_id) for member in late], effects)
            case Empty() | Dead():
                raise AssertionError("these states have no deadline")
            case _:
                assert_never(self.state)

    # Rebalances.

    def record_cause(self, now: Now, *causes: Cause) -> None:
        """Add the causes to the rebalance history."""
        for cause in causes:
            self.history.record_cause(now, self.generation, cause)

    def on_membership_change(self, now: Now, causes: Sequence[Cause], effects: Effects) -> None:
        """Handle a membership change: start a rebalance, or check whether the running one can complete.

        `causes` may be empty if there is nothing worth recording.
        """
        if isinstance(self.state, PreparingRebalance):
            self.record_cause(now, *causes)
            self.complete_if_all_joined(now, effects)
        else:
            self.prepare_rebalance(now, causes, effects)

    def prepare_rebalance(self, now: Now, causes: Sequence[Cause], effects: Effects) -> None:
        """Start the join phase. `causes` must not be empty."""
        self.record_cause(now, *causes)
        change = f"generation {self.generation}, {self.state.name} -> {PreparingRebalance.name}"
        effects.log_lines.append(format_log_line(self._group_id, change, causes))
        timeout_ms = self.members.rebalance_timeout_ms
        match self.state:
            case Empty():
                delay_ms = self._initial_delay_ms()
                initial = InitialDelay(step_ms=delay_ms, remaining_ms=max(timeout_ms - delay_ms, 0))
                deadline_ms = now.monotonic_ms + delay_ms
                self._set_state(now, PreparingRebalance(deadline_ms=deadline_ms, initial=initial))
                if delay_ms <= 0:
                    self._complete_join(now, effects)
            case CompletingRebalance() | Stable():
                self._respond_to_syncs(now, ErrorCode.REBALANCE_IN_PROGRESS, effects)
                self._set_state(now, PreparingRebalance(deadline_ms=now.monotonic_ms + timeout_ms))
                self.complete_if_all_joined(now, effects)
            case PreparingRebalance() | Dead():
                raise AssertionError("the group is dead or already rebalancing")
            case _:
                assert_never(self.state)

    def _initial_delay_ms(self) -> int:
        config = self._context.config
        if config.single_partition_delay_ms >= 0 and self.members and self.protocol_type == CONSUMER_PROTOCOL:
            topics = map(self._context.image.topic, subscribed_topics(self.members, self.members.vote()) or ())
            if [topic and len(topic.partitions) for topic in topics] == [1]:
                return config.single_partition_delay_ms
        return config.initial_rebalance_delay_ms

    def complete_if_all_joined(self, now: Now, effects: Effects) -> None:
        assert isinstance(self.state, PreparingRebalance), "the group must be in the join phase"
        if self.state.initial is None and not self.pending and self.members.joining == len(self.members):
            self._complete_join(now, effects)

    def _complete_join(self, now: Now, effects: Effects) -> None:
        """Start the next generation with the members that rejoined and the static members that have not expired."""
        for member in [item for item in self.members if item.join_waiter is None and item.instance_id is None]:
            self.remove(member, effects)
            reason = f"did not rejoin within {format_seconds(member.rebalance_timeout_ms)}"
            self.record_cause(now, Cause(reason, member.member_id))
        timeout_ms = self.members.rebalance_timeout_ms
        if self.members and not self.members.ensure_leader():
            # Only static members remain and none has rejoined. Keep waiting until one does or their sessions expire.
            self.state = PreparingRebalance(deadline_ms=now.monotonic_ms + timeout_ms)
            return
        self.generation += 1
        if not self.members:
            self.protocol_name = None
            self.update_subscribed_topics()
            self._set_state(now, Empty())
            self.write(now, effects)
            return
        self.protocol_name = self.members.vote()
        self._update_topics_of_leader()
        self._write_static_ids(effects)
        missing = {member.member_id for member in self.members}
        self._set_state(now, CompletingRebalance(deadline_ms=now.monotonic_ms + timeout_ms, missing=missing))
        for member in self.members:
            waiter = self.members.take_join(member)
            if waiter is not None:
                effects.replies.append(Reply(waiter, self.join_response(member)))
            member.is_new = False
            self.restart_session(now, member)

    def _update_topics_of_leader(self) -> None:
        """A leader that goes on with the same topics may assign them with metadata that is minutes old."""
        before, leader = self.subscribed, self.members.lookup(self.members.leader_id or "", None)
        self.update_subscribed_topics()
        if leader.is_new or self._has_restarted_leader or self.subscribed != before or not self._metadata_hash:
            self._metadata_hash = metadata_hash(self.subscribed or (), self._context.image)
        self._has_restarted_leader, self._is_watched = False, True

    def assign(self, now: Now, request: SyncGroupRequest, effects: Effects) -> None:
        """Apply the leader's assignment. Members that it omits get an empty one."""
        assert isinstance(self.state, CompletingRebalance), "the group must be in the sync phase"
        assignments = {item.member_id: item.assignment for item in request.assignments}
        value = self._value(now.wall_ms, assignments)
        record = group_record(self._group_id, value)
        size_max = self._context.config.batch_bytes_max
        if size_bytes((record,)) > size_max:
            self._respond_to_syncs(now, ErrorCode.UNKNOWN_SERVER_ERROR, effects)
            reason = f"the assignment needs a record of more than {size_max} bytes: {RAISE_BATCH_LIMIT}"
            self.prepare_rebalance(now, [Cause(reason)], effects)
            return
        for member in self.members:
            member.assignment = assignments.get(member.member_id, b"")
        self._set_state(now, Stable(deadline_ms=self.state.deadline_ms, missing=self.state.missing))
        self._stored = value
        effects.records.append(record)
        self._respond_to_syncs(now, ErrorCode.NONE, effects)

    def _set_state(self, now: Now, state: State) -> None:
        self.state = state
        self.state_since_ms = now.wall_ms

    # Responses.

    def hold_join(self, member: Member, waiter: Waiter, effects: Effects) -> None:
        """Hold the member's JoinGroup until the next generation starts."""
        stale = self.members.take_join(member)
        if stale is not None:
            # The client has retried. Fail its earlier request with an error that makes it rejoin, in case it still
            # waits.
            effects.replies.append(Reply(stale, join_error(ErrorCode.REBALANCE_IN_PROGRESS, member.member_id)))
        self.members.hold_join(member, waiter)

    def hold_sync(self, member: Member, waiter: Waiter, effects: Effects) -> None:
        """Hold the member's SyncGroup until the leader sends the assignment."""
        stale = member.take_sync()
        if stale is not None:
            effects.replies.append(Reply(stale, SyncGroupResponse(error_code=ErrorCode.REBALANCE_IN_PROGRESS)))
        member.sync_waiter = waiter

    def join_response(self, member: Member) -> JoinGroupResponse:
        is_leader = self.members.leader_id == member.member_id
        return JoinGroupResponse(
            generation_id=self.generation,
            protocol_type=self.protocol_type,
            protocol_name=self.protocol_name,
            leader=self.members.leader_id or "",
            member_id=member.member_id,
            members=self.members.for_join_response(self.protocol_name) if is_leader else (),
        )

    def sync_response(self, member: Member) -> SyncGroupResponse:
        return SyncGroupResponse(
            protocol_type=self.protocol_type, protocol_name=self.protocol_name, assignment=member.assignment
        )

    def _respond_to_syncs(self, now: Now, code: ErrorCode, effects: Effects) -> None:
        """Respond to every waiting SyncGroup, and restart those members' sessions."""
        for member in self.members:
            waiter = member.take_sync()
            if waiter is not None:
                response = SyncGroupResponse(error_code=code) if code else self.sync_response(member)
                effects.replies.append(Reply(waiter, response))
                self.restart_session(now, member)

    def fail_pending_requests(self, member: Member, code: ErrorCode, member_id: str, effects: Effects) -> None:
        """Fail the member's waiting JoinGroup and SyncGroup with `code`."""
        join = self.members.take_join(member)
        if join is not None:
            effects.replies.append(Reply(join, join_error(code, member_id)))
        sync = member.take_sync()
        if sync is not None:
            effects.replies.append(Reply(sync, SyncGroupResponse(error_code=code)))

    # Records.

    def write(self, now: Now, effects: Effects) -> None:
        """Write the current state of the group to the log."""
        if self.state_since_ms < 0:
            self.state_since_ms = now.wall_ms
        self._store(self._value(self.state_since_ms), effects)

    def write_creation(self, now: Now, effects: Effects) -> None:
        """Write a record for a new group that has no members yet."""
        self._store(GroupMetadataValue(current_state_timestamp=now.wall_ms), effects)

    def _write_static_ids(self, effects: Effects) -> None:
        """Write the last stored generation again, with the new ids that static members are about to learn.

        The next coordinator would otherwise fence those ids, if it took over before the leader has assigned.
        """
        if self._stored is not None and self.members.has_static:
            value = with_current_static_ids(self._stored, self.members)
            if value is not None and self._fits(value):
                self._store(value, effects)

    def _store(self, value: GroupMetadataValue, effects: Effects) -> None:
        effects.records.append(group_record(self._group_id, value))
        self._stored = value

    def fits_in_batch(self) -> bool:
        """Return whether the group's record fits in one batch."""
        return self._fits(self._value(self.state_since_ms))

    def _fits(self, value: GroupMetadataValue) -> bool:
        return size_bytes((group_record(self._group_id, value),)) <= self._context.config.batch_bytes_max

    def _value(self, since_ms: int, assignments: dict[str, bytes] | None = None) -> GroupMetadataValue:
        return GroupMetadataValue(
            protocol_type=self.protocol_type,
            generation=self.generation,
            protocol=self.protocol_name,
            leader=self.members.leader_id,
            current_state_timestamp=since_ms,
            members=members_to_values(self.members, self.protocol_name, assignments),
            metadata_hash=self._metadata_hash if self.members.has_static else 0,
        )

    def update_subscribed_topics(self) -> None:
        self.subscribed = None
        if self.protocol_type == CONSUMER_PROTOCOL:
            self.subscribed = subscribed_topics(self.members, self.protocol_name)
