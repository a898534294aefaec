"""Find the quorum while this controller knows no leader, and become a voter if it is configured to join.

A controller asks the configured addresses for the current controllers and connects to them. The leader then sends it
the log. If only bootstrap servers are configured, all of them respond, and none has a cluster, the lowest id starts
one.
"""

import asyncio
import logging
from collections.abc import Mapping, Sequence
from typing import Final

from cluster.diagnostics.outage import WarningSchedule
from cluster.errors import ErrorCode
from cluster.ids import Endpoint, controller_name
from cluster.metadata.controller_status import request_status
from cluster.metadata.messages import CHANGE_VOTERS, ChangeVotersRequest, StatusResponse, SubmitResponse
from cluster.metadata.results import AppliedCommand, CommandFailed
from cluster.metadata.serde import codec
from cluster.seams import Clock, Net, Quorum, Unavailable
from cluster.timeouts import ATTEMPT_MS

log = logging.getLogger(__name__)

_INTERVAL_MS: Final = 200
_VOTER_INTERVAL_MS: Final = 1000
_JOIN_TIMEOUT_MS: Final = 5000


def contacts_of(responses: Mapping[Endpoint, StatusResponse]) -> dict[int, Endpoint]:
    """Return the controllers that responded and the voters that they know, preferring addresses that worked."""
    by_term = sorted(responses.values(), key=lambda status: status.term)
    known = {each.controller_id: each.endpoint for status in by_term for each in status.controllers if each.is_voter}
    return known | {status.node_id: address for address, status in responses.items()}


def bootstrapping_id(servers: Sequence[Endpoint], responses: Mapping[Endpoint, StatusResponse]) -> int | None:
    """Return the controller that starts a new cluster, or None if a cluster exists or may exist."""
    if not servers or any(server not in responses for server in servers):
        return None
    statuses = responses.values()
    if any(status.term or any(each.is_voter for each in status.controllers) for status in statuses):
        return None
    return min(status.node_id for status in statuses)


class Joining:
    """`servers` are the configured addresses of controllers."""

    def __init__(self, quorum: Quorum, net: Net, clock: Clock, servers: Sequence[Endpoint], *, auto_join: bool) -> None:
        self._quorum = quorum
        self._net = net
        self._clock = clock
        self._servers = servers
        #: Cleared once this process is a voter, so that it does not undo its own removal.
        self._wants_to_join = auto_join
        self._outage = WarningSchedule()
        self._not_added = WarningSchedule()

    @property
    def is_pending(self) -> bool:
        """Whether this controller is going to become a voter by itself."""
        return self._wants_to_join and self._quorum.node_id not in self._quorum.voter_ids

    async def run(self) -> None:
        quorum = self._quorum
        while True:
            if self._is_voter():
                self._wants_to_join = False
            # A node that has a list of voters usually finds the leader without a search.
            await self._clock.sleep_ms(_VOTER_INTERVAL_MS if quorum.node_id in quorum.voter_ids else _INTERVAL_MS)
            if quorum.leader_id is not None and not quorum.is_joining:
                quorum.set_contacts({})
                if self.is_pending:
                    await self._join(quorum.leader_id)
            else:
                # A voter searches too, because the addresses in its log may all be outdated.
                await self._search()

    def _is_voter(self) -> bool:
        return self._quorum.node_id in self._quorum.voter_ids and not self._quorum.is_joining

    async def _search(self) -> None:
        quorum = self._quorum
        addresses = list(dict.fromkeys((*self._servers, *quorum.stored_voters.values())))
        results = await asyncio.gather(*map(self._status_or_error, addresses))
        responses = {at: each for at, each in zip(addresses, results, strict=True) if isinstance(each, StatusResponse)}
        quorum.set_contacts(contacts_of(responses))
        if not quorum.voter_ids and bootstrapping_id(self._servers, responses) == quorum.node_id:
            log.info("no bootstrap server has a cluster, so controller %d starts one", quorum.node_id)
            quorum.bootstrap_alone()
        if self._outage.due(not quorum.voter_ids, self._clock.now_ms()) is not None:
            errors = [each for each in results if isinstance(each, str)]
            log.warning(
                "controller %d has not joined a cluster yet. It needs an active controller with kraft.version=1 that "
                "can reach it at %s; a new cluster needs all bootstrap servers%s",
                quorum.node_id,
                quorum.announced_address(quorum.node_id),
                "".join(f"; {error}" for error in errors),
            )

    async def _status_or_error(self, address: Endpoint) -> StatusResponse | str:
        try:
            return await request_status(self._net, address, ATTEMPT_MS)
        except (Unavailable, ValueError) as error:
            return str(error)

    async def _join(self, leader_id: int) -> None:
        address = self._quorum.addresses().get(leader_id)
        if address is None:
            return
        request = ChangeVotersRequest(controller_id=self._quorum.node_id, is_addition=True)
        try:
            data = await self._net.call(
                address,
                CHANGE_VOTERS,
                codec(ChangeVotersRequest).encode(request),
                _JOIN_TIMEOUT_MS,
                receiver=controller_name(leader_id),
            )
            outcome = codec(SubmitResponse).decode(data).outcome
        except (Unavailable, ValueError) as error:
            problem = str(error)
        else:
            result = outcome.result if isinstance(outcome, AppliedCommand) else None
            if not isinstance(result, CommandFailed) or result.error_code is ErrorCode.DUPLICATE_VOTER:
                return
            problem = result.message
        if self._not_added.due(True, self._clock.now_ms()) is not None:
            log.warning("controller %d is not a voter yet: %s", self._quorum.node_id, problem)
