"""ShareFetch (78), ShareAcknowledge (79): acquire and acknowledge the records of share partitions (KIP-932).

Versions 1-2. Version 2 adds the acquire mode (KIP-1206) and the renewal of locks (KIP-1222).
- A response is sent only when the request's acknowledgements are stored. Those of one partition are applied entirely or
  not at all.
- A fetch waits until it has acquired a record, a partition has a new error, or `max_wait_ms` has passed. Waiting
  fetches get records in the order of their arrival. `min_bytes` applies to each partition.
- A fetch returns early, and empty, if its member holds the record that keeps a partition's window from moving.
- The first batch may exceed `max_bytes`, unless that is 0: as in Kafka, such a fetch acquires nothing.
"""

from collections.abc import Callable, Iterable
from functools import partial
from typing import Final, TypeVar

from broker.api.fetch.handler import SMALL_RESPONSE_BYTES, UNSENT_BYTES_MAX, WAIT_MS_MAX
from broker.api.pending_response import PendingResponse
from broker.api.share.feature import check_enabled
from broker.metadata.cluster_view import leader_hint
from broker.requests.registry import serves
from broker.requests.responses import HandlerResult, RequestContext
from broker.share.acknowledgements import parse_acknowledgements
from broker.share.partition import FetchBudget, SharePartition, ShareServices
from broker.share.sessions import ShareSession, ShareSessions
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import TopicIdPartition, Uuid
from cluster.seams import Timer
from cluster.wire.messages.share_fetch import (
    CLOSE_EPOCH,
    OPEN_EPOCH,
    SHARE_ACKNOWLEDGE,
    SHARE_FETCH,
    AcknowledgedPartition,
    AcknowledgedTopic,
    AcquireMode,
    FetchedSharePartition,
    FetchedShareTopic,
    ShareAcknowledgeRequest,
    ShareAcknowledgeResponse,
    ShareFetchRequest,
    ShareFetchResponse,
    ShareLeader,
    ShareNodeEndpoint,
    ShareTopic,
)

_MEMBER_ID_LENGTH_MAX: Final = 36
_GROUP_ID_LENGTH_MAX: Final = 8192
#: The most partitions of one request. The result of each takes a hundred times its size in the request.
_PARTITIONS_MAX: Final = 50_000

ResultT = TypeVar("ResultT")
#: The results by partition. ShareAcknowledge uses only their acknowledge fields.
Results = dict[TopicIdPartition, FetchedSharePartition]


class ShareFetchApi:
    """`max_bytes` and `unsent_bytes` limit responses as in `FetchApi`.

    `may_read_topic` authorizes a client. A guard cannot do that, because a request names only its new partitions.
    """

    def __init__(
        self,
        *,
        broker_id: int,
        sessions: ShareSessions,
        services: ShareServices,
        max_bytes: int,
        unsent_bytes: Callable[[], int],
        may_read_topic: Callable[[RequestContext, str], bool] | None,
    ) -> None:
        self._broker_id = broker_id
        self.sessions = sessions
        self.services = services
        self._max_bytes = max_bytes
        self._unsent_bytes = unsent_bytes
        self._may_read_topic = may_read_topic

    @serves(SHARE_FETCH, "1-2")
    def share_fetch(self, request: ShareFetchRequest, context: RequestContext) -> HandlerResult[ShareFetchResponse]:
        try:
            session = self._fetch_session(request, context)
        except KafkaError as error:
            return ShareFetchResponse(error_code=error.code, error_message=error.message)
        pending = PendingResponse[ShareFetchResponse]()
        exchange = _Exchange(
            self, session, context, lambda results: pending.respond(self._fetch_response(session, results, context))
        )
        exchange.acknowledge(request.topics, allows_renewal=request.is_renew_ack)
        if request.share_session_epoch == CLOSE_EPOCH:
            exchange.close_session()
        elif request.max_records > 0:
            capacity = min(self._max_bytes, max(UNSENT_BYTES_MAX - self._unsent_bytes(), SMALL_RESPONSE_BYTES))
            _Fetch(self, exchange, request, min(max(request.max_bytes, 0), capacity)).start(request.max_wait_ms)
        exchange.end_step()
        return pending.result

    @serves(SHARE_ACKNOWLEDGE, "1-2")
    def share_acknowledge(
        self, request: ShareAcknowledgeRequest, context: RequestContext
    ) -> HandlerResult[ShareAcknowledgeResponse]:
        try:
            group_id, member_id = self._identity(request)
            if request.share_session_epoch == OPEN_EPOCH:
                raise KafkaError(ErrorCode.INVALID_SHARE_SESSION_EPOCH, "Only a fetch can open a share session.")
            session = self.sessions.resume(group_id, member_id, request.share_session_epoch)
        except KafkaError as error:
            return ShareAcknowledgeResponse(error_code=error.code, error_message=error.message)
        pending = PendingResponse[ShareAcknowledgeResponse]()
        exchange = _Exchange(
            self,
            session,
            context,
            lambda results: pending.respond(self._acknowledge_response(session, results, context)),
        )
        exchange.acknowledge(request.topics, allows_renewal=request.is_renew_ack, is_unseen=request.is_unseen)
        if request.share_session_epoch == CLOSE_EPOCH:
            exchange.close_session()
        exchange.end_step()
        return pending.result

    def _identity(self, request: ShareFetchRequest | ShareAcknowledgeRequest) -> tuple[str, str]:
        """Return the group id and the member id of a valid request. Raises KafkaError."""
        check_enabled(self.services.images.image)
        group_id, member_id = request.group_id, request.member_id
        if not group_id or len(group_id) > _GROUP_ID_LENGTH_MAX:
            raise KafkaError(
                ErrorCode.INVALID_REQUEST, f"The group id must have 1 to {_GROUP_ID_LENGTH_MAX} characters."
            )
        if not member_id or len(member_id) > _MEMBER_ID_LENGTH_MAX:
            raise KafkaError(
                ErrorCode.INVALID_REQUEST, f"The member id must have 1 to {_MEMBER_ID_LENGTH_MAX} characters."
            )
        if sum(len(topic.partitions) for topic in request.topics) > _PARTITIONS_MAX:
            raise KafkaError(ErrorCode.INVALID_REQUEST, f"A request must name at most {_PARTITIONS_MAX} partitions.")
        return group_id, member_id

    def _fetch_session(self, request: ShareFetchRequest, context: RequestContext) -> ShareSession:
        """Open or resume the session, and update its partitions. Raises KafkaError."""
        group_id, member_id = self._identity(request)
        if request.is_renew_ack and (
            request.max_wait_ms or request.min_bytes or request.max_bytes or request.max_records
        ):
            raise KafkaError(
                ErrorCode.INVALID_REQUEST, "With IsRenewAck, MaxWaitMs, MinBytes, MaxBytes and MaxRecords must be 0."
            )
        if request.share_session_epoch != OPEN_EPOCH:
            session = self.sessions.resume(group_id, member_id, request.share_session_epoch)
        elif any(part.acknowledgement_batches for topic in request.topics for part in topic.partitions):
            raise KafkaError(ErrorCode.INVALID_REQUEST, "The request that opens a share session cannot acknowledge.")
        else:
            callbacks = context.close_callbacks
            session = self.sessions.open(group_id, member_id, {} if callbacks is None else callbacks)
        self.sessions.update(
            session,
            (
                TopicIdPartition(topic.topic_id, part.partition_index)
                for topic in request.topics
                for part in topic.partitions
            ),
            (
                TopicIdPartition(topic.topic_id, number)
                for topic in request.forgotten_topics_data
                for number in topic.partitions
            ),
        )
        return session

    def check_readable(self, key: TopicIdPartition, context: RequestContext) -> None:
        """Raise TOPIC_AUTHORIZATION_FAILED unless the client may read the topic, or the topic is unknown."""
        if self._may_read_topic is not None:
            topic = self.services.images.image.topics.get(key.topic_id)
            if topic is not None and not self._may_read_topic(context, topic.name):
                raise KafkaError(ErrorCode.TOPIC_AUTHORIZATION_FAILED)

    # Responses.

    def _fetch_response(self, session: ShareSession, results: Results, context: RequestContext) -> ShareFetchResponse:
        shares = [each.share for each in session.partitions.values() if each.share is not None]
        defaults, image = self.services.defaults, self.services.images.image
        return ShareFetchResponse(
            held_back=[held for share in shares if (held := share.held_back()) is not None],
            at_risk_count=defaults.at_risk_count(image, session.group_id),
            delivery_count_limit=defaults.delivery_count_limit.of(image, session.group_id),
            acquisition_lock_timeout_ms=self._lock_duration_ms(session),
            node_endpoints=self._add_leader_hints(results, context),
            responses=[
                FetchedShareTopic(topic_id=each, partitions=parts) for each, parts in _by_topic(results).items()
            ],
        )

    def _acknowledge_response(
        self, session: ShareSession, results: Results, context: RequestContext
    ) -> ShareAcknowledgeResponse:
        endpoints = self._add_leader_hints(results, context)
        acknowledged = {
            key: AcknowledgedPartition(
                partition_index=key.partition,
                error_code=result.acknowledge_error_code,
                error_message=result.acknowledge_error_message,
                current_leader=result.current_leader,
            )
            for key, result in results.items()
        }
        return ShareAcknowledgeResponse(
            acquisition_lock_timeout_ms=self._lock_duration_ms(session),
            node_endpoints=endpoints,
            responses=[
                AcknowledgedTopic(topic_id=each, partitions=parts) for each, parts in _by_topic(acknowledged).items()
            ],
        )

    def _lock_duration_ms(self, session: ShareSession) -> int:
        return self.services.defaults.lock_duration_ms.of(self.services.images.image, session.group_id)

    def _add_leader_hints(self, results: Results, context: RequestContext) -> list[ShareNodeEndpoint]:
        """Name the leader of each partition that this broker does not lead, and return the leaders' addresses."""
        endpoints: dict[int, ShareNodeEndpoint] = {}
        for key, result in results.items():
            if ErrorCode.NOT_LEADER_OR_FOLLOWER in (result.error_code, result.acknowledge_error_code):
                hint = leader_hint(
                    self.services.images.image, key.topic_id, key.partition, context.listener, self._broker_id
                )
                if hint is not None:
                    result.current_leader = ShareLeader(leader_id=hint.leader_id, leader_epoch=hint.leader_epoch)
                    endpoints[hint.leader_id] = ShareNodeEndpoint(**hint.address._asdict())
        return list(endpoints.values())


class _Exchange:
    """The results of one request. It calls `respond` when all its steps have ended: the handler, writes, the fetch."""

    def __init__(
        self, api: ShareFetchApi, session: ShareSession, context: RequestContext, respond: Callable[[Results], None]
    ) -> None:
        self._api = api
        self.session = session
        self.context = context
        self._respond = respond
        self._results: Results = {}
        self._open_steps = 1
        #: The share partitions whose acknowledgements are not stored yet, and what to call when there are none left.
        self.unstored: list[SharePartition] = []
        self.on_stored: Callable[[], None] | None = None

    def result(self, key: TopicIdPartition) -> FetchedSharePartition:
        """Return the partition's entry in the response, which is added if necessary."""
        if key not in self._results:
            self._results[key] = FetchedSharePartition(partition_index=key.partition)
        return self._results[key]

    def begin_step(self) -> None:
        self._open_steps += 1

    def end_step(self) -> None:
        self._open_steps -= 1
        if not self._open_steps:
            self._respond(self._results)

    def acknowledge(self, topics: Iterable[ShareTopic], *, allows_renewal: bool, is_unseen: bool = False) -> None:
        sessions = self._api.sessions
        for topic in topics:
            for part in topic.partitions:
                key = TopicIdPartition(topic.topic_id, part.partition_index)
                result = self.result(key)
                if not part.acknowledgement_batches:
                    continue
                try:
                    acknowledgements = parse_acknowledgements(
                        part.acknowledgement_batches, allows_renewal=allows_renewal
                    )
                    self._api.check_readable(key, self.context)
                    sessions.led_partition(key)
                    share = sessions.find(self.session.group_id, key)
                    if share is None:
                        raise KafkaError(ErrorCode.INVALID_RECORD_STATE, "No record of this partition is acquired.")
                    share.acknowledge(self.session.member_id, acknowledgements, is_unseen=is_unseen)
                except KafkaError as error:
                    result.acknowledge_error_code, result.acknowledge_error_message = error.code, error.message or None
                else:
                    self.begin_step()
                    self.unstored.append(share)
                    share.when_stored(partial(self._finish_write, share, result))

    def _finish_write(self, share: SharePartition, result: FetchedSharePartition, code: ErrorCode) -> None:
        result.acknowledge_error_code = result.acknowledge_error_code or code
        self.unstored.remove(share)
        if not self.unstored and self.on_stored is not None:
            self.on_stored()
        self.end_step()

    def close_session(self) -> None:
        """Close the session, and wait until the release of its records is stored."""
        for share in self._api.sessions.close(self.session):
            self.begin_step()
            share.when_stored(lambda _code: self.end_step())


class _Fetch:
    """Acquires records for one request, and waits for them if there are none."""

    def __init__(self, api: ShareFetchApi, exchange: _Exchange, request: ShareFetchRequest, max_bytes: int) -> None:
        self._api = api
        self._exchange = exchange
        self._session = exchange.session
        self._budget = FetchBudget(
            member_id=self._session.member_id,
            records_left=request.max_records,
            bytes_left=max_bytes,
            bytes_min=min(request.min_bytes, max_bytes),
            is_batch_optimized=request.share_acquire_mode != AcquireMode.RECORD_LIMIT,
            batch_size=request.batch_size,
        )
        self._partitions: dict[TopicIdPartition, SharePartition] = {}
        self._has_new_error = False
        #: None unless the fetch is waiting.
        self._timer: Timer | None = None
        self._deadline_ms = 0

    def start(self, max_wait_ms: int) -> None:
        keys = list(self._session.partitions)
        if not keys:
            return
        # Start with another partition each time, so that a busy one cannot starve the others.
        first = self._session.epoch % len(keys)
        for key in keys[first:] + keys[:first]:
            try:
                self._api.check_readable(key, self._exchange.context)
                self._partitions[key] = self._api.sessions.attach(self._session, key)
            except KafkaError as error:
                self._fail(key, error)
        if max_wait_ms <= 0:
            self._budget.bytes_min = 0
        must_queue = self._exchange.unstored or any(share.waiting for share in self._partitions.values())
        if max_wait_ms <= 0 or not must_queue:
            self._acquire()
        if max_wait_ms <= 0 or self._is_ready:
            return
        self._exchange.begin_step()
        self._start_timer(min(max_wait_ms, WAIT_MS_MAX))
        self._session.stop_fetch = self._stop
        if self._exchange.unstored:
            # The response must wait for the write, and records acquired now would wait with it.
            self._exchange.on_stored = self._join_queues
        else:
            self._join_queues()

    def _start_timer(self, wait_ms: int) -> None:
        clock = self._api.services.clock
        self._deadline_ms = clock.now_ms() + wait_ms
        self._timer = clock.call_later_ms(wait_ms, self._on_timeout)

    def _join_queues(self) -> None:
        for share in self._partitions.values():
            share.waiting[self._session.member_id] = self
            share.wake()

    @property
    def _is_ready(self) -> bool:
        # An error that the member knows already waits like an empty result, so that its retries do not spin.
        return self._budget.has_records or self._has_new_error

    def _acquire(self) -> None:
        for key, share in self._partitions.items():
            if self._budget.is_spent:
                return
            try:
                delivery = share.acquire(self._budget)
            except KafkaError as error:
                self._fail(key, error)
                continue
            if share.window is not None:
                self._session.partitions[key].reported_error = ErrorCode.NONE
            if delivery.acquired:
                result = self._exchange.result(key)
                result.records, result.acquired_records = delivery.batches, delivery.acquired
                # An earlier attempt may have failed, and clients drop the records beside an error.
                result.error_code, result.error_message = ErrorCode.NONE, None

    def _fail(self, key: TopicIdPartition, error: KafkaError) -> None:
        result, entry = self._exchange.result(key), self._session.partitions[key]
        result.error_code, result.error_message = error.code, error.message or None
        self._has_new_error |= error.code is not entry.reported_error
        entry.reported_error = error.code

    def retry(self) -> None:
        if self._timer is not None:
            self._acquire()
            if self._is_ready:
                self._stop()

    def limit_wait(self, wait_ms: int) -> None:
        if self._timer is not None and self._api.services.clock.now_ms() + wait_ms < self._deadline_ms:
            self._timer.cancel()
            self._start_timer(wait_ms)

    def _on_timeout(self) -> None:
        self._budget.bytes_min = 0
        self._acquire()
        self._stop()

    def _stop(self) -> None:
        assert self._timer is not None, "only a waiting fetch is stopped"
        self._timer.cancel()
        self._timer = self._session.stop_fetch = self._exchange.on_stored = None
        for share in self._partitions.values():
            share.waiting.pop(self._session.member_id, None)
        self._exchange.end_step()


def _by_topic(results: dict[TopicIdPartition, ResultT]) -> dict[Uuid, list[ResultT]]:
    by_topic: dict[Uuid, list[ResultT]] = {}
    for key, result in results.items():
        by_topic.setdefault(key.topic_id, []).append(result)
    return by_topic
