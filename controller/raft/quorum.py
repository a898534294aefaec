"""The real `Quorum`: a pysyncobj-based voter, connected to the other voters by streams.

This module runs the loop that drives the voter, and lets callers await their proposals. Commands are opaque to it. An
exception in the loop ends the process, because the library's in-memory state can no longer be trusted; the next start
recovers from the disk.
"""

import asyncio
import errno
import logging
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from functools import partial

from cluster.diagnostics.outage import WarningSchedule, describe_outage, majority
from cluster.ids import Endpoint, controller_name
from cluster.metadata.messages import REPORT_OTHER_HISTORY
from cluster.seams import (
    Clock,
    Disk,
    Net,
    NotLeader,
    Rng,
    Spawner,
    StateMachine,
    Timer,
    Unavailable,
    UnknownOutcome,
    VoterState,
    wait_ignoring_failure,
)
from cluster.timeouts import ATTEMPT_MS
from controller.raft.barrier import (
    JOIN_ADVICE,
    SALVAGE_ADVICE,
    Barrier,
    FileJob,
    StorageCorrupt,
    StorageFailed,
    sync_each,
)
from controller.raft.divergence import HistoriesDiverged
from controller.raft.journal import VoterMembership
from controller.raft.proposals import Proposal
from controller.raft.scrub import Scrub
from controller.raft.settings import RaftSettings
from controller.raft.transport import StreamTransport
from controller.raft.voter import BootstrapAlone, Role, TransferLeadership, Voter

log = logging.getLogger(__name__)

_DEFAULTS = RaftSettings()
_OBSERVER_EXPLANATION = (
    "this controller started without its metadata in an existing cluster, so it may not vote until a leader "
    f"elected by the others has brought it up to date. If most controllers lost their disks, {SALVAGE_ADVICE}"
)


class PySyncObjQuorum:
    """One controller of a quorum.

    `voters` is the configured list. Its ids are the initial voters if the disk is empty, and its addresses override the
    stored ones. `address` is where others reach this node, unless `voters` says so. `has_topics` tells
    a voter that has lost its disk from the slowest voter of a new cluster, once either has caught up.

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
        address: Endpoint | None = None,
        has_topics: Callable[[], bool] = lambda: False,
    ) -> None:
        self._has_topics = has_topics
        self.node_id = node_id
        self._net = net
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
            configured=voters if address is None else {**voters, node_id: address},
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
        self._configured_ids = tuple(sorted(voters))
        #: The voters that were last written to the process's log.
        self._logged_ids = self._configured_ids
        self._outage = WarningSchedule()
        #: Runs while a sync is in progress.
        self._wait_timer: Timer | None = None
        self._faster_nodes: frozenset[int] = frozenset()
        #: The futures that wait for proposals, as an ordered set.
        self._waiters: dict[asyncio.Future[None], None] = {}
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

    @property
    def voter_ids(self) -> tuple[int, ...]:
        return self._voter.voters.ids

    @property
    def stored_voters(self) -> Mapping[int, Endpoint]:
        return self._voter.voters.addresses

    def addresses(self) -> Mapping[int, Endpoint]:
        return self._transport.addresses()

    def announced_address(self, node_id: int) -> Endpoint | None:
        return self._transport.announced_address(node_id)

    def has_hung_up(self, node_id: int) -> bool:
        return self._transport.has_hung_up(node_id)

    def announced_rules(self, node_id: int) -> int | None:
        return self._transport.announced_rules(node_id)

    def refuses_unclean_elections(self, node_id: int) -> bool:
        return self._transport.refuses_unclean_elections(node_id)

    def set_contacts(self, contacts: Mapping[int, Endpoint]) -> None:
        self._transport.set_contacts(contacts)

    def set_faster_nodes(self, node_ids: Iterable[int]) -> None:
        self._faster_nodes = frozenset(node_ids)

    def bootstrap_alone(self) -> None:
        self._voter.on_event(BootstrapAlone())
        self._wake.set()

    async def transfer_leadership(self) -> None:
        if self.is_leader and len(self.voter_ids) > 1:
            self._voter.on_event(TransferLeadership())
            self._wake.set()
            await self._wait_until(lambda: not self.is_leader, self._settings.transfer_timeout_ms)

    def voter_states(self) -> tuple[VoterState, ...]:
        return self._voter.voter_states()

    def on_role_change(self, callback: Callable[[], None]) -> None:
        self._role_callbacks.append(callback)

    async def start(self) -> None:
        """Recover from the disk and join the quorum. Raises StorageCorrupt or StorageFailed."""
        self._voter.start()
        if self._voter.storage.damage_at_start:
            log.error("%s. This controller copies the metadata from the others", self._voter.storage.damage_at_start)
        self._role = self._voter.role
        stored = self._voter.storage.founding_id
        # The first round replays the journal, which repairs a corrupt founding id (the random id chosen when the
        # cluster was bootstrapped) before it is sent to peers.
        sync_each(self._voter.round())
        if stored and stored != self._voter.storage.founding_id:
            log.warning("raft: %s was corrupt and is restored from the journal", self._voter.storage.founding_id_file)
        self._transport.set_quorum(self._voter.storage.founding_id, self._voter.voters)
        self._transport.start()
        self._spawner.spawn(self._run(), "raft")

    async def stop(self) -> None:
        """Transfer the leadership if possible, then close. Call once, after `start`."""
        await self.transfer_leadership()
        self._is_stopping = True
        self._wake.set()
        await self._ended.wait()
        self._transport.stop()
        self._voter.close()
        self._publish_role(Role(self.term, None, False))

    async def propose(self, command: bytes, timeout_ms: int) -> tuple[int, bytes]:
        """See `Quorum.propose`. Raises ValueError if `command` is longer than `command_bytes_max`."""
        proposal = await self._propose_and_wait(partial(self._voter.propose, command), timeout_ms)
        return proposal.index, proposal.result

    async def barrier(self, timeout_ms: int) -> int:
        proposal = await self._propose_and_wait(partial(self._voter.propose, None), timeout_ms)
        return proposal.index

    async def change_voters(self, voters: Mapping[int, Endpoint], timeout_ms: int) -> None:
        await self._propose_and_wait(partial(self._voter.propose_voters, voters), timeout_ms)

    async def _propose_and_wait(
        self, submit: Callable[[Callable[[Proposal], None]], Proposal], timeout_ms: int
    ) -> Proposal:
        if self._is_stopping or self._ended.is_set():
            raise NotLeader(None)
        waiter: asyncio.Future[None] = asyncio.get_running_loop().create_future()

        def on_done(_proposal: Proposal) -> None:
            if not waiter.done():
                waiter.set_result(None)

        proposal = submit(on_done)
        self._wake.set()
        self._waiters[waiter] = None
        timer = self._clock.call_later_ms(timeout_ms, partial(_give_up, waiter, f"no outcome within {timeout_ms} ms"))
        try:
            await waiter
        finally:
            timer.cancel()
            del self._waiters[waiter]
            self._voter.withdraw(proposal)
        if proposal.error is not None:
            raise proposal.error
        return proposal

    async def _run(self) -> None:
        voter, transport = self._voter, self._transport
        scrubbed_ms = self._clock.now_ms()
        scrub: Scrub | None = None
        try:
            while not self._is_stopping:
                for event in transport.take_events():
                    voter.on_event(event)
                voter.set_congested(transport.congested())
                await self._sync(voter.round())
                transport.set_quorum(voter.storage.founding_id, voter.voters)
                self._check_foreign_peers()
                transport.send(voter.take_outbox())
                self._publish_role(voter.role)
                self._log_status_change()
                self._log_voters_change()
                self._log_outage()
                if voter.is_compaction_due:
                    await self._sync(voter.compact())
                if scrub is None and self._clock.now_ms() - scrubbed_ms >= self._settings.scrub_interval_ms:
                    scrub = voter.start_scrub()
                if scrub is not None and scrub.is_done():
                    await self._repair_after(scrub)
                    scrub, scrubbed_ms = None, self._clock.now_ms()
                await self._wait_for_work()
            if voter.entries_since_snapshot:
                # An earlier release that starts on this data must not decide these commands again by its own rules.
                await self._sync(voter.compact())
        except HistoriesDiverged as error:
            self._publish_role(Role(self.term, None, False))
            await self._report_other_history(error.leader_id)
            raise
        finally:
            self._stop_announcing()
            voter.abandon_proposals()
            self._ended.set()

    async def _report_other_history(self, leader_id: int) -> None:
        """Tell the leader, if possible, so that the cluster's status can say why this node is down."""
        if (address := self.addresses().get(leader_id)) is not None:
            with suppress(Unavailable):
                await self._net.call(
                    address,
                    REPORT_OTHER_HISTORY,
                    b"",
                    ATTEMPT_MS,
                    receiver=controller_name(leader_id),
                )

    async def _sync(self, barrier: Barrier) -> None:
        await _sync_each(self._announcing_waits(barrier))

    def _announcing_waits(self, barrier: Barrier) -> Barrier:
        for file in barrier:
            self._announce_wait_later(self._clock.now_ms())
            yield file
            self._stop_announcing()

    def _announce_wait_later(self, since_ms: int) -> None:
        period_ms = self._settings.append_entries_period_ms
        self._wait_timer = self._clock.call_later_ms(period_ms, partial(self._announce_wait, since_ms))

    def _announce_wait(self, since_ms: int) -> None:
        """Tell the peers that this voter is alive, until its disk counts as hung. Then let them replace it."""
        waited_ms, settings = self._clock.now_ms() - since_ms, self._settings
        is_slowest = self._voter.can_be_replaced_by(self._faster_nodes)
        if waited_ms < (settings.slowest_disk_timeout_ms if is_slowest else settings.disk_timeout_ms):
            self._transport.send(self._voter.on_waiting_for_disk(settings.append_entries_period_ms))
            self._announce_wait_later(since_ms)
            return
        log.error("raft: the disk has not completed a write of the metadata for %.1f s", waited_ms / 1000)
        if len(self.voter_ids) > 1:
            # This closes the brokers' sessions. The next leader would fence brokers that stayed with this controller.
            self._publish_role(Role(self.term, None, False))
            self._transport.send(self._voter.give_way())
            for waiter in self._waiters:
                _give_up(waiter, "the disk is too slow")

    def _stop_announcing(self) -> None:
        if self._wait_timer is not None:
            self._wait_timer.cancel()

    async def _repair_after(self, scrub: Scrub) -> None:
        """Write the journal and the snapshot again if `scrub` found them damaged."""
        try:
            is_damaged = scrub.found_damage()
        except OSError as error:
            if error.errno not in (errno.EMFILE, errno.ENFILE):
                raise StorageFailed(f"verifying the journal and the snapshot: {error}") from error
            log.warning("raft: the journal and the snapshot are verified later: %s", error)
            return
        if is_damaged:
            log.error("raft: the journal or the snapshot is corrupt on disk, and is rewritten from memory")
            await self._sync(self._voter.rewrite_files())

    def _check_foreign_peers(self) -> None:
        """Raise StorageCorrupt if a majority has a different founding id, because this voter can never rejoin it."""
        foreign = self._transport.foreign_majority(has_initial_voters=self._voter.has_initial_voters)
        if not foreign:
            return
        others = " and ".join(map(str, foreign))
        storage = self._voter.storage
        alternative = "" if storage.is_founding_id_confirmed else f"either {storage.founding_id_file} is corrupt, or "
        if set(foreign) <= set(self.voter_ids):
            raise StorageCorrupt(
                f"{alternative}controllers {others} bootstrapped a new cluster on empty disks, but controller "
                f"{self.node_id} has the old cluster's metadata. It is stopping without changing its disk. "
                f"{SALVAGE_ADVICE}"
            )
        raise StorageCorrupt(
            f"{alternative}controllers {others} count controller {self.node_id} as a voter of their cluster, but it "
            f"has the metadata of another one. It is stopping without changing its disk. {JOIN_ADVICE}; "
            "`blumfeld salvage aside` then lets this node join them, and keeps its present logs"
        )

    async def _wait_for_work(self) -> None:
        if self._voter.has_work:
            self._wake.set()
        now_ms = self._clock.now_ms()
        due_ms = max(self._voter.wake_at_ms, now_ms + 1)
        timer = self._clock.call_later_ms(due_ms - now_ms, self._wake.set)
        try:
            await self._wake.wait()
        finally:
            timer.cancel()
        self._wake.clear()
        # Yield once, so that proposals made in this loop iteration share the next sync.
        await asyncio.sleep(0)
        if self._clock.now_ms() - due_ms > self._settings.append_entries_period_ms:
            # This process was stalled, from an unknown moment of the wait on.
            self._voter.on_paused(self._clock.now_ms() - now_ms)

    def _publish_role(self, role: Role) -> None:
        before, self._role = self._role, role
        if before != self._role:
            log.info("raft: %s -> %s", _describe(before), _describe(self._role))
            for callback in self._role_callbacks:
                callback()

    def _log_status_change(self) -> None:
        before, self._membership = self._membership, self._voter.membership
        if self._membership is VoterMembership.OBSERVER and before is not VoterMembership.OBSERVER:
            if self.node_id in self.voter_ids:
                # The slowest node of a new cluster gets here too.
                log.info("raft: this voter has an empty disk in an existing quorum: it cannot vote until caught up")
        elif self._membership is VoterMembership.VOTER and before is VoterMembership.OBSERVER:
            can_vote = " and can vote again" if self.node_id in self.voter_ids else ""
            log.info("raft: this controller has caught up with the quorum%s", can_vote)
            if can_vote and self._has_topics():
                log.warning(
                    "raft: this voter started without its metadata, as with an empty disk, and has copied it from "
                    "the others -> unless the voter or its disk is new, check that the disk is mounted"
                )

    def _log_voters_change(self) -> None:
        ids = self.voter_ids
        if ids == self._logged_ids or self.is_joining:
            return
        self._logged_ids = ids
        log.info("raft: the voters are %s", ", ".join(map(str, ids)))
        if self._configured_ids and ids != self._configured_ids:
            log.warning(
                "raft: the voters are %s, whatever the configuration lists: `blumfeld quorum add` and `remove` change "
                "them. Afterwards update the configuration, or this node may start a new cluster if it loses its disk",
                ", ".join(map(str, ids)),
            )

    def _log_outage(self) -> None:
        """Warn if the quorum is unavailable. A leader checks too, as it may not know yet that it lost its majority."""
        ids, unreached = self.voter_ids, self._transport.unreached()
        if not ids:
            return
        lacks_majority = len(ids) - len(unreached) < majority(len(ids))
        duration_ms = self._outage.due(lacks_majority or self.leader_id is None, self._clock.now_ms())
        if duration_ms is None:
            return
        reason = ""
        if self._membership is VoterMembership.OBSERVER:
            reason = f"; {_OBSERVER_EXPLANATION}"
        elif self._membership is VoterMembership.BLANK and ids[0] in unreached:
            reason = f"; a new cluster starts only with controller {ids[0]}, which may hold an existing one"
        addresses = self.addresses()
        voters = {voter: addresses.get(voter, Endpoint("unknown", 0)) for voter in ids}
        log.warning("raft: %s%s", describe_outage(voters, unreached, duration_ms), reason)

    async def _wait_until(self, condition: Callable[[], bool], timeout_ms: int) -> None:
        deadline_ms = self._clock.now_ms() + timeout_ms
        while not condition() and self._clock.now_ms() < deadline_ms and not self._ended.is_set():
            await self._clock.sleep_ms(5)


def _describe(role: Role) -> str:
    return f"term {role.term}, leader {'none' if role.leader_id is None else role.leader_id}"


def _give_up(waiter: asyncio.Future[None], reason: str) -> None:
    if not waiter.done():
        waiter.set_exception(UnknownOutcome(reason))


async def _sync_each(barrier: Barrier) -> None:
    """Run `barrier` to completion, syncing off the event loop. Raises StorageFailed."""
    for file in barrier:
        if isinstance(file, FileJob):
            await wait_ignoring_failure(file.job)
            continue
        try:
            await file.sync_async()
        except OSError as error:
            raise StorageFailed(f"sync of {file.path}: {error}") from error
