"""An asyncio client for Kafka-compatible clusters: `Producer`, `Consumer`, `ShareConsumer` and `Admin`.

Works with Blumfeld and Apache Kafka. `client.sync` has blocking versions of these classes. The names below are
imported on first use, so a command that only lists topics does not load the producer.
"""

from importlib import import_module
from typing import TYPE_CHECKING

from cluster import moved_modules

if TYPE_CHECKING:
    from client.admin.admin import Admin as Admin
    from client.admin.admin import NewTopic as NewTopic
    from client.admin.quotas import ClientQuota as ClientQuota
    from client.admin.users import NewScramCredential as NewScramCredential
    from client.consumer.consumer import Consumer as Consumer
    from client.consumer.record_reader import ConsumerRecord as ConsumerRecord
    from client.consumer.subscription import RebalanceListener as RebalanceListener
    from client.consumer.subscription import SubscriptionPattern as SubscriptionPattern
    from client.errors import AbortableError as AbortableError
    from client.errors import AuthenticationError as AuthenticationError
    from client.errors import ClientError as ClientError
    from client.errors import FatalError as FatalError
    from client.offsets import OffsetAndMetadata as OffsetAndMetadata
    from client.producer.delivery import Delivery as Delivery
    from client.producer.delivery import RecordMetadata as RecordMetadata
    from client.producer.producer import Producer as Producer
    from client.share.consumer import ShareConsumer as ShareConsumer
    from client.share.record import ShareRecord as ShareRecord
    from cluster.config.values import ConfigError as ConfigError
    from cluster.errors import ErrorCode as ErrorCode
    from cluster.errors import KafkaError as KafkaError
    from cluster.ids import TopicPartition as TopicPartition
    from cluster.security.acls import Acl as Acl
    from cluster.security.acls import AclFilter as AclFilter
    from cluster.security.acls import AclOperation as AclOperation
    from cluster.security.acls import AclResourceType as AclResourceType
    from cluster.security.acls import PatternType as PatternType
    from cluster.security.acls import Permission as Permission
    from cluster.security.scram import ScramMechanism as ScramMechanism

#: The version of the distribution. The client also reports it to brokers (KIP-511).
VERSION = "0.3.0"

#: Exported name -> the module of this package that defines it.
_EXPORTS = {
    "AbortableError": "errors",
    "Acl": "admin.acls",
    "AclFilter": "admin.acls",
    "AclOperation": "admin.acls",
    "AclResourceType": "admin.acls",
    "Admin": "admin.admin",
    "AuthenticationError": "errors",
    "ClientError": "errors",
    "ClientQuota": "admin.quotas",
    "ConfigError": "config",
    "Consumer": "consumer.consumer",
    "ConsumerRecord": "consumer.record_reader",
    "Delivery": "producer.delivery",
    "ErrorCode": "errors",
    "FatalError": "errors",
    "KafkaError": "errors",
    "NewScramCredential": "admin.users",
    "NewTopic": "admin.admin",
    "OffsetAndMetadata": "offsets",
    "PatternType": "admin.acls",
    "Permission": "admin.acls",
    "Producer": "producer.producer",
    "RebalanceListener": "consumer.subscription",
    "RecordMetadata": "producer.delivery",
    "ScramMechanism": "admin.users",
    "ShareConsumer": "share.consumer",
    "ShareRecord": "share.record",
    "SubscriptionPattern": "consumer.subscription",
    "TopicPartition": "offsets",
}
__all__ = sorted(_EXPORTS)

moved_modules.install()

if not TYPE_CHECKING:  # otherwise a type checker would accept any attribute name

    def __getattr__(name):
        if name not in _EXPORTS:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return getattr(import_module(f"{__name__}.{_EXPORTS[name]}"), name)
