"""A classic group: one of its members is the leader, and computes the assignment.

This module validates requests against the group's state, and implements the `Group` interface. Membership and
generations are in `lifecycle`. No I/O or clock. Source: KIP-62, KIP-345 (static members), KIP-389 (maximum size),
KIP-394 (member ids), KIP-559 (protocol type and name), KIP-800 (reasons), KIP-814 (static leaders).
"""

from typing import Final, assert_never

from broker.coordinator.effects import Caller, Effects, Now, Record, Reply, Waiter
from broker.coordinator.groups.classic.conversions import (
    CLIENT_TEXT_CHARS_MAX,
    member_of,
    protocols_of,
    reason_suffix,
    rebalance_timeout_ms_of,
)
from broker.coordinator.groups.classic.lifecycle import CONSUMER_PROTOCOL, Lifecycle
from broker.coordinator.groups.classic.members import Member, Members
from broker.coordinator.groups.classic.records import group_tombstone, subscribed_topics
from broker.coordinator.groups.classic.states import CompletingRebalance, Dead, Empty, PreparingRebalance, Stable
from broker.coordinator.groups.group import CLASSIC, CommitAttempt, GroupContext
from broker.coordinator.groups.rebalance_history import Cause, RebalanceHistory
from cluster.errors import ErrorCode, KafkaError
from cluster.wire.messages.groups import (
    DescribedGroup,
    DescribedGroupMember,
    HeartbeatRequest,
    HeartbeatResponse,
    JoinGroupRequest,
    JoinGroupResponse,
    LeaveGroupRequest,
    LeaveGroupResponse,
    MemberIdentity,
    MemberResponse,
    SyncGroupRequest,
)
from cluster.wire.messages.internal_records import GroupMetadataValue

#: From this version of JoinGroup on, a member without an id is assigned one and must rejoin with it (KIP-394).
_FIRST_VERSION_REQUIRING_MEMBER_ID: Final = 4
#: From this version of JoinGroup on, a leader can be told to skip the assignment (KIP-814).
_FIRST_VERSION_WITH_SKIP_ASSIGNMENT: Final = 9
#: From this version of SyncGroup protocol type and name are no longer optional (KIP-559).
_FIRST_SYNC_VERSION_WITH_PROTOCOL: Final = 5

#: From this version of LeaveGroup many members may leave at once (KIP-345).
_FIRST_BATCHED_LEAVE_VERSION: Final = 3

#: The limit for a request string that is stored in a record, where strings have an int16 length.
_TEXT_BYTES_MAX: Final = 2**15 - 1 - 64


class ClassicGroup:
    """One classic group. It implements `groups.group.Group`."""

    kind: Final = CLASSIC
    successor: Final = None

    def __init__(self, group_id: str, context: GroupContext) -> None:
        self.group_id = group_id
        self._context = context
        self._lifecycle = Lifecycle(group_id, context)

    # State.

    @property
    def protocol_type(self) -> str:
        return self._lifecycle.protocol_type

    @property
    def protocol_name(self) -> str | None:
        """The protocol that the members voted for. None while the group is empty."""
        return self._lifecycle.protocol_name

    @property
    def generation(self) -> int:
        return self._lifecycle.generation

    @property
    def members(self) -> Members:
        """The members, which callers must not modify."""
        return self._lifecycle.members

    @property
    def state(self) -> str:
        return self._lifecycle.state.name

    @property
    def is_empty(self) -> bool:
        return isinstance(self._lifecycle.state, Empty) and not self._lifecycle.pending

    @property
    def next_deadline_ms(self) -> int | None:
        return self._lifecycle.next_deadline_ms

    @property
    def history(self) -> RebalanceHistory:
        """The reasons for recent rebalances."""
        return self._lifecycle.history

    def describe(self) -> DescribedGroup:
        stable = isinstance(self._lifecycle.state, Stable)
        return DescribedGroup(
            group_id=self.group_id,
            group_state=self._lifecycle.state.name,
            protocol_type=self._lifecycle.protocol_type,
            protocol_data=(self._lifecycle.protocol_name or "") if stable else "",
            members=[
                DescribedGroupMember(
                    member_id=member.member_id,
                    group_instance_id=member.instance_id,
                    client_id=member.client_id,
                    client_host=member.client_host,
                    member_metadata=member.metadata(self._lifecycle.protocol_name) if stable else b"",
                    member_assignment=member.assignment,
                )
                for member in self._lifecycle.members
            ],
            history=self._lifecycle.history.to_wire(),
        )

    def check_commit(self, commit: CommitAttempt) -> None:
        member_id, generation = commit.member_id, commit.generation
        self._lifecycle.check_alive()
        if generation < 0 and isinstance(self._lifecycle.state, Empty):
            return
        if generation < 0 and not member_id and commit.instance_id is None:
            raise KafkaError(
                ErrorCode.UNKNOWN_MEMBER_ID, f"group {self.group_id} has members, and only members may commit"
            )
        self._lifecycle.current_member(member_id, commit.instance_id, generation)
        if isinstance(self._lifecycle.state, CompletingRebalance) and not commit.transactional:
            raise KafkaError(ErrorCode.REBALANCE_IN_PROGRESS, "the group is waiting for its new assignment")

    def check_fetch(self, member_id: str | None, member_epoch: int) -> None:
        """Any client may read the committed offsets."""

    def check_delete(self) -> None:
        if not isinstance(self._lifecycle.state, Empty | Dead):
            raise KafkaError(
                ErrorCode.NON_EMPTY_GROUP, f"group {self.group_id} has {len(self._lifecycle.members)} members"
            )

    def check_offset_delete(self) -> None:
        if self._lifecycle.protocol_type != CONSUMER_PROTOCOL:
            self.check_delete()

    def tombstones(self) -> list[Record]:
        return [group_tombstone(self.group_id)] if self._lifecycle.in_log else []

    def is_subscribed(self, topic: str) -> bool:
        subscribed = self._lifecycle.subscribed
        # If a consumer's subscription cannot be decoded, assume that it includes every topic.
        return self._lifecycle.protocol_type == CONSUMER_PROTOCOL if subscribed is None else topic in subscribed

    def retention_start_ms(self, topic: str, commit_ms: int) -> int | None:
        if not self._lifecycle.protocol_type:
            return commit_ms
        if isinstance(self._lifecycle.state, Empty):
            return max(commit_ms, self._lifecycle.state_since_ms)
        is_unsubscribed = self._lifecycle.subscribed is not None and topic not in self._lifecycle.subscribed
        return commit_ms if isinstance(self._lifecycle.state, Stable) and is_unsubscribed else None

    # Events without a request.

    def replay(self, value: GroupMetadataValue) -> None:
        self._lifecycle.replay(value)

    def on_loaded(self, now: Now) -> Effects:
        return self._lifecycle.on_loaded(now)

    def unload(self, code: ErrorCode) -> None:
        self._lifecycle.unload(code)

    def on_time(self, now: Now) -> Effects:
        return self._lifecycle.on_time(now)

    def on_image(self, now: Now) -> Effects:
        return self._lifecycle.on_image(now)

    def on_commit(self, now: Now, member_id: str) -> None:
        member = self._lifecycle.members.get(member_id)
        if member is not None and isinstance(self._lifecycle.state, Stable | PreparingRebalance):
            self._lifecycle.restart_session(now, member)

    # Requests.

    def join_group(self, now: Now, caller: Caller, request: JoinGroupRequest, waiter: Waiter) -> Effects:
        """Assign an id to a member that has none. Other members get their response when the join phase ends.

        Raises INVALID_GROUP_ID, INVALID_SESSION_TIMEOUT, INCONSISTENT_GROUP_PROTOCOL, UNKNOWN_MEMBER_ID,
        FENCED_INSTANCE_ID, COORDINATOR_NOT_AVAILABLE and INVALID_REQUEST (strings too long to store).
        """
        self._check_join(caller, request)
        effects = Effects()
        if self._is_full(request.member_id):
            self._reject_as_full(now, request.member_id, waiter, effects)
        elif not request.member_id:
            self._check_protocols(request)
            self._join_new(now, caller, request, waiter, effects)
        else:
            self._check_protocols(request)
            if request.member_id in self._lifecycle.pending and request.group_instance_id is None:
                self._add_member(now, caller, request, request.member_id, waiter, effects)
            else:
                member = self._lifecycle.members.lookup(request.member_id, request.group_instance_id)
                self._join_known(now, request, member, waiter, effects)
        if not self._lifecycle.in_log:
            self._lifecycle.write_creation(now, effects)
        return effects

    def sync_group(self, now: Now, caller: Caller, request: SyncGroupRequest, waiter: Waiter) -> Effects:
        """Store the assignment if the leader sends it. Other members wait for it, and get their part.

        Raises COORDINATOR_NOT_AVAILABLE, UNKNOWN_MEMBER_ID, FENCED_INSTANCE_ID, ILLEGAL_GENERATION,
        INCONSISTENT_GROUP_PROTOCOL and REBALANCE_IN_PROGRESS.
        """
        self._lifecycle.check_alive()
        has_protocol = request.protocol_type is not None and request.protocol_name is not None
        if caller.api_version >= _FIRST_SYNC_VERSION_WITH_PROTOCOL and not has_protocol:
            raise KafkaError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL, "SyncGroup needs a protocol type and name")
        member = self._lifecycle.current_member(request.member_id, request.group_instance_id, request.generation_id)
        for ours, theirs in (
            (self._lifecycle.protocol_type, request.protocol_type),
            (self._lifecycle.protocol_name, request.protocol_name),
        ):
            if theirs is not None and ours and ours != theirs:
                raise KafkaError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL, f"the group uses {ours}, not {theirs}")
        effects = Effects()
        match self._lifecycle.state:
            case PreparingRebalance():
                raise KafkaError(ErrorCode.REBALANCE_IN_PROGRESS, "the group is rebalancing: rejoin")
            case CompletingRebalance(missing=missing):
                self._lifecycle.hold_sync(member, waiter, effects)
                missing.discard(member.member_id)
                if self._lifecycle.members.leader_id == member.member_id:
                    self._lifecycle.assign(now, request, effects)
            case Stable(missing=missing):
                missing.discard(member.member_id)
                self._lifecycle.restart_session(now, member)
                effects.replies.append(Reply(waiter, self._lifecycle.sync_response(member)))
            case Empty() | Dead():
                raise AssertionError("a group with a member is neither empty nor dead")
            case _:
                assert_never(self._lifecycle.state)
        return effects

    def heartbeat(self, now: Now, caller: Caller, request: HeartbeatRequest, waiter: Waiter) -> Effects:
        """Extend the session. During the join phase, respond REBALANCE_IN_PROGRESS so that the member rejoins.

        Raises COORDINATOR_NOT_AVAILABLE, UNKNOWN_MEMBER_ID, FENCED_INSTANCE_ID and ILLEGAL_GENERATION.
        """
        self._lifecycle.check_alive()
        member = self._lifecycle.current_member(request.member_id, request.group_instance_id, request.generation_id)
        self._lifecycle.restart_session(now, member)
        joining = isinstance(self._lifecycle.state, PreparingRebalance)
        code = ErrorCode.REBALANCE_IN_PROGRESS if joining else ErrorCode.NONE
        return Effects(replies=[Reply(waiter, HeartbeatResponse(error_code=code))])

    def leave_group(self, now: Now, caller: Caller, request: LeaveGroupRequest, waiter: Waiter) -> Effects:
        """Remove members. The response has one result for each of `request.members`, in order.

        Before version 3 a request names one member in `member_id`, which gets a result too. Raises
        COORDINATOR_NOT_AVAILABLE.
        """
        self._lifecycle.check_alive()
        effects = Effects()
        batched = caller.api_version >= _FIRST_BATCHED_LEAVE_VERSION
        leaving = request.members if batched else (MemberIdentity(member_id=request.member_id),)
        causes: list[Cause] = []
        outcomes = []
        for identity in leaving:
            code = self._leave(identity, causes, effects)
            outcomes.append(
                MemberResponse(
                    member_id=identity.member_id, group_instance_id=identity.group_instance_id, error_code=code
                )
            )
        effects.replies.append(Reply(waiter, LeaveGroupResponse(members=outcomes)))
        if causes:
            self._lifecycle.on_membership_change(now, causes, effects)
        elif isinstance(self._lifecycle.state, PreparingRebalance):
            self._lifecycle.complete_if_all_joined(now, effects)
        return effects

    # Joining.

    def _check_join(self, caller: Caller, request: JoinGroupRequest) -> None:
        config = self._context.config
        if not self.group_id:
            raise KafkaError(ErrorCode.INVALID_GROUP_ID, "the group id is empty")
        if not config.session_timeout_ms_min <= request.session_timeout_ms <= config.session_timeout_ms_max:
            raise KafkaError(
                ErrorCode.INVALID_SESSION_TIMEOUT,
                f"session timeout {request.session_timeout_ms} ms is not within {config.session_timeout_ms_min} to "
                f"{config.session_timeout_ms_max} ms (group.min.session.timeout.ms, group.max.session.timeout.ms)",
            )
        stored = (self.group_id, request.group_instance_id or "", request.protocol_type, caller.client_id)
        for text in (*stored, *(protocol.name for protocol in request.protocols)):
            if len(text) > _TEXT_BYTES_MAX // 4 and len(text.encode()) > _TEXT_BYTES_MAX:
                raise KafkaError(ErrorCode.INVALID_REQUEST, f"a name is longer than {_TEXT_BYTES_MAX} bytes")
        self._lifecycle.check_alive()

    def _check_protocols(self, request: JoinGroupRequest) -> None:
        if not request.protocol_type or not request.protocols:
            raise KafkaError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL, "the protocol type or protocol list is empty")
        if isinstance(self._lifecycle.state, Empty):
            return
        if request.protocol_type != self._lifecycle.protocol_type:
            raise KafkaError(
                ErrorCode.INCONSISTENT_GROUP_PROTOCOL,
                f"group {self.group_id} has protocol type {self._lifecycle.protocol_type}, not {request.protocol_type}",
            )
        names = [protocol.name for protocol in request.protocols]
        if not self._lifecycle.members.supports_any(names):
            raise KafkaError(
                ErrorCode.INCONSISTENT_GROUP_PROTOCOL, f"not every member of {self.group_id} supports one of {names}"
            )

    def _is_full(self, member_id: str) -> bool:
        """Return whether the group is too large to admit `member_id`.

        During the join phase only the members that have rejoined count, as the size limit may have been lowered.
        """
        size_max = self._context.config.size_max
        member = self._lifecycle.members.get(member_id)
        match self._lifecycle.state:
            case Empty() | Dead():
                return False
            case PreparingRebalance():
                is_waiting = member is not None and member.join_waiter is not None
                return not is_waiting and self._lifecycle.members.joining >= size_max
            case CompletingRebalance() | Stable():
                return member is None and len(self._lifecycle.members) >= size_max
            case _:
                assert_never(self._lifecycle.state)

    def _reject_as_full(self, now: Now, member_id: str, waiter: Waiter, effects: Effects) -> None:
        self._lifecycle.forget_pending(member_id)
        member = self._lifecycle.members.get(member_id)
        if member is not None:
            self._lifecycle.remove(member, effects)
        effects.replies.append(Reply(waiter, JoinGroupResponse(error_code=ErrorCode.GROUP_MAX_SIZE_REACHED)))
        if isinstance(self._lifecycle.state, PreparingRebalance):
            self._lifecycle.complete_if_all_joined(now, effects)

    def _join_new(self, now: Now, caller: Caller, request: JoinGroupRequest, waiter: Waiter, effects: Effects) -> None:
        instance_id = request.group_instance_id
        member_id = self._new_member_id(caller, instance_id)
        replaced = None if instance_id is None else self._lifecycle.members.static_member(instance_id)
        if replaced is not None:
            self._replace_static(now, caller, request, replaced, member_id, waiter, effects)
        elif instance_id is None and caller.api_version >= _FIRST_VERSION_REQUIRING_MEMBER_ID:
            self._lifecycle.add_pending(now, member_id, request.session_timeout_ms)
            response = JoinGroupResponse(error_code=ErrorCode.MEMBER_ID_REQUIRED, member_id=member_id)
            effects.replies.append(Reply(waiter, response))
        else:
            self._add_member(now, caller, request, member_id, waiter, effects)

    def _new_member_id(self, caller: Caller, instance_id: str | None) -> str:
        digits = self._context.rng.uuid().hex()
        unique = "-".join((digits[:8], digits[8:12], digits[12:16], digits[16:20], digits[20:]))
        return f"{(caller.client_id if instance_id is None else instance_id)[:CLIENT_TEXT_CHARS_MAX]}-{unique}"

    def _add_member(
        self,
        now: Now,
        caller: Caller,
        request: JoinGroupRequest,
        member_id: str,
        waiter: Waiter,
        effects: Effects,
    ) -> None:
        member = member_of(caller, request, member_id)
        self._lifecycle.add(now, member, request.protocol_type, waiter)
        self._lifecycle.on_membership_change(now, [Cause(f"joined{reason_suffix(request.reason)}", member_id)], effects)

    def _join_known(
        self, now: Now, request: JoinGroupRequest, member: Member, waiter: Waiter, effects: Effects
    ) -> None:
        changed = member.protocols != protocols_of(request)
        is_leader = self._lifecycle.members.leader_id == member.member_id
        match self._lifecycle.state:
            case PreparingRebalance():
                # Every member rejoins in a rebalance, so record it only if the member gives a reason.
                reason = f"rejoined{reason_suffix(request.reason)}" if request.reason else ""
            case CompletingRebalance() if not changed:
                # The member may have missed the response to its JoinGroup.
                effects.replies.append(Reply(waiter, self._lifecycle.join_response(member)))
                return
            case Stable() if not changed and not is_leader:
                effects.replies.append(Reply(waiter, self._lifecycle.join_response(member)))
                return
            case Stable() if is_leader:
                reason = f"requested a new assignment as group leader{reason_suffix(request.reason)}"
            case CompletingRebalance() | Stable():
                reason = f"changed its protocols or subscription{reason_suffix(request.reason)}"
            case Empty() | Dead():
                raise AssertionError("a group with a member is neither empty nor dead")
            case _:
                assert_never(self._lifecycle.state)
        member.rebalance_timeout_ms = rebalance_timeout_ms_of(request)
        member.session_timeout_ms = request.session_timeout_ms
        self._lifecycle.members.update(member, protocols_of(request))
        self._lifecycle.hold_join(member, waiter, effects)
        self._lifecycle.on_membership_change(now, [Cause(reason, member.member_id)] if reason else [], effects)

    def _replace_static(
        self,
        now: Now,
        caller: Caller,
        request: JoinGroupRequest,
        old: Member,
        member_id: str,
        waiter: Waiter,
        effects: Effects,
    ) -> None:
        """Replace a static member that rejoins under a new member id, and fence the old id (KIP-345)."""
        old_leader_id = self._lifecycle.members.leader_id
        member = member_of(caller, request, member_id)
        self._lifecycle.replace(now, old, member, waiter, effects)
        reason = f"rejoined as static member {old.instance_id}{reason_suffix(request.reason)}"
        match self._lifecycle.state:
            case Stable() if change := self._why_rebalance(old, member):
                self._lifecycle.prepare_rebalance(now, [Cause(f"{reason}, {change}", member_id)], effects)
            case Stable():
                can_skip = caller.api_version >= _FIRST_VERSION_WITH_SKIP_ASSIGNMENT
                self._lifecycle.record_cause(now, Cause(f"{reason}; no rebalance was needed", member_id))
                self._lifecycle.keep_assignment(now, effects, is_role_told=can_skip)
                self._lifecycle.members.take_join(member)
                response = self._lifecycle.join_response(member)
                if can_skip:
                    response.skip_assignment = self._lifecycle.members.leader_id == member_id
                else:
                    # Report the old leader id, so that the member does not compute a new assignment.
                    response.leader, response.members = old_leader_id or "", []
                effects.replies.append(Reply(waiter, response))
            case CompletingRebalance():
                # The leader may be assigning partitions to the old id.
                cause = Cause(f"{reason} before the assignment arrived", member_id)
                self._lifecycle.prepare_rebalance(now, [cause], effects)
            case PreparingRebalance():
                self._lifecycle.on_membership_change(now, [Cause(reason, member_id)], effects)
            case Empty() | Dead():
                raise AssertionError("a group with a member is neither empty nor dead")
            case _:
                assert_never(self._lifecycle.state)

    def _why_rebalance(self, old: Member, new: Member) -> str:
        """Return why a static member cannot take over its predecessor's assignment, or an empty string.

        Differs from Kafka, which looks only at the protocol, so that added topics and partitions stay unread.
        """
        lifecycle, protocol = self._lifecycle, self.protocol_name
        if self.members.vote() != protocol or not lifecycle.fits_in_batch():
            return "which changes the group's protocol"
        if self.protocol_type != CONSUMER_PROTOCOL:
            return ""
        if subscribed_topics([old], protocol) != subscribed_topics([new], protocol):
            return "with another subscription"
        # A leader that keeps running notices new partitions itself.
        is_leader = self.members.leader_id == new.member_id
        return "and subscribed topics have new partitions" if is_leader and lifecycle.misses_new_partitions() else ""

    # Leaving.

    def _leave(self, identity: MemberIdentity, causes: list[Cause], effects: Effects) -> ErrorCode:
        """Remove one member, and append the cause to `causes`."""
        member_id, instance_id = identity.member_id, identity.group_instance_id
        if not member_id:
            # An admin client that knows only the instance id.
            member = None if instance_id is None else self._lifecycle.members.static_member(instance_id)
            if member is None:
                return ErrorCode.UNKNOWN_MEMBER_ID
        elif member_id in self._lifecycle.pending:
            # Differs from Kafka: removing a pending member does not start a rebalance, as membership is unchanged.
            self._lifecycle.forget_pending(member_id)
            return ErrorCode.NONE
        else:
            try:
                member = self._lifecycle.members.lookup(member_id, instance_id)
            except KafkaError as error:
                return error.code
        self._lifecycle.remove(member, effects)
        how = "left" if member_id else f"({instance_id}) was removed"
        causes.append(Cause(f"{how}{reason_suffix(identity.reason)}", member.member_id))
        return ErrorCode.NONE
