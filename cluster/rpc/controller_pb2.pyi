from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Empty(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class Int32List(_message.Message):
    __slots__ = ("values",)
    VALUES_FIELD_NUMBER: _ClassVar[int]
    values: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, values: _Optional[_Iterable[int]] = ...) -> None: ...

class Endpoint(_message.Message):
    __slots__ = ("host", "port")
    HOST_FIELD_NUMBER: _ClassVar[int]
    PORT_FIELD_NUMBER: _ClassVar[int]
    host: str
    port: int
    def __init__(self, host: _Optional[str] = ..., port: _Optional[int] = ...) -> None: ...

class TopicPartition(_message.Message):
    __slots__ = ("topic", "partition")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    topic: str
    partition: int
    def __init__(self, topic: _Optional[str] = ..., partition: _Optional[int] = ...) -> None: ...

class Listener(_message.Message):
    __slots__ = ("name", "host", "port", "security_protocol")
    NAME_FIELD_NUMBER: _ClassVar[int]
    HOST_FIELD_NUMBER: _ClassVar[int]
    PORT_FIELD_NUMBER: _ClassVar[int]
    SECURITY_PROTOCOL_FIELD_NUMBER: _ClassVar[int]
    name: str
    host: str
    port: int
    security_protocol: str
    def __init__(self, name: _Optional[str] = ..., host: _Optional[str] = ..., port: _Optional[int] = ..., security_protocol: _Optional[str] = ...) -> None: ...

class Rejected(_message.Message):
    __slots__ = ("broker_id", "reason")
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    reason: str
    def __init__(self, broker_id: _Optional[int] = ..., reason: _Optional[str] = ...) -> None: ...

class Cause(_message.Message):
    __slots__ = ("event", "rule", "rejected")
    EVENT_FIELD_NUMBER: _ClassVar[int]
    RULE_FIELD_NUMBER: _ClassVar[int]
    REJECTED_FIELD_NUMBER: _ClassVar[int]
    event: str
    rule: str
    rejected: _containers.RepeatedCompositeFieldContainer[Rejected]
    def __init__(self, event: _Optional[str] = ..., rule: _Optional[str] = ..., rejected: _Optional[_Iterable[_Union[Rejected, _Mapping]]] = ...) -> None: ...

class ClusterRecord(_message.Message):
    __slots__ = ("cluster_id", "founding_id")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    FOUNDING_ID_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    founding_id: bytes
    def __init__(self, cluster_id: _Optional[str] = ..., founding_id: _Optional[bytes] = ...) -> None: ...

class FeatureLevelRecord(_message.Message):
    __slots__ = ("name", "level")
    NAME_FIELD_NUMBER: _ClassVar[int]
    LEVEL_FIELD_NUMBER: _ClassVar[int]
    name: str
    level: int
    def __init__(self, name: _Optional[str] = ..., level: _Optional[int] = ...) -> None: ...

class FileDefault(_message.Message):
    __slots__ = ("key", "value")
    KEY_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    key: str
    value: str
    def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...

class BrokerSetup(_message.Message):
    __slots__ = ("is_ephemeral", "defaults")
    IS_EPHEMERAL_FIELD_NUMBER: _ClassVar[int]
    DEFAULTS_FIELD_NUMBER: _ClassVar[int]
    is_ephemeral: bool
    defaults: _containers.RepeatedCompositeFieldContainer[FileDefault]
    def __init__(self, is_ephemeral: bool = ..., defaults: _Optional[_Iterable[_Union[FileDefault, _Mapping]]] = ...) -> None: ...

class RegisterBrokerRecord(_message.Message):
    __slots__ = ("broker_id", "incarnation_id", "broker_epoch", "listeners", "node_endpoint", "rack", "feature_level_max", "directory_id", "machine_name", "setup", "is_loss_final")
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_ID_FIELD_NUMBER: _ClassVar[int]
    BROKER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    LISTENERS_FIELD_NUMBER: _ClassVar[int]
    NODE_ENDPOINT_FIELD_NUMBER: _ClassVar[int]
    RACK_FIELD_NUMBER: _ClassVar[int]
    FEATURE_LEVEL_MAX_FIELD_NUMBER: _ClassVar[int]
    DIRECTORY_ID_FIELD_NUMBER: _ClassVar[int]
    MACHINE_NAME_FIELD_NUMBER: _ClassVar[int]
    SETUP_FIELD_NUMBER: _ClassVar[int]
    IS_LOSS_FINAL_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    incarnation_id: bytes
    broker_epoch: int
    listeners: _containers.RepeatedCompositeFieldContainer[Listener]
    node_endpoint: Endpoint
    rack: str
    feature_level_max: int
    directory_id: bytes
    machine_name: str
    setup: BrokerSetup
    is_loss_final: bool
    def __init__(self, broker_id: _Optional[int] = ..., incarnation_id: _Optional[bytes] = ..., broker_epoch: _Optional[int] = ..., listeners: _Optional[_Iterable[_Union[Listener, _Mapping]]] = ..., node_endpoint: _Optional[_Union[Endpoint, _Mapping]] = ..., rack: _Optional[str] = ..., feature_level_max: _Optional[int] = ..., directory_id: _Optional[bytes] = ..., machine_name: _Optional[str] = ..., setup: _Optional[_Union[BrokerSetup, _Mapping]] = ..., is_loss_final: bool = ...) -> None: ...

class BrokerRegistrationChangeRecord(_message.Message):
    __slots__ = ("broker_id", "broker_epoch", "fenced", "in_controlled_shutdown", "is_disk_full", "setup", "is_disk_restored")
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    BROKER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    FENCED_FIELD_NUMBER: _ClassVar[int]
    IN_CONTROLLED_SHUTDOWN_FIELD_NUMBER: _ClassVar[int]
    IS_DISK_FULL_FIELD_NUMBER: _ClassVar[int]
    SETUP_FIELD_NUMBER: _ClassVar[int]
    IS_DISK_RESTORED_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    broker_epoch: int
    fenced: bool
    in_controlled_shutdown: bool
    is_disk_full: bool
    setup: BrokerSetup
    is_disk_restored: bool
    def __init__(self, broker_id: _Optional[int] = ..., broker_epoch: _Optional[int] = ..., fenced: bool = ..., in_controlled_shutdown: bool = ..., is_disk_full: bool = ..., setup: _Optional[_Union[BrokerSetup, _Mapping]] = ..., is_disk_restored: bool = ...) -> None: ...

class UnregisterBrokerRecord(_message.Message):
    __slots__ = ("broker_id", "broker_epoch")
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    BROKER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    broker_epoch: int
    def __init__(self, broker_id: _Optional[int] = ..., broker_epoch: _Optional[int] = ...) -> None: ...

class TopicRecord(_message.Message):
    __slots__ = ("topic_id", "name")
    TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    topic_id: bytes
    name: str
    def __init__(self, topic_id: _Optional[bytes] = ..., name: _Optional[str] = ...) -> None: ...

class RemoveTopicRecord(_message.Message):
    __slots__ = ("topic_id",)
    TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
    topic_id: bytes
    def __init__(self, topic_id: _Optional[bytes] = ...) -> None: ...

class PartitionRecord(_message.Message):
    __slots__ = ("topic_id", "partition", "replicas", "isr", "leader", "leader_epoch", "elr", "last_known_elr", "adding_replicas", "removing_replicas")
    TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    REPLICAS_FIELD_NUMBER: _ClassVar[int]
    ISR_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    LEADER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    ELR_FIELD_NUMBER: _ClassVar[int]
    LAST_KNOWN_ELR_FIELD_NUMBER: _ClassVar[int]
    ADDING_REPLICAS_FIELD_NUMBER: _ClassVar[int]
    REMOVING_REPLICAS_FIELD_NUMBER: _ClassVar[int]
    topic_id: bytes
    partition: int
    replicas: _containers.RepeatedScalarFieldContainer[int]
    isr: _containers.RepeatedScalarFieldContainer[int]
    leader: int
    leader_epoch: int
    elr: _containers.RepeatedScalarFieldContainer[int]
    last_known_elr: _containers.RepeatedScalarFieldContainer[int]
    adding_replicas: _containers.RepeatedScalarFieldContainer[int]
    removing_replicas: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, topic_id: _Optional[bytes] = ..., partition: _Optional[int] = ..., replicas: _Optional[_Iterable[int]] = ..., isr: _Optional[_Iterable[int]] = ..., leader: _Optional[int] = ..., leader_epoch: _Optional[int] = ..., elr: _Optional[_Iterable[int]] = ..., last_known_elr: _Optional[_Iterable[int]] = ..., adding_replicas: _Optional[_Iterable[int]] = ..., removing_replicas: _Optional[_Iterable[int]] = ...) -> None: ...

class PartitionChangeRecord(_message.Message):
    __slots__ = ("topic_id", "partition", "replicas", "isr", "leader", "elr", "last_known_elr", "adding_replicas", "removing_replicas", "recovery_state", "is_automatic_move", "leader_epoch_min")
    TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    REPLICAS_FIELD_NUMBER: _ClassVar[int]
    ISR_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    ELR_FIELD_NUMBER: _ClassVar[int]
    LAST_KNOWN_ELR_FIELD_NUMBER: _ClassVar[int]
    ADDING_REPLICAS_FIELD_NUMBER: _ClassVar[int]
    REMOVING_REPLICAS_FIELD_NUMBER: _ClassVar[int]
    RECOVERY_STATE_FIELD_NUMBER: _ClassVar[int]
    IS_AUTOMATIC_MOVE_FIELD_NUMBER: _ClassVar[int]
    LEADER_EPOCH_MIN_FIELD_NUMBER: _ClassVar[int]
    topic_id: bytes
    partition: int
    replicas: Int32List
    isr: Int32List
    leader: int
    elr: Int32List
    last_known_elr: Int32List
    adding_replicas: Int32List
    removing_replicas: Int32List
    recovery_state: int
    is_automatic_move: bool
    leader_epoch_min: int
    def __init__(self, topic_id: _Optional[bytes] = ..., partition: _Optional[int] = ..., replicas: _Optional[_Union[Int32List, _Mapping]] = ..., isr: _Optional[_Union[Int32List, _Mapping]] = ..., leader: _Optional[int] = ..., elr: _Optional[_Union[Int32List, _Mapping]] = ..., last_known_elr: _Optional[_Union[Int32List, _Mapping]] = ..., adding_replicas: _Optional[_Union[Int32List, _Mapping]] = ..., removing_replicas: _Optional[_Union[Int32List, _Mapping]] = ..., recovery_state: _Optional[int] = ..., is_automatic_move: bool = ..., leader_epoch_min: _Optional[int] = ...) -> None: ...

class EpochStart(_message.Message):
    __slots__ = ("leader_epoch", "start_offset")
    LEADER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    START_OFFSET_FIELD_NUMBER: _ClassVar[int]
    leader_epoch: int
    start_offset: int
    def __init__(self, leader_epoch: _Optional[int] = ..., start_offset: _Optional[int] = ...) -> None: ...

class Uploaded(_message.Message):
    __slots__ = ("manifest", "end_offset", "size_bytes", "epochs", "complete_ms")
    MANIFEST_FIELD_NUMBER: _ClassVar[int]
    END_OFFSET_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    EPOCHS_FIELD_NUMBER: _ClassVar[int]
    COMPLETE_MS_FIELD_NUMBER: _ClassVar[int]
    manifest: str
    end_offset: int
    size_bytes: int
    epochs: _containers.RepeatedCompositeFieldContainer[EpochStart]
    complete_ms: int
    def __init__(self, manifest: _Optional[str] = ..., end_offset: _Optional[int] = ..., size_bytes: _Optional[int] = ..., epochs: _Optional[_Iterable[_Union[EpochStart, _Mapping]]] = ..., complete_ms: _Optional[int] = ...) -> None: ...

class RemoteLog(_message.Message):
    __slots__ = ("sequence", "start_offset", "uploaded", "is_enabled")
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    START_OFFSET_FIELD_NUMBER: _ClassVar[int]
    UPLOADED_FIELD_NUMBER: _ClassVar[int]
    IS_ENABLED_FIELD_NUMBER: _ClassVar[int]
    sequence: int
    start_offset: int
    uploaded: Uploaded
    is_enabled: bool
    def __init__(self, sequence: _Optional[int] = ..., start_offset: _Optional[int] = ..., uploaded: _Optional[_Union[Uploaded, _Mapping]] = ..., is_enabled: bool = ...) -> None: ...

class RemoteLogRecord(_message.Message):
    __slots__ = ("topic_id", "partition", "remote")
    TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    REMOTE_FIELD_NUMBER: _ClassVar[int]
    topic_id: bytes
    partition: int
    remote: RemoteLog
    def __init__(self, topic_id: _Optional[bytes] = ..., partition: _Optional[int] = ..., remote: _Optional[_Union[RemoteLog, _Mapping]] = ...) -> None: ...

class ConfigRecord(_message.Message):
    __slots__ = ("resource_type", "resource_name", "key", "value")
    RESOURCE_TYPE_FIELD_NUMBER: _ClassVar[int]
    RESOURCE_NAME_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    resource_type: int
    resource_name: str
    key: str
    value: str
    def __init__(self, resource_type: _Optional[int] = ..., resource_name: _Optional[str] = ..., key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...

class ProducerIdsRecord(_message.Message):
    __slots__ = ("next_producer_id",)
    NEXT_PRODUCER_ID_FIELD_NUMBER: _ClassVar[int]
    next_producer_id: int
    def __init__(self, next_producer_id: _Optional[int] = ...) -> None: ...

class Acl(_message.Message):
    __slots__ = ("resource_type", "resource_name", "pattern_type", "principal", "host", "operation", "permission")
    RESOURCE_TYPE_FIELD_NUMBER: _ClassVar[int]
    RESOURCE_NAME_FIELD_NUMBER: _ClassVar[int]
    PATTERN_TYPE_FIELD_NUMBER: _ClassVar[int]
    PRINCIPAL_FIELD_NUMBER: _ClassVar[int]
    HOST_FIELD_NUMBER: _ClassVar[int]
    OPERATION_FIELD_NUMBER: _ClassVar[int]
    PERMISSION_FIELD_NUMBER: _ClassVar[int]
    resource_type: int
    resource_name: str
    pattern_type: int
    principal: str
    host: str
    operation: int
    permission: int
    def __init__(self, resource_type: _Optional[int] = ..., resource_name: _Optional[str] = ..., pattern_type: _Optional[int] = ..., principal: _Optional[str] = ..., host: _Optional[str] = ..., operation: _Optional[int] = ..., permission: _Optional[int] = ...) -> None: ...

class AclRecord(_message.Message):
    __slots__ = ("acl",)
    ACL_FIELD_NUMBER: _ClassVar[int]
    acl: Acl
    def __init__(self, acl: _Optional[_Union[Acl, _Mapping]] = ...) -> None: ...

class RemoveAclRecord(_message.Message):
    __slots__ = ("acl",)
    ACL_FIELD_NUMBER: _ClassVar[int]
    acl: Acl
    def __init__(self, acl: _Optional[_Union[Acl, _Mapping]] = ...) -> None: ...

class ScramCredential(_message.Message):
    __slots__ = ("salt", "stored_key", "server_key", "iterations")
    SALT_FIELD_NUMBER: _ClassVar[int]
    STORED_KEY_FIELD_NUMBER: _ClassVar[int]
    SERVER_KEY_FIELD_NUMBER: _ClassVar[int]
    ITERATIONS_FIELD_NUMBER: _ClassVar[int]
    salt: bytes
    stored_key: bytes
    server_key: bytes
    iterations: int
    def __init__(self, salt: _Optional[bytes] = ..., stored_key: _Optional[bytes] = ..., server_key: _Optional[bytes] = ..., iterations: _Optional[int] = ...) -> None: ...

class ScramCredentialRecord(_message.Message):
    __slots__ = ("user", "mechanism", "credential")
    USER_FIELD_NUMBER: _ClassVar[int]
    MECHANISM_FIELD_NUMBER: _ClassVar[int]
    CREDENTIAL_FIELD_NUMBER: _ClassVar[int]
    user: str
    mechanism: int
    credential: ScramCredential
    def __init__(self, user: _Optional[str] = ..., mechanism: _Optional[int] = ..., credential: _Optional[_Union[ScramCredential, _Mapping]] = ...) -> None: ...

class QuotaPart(_message.Message):
    __slots__ = ("kind", "name", "is_default")
    KIND_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    IS_DEFAULT_FIELD_NUMBER: _ClassVar[int]
    kind: str
    name: str
    is_default: bool
    def __init__(self, kind: _Optional[str] = ..., name: _Optional[str] = ..., is_default: bool = ...) -> None: ...

class QuotaEntity(_message.Message):
    __slots__ = ("parts",)
    PARTS_FIELD_NUMBER: _ClassVar[int]
    parts: _containers.RepeatedCompositeFieldContainer[QuotaPart]
    def __init__(self, parts: _Optional[_Iterable[_Union[QuotaPart, _Mapping]]] = ...) -> None: ...

class ClientQuotaRecord(_message.Message):
    __slots__ = ("entity", "key", "value")
    ENTITY_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    entity: QuotaEntity
    key: str
    value: float
    def __init__(self, entity: _Optional[_Union[QuotaEntity, _Mapping]] = ..., key: _Optional[str] = ..., value: _Optional[float] = ...) -> None: ...

class MetadataRecord(_message.Message):
    __slots__ = ("cluster_record", "feature_level_record", "register_broker_record", "broker_registration_change_record", "unregister_broker_record", "topic_record", "remove_topic_record", "partition_record", "partition_change_record", "config_record", "producer_ids_record", "acl_record", "remove_acl_record", "scram_credential_record", "client_quota_record", "remote_log_record")
    CLUSTER_RECORD_FIELD_NUMBER: _ClassVar[int]
    FEATURE_LEVEL_RECORD_FIELD_NUMBER: _ClassVar[int]
    REGISTER_BROKER_RECORD_FIELD_NUMBER: _ClassVar[int]
    BROKER_REGISTRATION_CHANGE_RECORD_FIELD_NUMBER: _ClassVar[int]
    UNREGISTER_BROKER_RECORD_FIELD_NUMBER: _ClassVar[int]
    TOPIC_RECORD_FIELD_NUMBER: _ClassVar[int]
    REMOVE_TOPIC_RECORD_FIELD_NUMBER: _ClassVar[int]
    PARTITION_RECORD_FIELD_NUMBER: _ClassVar[int]
    PARTITION_CHANGE_RECORD_FIELD_NUMBER: _ClassVar[int]
    CONFIG_RECORD_FIELD_NUMBER: _ClassVar[int]
    PRODUCER_IDS_RECORD_FIELD_NUMBER: _ClassVar[int]
    ACL_RECORD_FIELD_NUMBER: _ClassVar[int]
    REMOVE_ACL_RECORD_FIELD_NUMBER: _ClassVar[int]
    SCRAM_CREDENTIAL_RECORD_FIELD_NUMBER: _ClassVar[int]
    CLIENT_QUOTA_RECORD_FIELD_NUMBER: _ClassVar[int]
    REMOTE_LOG_RECORD_FIELD_NUMBER: _ClassVar[int]
    cluster_record: ClusterRecord
    feature_level_record: FeatureLevelRecord
    register_broker_record: RegisterBrokerRecord
    broker_registration_change_record: BrokerRegistrationChangeRecord
    unregister_broker_record: UnregisterBrokerRecord
    topic_record: TopicRecord
    remove_topic_record: RemoveTopicRecord
    partition_record: PartitionRecord
    partition_change_record: PartitionChangeRecord
    config_record: ConfigRecord
    producer_ids_record: ProducerIdsRecord
    acl_record: AclRecord
    remove_acl_record: RemoveAclRecord
    scram_credential_record: ScramCredentialRecord
    client_quota_record: ClientQuotaRecord
    remote_log_record: RemoteLogRecord
    def __init__(self, cluster_record: _Optional[_Union[ClusterRecord, _Mapping]] = ..., feature_level_record: _Optional[_Union[FeatureLevelRecord, _Mapping]] = ..., register_broker_record: _Optional[_Union[RegisterBrokerRecord, _Mapping]] = ..., broker_registration_change_record: _Optional[_Union[BrokerRegistrationChangeRecord, _Mapping]] = ..., unregister_broker_record: _Optional[_Union[UnregisterBrokerRecord, _Mapping]] = ..., topic_record: _Optional[_Union[TopicRecord, _Mapping]] = ..., remove_topic_record: _Optional[_Union[RemoveTopicRecord, _Mapping]] = ..., partition_record: _Optional[_Union[PartitionRecord, _Mapping]] = ..., partition_change_record: _Optional[_Union[PartitionChangeRecord, _Mapping]] = ..., config_record: _Optional[_Union[ConfigRecord, _Mapping]] = ..., producer_ids_record: _Optional[_Union[ProducerIdsRecord, _Mapping]] = ..., acl_record: _Optional[_Union[AclRecord, _Mapping]] = ..., remove_acl_record: _Optional[_Union[RemoveAclRecord, _Mapping]] = ..., scram_credential_record: _Optional[_Union[ScramCredentialRecord, _Mapping]] = ..., client_quota_record: _Optional[_Union[ClientQuotaRecord, _Mapping]] = ..., remote_log_record: _Optional[_Union[RemoteLogRecord, _Mapping]] = ...) -> None: ...

class CausedRecord(_message.Message):
    __slots__ = ("record", "cause")
    RECORD_FIELD_NUMBER: _ClassVar[int]
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    record: MetadataRecord
    cause: Cause
    def __init__(self, record: _Optional[_Union[MetadataRecord, _Mapping]] = ..., cause: _Optional[_Union[Cause, _Mapping]] = ...) -> None: ...

class MetadataEntry(_message.Message):
    __slots__ = ("offset", "controller_epoch", "timestamp_ms", "records")
    OFFSET_FIELD_NUMBER: _ClassVar[int]
    CONTROLLER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    TIMESTAMP_MS_FIELD_NUMBER: _ClassVar[int]
    RECORDS_FIELD_NUMBER: _ClassVar[int]
    offset: int
    controller_epoch: int
    timestamp_ms: int
    records: _containers.RepeatedCompositeFieldContainer[CausedRecord]
    def __init__(self, offset: _Optional[int] = ..., controller_epoch: _Optional[int] = ..., timestamp_ms: _Optional[int] = ..., records: _Optional[_Iterable[_Union[CausedRecord, _Mapping]]] = ...) -> None: ...

class BrokerImage(_message.Message):
    __slots__ = ("broker_id", "incarnation_id", "broker_epoch", "listeners", "node_endpoint", "rack", "feature_level_max", "fenced", "in_controlled_shutdown", "directory_id", "directory_epoch", "machine_name", "is_disk_full", "setup", "is_loss_final")
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_ID_FIELD_NUMBER: _ClassVar[int]
    BROKER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    LISTENERS_FIELD_NUMBER: _ClassVar[int]
    NODE_ENDPOINT_FIELD_NUMBER: _ClassVar[int]
    RACK_FIELD_NUMBER: _ClassVar[int]
    FEATURE_LEVEL_MAX_FIELD_NUMBER: _ClassVar[int]
    FENCED_FIELD_NUMBER: _ClassVar[int]
    IN_CONTROLLED_SHUTDOWN_FIELD_NUMBER: _ClassVar[int]
    DIRECTORY_ID_FIELD_NUMBER: _ClassVar[int]
    DIRECTORY_EPOCH_FIELD_NUMBER: _ClassVar[int]
    MACHINE_NAME_FIELD_NUMBER: _ClassVar[int]
    IS_DISK_FULL_FIELD_NUMBER: _ClassVar[int]
    SETUP_FIELD_NUMBER: _ClassVar[int]
    IS_LOSS_FINAL_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    incarnation_id: bytes
    broker_epoch: int
    listeners: _containers.RepeatedCompositeFieldContainer[Listener]
    node_endpoint: Endpoint
    rack: str
    feature_level_max: int
    fenced: bool
    in_controlled_shutdown: bool
    directory_id: bytes
    directory_epoch: int
    machine_name: str
    is_disk_full: bool
    setup: BrokerSetup
    is_loss_final: bool
    def __init__(self, broker_id: _Optional[int] = ..., incarnation_id: _Optional[bytes] = ..., broker_epoch: _Optional[int] = ..., listeners: _Optional[_Iterable[_Union[Listener, _Mapping]]] = ..., node_endpoint: _Optional[_Union[Endpoint, _Mapping]] = ..., rack: _Optional[str] = ..., feature_level_max: _Optional[int] = ..., fenced: bool = ..., in_controlled_shutdown: bool = ..., directory_id: _Optional[bytes] = ..., directory_epoch: _Optional[int] = ..., machine_name: _Optional[str] = ..., is_disk_full: bool = ..., setup: _Optional[_Union[BrokerSetup, _Mapping]] = ..., is_loss_final: bool = ...) -> None: ...

class PartitionImage(_message.Message):
    __slots__ = ("replicas", "isr", "leader", "leader_epoch", "partition_epoch", "elr", "last_known_elr", "adding_replicas", "removing_replicas", "recovery_state", "is_automatic_move", "remote", "last_leader")
    REPLICAS_FIELD_NUMBER: _ClassVar[int]
    ISR_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    LEADER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    PARTITION_EPOCH_FIELD_NUMBER: _ClassVar[int]
    ELR_FIELD_NUMBER: _ClassVar[int]
    LAST_KNOWN_ELR_FIELD_NUMBER: _ClassVar[int]
    ADDING_REPLICAS_FIELD_NUMBER: _ClassVar[int]
    REMOVING_REPLICAS_FIELD_NUMBER: _ClassVar[int]
    RECOVERY_STATE_FIELD_NUMBER: _ClassVar[int]
    IS_AUTOMATIC_MOVE_FIELD_NUMBER: _ClassVar[int]
    REMOTE_FIELD_NUMBER: _ClassVar[int]
    LAST_LEADER_FIELD_NUMBER: _ClassVar[int]
    replicas: _containers.RepeatedScalarFieldContainer[int]
    isr: _containers.RepeatedScalarFieldContainer[int]
    leader: int
    leader_epoch: int
    partition_epoch: int
    elr: _containers.RepeatedScalarFieldContainer[int]
    last_known_elr: _containers.RepeatedScalarFieldContainer[int]
    adding_replicas: _containers.RepeatedScalarFieldContainer[int]
    removing_replicas: _containers.RepeatedScalarFieldContainer[int]
    recovery_state: int
    is_automatic_move: bool
    remote: RemoteLog
    last_leader: int
    def __init__(self, replicas: _Optional[_Iterable[int]] = ..., isr: _Optional[_Iterable[int]] = ..., leader: _Optional[int] = ..., leader_epoch: _Optional[int] = ..., partition_epoch: _Optional[int] = ..., elr: _Optional[_Iterable[int]] = ..., last_known_elr: _Optional[_Iterable[int]] = ..., adding_replicas: _Optional[_Iterable[int]] = ..., removing_replicas: _Optional[_Iterable[int]] = ..., recovery_state: _Optional[int] = ..., is_automatic_move: bool = ..., remote: _Optional[_Union[RemoteLog, _Mapping]] = ..., last_leader: _Optional[int] = ...) -> None: ...

class TopicImage(_message.Message):
    __slots__ = ("topic_id", "name", "partitions")
    TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    topic_id: bytes
    name: str
    partitions: _containers.RepeatedCompositeFieldContainer[PartitionImage]
    def __init__(self, topic_id: _Optional[bytes] = ..., name: _Optional[str] = ..., partitions: _Optional[_Iterable[_Union[PartitionImage, _Mapping]]] = ...) -> None: ...

class RemovedTopic(_message.Message):
    __slots__ = ("name", "leader_epoch")
    NAME_FIELD_NUMBER: _ClassVar[int]
    LEADER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    name: str
    leader_epoch: int
    def __init__(self, name: _Optional[str] = ..., leader_epoch: _Optional[int] = ...) -> None: ...

class MetadataSnapshot(_message.Message):
    __slots__ = ("offset", "controller_epoch", "cluster_id", "features", "brokers", "topics", "configs", "next_producer_id", "removed_topics", "removed_topic_ids", "founding_id", "acls", "scram_credentials", "client_quotas")
    OFFSET_FIELD_NUMBER: _ClassVar[int]
    CONTROLLER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    FEATURES_FIELD_NUMBER: _ClassVar[int]
    BROKERS_FIELD_NUMBER: _ClassVar[int]
    TOPICS_FIELD_NUMBER: _ClassVar[int]
    CONFIGS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PRODUCER_ID_FIELD_NUMBER: _ClassVar[int]
    REMOVED_TOPICS_FIELD_NUMBER: _ClassVar[int]
    REMOVED_TOPIC_IDS_FIELD_NUMBER: _ClassVar[int]
    FOUNDING_ID_FIELD_NUMBER: _ClassVar[int]
    ACLS_FIELD_NUMBER: _ClassVar[int]
    SCRAM_CREDENTIALS_FIELD_NUMBER: _ClassVar[int]
    CLIENT_QUOTAS_FIELD_NUMBER: _ClassVar[int]
    offset: int
    controller_epoch: int
    cluster_id: str
    features: _containers.RepeatedCompositeFieldContainer[FeatureLevelRecord]
    brokers: _containers.RepeatedCompositeFieldContainer[BrokerImage]
    topics: _containers.RepeatedCompositeFieldContainer[TopicImage]
    configs: _containers.RepeatedCompositeFieldContainer[ConfigRecord]
    next_producer_id: int
    removed_topics: _containers.RepeatedCompositeFieldContainer[RemovedTopic]
    removed_topic_ids: _containers.RepeatedScalarFieldContainer[bytes]
    founding_id: bytes
    acls: _containers.RepeatedCompositeFieldContainer[Acl]
    scram_credentials: _containers.RepeatedCompositeFieldContainer[ScramCredentialRecord]
    client_quotas: _containers.RepeatedCompositeFieldContainer[ClientQuotaRecord]
    def __init__(self, offset: _Optional[int] = ..., controller_epoch: _Optional[int] = ..., cluster_id: _Optional[str] = ..., features: _Optional[_Iterable[_Union[FeatureLevelRecord, _Mapping]]] = ..., brokers: _Optional[_Iterable[_Union[BrokerImage, _Mapping]]] = ..., topics: _Optional[_Iterable[_Union[TopicImage, _Mapping]]] = ..., configs: _Optional[_Iterable[_Union[ConfigRecord, _Mapping]]] = ..., next_producer_id: _Optional[int] = ..., removed_topics: _Optional[_Iterable[_Union[RemovedTopic, _Mapping]]] = ..., removed_topic_ids: _Optional[_Iterable[bytes]] = ..., founding_id: _Optional[bytes] = ..., acls: _Optional[_Iterable[_Union[Acl, _Mapping]]] = ..., scram_credentials: _Optional[_Iterable[_Union[ScramCredentialRecord, _Mapping]]] = ..., client_quotas: _Optional[_Iterable[_Union[ClientQuotaRecord, _Mapping]]] = ...) -> None: ...

class SettledResult(_message.Message):
    __slots__ = ("sequence", "result")
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    sequence: int
    result: bytes
    def __init__(self, sequence: _Optional[int] = ..., result: _Optional[bytes] = ...) -> None: ...

class ClientSnapshot(_message.Message):
    __slots__ = ("client", "settled_below", "results")
    CLIENT_FIELD_NUMBER: _ClassVar[int]
    SETTLED_BELOW_FIELD_NUMBER: _ClassVar[int]
    RESULTS_FIELD_NUMBER: _ClassVar[int]
    client: bytes
    settled_below: int
    results: _containers.RepeatedCompositeFieldContainer[SettledResult]
    def __init__(self, client: _Optional[bytes] = ..., settled_below: _Optional[int] = ..., results: _Optional[_Iterable[_Union[SettledResult, _Mapping]]] = ...) -> None: ...

class ControllerSnapshot(_message.Message):
    __slots__ = ("metadata", "clients", "history", "rules")
    METADATA_FIELD_NUMBER: _ClassVar[int]
    CLIENTS_FIELD_NUMBER: _ClassVar[int]
    HISTORY_FIELD_NUMBER: _ClassVar[int]
    RULES_FIELD_NUMBER: _ClassVar[int]
    metadata: MetadataSnapshot
    clients: _containers.RepeatedCompositeFieldContainer[ClientSnapshot]
    history: _containers.RepeatedCompositeFieldContainer[HistoryBlock]
    rules: int
    def __init__(self, metadata: _Optional[_Union[MetadataSnapshot, _Mapping]] = ..., clients: _Optional[_Iterable[_Union[ClientSnapshot, _Mapping]]] = ..., history: _Optional[_Iterable[_Union[HistoryBlock, _Mapping]]] = ..., rules: _Optional[int] = ...) -> None: ...

class HistoryScope(_message.Message):
    __slots__ = ("topic", "is_config")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    IS_CONFIG_FIELD_NUMBER: _ClassVar[int]
    topic: str
    is_config: bool
    def __init__(self, topic: _Optional[str] = ..., is_config: bool = ...) -> None: ...

class HistoryEvent(_message.Message):
    __slots__ = ("kind", "text", "cause", "topic", "partition", "node_id", "leader", "previous_leader", "leader_epoch")
    KIND_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    PREVIOUS_LEADER_FIELD_NUMBER: _ClassVar[int]
    LEADER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    kind: str
    text: str
    cause: Cause
    topic: str
    partition: int
    node_id: int
    leader: int
    previous_leader: int
    leader_epoch: int
    def __init__(self, kind: _Optional[str] = ..., text: _Optional[str] = ..., cause: _Optional[_Union[Cause, _Mapping]] = ..., topic: _Optional[str] = ..., partition: _Optional[int] = ..., node_id: _Optional[int] = ..., leader: _Optional[int] = ..., previous_leader: _Optional[int] = ..., leader_epoch: _Optional[int] = ...) -> None: ...

class HistoryEntry(_message.Message):
    __slots__ = ("offset", "timestamp_ms", "events")
    OFFSET_FIELD_NUMBER: _ClassVar[int]
    TIMESTAMP_MS_FIELD_NUMBER: _ClassVar[int]
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    offset: int
    timestamp_ms: int
    events: _containers.RepeatedCompositeFieldContainer[HistoryEvent]
    def __init__(self, offset: _Optional[int] = ..., timestamp_ms: _Optional[int] = ..., events: _Optional[_Iterable[_Union[HistoryEvent, _Mapping]]] = ...) -> None: ...

class HistoryBlock(_message.Message):
    __slots__ = ("offset", "timestamp_ms", "event_count", "scopes", "data")
    OFFSET_FIELD_NUMBER: _ClassVar[int]
    TIMESTAMP_MS_FIELD_NUMBER: _ClassVar[int]
    EVENT_COUNT_FIELD_NUMBER: _ClassVar[int]
    SCOPES_FIELD_NUMBER: _ClassVar[int]
    DATA_FIELD_NUMBER: _ClassVar[int]
    offset: int
    timestamp_ms: int
    event_count: int
    scopes: _containers.RepeatedCompositeFieldContainer[HistoryScope]
    data: bytes
    def __init__(self, offset: _Optional[int] = ..., timestamp_ms: _Optional[int] = ..., event_count: _Optional[int] = ..., scopes: _Optional[_Iterable[_Union[HistoryScope, _Mapping]]] = ..., data: _Optional[bytes] = ...) -> None: ...

class HistoryQuery(_message.Message):
    __slots__ = ("topic", "partition", "node_id", "after_offset", "until_ms", "limit", "hidden_scopes")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    AFTER_OFFSET_FIELD_NUMBER: _ClassVar[int]
    UNTIL_MS_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    HIDDEN_SCOPES_FIELD_NUMBER: _ClassVar[int]
    topic: str
    partition: int
    node_id: int
    after_offset: int
    until_ms: int
    limit: int
    hidden_scopes: _containers.RepeatedCompositeFieldContainer[HistoryScope]
    def __init__(self, topic: _Optional[str] = ..., partition: _Optional[int] = ..., node_id: _Optional[int] = ..., after_offset: _Optional[int] = ..., until_ms: _Optional[int] = ..., limit: _Optional[int] = ..., hidden_scopes: _Optional[_Iterable[_Union[HistoryScope, _Mapping]]] = ...) -> None: ...

class HistoryPage(_message.Message):
    __slots__ = ("entries", "scopes")
    ENTRIES_FIELD_NUMBER: _ClassVar[int]
    SCOPES_FIELD_NUMBER: _ClassVar[int]
    entries: _containers.RepeatedCompositeFieldContainer[HistoryEntry]
    scopes: _containers.RepeatedCompositeFieldContainer[HistoryScope]
    def __init__(self, entries: _Optional[_Iterable[_Union[HistoryEntry, _Mapping]]] = ..., scopes: _Optional[_Iterable[_Union[HistoryScope, _Mapping]]] = ...) -> None: ...

class UserCredential(_message.Message):
    __slots__ = ("user", "mechanism", "credential")
    USER_FIELD_NUMBER: _ClassVar[int]
    MECHANISM_FIELD_NUMBER: _ClassVar[int]
    CREDENTIAL_FIELD_NUMBER: _ClassVar[int]
    user: str
    mechanism: int
    credential: ScramCredential
    def __init__(self, user: _Optional[str] = ..., mechanism: _Optional[int] = ..., credential: _Optional[_Union[ScramCredential, _Mapping]] = ...) -> None: ...

class Bootstrap(_message.Message):
    __slots__ = ("cluster_id", "feature_level", "credentials")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    FEATURE_LEVEL_FIELD_NUMBER: _ClassVar[int]
    CREDENTIALS_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    feature_level: int
    credentials: _containers.RepeatedCompositeFieldContainer[UserCredential]
    def __init__(self, cluster_id: _Optional[str] = ..., feature_level: _Optional[int] = ..., credentials: _Optional[_Iterable[_Union[UserCredential, _Mapping]]] = ...) -> None: ...

class AnnounceController(_message.Message):
    __slots__ = ("controller_id", "previous_id")
    CONTROLLER_ID_FIELD_NUMBER: _ClassVar[int]
    PREVIOUS_ID_FIELD_NUMBER: _ClassVar[int]
    controller_id: int
    previous_id: int
    def __init__(self, controller_id: _Optional[int] = ..., previous_id: _Optional[int] = ...) -> None: ...

class RegisterBroker(_message.Message):
    __slots__ = ("broker_id", "incarnation_id", "cluster_id", "listeners", "node_endpoint", "rack", "feature_level_max", "previous_broker_epoch", "directory_id", "founding_id", "machine_name", "setup")
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_ID_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    LISTENERS_FIELD_NUMBER: _ClassVar[int]
    NODE_ENDPOINT_FIELD_NUMBER: _ClassVar[int]
    RACK_FIELD_NUMBER: _ClassVar[int]
    FEATURE_LEVEL_MAX_FIELD_NUMBER: _ClassVar[int]
    PREVIOUS_BROKER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    DIRECTORY_ID_FIELD_NUMBER: _ClassVar[int]
    FOUNDING_ID_FIELD_NUMBER: _ClassVar[int]
    MACHINE_NAME_FIELD_NUMBER: _ClassVar[int]
    SETUP_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    incarnation_id: bytes
    cluster_id: str
    listeners: _containers.RepeatedCompositeFieldContainer[Listener]
    node_endpoint: Endpoint
    rack: str
    feature_level_max: int
    previous_broker_epoch: int
    directory_id: bytes
    founding_id: bytes
    machine_name: str
    setup: BrokerSetup
    def __init__(self, broker_id: _Optional[int] = ..., incarnation_id: _Optional[bytes] = ..., cluster_id: _Optional[str] = ..., listeners: _Optional[_Iterable[_Union[Listener, _Mapping]]] = ..., node_endpoint: _Optional[_Union[Endpoint, _Mapping]] = ..., rack: _Optional[str] = ..., feature_level_max: _Optional[int] = ..., previous_broker_epoch: _Optional[int] = ..., directory_id: _Optional[bytes] = ..., founding_id: _Optional[bytes] = ..., machine_name: _Optional[str] = ..., setup: _Optional[_Union[BrokerSetup, _Mapping]] = ...) -> None: ...

class UnfenceBroker(_message.Message):
    __slots__ = ("broker_id", "broker_epoch")
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    BROKER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    broker_epoch: int
    def __init__(self, broker_id: _Optional[int] = ..., broker_epoch: _Optional[int] = ...) -> None: ...

class FailedBroker(_message.Message):
    __slots__ = ("broker_id", "broker_epoch", "reason")
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    BROKER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    broker_epoch: int
    reason: str
    def __init__(self, broker_id: _Optional[int] = ..., broker_epoch: _Optional[int] = ..., reason: _Optional[str] = ...) -> None: ...

class FenceBroker(_message.Message):
    __slots__ = ("broker_id", "broker_epoch", "reason", "others")
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    BROKER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    OTHERS_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    broker_epoch: int
    reason: str
    others: _containers.RepeatedCompositeFieldContainer[FailedBroker]
    def __init__(self, broker_id: _Optional[int] = ..., broker_epoch: _Optional[int] = ..., reason: _Optional[str] = ..., others: _Optional[_Iterable[_Union[FailedBroker, _Mapping]]] = ...) -> None: ...

class BeginControlledShutdown(_message.Message):
    __slots__ = ("broker_id", "broker_epoch")
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    BROKER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    broker_epoch: int
    def __init__(self, broker_id: _Optional[int] = ..., broker_epoch: _Optional[int] = ...) -> None: ...

class SetDiskFull(_message.Message):
    __slots__ = ("broker_id", "broker_epoch", "is_full")
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    BROKER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    IS_FULL_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    broker_epoch: int
    is_full: bool
    def __init__(self, broker_id: _Optional[int] = ..., broker_epoch: _Optional[int] = ..., is_full: bool = ...) -> None: ...

class UnregisterBroker(_message.Message):
    __slots__ = ("broker_id",)
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    def __init__(self, broker_id: _Optional[int] = ...) -> None: ...

class Assignment(_message.Message):
    __slots__ = ("partition", "replicas")
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    REPLICAS_FIELD_NUMBER: _ClassVar[int]
    partition: int
    replicas: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, partition: _Optional[int] = ..., replicas: _Optional[_Iterable[int]] = ...) -> None: ...

class ConfigValue(_message.Message):
    __slots__ = ("key", "value")
    KEY_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    key: str
    value: str
    def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...

class NewTopic(_message.Message):
    __slots__ = ("name", "partitions", "replication_factor", "assignments", "configs")
    NAME_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    REPLICATION_FACTOR_FIELD_NUMBER: _ClassVar[int]
    ASSIGNMENTS_FIELD_NUMBER: _ClassVar[int]
    CONFIGS_FIELD_NUMBER: _ClassVar[int]
    name: str
    partitions: int
    replication_factor: int
    assignments: _containers.RepeatedCompositeFieldContainer[Assignment]
    configs: _containers.RepeatedCompositeFieldContainer[ConfigValue]
    def __init__(self, name: _Optional[str] = ..., partitions: _Optional[int] = ..., replication_factor: _Optional[int] = ..., assignments: _Optional[_Iterable[_Union[Assignment, _Mapping]]] = ..., configs: _Optional[_Iterable[_Union[ConfigValue, _Mapping]]] = ...) -> None: ...

class CreateTopics(_message.Message):
    __slots__ = ("topics", "validate_only")
    TOPICS_FIELD_NUMBER: _ClassVar[int]
    VALIDATE_ONLY_FIELD_NUMBER: _ClassVar[int]
    topics: _containers.RepeatedCompositeFieldContainer[NewTopic]
    validate_only: bool
    def __init__(self, topics: _Optional[_Iterable[_Union[NewTopic, _Mapping]]] = ..., validate_only: bool = ...) -> None: ...

class TopicReference(_message.Message):
    __slots__ = ("name", "topic_id")
    NAME_FIELD_NUMBER: _ClassVar[int]
    TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
    name: str
    topic_id: bytes
    def __init__(self, name: _Optional[str] = ..., topic_id: _Optional[bytes] = ...) -> None: ...

class DeleteTopics(_message.Message):
    __slots__ = ("topics",)
    TOPICS_FIELD_NUMBER: _ClassVar[int]
    topics: _containers.RepeatedCompositeFieldContainer[TopicReference]
    def __init__(self, topics: _Optional[_Iterable[_Union[TopicReference, _Mapping]]] = ...) -> None: ...

class NewPartitions(_message.Message):
    __slots__ = ("name", "count", "assignments")
    NAME_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    ASSIGNMENTS_FIELD_NUMBER: _ClassVar[int]
    name: str
    count: int
    assignments: _containers.RepeatedCompositeFieldContainer[Int32List]
    def __init__(self, name: _Optional[str] = ..., count: _Optional[int] = ..., assignments: _Optional[_Iterable[_Union[Int32List, _Mapping]]] = ...) -> None: ...

class CreatePartitions(_message.Message):
    __slots__ = ("topics", "validate_only")
    TOPICS_FIELD_NUMBER: _ClassVar[int]
    VALIDATE_ONLY_FIELD_NUMBER: _ClassVar[int]
    topics: _containers.RepeatedCompositeFieldContainer[NewPartitions]
    validate_only: bool
    def __init__(self, topics: _Optional[_Iterable[_Union[NewPartitions, _Mapping]]] = ..., validate_only: bool = ...) -> None: ...

class IsrMember(_message.Message):
    __slots__ = ("broker_id", "broker_epoch")
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    BROKER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    broker_epoch: int
    def __init__(self, broker_id: _Optional[int] = ..., broker_epoch: _Optional[int] = ...) -> None: ...

class PartitionAlteration(_message.Message):
    __slots__ = ("topic_id", "partition", "leader_epoch", "partition_epoch", "isr", "recovery_state", "is_unreachable", "is_disk_slow")
    TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    LEADER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    PARTITION_EPOCH_FIELD_NUMBER: _ClassVar[int]
    ISR_FIELD_NUMBER: _ClassVar[int]
    RECOVERY_STATE_FIELD_NUMBER: _ClassVar[int]
    IS_UNREACHABLE_FIELD_NUMBER: _ClassVar[int]
    IS_DISK_SLOW_FIELD_NUMBER: _ClassVar[int]
    topic_id: bytes
    partition: int
    leader_epoch: int
    partition_epoch: int
    isr: _containers.RepeatedCompositeFieldContainer[IsrMember]
    recovery_state: int
    is_unreachable: bool
    is_disk_slow: bool
    def __init__(self, topic_id: _Optional[bytes] = ..., partition: _Optional[int] = ..., leader_epoch: _Optional[int] = ..., partition_epoch: _Optional[int] = ..., isr: _Optional[_Iterable[_Union[IsrMember, _Mapping]]] = ..., recovery_state: _Optional[int] = ..., is_unreachable: bool = ..., is_disk_slow: bool = ...) -> None: ...

class AlterPartitions(_message.Message):
    __slots__ = ("broker_id", "broker_epoch", "partitions")
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    BROKER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    broker_epoch: int
    partitions: _containers.RepeatedCompositeFieldContainer[PartitionAlteration]
    def __init__(self, broker_id: _Optional[int] = ..., broker_epoch: _Optional[int] = ..., partitions: _Optional[_Iterable[_Union[PartitionAlteration, _Mapping]]] = ...) -> None: ...

class ConfigChange(_message.Message):
    __slots__ = ("key", "operation", "value")
    KEY_FIELD_NUMBER: _ClassVar[int]
    OPERATION_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    key: str
    operation: int
    value: str
    def __init__(self, key: _Optional[str] = ..., operation: _Optional[int] = ..., value: _Optional[str] = ...) -> None: ...

class ConfigChanges(_message.Message):
    __slots__ = ("resource_type", "resource_name", "changes")
    RESOURCE_TYPE_FIELD_NUMBER: _ClassVar[int]
    RESOURCE_NAME_FIELD_NUMBER: _ClassVar[int]
    CHANGES_FIELD_NUMBER: _ClassVar[int]
    resource_type: int
    resource_name: str
    changes: _containers.RepeatedCompositeFieldContainer[ConfigChange]
    def __init__(self, resource_type: _Optional[int] = ..., resource_name: _Optional[str] = ..., changes: _Optional[_Iterable[_Union[ConfigChange, _Mapping]]] = ...) -> None: ...

class IncrementalAlterConfigs(_message.Message):
    __slots__ = ("resources", "validate_only")
    RESOURCES_FIELD_NUMBER: _ClassVar[int]
    VALIDATE_ONLY_FIELD_NUMBER: _ClassVar[int]
    resources: _containers.RepeatedCompositeFieldContainer[ConfigChanges]
    validate_only: bool
    def __init__(self, resources: _Optional[_Iterable[_Union[ConfigChanges, _Mapping]]] = ..., validate_only: bool = ...) -> None: ...

class ConfigReplacement(_message.Message):
    __slots__ = ("resource_type", "resource_name", "configs")
    RESOURCE_TYPE_FIELD_NUMBER: _ClassVar[int]
    RESOURCE_NAME_FIELD_NUMBER: _ClassVar[int]
    CONFIGS_FIELD_NUMBER: _ClassVar[int]
    resource_type: int
    resource_name: str
    configs: _containers.RepeatedCompositeFieldContainer[ConfigValue]
    def __init__(self, resource_type: _Optional[int] = ..., resource_name: _Optional[str] = ..., configs: _Optional[_Iterable[_Union[ConfigValue, _Mapping]]] = ...) -> None: ...

class ReplaceConfigs(_message.Message):
    __slots__ = ("resources", "validate_only")
    RESOURCES_FIELD_NUMBER: _ClassVar[int]
    VALIDATE_ONLY_FIELD_NUMBER: _ClassVar[int]
    resources: _containers.RepeatedCompositeFieldContainer[ConfigReplacement]
    validate_only: bool
    def __init__(self, resources: _Optional[_Iterable[_Union[ConfigReplacement, _Mapping]]] = ..., validate_only: bool = ...) -> None: ...

class ElectLeaders(_message.Message):
    __slots__ = ("election", "partitions", "all_partitions", "reason", "logs", "only_where_allowed", "successor")
    ELECTION_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    ALL_PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    LOGS_FIELD_NUMBER: _ClassVar[int]
    ONLY_WHERE_ALLOWED_FIELD_NUMBER: _ClassVar[int]
    SUCCESSOR_FIELD_NUMBER: _ClassVar[int]
    election: int
    partitions: _containers.RepeatedCompositeFieldContainer[TopicPartition]
    all_partitions: bool
    reason: str
    logs: _containers.RepeatedCompositeFieldContainer[BrokerLogs]
    only_where_allowed: bool
    successor: int
    def __init__(self, election: _Optional[int] = ..., partitions: _Optional[_Iterable[_Union[TopicPartition, _Mapping]]] = ..., all_partitions: bool = ..., reason: _Optional[str] = ..., logs: _Optional[_Iterable[_Union[BrokerLogs, _Mapping]]] = ..., only_where_allowed: bool = ..., successor: _Optional[int] = ...) -> None: ...

class LogEnd(_message.Message):
    __slots__ = ("last_epoch", "end_offset", "high_watermark", "previous_epoch", "previous_end_offset")
    LAST_EPOCH_FIELD_NUMBER: _ClassVar[int]
    END_OFFSET_FIELD_NUMBER: _ClassVar[int]
    HIGH_WATERMARK_FIELD_NUMBER: _ClassVar[int]
    PREVIOUS_EPOCH_FIELD_NUMBER: _ClassVar[int]
    PREVIOUS_END_OFFSET_FIELD_NUMBER: _ClassVar[int]
    last_epoch: int
    end_offset: int
    high_watermark: int
    previous_epoch: int
    previous_end_offset: int
    def __init__(self, last_epoch: _Optional[int] = ..., end_offset: _Optional[int] = ..., high_watermark: _Optional[int] = ..., previous_epoch: _Optional[int] = ..., previous_end_offset: _Optional[int] = ...) -> None: ...

class LogReport(_message.Message):
    __slots__ = ("topic_id", "partition", "leader_epoch", "end", "epochs", "epoch_start_offsets", "has_corrupt_end", "is_flushed", "outdated_replicas")
    TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    LEADER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    EPOCHS_FIELD_NUMBER: _ClassVar[int]
    EPOCH_START_OFFSETS_FIELD_NUMBER: _ClassVar[int]
    HAS_CORRUPT_END_FIELD_NUMBER: _ClassVar[int]
    IS_FLUSHED_FIELD_NUMBER: _ClassVar[int]
    OUTDATED_REPLICAS_FIELD_NUMBER: _ClassVar[int]
    topic_id: bytes
    partition: int
    leader_epoch: int
    end: LogEnd
    epochs: _containers.RepeatedScalarFieldContainer[int]
    epoch_start_offsets: _containers.RepeatedScalarFieldContainer[int]
    has_corrupt_end: bool
    is_flushed: bool
    outdated_replicas: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, topic_id: _Optional[bytes] = ..., partition: _Optional[int] = ..., leader_epoch: _Optional[int] = ..., end: _Optional[_Union[LogEnd, _Mapping]] = ..., epochs: _Optional[_Iterable[int]] = ..., epoch_start_offsets: _Optional[_Iterable[int]] = ..., has_corrupt_end: bool = ..., is_flushed: bool = ..., outdated_replicas: _Optional[_Iterable[int]] = ...) -> None: ...

class BrokerLogs(_message.Message):
    __slots__ = ("broker_id", "broker_epoch", "reports")
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    BROKER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    REPORTS_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    broker_epoch: int
    reports: _containers.RepeatedCompositeFieldContainer[LogReport]
    def __init__(self, broker_id: _Optional[int] = ..., broker_epoch: _Optional[int] = ..., reports: _Optional[_Iterable[_Union[LogReport, _Mapping]]] = ...) -> None: ...

class PartitionReassignment(_message.Message):
    __slots__ = ("topic", "partition", "replicas")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    REPLICAS_FIELD_NUMBER: _ClassVar[int]
    topic: str
    partition: int
    replicas: Int32List
    def __init__(self, topic: _Optional[str] = ..., partition: _Optional[int] = ..., replicas: _Optional[_Union[Int32List, _Mapping]] = ...) -> None: ...

class AlterPartitionReassignments(_message.Message):
    __slots__ = ("partitions", "allow_replication_factor_change")
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    ALLOW_REPLICATION_FACTOR_CHANGE_FIELD_NUMBER: _ClassVar[int]
    partitions: _containers.RepeatedCompositeFieldContainer[PartitionReassignment]
    allow_replication_factor_change: bool
    def __init__(self, partitions: _Optional[_Iterable[_Union[PartitionReassignment, _Mapping]]] = ..., allow_replication_factor_change: bool = ...) -> None: ...

class AutomaticMove(_message.Message):
    __slots__ = ("topic_id", "partition", "partition_epoch", "replicas", "reason")
    TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    PARTITION_EPOCH_FIELD_NUMBER: _ClassVar[int]
    REPLICAS_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    topic_id: bytes
    partition: int
    partition_epoch: int
    replicas: Int32List
    reason: str
    def __init__(self, topic_id: _Optional[bytes] = ..., partition: _Optional[int] = ..., partition_epoch: _Optional[int] = ..., replicas: _Optional[_Union[Int32List, _Mapping]] = ..., reason: _Optional[str] = ...) -> None: ...

class BalanceReplicas(_message.Message):
    __slots__ = ("moves", "moves_max", "filled")
    MOVES_FIELD_NUMBER: _ClassVar[int]
    MOVES_MAX_FIELD_NUMBER: _ClassVar[int]
    FILLED_FIELD_NUMBER: _ClassVar[int]
    moves: _containers.RepeatedCompositeFieldContainer[AutomaticMove]
    moves_max: int
    filled: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, moves: _Optional[_Iterable[_Union[AutomaticMove, _Mapping]]] = ..., moves_max: _Optional[int] = ..., filled: _Optional[_Iterable[int]] = ...) -> None: ...

class AllocateProducerIds(_message.Message):
    __slots__ = ("broker_id", "broker_epoch")
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    BROKER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    broker_epoch: int
    def __init__(self, broker_id: _Optional[int] = ..., broker_epoch: _Optional[int] = ...) -> None: ...

class ReserveProducerIds(_message.Message):
    __slots__ = ("next_producer_id",)
    NEXT_PRODUCER_ID_FIELD_NUMBER: _ClassVar[int]
    next_producer_id: int
    def __init__(self, next_producer_id: _Optional[int] = ...) -> None: ...

class UpdateFeature(_message.Message):
    __slots__ = ("name", "level", "downgrade", "validate_only")
    NAME_FIELD_NUMBER: _ClassVar[int]
    LEVEL_FIELD_NUMBER: _ClassVar[int]
    DOWNGRADE_FIELD_NUMBER: _ClassVar[int]
    VALIDATE_ONLY_FIELD_NUMBER: _ClassVar[int]
    name: str
    level: int
    downgrade: bool
    validate_only: bool
    def __init__(self, name: _Optional[str] = ..., level: _Optional[int] = ..., downgrade: bool = ..., validate_only: bool = ...) -> None: ...

class CreateAcls(_message.Message):
    __slots__ = ("acls",)
    ACLS_FIELD_NUMBER: _ClassVar[int]
    acls: _containers.RepeatedCompositeFieldContainer[Acl]
    def __init__(self, acls: _Optional[_Iterable[_Union[Acl, _Mapping]]] = ...) -> None: ...

class AclFilter(_message.Message):
    __slots__ = ("resource_type", "resource_name", "pattern_type", "principal", "host", "operation", "permission")
    RESOURCE_TYPE_FIELD_NUMBER: _ClassVar[int]
    RESOURCE_NAME_FIELD_NUMBER: _ClassVar[int]
    PATTERN_TYPE_FIELD_NUMBER: _ClassVar[int]
    PRINCIPAL_FIELD_NUMBER: _ClassVar[int]
    HOST_FIELD_NUMBER: _ClassVar[int]
    OPERATION_FIELD_NUMBER: _ClassVar[int]
    PERMISSION_FIELD_NUMBER: _ClassVar[int]
    resource_type: int
    resource_name: str
    pattern_type: int
    principal: str
    host: str
    operation: int
    permission: int
    def __init__(self, resource_type: _Optional[int] = ..., resource_name: _Optional[str] = ..., pattern_type: _Optional[int] = ..., principal: _Optional[str] = ..., host: _Optional[str] = ..., operation: _Optional[int] = ..., permission: _Optional[int] = ...) -> None: ...

class DeleteAcls(_message.Message):
    __slots__ = ("filters",)
    FILTERS_FIELD_NUMBER: _ClassVar[int]
    filters: _containers.RepeatedCompositeFieldContainer[AclFilter]
    def __init__(self, filters: _Optional[_Iterable[_Union[AclFilter, _Mapping]]] = ...) -> None: ...

class AlterScramCredentials(_message.Message):
    __slots__ = ("credentials",)
    CREDENTIALS_FIELD_NUMBER: _ClassVar[int]
    credentials: _containers.RepeatedCompositeFieldContainer[UserCredential]
    def __init__(self, credentials: _Optional[_Iterable[_Union[UserCredential, _Mapping]]] = ...) -> None: ...

class QuotaChange(_message.Message):
    __slots__ = ("key", "value")
    KEY_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    key: str
    value: float
    def __init__(self, key: _Optional[str] = ..., value: _Optional[float] = ...) -> None: ...

class QuotaChanges(_message.Message):
    __slots__ = ("entity", "changes")
    ENTITY_FIELD_NUMBER: _ClassVar[int]
    CHANGES_FIELD_NUMBER: _ClassVar[int]
    entity: QuotaEntity
    changes: _containers.RepeatedCompositeFieldContainer[QuotaChange]
    def __init__(self, entity: _Optional[_Union[QuotaEntity, _Mapping]] = ..., changes: _Optional[_Iterable[_Union[QuotaChange, _Mapping]]] = ...) -> None: ...

class AlterClientQuotas(_message.Message):
    __slots__ = ("entities", "validate_only")
    ENTITIES_FIELD_NUMBER: _ClassVar[int]
    VALIDATE_ONLY_FIELD_NUMBER: _ClassVar[int]
    entities: _containers.RepeatedCompositeFieldContainer[QuotaChanges]
    validate_only: bool
    def __init__(self, entities: _Optional[_Iterable[_Union[QuotaChanges, _Mapping]]] = ..., validate_only: bool = ...) -> None: ...

class RemoteLogAlteration(_message.Message):
    __slots__ = ("topic_id", "partition", "leader_epoch", "start_offset", "uploaded", "sequence", "is_restored")
    TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    LEADER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    START_OFFSET_FIELD_NUMBER: _ClassVar[int]
    UPLOADED_FIELD_NUMBER: _ClassVar[int]
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    IS_RESTORED_FIELD_NUMBER: _ClassVar[int]
    topic_id: bytes
    partition: int
    leader_epoch: int
    start_offset: int
    uploaded: Uploaded
    sequence: int
    is_restored: bool
    def __init__(self, topic_id: _Optional[bytes] = ..., partition: _Optional[int] = ..., leader_epoch: _Optional[int] = ..., start_offset: _Optional[int] = ..., uploaded: _Optional[_Union[Uploaded, _Mapping]] = ..., sequence: _Optional[int] = ..., is_restored: bool = ...) -> None: ...

class AlterRemoteLogs(_message.Message):
    __slots__ = ("broker_id", "broker_epoch", "partitions")
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    BROKER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    broker_epoch: int
    partitions: _containers.RepeatedCompositeFieldContainer[RemoteLogAlteration]
    def __init__(self, broker_id: _Optional[int] = ..., broker_epoch: _Optional[int] = ..., partitions: _Optional[_Iterable[_Union[RemoteLogAlteration, _Mapping]]] = ...) -> None: ...

class Command(_message.Message):
    __slots__ = ("bootstrap", "register_broker", "unfence_broker", "fence_broker", "begin_controlled_shutdown", "unregister_broker", "create_topics", "delete_topics", "create_partitions", "alter_partitions", "incremental_alter_configs", "replace_configs", "elect_leaders", "allocate_producer_ids", "reserve_producer_ids", "update_feature", "alter_partition_reassignments", "create_acls", "delete_acls", "alter_scram_credentials", "alter_client_quotas", "announce_controller", "alter_remote_logs", "balance_replicas", "set_disk_full")
    BOOTSTRAP_FIELD_NUMBER: _ClassVar[int]
    REGISTER_BROKER_FIELD_NUMBER: _ClassVar[int]
    UNFENCE_BROKER_FIELD_NUMBER: _ClassVar[int]
    FENCE_BROKER_FIELD_NUMBER: _ClassVar[int]
    BEGIN_CONTROLLED_SHUTDOWN_FIELD_NUMBER: _ClassVar[int]
    UNREGISTER_BROKER_FIELD_NUMBER: _ClassVar[int]
    CREATE_TOPICS_FIELD_NUMBER: _ClassVar[int]
    DELETE_TOPICS_FIELD_NUMBER: _ClassVar[int]
    CREATE_PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    ALTER_PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    INCREMENTAL_ALTER_CONFIGS_FIELD_NUMBER: _ClassVar[int]
    REPLACE_CONFIGS_FIELD_NUMBER: _ClassVar[int]
    ELECT_LEADERS_FIELD_NUMBER: _ClassVar[int]
    ALLOCATE_PRODUCER_IDS_FIELD_NUMBER: _ClassVar[int]
    RESERVE_PRODUCER_IDS_FIELD_NUMBER: _ClassVar[int]
    UPDATE_FEATURE_FIELD_NUMBER: _ClassVar[int]
    ALTER_PARTITION_REASSIGNMENTS_FIELD_NUMBER: _ClassVar[int]
    CREATE_ACLS_FIELD_NUMBER: _ClassVar[int]
    DELETE_ACLS_FIELD_NUMBER: _ClassVar[int]
    ALTER_SCRAM_CREDENTIALS_FIELD_NUMBER: _ClassVar[int]
    ALTER_CLIENT_QUOTAS_FIELD_NUMBER: _ClassVar[int]
    ANNOUNCE_CONTROLLER_FIELD_NUMBER: _ClassVar[int]
    ALTER_REMOTE_LOGS_FIELD_NUMBER: _ClassVar[int]
    BALANCE_REPLICAS_FIELD_NUMBER: _ClassVar[int]
    SET_DISK_FULL_FIELD_NUMBER: _ClassVar[int]
    bootstrap: Bootstrap
    register_broker: RegisterBroker
    unfence_broker: UnfenceBroker
    fence_broker: FenceBroker
    begin_controlled_shutdown: BeginControlledShutdown
    unregister_broker: UnregisterBroker
    create_topics: CreateTopics
    delete_topics: DeleteTopics
    create_partitions: CreatePartitions
    alter_partitions: AlterPartitions
    incremental_alter_configs: IncrementalAlterConfigs
    replace_configs: ReplaceConfigs
    elect_leaders: ElectLeaders
    allocate_producer_ids: AllocateProducerIds
    reserve_producer_ids: ReserveProducerIds
    update_feature: UpdateFeature
    alter_partition_reassignments: AlterPartitionReassignments
    create_acls: CreateAcls
    delete_acls: DeleteAcls
    alter_scram_credentials: AlterScramCredentials
    alter_client_quotas: AlterClientQuotas
    announce_controller: AnnounceController
    alter_remote_logs: AlterRemoteLogs
    balance_replicas: BalanceReplicas
    set_disk_full: SetDiskFull
    def __init__(self, bootstrap: _Optional[_Union[Bootstrap, _Mapping]] = ..., register_broker: _Optional[_Union[RegisterBroker, _Mapping]] = ..., unfence_broker: _Optional[_Union[UnfenceBroker, _Mapping]] = ..., fence_broker: _Optional[_Union[FenceBroker, _Mapping]] = ..., begin_controlled_shutdown: _Optional[_Union[BeginControlledShutdown, _Mapping]] = ..., unregister_broker: _Optional[_Union[UnregisterBroker, _Mapping]] = ..., create_topics: _Optional[_Union[CreateTopics, _Mapping]] = ..., delete_topics: _Optional[_Union[DeleteTopics, _Mapping]] = ..., create_partitions: _Optional[_Union[CreatePartitions, _Mapping]] = ..., alter_partitions: _Optional[_Union[AlterPartitions, _Mapping]] = ..., incremental_alter_configs: _Optional[_Union[IncrementalAlterConfigs, _Mapping]] = ..., replace_configs: _Optional[_Union[ReplaceConfigs, _Mapping]] = ..., elect_leaders: _Optional[_Union[ElectLeaders, _Mapping]] = ..., allocate_producer_ids: _Optional[_Union[AllocateProducerIds, _Mapping]] = ..., reserve_producer_ids: _Optional[_Union[ReserveProducerIds, _Mapping]] = ..., update_feature: _Optional[_Union[UpdateFeature, _Mapping]] = ..., alter_partition_reassignments: _Optional[_Union[AlterPartitionReassignments, _Mapping]] = ..., create_acls: _Optional[_Union[CreateAcls, _Mapping]] = ..., delete_acls: _Optional[_Union[DeleteAcls, _Mapping]] = ..., alter_scram_credentials: _Optional[_Union[AlterScramCredentials, _Mapping]] = ..., alter_client_quotas: _Optional[_Union[AlterClientQuotas, _Mapping]] = ..., announce_controller: _Optional[_Union[AnnounceController, _Mapping]] = ..., alter_remote_logs: _Optional[_Union[AlterRemoteLogs, _Mapping]] = ..., balance_replicas: _Optional[_Union[BalanceReplicas, _Mapping]] = ..., set_disk_full: _Optional[_Union[SetDiskFull, _Mapping]] = ...) -> None: ...

class Stamp(_message.Message):
    __slots__ = ("wall_ms", "seed", "num_partitions", "default_replication_factor", "min_insync_replicas", "unclean_leader_election_enable", "rules", "balance_enable")
    WALL_MS_FIELD_NUMBER: _ClassVar[int]
    SEED_FIELD_NUMBER: _ClassVar[int]
    NUM_PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    DEFAULT_REPLICATION_FACTOR_FIELD_NUMBER: _ClassVar[int]
    MIN_INSYNC_REPLICAS_FIELD_NUMBER: _ClassVar[int]
    UNCLEAN_LEADER_ELECTION_ENABLE_FIELD_NUMBER: _ClassVar[int]
    RULES_FIELD_NUMBER: _ClassVar[int]
    BALANCE_ENABLE_FIELD_NUMBER: _ClassVar[int]
    wall_ms: int
    seed: bytes
    num_partitions: int
    default_replication_factor: int
    min_insync_replicas: int
    unclean_leader_election_enable: bool
    rules: int
    balance_enable: bool
    def __init__(self, wall_ms: _Optional[int] = ..., seed: _Optional[bytes] = ..., num_partitions: _Optional[int] = ..., default_replication_factor: _Optional[int] = ..., min_insync_replicas: _Optional[int] = ..., unclean_leader_election_enable: bool = ..., rules: _Optional[int] = ..., balance_enable: bool = ...) -> None: ...

class CommandEnvelope(_message.Message):
    __slots__ = ("stamp", "command", "client", "sequence", "settled_below")
    STAMP_FIELD_NUMBER: _ClassVar[int]
    COMMAND_FIELD_NUMBER: _ClassVar[int]
    CLIENT_FIELD_NUMBER: _ClassVar[int]
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    SETTLED_BELOW_FIELD_NUMBER: _ClassVar[int]
    stamp: Stamp
    command: Command
    client: bytes
    sequence: int
    settled_below: int
    def __init__(self, stamp: _Optional[_Union[Stamp, _Mapping]] = ..., command: _Optional[_Union[Command, _Mapping]] = ..., client: _Optional[bytes] = ..., sequence: _Optional[int] = ..., settled_below: _Optional[int] = ...) -> None: ...

class CommandFailed(_message.Message):
    __slots__ = ("error_code", "message")
    ERROR_CODE_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    error_code: int
    message: str
    def __init__(self, error_code: _Optional[int] = ..., message: _Optional[str] = ...) -> None: ...

class Done(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class BrokerRegistered(_message.Message):
    __slots__ = ("broker_epoch",)
    BROKER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    broker_epoch: int
    def __init__(self, broker_epoch: _Optional[int] = ...) -> None: ...

class ShutdownProgress(_message.Message):
    __slots__ = ("leaders_remaining",)
    LEADERS_REMAINING_FIELD_NUMBER: _ClassVar[int]
    leaders_remaining: int
    def __init__(self, leaders_remaining: _Optional[int] = ...) -> None: ...

class CreatedTopic(_message.Message):
    __slots__ = ("name", "error_code", "error_message", "topic_id", "partitions", "replication_factor")
    NAME_FIELD_NUMBER: _ClassVar[int]
    ERROR_CODE_FIELD_NUMBER: _ClassVar[int]
    ERROR_MESSAGE_FIELD_NUMBER: _ClassVar[int]
    TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    REPLICATION_FACTOR_FIELD_NUMBER: _ClassVar[int]
    name: str
    error_code: int
    error_message: str
    topic_id: bytes
    partitions: int
    replication_factor: int
    def __init__(self, name: _Optional[str] = ..., error_code: _Optional[int] = ..., error_message: _Optional[str] = ..., topic_id: _Optional[bytes] = ..., partitions: _Optional[int] = ..., replication_factor: _Optional[int] = ...) -> None: ...

class TopicsCreated(_message.Message):
    __slots__ = ("topics",)
    TOPICS_FIELD_NUMBER: _ClassVar[int]
    topics: _containers.RepeatedCompositeFieldContainer[CreatedTopic]
    def __init__(self, topics: _Optional[_Iterable[_Union[CreatedTopic, _Mapping]]] = ...) -> None: ...

class DeletedTopic(_message.Message):
    __slots__ = ("name", "topic_id", "error_code", "error_message")
    NAME_FIELD_NUMBER: _ClassVar[int]
    TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
    ERROR_CODE_FIELD_NUMBER: _ClassVar[int]
    ERROR_MESSAGE_FIELD_NUMBER: _ClassVar[int]
    name: str
    topic_id: bytes
    error_code: int
    error_message: str
    def __init__(self, name: _Optional[str] = ..., topic_id: _Optional[bytes] = ..., error_code: _Optional[int] = ..., error_message: _Optional[str] = ...) -> None: ...

class TopicsDeleted(_message.Message):
    __slots__ = ("topics",)
    TOPICS_FIELD_NUMBER: _ClassVar[int]
    topics: _containers.RepeatedCompositeFieldContainer[DeletedTopic]
    def __init__(self, topics: _Optional[_Iterable[_Union[DeletedTopic, _Mapping]]] = ...) -> None: ...

class ExtendedTopic(_message.Message):
    __slots__ = ("name", "error_code", "error_message")
    NAME_FIELD_NUMBER: _ClassVar[int]
    ERROR_CODE_FIELD_NUMBER: _ClassVar[int]
    ERROR_MESSAGE_FIELD_NUMBER: _ClassVar[int]
    name: str
    error_code: int
    error_message: str
    def __init__(self, name: _Optional[str] = ..., error_code: _Optional[int] = ..., error_message: _Optional[str] = ...) -> None: ...

class PartitionsCreated(_message.Message):
    __slots__ = ("topics",)
    TOPICS_FIELD_NUMBER: _ClassVar[int]
    topics: _containers.RepeatedCompositeFieldContainer[ExtendedTopic]
    def __init__(self, topics: _Optional[_Iterable[_Union[ExtendedTopic, _Mapping]]] = ...) -> None: ...

class AlteredPartition(_message.Message):
    __slots__ = ("topic_id", "partition", "error_code", "leader", "leader_epoch", "isr", "recovery_state", "partition_epoch")
    TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    ERROR_CODE_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    LEADER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    ISR_FIELD_NUMBER: _ClassVar[int]
    RECOVERY_STATE_FIELD_NUMBER: _ClassVar[int]
    PARTITION_EPOCH_FIELD_NUMBER: _ClassVar[int]
    topic_id: bytes
    partition: int
    error_code: int
    leader: int
    leader_epoch: int
    isr: _containers.RepeatedScalarFieldContainer[int]
    recovery_state: int
    partition_epoch: int
    def __init__(self, topic_id: _Optional[bytes] = ..., partition: _Optional[int] = ..., error_code: _Optional[int] = ..., leader: _Optional[int] = ..., leader_epoch: _Optional[int] = ..., isr: _Optional[_Iterable[int]] = ..., recovery_state: _Optional[int] = ..., partition_epoch: _Optional[int] = ...) -> None: ...

class PartitionsAltered(_message.Message):
    __slots__ = ("partitions",)
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    partitions: _containers.RepeatedCompositeFieldContainer[AlteredPartition]
    def __init__(self, partitions: _Optional[_Iterable[_Union[AlteredPartition, _Mapping]]] = ...) -> None: ...

class AlteredConfigs(_message.Message):
    __slots__ = ("resource_type", "resource_name", "error_code", "error_message")
    RESOURCE_TYPE_FIELD_NUMBER: _ClassVar[int]
    RESOURCE_NAME_FIELD_NUMBER: _ClassVar[int]
    ERROR_CODE_FIELD_NUMBER: _ClassVar[int]
    ERROR_MESSAGE_FIELD_NUMBER: _ClassVar[int]
    resource_type: int
    resource_name: str
    error_code: int
    error_message: str
    def __init__(self, resource_type: _Optional[int] = ..., resource_name: _Optional[str] = ..., error_code: _Optional[int] = ..., error_message: _Optional[str] = ...) -> None: ...

class ConfigsAltered(_message.Message):
    __slots__ = ("resources",)
    RESOURCES_FIELD_NUMBER: _ClassVar[int]
    resources: _containers.RepeatedCompositeFieldContainer[AlteredConfigs]
    def __init__(self, resources: _Optional[_Iterable[_Union[AlteredConfigs, _Mapping]]] = ...) -> None: ...

class ElectedLeader(_message.Message):
    __slots__ = ("topic", "partition", "error_code", "error_message")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    ERROR_CODE_FIELD_NUMBER: _ClassVar[int]
    ERROR_MESSAGE_FIELD_NUMBER: _ClassVar[int]
    topic: str
    partition: int
    error_code: int
    error_message: str
    def __init__(self, topic: _Optional[str] = ..., partition: _Optional[int] = ..., error_code: _Optional[int] = ..., error_message: _Optional[str] = ...) -> None: ...

class LeadersElected(_message.Message):
    __slots__ = ("partitions",)
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    partitions: _containers.RepeatedCompositeFieldContainer[ElectedLeader]
    def __init__(self, partitions: _Optional[_Iterable[_Union[ElectedLeader, _Mapping]]] = ...) -> None: ...

class ReassignedPartition(_message.Message):
    __slots__ = ("topic", "partition", "error_code", "error_message")
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    ERROR_CODE_FIELD_NUMBER: _ClassVar[int]
    ERROR_MESSAGE_FIELD_NUMBER: _ClassVar[int]
    topic: str
    partition: int
    error_code: int
    error_message: str
    def __init__(self, topic: _Optional[str] = ..., partition: _Optional[int] = ..., error_code: _Optional[int] = ..., error_message: _Optional[str] = ...) -> None: ...

class PartitionsReassigned(_message.Message):
    __slots__ = ("partitions",)
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    partitions: _containers.RepeatedCompositeFieldContainer[ReassignedPartition]
    def __init__(self, partitions: _Optional[_Iterable[_Union[ReassignedPartition, _Mapping]]] = ...) -> None: ...

class ProducerIdBlock(_message.Message):
    __slots__ = ("first_producer_id", "count")
    FIRST_PRODUCER_ID_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    first_producer_id: int
    count: int
    def __init__(self, first_producer_id: _Optional[int] = ..., count: _Optional[int] = ...) -> None: ...

class Outcome(_message.Message):
    __slots__ = ("error_code", "error_message")
    ERROR_CODE_FIELD_NUMBER: _ClassVar[int]
    ERROR_MESSAGE_FIELD_NUMBER: _ClassVar[int]
    error_code: int
    error_message: str
    def __init__(self, error_code: _Optional[int] = ..., error_message: _Optional[str] = ...) -> None: ...

class Outcomes(_message.Message):
    __slots__ = ("items",)
    ITEMS_FIELD_NUMBER: _ClassVar[int]
    items: _containers.RepeatedCompositeFieldContainer[Outcome]
    def __init__(self, items: _Optional[_Iterable[_Union[Outcome, _Mapping]]] = ...) -> None: ...

class DeletedAcls(_message.Message):
    __slots__ = ("acls",)
    ACLS_FIELD_NUMBER: _ClassVar[int]
    acls: _containers.RepeatedCompositeFieldContainer[Acl]
    def __init__(self, acls: _Optional[_Iterable[_Union[Acl, _Mapping]]] = ...) -> None: ...

class AclsDeleted(_message.Message):
    __slots__ = ("filters",)
    FILTERS_FIELD_NUMBER: _ClassVar[int]
    filters: _containers.RepeatedCompositeFieldContainer[DeletedAcls]
    def __init__(self, filters: _Optional[_Iterable[_Union[DeletedAcls, _Mapping]]] = ...) -> None: ...

class CommandResult(_message.Message):
    __slots__ = ("command_failed", "done", "broker_registered", "shutdown_progress", "topics_created", "topics_deleted", "partitions_created", "partitions_altered", "configs_altered", "leaders_elected", "producer_id_block", "partitions_reassigned", "outcomes", "acls_deleted")
    COMMAND_FAILED_FIELD_NUMBER: _ClassVar[int]
    DONE_FIELD_NUMBER: _ClassVar[int]
    BROKER_REGISTERED_FIELD_NUMBER: _ClassVar[int]
    SHUTDOWN_PROGRESS_FIELD_NUMBER: _ClassVar[int]
    TOPICS_CREATED_FIELD_NUMBER: _ClassVar[int]
    TOPICS_DELETED_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_CREATED_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_ALTERED_FIELD_NUMBER: _ClassVar[int]
    CONFIGS_ALTERED_FIELD_NUMBER: _ClassVar[int]
    LEADERS_ELECTED_FIELD_NUMBER: _ClassVar[int]
    PRODUCER_ID_BLOCK_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_REASSIGNED_FIELD_NUMBER: _ClassVar[int]
    OUTCOMES_FIELD_NUMBER: _ClassVar[int]
    ACLS_DELETED_FIELD_NUMBER: _ClassVar[int]
    command_failed: CommandFailed
    done: Done
    broker_registered: BrokerRegistered
    shutdown_progress: ShutdownProgress
    topics_created: TopicsCreated
    topics_deleted: TopicsDeleted
    partitions_created: PartitionsCreated
    partitions_altered: PartitionsAltered
    configs_altered: ConfigsAltered
    leaders_elected: LeadersElected
    producer_id_block: ProducerIdBlock
    partitions_reassigned: PartitionsReassigned
    outcomes: Outcomes
    acls_deleted: AclsDeleted
    def __init__(self, command_failed: _Optional[_Union[CommandFailed, _Mapping]] = ..., done: _Optional[_Union[Done, _Mapping]] = ..., broker_registered: _Optional[_Union[BrokerRegistered, _Mapping]] = ..., shutdown_progress: _Optional[_Union[ShutdownProgress, _Mapping]] = ..., topics_created: _Optional[_Union[TopicsCreated, _Mapping]] = ..., topics_deleted: _Optional[_Union[TopicsDeleted, _Mapping]] = ..., partitions_created: _Optional[_Union[PartitionsCreated, _Mapping]] = ..., partitions_altered: _Optional[_Union[PartitionsAltered, _Mapping]] = ..., configs_altered: _Optional[_Union[ConfigsAltered, _Mapping]] = ..., leaders_elected: _Optional[_Union[LeadersElected, _Mapping]] = ..., producer_id_block: _Optional[_Union[ProducerIdBlock, _Mapping]] = ..., partitions_reassigned: _Optional[_Union[PartitionsReassigned, _Mapping]] = ..., outcomes: _Optional[_Union[Outcomes, _Mapping]] = ..., acls_deleted: _Optional[_Union[AclsDeleted, _Mapping]] = ...) -> None: ...

class AppliedCommand(_message.Message):
    __slots__ = ("offset", "result")
    OFFSET_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    offset: int
    result: CommandResult
    def __init__(self, offset: _Optional[int] = ..., result: _Optional[_Union[CommandResult, _Mapping]] = ...) -> None: ...

class SubmitRequest(_message.Message):
    __slots__ = ("client", "sequence", "settled_below", "command", "wait_applied_ms", "timeout_ms")
    CLIENT_FIELD_NUMBER: _ClassVar[int]
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    SETTLED_BELOW_FIELD_NUMBER: _ClassVar[int]
    COMMAND_FIELD_NUMBER: _ClassVar[int]
    WAIT_APPLIED_MS_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    client: bytes
    sequence: int
    settled_below: int
    command: Command
    wait_applied_ms: int
    timeout_ms: int
    def __init__(self, client: _Optional[bytes] = ..., sequence: _Optional[int] = ..., settled_below: _Optional[int] = ..., command: _Optional[_Union[Command, _Mapping]] = ..., wait_applied_ms: _Optional[int] = ..., timeout_ms: _Optional[int] = ...) -> None: ...

class NotController(_message.Message):
    __slots__ = ("leader_id",)
    LEADER_ID_FIELD_NUMBER: _ClassVar[int]
    leader_id: int
    def __init__(self, leader_id: _Optional[int] = ...) -> None: ...

class Overloaded(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class OutcomeUnknown(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class SubmitOutcome(_message.Message):
    __slots__ = ("applied_command", "not_controller", "overloaded", "outcome_unknown")
    APPLIED_COMMAND_FIELD_NUMBER: _ClassVar[int]
    NOT_CONTROLLER_FIELD_NUMBER: _ClassVar[int]
    OVERLOADED_FIELD_NUMBER: _ClassVar[int]
    OUTCOME_UNKNOWN_FIELD_NUMBER: _ClassVar[int]
    applied_command: AppliedCommand
    not_controller: NotController
    overloaded: Overloaded
    outcome_unknown: OutcomeUnknown
    def __init__(self, applied_command: _Optional[_Union[AppliedCommand, _Mapping]] = ..., not_controller: _Optional[_Union[NotController, _Mapping]] = ..., overloaded: _Optional[_Union[Overloaded, _Mapping]] = ..., outcome_unknown: _Optional[_Union[OutcomeUnknown, _Mapping]] = ...) -> None: ...

class SubmitResponse(_message.Message):
    __slots__ = ("outcome",)
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    outcome: SubmitOutcome
    def __init__(self, outcome: _Optional[_Union[SubmitOutcome, _Mapping]] = ...) -> None: ...

class WatchRequest(_message.Message):
    __slots__ = ("offset",)
    OFFSET_FIELD_NUMBER: _ClassVar[int]
    offset: int
    def __init__(self, offset: _Optional[int] = ...) -> None: ...

class WatchUpdate(_message.Message):
    __slots__ = ("snapshot", "entries")
    SNAPSHOT_FIELD_NUMBER: _ClassVar[int]
    ENTRIES_FIELD_NUMBER: _ClassVar[int]
    snapshot: bytes
    entries: _containers.RepeatedScalarFieldContainer[bytes]
    def __init__(self, snapshot: _Optional[bytes] = ..., entries: _Optional[_Iterable[bytes]] = ...) -> None: ...

class WatchChunk(_message.Message):
    __slots__ = ("data", "last")
    DATA_FIELD_NUMBER: _ClassVar[int]
    LAST_FIELD_NUMBER: _ClassVar[int]
    data: bytes
    last: bool
    def __init__(self, data: _Optional[bytes] = ..., last: bool = ...) -> None: ...

class Heartbeat(_message.Message):
    __slots__ = ("broker_id", "incarnation_id", "broker_epoch", "applied_offset", "wants_shutdown", "logs", "is_short_of_space", "unreachable_brokers", "stalled_followers", "impairments", "faster_brokers")
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_ID_FIELD_NUMBER: _ClassVar[int]
    BROKER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    APPLIED_OFFSET_FIELD_NUMBER: _ClassVar[int]
    WANTS_SHUTDOWN_FIELD_NUMBER: _ClassVar[int]
    LOGS_FIELD_NUMBER: _ClassVar[int]
    IS_SHORT_OF_SPACE_FIELD_NUMBER: _ClassVar[int]
    UNREACHABLE_BROKERS_FIELD_NUMBER: _ClassVar[int]
    STALLED_FOLLOWERS_FIELD_NUMBER: _ClassVar[int]
    IMPAIRMENTS_FIELD_NUMBER: _ClassVar[int]
    FASTER_BROKERS_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    incarnation_id: bytes
    broker_epoch: int
    applied_offset: int
    wants_shutdown: bool
    logs: _containers.RepeatedCompositeFieldContainer[LogReport]
    is_short_of_space: bool
    unreachable_brokers: _containers.RepeatedScalarFieldContainer[int]
    stalled_followers: _containers.RepeatedScalarFieldContainer[int]
    impairments: Impairments
    faster_brokers: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, broker_id: _Optional[int] = ..., incarnation_id: _Optional[bytes] = ..., broker_epoch: _Optional[int] = ..., applied_offset: _Optional[int] = ..., wants_shutdown: bool = ..., logs: _Optional[_Iterable[_Union[LogReport, _Mapping]]] = ..., is_short_of_space: bool = ..., unreachable_brokers: _Optional[_Iterable[int]] = ..., stalled_followers: _Optional[_Iterable[int]] = ..., impairments: _Optional[_Union[Impairments, _Mapping]] = ..., faster_brokers: _Optional[_Iterable[int]] = ...) -> None: ...

class Impairments(_message.Message):
    __slots__ = ("is_out_of_descriptors", "lacks_store")
    IS_OUT_OF_DESCRIPTORS_FIELD_NUMBER: _ClassVar[int]
    LACKS_STORE_FIELD_NUMBER: _ClassVar[int]
    is_out_of_descriptors: bool
    lacks_store: bool
    def __init__(self, is_out_of_descriptors: bool = ..., lacks_store: bool = ...) -> None: ...

class HeartbeatAnswer(_message.Message):
    __slots__ = ("registered", "fenced", "shutdown_allowed", "controllers")
    REGISTERED_FIELD_NUMBER: _ClassVar[int]
    FENCED_FIELD_NUMBER: _ClassVar[int]
    SHUTDOWN_ALLOWED_FIELD_NUMBER: _ClassVar[int]
    CONTROLLERS_FIELD_NUMBER: _ClassVar[int]
    registered: bool
    fenced: bool
    shutdown_allowed: bool
    controllers: _containers.RepeatedCompositeFieldContainer[ControllerAddress]
    def __init__(self, registered: bool = ..., fenced: bool = ..., shutdown_allowed: bool = ..., controllers: _Optional[_Iterable[_Union[ControllerAddress, _Mapping]]] = ...) -> None: ...

class StatusRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class VoterStatus(_message.Message):
    __slots__ = ("voter_id", "log_end_offset", "heard_ms", "caught_up_ms", "has_other_history")
    VOTER_ID_FIELD_NUMBER: _ClassVar[int]
    LOG_END_OFFSET_FIELD_NUMBER: _ClassVar[int]
    HEARD_MS_FIELD_NUMBER: _ClassVar[int]
    CAUGHT_UP_MS_FIELD_NUMBER: _ClassVar[int]
    HAS_OTHER_HISTORY_FIELD_NUMBER: _ClassVar[int]
    voter_id: int
    log_end_offset: int
    heard_ms: int
    caught_up_ms: int
    has_other_history: bool
    def __init__(self, voter_id: _Optional[int] = ..., log_end_offset: _Optional[int] = ..., heard_ms: _Optional[int] = ..., caught_up_ms: _Optional[int] = ..., has_other_history: bool = ...) -> None: ...

class StatusResponse(_message.Message):
    __slots__ = ("node_id", "active", "leader_id", "term", "applied_index", "metadata_offset", "cluster_id", "voters", "joining", "observers", "controllers", "wall_ms")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    ACTIVE_FIELD_NUMBER: _ClassVar[int]
    LEADER_ID_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    APPLIED_INDEX_FIELD_NUMBER: _ClassVar[int]
    METADATA_OFFSET_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    VOTERS_FIELD_NUMBER: _ClassVar[int]
    JOINING_FIELD_NUMBER: _ClassVar[int]
    OBSERVERS_FIELD_NUMBER: _ClassVar[int]
    CONTROLLERS_FIELD_NUMBER: _ClassVar[int]
    WALL_MS_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    active: bool
    leader_id: int
    term: int
    applied_index: int
    metadata_offset: int
    cluster_id: str
    voters: _containers.RepeatedCompositeFieldContainer[VoterStatus]
    joining: bool
    observers: _containers.RepeatedCompositeFieldContainer[VoterStatus]
    controllers: _containers.RepeatedCompositeFieldContainer[ControllerAddress]
    wall_ms: int
    def __init__(self, node_id: _Optional[int] = ..., active: bool = ..., leader_id: _Optional[int] = ..., term: _Optional[int] = ..., applied_index: _Optional[int] = ..., metadata_offset: _Optional[int] = ..., cluster_id: _Optional[str] = ..., voters: _Optional[_Iterable[_Union[VoterStatus, _Mapping]]] = ..., joining: bool = ..., observers: _Optional[_Iterable[_Union[VoterStatus, _Mapping]]] = ..., controllers: _Optional[_Iterable[_Union[ControllerAddress, _Mapping]]] = ..., wall_ms: _Optional[int] = ...) -> None: ...

class ControllerAddress(_message.Message):
    __slots__ = ("controller_id", "endpoint", "is_voter")
    CONTROLLER_ID_FIELD_NUMBER: _ClassVar[int]
    ENDPOINT_FIELD_NUMBER: _ClassVar[int]
    IS_VOTER_FIELD_NUMBER: _ClassVar[int]
    controller_id: int
    endpoint: Endpoint
    is_voter: bool
    def __init__(self, controller_id: _Optional[int] = ..., endpoint: _Optional[_Union[Endpoint, _Mapping]] = ..., is_voter: bool = ...) -> None: ...

class ChangeVotersRequest(_message.Message):
    __slots__ = ("controller_id", "is_addition")
    CONTROLLER_ID_FIELD_NUMBER: _ClassVar[int]
    IS_ADDITION_FIELD_NUMBER: _ClassVar[int]
    controller_id: int
    is_addition: bool
    def __init__(self, controller_id: _Optional[int] = ..., is_addition: bool = ...) -> None: ...

class ChecksumsRequest(_message.Message):
    __slots__ = ("after_index",)
    AFTER_INDEX_FIELD_NUMBER: _ClassVar[int]
    after_index: int
    def __init__(self, after_index: _Optional[int] = ...) -> None: ...

class DecisionChecksum(_message.Message):
    __slots__ = ("index", "command", "records")
    INDEX_FIELD_NUMBER: _ClassVar[int]
    COMMAND_FIELD_NUMBER: _ClassVar[int]
    RECORDS_FIELD_NUMBER: _ClassVar[int]
    index: int
    command: int
    records: int
    def __init__(self, index: _Optional[int] = ..., command: _Optional[int] = ..., records: _Optional[int] = ...) -> None: ...

class ChecksumsResponse(_message.Message):
    __slots__ = ("checksums", "last_index")
    CHECKSUMS_FIELD_NUMBER: _ClassVar[int]
    LAST_INDEX_FIELD_NUMBER: _ClassVar[int]
    checksums: _containers.RepeatedCompositeFieldContainer[DecisionChecksum]
    last_index: int
    def __init__(self, checksums: _Optional[_Iterable[_Union[DecisionChecksum, _Mapping]]] = ..., last_index: _Optional[int] = ...) -> None: ...

class ProbeRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ProbeResponse(_message.Message):
    __slots__ = ("broker_id", "incarnation_id")
    BROKER_ID_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_ID_FIELD_NUMBER: _ClassVar[int]
    broker_id: int
    incarnation_id: bytes
    def __init__(self, broker_id: _Optional[int] = ..., incarnation_id: _Optional[bytes] = ...) -> None: ...
