"""Stamp, encode and propose commands to the Raft log, and limit the number in flight.

The stamp is the only way in which a controller's clock, randomness and static config enter the replicated state.
"""

import logging
from typing import Protocol

from cluster.ids import ZERO_UUID, Uuid
from cluster.metadata.commands import Command, CommandEnvelope, Stamp
from cluster.metadata.image import MetadataImage
from cluster.metadata.releases import CURRENT
from cluster.metadata.results import AppliedCommand
from cluster.metadata.serde import codec
from cluster.seams import Clock, Quorum, Rng
from cluster.structures.value_class import value_class
from controller.agreed_rules import AgreedRules, agree_on_rules
from controller.replica_defaults import ReplicaDefaults

log = logging.getLogger(__name__)

IN_FLIGHT_MAX = 256


@value_class(frozen=True, slots=True, kw_only=True)
class StampDefaults:
    """The static config values of this node that decisions use as defaults."""

    num_partitions: int = 1
    unclean_leader_election_enable: bool = False
    balance_enable: bool = False


class AppliedState(Protocol):
    """What the commands so far have led to."""

    @property
    def image(self) -> MetadataImage: ...

    @property
    def rules_in_force(self) -> int: ...


class TooManyInFlight(Exception):
    """Too many proposals are in flight. This proposal was not applied and never will be."""


class Proposer:
    """Proposes commands to the quorum. Proposals succeed only while this voter is the leader."""

    def __init__(
        self,
        quorum: Quorum,
        clock: Clock,
        rng: Rng,
        defaults: StampDefaults,
        replica_defaults: ReplicaDefaults,
        machine: AppliedState,
    ) -> None:
        self._quorum = quorum
        self._clock = clock
        self._rng = rng
        self._defaults = defaults
        self._replica_defaults = replica_defaults
        self._machine = machine
        self._logged_limit: AgreedRules | None = None
        self._in_flight = 0

    async def propose(
        self,
        command: Command,
        timeout_ms: int,
        *,
        client: Uuid = ZERO_UUID,
        sequence: int = 0,
        settled_below: int = 0,
        min_insync_replicas: int | None = None,
    ) -> AppliedCommand:
        """Propose `command` and return its result. `min_insync_replicas` replaces the default in the stamp.

        Raises NotLeader, UnknownOutcome, TooManyInFlight, or ValueError if the command is too large.
        """
        if self._in_flight >= IN_FLIGHT_MAX:
            raise TooManyInFlight
        stamp = self._stamp(min_insync_replicas or self.min_insync_replicas)
        envelope = CommandEnvelope(
            stamp=stamp, command=command, client=client, sequence=sequence, settled_below=settled_below
        )
        encoded = codec(CommandEnvelope).encode(envelope)
        self._in_flight += 1
        try:
            _, result = await self._quorum.propose(encoded, timeout_ms)
        finally:
            self._in_flight -= 1
        return codec(AppliedCommand).decode(result)

    def allows_unclean_elections(self) -> bool:
        """Return the default of unclean.leader.election.enable. One voter's file cannot accept a loss of records."""
        quorum = self._quorum
        is_refused = any(map(quorum.refuses_unclean_elections, quorum.voter_ids))
        return self._defaults.unclean_leader_election_enable and not is_refused

    @property
    def min_insync_replicas(self) -> int:
        """The default for a cluster whose metadata has none."""
        return self._replica_defaults.min_isr(self._machine.image)

    def _stamp(self, min_insync_replicas: int) -> Stamp:
        defaults = self._defaults
        return Stamp(
            wall_ms=self._clock.wall_ms(),
            seed=self._rng.uuid(),
            num_partitions=defaults.num_partitions,
            default_replication_factor=self._replica_defaults.replication_factor(self._machine.image),
            min_insync_replicas=min_insync_replicas,
            unclean_leader_election_enable=self.allows_unclean_elections(),
            balance_enable=defaults.balance_enable,
            rules=self.agreed_rules(),
        )

    def agreed_rules(self) -> int:
        """Return the rules by which the next command will be decided."""
        quorum = self._quorum
        voters = {quorum.node_id, *quorum.voter_ids}
        controllers = voters.union(state.voter_id for state in quorum.voter_states())
        announced = {each: quorum.announced_rules(each) for each in controllers}
        agreed = agree_on_rules(announced, voters, self._machine.rules_in_force)
        limit = agreed if agreed.rules < CURRENT.rules else None
        if limit != self._logged_limit:
            self._logged_limit = limit
            if limit is None:
                log.info("all controllers know the rules of %s", CURRENT.name)
            else:
                log.warning(
                    "commands follow the rules of an earlier release (version %d) until controller %s runs %s",
                    limit.rules,
                    " and ".join(map(str, limit.limited_by)),
                    CURRENT.name,
                )
        return agreed.rules
