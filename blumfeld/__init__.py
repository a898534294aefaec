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
    from client import Admin as Admin
    from client import AuthenticationError as AuthenticationError
    from client import ClientError as ClientError
    from client import ClientQuota as ClientQuota
    from client import ConfigError as ConfigError
    from client import Consumer as Consumer
    from client import ConsumerRecord as ConsumerRecord
    from client import Delivery as Delivery
    from client import ErrorCode as ErrorCode
    from client import FatalError as FatalError
    from client import KafkaError as KafkaError
    from client import NewScramCredential as NewScramCredential
    from client import NewTopic as NewTopic
    from client import OffsetAndMetadata as OffsetAndMetadata
    from client import PatternType as PatternType
    from client import Permission as Permission
    from client import Producer as Producer
    from client import RebalanceListener as RebalanceListener
    from client import RecordMetadata as RecordMetadata
    from client import ScramMechanism as ScramMechanism
    from client import ShareConsumer as ShareConsumer
    from client import ShareRecord as ShareRecord
    from client import SubscriptionPattern as SubscriptionPattern
    from client import TopicPartition as TopicPartition

    __version__: str
else:

    def __getattr__(name):
        """Import each public name on first use."""
        from client import VERSION, __all__
        from client import __getattr__ as find

        return {"__version__": VERSION, "__all__": __all__}.get(name) or find(name)
