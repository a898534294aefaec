"""Create topics, add partitions and delete topics. No I/O.

Each topic in a request succeeds or fails independently. A topic that is recreated under a deleted name starts above the
highest leader epoch of that name, because clients ignore metadata with a lower leader epoch.

Source: KIP-4, KIP-195, KIP-464, KIP-516, KIP-525.
"""

import hashlib
from collections import Counter
from collections.abc import Mapping
from itertools import product

from cluster.errors import ErrorCode, KafkaError
from cluster.ids import ZERO_UUID, Uuid
from cluster.metadata.balancing import DRAINED_BROKERS, listed_brokers
from cluster.metadata.commands import (
    Assignment,
    CreatePartitions,
    CreateTopics,
    DeleteTopics,
    NewPartitions,
    NewTopic,
    TopicReference,
)
from cluster.metadata.image import MetadataImage, TopicImage
from cluster.metadata.records import (
    CausedRecord,
    ConfigRecord,
    PartitionRecord,
    RemoveTopicRecord,
    ResourceType,
    TopicRecord,
)
from cluster.metadata.releases import V0_6, V0_10
from cluster.metadata.request_limits import PARTITIONS_MAX, TOPICS_MAX
from cluster.metadata.results import (
    CreatedTopic,
    DeletedTopic,
    ExtendedTopic,
    PartitionsCreated,
    TopicsCreated,
    TopicsDeleted,
)
from cluster.metadata.topic_names import CLUSTER_METADATA, check_topic_name, metric_name
from controller.config_rules import check_consistency, validate
from controller.decision import (
    DEFAULT_REPLICATION_FACTOR,
    NUM_PARTITIONS,
    Context,
    Decision,
    cluster_config_int,
    reject,
    with_cause,
)
from controller.mirrors import check_new_mirror, check_partition_count
from controller.placement import Candidate, place

REPLICAS_MAX = 32_767
#: For a name with more dot- or underscore-separated parts than this, collisions are found by scanning all topics.
_PIECES_MAX = 8


def decide_create_topics(context: Context, command: CreateTopics) -> Decision:
    names = [topic.name for topic in command.topics]
    if len(names) > TOPICS_MAX:
        return reject(
            ErrorCode.POLICY_VIOLATION, f"{len(names)} topics in one request; at most {TOPICS_MAX} are allowed"
        )
    duplicates = _duplicates(names)
    requested = sum(_partition_count(context, topic) for topic in command.topics)
    if requested > PARTITIONS_MAX:
        return _too_many_partitions(requested)
    records: list[CausedRecord] = []
    results: list[CreatedTopic] = []
    #: Topics created by this request, by metric name. Only rules version 0 checks them for collisions.
    created_names: dict[str, str] = {}
    for position, topic in enumerate(command.topics):
        try:
            if topic.name in duplicates:
                raise KafkaError(ErrorCode.INVALID_REQUEST, f"topic {topic.name} appears twice in the request")
            _check_name(context, topic.name, created_names)
            created, topic_records = _create_topic(context, topic, _new_topic_id(context, position))
            if context.stamp.rules == 0:
                created_names[metric_name(topic.name)] = topic.name
        except KafkaError as error:
            results.append(CreatedTopic(name=topic.name, error_code=error.code, error_message=error.message))
            continue
        records += topic_records
        results.append(created)
    if command.validate_only:
        records = []
    return Decision(result=TopicsCreated(topics=tuple(results)), records=tuple(records))


def decide_create_partitions(context: Context, command: CreatePartitions) -> Decision:
    names = [topic.name for topic in command.topics]
    requested = 0
    for topic in command.topics:
        existing = context.image.topic(topic.name)
        requested += max(0, topic.count - (len(existing.partitions) if existing else 0))
    if len(names) > TOPICS_MAX or requested > PARTITIONS_MAX:
        return _too_many_partitions(requested)
    records: list[CausedRecord] = []
    results: list[ExtendedTopic] = []
    duplicates = _duplicates(names)
    for position, topic in enumerate({topic.name: topic for topic in command.topics}.values()):
        try:
            if topic.name in duplicates:
                raise KafkaError(ErrorCode.INVALID_REQUEST, f"topic {topic.name} appears twice in the request")
            records += _extend_topic(context, topic, _seed(context, position))
        except KafkaError as error:
            results.append(ExtendedTopic(name=topic.name, error_code=error.code, error_message=error.message))
        else:
            results.append(ExtendedTopic(name=topic.name))
    if command.validate_only:
        records = []
    return Decision(result=PartitionsCreated(topics=tuple(results)), records=tuple(records))


def decide_delete_topics(context: Context, command: DeleteTopics) -> Decision:
    """Delete topics by name or id. A topic that appears twice in the request is not deleted."""
    if len(command.topics) > TOPICS_MAX:
        return reject(
            ErrorCode.POLICY_VIOLATION, f"{len(command.topics)} topics in one request; at most {TOPICS_MAX} are allowed"
        )
    records: list[CausedRecord] = []
    results: list[DeletedTopic] = []
    occurrences = Counter(_topic_id(context.image, reference) for reference in command.topics)
    for reference in dict.fromkeys(command.topics):
        try:
            topic = _find(context.image, reference)
            if occurrences[topic.topic_id] > 1:
                raise KafkaError(ErrorCode.INVALID_REQUEST, f"topic {topic.name} appears twice in the request")
        except KafkaError as error:
            results.append(
                DeletedTopic(
                    name=reference.name,
                    topic_id=reference.topic_id or ZERO_UUID,
                    error_code=error.code,
                    error_message=error.message,
                )
            )
            continue
        records.append(with_cause(RemoveTopicRecord(topic_id=topic.topic_id), "a client deleted the topic"))
        results.append(DeletedTopic(name=topic.name, topic_id=topic.topic_id))
    return Decision(result=TopicsDeleted(topics=tuple(results)), records=tuple(records))


def _check_name(context: Context, name: str, created_names: Mapping[str, str]) -> None:
    check_topic_name(name)
    if name == CLUSTER_METADATA and context.stamp.rules > 0:
        raise KafkaError(ErrorCode.INVALID_REQUEST, f"{name} is reserved for the controllers' metadata log")
    if name in context.image.topic_ids:
        raise KafkaError(ErrorCode.TOPIC_ALREADY_EXISTS, f"Topic '{name}' already exists.")
    other = created_names.get(metric_name(name)) or _colliding_topic(context.image, name)
    if other is not None:
        raise KafkaError(
            ErrorCode.INVALID_TOPIC_EXCEPTION,
            f"Topic '{name}' collides with existing topic '{other}': '.' and '_' are the same in metric names.",
        )


def _create_topic(context: Context, topic: NewTopic, topic_id: Uuid) -> tuple[CreatedTopic, list[CausedRecord]]:
    event = "a client created the topic"
    if topic.assignments:
        if topic.partitions != -1 or topic.replication_factor != -1:
            raise KafkaError(
                ErrorCode.INVALID_REQUEST,
                "give either replica assignments or a partition count and replication factor, not both",
            )
        replicas = _manual_replicas(topic.assignments)
        rule = "replicas assigned by the client"
    else:
        replicas = _place_replicas(context, topic, topic_id)
        rule = "replicas spread over racks and brokers"
    records = [with_cause(TopicRecord(topic_id=topic_id, name=topic.name), event)]
    epoch = context.image.removed_topics.get(topic.name, 0)
    for number, brokers in enumerate(replicas):
        _check_assignment(context, number, brokers, len(replicas[0]))
        records.append(with_cause(_partition_record(context, topic_id, number, brokers, epoch), event, rule))
    # If a key appears twice, the last value wins.
    configs: dict[str, str] = {}
    for config in topic.configs:
        if config.value is None:
            raise KafkaError(ErrorCode.INVALID_CONFIG, f"Null value not supported for topic configs: {config.key}")
        validate(context.stamp.rules, ResourceType.TOPIC, config.key, config.value)
        if context.stamp.rules == 0 and config.key in configs:
            raise KafkaError(ErrorCode.INVALID_CONFIG, "duplicate config key")
        configs[config.key] = config.value
    check_consistency(context.stamp.rules, ResourceType.TOPIC, configs)
    check_new_mirror(context.image, topic.name, configs)
    for key, value in configs.items():
        record = ConfigRecord(resource_type=ResourceType.TOPIC, resource_name=topic.name, key=key, value=value)
        records.append(with_cause(record, event))
    created = CreatedTopic(
        name=topic.name, topic_id=topic_id, partitions=len(replicas), replication_factor=len(replicas[0])
    )
    return created, records


def _extend_topic(context: Context, topic: NewPartitions, seed: bytes) -> list[CausedRecord]:
    existing = context.image.topic(topic.name)
    if existing is None:
        raise KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, f"there is no topic {topic.name}")
    current = len(existing.partitions)
    added = topic.count - current
    if added <= 0:
        raise KafkaError(
            ErrorCode.INVALID_PARTITIONS,
            f"The topic {topic.name} currently has {current} partition(s); {topic.count} would not be an increase.",
        )
    check_partition_count(context.image, topic.name, topic.count)
    replication_factor = len(existing.partitions[0].replicas) - len(existing.partitions[0].removing_replicas)
    event = "a client added partitions"
    if topic.assignments:
        if len(topic.assignments) != added:
            raise KafkaError(
                ErrorCode.INVALID_REPLICA_ASSIGNMENT,
                f"{added} partition(s) are to be added, but {len(topic.assignments)} assignment(s) are given",
            )
        replicas = list(topic.assignments)
        rule = "replicas assigned by the client"
    else:
        replicas = place(_candidates(context, replication_factor), added, replication_factor, seed)
        rule = "replicas spread over racks and brokers"
    epoch = context.image.removed_topics.get(topic.name, 0)
    records = []
    for offset, brokers in enumerate(replicas):
        _check_assignment(context, current + offset, brokers, replication_factor)
        record = _partition_record(context, existing.topic_id, current + offset, brokers, epoch)
        records.append(with_cause(record, event, rule))
    return records


def _duplicates(names: list[str]) -> set[str]:
    return {name for name, count in Counter(names).items() if count > 1}


def _partition_count(context: Context, topic: NewTopic) -> int:
    if topic.assignments:
        return len(topic.assignments)
    if topic.partitions == -1:
        return cluster_config_int(context.image, NUM_PARTITIONS, context.stamp.num_partitions)
    return max(0, topic.partitions)


def _place_replicas(context: Context, topic: NewTopic, topic_id: Uuid) -> list[tuple[int, ...]]:
    count = _partition_count(context, topic)
    factor = topic.replication_factor
    if factor == -1:
        factor = cluster_config_int(context.image, DEFAULT_REPLICATION_FACTOR, context.stamp.default_replication_factor)
    if topic.partitions < -1 or count < 1:
        raise KafkaError(
            ErrorCode.INVALID_PARTITIONS, f"Number of partitions was set to an invalid value: {topic.partitions}."
        )
    if not 1 <= factor <= REPLICAS_MAX:
        raise KafkaError(
            ErrorCode.INVALID_REPLICATION_FACTOR,
            f"Replication factor must be larger than 0 and at most {REPLICAS_MAX}, or -1 for the default.",
        )
    return place(_candidates(context, factor), count, factor, topic_id)


def _manual_replicas(assignments: tuple[Assignment, ...]) -> list[tuple[int, ...]]:
    by_number = {assignment.partition: assignment.replicas for assignment in assignments}
    if sorted(by_number) != list(range(len(assignments))):
        raise KafkaError(
            ErrorCode.INVALID_REPLICA_ASSIGNMENT,
            "manual assignments must list partitions 0, 1, 2 ... without gaps or duplicates",
        )
    return [by_number[number] for number in range(len(assignments))]


def _check_assignment(context: Context, number: int, replicas: tuple[int, ...], replication_factor: int) -> None:
    problem = ""
    unknown = [broker_id for broker_id in replicas if broker_id not in context.image.brokers]
    if not replicas:
        problem = "it has no replicas"
    elif len(set(replicas)) < len(replicas):
        problem = f"duplicate broker in {list(replicas)}"
    elif unknown:
        problem = f"broker {unknown[0]} is not registered"
    elif len(replicas) != replication_factor:
        problem = f"it has {len(replicas)} replicas and the others have {replication_factor}"
    elif not any(context.image.brokers[broker_id].active for broker_id in replicas):
        problem = "all its brokers are fenced, are shutting down or have a full disk"
    if problem:
        raise KafkaError(
            ErrorCode.INVALID_REPLICA_ASSIGNMENT, f"the assignment of partition {number} is invalid: {problem}"
        )


def _partition_record(
    context: Context, topic_id: Uuid, number: int, replicas: tuple[int, ...], leader_epoch: int
) -> PartitionRecord:
    """Return the record for a new partition. Its ISR consists of the replicas on active brokers."""
    isr = tuple(broker_id for broker_id in replicas if context.image.brokers[broker_id].active)
    return PartitionRecord(
        topic_id=topic_id,
        partition=number,
        replicas=replicas,
        isr=isr,
        leader=isr[0],
        leader_epoch=leader_epoch,
    )


def _candidates(context: Context, replication_factor: int) -> list[Candidate]:
    """Return the registered brokers, but the drained ones only if too few others are active."""
    knows_machines = context.stamp.rules >= V0_6.rules
    registered = [
        Candidate(broker_id, broker.rack, broker.active, broker.machine if knows_machines else None)
        for broker_id, broker in sorted(context.image.brokers.items())
    ]
    drained = listed_brokers(context.image, DRAINED_BROKERS) if context.stamp.rules >= V0_10.rules else ()
    others = [each for each in registered if each.broker_id not in drained]
    return others if sum(each.active for each in others) >= replication_factor else registered


def _find(image: MetadataImage, reference: TopicReference) -> TopicImage:
    if (reference.name is None) == (reference.topic_id is None):
        raise KafkaError(ErrorCode.INVALID_REQUEST, "give either the name or the id of the topic to delete")
    if reference.name is not None:
        topic = image.topic(reference.name)
        if topic is None:
            raise KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, f"there is no topic {reference.name}")
        return topic
    topic = None if reference.topic_id is None else image.topics.get(reference.topic_id)
    if topic is None:
        raise KafkaError(ErrorCode.UNKNOWN_TOPIC_ID, "no topic has this id")
    return topic


def _topic_id(image: MetadataImage, reference: TopicReference) -> Uuid | None:
    return image.topic_ids.get(reference.name) if reference.name is not None else reference.topic_id


def _seed(context: Context, position: int) -> bytes:
    return hashlib.blake2b(context.stamp.seed + position.to_bytes(4, "big"), digest_size=16).digest()


def _new_topic_id(context: Context, position: int) -> Uuid:
    """Derive a topic id from the stamp's seed. As in Kafka, its text never starts with a dash."""
    seed = _seed(context, position)
    while seed[0] >> 2 == 62 or Uuid(seed) == ZERO_UUID or Uuid(seed) in context.image.topics:
        seed = hashlib.blake2b(seed, digest_size=16).digest()
    return Uuid(seed)


def _colliding_topic(image: MetadataImage, name: str) -> str | None:
    """Return an existing topic whose name collides with `name` in metrics, usually without scanning all topics.

    If there are several, return the last, because a stored journal must be decided in the same way at each start.
    """
    wanted = metric_name(name)
    pieces = wanted.split("_")
    if len(pieces) <= _PIECES_MAX:
        candidates = (
            pieces[0] + "".join(map("".join, zip(separators, pieces[1:], strict=True)))
            for separators in product("._", repeat=len(pieces) - 1)
        )
        found = [other for other in candidates if other in image.topic_ids]
        if len(found) < 2:
            return found[0] if found else None
    same = [other for other in image.topic_ids if metric_name(other) == wanted]
    return same[-1] if same else None


def _too_many_partitions(requested: int) -> Decision:
    return reject(
        ErrorCode.POLICY_VIOLATION,
        f"Excessively large number of partitions per request: {requested}; {PARTITIONS_MAX} are allowed.",
    )
