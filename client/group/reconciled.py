"""A member of a group whose coordinator assigns: tells what it wants and has, and moves towards what it is told.

Owns the member epoch and the order of a change: partitions that go are revoked first, then those that come are taken,
then the coordinator hears of it. There is one request, the heartbeat, which says only what changed since the last one;
after any trouble it says everything again. A state machine, see `membership`.

Source: KIP-848, KIP-1082 (member ids made by clients).
"""

from collections.abc import Collection, Mapping, Sequence
from typing import Final

from client.errors import error_code, failure
from client.group.membership import (
    COORDINATOR_GONE,
    Assigned,
    Callback,
    GroupRequest,
    Holdings,
    Identity,
    LeaderTask,
    MembershipSettings,
    Revoked,
)
from client.group.poll_timer import Attendance
from client.group.protocol import by_topic
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicPartition, Uuid
from cluster.wire.messages.consumer_groups import (
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse,
    TopicPartitions,
)
from cluster.wire.schema import Response

_JOIN_EPOCH: Final = 0
_LEAVE_EPOCH: Final = -1
_LEAVE_STATIC_EPOCH: Final = -2
#: Before the coordinator says how often it wants to hear from members.
_INTERVAL_MS: Final = 5000

#: The coordinator has no place for this member in its epoch.
_FENCED: Final = frozenset({ErrorCode.FENCED_MEMBER_EPOCH, ErrorCode.UNKNOWN_MEMBER_ID})
_TRY_LATER: Final = frozenset({ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, ErrorCode.THROTTLING_QUOTA_EXCEEDED})


class ReconciledMembership:
    """See `membership.Membership`. `member_id` is this member's for good, unique among all."""

    def __init__(self, settings: MembershipSettings, member_id: str) -> None:
        self._settings = settings
        self._member_id = member_id
        self._epoch = _JOIN_EPOCH
        self._topics: frozenset[str] | None = None
        self._regex: str | None = None
        self._holdings = Holdings()
        #: What the coordinator wants this member to have; None while it has said nothing.
        self._target: dict[Uuid, frozenset[int]] | None = None
        self._ids: dict[str, Uuid] = {}
        self._names: Mapping[Uuid, str] = {}
        self._in_flight: ConsumerGroupHeartbeatRequest | None = None
        #: What the coordinator has been told; None when everything must be said.
        self._told: tuple[frozenset[str], str | None, frozenset[TopicPartition]] | None = None
        self._is_ack_due = False
        self._interval_ms = _INTERVAL_MS
        self._heartbeat_ms = 0
        self._not_before_ms = 0
        self._attendance = Attendance(settings.max_poll_interval_ms)
        self.error: KafkaError | None = None

    @property
    def owned(self) -> frozenset[TopicPartition]:
        return self._holdings.owned

    @property
    def identity(self) -> Identity:
        settings = self._settings
        if self._epoch <= _JOIN_EPOCH:
            return Identity(settings.group_id, -1, self._member_id, settings.group_instance_id)
        return Identity(settings.group_id, self._epoch, self._member_id, settings.group_instance_id)

    @property
    def is_settled(self) -> bool:
        return (
            self._epoch > _JOIN_EPOCH
            and self._target is not None
            and self._holdings.is_quiet
            and not self.unnamed_topics
            and self._holdings.owned == self._wanted()
        )

    @property
    def leader_task(self) -> LeaderTask | None:
        return None

    @property
    def group_topics(self) -> frozenset[str]:
        return frozenset(partition.topic for partition in self._holdings.owned)

    @property
    def unnamed_topics(self) -> frozenset[Uuid]:
        return frozenset(self._target or ()) - self._names.keys()

    # What the user does.

    def subscribe(self, topics: Collection[str], regex: str | None = None) -> None:
        self._topics, self._regex = frozenset(topics), regex
        self.error = None

    def on_poll_begin(self, now_ms: int) -> None:
        self._attendance.on_poll_begin(now_ms)

    def on_poll_end(self, now_ms: int) -> None:
        self._attendance.on_poll_end(now_ms)

    def next_callback(self) -> Callback | None:
        return self._holdings.next_callback

    def on_callback_done(self, callback: Callback) -> None:
        self._holdings.on_told(callback)
        if self._holdings.is_quiet:
            self._is_ack_due = self._epoch > _JOIN_EPOCH
            self._reconcile()

    # What is sent.

    def next_request(self, now_ms: int) -> GroupRequest | None:
        if self._in_flight is not None or self.error is not None:
            return None
        if self._epoch > _JOIN_EPOCH and self._attendance.is_overdue(now_ms):
            request = self._leave_request()
            self._forget()
            self._attendance.give_up()
            self._in_flight = request
            return request
        if now_ms < self._not_before_ms or self._topics is None or not self._attendance.is_present:
            return None
        if self._epoch == _JOIN_EPOCH and not self._holdings.is_quiet:
            # What was lost is let go of before this member joins again.
            return None
        is_changed = self._told is None or self._told[:2] != (self._topics, self._regex)
        if not is_changed and not self._is_ack_due and now_ms < self._heartbeat_ms:
            return None
        self._heartbeat_ms = now_ms + self._interval_ms
        self._in_flight = self._heartbeat()
        return self._in_flight

    def wake_ms(self, now_ms: int) -> int | None:
        if self._in_flight is not None or self.error is not None or self._topics is None:
            return None
        if not self._attendance.is_present or (self._epoch == _JOIN_EPOCH and not self._holdings.is_quiet):
            # It is the user's turn.
            return None
        moments = [max(self._heartbeat_ms, self._not_before_ms)]
        if self._epoch > _JOIN_EPOCH and (overdue_ms := self._attendance.overdue_ms) is not None:
            moments.append(overdue_ms)
        return min(moments)

    def leave(self) -> GroupRequest | None:
        """A static member says that it will be back."""
        return self._leave_request() if self._epoch > _JOIN_EPOCH or self._in_flight is not None else None

    def _heartbeat(self) -> ConsumerGroupHeartbeatRequest:
        """Everything after a join or any trouble, else what changed."""
        settings = self._settings
        assert self._topics is not None
        request = ConsumerGroupHeartbeatRequest(
            group_id=settings.group_id, member_id=self._member_id, member_epoch=self._epoch
        )
        request.instance_id = settings.group_instance_id
        told = self._told
        if told is None:
            request.rack_id = settings.rack or None
            request.rebalance_timeout_ms = settings.max_poll_interval_ms
            request.server_assignor = settings.remote_assignor
        if told is None or told[0] != self._topics:
            request.subscribed_topic_names = sorted(self._topics)
        if self._regex is not None and (told is None or told[1] != self._regex):
            request.subscribed_topic_regex = self._regex
        elif told is not None and told[1] is not None and self._regex is None:
            request.subscribed_topic_regex = ""
        if told is None or self._is_ack_due or told[2] != self._holdings.owned:
            owned = self._holdings.owned if self._epoch > _JOIN_EPOCH else frozenset()
            request.topic_partitions = [
                TopicPartitions(topic_id=self._ids[topic], partitions=numbers) for topic, numbers in by_topic(owned)
            ]
        self._is_ack_due = False
        self._told = (self._topics, self._regex, self._holdings.owned)
        return request

    def _leave_request(self) -> ConsumerGroupHeartbeatRequest:
        static = self._settings.group_instance_id is not None
        return ConsumerGroupHeartbeatRequest(
            group_id=self._settings.group_id,
            member_id=self._member_id,
            member_epoch=_LEAVE_STATIC_EPOCH if static else _LEAVE_EPOCH,
            instance_id=self._settings.group_instance_id,
        )

    # What comes back.

    def on_answer(self, answer: Response | KafkaError, now_ms: int) -> bool:
        request, self._in_flight = self._in_flight, None
        assert request is not None
        if isinstance(answer, KafkaError):
            code, detail = answer.code, answer.message
        else:
            assert isinstance(answer, ConsumerGroupHeartbeatResponse)
            code, detail = error_code(answer.error_code), answer.error_message or ""
        if request.member_epoch < _JOIN_EPOCH:
            return code in COORDINATOR_GONE
        if code is ErrorCode.NONE:
            assert isinstance(answer, ConsumerGroupHeartbeatResponse)
            self._on_accepted(answer, now_ms)
            return False
        # Whether the coordinator heard what changed is not known.
        self._told = None
        if code in COORDINATOR_GONE or code in _TRY_LATER:
            self._not_before_ms = self._heartbeat_ms = now_ms + self._settings.retry_backoff_ms
            return code in COORDINATOR_GONE
        if code in _FENCED:
            self._not_before_ms = now_ms + self._settings.retry_backoff_ms
            self._forget()
            return False
        self.error = answer if isinstance(answer, KafkaError) else failure(code, self._settings.group_id, detail)
        self._forget()
        return False

    def on_commit_refused(self, code: ErrorCode, now_ms: int) -> None:
        if code in _FENCED:
            self._forget()
        elif code is ErrorCode.STALE_MEMBER_EPOCH:
            # The next heartbeat brings the new epoch.
            self._heartbeat_ms = now_ms

    def on_divided(
        self, assignments: Mapping[str, Sequence[TopicPartition]], counts: Mapping[str, int], now_ms: int
    ) -> None:
        raise AssertionError("the coordinator divides the partitions")

    def on_metadata(self, counts: Mapping[str, int], names: Mapping[Uuid, str], now_ms: int) -> None:
        # A broker that lags behind may not know a topic for a moment: that is no reason to let go of it.
        known = {topic_id: name for topic_id, name in self._names.items() if topic_id in (self._target or ())}
        self._names = {**known, **names}
        if self._holdings.is_quiet:
            self._reconcile()

    def _on_accepted(self, answer: ConsumerGroupHeartbeatResponse, now_ms: int) -> None:
        self._member_id = answer.member_id or self._member_id
        self._epoch = answer.member_epoch
        self._interval_ms = answer.heartbeat_interval_ms or self._interval_ms
        self._heartbeat_ms = now_ms + self._interval_ms
        if answer.assignment is not None:
            self._target = {topic.topic_id: frozenset(topic.partitions) for topic in answer.assignment.topic_partitions}
            if self._holdings.is_quiet and not self._reconcile():
                # Nothing to do for it; the coordinator waits to hear that.
                self._is_ack_due = not self.unnamed_topics

    # What follows.

    def _wanted(self) -> frozenset[TopicPartition]:
        """The target, as far as its topics have names."""
        return frozenset(
            TopicPartition(self._names[topic_id], number)
            for topic_id, numbers in (self._target or {}).items()
            if topic_id in self._names
            for number in numbers
        )

    def _reconcile(self) -> bool:
        """Start to move towards the target. Whether there is anything to move."""
        if self._target is None or self._epoch <= _JOIN_EPOCH:
            return False
        wanted = self._wanted()
        for topic_id in self._target:
            if topic_id in self._names:
                self._ids[self._names[topic_id]] = topic_id
        revoked, added = self._holdings.owned - wanted, wanted - self._holdings.owned
        if revoked:
            self._holdings.tell(Revoked(revoked))
        if added:
            self._holdings.tell(Assigned(added))
        return bool(revoked or added)

    def _forget(self) -> None:
        """Somebody else may have this member's partitions: start again."""
        self._epoch = _JOIN_EPOCH
        self._heartbeat_ms = 0
        self._target = None
        self._told = None
        self._is_ack_due = False
        self._holdings.lose_all()
