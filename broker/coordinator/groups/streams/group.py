"""A Streams group: it serves StreamsGroupHeartbeat and implements the `Group` interface. No I/O or clock.

As in a consumer group, any change raises the group epoch, the next heartbeat computes a target assignment for that
epoch, and each member is reconciled with its target by its own heartbeats. While topics of the topology are missing or
wrongly partitioned, the target is empty and heartbeats report why. A static member that leaves with epoch -2 keeps its
tasks until its session ends, for the next member with its instance id. Source: KIP-1071, KIP-345.
"""

import zlib
from typing import Final, NamedTuple

from broker.coordinator.effects import Caller, Effects, Now, Record, size_bytes
from broker.coordinator.groups import member_epochs
from broker.coordinator.groups.group import EMPTY, RAISE_BATCH_LIMIT, STREAMS, CommitAttempt, GroupContext
from broker.coordinator.groups.member_epochs import JOIN_EPOCH, LEFT_EPOCH, MemberTimeouts
from broker.coordinator.groups.rebalance_history import LOADED, Cause, RebalanceHistory, format_log_line
from broker.coordinator.groups.settings import GroupSetting
from broker.coordinator.groups.streams import views
from broker.coordinator.groups.streams.assignor import assign
from broker.coordinator.groups.streams.reconciliation import CurrentAssignment, MemberState, reconcile
from broker.coordinator.groups.streams.state import StreamsGroupState, encode_record
from broker.coordinator.groups.streams.tasks import Task, Tasks, tasks_from_wire, tasks_to_wire
from broker.coordinator.groups.streams.topology import Layout, derive_layout, topics_of
from cluster.errors import ErrorCode, KafkaError
from cluster.wire.messages.groups import DescribedGroup
from cluster.wire.messages.streams_groups import (
    DescribedStreamsGroup,
    KeyValue,
    Status,
    StatusCode,
    StreamsGroupHeartbeatRequest,
    StreamsGroupHeartbeatResponse,
    StreamsGroupMemberMetadataKey,
    StreamsGroupMemberMetadataValue,
    StreamsGroupMetadataKey,
    StreamsGroupMetadataValue,
    StreamsGroupTargetAssignmentMetadataKey,
    StreamsGroupTargetAssignmentMetadataValue,
    StreamsGroupTopologyKey,
    StreamsGroupTopologyValue,
    TopicInfo,
)

#: Differs from Kafka: a member that waits for the coordinator or for another member sends heartbeats at this interval.
WAITING_INTERVAL_MS: Final = 500
#: A topology, and a member's metadata, may take at most the batch size limit divided by this number.
_RECORD_SIZE_DIVISOR: Final = 2
#: The record of a member's assignment has up to four rows for a subtopology: active and standby, kept and revoked.
_ROWS_PER_SUBTOPOLOGY: Final = 4
#: The size of such a row without its subtopology id and its partitions, at most.
_ROW_BYTES: Final = 16


class HeartbeatResult(NamedTuple):
    """A heartbeat's response, and the internal topics that the broker should create with the member's rights."""

    response: StreamsGroupHeartbeatResponse
    missing_topics: tuple[TopicInfo, ...] = ()


class _CachedLayout(NamedTuple):
    image_offset: int
    metadata_hash: int
    layout: Layout


class StreamsGroup:
    """One Streams group. It implements `groups.group.Group`."""

    kind: Final = STREAMS
    protocol_type: Final = "streams"
    successor: Final = None

    def __init__(self, group_id: str, context: GroupContext) -> None:
        self.group_id = group_id
        self.stored: Final = StreamsGroupState(group_id)
        self._context = context
        self._config = context.streams
        self._history = RebalanceHistory()
        self._timeouts = MemberTimeouts()
        self._revocations = self._timeouts.add("did not revoke tasks within its rebalance timeout")
        #: The first assignment waits until this monotonic time.
        self._initial_delay_end_ms = 0
        #: The member that asked all members to shut down. It is forgotten when all have left.
        self._shutdown_requester: str | None = None
        self._cached_layout: _CachedLayout | None = None
        #: The endpoints, with the state's version and the metadata hash that they were computed for.
        self._cached_endpoints: tuple[tuple[int, int], views.Endpoints] | None = None
        self._endpoint_cache = views.EndpointCache()

    # State.

    @property
    def state(self) -> str:
        stored = self.stored
        if not stored.members:
            return EMPTY
        if stored.topology is None or stored.metadata.validated_topology_epoch != stored.topology.epoch:
            return "NotReady"
        if stored.metadata.epoch > stored.target_epoch:
            return "Assigning"
        assignments = map(stored.assignment_of, stored.members)
        is_stable = all(each.state is MemberState.STABLE and each.epoch == stored.target_epoch for each in assignments)
        return "Stable" if is_stable else "Reconciling"

    @property
    def is_empty(self) -> bool:
        return not self.stored.members

    @property
    def next_deadline_ms(self) -> int | None:
        return self._timeouts.next_ms

    def describe(self) -> DescribedGroup:
        raise KafkaError(ErrorCode.GROUP_ID_NOT_FOUND, f"Group {self.group_id} is not a classic group.")

    def describe_streams_group(self) -> DescribedStreamsGroup:
        described = views.describe(self.stored, self._layout().layout, self.state)
        described.history = self._history.to_wire()
        return described

    def _layout(self) -> _CachedLayout:
        """Return the layout for the current metadata. It is derived again only if a topic of the topology changed."""
        image, cached = self._context.image, self._cached_layout
        if self.stored.topology is None:
            return _CachedLayout(image.offset, 0, Layout({}, {}))
        if cached is None or cached.image_offset != image.offset:
            subtopologies = self.stored.topology.subtopologies
            topics = [topic for name in topics_of(subtopologies) if (topic := image.topic(name)) is not None]
            metadata_hash = zlib.crc32(repr([(each.topic_id, len(each.partitions)) for each in topics]).encode())
            if cached is None or cached.metadata_hash != metadata_hash:
                layout = derive_layout(subtopologies, {each.name: len(each.partitions) for each in topics})
            else:
                layout = cached.layout
            self._cached_layout = cached = _CachedLayout(image.offset, metadata_hash, layout)
        return cached

    def _setting(self, setting: GroupSetting) -> int:
        return setting.of(self._context.image, self.group_id)

    def _assignment_of_member(self, member_id: str) -> CurrentAssignment:
        """Raises UNKNOWN_MEMBER_ID."""
        member_epochs.get_member(self.group_id, self.stored.members, member_id)
        return self.stored.assignment_of(member_id)

    # Offsets and deletion.

    def check_commit(self, commit: CommitAttempt) -> None:
        member_id, generation = commit.member_id, commit.generation
        if generation < 0 and self.is_empty:
            return
        current = self._assignment_of_member(member_id)
        if not commit.transactional:
            member_epochs.check_commit_version(self.group_id, commit.caller)
        if generation == current.epoch:
            return
        # A member that has not received its new epoch yet may commit for tasks that it has had since its old epoch.
        tasks = (Task(self.stored.readers.get(ref.topic, ""), ref.partition) for ref in commit.offsets)
        if generation > current.epoch or any(
            current.assigned_epochs.get(t, generation + 1) > generation for t in tasks
        ):
            raise member_epochs.stale_epoch_error(self.group_id, member_id, generation, current=current.epoch)

    def check_fetch(self, member_id: str | None, member_epoch: int) -> None:
        if member_id is None and member_epoch < 0:
            return
        current = self._assignment_of_member(member_id or "")
        if member_epoch != current.epoch:
            raise member_epochs.stale_epoch_error(self.group_id, member_id or "", member_epoch, current=current.epoch)

    def on_commit(self, now: Now, member_id: str) -> None:
        """Do nothing: only heartbeats extend a session."""

    def check_delete(self) -> None:
        member_epochs.check_empty(self.group_id, self.stored.members)

    def check_offset_delete(self) -> None:
        """Always allowed, because the topology names the subscribed topics."""

    def tombstones(self) -> list[Record]:
        return self.stored.tombstones()

    def is_subscribed(self, topic: str) -> bool:
        return not self.is_empty and topic in self.stored.readers

    def retention_start_ms(self, topic: str, commit_ms: int) -> int | None:
        if self.is_empty:
            return max(commit_ms, self.stored.metadata.epoch_timestamp)
        return None if self.is_subscribed(topic) else commit_ms

    # Events without a request.

    def on_loaded(self, now: Now) -> Effects:
        for member_id in self.stored.members:
            self._restart_timers(now, member_id)
        effects = Effects()
        if not self.is_empty:
            self._history.record_cause(now, self.stored.metadata.epoch, Cause(LOADED))
        elif not self.stored.metadata.epoch_timestamp:
            self._raise_epoch(now, effects, Cause("an earlier release has not stored when the group became empty"))
        return effects

    def on_image(self, now: Now) -> Effects:
        """Do nothing: topic changes are picked up by the next heartbeat."""
        return Effects()

    def unload(self, code: ErrorCode) -> None:
        """Do nothing: no request ever waits in a Streams group."""

    def on_time(self, now: Now) -> Effects:
        """Remove one member that has timed out. If there are more, the next deadline is already due."""
        effects = Effects()
        if (expiry := self._timeouts.pop_due(now.monotonic_ms)) is not None:
            self._remove_member(now, effects, Cause(expiry.reason, expiry.member_id))
        return effects

    def _restart_timers(self, now: Now, member_id: str) -> None:
        self._timeouts.sessions.set(member_id, now.monotonic_ms + self._setting(self._config.session_timeout_ms))
        if self.stored.assignment_of(member_id).state is not MemberState.UNREVOKED_TASKS:
            self._revocations.cancel(member_id)
        elif member_id not in self._revocations:
            self._revocations.set(member_id, now.monotonic_ms + self.stored.members[member_id].rebalance_timeout_ms)

    def _remove_member(self, now: Now, effects: Effects, cause: Cause) -> None:
        self._raise_epoch(now, effects, cause)
        effects.records += self.stored.remove_member(cause.member_id)
        self._timeouts.cancel(cause.member_id)
        self._end_shutdown()

    def _has_left(self, member_id: str) -> bool:
        return self.stored.assignment_of(member_id).epoch == LEFT_EPOCH

    def _end_shutdown(self) -> None:
        if all(map(self._has_left, self.stored.members)):
            self._shutdown_requester = None

    # Heartbeats.

    def heartbeat(
        self, now: Now, effects: Effects, caller: Caller, request: StreamsGroupHeartbeatRequest
    ) -> HeartbeatResult:
        """Join, continue or leave, depending on the member epoch. The request has passed `check_heartbeat`.

        Raises KafkaError before anything is changed. The records may be split into several batches: the new group epoch
        precedes the change that causes it, and the target's epoch follows the members' targets.
        """
        member_id = request.member_id
        predecessor = self._find_predecessor(request)
        if request.member_epoch < 0:
            self._assignment_of_member(member_id)
            if request.shutdown_application:
                self._shutdown_requester = member_id
            if request.member_epoch == LEFT_EPOCH:
                self._keep_tasks(now, effects, member_id)
            else:
                self._remove_member(now, effects, Cause("left the group", member_id))
            return HeartbeatResult(
                StreamsGroupHeartbeatResponse(member_id=member_id, member_epoch=request.member_epoch)
            )
        owned = None
        if request.active_tasks is not None and request.standby_tasks is not None:
            owned = Tasks(tasks_from_wire(request.active_tasks), tasks_from_wire(request.standby_tasks))
        member = _updated_metadata(self.stored.members.get(member_id), caller, request)
        self._check_member(request, member, owned, predecessor)
        new_topology = self._new_topology(request)
        # Validation is complete. Nothing below may raise.
        if new_topology is not None:
            effects.records.append(self.stored.write(StreamsGroupTopologyKey(group_id=self.group_id), new_topology))
        if self.is_empty:
            self._initial_delay_end_ms = now.monotonic_ms + self._setting(self._config.initial_rebalance_delay_ms)
        if predecessor is not None:
            self._replace(now, effects, predecessor, member_id, member)
        if request.shutdown_application:
            self._shutdown_requester = member_id
        self._update_group(now, effects, member_id, member)
        delay = self._update_target(now, effects)
        before = self.stored.assignment_of(member_id)
        target = self.stored.targets.get(member_id, Tasks())
        current = reconcile(
            before, self.stored.target_epoch, target, owned, lambda tasks: self.stored.available_to(member_id, tasks)
        )
        if current is not before:
            effects.records.append(self.stored.write_current(member_id, current))
            self._revocations.cancel(member_id)
        self._restart_timers(now, member_id)
        # A member that reports other tasks or an older epoch may have missed the response with its assignment.
        is_known = current.assigned == before.assigned and owned in (None, current.assigned)
        return self._result(
            request, delay, with_tasks=not is_known or request.member_epoch != before.epoch or not before.epoch
        )

    def _find_predecessor(self, request: StreamsGroupHeartbeatRequest) -> str | None:
        """Return the static member that a joining one replaces, if any.

        Raises UNKNOWN_MEMBER_ID, FENCED_INSTANCE_ID and UNRELEASED_INSTANCE_ID.
        """
        instance_id, own = request.instance_id, self.stored.members.get(request.member_id)
        if instance_id is None or (own is not None and own.instance_id == instance_id):
            return None
        holders = [member_id for member_id, each in self.stored.members.items() if each.instance_id == instance_id]
        if request.member_epoch != JOIN_EPOCH:
            code = ErrorCode.FENCED_INSTANCE_ID if holders else ErrorCode.UNKNOWN_MEMBER_ID
            raise KafkaError(code, f"Member {request.member_id} does not have the instance id {instance_id}.")
        if not all(map(self._has_left, holders)):
            raise KafkaError(
                ErrorCode.UNRELEASED_INSTANCE_ID,
                f"The instance id {instance_id} is in use: stop its member, or wait until its session ends.",
            )
        return holders[-1] if holders else None

    def _keep_tasks(self, now: Now, effects: Effects, member_id: str) -> None:
        """Mark a static member as having left. It has stopped all its tasks, so none is still being revoked."""
        assigned = self.stored.assignment_of(member_id).assigned
        epochs = dict.fromkeys(assigned.active, JOIN_EPOCH)
        left = CurrentAssignment(epoch=LEFT_EPOCH, assigned=assigned, assigned_epochs=epochs)
        effects.records.append(self.stored.write_current(member_id, left))
        self._restart_timers(now, member_id)
        self._end_shutdown()

    def _replace(
        self, now: Now, effects: Effects, old_id: str, member_id: str, member: StreamsGroupMemberMetadataValue
    ) -> None:
        """Pass on the tasks of a static member without a rebalance. That is safe only within its process."""
        stored = self.stored
        if member_id in stored.members or member.process_id != stored.members[old_id].process_id:
            self._remove_member(now, effects, Cause("was replaced under its instance id", old_id))
            return
        effects.records += [
            stored.write(StreamsGroupMemberMetadataKey(group_id=self.group_id, member_id=member_id), member),
            stored.write_target(member_id, stored.targets.get(old_id, Tasks())),
            stored.write_current(member_id, stored.assignment_of(old_id)),
            *stored.remove_member(old_id),
        ]
        self._timeouts.cancel(old_id)

    def _check_member(
        self,
        request: StreamsGroupHeartbeatRequest,
        member: StreamsGroupMemberMetadataValue,
        owned: Tasks | None,
        predecessor: str | None,
    ) -> None:
        member_id, epoch = request.member_id, request.member_epoch
        self._check_size(StreamsGroupMemberMetadataKey(group_id=self.group_id, member_id=member_id), member)
        if epoch == JOIN_EPOCH:
            member_epochs.check_capacity(STREAMS, self.stored.members, predecessor or member_id, self._config.size_max)
            return
        current = self._assignment_of_member(member_id)
        member_epochs.check_heartbeat_epoch(
            STREAMS,
            epoch,
            current=current.epoch,
            previous=current.previous_epoch,
            owns_only_its_own=lambda: owned is not None and owned.is_within(current.assigned),
        )
        layout = self._layout().layout
        if owned is not None and layout.problem is None:
            # A member may still hold tasks that vanished when a topic was recreated with fewer partitions.
            for task in sorted(set().union(*owned.without(current.assigned).without(current.revoking))):
                _check_task(task, layout)

    def _new_topology(self, request: StreamsGroupHeartbeatRequest) -> StreamsGroupTopologyValue | None:
        """Return the request's topology if the group has none yet. Raises KafkaError if the two conflict."""
        if request.topology is None:
            return None
        subtopologies = sorted(request.topology.subtopologies, key=lambda each: each.subtopology_id)
        topology = StreamsGroupTopologyValue(epoch=request.topology.epoch, subtopologies=subtopologies)
        key, stored = StreamsGroupTopologyKey(group_id=self.group_id), self.stored.topology
        if stored is None:
            self._check_size(key, topology)
            self._check_subtopology_ids(topology)
            return topology
        if topology.epoch >= stored.epoch and encode_record(key, topology) != encode_record(key, stored):
            raise KafkaError(ErrorCode.INVALID_REQUEST, "Topology updates are not supported yet.")
        return None

    def _check_size(
        self,
        key: StreamsGroupMemberMetadataKey | StreamsGroupTopologyKey,
        value: StreamsGroupMemberMetadataValue | StreamsGroupTopologyValue,
    ) -> None:
        bytes_max = self._context.config.batch_bytes_max // _RECORD_SIZE_DIVISOR
        if size_bytes([encode_record(key, value)]) > bytes_max:
            raise KafkaError(
                ErrorCode.INVALID_REQUEST,
                f"A topology or a member must not exceed {bytes_max} bytes: {RAISE_BATCH_LIMIT}.",
            )

    def _check_subtopology_ids(self, topology: StreamsGroupTopologyValue) -> None:
        bytes_max = self._context.config.batch_bytes_max // _RECORD_SIZE_DIVISOR // _ROWS_PER_SUBTOPOLOGY
        if sum(len(each.subtopology_id.encode()) + _ROW_BYTES for each in topology.subtopologies) > bytes_max:
            message = "The topology has too many subtopologies, or their ids are too long, to store an assignment."
            raise KafkaError(ErrorCode.INVALID_REQUEST, message)

    def _update_group(
        self, now: Now, effects: Effects, member_id: str, member: StreamsGroupMemberMetadataValue
    ) -> None:
        """Store the member's metadata, and raise the group epoch if that or another input of the assignment changed."""
        key = StreamsGroupMemberMetadataKey(group_id=self.group_id, member_id=member_id)
        stored, metadata = self.stored.members.get(member_id), self.stored.metadata
        if stored is None or encode_record(key, stored) != encode_record(key, member):
            self._raise_epoch(now, effects, Cause("joined" if stored is None else "changed its settings", member_id))
            effects.records.append(self.stored.write(key, member))
        elif metadata.metadata_hash != self._layout().metadata_hash:
            self._raise_epoch(
                now, effects, Cause("topics of the topology were created, deleted or got more partitions")
            )
        elif list(metadata.last_assignment_configs or ()) != self._assignment_configs():
            self._raise_epoch(now, effects, Cause("the number of standby replicas changed"))

    def _assignment_configs(self) -> list[KeyValue]:
        return [KeyValue(key="num.standby.replicas", value=str(self._setting(self._config.standby_replicas)))]

    def _raise_epoch(self, now: Now, effects: Effects, cause: Cause) -> None:
        stored, cached = self.stored, self._layout()
        is_ready = stored.topology is not None and cached.layout.problem is None
        metadata = StreamsGroupMetadataValue(
            epoch=stored.metadata.epoch + 1,
            metadata_hash=cached.metadata_hash,
            validated_topology_epoch=stored.topology.epoch if stored.topology and is_ready else -1,
            last_assignment_configs=self._assignment_configs(),
            epoch_timestamp=now.wall_ms,
        )
        self._history.record_cause(now, stored.metadata.epoch, cause)
        effects.records.append(stored.write(StreamsGroupMetadataKey(group_id=self.group_id), metadata))
        effects.log_lines.append(format_log_line(self.group_id, f"epoch {metadata.epoch}", [cause]))

    def _update_target(self, now: Now, effects: Effects) -> str | None:
        """Compute the target assignment if it is out of date. If that must wait, return the name of the delay."""
        stored, layout = self.stored, self._layout().layout
        if stored.target_epoch == stored.metadata.epoch:
            return None
        if now.monotonic_ms < self._initial_delay_end_ms:
            return "initial rebalance delay"
        # The time of the last assignment is stored with it, so it is a wall time.
        if member_epochs.assignment_delay_ms(
            len(stored.members) + sum(layout.task_counts.values()),
            now.wall_ms - stored.assigned_ms,
            self._setting(self._config.assignment_interval_ms),
        ):
            return "assignment interval"
        subtopologies = stored.topology.subtopologies if stored.topology else ()
        targets = assign(
            {member_id: member.process_id for member_id, member in stored.members.items()},
            layout.task_counts if layout.problem is None else {},
            {each.subtopology_id for each in subtopologies if each.state_changelog_topics},
            self._setting(self._config.standby_replicas),
            stored.targets,
        )
        changed = [member_id for member_id, target in targets.items() if stored.targets.get(member_id) != target]
        effects.records += [stored.write_target(member_id, targets[member_id]) for member_id in changed]
        metadata = StreamsGroupTargetAssignmentMetadataValue(
            assignment_epoch=stored.metadata.epoch, assignment_timestamp=now.wall_ms
        )
        effects.records.append(stored.write(StreamsGroupTargetAssignmentMetadataKey(group_id=self.group_id), metadata))
        return None

    def _result(self, request: StreamsGroupHeartbeatRequest, delay: str | None, *, with_tasks: bool) -> HeartbeatResult:
        current, layout = self.stored.assignment_of(request.member_id), self._layout().layout
        interval_ms = self._setting(self._config.heartbeat_interval_ms)
        # Kafka Streams waits only two intervals for missing source topics, and then shuts down.
        lacks_sources = layout.problem is not None and layout.problem.status_code == StatusCode.MISSING_SOURCE_TOPICS
        if (delay is not None or current.state is MemberState.UNRELEASED_TASKS) and not lacks_sources:
            interval_ms = min(interval_ms, WAITING_INTERVAL_MS)
        endpoints = self._endpoints()
        response = StreamsGroupHeartbeatResponse(
            member_id=request.member_id,
            member_epoch=current.epoch,
            heartbeat_interval_ms=interval_ms,
            status=self._statuses(request.member_id, delay),
            endpoint_information_epoch=endpoints.epoch,
        )
        if with_tasks:
            response.active_tasks = tasks_to_wire(current.assigned.active)
            response.standby_tasks = tasks_to_wire(current.assigned.standby)
            response.warmup_tasks = ()
        if request.endpoint_information_epoch != endpoints.epoch:
            response.partitions_by_user_endpoint = endpoints.entries
        return HeartbeatResult(response, layout.missing_topics)

    def _endpoints(self) -> views.Endpoints:
        cached = self._layout()
        version = (self.stored.version, cached.metadata_hash)
        if self._cached_endpoints is None or self._cached_endpoints[0] != version:
            self._cached_endpoints = (version, self._endpoint_cache.endpoints(self.stored, cached.layout))
        return self._cached_endpoints[1]

    def _statuses(self, member_id: str, delay: str | None) -> list[Status]:
        details: dict[int, str] = {}
        topology, member_epoch = self.stored.topology, self.stored.members[member_id].topology_epoch
        if topology is not None and member_epoch < topology.epoch:
            details[StatusCode.STALE_TOPOLOGY] = (
                f"The member's topology epoch {member_epoch} is behind the group's topology epoch {topology.epoch}."
            )
        if delay is not None:
            details[StatusCode.ASSIGNMENT_DELAYED] = f"Assignment delayed due to the configured {delay}."
        if (problem := self._layout().layout.problem) is not None:
            details[problem.status_code] = problem.status_detail
        if self._shutdown_requester is not None:
            details[StatusCode.SHUTDOWN_APPLICATION] = (
                f"Streams group member {self._shutdown_requester} encountered a fatal error and requested a shutdown "
                "for the entire application."
            )
        return [Status(status_code=code, status_detail=detail) for code, detail in details.items()]


def _updated_metadata(
    stored: StreamsGroupMemberMetadataValue | None, caller: Caller, request: StreamsGroupHeartbeatRequest
) -> StreamsGroupMemberMetadataValue:
    """Return the member's metadata after `request`, which has only the fields that have changed."""
    old = stored or StreamsGroupMemberMetadataValue()
    timeout_ms = request.rebalance_timeout_ms
    return StreamsGroupMemberMetadataValue(
        instance_id=request.instance_id or old.instance_id,
        rack_id=request.rack_id or old.rack_id,
        client_id=caller.client_id,
        client_host=caller.host,
        rebalance_timeout_ms=old.rebalance_timeout_ms if timeout_ms == -1 else timeout_ms,
        topology_epoch=old.topology_epoch if request.topology is None else request.topology.epoch,
        process_id=old.process_id if request.process_id is None else request.process_id,
        user_endpoint=request.user_endpoint or old.user_endpoint,
        client_tags=old.client_tags if request.client_tags is None else request.client_tags,
    )


def _check_task(task: Task, layout: Layout) -> None:
    """Raise INVALID_REQUEST if the topology does not have the task."""
    count = layout.task_counts.get(task.subtopology)
    if count is None:
        raise KafkaError(
            ErrorCode.INVALID_REQUEST, f"Subtopology {task.subtopology[:300]} does not exist in the topology."
        )
    if not 0 <= task.partition < count:
        raise KafkaError(
            ErrorCode.INVALID_REQUEST,
            f"Task {task.partition} for subtopology {task.subtopology[:300]} is invalid. "
            f"Number of tasks for this subtopology: {count}",
        )
