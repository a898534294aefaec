"""A topic that is created automatically is the same whoever causes its creation."""

import pytest

from broker.metadata.topic_defaults import TopicDefaults
from cluster.config.container import parse_topics_to_create
from cluster.config.keys import LISTED_TOPICS
from cluster.config.listed_topics import parse_listed_topics, render_listed_topics
from cluster.config.properties import BrokerProperties
from cluster.config.share_defaults import DEAD_LETTER_AUTO_CREATE, DEAD_LETTER_PREFIX, DEAD_LETTER_TOPIC
from cluster.config.values import ConfigError
from cluster.metadata.image import MetadataImage
from cluster.metadata.records import ResourceType

FOR_DEAD_LETTERS = {
    "errors.deadletterqueue.group.enable": "true",
    "cleanup.policy": "delete",
    "retention.ms": "-1",
    "retention.bytes": "-1",
}


def created(name, settings, configs=None):
    topic = TopicDefaults(BrokerProperties.of(settings)).new_topic(MetadataImage(configs=configs or {}), name)
    return topic.partitions, topic.replication_factor, {each.key: each.value for each in topic.configs}


def listed(text):
    return {LISTED_TOPICS: render_listed_topics(parse_topics_to_create(text))}


def test_a_listed_topic_is_created_as_listed():
    settings = {"num.partitions": "2", **listed("customers:6:1:compact,orders")}
    assert created("customers", settings) == (6, 1, {"cleanup.policy": "compact"})
    assert created("orders", settings) == created("other", settings) == (2, -1, {})


def test_the_list_of_the_cluster_adds_to_that_of_the_file_unless_it_is_invalid():
    cluster = (ResourceType.BROKER, "")
    assert created("new", listed("old:2"), {cluster: listed("new:3")}) == (3, -1, {})
    for dynamic in (listed("new:3"), {LISTED_TOPICS: "["}):
        assert created("old", listed("old:2"), {cluster: dynamic}) == (2, -1, {})


@pytest.mark.parametrize(
    "text", ["a:1", "[]", '{"a": 1}', '{"a": {"partitions": "6"}}', '{"a": {"configs": {"k": 1}}}']
)
def test_an_invalid_list_is_refused_with_an_example(text):
    with pytest.raises(ConfigError, match="takes JSON such as"):
        parse_listed_topics(text)


def test_a_reader_creates_a_dead_letter_topic_as_its_queue_would():
    assert created("dlq.workers", {"log.retention.hours": "1"}) == (-1, -1, FOR_DEAD_LETTERS)
    assert created("dlq.workers", listed("dlq.workers:3:1:retention.ms=5")) == (
        3,
        1,
        FOR_DEAD_LETTERS | {"retention.ms": "5"},
    )
    assert created("failed.workers", {DEAD_LETTER_PREFIX: "failed."})[2] == FOR_DEAD_LETTERS


def test_no_other_topic_accepts_dead_letters():
    named = {(ResourceType.GROUP, "workers"): {DEAD_LETTER_TOPIC: "failed"}}
    assert created("failed", {DEAD_LETTER_PREFIX: ""}, named)[2] == FOR_DEAD_LETTERS
    assert created("failed", {}, named)[2] == {}
    assert created("orders", {DEAD_LETTER_PREFIX: ""}, named)[2] == {}
    assert created("dlq.workers", {DEAD_LETTER_AUTO_CREATE: "false"})[2] == {}
