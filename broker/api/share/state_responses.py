"""Builds the responses of the share coordinator's APIs, which all have one result for each requested partition."""

from collections.abc import Sequence
from itertools import islice
from typing import Any

from cluster.errors import ErrorCode
from cluster.wire.messages import share_state as messages
from cluster.wire.schema import Response, Struct

#: The classes of a topic and of a partition in each response.
_RESULT_CLASSES: dict[object, tuple[type[Struct], type[Struct]]] = {
    messages.INITIALIZE_SHARE_GROUP_STATE: (messages.StateTopicResult, messages.StateResult),
    messages.READ_SHARE_GROUP_STATE: (messages.ReadStateTopicResult, messages.ReadStateResult),
    messages.WRITE_SHARE_GROUP_STATE: (messages.StateTopicResult, messages.StateResult),
    messages.DELETE_SHARE_GROUP_STATE: (messages.StateTopicResult, messages.StateResult),
    messages.READ_SHARE_GROUP_STATE_SUMMARY: (messages.SummaryTopicResult, messages.SummaryResult),
}


def state_error(request: Any, code: ErrorCode) -> Response:
    """Return a response with `code` for every partition of a request to the share coordinator."""
    return state_response(
        request,
        [partition_error(request, part.partition, code) for topic in request.topics for part in topic.partitions],
    )


def partition_error(request: Any, number: int, code: ErrorCode) -> Struct:
    return _RESULT_CLASSES[request.api][1](partition=number, error_code=code)


def state_response(request: Any, results: Sequence[Struct]) -> Response:
    """Group the results, which are in the order of the request's partitions, by topic."""
    topic_class, remaining = _RESULT_CLASSES[request.api][0], iter(results)
    response: Response = request.api.response(
        results=[
            topic_class(topic_id=topic.topic_id, partitions=list(islice(remaining, len(topic.partitions))))
            for topic in request.topics
        ]
    )
    return response
