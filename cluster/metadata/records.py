"""Metadata records: the individual changes to the cluster metadata.

A record describes what changed. Its `Cause` describes why: the event, the rule, and the rejected candidates. Brokers
and controllers apply records in order to build a `MetadataImage`. Each class here has a message with the same name and
fields in `controller.proto`. Names and semantics follow KRaft's records (KIP-500, KIP-631, KIP-966).
"""

from enum import IntEnum

from cluster.ids import Endpoint, Uuid
from cluster.metadata.remote_log import RemoteLog
from cluster.security.acls import Acl
from cluster.security.quotas import QuotaEntity
from cluster.security.scram import ScramCredential, ScramMechanism
from cluster.structures.value_class import value_class

NO_LEADER = -1


class ResourceType(IntEnum):
    """The type of resource that a config belongs to. The values are those of the wire protocol."""

    TOPIC = 2
    BROKER = 4
    #: A client metrics subscription (KIP-714).
    CLIENT_METRICS = 16
    GROUP = 32


class RecoveryState(IntEnum):
    """Whether a partition's leader was elected cleanly (KIP-704)."""

    RECOVERED = 0
    RECOVERING = 1


@value_class(frozen=True, slots=True, kw_only=True)
class Rejected:
    """A broker that was considered but not chosen, with the reason."""

    broker_id: int
    reason: str


@value_class(frozen=True, slots=True, kw_only=True)
class Cause:
    """A human-readable explanation of why a record was written. `blumfeld explain` displays it."""

    #: The triggering event, such as "broker 1 was fenced: it sent no heartbeat for 2.0 s".
    event: str
    #: The rule that was applied, such as "first live ISR member in replica order".
    rule: str = ""
    rejected: tuple[Rejected, ...] = ()


@value_class(frozen=True, slots=True, kw_only=True)
class Listener:
    """One advertised client listener of a broker. `name` is upper case, unique within the broker."""

    name: str
    host: str
    port: int
    security_protocol: str = "PLAINTEXT"


@value_class(frozen=True, slots=True, kw_only=True)
class ClusterRecord:
    """The first record of a cluster.

    `founding_id` is generated at every bootstrap, so it distinguishes clusters that were created with the same cluster
    id. It is None if the bootstrap chose none.
    """

    cluster_id: str
    founding_id: Uuid | None = None


@value_class(frozen=True, slots=True, kw_only=True)
class FeatureLevelRecord:
    name: str
    level: int


@value_class(frozen=True, slots=True, kw_only=True)
class FileDefault:
    """A key of blumfeld.cluster.defaults. `value` is None if the broker's file lacks the key."""

    key: str
    value: str | None


@value_class(frozen=True, slots=True, kw_only=True)
class BrokerSetup:
    """What the controllers need to know of a broker's file."""

    #: Whether the log directory ends with its container.
    is_ephemeral: bool = False
    defaults: tuple[FileDefault, ...] = ()


@value_class(frozen=True, slots=True, kw_only=True)
class RegisterBrokerRecord:
    """A new incarnation of a broker. It starts fenced. `broker_epoch` is the offset of this record's entry."""

    broker_id: int
    incarnation_id: Uuid
    broker_epoch: int
    listeners: tuple[Listener, ...]
    #: The endpoint at which other nodes connect to this broker.
    node_endpoint: Endpoint
    rack: str | None = None
    #: The highest feature level that this broker's software supports.
    feature_level_max: int = 1
    directory_id: Uuid | None = None
    #: The value of blumfeld.machine.
    machine_name: str | None = None
    setup: BrokerSetup | None = None
    #: See `BrokerImage`.
    is_loss_final: bool = False


@value_class(frozen=True, slots=True, kw_only=True)
class BrokerRegistrationChangeRecord:
    """A change of a broker's registration. Fields that are None stay unchanged."""

    broker_id: int
    broker_epoch: int
    fenced: bool | None = None
    in_controlled_shutdown: bool | None = None
    is_disk_full: bool | None = None
    setup: BrokerSetup | None = None
    #: Whether a directory that replaced a lost one has all records again, which resets `directory_epoch`.
    is_disk_restored: bool = False


@value_class(frozen=True, slots=True, kw_only=True)
class UnregisterBrokerRecord:
    broker_id: int
    broker_epoch: int


@value_class(frozen=True, slots=True, kw_only=True)
class TopicRecord:
    """A new topic. Its PartitionRecords follow in the same entry, in partition order."""

    topic_id: Uuid
    name: str


@value_class(frozen=True, slots=True, kw_only=True)
class RemoveTopicRecord:
    topic_id: Uuid


@value_class(frozen=True, slots=True, kw_only=True)
class PartitionRecord:
    """The full state of a new partition. Its partition epoch is 0."""

    topic_id: Uuid
    partition: int
    #: Broker ids in order of preference; the first is the preferred leader.
    replicas: tuple[int, ...]
    isr: tuple[int, ...]
    leader: int
    leader_epoch: int
    elr: tuple[int, ...] = ()
    last_known_elr: tuple[int, ...] = ()
    adding_replicas: tuple[int, ...] = ()
    removing_replicas: tuple[int, ...] = ()


@value_class(frozen=True, slots=True, kw_only=True)
class PartitionChangeRecord:
    """A change of one partition, which increments its partition epoch. Fields that are None stay unchanged.

    Setting `leader` increments the leader epoch, even if the leader stays the same broker.
    """

    topic_id: Uuid
    partition: int
    replicas: tuple[int, ...] | None = None
    isr: tuple[int, ...] | None = None
    leader: int | None = None
    elr: tuple[int, ...] | None = None
    last_known_elr: tuple[int, ...] | None = None
    adding_replicas: tuple[int, ...] | None = None
    removing_replicas: tuple[int, ...] | None = None
    recovery_state: RecoveryState | None = None
    is_automatic_move: bool | None = None
    #: With `leader`, the lowest value of the new leader epoch.
    leader_epoch_min: int = 0


@value_class(frozen=True, slots=True, kw_only=True)
class RemoteLogRecord:
    """The new state of a partition in the object store. The partition epoch stays."""

    topic_id: Uuid
    partition: int
    remote: RemoteLog


@value_class(frozen=True, slots=True, kw_only=True)
class ConfigRecord:
    """Sets a dynamic config key, or removes it if `value` is None. `resource_name` "" means all brokers."""

    resource_type: ResourceType
    resource_name: str
    key: str
    value: str | None


@value_class(frozen=True, slots=True, kw_only=True)
class ProducerIdsRecord:
    """Records that all ids below `next_producer_id` have been allocated to brokers. They are never reused."""

    next_producer_id: int


@value_class(frozen=True, slots=True, kw_only=True)
class AclRecord:
    """A new ACL."""

    acl: Acl


@value_class(frozen=True, slots=True, kw_only=True)
class RemoveAclRecord:
    acl: Acl


@value_class(frozen=True, slots=True, kw_only=True)
class ScramCredentialRecord:
    """Sets a user's SCRAM credential, or removes it if `credential` is None (KIP-554)."""

    user: str
    mechanism: ScramMechanism
    credential: ScramCredential | None


@value_class(frozen=True, slots=True, kw_only=True)
class ClientQuotaRecord:
    """Sets a client quota, or removes it if `value` is None (KIP-546)."""

    entity: QuotaEntity
    key: str
    value: float | None


MetadataRecord = (
    ClusterRecord
    | FeatureLevelRecord
    | RegisterBrokerRecord
    | BrokerRegistrationChangeRecord
    | UnregisterBrokerRecord
    | TopicRecord
    | RemoveTopicRecord
    | PartitionRecord
    | PartitionChangeRecord
    | ConfigRecord
    | ProducerIdsRecord
    | AclRecord
    | RemoveAclRecord
    | ScramCredentialRecord
    | ClientQuotaRecord
    | RemoteLogRecord
)


@value_class(frozen=True, slots=True, kw_only=True)
class CausedRecord:
    record: MetadataRecord
    cause: Cause


@value_class(frozen=True, slots=True, kw_only=True)
class MetadataEntry:
    """The records that one command produced. Brokers apply them atomically."""

    #: Index of the command in the Raft log. Offsets have gaps, because commands without records produce no entry.
    offset: int
    #: The Raft term of the command, which serves as the controller epoch.
    controller_epoch: int
    #: Wall-clock time at which the controller proposed the command.
    timestamp_ms: int
    records: tuple[CausedRecord, ...]
