"""Members of a consumer group that still use the classic protocol, as during a rolling upgrade of the consumers.

This module implements JoinGroup, SyncGroup, Heartbeat and LeaveGroup for a group with server-side assignment. There is
no leader and no member waits for the others: each gets its assignment when it syncs. Subscriptions must be decoded, so
only consumers can be such members. The group logic is in `rebalance`. Source: KIP-848 (migration); KIP-429 (owned
partitions), KIP-394 (member ids), KIP-345 (static members).
"""

from collections.abc import Callable, Sequence
from typing import Final

from broker.coordinator.effects import Caller, Effects, Now, Reply, Waiter, size_bytes
from broker.coordinator.groups.classic.conversions import reason_suffix, rebalance_timeout_ms_of
from broker.coordinator.groups.classic.lifecycle import CONSUMER_PROTOCOL
from broker.coordinator.groups.consumer.assignments import Assignment, assignment_of
from broker.coordinator.groups.consumer.rebalance import Rebalance
from broker.coordinator.groups.consumer.reconciliation import MemberState
from broker.coordinator.groups.consumer.state import record_of
from broker.coordinator.groups.group import RAISE_BATCH_LIMIT
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import format_uuid
from cluster.metadata.image import MetadataImage
from cluster.wire.codec import decode_versioned, encode_versioned, peek_version
from cluster.wire.messages.consumer_protocol import (
    ConsumerProtocolAssignment,
    ConsumerProtocolSubscription,
    ConsumerProtocolTopic,
)
from cluster.wire.messages.groups import (
    HeartbeatRequest,
    HeartbeatResponse,
    JoinGroupRequest,
    JoinGroupResponse,
    LeaveGroupRequest,
    LeaveGroupResponse,
    MemberIdentity,
    MemberResponse,
    SyncGroupRequest,
    SyncGroupResponse,
)
from cluster.wire.messages.internal_records import (
    AssignedTopicPartitions,
    ClassicMemberMetadata,
    ClassicProtocol,
    ConsumerGroupMemberMetadataKey,
    ConsumerGroupMemberMetadataValue,
)
from cluster.wire.primitives import DecodeError

#: From this version of JoinGroup on, a member without an id is assigned one and must rejoin with it (KIP-394).
_FIRST_VERSION_REQUIRING_MEMBER_ID: Final = 4
#: From this version of LeaveGroup many members may leave at once (KIP-345).
_FIRST_BATCHED_LEAVE_VERSION: Final = 3
#: One member's record may take at most the batch size limit divided by this number.
_MEMBER_SIZE_DIVISOR: Final = 8
_ASSIGNMENT_VERSION_MAX: Final = ConsumerProtocolAssignment.versions[-1]

#: Removes members, given the reason for each member id.
RemoveMembers = Callable[[Now, Effects, dict[str, str]], None]


class ClassicMembers:
    """Serves the classic members of one group."""

    def __init__(
        self, rebalance: Rebalance, on_static_replaced: Callable[[Now, Effects], None], remove_members: RemoveMembers
    ) -> None:
        """`on_static_replaced` is called when a classic member has replaced a static member."""
        self._rebalance = rebalance
        self._state = rebalance.state
        self._on_static_replaced = on_static_replaced
        self._remove_members = remove_members

    def join(self, now: Now, caller: Caller, request: JoinGroupRequest, waiter: Waiter) -> Effects:
        """Join a member and respond at once. The other members are not paused.

        Raises INVALID_SESSION_TIMEOUT, GROUP_MAX_SIZE_REACHED, INCONSISTENT_GROUP_PROTOCOL, UNKNOWN_MEMBER_ID,
        FENCED_INSTANCE_ID and INVALID_REQUEST.
        """
        self._check_join(request)
        member_id = request.member_id or format_uuid(self._rebalance.context.rng.uuid())
        instance_id = request.group_instance_id
        effects = Effects()
        if not request.member_id and instance_id is None and caller.api_version >= _FIRST_VERSION_REQUIRING_MEMBER_ID:
            rejection = JoinGroupResponse(error_code=ErrorCode.MEMBER_ID_REQUIRED, member_id=member_id)
            effects.replies.append(Reply(waiter, rejection))
            return effects
        replaced = self._find_static(request, member_id)
        subscription = _subscription(request.protocols[0].metadata)
        member = _member(caller, request, subscription)
        self._check_size(member_id, member)
        # Validation is complete. Nothing below may raise.
        if replaced is not None:
            self._rebalance.replace(now, effects, replaced, member_id)
        owned = owned_partitions(subscription.owned_partitions, self._rebalance.context.image)
        ownership = self._rebalance.apply_heartbeat(now, effects, caller, member_id, member, owned)
        self._rebalance.revocations.cancel(member_id)
        self._rebalance.joins.cancel(member_id)
        self._rebalance.syncs.set(member_id, now.monotonic_ms + member.rebalance_timeout_ms)
        self._rebalance.restart_session(now, member_id)
        if replaced is not None:
            self._on_static_replaced(now, effects)
        response = JoinGroupResponse(
            member_id=member_id,
            generation_id=ownership.epoch,
            protocol_type=CONSUMER_PROTOCOL,
            protocol_name=request.protocols[0].name,
        )
        effects.replies.append(Reply(waiter, response))
        return effects

    def sync(self, now: Now, request: SyncGroupRequest, waiter: Waiter) -> Effects:
        """Respond with the member's assignment.

        Raises UNKNOWN_MEMBER_ID, FENCED_INSTANCE_ID, ILLEGAL_GENERATION, INCONSISTENT_GROUP_PROTOCOL and
        REBALANCE_IN_PROGRESS.
        """
        member_id = request.member_id
        member = self._get_member(member_id, request.group_instance_id, request.generation_id)
        protocol = _classic(member).supported_protocols[0]
        for ours, theirs in ((CONSUMER_PROTOCOL, request.protocol_type), (protocol.name, request.protocol_name)):
            if theirs is not None and theirs != ours:
                raise KafkaError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL, f"the member joined with {ours}, not {theirs}")
        ownership = self._state.ownership(member_id)
        # A member with partitions to revoke has already rejoined, and rejoins again after revoking them.
        if self._is_behind(now, ownership.epoch) and ownership.state is not MemberState.UNREVOKED_PARTITIONS:
            self._expect_join(now, member_id, member)
            raise KafkaError(ErrorCode.REBALANCE_IN_PROGRESS, "there is a new assignment: rejoin")
        self._rebalance.syncs.cancel(member_id)
        self._rebalance.restart_session(now, member_id)
        response = SyncGroupResponse(
            protocol_type=request.protocol_type,
            protocol_name=request.protocol_name,
            assignment=assignment_bytes(ownership.assigned, protocol, self._rebalance.context.image),
        )
        return Effects(replies=[Reply(waiter, response)])

    def heartbeat(self, now: Now, request: HeartbeatRequest, waiter: Waiter) -> Effects:
        """Extend the session. Respond REBALANCE_IN_PROGRESS if rejoining would change the member's assignment.

        Raises UNKNOWN_MEMBER_ID, FENCED_INSTANCE_ID and ILLEGAL_GENERATION.
        """
        member_id = request.member_id
        member = self._get_member(member_id, request.group_instance_id, request.generation_id)
        self._rebalance.restart_session(now, member_id)
        code = ErrorCode.NONE
        if self._should_join(now, member_id):
            code = ErrorCode.REBALANCE_IN_PROGRESS
            self._expect_join(now, member_id, member)
        return Effects(replies=[Reply(waiter, HeartbeatResponse(error_code=code))])

    def leave(self, now: Now, caller: Caller, request: LeaveGroupRequest, waiter: Waiter) -> Effects:
        """Remove members of either protocol. The response has one result for each of `request.members`, in order."""
        batched = caller.api_version >= _FIRST_BATCHED_LEAVE_VERSION
        leaving = request.members if batched else (MemberIdentity(member_id=request.member_id),)
        removed: dict[str, str] = {}
        outcomes = [self._leave(identity, removed) for identity in leaving]
        effects = Effects()
        if removed:
            self._remove_members(now, effects, removed)
        effects.replies.append(Reply(waiter, LeaveGroupResponse(members=outcomes)))
        return effects

    def _leave(self, identity: MemberIdentity, removed: dict[str, str]) -> MemberResponse:
        code, member_id, instance_id = ErrorCode.NONE, identity.member_id, identity.group_instance_id
        try:
            if instance_id is not None:
                # An operator removes static members by their instance ids alone.
                member_id = self._static_member_id(instance_id, member_id or None)
            if member_id in removed:
                raise KafkaError(ErrorCode.UNKNOWN_MEMBER_ID, f"member {member_id} left in the same request")
            self._member(member_id)
            removed[member_id] = f"left{reason_suffix(identity.reason)}"
        except KafkaError as error:
            code = error.code
        return MemberResponse(member_id=identity.member_id, group_instance_id=instance_id, error_code=code)

    # Checks.

    def _check_join(self, request: JoinGroupRequest) -> None:
        config, group_id = self._rebalance.context.config, self._rebalance.group_id
        if not config.session_timeout_ms_min <= request.session_timeout_ms <= config.session_timeout_ms_max:
            raise KafkaError(
                ErrorCode.INVALID_SESSION_TIMEOUT, f"session timeout {request.session_timeout_ms} ms is out of range"
            )
        members, consumer = self._state.members, self._rebalance.context.consumer
        if len(members) >= consumer.size_max and request.member_id not in members:
            raise KafkaError(
                ErrorCode.GROUP_MAX_SIZE_REACHED,
                f"group {group_id} has reached its maximum size of {consumer.size_max} members",
            )
        if consumer.migration_policy == "disabled":
            raise KafkaError(
                ErrorCode.INCONSISTENT_GROUP_PROTOCOL,
                f"Cannot join the consumer group {group_id} with the classic protocol because the group migration is "
                "disabled.",
            )
        if request.protocol_type != CONSUMER_PROTOCOL or not request.protocols:
            raise KafkaError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL, f"group {group_id} accepts only consumers")
        offered = {protocol.name for protocol in request.protocols}
        for member_id, member in members.items():
            if member.classic_member_metadata is not None and member_id != request.member_id:
                offered &= {protocol.name for protocol in member.classic_member_metadata.supported_protocols}
        if not offered:
            raise KafkaError(
                ErrorCode.INCONSISTENT_GROUP_PROTOCOL, f"the classic members of {group_id} have no assignor in common"
            )

    def _find_static(self, request: JoinGroupRequest, member_id: str) -> str | None:
        """Return the id of the static member being replaced, or None. Raises UNKNOWN_MEMBER_ID, FENCED_INSTANCE_ID."""
        instance_id = request.group_instance_id
        if instance_id is None:
            return None
        if request.member_id:
            self._static_member_id(instance_id, member_id)
            return None
        return self._state.static_ids.get(instance_id)

    def _check_size(self, member_id: str, member: ConsumerGroupMemberMetadataValue) -> None:
        key = ConsumerGroupMemberMetadataKey(group_id=self._rebalance.group_id, member_id=member_id)
        size_max = self._rebalance.context.config.batch_bytes_max // _MEMBER_SIZE_DIVISOR
        if size_bytes((record_of(key, member),)) > size_max:
            raise KafkaError(
                ErrorCode.INVALID_REQUEST, f"the subscription is larger than {size_max} bytes: {RAISE_BATCH_LIMIT}"
            )

    def _get_member(self, member_id: str, instance_id: str | None, generation: int) -> ConsumerGroupMemberMetadataValue:
        if instance_id is not None:
            self._static_member_id(instance_id, member_id)
        member = self._member(member_id)
        _classic(member)
        epoch = self._state.ownership(member_id).epoch
        if generation != epoch:
            raise KafkaError(
                ErrorCode.ILLEGAL_GENERATION, f"member {member_id} is at generation {epoch}, not {generation}"
            )
        return member

    def _member(self, member_id: str) -> ConsumerGroupMemberMetadataValue:
        member = self._state.members.get(member_id)
        if member is None:
            group_id = self._rebalance.group_id
            raise KafkaError(ErrorCode.UNKNOWN_MEMBER_ID, f"Member {member_id} is not a member of group {group_id}.")
        return member

    def _static_member_id(self, instance_id: str, member_id: str | None) -> str:
        """Return the member with `instance_id`. Raises FENCED_INSTANCE_ID if `member_id` is given and differs."""
        holder = self._state.static_ids.get(instance_id)
        if holder is None:
            raise KafkaError(ErrorCode.UNKNOWN_MEMBER_ID, f"Instance id {instance_id} is unknown.")
        if member_id is not None and holder != member_id:
            raise KafkaError(ErrorCode.FENCED_INSTANCE_ID, f"instance id {instance_id} was taken over by {holder}")
        return holder

    # When a member must rejoin.

    def _is_behind(self, now: Now, member_epoch: int) -> bool:
        """Return whether rejoining now would give a member a newer epoch."""
        return member_epoch < (self._state.target_epoch if self._rebalance.delay_ms(now) else self._state.epoch)

    def _should_join(self, now: Now, member_id: str) -> bool:
        ownership = self._state.ownership(member_id)
        if self._is_behind(now, ownership.epoch) or ownership.state is MemberState.UNREVOKED_PARTITIONS:
            return True
        return ownership.state is MemberState.UNRELEASED_PARTITIONS and self._all_released(member_id)

    def _all_released(self, member_id: str) -> bool:
        """Return whether other members have released all partitions that this member waits for."""
        return all(
            self._state.owner(topic_id, partition) in (None, member_id)
            for topic_id, partitions in self._state.target(member_id).items()
            for partition in partitions
        )

    def _expect_join(self, now: Now, member_id: str, member: ConsumerGroupMemberMetadataValue) -> None:
        if member_id not in self._rebalance.joins:
            self._rebalance.joins.set(member_id, now.monotonic_ms + member.rebalance_timeout_ms)


def owned_partitions(topics: Sequence[ConsumerProtocolTopic], image: MetadataImage) -> Assignment:
    """Convert a classic consumer's partitions, which use topic names, to an assignment by topic id."""
    return assignment_of(
        AssignedTopicPartitions(topic_id=image.topic_ids[topic.topic], partitions=topic.partitions)
        for topic in topics
        if topic.topic in image.topic_ids
    )


def assignment_bytes(assignment: Assignment, protocol: ClassicProtocol, image: MetadataImage) -> bytes:
    """Encode an assignment for a classic consumer, in the version of its subscription for `protocol`."""
    topics = [
        ConsumerProtocolTopic(topic=image.topics[topic_id].name, partitions=partitions)
        for topic_id, partitions in assignment.items()
        if topic_id in image.topics
    ]
    version = min(peek_version(protocol.metadata), _ASSIGNMENT_VERSION_MAX)
    value = ConsumerProtocolAssignment(assigned_partitions=sorted(topics, key=lambda topic: topic.topic))
    return encode_versioned(value, version)


def read_subscription(metadata: bytes) -> ConsumerProtocolSubscription:
    """Decode a classic consumer's subscription. Raises DecodeError."""
    return decode_versioned(ConsumerProtocolSubscription, metadata, newer=True)


def _subscription(metadata: bytes) -> ConsumerProtocolSubscription:
    try:
        return read_subscription(metadata)
    except DecodeError as error:
        raise KafkaError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL, f"invalid consumer subscription: {error}") from None


def _member(
    caller: Caller, request: JoinGroupRequest, subscription: ConsumerProtocolSubscription
) -> ConsumerGroupMemberMetadataValue:
    return ConsumerGroupMemberMetadataValue(
        instance_id=request.group_instance_id,
        rack_id=subscription.rack_id or None,
        client_id=caller.client_id,
        client_host=caller.host,
        subscribed_topic_names=sorted(set(subscription.topics)),
        rebalance_timeout_ms=rebalance_timeout_ms_of(request),
        classic_member_metadata=ClassicMemberMetadata(
            session_timeout_ms=request.session_timeout_ms,
            supported_protocols=[
                ClassicProtocol(name=protocol.name, metadata=protocol.metadata) for protocol in request.protocols
            ],
        ),
    )


def _classic(member: ConsumerGroupMemberMetadataValue) -> ClassicMemberMetadata:
    if member.classic_member_metadata is None:
        raise KafkaError(ErrorCode.UNKNOWN_MEMBER_ID, "the member does not use the classic protocol")
    return member.classic_member_metadata
