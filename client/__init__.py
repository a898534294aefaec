"""An asyncio client for Kafka-compatible clusters: `Producer`, `Consumer`, `ShareConsumer`, `Table` and `Admin`.

Works with Blumfeld and Apache Kafka. `client.sync` has blocking versions of these classes. The names below are
imported on first use, so a command that only lists topics does not load the producer.
"""

from importlib import import_module
from typing import TYPE_CHECKING

from cluster import PACKAGE_PREFIX

if TYPE_CHECKING:
    from client.admin.access_checks import AccessCheck as AccessCheck
    from client.admin.admin import Admin as Admin
    from client.admin.admin import AlterOperation as AlterOperation
    from client.admin.admin import ConfigChange as ConfigChange
    from client.admin.admin import ConfigEntry as ConfigEntry
    from client.admin.admin import ConfigResource as ConfigResource
    from client.admin.admin import ConfigSource as ConfigSource
    from client.admin.admin import CreatedTopic as CreatedTopic
    from client.admin.admin import NewTopic as NewTopic
    from client.admin.admin import ResourceType as ResourceType
    from client.admin.cluster import DamagedOffsets as DamagedOffsets
    from client.admin.cluster import ElectionType as ElectionType
    from client.admin.cluster import LogDir as LogDir
    from client.admin.cluster import Reassignment as Reassignment
    from client.admin.cluster import ReplicaSize as ReplicaSize
    from client.admin.cluster import TieredLog as TieredLog
    from client.admin.features import FeatureDescription as FeatureDescription
    from client.admin.groups import GroupDescription as GroupDescription
    from client.admin.groups import GroupListing as GroupListing
    from client.admin.groups import GroupMember as GroupMember
    from client.admin.groups import PartitionLag as PartitionLag
    from client.admin.groups import RebalanceEvent as RebalanceEvent
    from client.admin.history import Decision as Decision
    from client.admin.quorum import QuorumDescription as QuorumDescription
    from client.admin.quorum import Voter as Voter
    from client.admin.quotas import ClientQuota as ClientQuota
    from client.admin.share_groups import ShareProgress as ShareProgress
    from client.admin.transactions import ActiveProducer as ActiveProducer
    from client.admin.transactions import HangingTransaction as HangingTransaction
    from client.admin.transactions import TransactionDescription as TransactionDescription
    from client.admin.transactions import TransactionListing as TransactionListing
    from client.admin.users import NewScramCredential as NewScramCredential
    from client.admin.users import ScramCredentialInfo as ScramCredentialInfo
    from client.config import Setting as Setting
    from client.consumer.consumer import CommitCallback as CommitCallback
    from client.consumer.consumer import Consumer as Consumer
    from client.consumer.decoder import DeserializationError as DeserializationError
    from client.consumer.health import ConsumerHealth as ConsumerHealth
    from client.consumer.health import PartitionHealth as PartitionHealth
    from client.consumer.record_reader import ConsumerRecord as ConsumerRecord
    from client.consumer.subscription import RebalanceListener as RebalanceListener
    from client.consumer.subscription import SubscriptionPattern as SubscriptionPattern
    from client.errors import AbortableError as AbortableError
    from client.errors import AuthenticationError as AuthenticationError
    from client.errors import BadRecord as BadRecord
    from client.errors import ClientError as ClientError
    from client.errors import FatalError as FatalError
    from client.errors import RetryLater as RetryLater
    from client.group.membership import Identity as Identity
    from client.network.metadata import Broker as Broker
    from client.network.metadata import ClusterDescription as ClusterDescription
    from client.network.metadata import PartitionMetadata as PartitionMetadata
    from client.network.metadata import TopicMetadata as TopicMetadata
    from client.offsets import OffsetAndMetadata as OffsetAndMetadata
    from client.offsets import OffsetAndTimestamp as OffsetAndTimestamp
    from client.producer.delivery import Counters as Counters
    from client.producer.delivery import Delivery as Delivery
    from client.producer.delivery import OnDelivery as OnDelivery
    from client.producer.delivery import RecordMetadata as RecordMetadata
    from client.producer.encoder import HeaderPairs as HeaderPairs
    from client.producer.intake import Partitioner as Partitioner
    from client.producer.partitioner import crc32_partitioner as crc32_partitioner
    from client.producer.producer import Producer as Producer
    from client.producer.sequence_history import ProducerId as ProducerId
    from client.schemas.records.serializers import Avro as Avro
    from client.schemas.records.serializers import JsonSchema as JsonSchema
    from client.schemas.records.serializers import Protobuf as Protobuf
    from client.schemas.registry import SchemaReference as SchemaReference
    from client.schemas.registry import SchemaRegistry as SchemaRegistry
    from client.schemas.registry import SchemaRegistryError as SchemaRegistryError
    from client.schemas.registry import SchemaText as SchemaText
    from client.schemas.registry import SchemaVersion as SchemaVersion
    from client.serializers import Deserializer as Deserializer
    from client.serializers import Json as Json
    from client.serializers import SerializationContext as SerializationContext
    from client.serializers import Serializer as Serializer
    from client.settings_loader import ClientSettings as ClientSettings
    from client.settings_loader import load_settings as load_settings
    from client.share.consumer import ShareConsumer as ShareConsumer
    from client.share.record import ShareRecord as ShareRecord
    from client.table.table import Table as Table
    from cluster.config.values import ConfigError as ConfigError
    from cluster.errors import ErrorCode as ErrorCode
    from cluster.errors import KafkaError as KafkaError
    from cluster.ids import Endpoint as Endpoint
    from cluster.ids import TopicPartition as TopicPartition
    from cluster.metadata.log_ends import LogEnd as LogEnd
    from cluster.records.batch import TimestampType as TimestampType
    from cluster.records.record import Headers as Headers
    from cluster.security.acls import Access as Access
    from cluster.security.acls import AccessReason as AccessReason
    from cluster.security.acls import Acl as Acl
    from cluster.security.acls import AclFilter as AclFilter
    from cluster.security.acls import AclOperation as AclOperation
    from cluster.security.acls import AclResourceType as AclResourceType
    from cluster.security.acls import PatternType as PatternType
    from cluster.security.acls import Permission as Permission
    from cluster.security.scram import ScramMechanism as ScramMechanism

#: The version of the distribution. The client also reports it to brokers (KIP-511).
VERSION = "0.15.0"

#: Module -> the names that are exported from it.
_MODULES = {
    "client.admin.admin": (
        "Admin",
        "AlterOperation",
        "ConfigChange",
        "ConfigEntry",
        "ConfigResource",
        "ConfigSource",
        "CreatedTopic",
        "NewTopic",
        "ResourceType",
    ),
    "client.admin.cluster": ("DamagedOffsets", "ElectionType", "LogDir", "Reassignment", "ReplicaSize", "TieredLog"),
    "client.admin.features": ("FeatureDescription",),
    "client.admin.groups": ("GroupDescription", "GroupListing", "GroupMember", "PartitionLag", "RebalanceEvent"),
    "client.admin.access_checks": ("AccessCheck",),
    "client.admin.history": ("Decision",),
    "client.admin.quorum": ("QuorumDescription", "Voter"),
    "client.admin.quotas": ("ClientQuota",),
    "client.admin.share_groups": ("ShareProgress",),
    "client.admin.transactions": (
        "ActiveProducer",
        "HangingTransaction",
        "TransactionDescription",
        "TransactionListing",
    ),
    "client.admin.users": ("NewScramCredential", "ScramCredentialInfo"),
    "client.config": ("Setting",),
    "client.consumer.consumer": ("CommitCallback", "Consumer"),
    "client.consumer.decoder": ("DeserializationError",),
    "client.consumer.health": ("ConsumerHealth", "PartitionHealth"),
    "client.consumer.record_reader": ("ConsumerRecord",),
    "client.consumer.subscription": ("RebalanceListener", "SubscriptionPattern"),
    "client.errors": ("AbortableError", "AuthenticationError", "BadRecord", "ClientError", "FatalError", "RetryLater"),
    "client.group.membership": ("Identity",),
    "client.network.metadata": ("Broker", "ClusterDescription", "PartitionMetadata", "TopicMetadata"),
    "client.offsets": ("OffsetAndMetadata", "OffsetAndTimestamp"),
    "client.producer.sequence_history": ("ProducerId",),
    "client.producer.delivery": ("Counters", "Delivery", "OnDelivery", "RecordMetadata"),
    "client.producer.encoder": ("HeaderPairs",),
    "client.producer.intake": ("Partitioner",),
    "client.producer.partitioner": ("crc32_partitioner",),
    "client.producer.producer": ("Producer",),
    "client.schemas.records.serializers": ("Avro", "JsonSchema", "Protobuf"),
    "client.schemas.registry": (
        "SchemaReference",
        "SchemaRegistry",
        "SchemaRegistryError",
        "SchemaText",
        "SchemaVersion",
    ),
    "client.serializers": ("Deserializer", "Json", "SerializationContext", "Serializer"),
    "client.settings_loader": ("ClientSettings", "load_settings"),
    "client.share.consumer": ("ShareConsumer",),
    "client.share.record": ("ShareRecord",),
    "client.table.table": ("Table",),
    "cluster.config.values": ("ConfigError",),
    "cluster.errors": ("ErrorCode", "KafkaError"),
    "cluster.ids": ("Endpoint", "TopicPartition"),
    "cluster.metadata.log_ends": ("LogEnd",),
    "cluster.records.batch": ("TimestampType",),
    "cluster.records.record": ("Headers",),
    "cluster.security.acls": (
        "Access",
        "AccessReason",
        "Acl",
        "AclFilter",
        "AclOperation",
        "AclResourceType",
        "PatternType",
        "Permission",
    ),
    "cluster.security.scram": ("ScramMechanism",),
}
_EXPORTS = {name: module for module, names in _MODULES.items() for name in names}

# A type checker cannot evaluate `__all__`, and with `__getattr__` it would accept any attribute name.
if not TYPE_CHECKING:
    __all__ = sorted(_EXPORTS)

    def __getattr__(name):
        if name not in _EXPORTS:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return getattr(import_module(PACKAGE_PREFIX + _EXPORTS[name]), name)
