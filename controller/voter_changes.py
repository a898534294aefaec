"""Add and remove voters on the active controller (KIP-853), and keep their addresses in the log up to date.

The quorum enforces the rules that keep a change safe (see `controller/raft/voter_set.py`). This module adds those that
keep the quorum available: a new voter has caught up, and a majority of the remaining voters is running.

Differs from Kafka: a voter is identified by its id alone, without a directory id. A voter with a new disk regains its
vote by itself, so it need not be removed and added.
"""

import asyncio
import logging
from collections.abc import Callable, Mapping, Sequence
from typing import Final

from cluster.diagnostics.outage import majority
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import Endpoint
from cluster.metadata.features import KRAFT_VERSION, VOTERS_ARE_FIXED
from cluster.metadata.image import MetadataImage
from cluster.metadata.messages import ChangeVotersRequest, NotController, OutcomeUnknown, SubmitResponse
from cluster.metadata.results import AppliedCommand, CommandFailed, CommandResult, Done
from cluster.seams import Clock, NotLeader, Quorum, UnknownOutcome, VoterState

log = logging.getLogger(__name__)

#: A controller counts as running and caught up if the leader has seen that within this time.
RECENT_MS: Final = 1000
COMMIT_TIMEOUT_MS: Final = 2000
#: How often the active controller compares the stored addresses with those that the voters announce.
ADDRESS_CHECK_INTERVAL_MS: Final = 500
#: How long a removal waits for silent voters, which may not have responded to a new leader yet.
_SILENT_VOTER_WAIT_MS: Final = 300


def check_addition(controller_id: int, states: Sequence[VoterState]) -> None:
    """Raise KafkaError unless the controller can become a voter now. REQUEST_TIMED_OUT means that it may later."""
    state = next((state for state in states if state.voter_id == controller_id), None)
    if state is None:
        raise KafkaError(
            ErrorCode.REQUEST_TIMED_OUT,
            f"controller {controller_id} is not connected: start it with the other controllers in "
            "controller.quorum.bootstrap.servers, at an address that they can reach",
        )
    if state.is_voter:
        raise KafkaError(ErrorCode.DUPLICATE_VOTER, f"controller {controller_id} is a voter already")
    if not _is_running(state) or state.behind_ms is None or state.behind_ms > RECENT_MS:
        raise KafkaError(ErrorCode.REQUEST_TIMED_OUT, f"controller {controller_id} has not caught up with the metadata")


def check_removal(controller_id: int, states: Sequence[VoterState]) -> None:
    """Raise KafkaError unless the quorum keeps working without the controller."""
    voters = [state for state in states if state.is_voter]
    remaining = [state for state in voters if state.voter_id != controller_id]
    if len(remaining) == len(voters):
        raise KafkaError(
            ErrorCode.VOTER_NOT_FOUND, f"controller {controller_id} is not a voter; the voters are {_ids(voters)}"
        )
    if not remaining:
        raise KafkaError(ErrorCode.INVALID_REQUEST, f"controller {controller_id} is the only voter: add another first")
    down = [state for state in remaining if not _is_running(state)]
    # Differs from Kafka, which accepts such a removal and then has no controller until a voter returns.
    if len(remaining) - len(down) < majority(len(remaining)):
        raise KafkaError(
            ErrorCode.INVALID_REQUEST,
            f"without controller {controller_id}, no majority of the voters {_ids(remaining)} would be running: "
            f"start or remove {_ids(down)} first",
        )


def _is_running(state: VoterState) -> bool:
    return state.last_index is not None and state.silent_ms is not None and state.silent_ms <= RECENT_MS


def _ids(states: Sequence[VoterState]) -> str:
    return ", ".join(str(state.voter_id) for state in states)


class VoterChanges:
    """Changes the set of voters, one request at a time."""

    def __init__(
        self, quorum: Quorum, clock: Clock, image: Callable[[], MetadataImage], rules_in_force: Callable[[], int]
    ) -> None:
        self._quorum = quorum
        self._clock = clock
        self._image = image
        self._rules_in_force = rules_in_force
        self._lock = asyncio.Lock()

    async def run(self) -> None:
        """Store the voters in the log once the feature is enabled, and again whenever one of them has moved."""
        while True:
            await self._clock.sleep_ms(ADDRESS_CHECK_INTERVAL_MS)
            if self._quorum.is_leader and self._is_enabled() and self._addresses() != self._quorum.stored_voters:
                try:
                    async with self._lock:
                        await self._prepare()
                except (NotLeader, UnknownOutcome, KafkaError) as error:
                    log.debug("the addresses of the voters are stored later: %r", error)

    def check_feature_level(self, level: int) -> None:
        """Raise KafkaError if `level` enables changes, unless every voter is known to obey a set in the log."""
        unknown = [voter for voter in self._quorum.voter_ids if self._quorum.announced_address(voter) is None]
        if unknown and level >= 1 and not self._is_enabled():
            raise KafkaError(
                ErrorCode.INVALID_UPDATE_VERSION,
                f"{KRAFT_VERSION} needs every controller to run, but controller {', '.join(map(str, unknown))} is down",
            )

    async def change(self, request: ChangeVotersRequest) -> SubmitResponse:
        result: CommandResult = Done()
        try:
            async with self._lock:
                await self._prepare()
                await (self._add if request.is_addition else self._remove)(request.controller_id)
        except KafkaError as error:
            result = CommandFailed(error_code=error.code, message=error.message)
        except NotLeader as error:
            return SubmitResponse(outcome=NotController(leader_id=error.leader_id))
        except UnknownOutcome:
            return SubmitResponse(outcome=OutcomeUnknown())
        return SubmitResponse(outcome=AppliedCommand(offset=self._image().offset, result=result))

    def _is_enabled(self) -> bool:
        return self._image().features.get(KRAFT_VERSION, 0) >= 1

    def _addresses(self) -> Mapping[int, Endpoint]:
        """Return the addresses that the log should hold. A voter without a known address is left out."""
        quorum = self._quorum
        known = {**quorum.addresses(), **quorum.stored_voters}
        return {voter: quorum.announced_address(voter) or known[voter] for voter in quorum.voter_ids if voter in known}

    async def _prepare(self) -> None:
        """Wait until this leader may change the voters, and the log holds the current ones."""
        await self._quorum.barrier(COMMIT_TIMEOUT_MS)
        if not self._is_enabled():
            raise KafkaError(ErrorCode.UNSUPPORTED_VERSION, VOTERS_ARE_FIXED)
        addresses = self._addresses()
        if len(addresses) < len(self._quorum.voter_ids):
            raise KafkaError(ErrorCode.REQUEST_TIMED_OUT, "the address of a voter is unknown: start all controllers")
        if addresses != self._quorum.stored_voters:
            await self._quorum.change_voters(addresses, COMMIT_TIMEOUT_MS)

    def _states(self) -> Sequence[VoterState]:
        states = self._quorum.voter_states()
        if not states:
            raise NotLeader(self._quorum.leader_id)
        return states

    async def _add(self, controller_id: int) -> None:
        check_addition(controller_id, self._states())
        address = self._quorum.announced_address(controller_id)
        rules = self._quorum.announced_rules(controller_id)
        if address is None or rules is None:
            raise KafkaError(ErrorCode.REQUEST_TIMED_OUT, f"controller {controller_id} has disconnected")
        if rules < self._rules_in_force():
            raise KafkaError(
                ErrorCode.INVALID_REQUEST,
                f"controller {controller_id} runs an earlier release than the voters, and cannot follow their "
                "metadata: upgrade it, and delete its directory __cluster_metadata",
            )
        await self._quorum.change_voters({**self._quorum.stored_voters, controller_id: address}, COMMIT_TIMEOUT_MS)
        log.info("controller %d at %s was added to the voters", controller_id, address)

    async def _remove(self, controller_id: int) -> None:
        quorum = self._quorum
        if not all(_is_running(state) for state in self._states() if state.is_voter):
            await self._clock.sleep_ms(_SILENT_VOTER_WAIT_MS)
        check_removal(controller_id, self._states())
        if controller_id == quorum.node_id:
            # The library counts a leader as a voter, so the next leader makes this change when the caller retries.
            await quorum.transfer_leadership()
            raise NotLeader(quorum.leader_id)
        remaining = {voter: address for voter, address in quorum.stored_voters.items() if voter != controller_id}
        await quorum.change_voters(remaining, COMMIT_TIMEOUT_MS)
        log.info("controller %d was removed from the voters", controller_id)
