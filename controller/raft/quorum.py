"""The real `Quorum`: a pysyncobj-based voter, connected to the other voters by streams.

This module runs the loop that drives the voter, and lets callers await their proposals. Commands are opaque to it. An
exception in the loop ends the process, because the library's in-memory state can no longer be trusted; the next start
recovers from the disk.
"""

import asyncio
import logging
from collections.abc import Callable, Mapping, Sequence

from cluster.ids import Endpoint
from cluster.outage import WarningSchedule, describe_outage, majority
from cluster.seams import Clock, Disk, Net, NotLeader, Rng, Spawner, StateMachine, UnknownOutcome, VoterState
from controller.raft.barrier import SALVAGE_ADVICE, Barrier, StorageCorrupt, StorageFailed, sync_each
from controller.raft.journal import VoterMembership
from controller.raft.proposals import Proposal
from controller.raft.settings import RaftSettings
from controller.raft.transport import StreamTransport
from controller.raft.voter import Role, TransferLeadership, Voter

log = logging.getLogger(__name__)

_DEFAULTS = RaftSettings()
_OBSERVER_EXPLANATION = (
    "this controller started without its metadata in an existing cluster, so it may not vote until a leader "
    f"elected by the others has brought it up to date. If most controllers lost their disks, {SALVAGE_ADVICE}"
)


class PySyncObjQuorum:
    """One voter of the quorum `voters`, which includes `node_id`. Addresses may change between runs, but ids may not.

    The Net must be named `controller-<node_id>` and must not be started yet. Everything runs on one event loop.
    """

    def __init__(
        self,
        node_id: int,
        voters: Mapping[int, Endpoint],
        net: Net,
        disk: Disk,
        clock: Clock,
        rng: Rng,
        spawner: Spawner,
        state_machine: StateMachine,
        settings: RaftSettings = _DEFAULTS,
    ) -> None:
        self.node_id = node_id
        self._clock = clock
        self._spawner = spawner
        self._settings = settings
        self._wake = asyncio.Event()
        self._voter = Voter(
            node_id=node_id,
            voters=sorted(voters),
            disk=disk,
            clock=clock,
            rng=rng,
            machine=state_machine,
            settings=settings,
        )
        self._transport = StreamTransport(
            node_id=node_id,
            voters=voters,
            net=net,
            clock=clock,
            rng=rng,
            spawner=spawner,
            settings=settings,
            wake=self._wake.set,
        )
        self._role = self._voter.role
        #: The voter's status after the last round, which is durable.
        self._membership = VoterMembership.BLANK
        self._role_callbacks: list[Callable[[], None]] = []
        self._voters = dict(sorted(voters.items()))
        self._outage = WarningSchedule()
        self._is_stopping = False
        self._ended = asyncio.Event()

    @property
    def term(self) -> int:
        return self._role.term

    @property
    def leader_id(self) -> int | None:
        return self._role.leader_id

    @property
    def is_leader(self) -> bool:
        return self._role.is_leader

    @property
    def is_joining(self) -> bool:
        return self._membership is not VoterMembership.VOTER

    @property
    def applied_index(self) -> int:
        return self._voter.applied_index

    def voter_states(self) -> tuple[VoterState, ...]:
        return self._voter.voter_states()

    def on_role_change(self, callback: Callable[[], None]) -> None:
        self._role_callbacks.append(callback)

    async def start(self) -> None:
        """Recover from the disk and join the quorum. Raises StorageCorrupt or StorageFailed."""
        self._voter.start()
        if self._voter.damage_at_start:
            log.error("%s. This controller copies the metadata from the others", self._voter.damage_at_start)
        self._role = self._voter.role
        stored = self._voter.founding_id
        # The first round replays the journal, which repairs a corrupt founding id (the random id chosen when the
        # cluster was bootstrapped) before it is sent to peers.
        sync_each(self._voter.round())
        if stored and stored != self._voter.founding_id:
            log.warning("raft: %s was damaged and is restored from the journal", self._voter.founding_id_file)
        self._transport.set_founding_id(self._voter.founding_id)
        self._transport.start()
        self._spawner.spawn(self._run(), "raft")

    async def stop(self) -> None:
        """Transfer the leadership if possible, then close. Call once, after `start`."""
        if self.is_leader and len(self._voters) > 1:
            self._voter.on_event(TransferLeadership())
            self._wake.set()
            await self._wait_until(lambda: not self.is_leader, self._settings.transfer_timeout_ms)
        self._is_stopping = True
        self._wake.set()
        await self._ended.wait()
        self._transport.stop()
        self._voter.close()
        self._publish_role(Role(self.term, None, False))

    async def propose(self, command: bytes, timeout_ms: int) -> tuple[int, bytes]:
        """See `Quorum.propose`. Raises ValueError if `command` is longer than `command_bytes_max`."""
        proposal = await self._propose_and_wait(command, timeout_ms)
        return proposal.index, proposal.result

    async def barrier(self, timeout_ms: int) -> int:
        proposal = await self._propose_and_wait(None, timeout_ms)
        return proposal.index

    async def _propose_and_wait(self, command: bytes | None, timeout_ms: int) -> Proposal:
        if self._is_stopping or self._ended.is_set():
            raise NotLeader(None)
        waiter: asyncio.Future[None] = asyncio.get_running_loop().create_future()

        def on_done(_proposal: Proposal) -> None:
            if not waiter.done():
                waiter.set_result(None)

        def on_timeout() -> None:
            if not waiter.done():
                waiter.set_exception(UnknownOutcome(f"no outcome within {timeout_ms} ms"))

        proposal = self._voter.propose(command, on_done)
        self._wake.set()
        timer = self._clock.call_later_ms(timeout_ms, on_timeout)
        try:
            await waiter
        finally:
            timer.cancel()
            self._voter.withdraw(proposal)
        if proposal.error is not None:
            raise proposal.error
        return proposal

    async def _run(self) -> None:
        voter, transport = self._voter, self._transport
        scrubbed_ms = self._clock.now_ms()
        try:
            while not self._is_stopping:
                for event in transport.take_events():
                    voter.on_event(event)
                voter.set_congested(transport.congested())
                await _sync_each(voter.round())
                transport.set_founding_id(voter.founding_id)
                self._check_foreign_peers(transport.foreign_peers)
                transport.send(voter.take_outbox())
                self._publish_role(voter.role)
                self._log_status_change()
                self._log_outage()
                if voter.is_compaction_due:
                    await _sync_each(voter.compact())
                if self._clock.now_ms() - scrubbed_ms >= self._settings.scrub_interval_ms:
                    if voter.has_damaged_files():
                        log.error("raft: the journal or the snapshot is damaged on disk, and is rewritten from memory")
                        await _sync_each(voter.rewrite_files())
                    scrubbed_ms = self._clock.now_ms()
                await self._wait_for_work()
        finally:
            voter.abandon_proposals()
            self._ended.set()

    def _check_foreign_peers(self, foreign_peers: Sequence[int]) -> None:
        """Raise StorageCorrupt if a majority has a different founding id, because this voter can never rejoin it."""
        if 2 * len(foreign_peers) > len(self._voters):
            others = " and ".join(map(str, foreign_peers))
            alternative = (
                "" if self._voter.is_founding_id_confirmed else f"either {self._voter.founding_id_file} is damaged, or "
            )
            raise StorageCorrupt(
                f"{alternative}controllers {others} bootstrapped a new cluster on empty disks, but controller "
                f"{self.node_id} "
                f"has the old cluster's metadata. It is stopping without changing its disk. {SALVAGE_ADVICE}"
            )

    async def _wait_for_work(self) -> None:
        if self._voter.has_work:
            self._wake.set()
        delay_ms = self._voter.wake_at_ms - self._clock.now_ms()
        timer = self._clock.call_later_ms(max(delay_ms, 1), self._wake.set)
        try:
            await self._wake.wait()
        finally:
            timer.cancel()
        self._wake.clear()
        # Yield once, so that proposals made in this loop iteration share the next sync.
        await asyncio.sleep(0)

    def _publish_role(self, role: Role) -> None:
        before, self._role = self._role, role
        if before != self._role:
            log.info("raft: %s -> %s", _describe(before), _describe(self._role))
            for callback in self._role_callbacks:
                callback()

    def _log_status_change(self) -> None:
        before, self._membership = self._membership, self._voter.membership
        if self._membership is VoterMembership.OBSERVER and before is not VoterMembership.OBSERVER:
            log.warning("raft: this voter has an empty disk in an existing quorum: it cannot vote until caught up")
        elif self._membership is VoterMembership.VOTER and before is VoterMembership.OBSERVER:
            log.info("raft: this voter has caught up with the quorum and can vote again")

    def _log_outage(self) -> None:
        """Warn if the quorum is unavailable. A leader checks too, as it may not know yet that it lost its majority."""
        unreached = self._transport.unreached()
        lacks_majority = len(self._voters) - len(unreached) < majority(len(self._voters))
        duration_ms = self._outage.due(lacks_majority or self.leader_id is None, self._clock.now_ms())
        if duration_ms is not None:
            reason = f"; {_OBSERVER_EXPLANATION}" if self._membership is VoterMembership.OBSERVER else ""
            log.warning("raft: %s%s", describe_outage(self._voters, unreached, duration_ms), reason)

    async def _wait_until(self, condition: Callable[[], bool], timeout_ms: int) -> None:
        deadline_ms = self._clock.now_ms() + timeout_ms
        while not condition() and self._clock.now_ms() < deadline_ms and not self._ended.is_set():
            await self._clock.sleep_ms(5)


def _describe(role: Role) -> str:
    return f"term {role.term}, leader {'none' if role.leader_id is None else role.leader_id}"


async def _sync_each(barrier: Barrier) -> None:
    """Run `barrier` to completion, syncing off the event loop. Raises StorageFailed."""
    for file in barrier:
        try:
            await file.sync_async()
        except OSError as error:
            raise StorageFailed(f"sync of {file.path}: {error}") from error
