"""Reads the body with which Confluent's v3 creates a topic. No I/O."""

from typing import Any, Final

from client.admin.admin import BROKER_DEFAULT, NewTopic
from tools.http.arguments import INT32_MAX, Arguments, BadRequest
from tools.rest.fields import check_fields, objects_of

_FIELDS: Final = (
    "topic_name",
    "partitions_count",
    "replication_factor",
    "replicas_assignments",
    "configs",
    "validate_only",
)
_INT16_MAX: Final = 2**15 - 1


def read_new_topic(fields: dict[str, Any]) -> tuple[NewTopic, bool]:
    """Return the topic, and whether it is only to be validated. Raises BadRequest."""
    check_fields(fields, _FIELDS, "a new topic")
    if fields.get("validate_only") not in (None, True, False, "true", "false"):
        raise BadRequest("validate_only must be true or false")
    body = Arguments(fields)
    configs = {
        each.text("name"): each.without().get("value") for each in objects_of(body, "configs", ("name", "value"))
    }
    partitions = body.number("partitions_count", BROKER_DEFAULT, low=BROKER_DEFAULT, high=INT32_MAX)
    replicas = body.number("replication_factor", BROKER_DEFAULT, low=BROKER_DEFAULT, high=_INT16_MAX)
    assignments = _assignments(fields.get("replicas_assignments") or {})
    # Brokers refuse a count beside assignments, so only a count that contradicts them is passed on.
    if assignments and partitions == len(assignments):
        partitions = BROKER_DEFAULT
    if {len(each) for each in assignments} == {replicas}:
        replicas = BROKER_DEFAULT
    topic = NewTopic(
        name=body.text("topic_name"),
        partitions=partitions,
        replication_factor=replicas,
        configs={name: _config_value(value) for name, value in configs.items() if value is not None},
        assignments=assignments,
    )
    return topic, body.flag("validate_only")


def _config_value(value: object) -> str:
    """Callers also send numbers and booleans."""
    return Arguments({"value": value}).text("value", "") if isinstance(value, str | list | dict) else str(value).lower()


def _assignments(given: object) -> list[list[int]]:
    lists: list[Any] = [given.get(str(number)) for number in range(len(given))] if isinstance(given, dict) else [None]
    if not all(isinstance(each, list) for each in lists):
        raise BadRequest('replicas_assignments must list the brokers of each partition, as in {"0": [1, 2]}')
    return [[Arguments({"a broker": broker}).number("a broker", high=INT32_MAX) for broker in each] for each in lists]
