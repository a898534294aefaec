"""Alter the configs of topics, brokers, groups and client metrics, incrementally or by replacement. No I/O.

The changes to one resource are atomic, and resources succeed or fail independently. Any resulting partition changes are
part of the same entry: enabling unclean election elects leaders for leaderless partitions, and lowering
min.insync.replicas clears ELRs that are no longer needed.

Source: KIP-133, KIP-339.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence

from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.balancing import BALANCING_KEY_PREFIX
from cluster.metadata.commands import (
    ConfigChange,
    ConfigOperation,
    ConfigReplacement,
    IncrementalAlterConfigs,
    ReplaceConfigs,
)
from cluster.metadata.image import ConfigKey, MetadataImage, TopicImage
from cluster.metadata.records import CausedRecord, ConfigRecord, ResourceType
from cluster.metadata.releases import V0_3, V0_6
from cluster.metadata.results import AlteredConfigs, ConfigsAltered
from controller.config_rules import check_consistency, key_definition, list_elements, validate
from controller.decision import (
    MIN_INSYNC_REPLICAS,
    UNCLEAN_ELECTION,
    Context,
    Decision,
    apply_records,
    reject,
    with_cause,
)
from controller.elections import PartitionChanges, eligibility_of
from controller.file_defaults import after_broker_start, after_client_change
from controller.mirrors import check_mirror_change
from controller.remote_logs import records_for_config

RESOURCES_MAX = 10_000
CHANGES_MAX = 1000
#: Maximum length of the name of a group or client metrics subscription that has a config.
NAME_BYTES_MAX = 1000
#: Once this many resources have configs, no further groups or client metrics subscriptions can get one.
CONFIGURED_MAX = 50_000


def decide_incremental_alter_configs(context: Context, command: IncrementalAlterConfigs) -> Decision:
    requests = [((item.resource_type, item.resource_name), _Incremental(item.changes)) for item in command.resources]
    return _decide(context, requests, command.validate_only)


def decide_replace_configs(context: Context, command: ReplaceConfigs) -> Decision:
    requests = [((item.resource_type, item.resource_name), _Replacement(item)) for item in command.resources]
    return _decide(context, requests, command.validate_only)


def follow_files(context: Context, broker_id: int) -> list[CausedRecord]:
    """Return the records that give the cluster the defaults of the brokers' files when this broker enters service."""
    old = context.image.recorded_values(ResourceType.BROKER, "")
    new = after_broker_start(context, old, broker_id)
    records = _config_records(ResourceType.BROKER, "", old, new, f"broker {broker_id} started with its present file")
    return records + _partition_changes(context, records)


class _Incremental:
    """Computes new values by applying incremental changes. Raises KafkaError at the first invalid change."""

    def __init__(self, changes: tuple[ConfigChange, ...]) -> None:
        self._changes = changes
        self.keys = [change.key for change in changes]

    def values(self, rules: int, kind: ResourceType, old: Mapping[str, str]) -> dict[str, str]:
        if len(self.keys) > CHANGES_MAX or len(set(self.keys)) < len(self.keys):
            raise KafkaError(ErrorCode.INVALID_REQUEST, "the request has a duplicate key or too many keys")
        new = dict(old)
        for change in self._changes:
            if change.operation is ConfigOperation.DELETE:
                # Deleting needs no validation: the key may be absent, or may have been stored by an older version.
                if rules == 0 and change.key not in new:
                    key_definition(rules, kind, change.key)
                new.pop(change.key, None)
                continue
            if change.value is None:
                raise KafkaError(ErrorCode.INVALID_REQUEST, f"{change.key}: this operation needs a value")
            value = change.value
            if change.operation is not ConfigOperation.SET:
                value = _apply_list_operation(rules, kind, change, old.get(change.key))
            validate(rules, kind, change.key, value)
            new[change.key] = value
        return new


class _Replacement:
    """Computes new values that replace all old values."""

    def __init__(self, replacement: ConfigReplacement) -> None:
        self._replacement = replacement
        self.keys = [config.key for config in replacement.configs]

    def values(self, rules: int, kind: ResourceType, old: Mapping[str, str]) -> dict[str, str]:
        configs = self._replacement.configs
        if len(configs) > CHANGES_MAX or len(set(self.keys)) < len(configs):
            raise KafkaError(ErrorCode.INVALID_REQUEST, "the request has a duplicate key or too many keys")
        new = {}
        for config in configs:
            if config.value is None and rules == 0:
                key_definition(rules, kind, config.key)
                continue
            if config.value is None:
                raise KafkaError(ErrorCode.INVALID_REQUEST, f"{config.key} has no value: omit the key to unset it")
            if old.get(config.key) != config.value:
                validate(rules, kind, config.key, config.value)
            new[config.key] = config.value
        return new


def _apply_list_operation(rules: int, kind: ResourceType, change: ConfigChange, old: str | None) -> str:
    """Return the list value after an APPEND, which skips existing elements, or a SUBTRACT."""
    current = list_elements(rules, kind, change.key, old)
    given = list_elements(rules, kind, change.key, change.value)
    if change.operation is ConfigOperation.APPEND:
        return ",".join([*current, *(element for element in given if element not in current)])
    return ",".join(element for element in current if element not in given)


def _decide(
    context: Context, requests: Sequence[tuple[ConfigKey, _Incremental | _Replacement]], validate_only: bool
) -> Decision:
    if len(requests) > RESOURCES_MAX:
        return reject(
            ErrorCode.INVALID_REQUEST, f"{len(requests)} resources in one request; at most {RESOURCES_MAX} are allowed"
        )
    rules = context.stamp.rules
    occurrences = Counter(resource for resource, _ in requests)
    records: list[CausedRecord] = []
    results: list[AlteredConfigs] = []
    for (kind, name), request in requests:
        try:
            if occurrences[(kind, name)] > 1:
                raise KafkaError(ErrorCode.INVALID_REQUEST, "duplicate resource in the request")
            _check_resource(context.image, kind, name)
            old = context.image.recorded_values(kind, name)
            new = request.values(rules, kind, old)
            if kind is ResourceType.TOPIC and rules >= V0_6.rules:
                new = {**context.image.mirror_state(name), **new}
            if kind is ResourceType.BROKER and not name:
                new = after_client_change(context, old, new, request.keys)
            if new != old:
                check_consistency(rules, kind, new)
            _check_min_insync(kind, name, old, new)
            _check_balancing(context.image, kind, name, old, new)
            if kind is ResourceType.TOPIC and (topic := context.image.topic(name)) is not None:
                check_mirror_change(topic, old, new)
                records += records_for_config(topic, old, new)
            records += _config_records(kind, name, old, new, "a client changed the config")
        except KafkaError as error:
            result = AlteredConfigs(
                resource_type=kind, resource_name=name, error_code=error.code, error_message=error.message
            )
        else:
            result = AlteredConfigs(resource_type=kind, resource_name=name)
        results.append(result)
    if validate_only:
        records = []
    records += _partition_changes(context, records)
    return Decision(result=ConfigsAltered(resources=tuple(results)), records=tuple(records))


def _check_resource(image: MetadataImage, kind: ResourceType, name: str) -> None:
    if kind is ResourceType.TOPIC:
        if not name:
            raise KafkaError(ErrorCode.INVALID_REQUEST, "the topic name is empty: set topic defaults as broker configs")
        if image.topic(name) is None:
            raise KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, f"there is no topic {name[:250]}")
    elif kind is ResourceType.BROKER:
        if name and not (name.isascii() and name.isdigit() and len(name) < 11 and int(name) in image.brokers):
            raise KafkaError(ErrorCode.INVALID_REQUEST, f"there is no broker {name[:20]!r}")
    elif not name or len(name.encode()) > NAME_BYTES_MAX:
        raise KafkaError(
            ErrorCode.INVALID_REQUEST, f"a resource name must have 1 to {NAME_BYTES_MAX} bytes, not {len(name)}"
        )
    elif (kind, name) not in image.configs and len(image.configs) >= CONFIGURED_MAX:
        raise KafkaError(ErrorCode.POLICY_VIOLATION, f"the limit of {CONFIGURED_MAX} resources with configs is reached")


def _check_min_insync(kind: ResourceType, name: str, old: Mapping[str, str], new: Mapping[str, str]) -> None:
    """Keep the default min.insync.replicas cluster-wide and always set, so brokers and controller agree (KIP-966)."""
    if kind is not ResourceType.BROKER:
        return
    if name and MIN_INSYNC_REPLICAS in new:
        raise KafkaError(
            ErrorCode.INVALID_CONFIG,
            f"{MIN_INSYNC_REPLICAS} cannot be set per broker: set the cluster-wide default, or set it per topic",
        )
    if not name and MIN_INSYNC_REPLICAS in old and MIN_INSYNC_REPLICAS not in new:
        raise KafkaError(
            ErrorCode.INVALID_CONFIG, f"the cluster-wide {MIN_INSYNC_REPLICAS} can be changed but not removed"
        )


def _check_balancing(
    image: MetadataImage, kind: ResourceType, name: str, old: Mapping[str, str], new: Mapping[str, str]
) -> None:
    """Refuse a setting of automatic balancing for one broker, because it would have no effect."""
    if kind is ResourceType.BROKER and name and image.supports(V0_3.level):
        for key, value in new.items():
            if key.startswith(BALANCING_KEY_PREFIX) and old.get(key) != value:
                raise KafkaError(ErrorCode.INVALID_CONFIG, f"{key[:200]} cannot be set per broker: set it cluster-wide")


def _config_records(
    kind: ResourceType, name: str, old: Mapping[str, str], new: Mapping[str, str], event: str
) -> list[CausedRecord]:
    return [
        with_cause(
            ConfigRecord(resource_type=kind, resource_name=name, key=key, value=new.get(key)),
            event,
        )
        for key in sorted({*old, *new})
        if old.get(key) != new.get(key)
    ]


def _partition_changes(context: Context, records: list[CausedRecord]) -> list[CausedRecord]:
    """Return the partition changes, such as elections, that the new configs cause."""
    topics: set[str] = set()
    is_cluster_wide = False
    for item in records:
        record = item.record
        if isinstance(record, ConfigRecord) and record.key in (UNCLEAN_ELECTION, MIN_INSYNC_REPLICAS):
            if record.resource_type is ResourceType.TOPIC:
                topics.add(record.resource_name)
            else:
                is_cluster_wide = is_cluster_wide or record.resource_name == ""
    if not topics and not is_cluster_wide:
        return []
    after = apply_records(context, records)
    event = f"{UNCLEAN_ELECTION} or {MIN_INSYNC_REPLICAS} was changed"
    chosen = _partitions_of(after.image, None if is_cluster_wide else topics)
    return PartitionChanges(after, eligibility_of(after.image)).reelect(chosen, event)


def _partitions_of(image: MetadataImage, topics: set[str] | None) -> Iterable[tuple[TopicImage, int]]:
    for topic, number, _ in image.partitions():
        if topics is None or topic.name in topics:
            yield topic, number
