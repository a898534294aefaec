"""Answers as `isolated_answers` says while this broker's metadata may be stale (see `broker.replication.isolation`).

Clients need both an error and a closed connection. franz-go requests metadata at once only after an error. Java and
librdkafka request it on a connection that is already open, where this broker names itself as the leader again. If no
other broker responds, clients come back and are served for a while, so the only surviving broker can still be read.

Some clients do not repeat a request whose connection was closed, so a request that can be served closes nothing.
"""

import asyncio
import logging
from collections.abc import Callable, Coroutine, Iterator
from functools import partial
from typing import Any, Final

from broker.api.discovery.isolated_answers import ISOLATED_ANSWERS, REFUSALS, RETRY_CODES, STANDING_CODES, Answer
from broker.api.guards.common import map_response, map_response_in_steps
from broker.replication.isolation import Isolation
from broker.replication.lookup import ReplicaLookup
from broker.requests.registry import Handle
from broker.requests.responses import CloseConnection, HandlerResult, RequestContext
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import Uuid
from cluster.seams import Clock, Timer
from cluster.tasks.steps import Budget, Steps
from cluster.wire.messages.api_versions import API_VERSIONS
from cluster.wire.messages.fetch import NEW_SESSION_EPOCH, NO_SESSION_EPOCH, FetchRequest, FetchResponse
from cluster.wire.messages.list_offsets import EpochEndOffset
from cluster.wire.messages.produce import ProduceRequest
from cluster.wire.schema import Api, Struct

log = logging.getLogger(__name__)

#: How long a client that comes back is served before its connection is closed again.
STAY_MS: Final = 1000
#: A connection that is used this soon after the isolation began is closed as soon as it is `STAY_MS` old.
FIRST_ROUND_MS: Final = 1000
#: The longest wait of a fetch from an isolated partition.
FETCH_WAIT_MS_MAX: Final = 250

_REASON: Final = "this broker may be cut off from the cluster, so the client should ask another"
_DOUBT: Final = "this broker reaches no active controller, so its metadata may be out of date"


class Redirects:
    """`heartbeat_overdue_ms` returns for how long the controllers have failed to respond."""

    def __init__(
        self, *, isolation: Isolation, replicas: ReplicaLookup, heartbeat_overdue_ms: Callable[[], int], clock: Clock
    ) -> None:
        self._isolation = isolation
        self._replicas = replicas
        self._heartbeat_overdue_ms = heartbeat_overdue_ms
        self._clock = clock
        #: Each isolated partition whose clients are sent away, once with its topic's name and once with its id.
        self._isolated: set[tuple[str | Uuid, int]] = set()
        self._began_ms = 0
        #: When each connection has asked for the API versions, which is how clients begin.
        self._opened_ms: dict[str, int] = {}
        #: When each connection is due to be closed, by client address.
        self._due_ms: dict[str, int] = {}
        #: The connections that have got NOT_LEADER_OR_FOLLOWER for a fetch.
        self._refused: set[str] = set()
        #: The timers that close the connections which have got a refusal for another request.
        self._closings: dict[str, Timer] = {}

    def wrap(self, api: Api, handle: Handle) -> Handle:
        """Return the handler that applies the row of `api`."""
        assert api in ISOLATED_ANSWERS, f"{api.name} has no row in broker/api/discovery/isolated_answers.py"
        answer, isolation = ISOLATED_ANSWERS[api], self._isolation
        if api is API_VERSIONS:
            return partial(self._note_opening, handle)
        if answer is Answer.AS_ALWAYS:
            return handle

        def redirecting(request: Any, context: RequestContext) -> HandlerResult[Any]:
            # Other brokers have no connection that could be closed, and follow the controllers themselves.
            if not isolation.may_be_stale or context.close_callbacks is None:
                return handle(request, context)
            return self._answer(answer, handle, request, context)

        return redirecting

    def check(self) -> None:
        """Update the isolated partitions, and start or stop sending clients away."""
        isolation = self._isolation
        was_cut_off, had_partitions = isolation.is_cut_off, bool(isolation.partitions)
        isolation.on_tick()
        partitions = isolation.partitions
        left = partitions if isolation.is_cut_off else ()
        if left and not self._isolated:
            self._began_ms = self._clock.now_ms()
        self._isolated = {(topic, each.partition) for each in left for topic in (each.topic, each.topic_id)}
        if partitions and not had_partitions:
            log.warning(
                "this broker reaches neither the controllers nor the followers of %d partitions, and may have been "
                "replaced as their leader: it refuses the writes that a successor could lack",
                len(partitions),
            )
        elif had_partitions and not partitions:
            log.info("this broker is no longer isolated")
        if isolation.is_cut_off and not was_cut_off:
            log.warning("%s: it sends the clients that it cannot serve to other brokers", _DOUBT)
        elif was_cut_off and not isolation.is_cut_off:
            log.info("this broker no longer sends clients away")
            self._due_ms.clear()
            self._refused.clear()
            while self._closings:
                self._closings.popitem()[1].cancel()

    def _note_opening(self, handle: Handle, request: Any, context: RequestContext) -> HandlerResult[Any]:
        """A client takes a connection that is closed at its first request for a port that requires a login."""
        if context.close_callbacks is not None:
            self._opened_ms.setdefault(context.client_address, self._clock.now_ms())
            context.close_callbacks[self] = partial(self._forget, context.client_address)
        return handle(request, context)

    def _answer(self, answer: Answer, handle: Handle, request: Any, context: RequestContext) -> HandlerResult[Any]:
        if answer is Answer.RECORDS:
            return self._fetch(partial(self._fetch_without_final_errors, handle), request, context)
        if answer is Answer.WRITE:
            if self._writes_to_isolated(request) and self._is_due(context):
                raise CloseConnection(_REASON)
            return handle(request, context)
        result = handle(request, context)
        if answer is Answer.WITHOUT_WAITING and self._isolation.is_cut_off and isinstance(result, Coroutine):
            result = self._respond_soon(result)
        review = partial(self._review, RETRY_CODES.get(answer), context)
        return map_response_in_steps(result, review, request, context.api_version)

    def _writes_to_isolated(self, request: ProduceRequest) -> bool:
        topics = request.topic_data
        keys = ((each.name or each.topic_id, data.index) for each in topics for data in each.partition_data)
        return not self._isolated.isdisjoint(keys)

    async def _respond_soon(self, response: Coroutine[Any, Any, Any]) -> Any:
        """Return the response, or close the connection if the response takes longer than the client may stay."""
        task = asyncio.ensure_future(response)

        def give_up() -> None:
            task.cancel()

        timer = self._clock.call_later_ms(STAY_MS, give_up)
        try:
            await asyncio.wait((task,))
        finally:
            timer.cancel()
            task.cancel()
        if task.cancelled():
            raise CloseConnection(_REASON)
        return task.result()

    def _review(self, retry_code: ErrorCode | None, context: RequestContext, response: Struct) -> Steps[None]:
        """Replace final errors by `retry_code`, and send the client away if the response refuses anything."""
        # The controllers may have come back while the request waited, and then the error is theirs.
        if (
            retry_code is ErrorCode.NOT_CONTROLLER
            and self._heartbeat_overdue_ms() < self._isolation.peers.timeouts.overdue_ms
        ):
            return
        budget = Budget()
        for part in _parts(response):
            if retry_code is not None and _is_final(part):
                _set_error(part, retry_code)
            if self._isolation.is_cut_off and _is_refusal(part):
                self._close_later(context)
            if budget.spend():
                yield

    def _close_later(self, context: RequestContext) -> None:
        """Close the connection between two requests, so that none of them fails."""
        address, close = context.client_address, context.close
        if address in self._closings or close is None or context.close_callbacks is None:
            return

        def send_away() -> None:
            del self._closings[address]
            close()

        self._closings[address] = self._clock.call_later_ms(STAY_MS, send_away)
        context.close_callbacks[self] = partial(self._forget, address)

    def _fetch(self, handle: Handle, request: FetchRequest, context: RequestContext) -> HandlerResult[Any]:
        if not self._isolated:
            return handle(request, context)
        # Only a full request tells which partitions the client reads.
        if request.session_epoch > NEW_SESSION_EPOCH:
            return FetchResponse(error_code=ErrorCode.FETCH_SESSION_ID_NOT_FOUND)
        request.session_epoch = NO_SESSION_EPOCH
        keys = ((each.topic or each.topic_id, item.partition) for each in request.topics for item in each.partitions)
        if self._isolated.isdisjoint(keys):
            return handle(request, context)
        if not self._is_due(context):
            request.max_wait_ms = min(request.max_wait_ms, FETCH_WAIT_MS_MAX)
            return handle(request, context)
        request.max_wait_ms = 0
        result = handle(request, context)
        if not isinstance(result, FetchResponse):
            return result
        isolated = [
            data
            for each in result.responses
            for data in each.partitions
            if (each.topic or each.topic_id, data.partition_index) in self._isolated
        ]
        if not any(data.records for data in isolated):
            if context.client_address in self._refused:
                raise CloseConnection(_REASON)
            self._refused.add(context.client_address)
            for data in isolated:
                data.error_code = data.error_code or ErrorCode.NOT_LEADER_OR_FOLLOWER
        return result

    def _fetch_without_final_errors(
        self, handle: Handle, request: FetchRequest, context: RequestContext
    ) -> HandlerResult[Any]:
        """An offset below the start of the log stays out of range, so that its consumer can reset and read on."""

        def replace(response: FetchResponse) -> None:
            offsets = {
                (each.topic or each.topic_id, item.partition): item.fetch_offset
                for each in request.topics
                for item in each.partitions
            }
            for each in response.responses:
                for data in each.partitions:
                    key = each.topic or each.topic_id, data.partition_index
                    if _is_final(data) and not (key in offsets and self._is_deleted(*key, offsets[key])):
                        _set_error(data, RETRY_CODES[Answer.RECORDS])

        return map_response(handle(request, context), replace, request, context.api_version)

    def _is_deleted(self, topic: str | Uuid, number: int, offset: int) -> bool:
        try:
            if isinstance(topic, str):
                return offset < self._replicas.partition(topic, number).tiers.start_offset
            return offset < self._replicas.partition_by_id(topic, number).tiers.start_offset
        except KafkaError:
            return False

    def _is_due(self, context: RequestContext) -> bool:
        """Return whether the client has been served for long enough."""
        assert context.close_callbacks is not None, "only clients are sent away"
        address, now_ms = context.client_address, self._clock.now_ms()
        if address not in self._due_ms:
            is_first_round = bool(self._isolated) and now_ms - self._began_ms < FIRST_ROUND_MS
            since_ms = self._opened_ms.get(address, now_ms - STAY_MS) if is_first_round else now_ms
            self._due_ms[address] = since_ms + STAY_MS
            context.close_callbacks[self] = partial(self._forget, address)
        return now_ms >= self._due_ms[address]

    def _forget(self, address: str) -> None:
        self._opened_ms.pop(address, None)
        self._due_ms.pop(address, None)
        self._refused.discard(address)
        if (timer := self._closings.pop(address, None)) is not None:
            timer.cancel()


def _parts(struct: Struct) -> Iterator[Struct]:
    """Yield `struct` and the elements of its arrays, at any depth."""
    yield struct
    for name in struct.rows:
        value = getattr(struct, name)
        if isinstance(value, list | tuple) and value and isinstance(value[0], Struct):
            for element in value:
                yield from _parts(element)


def _is_refusal(part: Struct) -> bool:
    return any(name.endswith("error_code") and getattr(part, name) in REFUSALS for name in part.rows)


def _is_final(part: Struct) -> bool:
    code = getattr(part, "error_code", ErrorCode.NONE)
    # An epoch that this log does not know yet has no end, which makes a consumer reset as an error would.
    is_unknown_epoch = isinstance(part, EpochEndOffset) and not code and part.end_offset < 0
    return code not in STANDING_CODES or is_unknown_epoch


def _set_error(part: Any, code: ErrorCode) -> None:
    if "error_message" in part.rows:
        part.error_message = f"{part.error_message or ErrorCode(part.error_code).name} (but {_DOUBT})"
    part.error_code = code
