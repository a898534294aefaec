"""The Python client of Kafka-compatible clusters: `Producer`, `Consumer` and `Admin`, on asyncio.

Works against Blumfeld and Apache Kafka alike; `client.sync` has the same three for programs without an event loop. The
names below are imported when they are first used, so that a command that lists topics does not pay for the producer.
"""

from importlib import import_module
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from client.admin import Admin as Admin
    from client.admin import NewTopic as NewTopic
    from client.admin_quotas import ClientQuota as ClientQuota
    from client.admin_users import NewScramCredential as NewScramCredential
    from client.consumer import Consumer as Consumer
    from client.errors import AbortableError as AbortableError
    from client.errors import AuthenticationError as AuthenticationError
    from client.errors import ClientError as ClientError
    from client.errors import FatalError as FatalError
    from client.offsets import OffsetAndMetadata as OffsetAndMetadata
    from client.producer import Delivery as Delivery
    from client.producer import Producer as Producer
    from client.producer import RecordMetadata as RecordMetadata
    from client.record_reader import ConsumerRecord as ConsumerRecord
    from client.subscription import RebalanceListener as RebalanceListener
    from client.subscription import SubscriptionPattern as SubscriptionPattern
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

#: Of this library, as it introduces itself to brokers (KIP-511), and of the whole distribution.
VERSION = "0.3.0"

#: Name -> the module of this package that has it.
_HOMES = {
    "AbortableError": "errors",
    "Acl": "admin_acls",
    "AclFilter": "admin_acls",
    "AclOperation": "admin_acls",
    "AclResourceType": "admin_acls",
    "Admin": "admin",
    "AuthenticationError": "errors",
    "ClientError": "errors",
    "ClientQuota": "admin_quotas",
    "ConfigError": "config",
    "Consumer": "consumer",
    "ConsumerRecord": "record_reader",
    "Delivery": "producer",
    "ErrorCode": "errors",
    "FatalError": "errors",
    "KafkaError": "errors",
    "NewScramCredential": "admin_users",
    "NewTopic": "admin",
    "OffsetAndMetadata": "offsets",
    "PatternType": "admin_acls",
    "Permission": "admin_acls",
    "Producer": "producer",
    "RebalanceListener": "subscription",
    "RecordMetadata": "producer",
    "ScramMechanism": "admin_users",
    "SubscriptionPattern": "subscription",
    "TopicPartition": "offsets",
}
__all__ = sorted(_HOMES)

if not TYPE_CHECKING:  # or a type checker would believe in every name

    def __getattr__(name):
        if name not in _HOMES:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return getattr(import_module(f"{__name__}.{_HOMES[name]}"), name)
