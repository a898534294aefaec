"""Commands: requests from a broker, an operator or the controller itself to change the cluster metadata.

The controller accepts or rejects each command (`controller/machine.py`) and returns a result from
`cluster.metadata.results`. Each class here has a message with the same name and fields in `controller.proto`. Only the
types of the fields can be trusted: the controller validates ids, names and counts when it applies the command. Source:
the requests of KIP-4, KIP-455, KIP-497, KIP-631, KIP-730, KIP-841, KIP-903 and KIP-966.
"""

from enum import IntEnum
from typing import Final, Generic, TypeVar, get_args

from cluster.ids import ZERO_UUID, Endpoint, TopicPartition, Uuid
from cluster.metadata.log_ends import BrokerLogs
from cluster.metadata.records import BrokerSetup, Listener, RecoveryState, ResourceType
from cluster.metadata.remote_log import Uploaded
from cluster.metadata.results import (
    AclsDeleted,
    BrokerRegistered,
    ConfigsAltered,
    Done,
    LeadersElected,
    Outcomes,
    PartitionsAltered,
    PartitionsCreated,
    PartitionsReassigned,
    ProducerIdBlock,
    ShutdownProgress,
    TopicsCreated,
    TopicsDeleted,
)
from cluster.security.acls import Acl, AclFilter
from cluster.security.quotas import QuotaEntity
from cluster.security.scram import ScramCredential, ScramMechanism
from cluster.structures.value_class import value_class

R_co = TypeVar("R_co", covariant=True)

#: Commands whose encoding is larger than this are rejected before they are proposed.
COMMAND_SIZE_BYTES_MAX = 500 * 1024
#: How many results the controller keeps per client, so that a retried command is applied only once. A client's pending
#: commands must span at most this many sequence numbers.
CLIENT_WINDOW = 64


class CommandOf(Generic[R_co]):
    """A command whose result is an `R_co` or a `CommandFailed`."""

    __slots__ = ()


class ConfigOperation(IntEnum):
    """The operation to apply to one config key (KIP-339). The values are those of the wire protocol."""

    SET = 0
    DELETE = 1
    APPEND = 2
    SUBTRACT = 3


class ElectionType(IntEnum):
    """The type of a leader election (KIP-460). The values are those of the wire protocol."""

    PREFERRED = 0
    UNCLEAN = 1


@value_class(frozen=True, slots=True, kw_only=True)
class UserCredential:
    """A user's SCRAM credential for one mechanism. If `credential` is None, the credential is deleted."""

    user: str
    mechanism: ScramMechanism
    credential: ScramCredential | None


@value_class(frozen=True, slots=True, kw_only=True)
class Bootstrap(CommandOf[Done]):
    """Create the cluster. This is the first command in the log; repeating it with the same id has no effect."""

    cluster_id: str
    #: The initial level of the feature "blumfeld.version".
    feature_level: int = 1
    #: Credentials of the initial users. Without them, no client could authenticate to create users.
    credentials: tuple[UserCredential, ...] = ()


@value_class(frozen=True, slots=True, kw_only=True)
class RegisterBroker(CommandOf[BrokerRegistered]):
    """Register a broker process. Idempotent for the same incarnation."""

    broker_id: int
    #: A random id that the broker generates each time it starts.
    incarnation_id: Uuid
    #: The cluster that the broker expects to join. "" accepts any cluster.
    cluster_id: str
    listeners: tuple[Listener, ...]
    node_endpoint: Endpoint
    rack: str | None = None
    feature_level_max: int = 1
    #: The broker epoch found in the clean-shutdown marker; -1 without one (KIP-966).
    previous_broker_epoch: int = -1
    #: The id of the broker's log directory (KIP-858). A changed id means that the broker has lost all its data.
    directory_id: Uuid | None = None
    #: The random id of the cluster's bootstrap, as stored in the log directory. Operators choose `cluster_id`, so only
    #: this id shows that the controllers have lost their disks and have started a new cluster of the same name.
    founding_id: Uuid | None = None
    #: The value of blumfeld.machine.
    machine_name: str | None = None
    setup: BrokerSetup | None = None


@value_class(frozen=True, slots=True, kw_only=True)
class UnfenceBroker(CommandOf[Done]):
    broker_id: int
    broker_epoch: int


@value_class(frozen=True, slots=True, kw_only=True)
class AnnounceController(CommandOf[Done]):
    """Record in the history of decisions that a controller has become active.

    It changes no metadata.
    """

    controller_id: int
    #: The previous leader of the quorum, if the new one knew it.
    previous_id: int | None = None


@value_class(frozen=True, slots=True, kw_only=True)
class FailedBroker:
    """See `FenceBroker`."""

    broker_id: int
    broker_epoch: int
    reason: str


@value_class(frozen=True, slots=True, kw_only=True)
class FenceBroker(CommandOf[Done]):
    """Fence a broker that has failed: move its leaderships to other brokers and remove it from all ISRs."""

    broker_id: int
    broker_epoch: int
    #: Used as `Cause.event` of the resulting records.
    reason: str
    #: The brokers that have failed with this one. All leave the ISRs in one step, so that none succeeds another.
    others: tuple[FailedBroker, ...] = ()


@value_class(frozen=True, slots=True, kw_only=True)
class BeginControlledShutdown(CommandOf[ShutdownProgress]):
    """Move leaderships away from a broker that is shutting down. Repeating it retries the remaining partitions."""

    broker_id: int
    broker_epoch: int


@value_class(frozen=True, slots=True, kw_only=True)
class SetDiskFull(CommandOf[Done]):
    """Take a broker whose disk is full out of the ISRs wherever another replica can lead, or let it join them again."""

    broker_id: int
    broker_epoch: int
    is_full: bool


@value_class(frozen=True, slots=True, kw_only=True)
class UnregisterBroker(CommandOf[Done]):
    """Remove a broker's registration. Its replicas stay assigned to it."""

    broker_id: int


@value_class(frozen=True, slots=True, kw_only=True)
class Assignment:
    """The replica assignment of one partition. The first replica is the preferred leader."""

    partition: int
    replicas: tuple[int, ...]


@value_class(frozen=True, slots=True, kw_only=True)
class ConfigValue:
    """One config entry. If `value` is None, the key's default applies."""

    key: str
    value: str | None


@value_class(frozen=True, slots=True, kw_only=True)
class NewTopic:
    """A topic to create. If `assignments` is given, `partitions` and `replication_factor` are -1."""

    name: str
    #: -1 selects the cluster default.
    partitions: int = -1
    #: -1 selects the cluster default.
    replication_factor: int = -1
    assignments: tuple[Assignment, ...] = ()
    configs: tuple[ConfigValue, ...] = ()


@value_class(frozen=True, slots=True, kw_only=True)
class CreateTopics(CommandOf[TopicsCreated]):
    topics: tuple[NewTopic, ...]
    #: Validate the command and return its result without changing anything.
    validate_only: bool = False


@value_class(frozen=True, slots=True, kw_only=True)
class TopicReference:
    """A topic identified by name or by id. Exactly one of the two is set."""

    name: str | None = None
    topic_id: Uuid | None = None


@value_class(frozen=True, slots=True, kw_only=True)
class DeleteTopics(CommandOf[TopicsDeleted]):
    topics: tuple[TopicReference, ...]


@value_class(frozen=True, slots=True, kw_only=True)
class NewPartitions:
    """A request to add partitions to one topic."""

    name: str
    #: The total number of partitions after the change.
    count: int
    #: One replica list per new partition, or empty to let the controller place the replicas.
    assignments: tuple[tuple[int, ...], ...] = ()


@value_class(frozen=True, slots=True, kw_only=True)
class CreatePartitions(CommandOf[PartitionsCreated]):
    topics: tuple[NewPartitions, ...]
    validate_only: bool = False


@value_class(frozen=True, slots=True, kw_only=True)
class IsrMember:
    """A replica that the leader considers in sync, with the epoch of its broker (KIP-903)."""

    broker_id: int
    #: -1 if unknown.
    broker_epoch: int = -1


@value_class(frozen=True, slots=True, kw_only=True)
class PartitionAlteration:
    """The ISR that a leader proposes for one partition, with the epochs on which the proposal is based."""

    topic_id: Uuid
    partition: int
    leader_epoch: int
    partition_epoch: int
    isr: tuple[IsrMember, ...]
    recovery_state: RecoveryState = RecoveryState.RECOVERED
    #: Whether the leader leaves the ISR because its followers cannot reach it.
    is_unreachable: bool = False
    #: Whether the replica that leaves the ISR does so because its disk is slow. It changes only the records' cause.
    is_disk_slow: bool = False


@value_class(frozen=True, slots=True, kw_only=True)
class AlterPartitions(CommandOf[PartitionsAltered]):
    """ISR changes proposed by a partition leader (KIP-497). Each partition succeeds or fails independently."""

    broker_id: int
    broker_epoch: int
    partitions: tuple[PartitionAlteration, ...]


@value_class(frozen=True, slots=True, kw_only=True)
class ConfigChange:
    """One incremental config change. `value` is None only for DELETE."""

    key: str
    operation: ConfigOperation
    value: str | None = None


@value_class(frozen=True, slots=True, kw_only=True)
class ConfigChanges:
    """The config changes for one resource. They are applied atomically."""

    resource_type: ResourceType
    resource_name: str
    changes: tuple[ConfigChange, ...]


@value_class(frozen=True, slots=True, kw_only=True)
class IncrementalAlterConfigs(CommandOf[ConfigsAltered]):
    resources: tuple[ConfigChanges, ...]
    validate_only: bool = False


@value_class(frozen=True, slots=True, kw_only=True)
class ConfigReplacement:
    """The complete new config of one resource. Keys that are not listed are removed."""

    resource_type: ResourceType
    resource_name: str
    configs: tuple[ConfigValue, ...]


@value_class(frozen=True, slots=True, kw_only=True)
class ReplaceConfigs(CommandOf[ConfigsAltered]):
    """Replace whole configs, as the legacy AlterConfigs request does."""

    resources: tuple[ConfigReplacement, ...]
    validate_only: bool = False


@value_class(frozen=True, slots=True, kw_only=True)
class ElectLeaders(CommandOf[LeadersElected]):
    election: ElectionType
    partitions: tuple[TopicPartition, ...] = ()
    #: If set, `partitions` is ignored, and the result omits partitions that need no election.
    all_partitions: bool = False
    #: Used as `Cause.event` of the resulting records.
    reason: str = ""
    #: The logs among which an unclean election chooses. The active controller adds them.
    logs: tuple[BrokerLogs, ...] = ()
    #: Whether an unclean election needs the topic's `unclean.leader.election.enable`, or its last known leader.
    only_where_allowed: bool = False
    #: The member of the ISR or the ELR that a preferred election takes, instead of the first replica.
    successor: int | None = None


@value_class(frozen=True, slots=True, kw_only=True)
class PartitionReassignment:
    topic: str
    partition: int
    #: The target replicas, in order of leader preference. None cancels the ongoing reassignment.
    replicas: tuple[int, ...] | None


@value_class(frozen=True, slots=True, kw_only=True)
class AlterPartitionReassignments(CommandOf[PartitionsReassigned]):
    """Move partitions to other brokers (KIP-455)."""

    partitions: tuple[PartitionReassignment, ...]
    #: Whether the reassignment may change a partition's replication factor (KIP-860).
    allow_replication_factor_change: bool = True


@value_class(frozen=True, slots=True, kw_only=True)
class AutomaticMove:
    """A move that the active controller has chosen for a partition in the state of `partition_epoch`."""

    topic_id: Uuid
    partition: int
    partition_epoch: int
    #: The target replicas. None cancels the automatic move in progress.
    replicas: tuple[int, ...] | None
    #: Part of `Cause.event` of the resulting record.
    reason: str


@value_class(frozen=True, slots=True, kw_only=True)
class BalanceReplicas(CommandOf[Done]):
    """One step of automatic balancing. Moves that no longer fit the metadata are skipped."""

    moves: tuple[AutomaticMove, ...]
    #: No move starts while this many are running.
    moves_max: int
    #: The new brokers that have received their share of the replicas.
    filled: tuple[int, ...] = ()


@value_class(frozen=True, slots=True, kw_only=True)
class AllocateProducerIds(CommandOf[ProducerIdBlock]):
    """Allocate a block of producer ids to one broker (KIP-730)."""

    broker_id: int
    broker_epoch: int


@value_class(frozen=True, slots=True, kw_only=True)
class ReserveProducerIds(CommandOf[Done]):
    """Make a new cluster hand out producer ids from `next_producer_id` on, because a backup holds lower ones."""

    next_producer_id: int


@value_class(frozen=True, slots=True, kw_only=True)
class UpdateFeature(CommandOf[Done]):
    """Set a feature to a level that every registered broker supports."""

    name: str
    level: int
    #: True to lower the level. Otherwise the level can only be raised.
    downgrade: bool = False
    #: Validate the command and return its result without changing anything.
    validate_only: bool = False


@value_class(frozen=True, slots=True, kw_only=True)
class CreateAcls(CommandOf[Outcomes]):
    """Create ACLs. Each succeeds or fails independently, and creating an existing ACL succeeds."""

    acls: tuple[Acl, ...]


@value_class(frozen=True, slots=True, kw_only=True)
class DeleteAcls(CommandOf[AclsDeleted]):
    filters: tuple[AclFilter, ...]


@value_class(frozen=True, slots=True, kw_only=True)
class AlterScramCredentials(CommandOf[Outcomes]):
    """Set or delete SCRAM credentials (KIP-554). Each succeeds or fails independently."""

    credentials: tuple[UserCredential, ...]


@value_class(frozen=True, slots=True, kw_only=True)
class QuotaChange:
    """A change of one quota. If `value` is None, the quota is removed."""

    key: str
    value: float | None


@value_class(frozen=True, slots=True, kw_only=True)
class QuotaChanges:
    """The quota changes for one entity. They are applied atomically."""

    entity: QuotaEntity
    changes: tuple[QuotaChange, ...]


@value_class(frozen=True, slots=True, kw_only=True)
class AlterClientQuotas(CommandOf[Outcomes]):
    entities: tuple[QuotaChanges, ...]
    #: Validate the command and return its result without changing anything.
    validate_only: bool = False


@value_class(frozen=True, slots=True, kw_only=True)
class RemoteLogAlteration:
    """A leader's change of its partition's `RemoteLog`. The first one, with an empty `uploaded`, begins the tiering."""

    topic_id: Uuid
    partition: int
    leader_epoch: int
    #: The log start offset is raised to at least this.
    start_offset: int
    #: None changes only the log start offset.
    uploaded: Uploaded | None = None
    #: With `uploaded`, the sequence that is to follow the current one.
    sequence: int = 0
    #: Whether `uploaded` has the records of another cluster. A new leader epoch then begins at their end.
    is_restored: bool = False


@value_class(frozen=True, slots=True, kw_only=True)
class AlterRemoteLogs(CommandOf[Outcomes]):
    broker_id: int
    broker_epoch: int
    partitions: tuple[RemoteLogAlteration, ...]


#: The commands that the first rules reject, and their error message.
SECURITY_COMMANDS: Final = (CreateAcls, DeleteAcls, AlterScramCredentials, AlterClientQuotas)
SECURITY_UNSUPPORTED: Final = (
    "a node still runs the first release 0.1.0, which does not support users, ACLs or quotas: upgrade it first"
)

Command = (
    Bootstrap
    | RegisterBroker
    | UnfenceBroker
    | FenceBroker
    | BeginControlledShutdown
    | SetDiskFull
    | UnregisterBroker
    | CreateTopics
    | DeleteTopics
    | CreatePartitions
    | AlterPartitions
    | IncrementalAlterConfigs
    | ReplaceConfigs
    | ElectLeaders
    | AllocateProducerIds
    | ReserveProducerIds
    | UpdateFeature
    | AlterPartitionReassignments
    | BalanceReplicas
    | CreateAcls
    | DeleteAcls
    | AlterScramCredentials
    | AlterClientQuotas
    | AnnounceController
    | AlterRemoteLogs
)


@value_class(frozen=True, slots=True, kw_only=True)
class Stamp:
    """The time, random seed and static defaults that the proposing controller attaches to a command.

    Controllers use these values instead of their own clock and config, so that they all compute the same result.
    """

    wall_ms: int
    #: A new random seed for each proposal.
    seed: Uuid
    num_partitions: int = 1
    default_replication_factor: int = 1
    min_insync_replicas: int = 1
    unclean_leader_election_enable: bool = False
    balance_enable: bool = False
    #: The version of the rules by which the command is decided; see `cluster.metadata.releases`. A command is
    #: replayed with the rules under which it was written. Otherwise a replay could accept a command that was rejected,
    #: or reject one that was accepted.
    rules: int = 0


@value_class(frozen=True, slots=True, kw_only=True)
class CommandEnvelope:
    """An entry of the Raft log: a command with its stamp and the fields for deduplication."""

    stamp: Stamp
    command: Command
    #: The id of the submitting client. The zero id marks an idempotent command that needs no deduplication.
    client: Uuid = ZERO_UUID
    #: The sequence number of the command within its client.
    sequence: int = 0
    #: The client will not retry sequence numbers below this one: it has their results or has given up.
    settled_below: int = 0


def result_type(command: CommandOf[R_co]) -> type[R_co]:
    """Return the result class of `command`, which is used unless the whole command fails."""
    declared: type[R_co] = get_args(type(command).__orig_bases__[0])[0]  # type: ignore[attr-defined]
    return declared
