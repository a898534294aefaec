"""The RPC method names and messages that brokers and controllers exchange over `Net`.

The protocol logic is in `controller/service.py` and `broker/metadata/link/`. Each class here has a message with the
same name and fields in `controller.proto`.
"""

from cluster.ids import Endpoint, Uuid
from cluster.metadata.commands import Command
from cluster.metadata.log_ends import LogReport
from cluster.metadata.results import AppliedCommand
from cluster.structures.value_class import value_class

#: Call: SubmitRequest -> SubmitResponse.
SUBMIT = "blumfeld.controller.Controller/Submit"
#: Stream to any controller: the broker sends one WatchRequest, then receives WatchChunks indefinitely.
WATCH = "blumfeld.controller.Controller/Watch"
#: Stream to the active controller: the broker sends Heartbeats and receives a HeartbeatAnswer for each.
SESSION = "blumfeld.controller.Controller/Session"
#: Call: StatusRequest -> StatusResponse.
STATUS = "blumfeld.controller.Controller/Status"
#: Call: ChangeVotersRequest -> SubmitResponse, whose result is Done or CommandFailed.
CHANGE_VOTERS = "blumfeld.controller.Controller/ChangeVoters"
#: Call between controllers: ChecksumsRequest -> ChecksumsResponse.
CHECKSUMS = "blumfeld.controller.Controller/Checksums"
#: Call to the leader by a controller that stops because it has another history. Request and response are empty.
REPORT_OTHER_HISTORY = "blumfeld.controller.Controller/ReportOtherHistory"
#: Call served by brokers: ProbeRequest -> ProbeResponse.
PROBE = "blumfeld.controller.Broker/Probe"


@value_class(frozen=True, slots=True, kw_only=True)
class SubmitRequest:
    """A request to apply one command. See `CommandEnvelope` for the first three fields."""

    client: Uuid
    sequence: int
    settled_below: int
    command: Command
    #: Delay the response until every unfenced broker has applied the change, but at most this long. 0 means no wait.
    wait_applied_ms: int = 0
    #: The timeout for committing the command.
    timeout_ms: int


@value_class(frozen=True, slots=True, kw_only=True)
class NotController:
    """The command was not applied because this controller is not active. Retry at `leader_id`, if it is known."""

    leader_id: int | None


@value_class(frozen=True, slots=True, kw_only=True)
class Overloaded:
    """The command was not applied because too many commands are in flight. Retry after a backoff."""


@value_class(frozen=True, slots=True, kw_only=True)
class OutcomeUnknown:
    """The command may or may not be applied, now or later. Retry with the same sequence number."""


@value_class(frozen=True, slots=True, kw_only=True)
class SubmitResponse:
    outcome: AppliedCommand | NotController | Overloaded | OutcomeUnknown


@value_class(frozen=True, slots=True, kw_only=True)
class WatchRequest:
    #: Offset of the last entry that the broker has applied, or -1 if there is none.
    offset: int


@value_class(frozen=True, slots=True, kw_only=True)
class WatchUpdate:
    """A metadata update for a broker, sent as WatchChunks. The snapshot, if any, is applied before the entries."""

    #: An encoded MetadataSnapshot that replaces the broker's image.
    snapshot: bytes | None = None
    #: Encoded MetadataEntries in order of their offset.
    entries: tuple[bytes, ...] = ()


@value_class(frozen=True, slots=True, kw_only=True)
class WatchChunk:
    """A chunk of an encoded WatchUpdate. `last` is set on the final chunk."""

    data: bytes
    last: bool


@value_class(frozen=True, slots=True, kw_only=True)
class Impairments:
    """Why a broker that is in service should leave leaderships to other replicas."""

    is_out_of_descriptors: bool = False
    #: Whether it has had a replica of a tiered partition since its start, but has no object store in its settings.
    lacks_store: bool = False


@value_class(frozen=True, slots=True, kw_only=True)
class Heartbeat:
    """A broker's heartbeat. It is sent periodically, and immediately when one of its fields changes."""

    broker_id: int
    incarnation_id: Uuid
    broker_epoch: int
    #: Offset of the last entry that has taken effect on this broker, or -1 if there is none.
    applied_offset: int
    wants_shutdown: bool = False
    #: The logs of leaderless partitions that the broker has not reported in this session yet.
    logs: tuple[LogReport, ...] = ()
    #: Whether its disk is full or nearly full, so that automatic balancing must not add to it.
    is_short_of_space: bool = False
    #: The unfenced brokers whose port this broker cannot reach, and which must therefore get no leadership back.
    unreachable_brokers: tuple[int, ...] = ()
    #: The live followers that get no records from this broker, and without which it cannot commit.
    stalled_followers: tuple[int, ...] = ()
    impairments: Impairments | None = None
    #: The brokers whose disks are far faster than this broker's.
    faster_brokers: tuple[int, ...] = ()


@value_class(frozen=True, slots=True, kw_only=True)
class ControllerAddress:
    controller_id: int
    endpoint: Endpoint
    is_voter: bool


@value_class(frozen=True, slots=True, kw_only=True)
class HeartbeatAnswer:
    #: Whether this incarnation is registered with this epoch. If not, the broker must register again.
    registered: bool
    fenced: bool
    #: Whether the broker may exit: its leaderships have moved, and the other brokers have applied that change.
    shutdown_allowed: bool
    #: The controllers that the broker asks when this one fails.
    controllers: tuple[ControllerAddress, ...] = ()


@value_class(frozen=True, slots=True, kw_only=True)
class StatusRequest:
    pass


@value_class(frozen=True, slots=True, kw_only=True)
class VoterStatus:
    """The replication progress of one controller, as seen by the leader. Times are wall-clock; -1 means unknown."""

    voter_id: int
    #: The offset after the voter's last entry.
    log_end_offset: int
    #: When the leader last heard from the voter.
    heard_ms: int
    #: When the voter was last caught up with the leader.
    caught_up_ms: int
    #: Whether the controller has stopped, because its committed log contradicts the leader's.
    has_other_history: bool = False


@value_class(frozen=True, slots=True, kw_only=True)
class StatusResponse:
    node_id: int
    #: Whether this node is the active controller: it is the Raft leader and has applied all entries of earlier terms.
    active: bool
    leader_id: int | None
    term: int
    applied_index: int
    #: Offset of this node's image.
    metadata_offset: int
    cluster_id: str
    #: The voters, sorted by id. Empty unless this node is the leader.
    voters: tuple[VoterStatus, ...] = ()
    #: Whether this controller is still copying the metadata, or about to become a voter by itself.
    joining: bool = False
    #: The other controllers, and then the nodes that are only brokers. Empty unless this node is the leader.
    observers: tuple[VoterStatus, ...] = ()
    #: The controllers that this node knows, sorted by id.
    controllers: tuple[ControllerAddress, ...] = ()
    #: This node's wall clock.
    wall_ms: int | None = None


@value_class(frozen=True, slots=True, kw_only=True)
class ChangeVotersRequest:
    """A request to add a voter or to remove one."""

    controller_id: int
    is_addition: bool


@value_class(frozen=True, slots=True, kw_only=True)
class ChecksumsRequest:
    """A request for the checksums of a controller's recent decisions."""

    after_index: int


@value_class(frozen=True, slots=True, kw_only=True)
class DecisionChecksum:
    """The CRC-32C of the command at an index of the Raft log, and that of the records which were computed from it."""

    index: int
    command: int
    records: int


@value_class(frozen=True, slots=True, kw_only=True)
class ChecksumsResponse:
    checksums: tuple[DecisionChecksum, ...]
    #: No later response has further checksums up to this index.
    last_index: int


@value_class(frozen=True, slots=True, kw_only=True)
class ProbeRequest:
    """A liveness check that asks a broker for its id and incarnation."""


@value_class(frozen=True, slots=True, kw_only=True)
class ProbeResponse:
    broker_id: int
    incarnation_id: Uuid
