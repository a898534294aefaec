"""Rebalances a consumer group: the group epoch, the target assignment, and each member's reconciliation.

Every change of a group's state is made here, as a record. Every event takes the same steps: a changed subscription
bumps the group epoch, a new group epoch needs a new target assignment, and each member moves toward its target when it
sends a request. The request protocols are handled by `group` and `classic_members`. Source: KIP-848 (rebalance
process), KIP-1101 (metadata hash), KIP-1263 (interval between assignments).
"""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from typing import Final

from broker.coordinator.effects import Caller, Effects, Now
from broker.coordinator.groups.consumer.assignments import NO_PARTITIONS, Assignment, size
from broker.coordinator.groups.consumer.assignors import ASSIGNORS, MemberSpec
from broker.coordinator.groups.consumer.reconciliation import CurrentAssignment, MemberState, next_ownership
from broker.coordinator.groups.consumer.state import (
    ConsumerGroupState,
    ConsumerGroupValue,
    member_keys,
    ownership_value,
    record_of,
    rows_of,
)
from broker.coordinator.groups.consumer.subscriptions import (
    TopicPattern,
    metadata_hash,
    partition_counts,
    resolve,
    topics_of,
)
from broker.coordinator.groups.group import RAISE_BATCH_LIMIT, GroupContext
from broker.coordinator.groups.member_epochs import LEFT_EPOCH, MemberTimeouts, assignment_delay_ms
from broker.coordinator.groups.rebalance_history import Cause, RebalanceHistory, format_log_line
from broker.coordinator.groups.settings import group_override
from cluster.errors import KafkaError
from cluster.ids import Uuid
from cluster.metadata.image import TopicImage
from cluster.security.acls import Acl
from cluster.wire.messages.internal_records import (
    ConsumerGroupCurrentMemberAssignmentKey,
    ConsumerGroupKey,
    ConsumerGroupMemberMetadataKey,
    ConsumerGroupMemberMetadataValue,
    ConsumerGroupMetadataKey,
    ConsumerGroupMetadataValue,
    ConsumerGroupRegularExpressionKey,
    ConsumerGroupRegularExpressionValue,
    ConsumerGroupTargetAssignmentMemberKey,
    ConsumerGroupTargetAssignmentMemberValue,
    ConsumerGroupTargetAssignmentMetadataKey,
    ConsumerGroupTargetAssignmentMetadataValue,
)

#: The record bytes of a target assignment: per member (without its ids), per topic of a member, and per partition.
_MEMBER_BYTES: Final = 64
_TOPIC_BYTES: Final = 24
_PARTITION_BYTES: Final = 4
#: The resolved patterns, or a new target, may take at most the batch size limit divided by this number.
_BATCH_SIZE_DIVISOR: Final = 4
_LENGTH_BYTES: Final = 2


class Rebalance:
    """One group's membership and assignment."""

    def __init__(self, group_id: str, context: GroupContext) -> None:
        self.group_id: Final = group_id
        self.context: Final = context
        self.state: Final = ConsumerGroupState(group_id)
        self.timeouts: Final = MemberTimeouts()
        self.revocations: Final = self.timeouts.add("did not revoke partitions within its rebalance timeout")
        #: Only members of the classic protocol rejoin and sync.
        self.joins: Final = self.timeouts.add("did not rejoin within its rebalance timeout")
        self.syncs: Final = self.timeouts.add("did not send SyncGroup within its rebalance timeout")
        #: The reasons for recent rebalances.
        self.history: Final = RebalanceHistory()
        #: The compiled patterns that are in use.
        self._patterns: dict[str, TopicPattern] = {}
        #: The latest caller. Pattern matches are limited to the topics that it may describe.
        self._caller: Caller | None = None
        #: The patterns last resolved, with the topic names and ACLs used. The latter two are compared by identity.
        self._resolved: tuple[frozenset[str], Mapping[str, Uuid], Collection[Acl]] | None = None
        #: The topics and ACLs from which the metadata hash was last computed, compared by identity.
        self._hashed_from: tuple[Mapping[Uuid, TopicImage], Collection[Acl]] | None = None
        #: When this coordinator last computed the target.
        self._assigned_ms: int | None = None
        #: The number of partitions in that target.
        self._partition_count = 0

    # Time.

    def session_timeout_ms(self, member: ConsumerGroupMemberMetadataValue) -> int:
        if member.classic_member_metadata is not None:
            return member.classic_member_metadata.session_timeout_ms
        return self.context.consumer.session_timeout_ms.of(self.context.image, self.group_id)

    def restart_session(self, now: Now, member_id: str) -> None:
        """Restart the member's session."""
        member = self.state.members[member_id]
        self.timeouts.sessions.set(member_id, now.monotonic_ms + self.session_timeout_ms(member))

    def shorten_session(self, now: Now, member_id: str, wanted_ms: int) -> int:
        """Restart the session with the member's own timeout, unless the group has one. Return the timeout.

        Differs from Kafka, where the partitions of a killed member wait for at least 45 seconds by default.
        """
        context, timeout_ms = self.context, self.session_timeout_ms(self.state.members[member_id])
        if group_override(context.image, self.group_id, context.consumer.session_timeout_ms.name) is None:
            timeout_ms = min(timeout_ms, max(wanted_ms, context.config.session_timeout_ms_min))
        self.timeouts.sessions.set(member_id, now.monotonic_ms + timeout_ms)
        return timeout_ms

    def start_timers(self, now: Now) -> None:
        """Start full session and revocation timeouts for all members, after loading."""
        for member_id, member in self.state.members.items():
            self.restart_session(now, member_id)
            self._watch_revocation(now, member_id, member)

    # Changes.

    def record_cause(self, now: Now, reason: str, member_id: str = "") -> Cause:
        """Add a cause to the rebalance history, for one member or for the whole group."""
        cause = Cause(reason, member_id)
        self.history.record_cause(now, self.state.epoch, cause)
        return cause

    def write(self, effects: Effects, key: ConsumerGroupKey, value: ConsumerGroupValue | None) -> None:
        effects.records.append(record_of(key, value))
        self.state.apply(key, value)

    def check_pattern(self, text: str | None) -> None:
        """Compile and cache a pattern. Raises INVALID_REGULAR_EXPRESSION."""
        if text and text not in self._patterns:
            pattern = TopicPattern(text)
            pattern.check(self.context.image, self.context.config.batch_bytes_max // _BATCH_SIZE_DIVISOR)
            self._patterns[text] = pattern

    def apply_heartbeat(
        self,
        now: Now,
        effects: Effects,
        caller: Caller,
        member_id: str,
        member: ConsumerGroupMemberMetadataValue,
        owned: Assignment | None,
    ) -> CurrentAssignment:
        """Apply a member's metadata and owned partitions, take one reconciliation step, and return its assignment."""
        if self._caller is None:
            # Topics were resolved without a caller since the group was loaded, so resolve them again with its ACLs.
            self._hashed_from = self._resolved = None
        self._caller = caller
        before = self.state.members.get(member_id)
        if before != member:
            key = ConsumerGroupMemberMetadataKey(group_id=self.group_id, member_id=member_id)
            self.write(effects, key, member)
        changed = _subscription(before) != _subscription(member)
        causes = []
        if before is None or changed:
            reason = "joined" if before is None else "changed its subscription"
            causes.append(self.record_cause(now, reason, member_id))
        if changed:
            # A pattern counts by the topics that it matches.
            topics_before = self._topic_names(before)
            self._resolve_patterns(now, effects)
            self._hashed_from = None
            changed = self._topic_names(member) != topics_before
        self._update_group_epoch(now, effects, causes, subscription_changed=changed)
        self._update_target(now, effects)
        return self._reconcile(now, effects, member_id, owned)

    def replace(self, now: Now, effects: Effects, old_id: str, new_id: str) -> None:
        """Replace a static member with `new_id`, which inherits its assignment."""
        state = self.state
        member, target = state.members[old_id], state.target(old_id)
        ownership = state.ownership(old_id)
        self._remove(effects, old_id)
        ids = {"group_id": self.group_id, "member_id": new_id}
        self.write(effects, ConsumerGroupMemberMetadataKey(**ids), member)
        self.write(
            effects,
            ConsumerGroupTargetAssignmentMemberKey(**ids),
            ConsumerGroupTargetAssignmentMemberValue(topic_partitions=rows_of(target)),
        )
        self._write_current_assignment(effects, new_id, replace(ownership, epoch=0, previous_epoch=0))
        self.record_cause(now, f"replaced {old_id} with instance id {member.instance_id}", new_id)

    def suspend(self, now: Now, effects: Effects, member_id: str) -> None:
        """Mark a static member as temporarily gone. Its partitions are kept for it until its session expires."""
        current = self.state.ownership(member_id)
        self._write_current_assignment(
            effects,
            member_id,
            replace(current, epoch=LEFT_EPOCH, revoking=NO_PARTITIONS),
        )
        self.revocations.cancel(member_id)
        self.record_cause(now, "left temporarily (static member)", member_id)

    def fence(self, now: Now, effects: Effects, causes: Sequence[Cause]) -> None:
        """Remove the members in `causes`, of which there is at least one. Their partitions go to the others."""
        for cause in causes:
            self._remove(effects, cause.member_id)
        self._update_group_epoch(now, effects, causes, subscription_changed=True)

    def _remove(self, effects: Effects, member_id: str) -> None:
        self.timeouts.cancel(member_id)
        for key in member_keys(self.group_id, member_id):
            self.write(effects, key, None)

    def _write_current_assignment(self, effects: Effects, member_id: str, ownership: CurrentAssignment) -> None:
        key = ConsumerGroupCurrentMemberAssignmentKey(group_id=self.group_id, member_id=member_id)
        self.write(effects, key, ownership_value(ownership))

    # Topics: the group epoch.

    def _update_group_epoch(
        self, now: Now, effects: Effects, causes: Sequence[Cause], *, subscription_changed: bool
    ) -> None:
        """Bump the group epoch if the subscriptions or the subscribed topics' metadata changed. `causes` are logged."""
        image, state = self.context.image, self.state
        if not subscription_changed and state.epoch and self._hashed_from is not None:
            topics, acls = self._hashed_from
            if image.topics is topics and image.acls is acls:
                return
        self._hashed_from = (image.topics, image.acls)
        self._resolve_patterns(now, effects)
        digest = metadata_hash(state.subscribed_topics(), image)
        if not subscription_changed and digest != state.metadata_hash:
            causes = [
                *causes,
                self.record_cause(now, "subscribed topics were created, deleted or given more partitions"),
            ]
        must_bump = subscription_changed or digest != state.metadata_hash
        epoch = max(state.epoch, 1) + must_bump
        if epoch != state.epoch:
            effects.log_lines.append(format_log_line(self.group_id, f"epoch {state.epoch} -> {epoch}", causes))
            self.write_epoch(now, effects, epoch, digest)

    def write_epoch(self, now: Now, effects: Effects, epoch: int, digest: int) -> None:
        value = ConsumerGroupMetadataValue(epoch=epoch, metadata_hash=digest, epoch_timestamp=now.wall_ms)
        self.write(effects, ConsumerGroupMetadataKey(group_id=self.group_id), value)

    def _topic_names(self, member: ConsumerGroupMemberMetadataValue | None) -> set[str]:
        names, pattern = _subscription(member)
        return {*names, *self.state.patterns.get(pattern, ())}

    def _resolve_patterns(self, now: Now, effects: Effects) -> None:
        state, image = self.state, self.context.image
        in_use = set(state.patterns_in_use())
        for text in sorted(in_use - self._patterns.keys()):
            try:
                self._patterns[text] = TopicPattern(text)
            except KafkaError:
                # This coordinator cannot compile the pattern. Keep the topics that an earlier coordinator resolved.
                in_use.discard(text)
        for text in self._patterns.keys() - in_use:
            del self._patterns[text]
        if self._resolved is not None:
            patterns, names, acls = self._resolved
            if patterns == in_use and image.topic_ids is names and image.acls is acls:
                return
        self._resolved = (frozenset(in_use), image.topic_ids, image.acls)
        budget = self.context.config.batch_bytes_max // _BATCH_SIZE_DIVISOR
        for text, matching in resolve(self._patterns, image).items():
            topics = self._authorized_topics(matching, state.patterns.get(text, ()))
            if state.patterns.get(text) != topics:
                budget -= sum(map(len, topics)) + _LENGTH_BYTES * len(topics) + len(text)
                if budget < 0:
                    self.record_cause(now, f"pattern {text} matches too many topics, so its previous matches are kept")
                    break
                key = ConsumerGroupRegularExpressionKey(group_id=self.group_id, regular_expression=text)
                value = ConsumerGroupRegularExpressionValue(topics=topics, version=image.offset, timestamp=now.wall_ms)
                self.write(effects, key, value)
        for text in sorted(state.patterns.keys() - set(state.patterns_in_use())):
            self.write(
                effects, ConsumerGroupRegularExpressionKey(group_id=self.group_id, regular_expression=text), None
            )

    def _authorized_topics(self, topics: tuple[str, ...], before: tuple[str, ...]) -> tuple[str, ...]:
        """Filter `topics` by the latest caller's ACLs. Until there is a caller, keep only those in `before`."""
        may_describe_topic, caller = self.context.may_describe_topic, self._caller
        if may_describe_topic is None:
            return topics
        return tuple(
            name for name in topics if (name in before if caller is None else may_describe_topic(caller, name))
        )

    # The target.

    def assignor(self) -> str:
        """Return the assignor that most members request, or else the first configured one."""
        configured = self.context.consumer.assignors
        votes = Counter(member.server_assignor for member in self.state.members.values())
        return max(configured, key=lambda name: (votes[name], -configured.index(name)))

    def _update_target(self, now: Now, effects: Effects) -> None:
        """Compute the target for the group epoch, if it is missing and the assignment interval allows it."""
        state = self.state
        if state.target_epoch >= state.epoch or self.delay_ms(now):
            return
        specs = self._member_specs()
        counts = self._partition_counts(specs)
        self._assigned_ms = now.monotonic_ms
        self._partition_count = sum(counts.values())
        targets = ASSIGNORS[self.assignor()](specs, counts)
        changed = {
            member_id: target for member_id, target in sorted(targets.items()) if target != state.target(member_id)
        }
        if self._bytes_of(changed) > self.context.config.batch_bytes_max // _BATCH_SIZE_DIVISOR:
            self.record_cause(
                now, f"the new assignment is too large to be written, so the old one is kept: {RAISE_BATCH_LIMIT}"
            )
            return
        for member_id, target in changed.items():
            self.write(
                effects,
                ConsumerGroupTargetAssignmentMemberKey(group_id=self.group_id, member_id=member_id),
                ConsumerGroupTargetAssignmentMemberValue(topic_partitions=rows_of(target)),
            )
        self.write(
            effects,
            ConsumerGroupTargetAssignmentMetadataKey(group_id=self.group_id),
            ConsumerGroupTargetAssignmentMetadataValue(assignment_epoch=state.epoch),
        )

    def _member_specs(self) -> dict[str, MemberSpec]:
        state, image = self.state, self.context.image
        # Most members of a group have the same subscription.
        topics: dict[tuple[tuple[str, ...], str], frozenset[Uuid]] = {}
        specs = {}
        for member_id, member in state.members.items():
            subscription = _subscription(member)
            found = topics.get(subscription)
            if found is None:
                found = topics_of(self._topic_names(member), image)
                topics[subscription] = found
            specs[member_id] = MemberSpec(found, state.target(member_id), member.instance_id)
        return specs

    def delay_ms(self, now: Now) -> int:
        """Return how long the assignment interval still delays a new target, or 0."""
        if self._assigned_ms is None or self.state.target_epoch >= self.state.epoch:
            return 0
        return assignment_delay_ms(
            len(self.state.members) + self._partition_count,
            now.monotonic_ms - self._assigned_ms,
            self.context.consumer.assignment_interval_ms.of(self.context.image, self.group_id),
            self._is_target_wrong,
        )

    def _is_target_wrong(self) -> bool:
        """Return whether the target omits a subscribed partition, or gives one to a member that does not subscribe.

        Otherwise a new target only moves partitions between members, and all are read until then.
        """
        specs, target = self._member_specs(), self.state.target
        if not all(spec.topics.issuperset(target(member_id)) for member_id, spec in specs.items()):
            return True
        return sum(size(target(member_id)) for member_id in specs) != sum(self._partition_counts(specs).values())

    def _partition_counts(self, specs: Mapping[str, MemberSpec]) -> dict[Uuid, int]:
        return partition_counts(frozenset().union(*(spec.topics for spec in specs.values())), self.context.image)

    def _bytes_of(self, targets: Mapping[str, Assignment]) -> int:
        """Estimate the size of the records for `targets`."""
        ids = len(self.group_id) * len(targets) + sum(map(len, targets))
        topics = sum(map(len, targets.values()))
        partitions = sum(map(size, targets.values()))
        return ids + len(targets) * _MEMBER_BYTES + topics * _TOPIC_BYTES + partitions * _PARTITION_BYTES

    # Reconciliation of a member.

    def _reconcile(self, now: Now, effects: Effects, member_id: str, owned: Assignment | None) -> CurrentAssignment:
        state = self.state
        current = state.ownership(member_id)
        if current.is_reconciled_to(state.target_epoch):
            return current
        updated = next_ownership(
            current,
            target_epoch=state.target_epoch,
            target=state.target(member_id),
            owned=owned,
            is_free=lambda topic_id, partition: state.owner(topic_id, partition) in (None, member_id),
        )
        if updated is current:
            return current
        self._write_current_assignment(effects, member_id, updated)
        self.revocations.cancel(member_id)
        self._watch_revocation(now, member_id, state.members[member_id])
        return updated

    def _watch_revocation(self, now: Now, member_id: str, member: ConsumerGroupMemberMetadataValue) -> None:
        """Start the revocation timeout. Classic members have a join timeout instead."""
        is_revoking = self.state.ownership(member_id).state is MemberState.UNREVOKED_PARTITIONS
        if is_revoking and member.classic_member_metadata is None:
            self.revocations.set(member_id, now.monotonic_ms + member.rebalance_timeout_ms)

    # Explanations.

    def explain(self) -> list[str]:
        """Describe the group's state and its causes, one sentence per line, with the recent history last."""
        state = self.state
        lines = [f"{len(state.members)} members, group epoch {state.epoch}, assignment of epoch {state.target_epoch}"]
        if state.members and state.epoch > state.target_epoch:
            lines.append("a new assignment is computed on the next heartbeat")
        for member_id in state.unreconciled():
            ownership = state.ownership(member_id)
            if ownership.epoch == LEFT_EPOCH:
                lines.append(f"member {member_id} left temporarily and keeps its partitions")
            elif ownership.state is MemberState.UNREVOKED_PARTITIONS:
                lines.append(f"member {member_id} must revoke {self._format_partitions(ownership.revoking)}")
            elif ownership.state is MemberState.UNRELEASED_PARTITIONS:
                lines.append(f"member {member_id} waits for {self._awaited_partitions(member_id, ownership)}")
            else:
                lines.append(f"member {member_id} has not received the assignment of epoch {state.target_epoch}")
        return [*lines, *(entry.text for entry in self.history)]

    def _awaited_partitions(self, member_id: str, ownership: CurrentAssignment) -> str:
        waits = []
        for topic_id, partitions in sorted(self.state.target(member_id).items()):
            for partition in partitions:
                owner = self.state.owner(topic_id, partition)
                if owner not in (None, member_id):
                    waits.append(f"{self._format_partitions({topic_id: (partition,)})} of {owner}")
        return ", ".join(waits) or "partitions that have since been released"

    def _format_partitions(self, assignment: Assignment) -> str:
        topics = self.context.image.topics
        return ", ".join(
            f"{topics[topic_id].name if topic_id in topics else 'a deleted topic'}-{partition}"
            for topic_id, partitions in assignment.items()
            for partition in partitions
        )


def _subscription(member: ConsumerGroupMemberMetadataValue | None) -> tuple[tuple[str, ...], str]:
    """Return the member's topic names and pattern, which are empty for None."""
    if member is None:
        return (), ""
    return tuple(member.subscribed_topic_names), member.subscribed_topic_regex or ""
