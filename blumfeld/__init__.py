"""The public Python API: `Producer`, `Consumer`, `ShareConsumer` and `Admin` on asyncio, for any Kafka cluster.

`blumfeld.sync` has blocking versions of these classes, and `blumfeld.testing` starts a cluster for a test.
"""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from client import AbortableError as AbortableError
    from client import Acl as Acl
    from client import AclFilter as AclFilter
    from client import AclOperation as AclOperation
    from client import AclResourceType as AclResourceType
    from client import ActiveProducer as ActiveProducer
    from client import Admin as Admin
    from client import AlterOperation as AlterOperation
    from client import AuthenticationError as AuthenticationError
    from client import Avro as Avro
    from client import Broker as Broker
    from client import ClientError as ClientError
    from client import ClientQuota as ClientQuota
    from client import ClusterDescription as ClusterDescription
    from client import CommitCallback as CommitCallback
    from client import ConfigChange as ConfigChange
    from client import ConfigEntry as ConfigEntry
    from client import ConfigError as ConfigError
    from client import ConfigResource as ConfigResource
    from client import ConfigSource as ConfigSource
    from client import Consumer as Consumer
    from client import ConsumerRecord as ConsumerRecord
    from client import Counters as Counters
    from client import CreatedTopic as CreatedTopic
    from client import DamagedOffsets as DamagedOffsets
    from client import Decision as Decision
    from client import Delivery as Delivery
    from client import DeserializationError as DeserializationError
    from client import Deserializer as Deserializer
    from client import ElectionType as ElectionType
    from client import Endpoint as Endpoint
    from client import ErrorCode as ErrorCode
    from client import FatalError as FatalError
    from client import FeatureDescription as FeatureDescription
    from client import GroupDescription as GroupDescription
    from client import GroupListing as GroupListing
    from client import GroupMember as GroupMember
    from client import HangingTransaction as HangingTransaction
    from client import HeaderPairs as HeaderPairs
    from client import Headers as Headers
    from client import Identity as Identity
    from client import Json as Json
    from client import JsonSchema as JsonSchema
    from client import KafkaError as KafkaError
    from client import LogDir as LogDir
    from client import LogEnd as LogEnd
    from client import NewScramCredential as NewScramCredential
    from client import NewTopic as NewTopic
    from client import OffsetAndMetadata as OffsetAndMetadata
    from client import OffsetAndTimestamp as OffsetAndTimestamp
    from client import OnDelivery as OnDelivery
    from client import Partitioner as Partitioner
    from client import PartitionLag as PartitionLag
    from client import PartitionMetadata as PartitionMetadata
    from client import PatternType as PatternType
    from client import Permission as Permission
    from client import Producer as Producer
    from client import ProducerId as ProducerId
    from client import Protobuf as Protobuf
    from client import QuorumDescription as QuorumDescription
    from client import Reassignment as Reassignment
    from client import RebalanceEvent as RebalanceEvent
    from client import RebalanceListener as RebalanceListener
    from client import RecordMetadata as RecordMetadata
    from client import ReplicaSize as ReplicaSize
    from client import ResourceType as ResourceType
    from client import SchemaReference as SchemaReference
    from client import SchemaRegistry as SchemaRegistry
    from client import SchemaRegistryError as SchemaRegistryError
    from client import SchemaText as SchemaText
    from client import SchemaVersion as SchemaVersion
    from client import ScramCredentialInfo as ScramCredentialInfo
    from client import ScramMechanism as ScramMechanism
    from client import SerializationContext as SerializationContext
    from client import Serializer as Serializer
    from client import Setting as Setting
    from client import ShareConsumer as ShareConsumer
    from client import ShareProgress as ShareProgress
    from client import ShareRecord as ShareRecord
    from client import SubscriptionPattern as SubscriptionPattern
    from client import TieredLog as TieredLog
    from client import TimestampType as TimestampType
    from client import TopicMetadata as TopicMetadata
    from client import TopicPartition as TopicPartition
    from client import TransactionDescription as TransactionDescription
    from client import TransactionListing as TransactionListing
    from client import Voter as Voter
    from client import crc32_partitioner as crc32_partitioner

    __version__: str
else:

    def __getattr__(name):
        """Import each public name on first use."""
        from client import VERSION, __all__
        from client import __getattr__ as find

        return {"__version__": VERSION, "__all__": __all__}.get(name) or find(name)
