"""The topics that a deployment lists, in KAFKA_CREATE_TOPICS or in the chart's values. No I/O.

The brokers know the list, so that such a topic is the same if a client's first request creates it.
"""

import json
from collections.abc import Iterable, Mapping
from dataclasses import field

from cluster.config.keys import LISTED_TOPICS
from cluster.config.values import INT_MAX, ConfigError
from cluster.structures.value_class import value_class


@value_class(frozen=True, slots=True)
class TopicToCreate:
    """A listed topic. -1 selects the broker default."""

    name: str
    partitions: int = -1
    replicas: int = -1
    configs: Mapping[str, str] = field(default_factory=dict)


def render_listed_topics(topics: Iterable[TopicToCreate]) -> str:
    return json.dumps(
        {
            each.name: {"partitions": each.partitions, "replicas": each.replicas, "configs": each.configs}
            for each in topics
        }
    )


def parse_listed_topics(text: str) -> dict[str, TopicToCreate]:
    """Parse the value of `LISTED_TOPICS` into topics by name. Raises ConfigError."""
    try:
        topics = {name: TopicToCreate(name, **fields) for name, fields in json.loads(text or "{}").items()}
        if all(map(_has_valid_types, topics.values())):
            return topics
    except (ValueError, TypeError, AttributeError, RecursionError):
        pass
    raise ConfigError(
        f"{LISTED_TOPICS} is not valid: it takes JSON such as "
        '{"orders": {"partitions": 6, "replicas": 3, "configs": {"cleanup.policy": "compact"}}}'
    )


def _has_valid_types(topic: TopicToCreate) -> bool:
    has_numbers = all(type(each) is int and -1 <= each <= INT_MAX for each in (topic.partitions, topic.replicas))
    return has_numbers and all(type(each) is str for each in topic.configs.values())
