"""The controller's RPC service: submitted commands, changes of the voters and status requests.

A controller is *active* from the time it is the Raft leader and has applied all earlier entries, until it learns that
it has lost the leadership. Only the active controller accepts commands and sessions, but any controller serves
watchers. The first active controller bootstraps the cluster.
"""

import asyncio
import logging
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Protocol

from cluster.errors import ErrorCode, KafkaError
from cluster.ids import Uuid, broker_name, controller_name
from cluster.metadata.commands import (
    COMMAND_SIZE_BYTES_MAX,
    AllocateProducerIds,
    AlterPartitions,
    AnnounceController,
    BeginControlledShutdown,
    Bootstrap,
    Command,
    CreateTopics,
    ElectionType,
    ElectLeaders,
    RegisterBroker,
    SetDiskFull,
    UpdateFeature,
)
from cluster.metadata.features import KRAFT_VERSION
from cluster.metadata.image import MetadataImage
from cluster.metadata.messages import (
    CHANGE_VOTERS,
    REPORT_OTHER_HISTORY,
    SESSION,
    STATUS,
    SUBMIT,
    WATCH,
    ChangeVotersRequest,
    ControllerAddress,
    Heartbeat,
    NotController,
    OutcomeUnknown,
    Overloaded,
    StatusRequest,
    StatusResponse,
    SubmitRequest,
    SubmitResponse,
    VoterStatus,
)
from cluster.metadata.records import MetadataEntry
from cluster.metadata.results import AppliedCommand, CommandFailed
from cluster.metadata.serde import codec
from cluster.seams import Clock, Net, NotLeader, Quorum, UnknownOutcome, VoterState
from controller.broker_progress import BrokerProgress
from controller.brokers import why_too_old
from controller.decision import MIN_INSYNC_REPLICAS, cluster_config_int
from controller.metadata_log import MetadataLog
from controller.proposals import Proposer, TooManyInFlight
from controller.replica_defaults import SAFE_MIN_ISR, ReplicaDefaults
from controller.sessions import Sessions
from controller.unclean_elections import UncleanElections
from controller.voter_changes import VoterChanges

log = logging.getLogger(__name__)

WAIT_APPLIED_MS_MAX = 1000
PROPOSAL_TIMEOUT_MS_MAX = 60_000
#: Long enough for a commit on slow disks. Losing the leadership ends the wait.
BARRIER_TIMEOUT_MS = 30_000
#: Backoff after a failed attempt to become active.
RETRY_MS = 50

#: Commands that a broker may submit only for its own id.
_OWN_BROKER_ONLY = (RegisterBroker, BeginControlledShutdown, SetDiskFull, AlterPartitions, AllocateProducerIds)

_REQUEST = codec(SubmitRequest)
_RESPONSE = codec(SubmitResponse)


class ActiveTask(Protocol):
    """Background work that follows the metadata, and proposes commands only while this controller is active."""

    def activate(self, image: MetadataImage) -> None: ...

    def deactivate(self) -> None: ...

    def on_image(self, image: MetadataImage) -> None: ...


def known_controllers(quorum: Quorum) -> tuple[ControllerAddress, ...]:
    return tuple(
        ControllerAddress(controller_id=controller_id, endpoint=address, is_voter=controller_id in quorum.voter_ids)
        for controller_id, address in quorum.addresses().items()
    )


class MetadataFanOut:
    """Forwards metadata changes to the log, the sessions, the tasks and any entry listeners, in that order."""

    def __init__(self, metadata_log: MetadataLog) -> None:
        self._log = metadata_log
        self._sessions: Sessions | None = None
        self._tasks: Sequence[ActiveTask] = ()
        self.entry_listeners: list[Callable[[MetadataEntry], None]] = []

    def attach(self, sessions: Sessions, tasks: Sequence[ActiveTask]) -> None:
        """Add the remaining observers. They depend on the quorum, which is constructed after this object."""
        self._sessions = sessions
        self._tasks = tasks

    def on_entry(self, entry: MetadataEntry, image: MetadataImage) -> None:
        self._log.on_entry(entry, image)
        self._notify(image)
        for listener in self.entry_listeners:
            listener(entry)

    def on_snapshot(self, image: MetadataImage) -> None:
        self._log.on_snapshot(image)
        self._notify(image)

    def _notify(self, image: MetadataImage) -> None:
        if self._sessions is not None:
            self._sessions.on_image(image)
        for task in self._tasks:
            task.on_image(image)


class ControllerService:
    """Handles the controller's RPCs, and activates or deactivates the controller as leadership changes."""

    def __init__(
        self,
        *,
        net: Net,
        clock: Clock,
        quorum: Quorum,
        proposer: Proposer,
        replica_defaults: ReplicaDefaults,
        listed_controllers: int,
        metadata_log: MetadataLog,
        sessions: Sessions,
        unclean_elections: UncleanElections,
        tasks: Sequence[ActiveTask],
        voter_changes: VoterChanges,
        is_joining: Callable[[], bool],
        cached_result: Callable[[Uuid, int], bytes | None],
        bootstrap: Bootstrap,
        before_bootstrap: Callable[[], None],
    ) -> None:
        """Register the handlers. `bootstrap` is proposed if the cluster does not exist yet.

        `listed_controllers` is the number of controllers that this node's file names.
        """
        self._clock = clock
        self._quorum = quorum
        self._proposer = proposer
        self._replica_defaults = replica_defaults
        self._listed_controllers = listed_controllers
        self._log = metadata_log
        self._sessions = sessions
        self._broker_progress = BrokerProgress()
        sessions.heartbeat_listeners.append(self._on_heartbeat)
        self._unclean_elections = unclean_elections
        self._tasks = tasks
        self._voter_changes = voter_changes
        self._is_joining = is_joining
        self._cached_result = cached_result
        self._bootstrap = bootstrap
        self._before_bootstrap = before_bootstrap
        self._active_term: int | None = None
        #: The last leader of the quorum that was not this controller.
        self._former_leader: int | None = None
        #: When each controller, by its name, last reported that it has another history than this one.
        self._other_history_ms: dict[str, int] = {}
        self._role_changed = asyncio.Event()
        quorum.on_role_change(self._on_role_change)
        net.serve_call(SUBMIT, self._submit)
        net.serve_call(CHANGE_VOTERS, self._change_voters)
        net.serve_call(REPORT_OTHER_HISTORY, self._on_other_history)
        net.serve_call(STATUS, self._status)
        net.serve_stream(WATCH, metadata_log.serve_watch)
        net.serve_stream(SESSION, sessions.serve_session)

    @property
    def is_active(self) -> bool:
        return self._active_term is not None

    async def run(self) -> None:
        """Activate this controller whenever it becomes the leader. Runs until cancelled."""
        self._role_changed.set()
        while True:
            await self._role_changed.wait()
            self._role_changed.clear()
            if self._quorum.is_leader and self._active_term != self._quorum.term:
                self._deactivate()
                if not await self._become_active(self._quorum.term):
                    await self._clock.sleep_ms(RETRY_MS)
                    self._role_changed.set()

    def _on_heartbeat(self, beat: Heartbeat) -> None:
        self._broker_progress.on_heartbeat(beat, self._log.image, self._clock.wall_ms())
        # That broker shares this controller's disk, and cannot leave its ISRs while the disk holds up the metadata.
        if beat.broker_id == self._quorum.node_id:
            self._quorum.set_faster_nodes(beat.faster_brokers)

    def _on_role_change(self) -> None:
        if self._quorum.leader_id not in (None, self._quorum.node_id):
            self._former_leader = self._quorum.leader_id
        if not self._quorum.is_leader or self._quorum.term != self._active_term:
            self._deactivate()
        self._role_changed.set()

    async def _become_active(self, term: int) -> bool:
        """Try to become active in `term`. Return False if the attempt should be retried."""
        try:
            await self._quorum.barrier(BARRIER_TIMEOUT_MS)
            if not self._log.image.cluster_id:
                self._before_bootstrap()
                await self._proposer.propose(self._bootstrap, BARRIER_TIMEOUT_MS)
        except NotLeader:
            return not self._quorum.is_leader
        except (UnknownOutcome, TooManyInFlight) as error:
            log.info("controller %d is not active yet: %r", self._quorum.node_id, error)
            return False
        if not self._quorum.is_leader or self._quorum.term != term:
            return False
        self._active_term = term
        if not self._log.image.topics:
            self._replica_defaults.on_starting(self._clock.now_ms())
        former = self._former_leader
        has_hung_up = former is not None and self._quorum.has_hung_up(former)
        self._sessions.activate(self._log.image, former, has_hung_up=has_hung_up)
        for task in self._tasks:
            task.activate(self._log.image)
        log.info("controller %d is now active, as the leader of term %d", self._quorum.node_id, term)
        self._name_overridden_default()
        await self._announce()
        await self._update_min_isr(None)
        return True

    def _name_overridden_default(self) -> None:
        """A node with a broker leaves this to its broker."""
        image, own = self._log.image, self._proposer.min_insync_replicas
        used = cluster_config_int(image, MIN_INSYNC_REPLICAS, own)
        if own > used and self._quorum.node_id not in image.brokers:
            log.warning(
                "this controller's file has %(line)s, but the cluster uses %(used)d -> to change that, run: "
                "blumfeld cluster config --set %(line)s",
                {"line": f"{MIN_INSYNC_REPLICAS}={own}", "used": used},
            )

    async def _announce(self) -> None:
        """Record in the history of decisions that this controller is active."""
        command = AnnounceController(controller_id=self._quorum.node_id, previous_id=self._former_leader)
        try:
            await self._proposer.propose(command, BARRIER_TIMEOUT_MS)
        except (NotLeader, UnknownOutcome, TooManyInFlight) as error:
            log.info("controller %d may be missing from the history of decisions: %r", self._quorum.node_id, error)

    def _deactivate(self) -> None:
        if self._active_term is not None:
            log.info("controller %d is no longer active: it lost the leadership", self._quorum.node_id)
            self._active_term = None
            self._quorum.set_faster_nodes(())
            self._sessions.deactivate()
            self._broker_progress.clear()
            self._other_history_ms.clear()
            for task in self._tasks:
                task.deactivate()

    async def _submit(self, peer: str, data: bytes) -> bytes:
        try:
            if len(data) > COMMAND_SIZE_BYTES_MAX:
                raise ValueError(f"the command has {len(data)} bytes; at most {COMMAND_SIZE_BYTES_MAX} are allowed")
            request = _REQUEST.decode(data)
            if isinstance(request.command, _OWN_BROKER_ONLY) and peer != broker_name(request.command.broker_id):
                raise ValueError(f"only broker {request.command.broker_id} itself may send this command")
        except ValueError as error:
            log.warning("rejected a command from %s: %s", peer, error)
            return self._rejection(str(error))
        if not self.is_active:
            return _RESPONSE.encode(SubmitResponse(outcome=NotController(leader_id=self._other_leader())))
        if isinstance(request.command, RegisterBroker):
            if refusal := why_too_old(request.command):
                return self._rejection(refusal, ErrorCode.UNSUPPORTED_VERSION)
            return _RESPONSE.encode(await self._register(request, request.command))
        if isinstance(request.command, CreateTopics) and not await self._prepare_for(request.command):
            # The broker retries until its client's deadline.
            return _RESPONSE.encode(SubmitResponse(outcome=Overloaded()))
        request = replace(request, command=self._replica_defaults.completed(self._log.image, request.command))
        if isinstance(request.command, ElectLeaders) and request.command.election is ElectionType.UNCLEAN:
            request = replace(request, command=await self._unclean_elections.with_logs(request.command))
            if len(_REQUEST.encode(request)) > COMMAND_SIZE_BYTES_MAX:
                return self._rejection("too many unclean elections in one request: name fewer partitions")
        if isinstance(request.command, UpdateFeature) and request.command.name == KRAFT_VERSION:
            try:
                self._voter_changes.check_feature_level(request.command.level)
            except KafkaError as error:
                return self._rejection(error.message, error.code)
        return _RESPONSE.encode(await self._propose(request))

    async def _register(self, request: SubmitRequest, command: RegisterBroker) -> SubmitResponse:
        self._sessions.on_competing_registration(command.broker_id, command.incarnation_id)
        previous = self._log.image.brokers.get(command.broker_id)
        response = await self._propose(request)
        # A broker that is refused tries again for ever, and must not keep topics waiting.
        if previous is None and command.broker_id in self._log.image.brokers:
            self._replica_defaults.on_starting(self._clock.now_ms())
        outcome = response.outcome
        may_be_applied = isinstance(outcome, OutcomeUnknown) or (
            isinstance(outcome, AppliedCommand) and not isinstance(outcome.result, CommandFailed)
        )
        if may_be_applied and previous is not None and previous.has_lost_disk(command.directory_id):
            log.warning(
                "broker %d is back with an empty or different disk, and has lost its replicas. It copies them from "
                "other brokers, if they have any -> unless you have replaced the disk, check that it is mounted",
                command.broker_id,
            )
        return response

    async def _prepare_for(self, command: CreateTopics) -> bool:
        """Return whether the topics would get the defaults of the whole cluster now."""
        controller_count = max(len(self._quorum.voter_ids), self._listed_controllers)
        if self._replica_defaults.must_wait(self._log.image, command, controller_count, self._clock.now_ms()):
            return False
        return await self._update_min_isr(command) is not None

    async def _update_min_isr(self, after: Command | None) -> int | None:
        """Make the changes of min.insync.replicas that are due. Return their last offset, or None on failure."""
        offset, previous = 0, None
        while (change := self._replica_defaults.next_change(self._log.image, after)) is not None:
            if change == previous:
                log.error("the default of %s cannot be applied", MIN_INSYNC_REPLICAS)
                break
            try:
                applied = await self._proposer.propose(change, BARRIER_TIMEOUT_MS, min_insync_replicas=SAFE_MIN_ISR)
            except (NotLeader, UnknownOutcome, TooManyInFlight):
                return None
            offset, previous = applied.offset, change
        return offset

    async def _change_voters(self, _peer: str, data: bytes) -> bytes:
        request = codec(ChangeVotersRequest).decode(data)
        if not self.is_active:
            return _RESPONSE.encode(SubmitResponse(outcome=NotController(leader_id=self._other_leader())))
        return _RESPONSE.encode(await self._voter_changes.change(request))

    async def _propose(self, request: SubmitRequest) -> SubmitResponse:
        try:
            applied = await self._apply_once(request)
        except NotLeader as error:
            return SubmitResponse(outcome=NotController(leader_id=error.leader_id))
        except UnknownOutcome:
            return SubmitResponse(outcome=OutcomeUnknown())
        except TooManyInFlight:
            return SubmitResponse(outcome=Overloaded())
        result = applied.result
        if isinstance(result, CommandFailed) and result.error_code is ErrorCode.UNKNOWN_SERVER_ERROR:
            log.error("a command failed with an internal error and changed nothing: %s", result.message)
        offset = await self._update_min_isr(request.command) or 0
        if request.wait_applied_ms > 0:
            await self._sessions.wait_applied(
                max(applied.offset, offset), min(request.wait_applied_ms, WAIT_APPLIED_MS_MAX)
            )
        return SubmitResponse(outcome=applied)

    async def _apply_once(self, request: SubmitRequest) -> AppliedCommand:
        # On slow disks a commit outlasts every attempt, so a retry must not wait for a commit of its own.
        cached = self._cached_result(request.client, request.sequence)
        if cached is not None:
            return codec(AppliedCommand).decode(cached)
        return await self._proposer.propose(
            request.command,
            max(1, min(request.timeout_ms, PROPOSAL_TIMEOUT_MS_MAX)),
            client=request.client,
            sequence=request.sequence,
            settled_below=request.settled_below,
        )

    def _rejection(self, message: str, error_code: ErrorCode = ErrorCode.INVALID_REQUEST) -> bytes:
        failed = CommandFailed(error_code=error_code, message=message)
        return _RESPONSE.encode(SubmitResponse(outcome=AppliedCommand(offset=self._log.image.offset, result=failed)))

    def _other_leader(self) -> int | None:
        """Return the controller to redirect to, or None if there is no leader or it is this controller."""
        leader_id = self._quorum.leader_id
        return None if leader_id == self._quorum.node_id else leader_id

    async def _on_other_history(self, peer: str, _data: bytes) -> bytes:
        if any(peer == controller_name(each) for each in self._quorum.addresses()):
            self._other_history_ms[peer] = self._clock.now_ms()
            log.error(
                "%s has stopped, because it has another history of the metadata than this controller. Stop all nodes, "
                "and copy the history that you want to keep with `blumfeld salvage metadata`",
                peer,
            )
        return b""

    def _has_other_history(self, state: VoterState) -> bool:
        """Return whether the controller has reported another history, and has not responded since."""
        name = controller_name(state.voter_id)
        reported_ms = self._other_history_ms.get(name)
        heard_ms = None if state.silent_ms is None else self._clock.now_ms() - state.silent_ms
        if reported_ms is not None and heard_ms is not None and heard_ms > reported_ms:
            del self._other_history_ms[name]
        return name in self._other_history_ms

    async def _status(self, _peer: str, data: bytes) -> bytes:
        codec(StatusRequest).decode(data)
        quorum, image = self._quorum, self._log.image
        states = quorum.voter_states()
        controllers = {*quorum.addresses(), *(state.voter_id for state in states)}
        brokers = self._broker_progress.observers(image, quorum.applied_index, controllers)
        return codec(StatusResponse).encode(
            StatusResponse(
                node_id=quorum.node_id,
                active=self.is_active,
                leader_id=quorum.leader_id,
                term=quorum.term,
                applied_index=quorum.applied_index,
                metadata_offset=image.offset,
                cluster_id=image.cluster_id,
                voters=tuple(self._voter_status(state) for state in states if state.is_voter),
                joining=self._is_joining(),
                observers=(*(self._voter_status(state) for state in states if not state.is_voter), *brokers),
                controllers=known_controllers(quorum),
                wall_ms=self._clock.wall_ms(),
            )
        )

    def _voter_status(self, state: VoterState) -> VoterStatus:
        wall_ms = self._clock.wall_ms()
        return VoterStatus(
            voter_id=state.voter_id,
            log_end_offset=-1 if state.last_index is None else state.last_index + 1,
            heard_ms=-1 if state.silent_ms is None else wall_ms - state.silent_ms,
            caught_up_ms=-1 if state.behind_ms is None else wall_ms - state.behind_ms,
            has_other_history=self._has_other_history(state),
        )
