"""A share group: members subscribe to topics by name, and get an assignment with their heartbeats. No I/O or clock.

Several members may read one partition, so a partition is never revoked first: a member gets its target assignment with
its next heartbeat. Differs from Kafka: target assignments are not stored. A new coordinator computes them from the
members' current assignments. Source: KIP-932.
"""

from dataclasses import dataclass, field
from typing import Final

from broker.coordinator.effects import Caller, Effects, Now, Record, size_bytes
from broker.coordinator.groups import member_epochs
from broker.coordinator.groups.consumer.subscriptions import metadata_hash, topics_of
from broker.coordinator.groups.group import EMPTY, RAISE_BATCH_LIMIT, SHARE, CommitAttempt, GroupContext
from broker.coordinator.groups.member_epochs import JOIN_EPOCH, LEAVE_EPOCH, MemberTimeouts
from broker.coordinator.groups.share.assignor import ASSIGNOR_NAME, ShareAssignment, assign
from broker.coordinator.groups.share.topics import GroupTopics, by_topic, partitions_of, topics_from_record
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import Uuid
from cluster.metadata.image import TopicImage
from cluster.metadata.topic_names import SHARE_GROUP_STATE
from cluster.wire.codec import decode_versioned, encode_versioned
from cluster.wire.messages.consumer_groups import (
    Assignment,
    DescribedAssignment,
    DescribedTopicPartitions,
    TopicPartitions,
)
from cluster.wire.messages.groups import DescribedGroup
from cluster.wire.messages.internal_records import AssignedTopicPartitions
from cluster.wire.messages.share_groups import (
    DescribedShareGroup,
    DescribedShareMember,
    ShareGroupHeartbeatRequest,
    ShareGroupHeartbeatResponse,
)
from cluster.wire.messages.share_records import (
    ShareGroupCurrentMemberAssignmentKey,
    ShareGroupCurrentMemberAssignmentValue,
    ShareGroupMemberMetadataKey,
    ShareGroupMemberMetadataValue,
    ShareGroupMetadataKey,
    ShareGroupMetadataValue,
    ShareGroupStatePartitionMetadataKey,
    ShareGroupStatePartitionMetadataValue,
)
from cluster.wire.schema import Data

#: A subscription, and the list of a group's partitions, may each take the batch size limit divided by this number.
_RECORD_SIZE_DIVISOR: Final = 4

ShareGroupKey = (
    ShareGroupMemberMetadataKey
    | ShareGroupMetadataKey
    | ShareGroupCurrentMemberAssignmentKey
    | ShareGroupStatePartitionMetadataKey
)


@dataclass(slots=True)
class _Member:
    metadata: ShareGroupMemberMetadataValue = field(default_factory=ShareGroupMemberMetadataValue)
    epoch: int = JOIN_EPOCH
    #: The epoch that the member still has if it missed the response with `epoch`.
    previous_epoch: int = JOIN_EPOCH
    assignment: ShareAssignment = field(default_factory=dict)


class ShareGroup:
    """One share group. It implements `groups.group.Group`."""

    kind: Final = SHARE
    protocol_type: Final = "share"
    successor: Final = None

    def __init__(self, group_id: str, context: GroupContext) -> None:
        self.group_id = group_id
        self._context = context
        #: The group epoch, which starts at 1 as in Kafka. Newly initialized partitions get it as their state epoch.
        self.epoch = 1
        self.topics = GroupTopics()
        #: The image of `__share_group_state` at the last comparison of `topics` with that topic. Not stored.
        self.compared_with: TopicImage | None = None
        self._members: dict[str, _Member] = {}
        self._timeouts = MemberTimeouts()
        #: The hash of the subscribed topics in this epoch, and whether they may have changed since.
        self._metadata_hash = 0
        self._topics_may_differ = True
        #: The target assignments, and the epoch and the monotonic time at which they were computed.
        self._targets: dict[str, ShareAssignment] = {}
        self._target_epoch = 0
        self._assigned_ms: int | None = None

    # Membership.

    def heartbeat(
        self, now: Now, effects: Effects, caller: Caller, request: ShareGroupHeartbeatRequest
    ) -> ShareGroupHeartbeatResponse:
        """Join, continue or leave, depending on the member epoch. Raises KafkaError before changing anything."""
        member_id = request.member_id
        if request.member_epoch == LEAVE_EPOCH:
            member_epochs.get_member(self.group_id, self._members, member_id)
            self._remove_member(effects, member_id, "left")
            return ShareGroupHeartbeatResponse(member_id=member_id, member_epoch=LEAVE_EPOCH)
        member = self._member_for(request)
        self._update_subscription(effects, member_id, member, _updated_metadata(member.metadata, caller, request))
        self._update_targets(now, effects)
        is_changed = self._move_to_target(effects, member_id, member, request.member_epoch)
        self._restart_session(now, member_id)
        response = ShareGroupHeartbeatResponse(
            member_id=member_id,
            member_epoch=member.epoch,
            heartbeat_interval_ms=self._context.share.heartbeat_interval_ms.of(self._context.image, self.group_id),
        )
        if not self.topics.is_settled:
            unsettled = self.topics.deleting.union(key.topic_id for key in self.topics.initializing)
            own = topics_of(member.metadata.subscribed_topic_names, self._context.image)
            response.has_uninitialized = not unsettled.isdisjoint(own)
        if is_changed or request.member_epoch != member.epoch or request.subscribed_topic_names is not None:
            rows = [TopicPartitions(topic_id=each, partitions=numbers) for each, numbers in member.assignment.items()]
            response.assignment = Assignment(topic_partitions=rows)
        return response

    def _member_for(self, request: ShareGroupHeartbeatRequest) -> _Member:
        """Return the member that sent the request, or a new member that is not in the group yet."""
        member_id, epoch = request.member_id, request.member_epoch
        member_epochs.check_capacity(SHARE, self._members, member_id, self._context.share.size_max)
        if epoch == JOIN_EPOCH:
            return self._members.get(member_id) or _Member()
        member = member_epochs.get_member(self.group_id, self._members, member_id)
        # No member of a share group has a partition to itself.
        member_epochs.check_heartbeat_epoch(
            SHARE, epoch, current=member.epoch, previous=member.previous_epoch, owns_only_its_own=lambda: True
        )
        return member

    def _update_subscription(
        self, effects: Effects, member_id: str, member: _Member, metadata: ShareGroupMemberMetadataValue
    ) -> None:
        """Store the member's metadata, and start a new epoch if the group's subscriptions or their topics changed."""
        is_new = member_id not in self._members
        is_changed = is_new or metadata != member.metadata
        if not is_changed and not self._topics_may_differ:
            return
        records = []
        if is_changed:
            key = ShareGroupMemberMetadataKey(group_id=self.group_id, member_id=member_id)
            records.append(self._check_record_size(_record(key, metadata), "the subscription"))
        names = set(metadata.subscribed_topic_names)
        is_resubscribed = is_new or names != set(member.metadata.subscribed_topic_names)
        for other in self._members.values():
            if other is not member:
                names.update(other.metadata.subscribed_topic_names)
        image = self._context.image
        # Differs from Kafka, where `latest` skips the first records of a topic that is created after the subscription.
        earlier_names = self._subscribed_names()
        partitions = partitions_of(topics_of(names, image), image)
        self.set_topics(effects, self.topics.begin_initializing(partitions, topics_of(earlier_names, image)))
        # Nothing below may raise.
        effects.records += records
        member.metadata = metadata
        self._members[member_id] = member
        if is_new:
            effects.log_lines.append(f"share group {self.group_id!r}: member {member_id!r} joined")
        old_hash, self._metadata_hash = self._metadata_hash, metadata_hash(names, image)
        self._topics_may_differ = False
        if is_resubscribed or self._metadata_hash != old_hash:
            self.bump_epoch(effects)

    def _subscribed_names(self) -> set[str]:
        return {name for member in self._members.values() for name in member.metadata.subscribed_topic_names}

    def _update_targets(self, now: Now, effects: Effects) -> None:
        if self._target_epoch == self.epoch:
            return
        if self._assigned_ms is not None and member_epochs.assignment_delay_ms(
            len(self._members) + len(self.topics.initialized),
            now.monotonic_ms - self._assigned_ms,
            self._context.share.assignment_interval_ms.of(self._context.image, self.group_id),
            is_urgent=lambda: self._new_targets() != self._targets,
        ):
            return
        self._targets = self._new_targets()
        if any(
            member.epoch == self.epoch and member.assignment != self._targets[member_id]
            for member_id, member in self._members.items()
        ):
            # A former coordinator computed other targets for this epoch.
            self.bump_epoch(effects)
        self._target_epoch, self._assigned_ms = self.epoch, now.monotonic_ms

    def _new_targets(self) -> dict[str, ShareAssignment]:
        image = self._context.image
        subscribers: dict[Uuid, list[str]] = {}
        for member_id in sorted(self._members):
            for topic_id in topics_of(self._members[member_id].metadata.subscribed_topic_names, image):
                subscribers.setdefault(topic_id, []).append(member_id)
        targets = assign(subscribers, by_topic(self.topics.initialized), self._targets)
        return {member_id: targets.get(member_id, {}) for member_id in self._members}

    def _move_to_target(self, effects: Effects, member_id: str, member: _Member, known_epoch: int) -> bool:
        """Give the member its target assignment and epoch, and return whether either changed."""
        target = self._targets.get(member_id, {})
        if member.epoch == self._target_epoch and member.assignment == target:
            return False
        member.previous_epoch, member.epoch, member.assignment = known_epoch, self._target_epoch, target
        value = ShareGroupCurrentMemberAssignmentValue(
            member_epoch=member.epoch,
            previous_member_epoch=member.previous_epoch,
            assigned_partitions=[
                AssignedTopicPartitions(topic_id=each, partitions=numbers) for each, numbers in target.items()
            ],
        )
        effects.records.append(
            _record(ShareGroupCurrentMemberAssignmentKey(group_id=self.group_id, member_id=member_id), value)
        )
        return True

    def _restart_session(self, now: Now, member_id: str) -> None:
        timeout_ms = self._context.share.session_timeout_ms.of(self._context.image, self.group_id)
        self._timeouts.sessions.set(member_id, now.monotonic_ms + timeout_ms)

    def _remove_member(self, effects: Effects, member_id: str, reason: str) -> None:
        del self._members[member_id]
        self._targets.pop(member_id, None)
        self._timeouts.cancel(member_id)
        self._topics_may_differ = True
        for key in (ShareGroupCurrentMemberAssignmentKey, ShareGroupMemberMetadataKey):
            effects.records.append(_record(key(group_id=self.group_id, member_id=member_id), None))
        effects.log_lines.append(f"share group {self.group_id!r}: member {member_id!r} {reason}")
        self.bump_epoch(effects)

    # Epochs and topics.

    @property
    def needs_comparison(self) -> bool:
        """Whether state may have been lost unnoticed. That takes a new leader epoch, and so a new image."""
        state_topic = self._context.image.topic(SHARE_GROUP_STATE)
        return bool(self.topics.initialized) and (state_topic is None or state_topic is not self.compared_with)

    def bump_epoch(self, effects: Effects, beyond: int = 0) -> None:
        self.epoch = max(self.epoch, beyond) + 1
        value = ShareGroupMetadataValue(epoch=self.epoch, metadata_hash=self._metadata_hash)
        effects.records.append(_record(ShareGroupMetadataKey(group_id=self.group_id), value))

    def set_topics(self, effects: Effects, topics: GroupTopics) -> None:
        """Store `topics`. Raises KafkaError, changing nothing, if that adds more partitions than a record can hold."""
        old = self.topics
        if topics == old:
            return
        record = _record(
            ShareGroupStatePartitionMetadataKey(group_id=self.group_id), topics.to_record(self._context.image)
        )
        if topics.initializing - old.initializing:
            self._check_record_size(record, "the list of the group's partitions")
        effects.records.append(record)
        self.topics = topics
        # A subscribed topic whose deletion has finished must be initialized again.
        self._topics_may_differ |= topics.deleting != old.deleting
        if topics.initialized != old.initialized and self._target_epoch == self.epoch:
            self.bump_epoch(effects)

    def _check_record_size(self, record: Record, what: str) -> Record:
        size_max = self._context.config.batch_bytes_max // _RECORD_SIZE_DIVISOR
        if size_bytes((record,)) > size_max:
            raise KafkaError(ErrorCode.INVALID_REQUEST, f"{what} is larger than {size_max} bytes: {RAISE_BATCH_LIMIT}")
        return record

    # Events without a request.

    def replay(self, key: ShareGroupKey, value: bytes | None) -> None:
        match key:
            case ShareGroupMetadataKey():
                assert value is not None, "the caller handles the group's tombstone"
                metadata = decode_versioned(ShareGroupMetadataValue, value)
                self.epoch, self._metadata_hash = metadata.epoch, metadata.metadata_hash
            case ShareGroupStatePartitionMetadataKey():
                self.topics = GroupTopics()
                if value is not None:
                    self.topics = topics_from_record(decode_versioned(ShareGroupStatePartitionMetadataValue, value))
            case _ if value is None:
                self._members.pop(key.member_id, None)
            case ShareGroupMemberMetadataKey():
                member = self._members.setdefault(key.member_id, _Member())
                member.metadata = decode_versioned(ShareGroupMemberMetadataValue, value)
            case ShareGroupCurrentMemberAssignmentKey():
                member = self._members.setdefault(key.member_id, _Member())
                current = decode_versioned(ShareGroupCurrentMemberAssignmentValue, value)
                member.epoch, member.previous_epoch = current.member_epoch, current.previous_member_epoch
                member.assignment = {row.topic_id: list(row.partitions) for row in current.assigned_partitions}

    def on_loaded(self, now: Now) -> Effects:
        effects = self.on_image(now)
        for member_id, member in self._members.items():
            self._targets[member_id] = member.assignment
            self._restart_session(now, member_id)
        return effects

    def on_image(self, now: Now) -> Effects:
        """Forget deleted topics, whose state the share coordinator deletes by itself."""
        effects = Effects()
        self._topics_may_differ = True
        deleted = {topic_id for topic_id in self.topics.topic_ids() if topic_id not in self._context.image.topics}
        if deleted:
            self._metadata_hash = metadata_hash(self._subscribed_names(), self._context.image)
            self._targets = {
                member_id: {topic_id: numbers for topic_id, numbers in target.items() if topic_id not in deleted}
                for member_id, target in self._targets.items()
            }
            self.set_topics(effects, self.topics.without(deleted))
        return effects

    @property
    def next_deadline_ms(self) -> int | None:
        return self._timeouts.next_ms

    def on_time(self, now: Now) -> Effects:
        """Remove one expired member, so that the records fit in a batch. The timer fires again for the next."""
        effects = Effects()
        if (expiry := self._timeouts.pop_due(now.monotonic_ms)) is not None:
            self._remove_member(effects, expiry.member_id, expiry.reason)
        return effects

    def unload(self, code: ErrorCode) -> None:
        """Do nothing: no request waits in a share group."""

    # Describing and deleting.

    @property
    def is_empty(self) -> bool:
        return not self._members

    @property
    def state(self) -> str:
        return "Stable" if self._members else EMPTY

    def describe(self) -> DescribedGroup:
        raise KafkaError(ErrorCode.GROUP_ID_NOT_FOUND, f"Group {self.group_id} is not a classic group.")

    def describe_share_group(self) -> DescribedShareGroup:
        return DescribedShareGroup(
            group_id=self.group_id,
            group_state=self.state,
            group_epoch=self.epoch,
            assignment_epoch=self._target_epoch if self._members else self.epoch,
            assignor_name=ASSIGNOR_NAME,
            members=[self._describe_member(member_id) for member_id in sorted(self._members)],
        )

    def _describe_member(self, member_id: str) -> DescribedShareMember:
        member, topics = self._members[member_id], self._context.image.topics
        assigned = [
            DescribedTopicPartitions(topic_id=topic_id, topic_name=topics[topic_id].name, partitions=numbers)
            for topic_id, numbers in member.assignment.items()
            if topic_id in topics
        ]
        return DescribedShareMember(
            member_id=member_id,
            rack_id=member.metadata.rack_id,
            member_epoch=member.epoch,
            client_id=member.metadata.client_id,
            client_host=member.metadata.client_host,
            subscribed_topic_names=member.metadata.subscribed_topic_names,
            assignment=DescribedAssignment(topic_partitions=assigned),
        )

    def check_empty(self) -> None:
        member_epochs.check_empty(self.group_id, self._members)

    def check_delete(self) -> None:
        self.check_empty()
        if self.topics.topic_ids():
            raise KafkaError(ErrorCode.COORDINATOR_NOT_AVAILABLE, "the share coordinator has not deleted the state yet")

    def tombstones(self) -> list[Record]:
        keys = (ShareGroupStatePartitionMetadataKey, ShareGroupMetadataKey)
        return [_record(key(group_id=self.group_id), None) for key in keys]

    # A share group has no committed offsets.

    def check_commit(self, commit: CommitAttempt) -> None:
        self.check_offset_delete()

    def check_offset_delete(self) -> None:
        raise KafkaError(ErrorCode.GROUP_ID_NOT_FOUND, f"Group {self.group_id} is not a consumer group.")

    def on_commit(self, now: Now, member_id: str) -> None:
        """Never called, because `check_commit` raises."""

    def check_fetch(self, member_id: str | None, member_epoch: int) -> None:
        """Allow it: the client learns that there are no offsets."""

    def is_subscribed(self, topic: str) -> bool:
        return any(topic in member.metadata.subscribed_topic_names for member in self._members.values())

    def retention_start_ms(self, topic: str, commit_ms: int) -> int | None:
        return None


def _record(key: Data, value: Data | None) -> Record:
    return Record(encode_versioned(key, key.versions[0]), None if value is None else encode_versioned(value, 0))


def _updated_metadata(
    old: ShareGroupMemberMetadataValue, caller: Caller, request: ShareGroupHeartbeatRequest
) -> ShareGroupMemberMetadataValue:
    """Apply the fields of the request to the member's metadata. Omitted fields keep their values."""
    names = request.subscribed_topic_names
    return ShareGroupMemberMetadataValue(
        rack_id=old.rack_id if request.rack_id is None else request.rack_id,
        client_id=caller.client_id,
        client_host=caller.host,
        subscribed_topic_names=old.subscribed_topic_names if names is None else sorted(set(names)),
    )
