"""Fetch sessions (KIP-227): a request names only the partitions that changed, and so does its response.

A partition of a session is *due* or *idle*. Each request reads the due ones, which pass the guard as if the client had
named them. One that is read to its end becomes idle, and costs nothing until its replica or the client changes it. If
that read returned records, the partition becomes idle when the client moves its offset past them. Only a partition that
the guard has let through becomes idle, and all are due again when metadata such as an ACL changes.

A partition goes behind the other due ones when the client moves its offset, and not when it is read, because a quota
may withhold what was read. When the cache is full, the user who has most of it gives sessions up to the others.
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from typing import Final

from broker.log.epochs import UNDEFINED_EPOCH
from broker.metadata.cluster_view import Images
from broker.replication.partition import Partition
from broker.requests.registry import Handle
from broker.requests.responses import HandlerResult, RequestContext
from cluster.errors import ErrorCode
from cluster.ids import Uuid
from cluster.metadata.topic_names import is_legal_name
from cluster.seams import Clock
from cluster.wire.messages.fetch import (
    FETCH,
    FIRST_VERSION_BY_ID,
    NEW_SESSION_EPOCH,
    NO_SESSION,
    SESSION_NUMBER_MAX,
    FetchPartition,
    FetchRequest,
    FetchResponse,
    FetchTopic,
    PartitionData,
)
from cluster.wire.schema import Api

#: The partitions of all sessions together.
PARTITIONS_MAX: Final = 200_000
#: A session ends when more of its partitions fail, because each small request would get all their errors again.
FAILED_PARTITIONS_MAX: Final = 1000
#: A session that was not used for this long is dropped when another one is requested.
UNUSED_MS_MAX: Final = 120_000
#: Idle partitions are read this often, for the changes that wake no fetch, such as a log start offset after retention.
RECHECK_MS: Final = 10_000


class SessionPartition:
    """One partition of a session. It watches its replica from a read that reaches the end until it is read again."""

    __slots__ = ("_end_offset", "_reported", "_session", "_watched", "is_readable", "request", "topic", "was_leader")

    def __init__(self, session: "FetchSession", topic: FetchTopic, request: FetchPartition) -> None:
        self._session = session
        self.topic = FetchTopic(topic=topic.topic, topic_id=topic.topic_id)
        self.request = request
        self._watched: Partition | None = None
        #: The offset at which the watched replica has nothing to read.
        self._end_offset = -1
        #: Whether this broker led the partition when the watch began.
        self.was_leader = False
        #: Whether the last request that it was due in has passed the guard and has read it without an error.
        self.is_readable = False
        #: The offsets in the last response that had this partition.
        self._reported: tuple[int, int, int] | None = None

    def on_read(self, data: PartitionData, exhausted: Partition | None, next_offset: int) -> bool:
        """Return whether `data` is news to the client. `exhausted` is the replica, if it ends at `next_offset`."""
        self.is_readable = not data.error_code
        if exhausted is not None:
            if self.request.fetch_offset == next_offset:
                self._session.due.pop(self, None)
            self._watched, self._end_offset, self.was_leader = exhausted, next_offset, exhausted.leadership is not None
            exhausted.watchers[self] = None
        before, self._reported = self._reported, (data.high_watermark, data.last_stable_offset, data.log_start_offset)
        return before != self._reported or bool(data.records)

    def has_nothing_for(self, request: FetchPartition) -> bool:
        """Return whether a read for `request` would find neither records, nor other offsets, nor an error."""
        return (
            self._watched is not None
            and request.fetch_offset == self._end_offset
            and request.current_leader_epoch == self.request.current_leader_epoch
            and request.last_fetched_epoch in (UNDEFINED_EPOCH, self._watched.log.epochs.latest)
        )

    def unwatch(self) -> None:
        if self._watched is not None:
            self._watched.watchers.pop(self, None)
            self._watched = None

    def wake(self) -> None:
        session = self._session
        if self._watched is not None:
            self.unwatch()
            session.due[self] = None
            if session.on_wake is not None:
                session.on_wake(self)

    def on_append(self) -> None:
        """Do nothing: consumers only see records below the high watermark."""

    def on_high_watermark(self) -> None:
        self.wake()

    def on_role_change(self) -> None:
        self.wake()


class FetchSession:
    def __init__(self, session_id: int, context: RequestContext) -> None:
        self.session_id = session_id
        #: What ACLs depend on. The session outlives its connection, but no other client may use it.
        self.owner = context.principal, context.host
        self.principal = context.principal
        self.uses_ids = context.api_version >= FIRST_VERSION_BY_ID
        #: The epoch that the next request must have; None once the session is closed.
        self.next_epoch: int | None = NEW_SESSION_EPOCH
        self.used_ms = 0
        self.partitions: dict[tuple[str | Uuid, int], SessionPartition] = {}
        #: An ordered set, in the order of reading.
        self.due: dict[SessionPartition, None] = {}
        #: Set by the fetch that waits, to hear of idle partitions that become due.
        self.on_wake: Callable[[SessionPartition], None] | None = None
        #: What the idle partitions were read with.
        self._conditions: object = None
        self._recheck_at_ms = 0

    def update(self, request: FetchRequest, image_offset: int, now_ms: int) -> None:
        """Apply the changes in `request`."""
        self.next_epoch, self.used_ms, self.on_wake = request.session_epoch % SESSION_NUMBER_MAX + 1, now_ms, None
        conditions = image_offset, request.isolation_level, request.rack_id
        if conditions != self._conditions or now_ms >= self._recheck_at_ms:
            self._conditions, self._recheck_at_ms = conditions, now_ms + RECHECK_MS
            for each in self.partitions.values():
                each.wake()
        for topic in request.topics:
            for item in topic.partitions:
                key = topic.topic or topic.topic_id, item.partition
                known = self.partitions.get(key)
                if known is None:
                    known = self.partitions[key] = SessionPartition(self, topic, item)
                elif known.has_nothing_for(item) and not request.rack_id:
                    # With a rack, a follower may have become the better replica for the new offset.
                    known.request = item
                    self.due.pop(known, None)
                    continue
                elif item.fetch_offset != known.request.fetch_offset:
                    # It has had its turn, and the next response may be full before it reaches all partitions.
                    self.due.pop(known, None)
                known.request = item
                known.unwatch()
                self.due[known] = None
        for forgotten in request.forgotten_topics_data:
            for number in forgotten.partitions:
                known = self.partitions.pop((forgotten.topic or forgotten.topic_id, number), None)
                if known is not None:
                    known.unwatch()
                    self.due.pop(known, None)

    @property
    def has_too_many_failures(self) -> bool:
        due = self.due
        return len(due) > FAILED_PARTITIONS_MAX and sum(not each.is_readable for each in due) > FAILED_PARTITIONS_MAX

    def begin_read(self) -> list[FetchTopic]:
        """Return the due partitions in their order, for which a topic may occur more than once."""
        topics: list[FetchTopic] = []
        items: list[FetchPartition] = []
        for each in self.due:
            topic = each.topic
            if not topics or topics[-1].topic != topic.topic or topics[-1].topic_id != topic.topic_id:
                items = []
                topics.append(FetchTopic(topic=topic.topic, topic_id=topic.topic_id, partitions=items))
            items.append(each.request)
            each.unwatch()
            each.is_readable = False
        return topics

    def close(self) -> None:
        for each in self.partitions.values():
            each.unwatch()
        self.partitions.clear()
        self.due.clear()
        self.next_epoch = self.on_wake = None


@dataclass(slots=True)
class _Share:
    """The sessions of one user, or of all."""

    #: The least recently used session comes first.
    sessions: dict[int, FetchSession] = field(default_factory=dict)
    partition_count: int = 0


class FetchSessions:
    """The sessions of one broker. `images` has the metadata that the guard uses.

    `sessions_max` is max.incremental.fetch.session.cache.slots. A client that gets no session sends full requests.
    """

    def __init__(self, *, images: Images, clock: Clock, sessions_max: int) -> None:
        self._images = images
        self._clock = clock
        self._sessions_max = sessions_max
        self._all = _Share()
        #: By principal, for the users that have sessions.
        self._shares: dict[str, _Share] = {}
        #: It starts at the time, so that a restarted broker does not repeat the ids that clients still have.
        self._last_id = clock.wall_ms()

    def wrap(self, api: Api, handle: Handle) -> Handle:
        """Return the handler of `api`. That of Fetch, which must have its guard already, gets sessions."""
        return partial(self._serve, handle) if api is FETCH else handle

    def find(self, session_id: int) -> FetchSession | None:
        return self._all.sessions.get(session_id)

    def _serve(self, handle: Handle, request: FetchRequest, context: RequestContext) -> HandlerResult[FetchResponse]:
        """Pass on a request with the due partitions and the id of their session, or a request without a session."""
        session = self.find(request.session_id)
        if session is not None and session.owner != (context.principal, context.host):
            session = None
        if request.session_epoch <= NEW_SESSION_EPOCH:
            if session is not None:
                self._close(session)
            session = self._open(request, context) if request.session_epoch == NEW_SESSION_EPOCH else None
        elif code := self._refusal(session, request, context):
            return FetchResponse(error_code=code)
        request.session_id = NO_SESSION
        if session is not None:
            count_before = len(session.partitions)
            session.update(request, self._images.image.offset, self._clock.now_ms())
            for share in (self._all, self._shares[session.principal]):
                share.partition_count += len(session.partitions) - count_before
                share.sessions[session.session_id] = share.sessions.pop(session.session_id)
            request.topics = session.begin_read()
            if session.partitions:
                request.session_id = session.session_id
            else:
                self._close(session)
        result = handle(request, context)
        if isinstance(result, FetchResponse):
            # The guard responds by itself if it denies all due partitions.
            result.session_id = request.session_id
        return result

    def _refusal(self, session: FetchSession | None, request: FetchRequest, context: RequestContext) -> ErrorCode:
        if session is None:
            return ErrorCode.FETCH_SESSION_ID_NOT_FOUND
        if request.session_epoch != session.next_epoch:
            return ErrorCode.INVALID_FETCH_SESSION_EPOCH
        if session.uses_ids != (context.api_version >= FIRST_VERSION_BY_ID):
            return ErrorCode.FETCH_SESSION_TOPIC_ID_ERROR
        if session.has_too_many_failures or not self._make_room(request, context.principal, 0):
            self._close(session)
            return ErrorCode.FETCH_SESSION_ID_NOT_FOUND
        return ErrorCode.NONE

    def _make_room(self, request: FetchRequest, principal: str, new_sessions: int) -> bool:
        """Return whether the sessions fit, and the partitions even if all are new. An illegal name may be very long.

        Closes sessions of users who have more than `principal` would have.
        """
        new_partitions = 0
        for topic in request.topics:
            if topic.topic and not is_legal_name(topic.topic):
                return False
            new_partitions += len(topic.partitions)
        while len(self._all.sessions) + new_sessions > self._sessions_max:
            if not self._evict(lambda share: len(share.sessions), principal, new_sessions):
                return False
        while self._all.partition_count + new_partitions > PARTITIONS_MAX:
            if not self._evict(lambda share: share.partition_count, principal, new_partitions):
                return False
        return True

    def _evict(self, size_of: Callable[[_Share], int], principal: str, added: int) -> bool:
        """Close the oldest session of the largest share, if that exceeds the share of `principal` with `added`."""
        largest = max(self._shares.values(), key=size_of, default=_Share())
        if size_of(largest) <= size_of(self._shares.get(principal, _Share())) + added:
            return False
        self._close(next(iter(largest.sessions.values())))
        return True

    def _open(self, request: FetchRequest, context: RequestContext) -> FetchSession | None:
        # Differs from Kafka, where a larger session evicts one that is in use, whoever has it.
        sessions, unused_since_ms = self._all.sessions, self._clock.now_ms() - UNUSED_MS_MAX
        while sessions and (oldest := next(iter(sessions.values()))).used_ms <= unused_since_ms:
            self._close(oldest)
        self._last_id = self._last_id % SESSION_NUMBER_MAX + 1
        if self._last_id in sessions or not self._make_room(request, context.principal, 1):
            return None
        session = FetchSession(self._last_id, context)
        for share in (self._all, self._shares.setdefault(session.principal, _Share())):
            share.sessions[session.session_id] = session
        return session

    def _close(self, session: FetchSession) -> None:
        own = self._shares[session.principal]
        for share in (self._all, own):
            del share.sessions[session.session_id]
            share.partition_count -= len(session.partitions)
        if not own.sessions:
            del self._shares[session.principal]
        session.close()
