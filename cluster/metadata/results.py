"""The results that the controller returns for commands.

If a whole command fails, its result is `CommandFailed`. Otherwise the result has the type that the command's class
declares. For a command with several items, each item has its own error code. Each class here has a message with the
same name and fields in `controller.proto`.
"""

from cluster.errors import ErrorCode
from cluster.ids import ZERO_UUID, Uuid
from cluster.metadata.records import NO_LEADER, RecoveryState, ResourceType
from cluster.security.acls import Acl
from cluster.structures.value_class import value_class


@value_class(frozen=True, slots=True, kw_only=True)
class CommandFailed:
    """The command failed and changed nothing. `message` names the cause and the fix."""

    error_code: ErrorCode
    message: str


@value_class(frozen=True, slots=True, kw_only=True)
class Done:
    """The command succeeded, or the requested state already existed."""


@value_class(frozen=True, slots=True, kw_only=True)
class BrokerRegistered:
    broker_epoch: int


@value_class(frozen=True, slots=True, kw_only=True)
class ShutdownProgress:
    #: The number of partitions that the broker still leads and that have another live replica not yet in the ISR.
    leaders_remaining: int


@value_class(frozen=True, slots=True, kw_only=True)
class CreatedTopic:
    name: str
    error_code: ErrorCode = ErrorCode.NONE
    error_message: str = ""
    #: The zero id on errors.
    topic_id: Uuid = ZERO_UUID
    #: -1 on errors.
    partitions: int = -1
    #: The replication factor of partition 0; -1 on errors.
    replication_factor: int = -1


@value_class(frozen=True, slots=True, kw_only=True)
class TopicsCreated:
    """One result per requested topic, in request order."""

    topics: tuple[CreatedTopic, ...]


@value_class(frozen=True, slots=True, kw_only=True)
class DeletedTopic:
    """The result for one topic. If the topic is unknown, only the name or id from the request is set."""

    name: str | None
    topic_id: Uuid
    error_code: ErrorCode = ErrorCode.NONE
    error_message: str = ""


@value_class(frozen=True, slots=True, kw_only=True)
class TopicsDeleted:
    topics: tuple[DeletedTopic, ...]


@value_class(frozen=True, slots=True, kw_only=True)
class ExtendedTopic:
    name: str
    error_code: ErrorCode = ErrorCode.NONE
    error_message: str = ""


@value_class(frozen=True, slots=True, kw_only=True)
class PartitionsCreated:
    topics: tuple[ExtendedTopic, ...]


@value_class(frozen=True, slots=True, kw_only=True)
class AlteredPartition:
    """The committed state of a partition after an ISR change. On errors, the fields after `error_code` are unused."""

    topic_id: Uuid
    partition: int
    error_code: ErrorCode = ErrorCode.NONE
    leader: int = NO_LEADER
    leader_epoch: int = -1
    isr: tuple[int, ...] = ()
    recovery_state: RecoveryState = RecoveryState.RECOVERED
    partition_epoch: int = -1


@value_class(frozen=True, slots=True, kw_only=True)
class PartitionsAltered:
    partitions: tuple[AlteredPartition, ...]


@value_class(frozen=True, slots=True, kw_only=True)
class AlteredConfigs:
    resource_type: ResourceType
    resource_name: str
    error_code: ErrorCode = ErrorCode.NONE
    error_message: str = ""


@value_class(frozen=True, slots=True, kw_only=True)
class ConfigsAltered:
    resources: tuple[AlteredConfigs, ...]


@value_class(frozen=True, slots=True, kw_only=True)
class ElectedLeader:
    topic: str
    partition: int
    error_code: ErrorCode = ErrorCode.NONE
    error_message: str = ""


@value_class(frozen=True, slots=True, kw_only=True)
class LeadersElected:
    partitions: tuple[ElectedLeader, ...]


@value_class(frozen=True, slots=True, kw_only=True)
class ReassignedPartition:
    topic: str
    partition: int
    error_code: ErrorCode = ErrorCode.NONE
    error_message: str = ""


@value_class(frozen=True, slots=True, kw_only=True)
class PartitionsReassigned:
    """One result per partition, in request order. Success means that the reassignment has started."""

    partitions: tuple[ReassignedPartition, ...]


@value_class(frozen=True, slots=True, kw_only=True)
class ProducerIdBlock:
    """A range of `count` producer ids, starting at `first_producer_id`, that only the requesting broker may use."""

    first_producer_id: int
    count: int


@value_class(frozen=True, slots=True, kw_only=True)
class Outcome:
    """The result of one item of a command."""

    error_code: ErrorCode = ErrorCode.NONE
    error_message: str = ""


@value_class(frozen=True, slots=True, kw_only=True)
class Outcomes:
    """One result per item of the command, in request order."""

    items: tuple[Outcome, ...]


@value_class(frozen=True, slots=True, kw_only=True)
class DeletedAcls:
    """The ACLs that one filter deleted."""

    acls: tuple[Acl, ...]


@value_class(frozen=True, slots=True, kw_only=True)
class AclsDeleted:
    """One result per filter, in request order."""

    filters: tuple[DeletedAcls, ...]


CommandResult = (
    CommandFailed
    | Done
    | BrokerRegistered
    | ShutdownProgress
    | TopicsCreated
    | TopicsDeleted
    | PartitionsCreated
    | PartitionsAltered
    | ConfigsAltered
    | LeadersElected
    | ProducerIdBlock
    | PartitionsReassigned
    | Outcomes
    | AclsDeleted
)


@value_class(frozen=True, slots=True, kw_only=True)
class AppliedCommand:
    """A command's result and its metadata offset. Any image at or after `offset` reflects the command."""

    offset: int
    result: CommandResult
