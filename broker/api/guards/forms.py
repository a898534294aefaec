"""The building blocks of guards.

A guard wraps a request handler. It checks permissions with the `Gate`, and passes on the whole request, a part of it,
or nothing. It adds the errors for the parts that it withheld, and may filter the response down to what the client may
see. Requests and responses are modified in place.

This module has the two common forms: one permission for a whole request, and one for each item in it.
"""

from collections import Counter
from collections.abc import Callable, Coroutine, Sequence
from functools import partial
from typing import Any, Final

from broker.api.guards.gate import REFUSED, Gate
from broker.requests.registry import Handle
from broker.requests.responses import Answer, Encoded, Later, RequestContext
from broker.security.authorizer import CLUSTER, Resource
from cluster.errors import ErrorCode
from cluster.metadata.image import MetadataImage
from cluster.security.acls import AclOperation, AclResourceType
from cluster.wire.headers import decode_response
from cluster.wire.schema import Request, Response, Struct

#: Called with the gate, the handler, the request and its context.
Guard = Callable[[Gate, Handle, Any, RequestContext], Answer[Any]]

#: Returns the resource that an item of a request refers to.
ResourceOf = Callable[[MetadataImage, Any], Resource | None]

#: A placeholder that the decoder expects in front of an encoded response body.
_CORRELATION_ID: Final = bytes(4)


def guarded(gate: Gate, guards: Sequence[Guard], handle: Handle) -> Handle:
    """Wrap `handle` in all `guards`, the first one outermost."""
    for guard in reversed(guards):
        handle = partial(guard, gate, handle)
    return handle


# One permission for a whole request.


def top_level_error(request: Request[Any], code: ErrorCode) -> Response:
    """Return a response with `code` as its top-level error."""
    response: Response = request.api.response(error_code=code)
    if "error_message" in response.rows:
        response.error_message = error_message_for(code)  # type: ignore[attr-defined]
    return response


def error_message_for(code: ErrorCode) -> str:
    """Return Kafka's message for an authorization error, such as "Topic authorization failed."."""
    return code.name.replace("_", " ").capitalize() + "."


def on_cluster(operation: AclOperation, refuse: Callable[[Any, ErrorCode], Response] = top_level_error) -> Guard:
    """Return a guard that requires `operation` on the cluster."""

    def guard(gate: Gate, handle: Handle, request: Any, context: RequestContext) -> Answer[Any]:
        if gate.allows(context, operation, CLUSTER):
            return handle(request, context)
        return refuse(request, ErrorCode.CLUSTER_AUTHORIZATION_FAILED)

    return guard


def on(
    operation: AclOperation,
    kind: AclResourceType,
    field: str,
    refuse: Callable[[Any, ErrorCode], Response] = top_level_error,
) -> Guard:
    """Return a guard that requires `operation` on the resource named in the request's `field`."""

    def guard(gate: Gate, handle: Handle, request: Any, context: RequestContext) -> Answer[Any]:
        if gate.allows(context, operation, (kind, getattr(request, field))):
            return handle(request, context)
        return refuse(request, REFUSED[kind])

    return guard


# One permission for each item of a request.


def topic(field: str = "name") -> ResourceOf:
    """Select the topic named in an item's `field`."""
    return lambda image, item: (AclResourceType.TOPIC, getattr(item, field))


def topic_or_id(field: str = "name") -> ResourceOf:
    """Select the topic by name or by id. An unknown id gives None, so the handler reports it as unknown."""

    def resource(image: MetadataImage, item: Any) -> Resource | None:
        name = getattr(item, field)
        if not name:
            found = image.topics.get(item.topic_id)
            if found is None:
                return None
            name = found.name
        return AclResourceType.TOPIC, name

    return resource


def on_each(
    operation: AclOperation,
    resource: ResourceOf,
    request_field: str,
    response_field: str,
    refuse: Callable[[Any, ErrorCode], Struct],
    *,
    ask_for_none: bool = False,
    repeated_pass: bool = False,
) -> Guard:
    """Return a guard that requires `operation` on the `resource` of each item in the request's list `request_field`.

    Items without a resource are left to the handler. Errors for denied items are appended to the response's list
    `response_field`. With `always_call_handler`, the handler is called even if every item was denied. With
    `pass_duplicates`, duplicate items are passed on even if denied, because the handler rejects them without looking
    them up.
    """

    def guard(gate: Gate, handle: Handle, request: Any, context: RequestContext) -> Answer[Any]:
        items = getattr(request, request_field)
        image, may = gate.image, gate.subject(context).may
        refused = []
        for item in items:
            wanted = resource(image, item)
            if wanted is not None and not may(operation, wanted):
                gate.log_denial(context, operation, wanted)
                refused.append((item, REFUSED[wanted[0]]))
        if refused and repeated_pass:
            names = Counter(item.name for item in items)
            refused = [(item, code) for item, code in refused if names[item.name] == 1]
        if not refused:
            return handle(request, context)
        answers = [refuse(item, code) for item, code in refused]
        kept_back = {id(item) for item, _ in refused}
        allowed = [item for item in items if id(item) not in kept_back]
        if not allowed and not ask_for_none:
            return request.api.response(**{response_field: answers})
        setattr(request, request_field, allowed)
        answer = handle(request, context)
        if answer is None:
            return request.api.response(**{response_field: answers})

        def add(response: Any) -> None:
            setattr(response, response_field, [*getattr(response, response_field), *answers])

        return changed(answer, add, request, context.api_version)

    return guard


# Changing the responses of handlers.


def changed(answer: Answer[Any], change: Callable[[Any], None], request: Request[Any], version: int) -> Answer[Any]:
    """Return `answer` with `change` applied to the response in place, now or when it is ready.

    `version` is the API version that the response was built for.
    """
    if isinstance(answer, Later):
        return _Changed(answer, change)
    if isinstance(answer, Coroutine):
        return _await_changed(answer, change, request, version)
    return _change(answer, change, request, version)


def _change(answer: Any, change: Callable[[Any], None], request: Request[Any], version: int) -> Any:
    if isinstance(answer, Encoded):
        answer = decode_response(request.api.response, version, _CORRELATION_ID + answer.body)
    change(answer)
    return answer


async def _await_changed(
    answer: Coroutine[Any, Any, Any], change: Callable[[Any], None], request: Request[Any], version: int
) -> Any:
    return _change(await answer, change, request, version)


class _Changed(Later[Any]):
    """A delayed response that is modified when it is ready."""

    __slots__ = ("_change", "_later")

    def __init__(self, later: Later[Any], change: Callable[[Any], None]) -> None:
        super().__init__()
        self._later = later
        self._change = change

    def deliver_to(self, deliver: Callable[[Any], None]) -> None:
        def change_and_deliver(response: Any) -> None:
            self._change(response)
            deliver(response)

        self._later.deliver_to(change_and_deliver)

    def abandon(self) -> None:
        self._later.abandon()
