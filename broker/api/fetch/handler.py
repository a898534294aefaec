"""Fetch (1): read record batches, and wait for more.

Versions 4-18.
- A request waits until `min_bytes` are available or `max_wait_ms` has passed. An error or a log divergence is returned
  at once. So are records that more follow, which a size limit or the end of a segment has left unread.
- Size limits are soft: batches are never split, and the first one is always returned (KIP-74).
- Consumers read up to the high watermark. With read_committed they read up to the last stable offset, and get the list
  of aborted transactions (KIP-98).
- v7 adds fetch sessions (KIP-227). `sessions` has put the due partitions into the request before it gets here.
- v9 adds leader epochs (KIP-320), v10 zstd (KIP-110), v12 divergence detection (KIP-595) and v13 topic ids (KIP-516).
  From v16, a leadership error names the new leader (KIP-951). Only Apache Kafka's followers use what v17 and v18 add.
- v11 adds fetching from the closest replica (KIP-392). Followers serve records up to their high watermark, and with
  replica.selector.class a leader redirects consumers to a follower in their rack. An offset past a follower's log end
  is out of range. A request for an offset between the follower's high watermark and log end waits.
- Records that are not in the page cache are read beside the loop. A request that has found no others waits for them,
  even beyond `max_wait_ms`. For records in the object store it waits `max_wait_ms`, or remote.fetch.max.wait.ms if that
  is longer, and the next request finds them cached. Differs from Kafka: with `max_wait_ms` 0, a request waits for the
  store as for the disk, so that an empty response still means that there are no records.
- Records are empty rather than null, because librdkafka treats null as a malformed response.
"""

from collections.abc import Callable
from functools import partial
from typing import Final, cast

from broker.api.fetch.replica_selector import nearest_replica
from broker.api.fetch.sessions import FetchSession, FetchSessions, SessionPartition
from broker.api.fetch.shared_reads import SharedReads
from broker.api.fetch.waiting import WaitingFetch
from broker.api.log_access import read_or_fail
from broker.log.epochs import UNDEFINED_EPOCH, UNDEFINED_OFFSET
from broker.log.read.reader import RecordsToSend
from broker.log.remote.reader import RemoteReader, RemoteRecords, WaitsForStore
from broker.metadata.cluster_view import Address, Images, leader_hint
from broker.replication.lookup import ReplicaLookup
from broker.replication.partition import Partition
from broker.replication.roles import LeaderRole
from broker.requests.registry import serves
from broker.requests.responses import READ_NOTHING, HandlerResult, RequestContext
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import Uuid
from cluster.seams import Buffer, Clock, Payload, Timer, WouldBlock
from cluster.wire.messages.fetch import (
    FETCH,
    FIRST_VERSION_BY_ID,
    AbortedTransaction,
    EpochEndOffset,
    FetchableTopicResponse,
    FetchPartition,
    FetchRequest,
    FetchResponse,
    FetchTopic,
    LeaderIdAndEpoch,
    NodeEndpoint,
    PartitionData,
)
from cluster.wire.messages.list_offsets import READ_COMMITTED

#: The upper limit for a request's `max_wait_ms`.
WAIT_MS_MAX: Final = 300_000
#: When slow clients have this many unsent bytes in total, new responses are limited to `SMALL_RESPONSE_BYTES`.
UNSENT_BYTES_MAX: Final = 256 * 1024 * 1024
SMALL_RESPONSE_BYTES: Final = 1024 * 1024

_FIRST_VERSION_FROM_FOLLOWERS: Final = 11
_FIRST_VERSION_WITH_LEADER_HINTS: Final = 16
_ERRORS_WITH_HINTS: Final = (ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.FENCED_LEADER_EPOCH)


class FetchApi:
    """Handles Fetch. `max_bytes` is fetch.max.bytes, which limits a response whatever the client requests.

    `unsent_bytes` returns the bytes buffered for clients that read slowly. With `rack_aware`, consumers are redirected
    to a follower in their rack. `store_wait_ms` returns remote.fetch.max.wait.ms.
    """

    def __init__(
        self,
        *,
        broker_id: int,
        replicas: ReplicaLookup,
        images: Images,
        clock: Clock,
        max_bytes: int,
        unsent_bytes: Callable[[], int],
        rack_aware: bool,
        sessions: FetchSessions,
        store_wait_ms: Callable[[], int] = lambda: 0,
    ) -> None:
        self.reads = SharedReads(replicas, clock)
        self._sessions = sessions
        self._store_wait_ms = store_wait_ms
        self._broker_id = broker_id
        self._rack_aware = rack_aware
        self._replicas = replicas
        self._images = images
        self._clock = clock
        self._max_bytes = max_bytes
        self._unsent_bytes = unsent_bytes

    @serves(FETCH, "4-18")
    def fetch(self, request: FetchRequest, context: RequestContext) -> HandlerResult[FetchResponse]:
        capacity = max(UNSENT_BYTES_MAX - self._unsent_bytes(), SMALL_RESPONSE_BYTES)
        fetch = _Fetch(self, request, context, min(self._max_bytes, capacity), self._sessions.find(request.session_id))
        fetch.read_all()
        if fetch.is_ready or (request.max_wait_ms <= 0 and not fetch.needs_the_disk):
            return fetch.response()
        wait_ms = max(request.max_wait_ms, self._store_wait_ms() if fetch.needs_the_store else 0)
        return fetch.start_waiting(self._clock, min(wait_ms, WAIT_MS_MAX))

    # Lookups and reads, used by `_Fetch`.

    def find(self, topic: FetchTopic, number: int, version: int) -> Partition:
        """Return the local replica of a requested partition. Raises KafkaError."""
        if version >= FIRST_VERSION_BY_ID:
            return self._replicas.partition_by_id(topic.topic_id, number)
        return self._replicas.partition(topic.topic, number)

    def preferred_replica(self, partition: Partition, offset: int, rack: str, listener: str) -> int:
        """Return the replica that a consumer at `offset` should read from instead of this one, or -1."""
        role = partition.role
        if not (self._rack_aware and rack and isinstance(role, LeaderRole)) or offset < partition.log.log_start_offset:
            return -1
        found = nearest_replica(self._images.image, role, self._broker_id, rack, listener, offset)
        return -1 if found is None else found

    def read(
        self, partition: Partition, offset: int, max_bytes: int, limit_offset: int, min_one_batch: bool
    ) -> RecordsToSend | RemoteRecords | None:
        """Return the records, or None if there is nothing to read. Raises KafkaError and WouldBlock."""
        log = partition.log
        if partition.tiers.remote is not None and isinstance(tier := partition.tiers.holding(offset), RemoteReader):
            return tier.records_to_send(offset, max_bytes, limit_offset, min_one_batch=min_one_batch)
        if limit_offset <= offset <= log.log_end_offset and offset >= log.log_start_offset:
            return None
        return self.reads.read(log, offset, max_bytes, limit_offset, min_one_batch)

    def aborted(self, partition: Partition, first_offset: int, end_offset: int) -> list[tuple[int, int]]:
        """Return (first offset, producer id) of the aborted transactions of the last `read`. Raises KafkaError."""
        tier = partition.tiers.holding(first_offset)
        found = read_or_fail(self._replicas, lambda: tier.aborted_transactions(first_offset, end_offset))
        return [(each.first_offset, each.producer_id) for each in found]

    def add_leader_hints(self, response: FetchResponse, context: RequestContext) -> None:
        """Add the current leader for each partition that this broker does not lead (KIP-951)."""
        image = self._images.image
        addresses: dict[int, Address] = {}
        for topic in response.responses:
            for data in topic.partitions:
                if data.error_code in _ERRORS_WITH_HINTS:
                    hint = leader_hint(image, topic.topic_id, data.partition_index, context.listener, self._broker_id)
                    if hint is not None:
                        leader, epoch, addresses[leader] = hint
                        data.current_leader = LeaderIdAndEpoch(leader_id=leader, leader_epoch=epoch)
        if addresses:
            response.node_endpoints = [
                NodeEndpoint(node_id=a.node_id, host=a.host, port=a.port, rack=a.rack) for a in addresses.values()
            ]


class _PartitionFetch:
    """One partition of a fetch and the records read so far. It watches the partition while the fetch is parked."""

    __slots__ = (
        "aborted",
        "buffers",
        "data",
        "is_done",
        "needs_leader",
        "next_offset",
        "partition",
        "request",
        "size",
        "waiting_fetch",
    )

    def __init__(self, request: FetchPartition, partition: Partition | None) -> None:
        #: The fetch that this partition belongs to, set only while it is parked. A lasting reference would form a
        #: cycle, and keep megabytes of sent records alive until the next garbage collection.
        self.waiting_fetch: _Fetch | None = None
        self.request = request
        self.partition = partition
        #: If the fetch arrived while this broker led the partition, fail it when this broker stops leading.
        self.needs_leader = partition is not None and isinstance(partition.role, LeaderRole)
        self.next_offset = request.fetch_offset
        self.buffers: list[Payload] = []
        self.size = 0
        #: They are looked up with each read, because its segments may be gone when the response is built.
        self.aborted: tuple[tuple[int, int], ...] = ()
        self.data = PartitionData(partition_index=request.partition, high_watermark=-1)
        #: Whether reading has ended because of an error, a divergence or a redirect to a nearer replica.
        self.is_done = False

    def on_append(self) -> None:
        """Do nothing: consumers only see records below the high watermark."""

    def on_high_watermark(self) -> None:
        if self.waiting_fetch is not None:
            self.waiting_fetch.on_change(self)

    def on_role_change(self) -> None:
        if self.waiting_fetch is not None:
            self.waiting_fetch.on_change(self)

    def fail(self, code: ErrorCode) -> None:
        self.is_done = True
        self.buffers.clear()
        self.size = 0
        self.data = PartitionData(partition_index=self.request.partition, error_code=code, high_watermark=-1)


class _Fetch:
    """One Fetch request, with the records read so far and the bytes still missing."""

    __slots__ = (
        "_api",
        "_bytes_left",
        "_changed",
        "_context",
        "_deferred",
        "_has_backlog",
        "_is_expired",
        "_is_throttled",
        "_loading",
        "_may_wait",
        "_min_bytes",
        "_must_respond",
        "_rack",
        "_read_committed",
        "_session",
        "_session_epoch",
        "_size",
        "_timer",
        "_topics",
    )

    def __init__(
        self,
        api: FetchApi,
        request: FetchRequest,
        context: RequestContext,
        max_bytes: int,
        session: FetchSession | None,
    ) -> None:
        self._session = session
        self._session_epoch = None if session is None else session.next_epoch
        self._api = api
        self._context = context
        self._rack = request.rack_id if context.api_version >= _FIRST_VERSION_FROM_FOLLOWERS else ""
        self._read_committed = request.isolation_level == READ_COMMITTED
        #: Bytes that may still be read. It is negative after an oversized first batch.
        self._bytes_left = min(max(request.max_bytes, 0), max_bytes)
        self._min_bytes = min(request.min_bytes, self._bytes_left)
        self._size = 0
        self._must_respond = self._is_expired = False
        #: Whether records were read, and more are ready. Waiting for `min_bytes` would then only slow the consumer.
        self._has_backlog = False
        self._is_throttled = request.max_bytes == READ_NOTHING
        self._may_wait = request.max_wait_ms > 0
        #: Partitions whose next records are being loaded, each with whether a response may be sent without them.
        self._loading: dict[_PartitionFetch, bool] = {}
        #: Both are set only while the fetch waits.
        self._deferred: WaitingFetch | None = None
        self._timer: Timer | None = None
        #: Partitions that have changed since the last read. `_read_changed` is scheduled while there are any.
        self._changed: dict[_PartitionFetch, None] = {}
        self._topics = [(topic, [self._new_part(topic, item) for item in topic.partitions]) for topic in request.topics]

    def _new_part(self, topic: FetchTopic, request: FetchPartition) -> _PartitionFetch:
        try:
            partition = self._api.find(topic, request.partition, self._context.api_version)
        except KafkaError as error:
            part = _PartitionFetch(request, None)
            part.fail(error.code)
            self._must_respond = True
            return part
        return _PartitionFetch(request, partition)

    @property
    def is_ready(self) -> bool:
        """Whether the response should be sent now."""
        if self._must_respond:
            return True
        min_bytes = max(self._min_bytes, 1) if self._loading else self._min_bytes
        is_empty = self._session is None and not any(part for _, part in self._topics)
        has_enough = self._size >= min_bytes or (self._has_backlog and not self._loading)
        return (self._is_expired or has_enough or is_empty) and not self.needs_the_disk

    @property
    def _current_session(self) -> FetchSession | None:
        """The session, unless it has been closed or a later request has taken it over."""
        session = self._session
        return session if session is not None and session.next_epoch == self._session_epoch else None

    @property
    def needs_the_disk(self) -> bool:
        """Whether a response would be empty only because records are not in the page cache yet."""
        return not self._size and not all(self._loading.values())

    @property
    def needs_the_store(self) -> bool:
        return any(self._loading.values())

    def read_all(self) -> None:
        for _, partitions in self._topics:
            for part in partitions:
                if not part.is_done:
                    self._read(part)

    def _read(self, part: _PartitionFetch) -> None:
        """Read the records that follow those already read."""
        try:
            self._try_read(part)
        except WouldBlock as blocked:
            if part not in self._loading:
                self._loading[part] = self._may_wait and isinstance(blocked, WaitsForStore)
                blocked.job.on_done(partial(self._on_loaded, part))
        except KafkaError as error:
            self._size -= part.size
            part.fail(error.code)
        if part.is_done:
            self._must_respond = True

    def _try_read(self, part: _PartitionFetch) -> None:
        partition, request, data = part.partition, part.request, part.data
        assert partition is not None, "a partition that was not found is never read"
        if part.needs_leader:
            partition.leading(request.current_leader_epoch)
        else:
            partition.any_role(request.current_leader_epoch)
            if self._context.api_version < _FIRST_VERSION_FROM_FOLLOWERS:
                partition.leading()
        log = partition.log
        data.high_watermark = limit = partition.log.high_watermark
        data.last_stable_offset = log.last_stable_offset(limit)
        data.log_start_offset = partition.tiers.start_offset
        if not part.buffers:
            preferred_replica = self._api.preferred_replica(
                partition, part.next_offset, self._rack, self._context.listener
            )
            data.preferred_read_replica = preferred_replica
            if preferred_replica >= 0:
                part.is_done = True
                return
        if request.last_fetched_epoch >= 0 and _diverges(partition, request, data):
            part.is_done = True
            return
        if not self._is_throttled:
            limit = data.last_stable_offset if self._read_committed else limit
            self._read_records(part, partition, limit)
            self._has_backlog |= self._size > 0 and part.next_offset < limit

    def _read_records(self, part: _PartitionFetch, partition: Partition, limit: int) -> None:
        first = self._size == 0
        capacity = min(self._bytes_left, max(part.request.partition_max_bytes, 0) - part.size)
        if capacity <= 0 and not first:
            return
        found = self._api.read(partition, part.next_offset, max(capacity, 0), limit, first)
        if found is not None and found.data:
            if self._read_committed and partition.log.may_have_aborted_from(part.next_offset):
                part.aborted += tuple(self._api.aborted(partition, part.next_offset, found.next_offset))
            size = len(found.data)
            part.buffers.append(found.data)
            if isinstance(found, RemoteRecords):
                size += sum(map(len, found.more))
                part.buffers.extend(found.more)
            part.next_offset = found.next_offset
            part.size += size
            self._size += size
            self._bytes_left -= size

    # Waiting.

    def start_waiting(self, clock: Clock, wait_ms: int) -> WaitingFetch:
        self._timer = clock.call_later_ms(wait_ms, self._on_expiry)
        for _, partitions in self._topics:
            for part in partitions:
                self._watch(part)
        if self._session is not None:
            self._session.on_wake = self._on_wake
        deferred = self._deferred = WaitingFetch(self._stop_waiting)
        return deferred

    def _watch(self, part: _PartitionFetch) -> None:
        if part.partition is not None:
            part.waiting_fetch = self
            part.partition.watchers[part] = None

    def _on_wake(self, woken: SessionPartition) -> None:
        """Add a partition of the session that was idle when the request arrived."""
        topic = woken.topic
        part = self._new_part(topic, woken.request)
        part.needs_leader = woken.was_leader
        self._topics.append((topic, [part]))
        self._watch(part)
        self.on_change(part)

    def on_change(self, part: _PartitionFetch) -> None:
        """Note that a partition changed. All changes of one event loop iteration are handled together."""
        if not self._changed:
            self._api.reads.read_soon(self._read_changed)
        self._changed[part] = None

    def _on_loaded(self, part: _PartitionFetch) -> None:
        self._loading.pop(part, None)
        if self._timer is not None:
            self.on_change(part)

    def _on_expiry(self) -> None:
        self._is_expired = True
        if self.is_ready and not self._changed:
            self._finish()

    def _read_changed(self) -> None:
        changed, self._changed = self._changed, {}
        if self._timer is None:
            return
        for part in changed:
            if not part.is_done:
                self._read(part)
            # The client of an isolated leader is sent to another broker with its next request.
            self._must_respond |= part.partition is not None and part.partition.is_isolated
        if self.is_ready:
            self._finish()

    def _finish(self) -> None:
        deferred = self._deferred
        assert deferred is not None, "only a fetch that waits is finished"
        self._stop_waiting()
        deferred.complete(self.response())

    def _stop_waiting(self) -> None:
        """Cancel the timer and unwatch the partitions."""
        self._deferred = None
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        if (session := self._current_session) is not None:
            session.on_wake = None
        for _, partitions in self._topics:
            for part in partitions:
                if part.partition is not None:
                    part.partition.watchers.pop(part, None)
                    part.waiting_fetch = None

    # Responding.

    def response(self) -> FetchResponse:
        if self._session is not None:
            response = FetchResponse(session_id=self._session.session_id, responses=self._news())
        else:
            response = FetchResponse(
                responses=[
                    FetchableTopicResponse(
                        topic=topic.topic, topic_id=topic.topic_id, partitions=[self._data(part) for part in partitions]
                    )
                    for topic, partitions in self._topics
                ]
            )
        if self._must_respond and self._context.api_version >= _FIRST_VERSION_WITH_LEADER_HINTS:
            self._api.add_leader_hints(response, self._context)
        return response

    def _news(self) -> list[FetchableTopicResponse]:
        """Tell the session what was read, and return the partitions of which the client does not know it yet."""
        session = self._current_session
        news: dict[tuple[str, Uuid], list[PartitionData]] = {}
        for topic, partitions in self._topics:
            for part in partitions:
                data, is_news = self._data(part), True
                if session is not None:
                    limit = data.last_stable_offset if self._read_committed else data.high_watermark
                    is_exhausted = not part.is_done and part.next_offset == limit
                    known = session.partitions[topic.topic or topic.topic_id, data.partition_index]
                    is_news = known.on_read(data, part.partition if is_exhausted else None, limit)
                if is_news or part.is_done:
                    news.setdefault((topic.topic, topic.topic_id), []).append(data)
        return [
            FetchableTopicResponse(topic=name, topic_id=topic_id, partitions=partitions)
            for (name, topic_id), partitions in news.items()
        ]

    def _data(self, part: _PartitionFetch) -> PartitionData:
        if self._read_committed and not part.is_done:
            part.data.aborted_transactions = _in_order(part.aborted) if part.aborted else ()
        if part.partition is not None:
            traffic = part.partition.traffic
            traffic.fetch_requests += 1
            traffic.bytes_out += part.size
            if part.is_done and part.data.error_code and part.data.error_code not in _ERRORS_WITH_HINTS:
                traffic.failed_fetch_requests += 1
        if part.buffers:
            # The list may hold file ranges as well as buffers. The encoder passes both through unchanged, and
            # `ResponseQueue` can send both.
            part.data.records = cast(list[Buffer], part.buffers)
        return part.data


def _in_order(aborted: tuple[tuple[int, int], ...]) -> list[AbortedTransaction]:
    """Some clients require the transactions sorted by their first offset."""
    return [AbortedTransaction(producer_id=producer, first_offset=first) for first, producer in sorted(set(aborted))]


def _diverges(partition: Partition, request: FetchPartition, data: PartitionData) -> bool:
    """Return whether the client has read records that this log lacks, and put the diverging epoch in `data` (KIP-595).

    Raises KafkaError OFFSET_OUT_OF_RANGE if that cannot be determined.
    """
    epoch, end_offset = partition.tiers.end_offset_for_epoch(request.last_fetched_epoch)
    if epoch == UNDEFINED_EPOCH or end_offset == UNDEFINED_OFFSET or request.fetch_offset < data.log_start_offset:
        raise KafkaError(
            ErrorCode.OFFSET_OUT_OF_RANGE,
            f"offset {request.fetch_offset} after epoch {request.last_fetched_epoch} is not in this log's epochs",
        )
    if epoch == request.last_fetched_epoch and end_offset >= request.fetch_offset:
        return False
    data.diverging_epoch = EpochEndOffset(epoch=epoch, end_offset=end_offset)
    return True
