"""Decides the partitions, replicas and configs of each topic that a broker creates by itself. No I/O.

A topic is the same whoever causes its creation: a producer, a reader, or the feature that owns it.
"""

from collections.abc import Mapping
from contextlib import suppress
from typing import Final

from cluster.config.keys import LISTED_TOPICS
from cluster.config.listed_topics import TopicToCreate, parse_listed_topics
from cluster.config.properties import BrokerProperties
from cluster.config.share_defaults import DEAD_LETTER_TOPIC, with_dead_letter_configs
from cluster.config.values import ConfigError
from cluster.metadata.commands import ConfigValue, NewTopic
from cluster.metadata.image import MetadataImage
from cluster.metadata.records import ResourceType
from cluster.metadata.topic_names import SCHEMAS

#: The registry needs these values, also if another client happens to create its topic.
SCHEMAS_TOPIC: Final = NewTopic(
    name=SCHEMAS, partitions=1, replication_factor=-1, configs=(ConfigValue(key="cleanup.policy", value="compact"),)
)


class TopicDefaults:
    """A separate controller does not know a broker's file, so the values that it sets go with the command."""

    def __init__(self, properties: BrokerProperties) -> None:
        self._properties = properties
        self._listed_in_file = parse_listed_topics(properties.text(LISTED_TOPICS) or "")
        #: The configs of an image, and what follows from them.
        self._configs: object = None
        self._listed: Mapping[str, TopicToCreate] = {}
        self._named_by_groups: frozenset[str | None] = frozenset()

    def new_topic(self, image: MetadataImage, name: str) -> NewTopic:
        if name == SCHEMAS:
            return SCHEMAS_TOPIC
        self._follow(image)
        wanted = self._listed.get(name) or TopicToCreate(name)
        is_named = name in self._named_by_groups
        configs = with_dead_letter_configs(self._properties, name, wanted.configs, is_named_by_a_group=is_named)
        return NewTopic(
            name=name,
            partitions=self._value(image, "num.partitions", wanted.partitions),
            replication_factor=self._value(image, "default.replication.factor", wanted.replicas),
            configs=tuple(ConfigValue(key=key, value=value) for key, value in configs.items()),
        )

    def is_listed(self, image: MetadataImage, name: str) -> bool:
        self._follow(image)
        return name in self._listed

    def _follow(self, image: MetadataImage) -> None:
        if image.configs is self._configs:
            return
        self._configs, self._listed = image.configs, self._listed_in_file
        # The controllers accept any text.
        with suppress(ConfigError):
            text = image.configs.get((ResourceType.BROKER, ""), {}).get(LISTED_TOPICS, "")
            self._listed = self._listed_in_file | parse_listed_topics(text)
        self._named_by_groups = frozenset(
            values.get(DEAD_LETTER_TOPIC) for (kind, _), values in image.configs.items() if kind is ResourceType.GROUP
        )

    def _value(self, image: MetadataImage, key: str, listed: int) -> int:
        """Return -1 if the controller is to choose. A dynamic default of the cluster overrides the file."""
        if listed != -1:
            return listed
        is_dynamic = key in image.configs.get((ResourceType.BROKER, ""), {})
        return self._properties.integer(key) if key in self._properties.explicit and not is_dynamic else -1
