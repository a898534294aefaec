"""The replicas and min.insync.replicas of topics, where the user has set neither. No I/O.

Differs from Kafka, where both default to 1. A new topic gets a replica on up to three brokers. Once the cluster has
three brokers, its min.insync.replicas rises to 2. A topic then has its own value of 1 for as long as it has two
replicas, so that it accepts writes while one of them is down.

The active controller applies these rules before it proposes a command. The journal then has only ordinary commands,
which every release decides alike.
"""

from collections.abc import Iterable
from dataclasses import replace
from typing import Final

from cluster.config.keys import FILE_DEFAULTS
from cluster.metadata.cluster_state import DEFAULT_OF_TWO_REPLICAS, MIN_ISR_SOURCE
from cluster.metadata.commands import (
    AlterPartitionReassignments,
    Command,
    ConfigChange,
    ConfigChanges,
    ConfigOperation,
    ConfigReplacement,
    ConfigValue,
    CreateTopics,
    IncrementalAlterConfigs,
    NewTopic,
    RegisterBroker,
    ReplaceConfigs,
)
from cluster.metadata.image import SAFE_REPLICA_COUNT, MetadataImage, TopicImage
from cluster.metadata.records import ResourceType
from controller.decision import DEFAULT_REPLICATION_FACTOR, MIN_INSYNC_REPLICAS, cluster_config_int

SAFE_MIN_ISR: Final = 2
#: How long a new topic waits for further brokers after one has joined, if several controllers suggest that more follow.
#: It ends before the 30 s after which clients give up a request.
BROKERS_WAIT_MS: Final = 25_000
#: The same under one dedicated controller, which often has only one broker.
LONE_CONTROLLER_WAIT_MS: Final = 5000

#: The topics that one command changes. The cluster's value follows in the last command.
_RESOURCES_MAX: Final = 1000
_BY_DEFAULT: Final = "default"
_BY_CLIENT: Final = "client"
_CLUSTER: Final = (ResourceType.BROKER, "")
_UNSET: Final = ConfigChange(key=MIN_INSYNC_REPLICAS, operation=ConfigOperation.DELETE)


class ReplicaDefaults:
    """`replication_factor` and `min_isr` are the values in this controller's file, or None if it has none."""

    def __init__(self, *, replication_factor: int | None, min_isr: int | None, has_broker: bool) -> None:
        self._replication_factor = replication_factor
        self._min_isr = min_isr
        self._has_broker = has_broker
        #: When the cluster was last seen to be starting.
        self._started_ms: int | None = None

    def replication_factor(self, image: MetadataImage) -> int:
        """Return the factor for a stamp."""
        return self._replication_factor or image.default_replica_count

    def min_isr(self, image: MetadataImage) -> int:
        """Return min.insync.replicas for a stamp."""
        return self._min_isr or (SAFE_MIN_ISR if self._is_raised(image) else 1)

    def on_starting(self, now_ms: int) -> None:
        """Note that a broker has registered for the first time, or that the cluster has no topic yet."""
        self._started_ms = now_ms

    def must_wait(self, image: MetadataImage, command: CreateTopics, controller_count: int, now_ms: int) -> bool:
        """Return whether a topic would get fewer replicas than it will once all brokers have started."""
        if self._started_ms is None or self._replication_factor or image.cluster_value(DEFAULT_REPLICATION_FACTOR):
            return False
        expected = min(controller_count, SAFE_REPLICA_COUNT) if self._has_broker else SAFE_REPLICA_COUNT
        wait_ms = BROKERS_WAIT_MS if controller_count > 1 else LONE_CONTROLLER_WAIT_MS
        return (
            image.current_broker_count < expected
            and now_ms < self._started_ms + wait_ms
            and any(each.replication_factor == -1 and not each.assignments for each in command.topics)
        )

    def next_change(self, image: MetadataImage, after: Command | None) -> IncrementalAlterConfigs | None:
        """Return the next command that brings min.insync.replicas up to date. Stamp it with `SAFE_MIN_ISR`.

        Without `after`, all topics are checked: a controller of an earlier release may have changed any of them.
        """
        values = _values_of_brokers(image)
        # An upgraded cluster has not followed such files so far.
        files_ask_for_more = any(each not in (None, "1") for each in values)
        must_raise = (
            image.default_replica_count >= SAFE_REPLICA_COUNT
            and image.cluster_value(MIN_INSYNC_REPLICAS) == "1"
            and not self._is_set_for_controllers(image)
            and (files_ask_for_more or not any(values))
            # Whether the key follows the brokers' files is settled when the first of them enters service.
            and (FILE_DEFAULTS in image.configs[_CLUSTER] or not values)
        )
        applies = (must_raise and not files_ask_for_more) or self._spares_two_replicas(image)
        resources = [
            ConfigChanges(resource_type=ResourceType.TOPIC, resource_name=name, changes=(change,))
            for name in (image.topic_ids if must_raise or after is None else _topics_of(image, after))
            if (topic := image.topic(name)) and (change := _change_of_topic(image, topic, applies=applies))
        ]
        if must_raise:
            change = _set(MIN_INSYNC_REPLICAS, str(SAFE_MIN_ISR))
            if files_ask_for_more or (values and MIN_INSYNC_REPLICAS in image.cluster_value(FILE_DEFAULTS).split(",")):
                # A key that is set does not follow the brokers' files. One that is removed takes the highest of their
                # values and the stamp's.
                change = _UNSET
            changes = (change, _set(MIN_ISR_SOURCE, _BY_DEFAULT))
            resources.append(ConfigChanges(resource_type=ResourceType.BROKER, resource_name="", changes=changes))
        return IncrementalAlterConfigs(resources=tuple(resources[:_RESOURCES_MAX])) if resources else None

    def completed(self, image: MetadataImage, command: Command) -> Command:
        """Return a client's command with what these defaults add to it."""
        match command:
            case CreateTopics() if self._spares_two_replicas(image):
                return replace(command, topics=tuple(self._with_own_min_isr(image, each) for each in command.topics))
            case IncrementalAlterConfigs():
                return replace(command, resources=tuple(map(_changes_with_source, command.resources)))
            case ReplaceConfigs():
                return replace(command, resources=tuple(map(_replacement_with_source, command.resources)))
        return command

    def _with_own_min_isr(self, image: MetadataImage, topic: NewTopic) -> NewTopic:
        count = len(topic.assignments[0].replicas) if topic.assignments else topic.replication_factor
        if count == -1:
            count = cluster_config_int(image, DEFAULT_REPLICATION_FACTOR, self.replication_factor(image))
        if count != 2 or any(it.key == MIN_INSYNC_REPLICAS for it in topic.configs):
            return topic
        return replace(
            topic, configs=(*topic.configs, ConfigValue(key=MIN_INSYNC_REPLICAS, value=DEFAULT_OF_TWO_REPLICAS))
        )

    def _is_raised(self, image: MetadataImage) -> bool:
        return _has_raised_value(image) and not (self._is_set_for_controllers(image) or any(_values_of_brokers(image)))

    def _spares_two_replicas(self, image: MetadataImage) -> bool:
        """Return whether the cluster's value is still the raised one, and no file asks for more than 1."""
        values = (self._min_isr, *_values_of_brokers(image))
        return _has_raised_value(image) and all(each in (None, 1, "1") for each in values)

    def _is_set_for_controllers(self, image: MetadataImage) -> bool:
        return self._min_isr is not None or image.cluster_value(MIN_ISR_SOURCE) == _BY_CLIENT


def _has_raised_value(image: MetadataImage) -> bool:
    values = image.cluster_value(MIN_ISR_SOURCE), image.cluster_value(MIN_INSYNC_REPLICAS)
    return values == (_BY_DEFAULT, str(SAFE_MIN_ISR))


def _values_of_brokers(image: MetadataImage) -> list[str | None]:
    """Return the value of each broker whose file the cluster follows. None is for a file without the key."""
    defaults = (each for broker in image.brokers.values() if broker.setup for each in broker.setup.defaults)
    return [each.value for each in defaults if each.key == MIN_INSYNC_REPLICAS]


def _topics_of(image: MetadataImage, command: Command) -> Iterable[str]:
    """Return the topics for which `command` may have changed the right value."""
    if isinstance(command, RegisterBroker) and command.setup and command.setup.defaults:
        return image.topic_ids
    if isinstance(command, CreateTopics):
        # A restore brings the value that the topic had in the old cluster, perhaps with other replicas.
        return dict.fromkeys(each.name for each in command.topics)
    if isinstance(command, AlterPartitionReassignments):
        return dict.fromkeys(each.topic for each in command.partitions)
    if isinstance(command, IncrementalAlterConfigs | ReplaceConfigs):
        named = [(each.resource_type, each.resource_name) for each in command.resources]
        if _CLUSTER in named and image.cluster_value(MIN_ISR_SOURCE) == _BY_CLIENT:
            return image.topic_ids
        return dict.fromkeys(name for kind, name in named if kind is ResourceType.TOPIC)
    return ()


def _change_of_topic(image: MetadataImage, topic: TopicImage, *, applies: bool) -> ConfigChange | None:
    own = image.topic_config(topic.name).get(MIN_INSYNC_REPLICAS)
    has_two = max(len(each.replicas) - len(each.removing_replicas) for each in topic.partitions) == 2
    if own is None and has_two and applies:
        return _set(MIN_INSYNC_REPLICAS, DEFAULT_OF_TWO_REPLICAS)
    return _UNSET if own == DEFAULT_OF_TWO_REPLICAS and not (has_two and applies) else None


def _changes_with_source(resource: ConfigChanges) -> ConfigChanges:
    change = next((each for each in resource.changes if each.key == MIN_INSYNC_REPLICAS), None)
    if change is None or (resource.resource_type, resource.resource_name) != _CLUSTER:
        return resource
    source = replace(change, key=MIN_ISR_SOURCE, value=None if change.value is None else _BY_CLIENT)
    return replace(resource, changes=(*(each for each in resource.changes if each.key != MIN_ISR_SOURCE), source))


def _replacement_with_source(resource: ConfigReplacement) -> ConfigReplacement:
    keys = {each.key for each in resource.configs}
    if MIN_INSYNC_REPLICAS not in keys or (resource.resource_type, resource.resource_name) != _CLUSTER:
        return resource
    others = (each for each in resource.configs if each.key != MIN_ISR_SOURCE)
    return replace(resource, configs=(*others, ConfigValue(key=MIN_ISR_SOURCE, value=_BY_CLIENT)))


def _set(key: str, value: str) -> ConfigChange:
    return ConfigChange(key=key, operation=ConfigOperation.SET, value=value)
