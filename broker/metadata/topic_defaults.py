"""The partitions and replicas of a topic that a broker creates by itself. No I/O."""

from typing import Final

from cluster.config.properties import BrokerProperties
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

    def new_topic(self, image: MetadataImage, name: str) -> NewTopic:
        if name == SCHEMAS:
            return SCHEMAS_TOPIC
        return NewTopic(
            name=name,
            partitions=self._value(image, "num.partitions"),
            replication_factor=self._value(image, "default.replication.factor"),
        )

    def _value(self, image: MetadataImage, key: str) -> int:
        """Return -1 if the controller is to choose. A dynamic default of the cluster overrides the file."""
        is_dynamic = key in image.configs.get((ResourceType.BROKER, ""), {})
        return self._properties.integer(key) if key in self._properties.explicit and not is_dynamic else -1
