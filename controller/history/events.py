"""Describes metadata records as history events. No I/O.

Credentials, ACLs, quotas, producer id blocks and the configs of groups produce no events, and the values of sensitive
or unknown config keys are never included.
"""

from collections.abc import Iterator, Sequence
from typing import Final

from cluster.config.keys import BROKER_KEYS, TOPIC_KEYS
from cluster.config.values import ConfigType
from cluster.ids import Uuid
from cluster.metadata.commands import AnnounceController
from cluster.metadata.history import (
    BROKER,
    CLUSTER,
    CONFIG,
    CONTROLLER,
    ELECTED,
    PARTITION,
    TOPIC,
    Departure,
    HistoryEvent,
)
from cluster.metadata.image import MetadataImage, PartitionImage
from cluster.metadata.records import (
    NO_LEADER,
    BrokerRegistrationChangeRecord,
    Cause,
    CausedRecord,
    ClusterRecord,
    ConfigRecord,
    FeatureLevelRecord,
    MetadataRecord,
    PartitionChangeRecord,
    PartitionRecord,
    RegisterBrokerRecord,
    RemoveTopicRecord,
    ResourceType,
    TopicRecord,
    UnregisterBrokerRecord,
)

_VALUE_LENGTH_MAX: Final = 200


class PendingEvents:
    """The records of one entry and the previous state that is needed to describe them later.

    Construction is cheap and keeps no reference to the image, because it happens while a command is being applied.
    """

    def __init__(self, records: Sequence[CausedRecord], before: MetadataImage) -> None:
        self._records = records
        self._topic_names: dict[Uuid, str] = {}
        self._partitions: dict[Uuid, dict[int, PartitionImage]] = {}
        self._config_values: dict[tuple[ResourceType, str, str], str | None] = {}
        for item in records:
            record = item.record
            if isinstance(record, PartitionChangeRecord):
                topic = before.topics[record.topic_id]
                if record.topic_id not in self._partitions:
                    self._partitions[record.topic_id] = {}
                    self._topic_names[record.topic_id] = topic.name
                self._partitions[record.topic_id][record.partition] = topic.partitions[record.partition]
            elif isinstance(record, TopicRecord):
                self._topic_names[record.topic_id] = record.name
            elif isinstance(record, PartitionRecord | RemoveTopicRecord) and record.topic_id in before.topics:
                self._topic_names[record.topic_id] = before.topics[record.topic_id].name
            elif isinstance(record, ConfigRecord):
                values = before.recorded_values(record.resource_type, record.resource_name)
                self._config_values[record.resource_type, record.resource_name, record.key] = values.get(record.key)

    def events(self) -> Iterator[HistoryEvent]:
        """Yield the events in record order. Call this only once."""
        for item in self._records:
            event = self._event(item.record, item.cause)
            if event is not None:
                yield event

    def _event(self, record: MetadataRecord, cause: Cause) -> HistoryEvent | None:
        match record:
            case PartitionChangeRecord():
                partitions = self._partitions[record.topic_id]
                before = partitions[record.partition]
                after = partitions[record.partition] = before.changed(record)
                return _partition_change(self._topic_names[record.topic_id], record.partition, before, after, cause)
            case PartitionRecord():
                return _new_partition(self._topic_names[record.topic_id], record, cause)
            case TopicRecord() | RemoveTopicRecord():
                name = self._topic_names[record.topic_id]
                verb = "created" if isinstance(record, TopicRecord) else "deleted"
                return HistoryEvent(kind=TOPIC, text=f"topic {name} was {verb}", cause=cause, topic=name)
            case ConfigRecord() if record.resource_type in (ResourceType.TOPIC, ResourceType.BROKER):
                old_value = self._config_values[record.resource_type, record.resource_name, record.key]
                return _config_change(record, old_value, cause)
            case RegisterBrokerRecord() | BrokerRegistrationChangeRecord() | UnregisterBrokerRecord():
                text = f"broker {record.broker_id} {_broker_change(record)}"
                return HistoryEvent(kind=BROKER, text=text, cause=cause, node_id=record.broker_id)
            case ClusterRecord():
                return HistoryEvent(kind=CLUSTER, text=f"cluster {record.cluster_id} was created", cause=cause)
            case FeatureLevelRecord():
                return HistoryEvent(kind=CLUSTER, text=f"feature {record.name} is at level {record.level}", cause=cause)
            case _:
                return None


def controller_event(command: AnnounceController, term: int) -> HistoryEvent:
    event = ELECTED
    if command.previous_id is not None:
        event += f" in place of controller {command.previous_id}"
    return HistoryEvent(
        kind=CONTROLLER,
        text=f"controller {command.controller_id} is active, term {term}",
        cause=Cause(event=event),
        node_id=command.controller_id,
    )


def _broker_change(record: RegisterBrokerRecord | BrokerRegistrationChangeRecord | UnregisterBrokerRecord) -> str:
    if isinstance(record, RegisterBrokerRecord):
        return f"registered (broker epoch {record.broker_epoch})"
    if isinstance(record, UnregisterBrokerRecord):
        return "was unregistered"
    if record.fenced is not None:
        return Departure.FENCED if record.fenced else "is unfenced"
    if record.setup is not None:
        return "has registered its setup"
    if record.is_disk_full is not None:
        return Departure.DISK_FULL if record.is_disk_full else "has free disk space again"
    return Departure.SHUTTING_DOWN if record.in_controlled_shutdown else "is no longer shutting down"


def _new_partition(topic: str, record: PartitionRecord, cause: Cause) -> HistoryEvent:
    return HistoryEvent(
        kind=PARTITION,
        text=f"{topic}/{record.partition}: created with leader {_leader(record.leader)} (epoch {record.leader_epoch}); "
        f"replicas {_ids(record.replicas)}; ISR {_ids(record.isr)}",
        cause=cause,
        topic=topic,
        partition=record.partition,
        leader=record.leader,
        leader_epoch=record.leader_epoch,
    )


def _partition_change(
    topic: str, partition: int, before: PartitionImage, after: PartitionImage, cause: Cause
) -> HistoryEvent:
    return HistoryEvent(
        kind=PARTITION,
        text=f"{topic}/{partition}: {'; '.join(_differences(before, after)) or 'no visible change'}",
        cause=cause,
        topic=topic,
        partition=partition,
        leader=after.leader,
        previous_leader=before.leader,
        leader_epoch=after.leader_epoch,
    )


def _differences(before: PartitionImage, after: PartitionImage) -> Iterator[str]:
    if after.leader != before.leader:
        yield f"leader {_leader(before.leader)} → {_leader(after.leader)} (epoch {after.leader_epoch})"
    elif after.leader_epoch != before.leader_epoch:
        yield f"leader stays {_leader(after.leader)} (epoch {after.leader_epoch})"
    left = [broker for broker in before.isr if broker not in after.isr]
    joined = [broker for broker in after.isr if broker not in before.isr]
    if left or joined:
        moves = [f"{_ids(brokers)} {verb}" for brokers, verb in ((left, "left"), (joined, "joined")) if brokers]
        yield f"{' and '.join(moves)} the ISR, now {_ids(after.isr) if after.isr else 'empty'}"
    if after.replicas != before.replicas:
        yield f"replicas {_ids(before.replicas)} → {_ids(after.replicas)}"
    if (after.adding_replicas, after.removing_replicas) != (before.adding_replicas, before.removing_replicas):
        if after.adding_replicas or after.removing_replicas:
            yield f"a reassignment adds {_ids(after.adding_replicas)} and removes {_ids(after.removing_replicas)}"
        else:
            yield "the reassignment ended"
    if after.elr != before.elr:
        yield f"eligible leaders outside the ISR: {_ids(after.elr)}"
    if after.last_known_elr != before.last_known_elr:
        yield f"last known eligible leaders: {_ids(after.last_known_elr)}"
    if after.recovery_state != before.recovery_state:
        yield "the election was unclean" if after.recovery_state else "the leader recovered from the unclean election"


def _config_change(record: ConfigRecord, old_value: str | None, cause: Cause) -> HistoryEvent:
    is_topic = record.resource_type is ResourceType.TOPIC
    name = record.resource_name
    key = (TOPIC_KEYS if is_topic else BROKER_KEYS).get(record.key)
    if key is None or key.type is ConfigType.PASSWORD:
        change = "was removed" if record.value is None else "was set (the value is hidden)"
    else:
        change = f"{_config_value(old_value)} → {_config_value(record.value)}"
    subject = name if is_topic else f"broker {name}" if name else "all brokers"
    return HistoryEvent(
        kind=CONFIG,
        text=f"{subject}: {_shortened(record.key)} {change}",
        cause=cause,
        topic=name if is_topic else None,
        node_id=None if is_topic else _broker_id(name),
    )


def _broker_id(name: str) -> int | None:
    return int(name) if name.isascii() and name.isdigit() and len(name) <= 10 and int(name) < 2**31 else None


def _config_value(value: str | None) -> str:
    return "default" if value is None else _shortened(value) or '""'


def _shortened(text: str) -> str:
    return text if len(text) <= _VALUE_LENGTH_MAX else f"{text[:_VALUE_LENGTH_MAX]}…"


def _leader(broker_id: int) -> str:
    return "none" if broker_id == NO_LEADER else str(broker_id)


def _ids(brokers: Sequence[int]) -> str:
    return ", ".join(map(str, brokers)) or "none"
