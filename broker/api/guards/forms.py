"""What guards are made of.

A guard stands before a handler. It asks the gate, and lets the whole request pass, a part of it, or nothing. What it
keeps back it answers itself, and it may cut the handler's answer to what the client may see. Requests and answers are
changed in place.

Owns the forms that most guards have: one right for a whole request, and one for each of the things that it names.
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

#: Called with the gate, the handler, the request and who asks.
Guard = Callable[[Gate, Handle, Any, RequestContext], Answer[Any]]

#: What an item of a request is about.
ResourceOf = Callable[[MetadataImage, Any], Resource | None]

#: In front of an encoded answer, which begins behind it.
_CORRELATION_ID: Final = bytes(4)


def guarded(gate: Gate, guards: Sequence[Guard], handle: Handle) -> Handle:
    """`handle` behind all of `guards`, the first one outermost."""
    for guard in reversed(guards):
        handle = partial(guard, gate, handle)
    return handle


# One right for a whole request.


def plainly(request: Request[Any], code: ErrorCode) -> Response:
    """An answer that has a place for the error of the whole."""
    response: Response = request.api.response(error_code=code)
    if "error_message" in response.rows:
        response.error_message = told(code)  # type: ignore[attr-defined]
    return response


def told(code: ErrorCode) -> str:
    """What clients show of a refusal, as Kafka says it: "Topic authorization failed."."""
    return code.name.replace("_", " ").capitalize() + "."


def on_cluster(operation: AclOperation, refuse: Callable[[Any, ErrorCode], Response] = plainly) -> Guard:
    """The request needs a right on the cluster."""

    def guard(gate: Gate, handle: Handle, request: Any, context: RequestContext) -> Answer[Any]:
        if gate.allows(context, operation, CLUSTER):
            return handle(request, context)
        return refuse(request, ErrorCode.CLUSTER_AUTHORIZATION_FAILED)

    return guard


def on(
    operation: AclOperation,
    kind: AclResourceType,
    field: str,
    refuse: Callable[[Any, ErrorCode], Response] = plainly,
) -> Guard:
    """The request needs a right on the resource whose name stands in `field`."""

    def guard(gate: Gate, handle: Handle, request: Any, context: RequestContext) -> Answer[Any]:
        if gate.allows(context, operation, (kind, getattr(request, field))):
            return handle(request, context)
        return refuse(request, REFUSED[kind])

    return guard


# A right for each of the things that a request names.


def topic(field: str = "name") -> ResourceOf:
    """The topic whose name stands in `field` of an item."""
    return lambda image, item: (AclResourceType.TOPIC, getattr(item, field))


def topic_or_id(field: str = "name") -> ResourceOf:
    """Likewise, or by its id. None for an id that no topic has: there is nothing to hide."""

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
    asked: str,
    answered: str,
    refuse: Callable[[Any, ErrorCode], Struct],
    *,
    ask_for_none: bool = False,
    repeated_pass: bool = False,
) -> Guard:
    """Every item of the list `asked` needs a right on its `resource`; one without a resource is the handler's.

    Those that are refused stand behind the others in the list `answered`. `ask_for_none`: the handler has something to
    say also when no item is left. `repeated_pass`: it refuses what is there twice, without looking for it.
    """

    def guard(gate: Gate, handle: Handle, request: Any, context: RequestContext) -> Answer[Any]:
        items = getattr(request, asked)
        image, may = gate.image, gate.subject(context).may
        refused = []
        for item in items:
            wanted = resource(image, item)
            if wanted is not None and not may(operation, wanted):
                gate.tell_refused(context, operation, wanted)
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
            return request.api.response(**{answered: answers})
        setattr(request, asked, allowed)
        answer = handle(request, context)
        if answer is None:
            return request.api.response(**{answered: answers})

        def add(response: Any) -> None:
            setattr(response, answered, [*getattr(response, answered), *answers])

        return changed(answer, add, request, context.api_version)

    return guard


# Answers of handlers.


def changed(answer: Answer[Any], change: Callable[[Any], None], request: Request[Any], version: int) -> Answer[Any]:
    """`answer` after `change` was made to it in place, whenever it comes. `version` is the one that it was made for."""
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
    """An answer that is changed when it comes."""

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
