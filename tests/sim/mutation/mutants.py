"""Mutation tests: each mutant breaks one rule of the servers. `make mutants` prints what detects each.

Some mutants are past bugs, and the others are well-known bugs of replicated logs. A mutant must be detected by the
simulation within a few seeds, or by its named test if the simulation rarely reaches it or another safeguard hides it.
An undetected mutant means that a test is missing. Arguments select mutants by a part of their names.
"""

import gc
import io
import logging
import multiprocessing
import re
import sys
import textwrap
from collections.abc import Callable, Iterable, Iterator
from contextlib import redirect_stdout
from dataclasses import dataclass, replace
from typing import Any, Final

import pytest

from broker.api.produce.batch_order import BatchOrder
from broker.api.produce.bursts import Burst
from broker.api.produce.verification_queue import VerificationQueue
from broker.coordinator.effects import Effects, Now
from broker.coordinator.groups.classic.group import ClassicGroup
from broker.coordinator.groups.classic.lifecycle import Lifecycle
from broker.coordinator.groups.consumer.group import ConsumerGroup
from broker.coordinator.groups.consumer.rebalance import Rebalance
from broker.coordinator.groups.offsets import CommittedOffset, OffsetRef, OffsetStore
from broker.coordinator.open_transactions import Producer
from broker.coordinator.runtime import _NO_PRODUCER, Coordinator
from broker.coordinator.share_state import shard as share_shard
from broker.coordinator.share_state.batches import merge_batches
from broker.coordinator.share_state.shard import ShareStateShard
from broker.coordinator.transactions import shard
from broker.coordinator.transactions.markers import MarkerSender
from broker.coordinator.transactions.shard import Decision, TransactionShard
from broker.coordinator.transactions.transaction import State, Transaction
from broker.log.catalog.catalog import Catalog
from broker.log.catalog.entry import SegmentEntry
from broker.log.epochs import LeaderEpochs
from broker.log.files import waiting
from broker.log.partition_log import PartitionLog
from broker.log.producers.state import ProducerEntry, ProducerStates
from broker.log.read import reader
from broker.log.read.reader import LogReader
from broker.log.storage.index import IndexCheck
from broker.log.storage.segment import Segment
from broker.log.storage.unsynced import FlushPlan, Unsynced
from broker.maintenance.repair.scrubber import Scrubber
from broker.maintenance.repair.sources import Sources
from broker.replication.follower_session import FollowerSession
from broker.replication.isr import CommittedIsr, PendingExpand
from broker.replication.leader_session import LeaderSession
from broker.replication.leadership import Leadership
from broker.replication.partition import Partition
from broker.replication.roles import LeaderRole
from broker.share.dead_letters import DeadLetterWriter
from broker.share.partition import SharePartition
from broker.share.settings import DeliveryDefaults
from broker.share.window import DeliveryWindow
from cluster.errors import ErrorCode
from cluster.metadata.commands import PartitionAlteration
from cluster.metadata.image import PartitionImage
from cluster.metadata.results import AlteredPartition
from cluster.wire.messages.groups import SyncGroupRequest
from cluster.wire.messages.internal_records import GroupMetadataValue
from cluster.wire.messages.produce import ProduceResponse
from cluster.wire.messages.share_state import DeliveryState
from controller import brokers, isr
from controller.clients import ClientTable
from controller.raft import quorum
from controller.raft.barrier import Barrier
from controller.raft.election import Election
from controller.raft.journal import Journal, VoterMembership
from controller.raft.overlay import ControllerRaft
from controller.raft.scrub import Scrub
from controller.raft.voter import Voter
from controller.raft.voter_set import VoterHistory, initial_set
from tests.sim.injection.schedule import LastingKind
from tests.sim.lasting import mutants as lasting
from tests.sim.mutation import access_mutants as access
from tests.sim.mutation import balancing_mutants as balancing
from tests.sim.mutation import journal_mutants, killing_seeds, protection_mutants
from tests.sim.mutation import mirroring_mutants as mirroring
from tests.sim.mutation import storage_mutants as storage
from tests.sim.mutation import streams_mutants as streams
from tests.sim.mutation import tiering_mutants as tiering
from tests.sim.run import run
from tests.sim.scenario import (
    Scenario,
    draw_with_access_changes,
    draw_with_balancing,
    draw_with_bit_rot,
    draw_with_copiers,
    draw_with_file_faults,
    draw_with_groups,
    draw_with_late_news,
    draw_with_mirror,
    draw_with_share_group,
    draw_with_streams_group,
    draw_with_unclean_elections,
    draw_with_voter_changes,
    draw_without_share_group,
)
from tests.sim.simulator.disk import Inode, SimFile

Patch = pytest.MonkeyPatch

DURATION_S: Final = 25.0
#: The maximum number of seeds tried per mutant.
SEEDS: Final = 40
#: The errors of a patch that no longer fits the code. They fail any test, and so prove nothing.
_OUTDATED: Final = re.compile(r"AttributeError|TypeError")


@dataclass(frozen=True, slots=True)
class Mutant:
    """`found` holds the prefixes of the expected violations; alternatively, `test` names the test that must fail."""

    mutate: Callable[[Patch], None]
    found: tuple[str, ...] = ()
    test: str = ""
    draw: Callable[[int, float], Scenario] = draw_without_share_group

    @property
    def name(self) -> str:
        return self.mutate.__name__.replace("_", " ")


# The disk.


def syncs_do_nothing(patch: Patch) -> None:
    patch.setattr(Inode, "sync", lambda _self, _up_to: None)


def a_start_believes_what_is_in_memory(patch: Patch) -> None:
    patch.setattr(SimFile, "sync_and_drop_cache", lambda self, _start=0: self.sync())


def the_journal_is_not_synced(patch: Patch) -> None:
    async def skip(barrier: Barrier) -> None:
        for _ in barrier:
            pass

    patch.setattr(quorum, "_sync_each", skip)


def a_segment_that_grew_during_a_sync_counts_as_synced(patch: Patch) -> None:
    right = Unsynced.on_flushed

    def on_flushed(self: Unsynced, plan: FlushPlan) -> None:
        right(self, replace(plan, sizes=tuple((each, each.size, each.next_offset) for each, _, _ in plan.sizes)))

    patch.setattr(Unsynced, "on_flushed", on_flushed)


def names_of_new_files_are_not_synced(patch: Patch) -> None:
    patch.setattr(Unsynced, "add_directory", lambda _self, _folder: None)


def the_recovery_point_covers_unsynced_data(patch: Patch) -> None:
    patch.setattr(Segment, "entry_up_to", lambda self, size, end: SegmentEntry(self.base_offset, end, size))


def a_deleted_log_keeps_its_recovery_point(patch: Patch) -> None:
    patch.setattr(Catalog, "remove", lambda _self, _name: None)


def recovery_believes_every_checksum(patch: Patch) -> None:
    patch.setattr("broker.log.storage.scan.checksum_matches", lambda *_arguments: True)


# The high watermark and the ISR.


def read_positions_outlive_a_truncation(patch: Patch) -> None:
    patch.setattr(LogReader, "forget", lambda _self: None)


def reads_do_not_verify_checksums(patch: Patch) -> None:
    class AnyChecksum:
        def __ne__(self, _other: object) -> bool:
            return False

    patch.setattr(reader, "crc32c", lambda _data: AnyChecksum())
    patch.setattr("broker.log.storage.scan.checksum_matches", lambda *_: True)


def leader_epochs_of_batches_are_not_verified(patch: Patch) -> None:
    patch.setattr(LeaderEpochs, "wrote", lambda *_: True)


def logs_are_not_scrubbed(patch: Patch) -> None:
    patch.setattr(Scrubber, "_bytes_per_second", 0)


def indexes_are_not_scrubbed(patch: Patch) -> None:
    patch.setattr(IndexCheck, "all_matched", True)


def a_repair_writes_nothing(patch: Patch) -> None:
    patch.setattr(Segment, "overwrite", lambda self, found, _batches: self.damage.remove(found))


def a_copy_from_a_diverged_replica_is_accepted(patch: Patch) -> None:
    patch.setattr(Sources, "_common_end", lambda self, _history: self._log.log_end_offset)


def a_controller_does_not_verify_its_files(patch: Patch) -> None:
    patch.setattr(Scrub, "found_damage", lambda _self: False)


def a_controller_that_lost_its_journal_to_damage_votes_at_once(patch: Patch) -> None:
    create = Journal.create

    def create_as_voter(self: Journal, membership: VoterMembership) -> None:
        create(self, VoterMembership.VOTER if ".new/" in self._path else membership)

    patch.setattr(Journal, "create", create_as_voter)


def _without_the_leaders_own_check(patch: Patch) -> None:
    """The simulation must notice a wrong high watermark by itself."""
    patch.setattr(LeaderRole, "assert_replicated", lambda *_arguments: None)


def the_high_watermark_waits_for_nobody(patch: Patch) -> None:
    def advanced(_current: int, end_offsets: Iterable[int], _isr_size: int, _min_isr: int) -> int:
        return max(end_offsets)

    _without_the_leaders_own_check(patch)
    patch.setattr("broker.replication.leadership.advanced_high_watermark", advanced)
    patch.setattr(CommittedIsr, "maximal", property(lambda _self: ()))


def the_high_watermark_is_one_too_high(patch: Patch) -> None:
    right = Leadership._advance_high_watermark

    def advance(self: Leadership) -> None:
        right(self)
        role, log = self.role, self.log
        if role.followers and log.high_watermark < log.log_end_offset and len(role.isr.isr) >= self.min_isr:
            log.high_watermark += 1

    patch.setattr(Leadership, "_advance_high_watermark", advance)


def the_high_watermark_moves_below_min_isr(patch: Patch) -> None:
    def advanced(current: int, end_offsets: Iterable[int], _isr_size: int, _min_isr: int) -> int:
        return max(current, min(end_offsets))

    _without_the_leaders_own_check(patch)
    patch.setattr("broker.replication.leadership.advanced_high_watermark", advanced)


def a_joiner_is_not_waited_for(patch: Patch) -> None:
    _without_the_leaders_own_check(patch)
    patch.setattr(PendingExpand, "maximal", property(lambda self: self.committed.isr))


def joiners_need_not_have_caught_up(patch: Patch) -> None:
    patch.setattr("broker.replication.roles.may_join", lambda _end, _committed, _start: True)
    patch.setattr(LeaderRole, "_joining", _anybody)


def _anybody(
    role: LeaderRole,
    committed: CommittedIsr,
    joinable: Callable[[int, int], bool],
    *_limits: int,
) -> int | None:
    candidates = (broker for broker in role.followers if broker not in committed.isr)
    return next((broker for broker in candidates if joinable(broker, role.followers[broker].broker_epoch)), None)


def any_refusal_ends_a_pending_change(patch: Patch) -> None:
    right = Leadership.on_isr_response

    def on_answer(self: Leadership, proposal: PartitionAlteration, response: AlteredPartition) -> None:
        role = self.role
        if not isinstance(role.isr, CommittedIsr) and response.error_code:
            role.isr, role.proposal = role.isr.committed, None
        else:
            right(self, proposal, response)

    patch.setattr(Leadership, "on_isr_response", on_answer)


def an_earlier_life_of_a_follower_speaks_for_the_later(patch: Patch) -> None:
    right = Leadership.on_follower_end_offset

    def on_end_offset(self: Leadership, broker_id: int, broker_epoch: int, end_offset: int, now_ms: int) -> None:
        known = self.role.followers.get(broker_id)
        right(self, broker_id, max(broker_epoch, known.broker_epoch if known else -1), end_offset, now_ms)

    patch.setattr(Leadership, "on_follower_end_offset", on_end_offset)


# Leaders and followers.


def an_old_stream_ends_for_the_new_one(patch: Patch) -> None:
    def end(self: LeaderSession, handle: int, now_ms: int) -> None:
        subscription = self._subscriptions[handle]
        self._drop(handle)
        subscription.leadership.on_follower_disconnected(self.broker_id, self.broker_epoch, now_ms)

    patch.setattr(LeaderSession, "_end", end)


def who_waits_for_the_disk_is_forgotten_with_the_epoch(patch: Patch) -> None:
    lead = Partition._become_leader

    def forget(self: Partition, image: PartitionImage, now_ms: int) -> None:
        if isinstance(self.role, LeaderRole):
            self.role.disk_waiters.clear()
        lead(self, image, now_ms)

    patch.setattr(Partition, "_become_leader", forget)


def diverging_logs_are_not_noticed(patch: Patch) -> None:
    patch.setattr(LeaderSession, "_reject_if_diverged", lambda _self, _partition, _request: False)


def followers_cut_at_their_high_watermark(patch: Patch) -> None:
    """The bug that KIP-101 fixed."""
    right = FollowerSession.follow

    def follow(self: FollowerSession, partition: Partition) -> None:
        if partition.key not in self._by_key and partition.high_watermark < partition.log.log_end_offset:
            waiting(lambda: partition.log.truncate_to(partition.high_watermark))
        right(self, partition)

    patch.setattr(FollowerSession, "follow", follow)


def producers_are_not_cut_with_their_batches(patch: Patch) -> None:
    patch.setattr(PartitionLog, "_producers_at", lambda _self, _end_offset: None)


def any_leader_epoch_will_do(patch: Patch) -> None:
    right = Partition.leading
    patch.setattr(Partition, "leading", lambda self, _epoch=-1: right(self))


def writes_are_acknowledged_at_once(patch: Patch) -> None:
    def wait_for(_self: Leadership, _end: int, _deadline_ms: int, complete: Callable[[ErrorCode], None]) -> None:
        complete(ErrorCode.NONE)

    patch.setattr(Leadership, "wait_for", wait_for)


def a_leader_that_resigns_acknowledges_what_waits(patch: Patch) -> None:
    right = LeaderRole.resign

    def resign(self: LeaderRole) -> None:
        while self.waiters:
            self.waiters.popleft().complete(ErrorCode.NONE)
        right(self)

    patch.setattr(LeaderRole, "resign", resign)


def consumers_read_to_the_end_of_the_log(patch: Patch) -> None:
    right = PartitionLog.read

    def read(self: PartitionLog, offset: int, max_bytes: int, _limit: int | None = None, **options: Any) -> Any:
        return right(self, offset, max_bytes, self.log_end_offset, **options)

    patch.setattr(PartitionLog, "read", read)
    patch.setattr(PartitionLog, "last_stable_offset", lambda self, _high_watermark: self.log_end_offset)


def repeated_batches_are_appended_again(patch: Patch) -> None:
    patch.setattr(ProducerStates, "find_duplicate", lambda _self, _header: None)
    patch.setattr(ProducerStates, "check", lambda _self, _header, **_options: None)


def batches_overtake_a_refused_one(patch: Patch) -> None:
    patch.setattr(BatchOrder, "check", lambda *_arguments: None)


def any_retried_batch_counts_as_the_oldest(patch: Patch) -> None:
    patch.setattr("broker.api.produce.batch_order.is_after", lambda _sequence, _other: False)


# Controllers.


def changes_of_the_isr_are_not_compared(patch: Patch) -> None:
    right = isr._validate

    def refusal(*arguments: Any, **options: Any) -> ErrorCode:
        code = right(*arguments, **options)
        return ErrorCode.NONE if code is ErrorCode.INVALID_UPDATE_VERSION else code

    patch.setattr(isr, "_validate", refusal)


def any_incarnation_may_join(patch: Patch) -> None:
    patch.setattr(isr, "_check_eligibility", lambda *_arguments: ErrorCode.NONE)


def a_stop_without_a_marker_counts_as_clean(patch: Patch) -> None:
    right = brokers._remove_from_partitions

    def leave(context: Any, broker_id: int, why_not: Any, event: str, _lost: Any, **options: Any) -> Any:
        return right(context, broker_id, why_not, event, frozenset(), **options)

    patch.setattr(brokers, "_remove_from_partitions", leave)


def commands_are_carried_out_as_often_as_they_arrive(patch: Patch) -> None:
    patch.setattr(ClientTable, "find", lambda _self, _client, _sequence: None)
    patch.setattr(ClientTable, "is_settled", lambda _self, _client, _sequence: False)


def votes_are_forgotten_with_the_process(patch: Patch) -> None:
    right = Journal.set_meta

    def set_meta(self: Journal, term: int, voted_for: int | None, membership: VoterMembership) -> None:
        right(self, term, None, membership)
        self.voted_for = voted_for

    patch.setattr(Journal, "set_meta", set_meta)


# Changes of the voters.


def changes_of_voters_overlap(patch: Patch) -> None:
    patch.setattr(Voter, "_may_change_voters", lambda self: self._raft.is_leader())


def a_new_leader_changes_the_voters_at_once(patch: Patch) -> None:
    patch.setattr(Voter, "_may_change_voters", lambda self: self._raft.is_leader() and self._are_voters_committed())


def followers_keep_their_old_voters(patch: Patch) -> None:
    changed = Voter._on_log_changed
    patch.setattr(Voter, "_on_log_changed", lambda self, index: self._raft.is_leader() and changed(self, index))


def a_truncated_set_of_voters_stays_in_effect(patch: Patch) -> None:
    reload = VoterHistory.reload
    patch.setattr(VoterHistory, "reload", lambda self, index: reload(self, max(index, self.current.index + 1)))


def snapshots_omit_the_voters(patch: Patch) -> None:
    patch.setattr(VoterHistory, "trim", lambda self, _index: initial_set(self.current.ids))


def learners_count_as_voters(patch: Patch) -> None:
    set_peers = ControllerRaft.set_peers
    patch.setattr(ControllerRaft, "set_peers", lambda self, voters, others: set_peers(self, [*voters, *others], []))


def removed_voters_start_elections(patch: Patch) -> None:
    patch.setattr(Election, "may_lead", property(lambda self: self._journal.membership is not VoterMembership.OBSERVER))


def a_removed_voter_gets_its_removal_at_once(patch: Patch) -> None:
    def send_to_all(self: Voter) -> None:
        for peer in self._connected.intersection(self._peers + self._learners):
            self._replication.send_to(peer)

    patch.setattr(Voter, "on_append_due", send_to_all)


# Coordinators.


def commits_are_taken_of_any_generation(patch: Patch) -> None:
    def check_commit(self: ClassicGroup, commit: Any) -> None:
        if self.members:
            self.members.lookup(commit.member_id, commit.instance_id)

    patch.setattr(ClassicGroup, "check_commit", check_commit)


def commits_are_taken_of_anybody(patch: Patch) -> None:
    patch.setattr(ConsumerGroup, "check_commit", lambda *_arguments, **_more: None)


def groups_are_loaded_without_their_members(patch: Patch) -> None:
    right = Lifecycle.replay

    def replay(self: Lifecycle, value: GroupMetadataValue) -> None:
        value.members = []
        right(self, value)

    patch.setattr(Lifecycle, "replay", replay)


def an_assignment_of_an_earlier_generation_is_handed_out(patch: Patch) -> None:
    right = Lifecycle.assign

    def assign(self: Lifecycle, now: Now, request: SyncGroupRequest, effects: Effects) -> None:
        before = {member.member_id: member.assignment for member in self.members}
        for item in request.assignments:
            item.assignment = before.get(item.member_id) or item.assignment
        right(self, now, request, effects)

    patch.setattr(Lifecycle, "assign", assign)


def partitions_are_given_before_their_owners_let_go(patch: Patch) -> None:
    patch.setattr("broker.coordinator.groups.consumer.reconciliation._free_of", lambda missing, _is_free: missing)


def members_that_were_loaded_live_for_ever(patch: Patch) -> None:
    patch.setattr(Rebalance, "start_timers", lambda _self, _now: None)
    patch.setattr(Lifecycle, "on_loaded", lambda _self, _now: Effects())


def answers_of_coordinators_do_not_wait_for_the_isr(patch: Patch) -> None:
    def carry_out(self: Coordinator[Any], led: Any, steps: Iterable[Effects]) -> None:
        for effects in steps:
            if effects.records:
                self._append(led, effects.records, effects.transaction or _NO_PRODUCER)
            for reply in effects.replies:
                reply.waiter.respond(reply.response)

    patch.setattr(Coordinator, "_apply_effects", carry_out)


def sessions_end_while_an_assignment_waits(patch: Patch) -> None:
    patch.setattr("broker.coordinator.runtime._STALL_MS", 1 << 40)


# Transactions.


def decisions_die_with_their_coordinator(patch: Patch) -> None:
    def on_loaded(self: TransactionShard, now: Now) -> Iterator[Effects]:
        list(right(self, now))
        yield Effects()

    right = TransactionShard.on_loaded
    patch.setattr(TransactionShard, "on_loaded", on_loaded)
    patch.setattr("broker.coordinator.transactions.shard._RESEND_MS", 1 << 40)


def one_partition_is_not_told_how_a_transaction_ends(patch: Patch) -> None:
    right = MarkerSender.respond

    def respond(self: MarkerSender, decided: Decision) -> None:
        right(self, decided._replace(partitions=decided.partitions[:-1]))

    patch.setattr(MarkerSender, "respond", respond)


def a_new_producer_keeps_the_epoch_of_the_old_one(patch: Patch) -> None:
    right = shard.initialized

    def initialized(known: Transaction | None, *arguments: Any) -> Transaction:
        fresh = right(known, *arguments)
        same = known is not None and fresh.producer_id == known.producer_id and fresh.state is State.EMPTY
        return replace(fresh, producer_epoch=known.producer_epoch) if same and known is not None else fresh

    patch.setattr(shard, "initialized", initialized)


def nobody_asks_whether_a_partition_is_in_the_transaction(patch: Patch) -> None:
    patch.setattr(VerificationQueue, "can_append", lambda *_arguments: True)
    right = ProducerStates.check
    patch.setattr(ProducerStates, "check", lambda self, header, **_more: right(self, header, transaction_verified=True))


def open_transactions_are_shown_to_who_wants_committed_records(patch: Patch) -> None:
    patch.setattr(PartitionLog, "last_stable_offset", lambda _self, high_watermark: high_watermark)


def aborted_transactions_are_not_told(patch: Patch) -> None:
    patch.setattr(PartitionLog, "aborted_transactions", lambda *_arguments: [])


def open_transactions_are_forgotten_by_a_restart(patch: Patch) -> None:
    right = ProducerStates.__init__

    def begin(self: ProducerStates, entries: Iterable[tuple[int, ProducerEntry]] = ()) -> None:
        found = list(entries)
        for _, entry in found:
            entry.txn_first_offset = -1
        right(self, found)

    patch.setattr(ProducerStates, "__init__", begin)


def offsets_count_before_their_transaction_is_committed(patch: Patch) -> None:
    def put_pending(self: OffsetStore, _producer: Producer, ref: OffsetRef, committed: CommittedOffset | None) -> None:
        if committed is not None:
            self.put(ref, committed)

    patch.setattr(OffsetStore, "put_pending", put_pending)


def unstable_offsets_are_told(patch: Patch) -> None:
    patch.setattr(OffsetStore, "has_pending", lambda _self, _ref: False)


def transactions_may_stay_open_for_ever(patch: Patch) -> None:
    patch.setattr(TransactionShard, "_set_timer", lambda *_arguments: None)


_VOTERS: Final = "tests/unit/controller/raft/test_voter_changes.py"
_TIERED_READS: Final = "tests/sim/tiering/test_tiered_reads.py"
_POINTS: Final = "tests/sim/tiering/test_restore_points.py"
_TIERED_CHANGES: Final = "tests/sim/tiering/test_tiered_changes.py"
_PARTITION: Final = "tests/unit/broker/replication/test_partition.py"


def a_burst_counts_batches_for_records(patch: Patch) -> None:
    responses = Burst.responses

    def miscounted(self: Burst, response: ProduceResponse, version: int) -> bytes:
        self._record_counts = [1] * self.count
        return responses(self, response, version)

    patch.setattr(Burst, "responses", miscounted)


def a_controller_without_a_vote_says_that_it_has_joined(patch: Patch) -> None:
    patch.setattr(quorum.PySyncObjQuorum, "is_joining", False)


def share_acknowledgements_are_confirmed_before_they_are_stored(patch: Patch) -> None:
    patch.setattr(SharePartition, "when_stored", lambda self, done: done(ErrorCode.NONE))


def share_writes_omit_the_state_of_records(patch: Patch) -> None:
    patch.setattr(DeliveryWindow, "unstored_batches", lambda self, wall_offset_ms: [])


def the_share_coordinator_keeps_only_the_latest_write(patch: Patch) -> None:
    patch.setattr(share_shard, "with_changes", lambda old, new, start: merge_batches([*old, *new][-1:], start))


def the_share_coordinator_loads_no_batches(patch: Patch) -> None:
    replay = ShareStateShard.replay

    def replay_without_batches(self, key, value, transaction=None):
        replay(self, key, value, transaction)
        for snapshot in self._snapshots.values():
            snapshot.state_batches = ()

    patch.setattr(ShareStateShard, "replay", replay_without_batches)


def record_locks_expire_early(patch: Patch) -> None:
    restart_lock = DeliveryWindow._restart_lock
    patch.setattr(
        DeliveryWindow, "_restart_lock", lambda self, offsets, now_ms: restart_lock(self, offsets, now_ms - 1200)
    )


def record_locks_never_expire(patch: Patch) -> None:
    patch.setattr(SharePartition, "_on_timer", lambda self: None)


def a_closing_session_releases_the_records_of_all_members(patch: Patch) -> None:
    def release_all(self, member_id, now_ms):
        for offsets in self._held():
            self._release(offsets, now_ms)
        self._advance_start()

    patch.setattr(DeliveryWindow, "release_member", release_all)


def the_delivery_limit_is_one_too_high(patch: Patch) -> None:
    for_group = DeliveryDefaults.for_group

    def with_higher_limit(self, image, group_id):
        settings = for_group(self, image, group_id)
        return settings._replace(delivery_count_limit=settings.delivery_count_limit + 1)

    patch.setattr(DeliveryDefaults, "for_group", with_higher_limit)


def released_records_are_archived(patch: Patch) -> None:
    patch.setattr(
        DeliveryWindow, "_release", lambda self, offsets, now_ms: self._set_state(offsets, DeliveryState.ARCHIVED)
    )


def a_release_resets_the_delivery_count(patch: Patch) -> None:
    def release(self, offsets, now_ms):
        offsets.delivery_count = 0
        self._set_state(offsets, DeliveryState.AVAILABLE)

    patch.setattr(DeliveryWindow, "_release", release)


def a_new_leader_forgets_retry_delays(patch: Patch) -> None:
    unstored_batches = DeliveryWindow.unstored_batches

    def without_delays(self, wall_offset_ms):
        batches = unstored_batches(self, wall_offset_ms)
        for batch in batches:
            batch.retry_timestamp = 0
        return batches

    patch.setattr(DeliveryWindow, "unstored_batches", without_delays)


def a_failed_dead_letter_is_not_retried(patch: Patch) -> None:
    write = DeadLetterWriter.write

    async def write_once(self, group_id, source, settings, pending):
        return await write(self, group_id, source, settings, pending) or [each.offset for each in pending]

    patch.setattr(DeadLetterWriter, "write", write_once)


def a_new_leader_forgets_unwritten_dead_letters(patch: Patch) -> None:
    unstored_batches = DeliveryWindow.unstored_batches

    def as_archived(self, wall_offset_ms):
        batches = unstored_batches(self, wall_offset_ms)
        for batch in batches:
            if batch.delivery_state == DeliveryState.ARCHIVING:
                batch.delivery_state = DeliveryState.ARCHIVED
        return batches

    patch.setattr(DeliveryWindow, "unstored_batches", as_archived)


def a_dead_letter_copies_the_first_record_of_its_batch(patch: Patch) -> None:
    read_batch = DeadLetterWriter._read_batch

    def first_for_all(self, source, offset):
        records = read_batch(self, source, offset)
        return dict.fromkeys(records, next(iter(records.values()), None))

    patch.setattr(DeadLetterWriter, "_read_batch", first_for_all)


_JOURNAL: Final = "tests/unit/broker/log/test_journal.py"
_JOURNAL_CRASHES: Final = f"{_JOURNAL}::test_a_crash_at_any_disk_call_keeps_what_is_acknowledged_and_revives_nothing"

MUTANTS: Final = (
    Mutant(a_burst_counts_batches_for_records, ("inconsistent-offsets",)),
    Mutant(a_controller_without_a_vote_says_that_it_has_joined, test="tests/sim/replication/test_start.py"),
    Mutant(syncs_do_nothing, ("S14",)),
    Mutant(
        a_start_believes_what_is_in_memory,
        test="tests/unit/broker/log/test_recovery.py"
        "::test_data_lost_by_a_failed_sync_is_not_treated_as_durable_after_a_restart",
    ),
    Mutant(the_journal_is_not_synced, ("fail-stop: controller", "S20", "L3")),
    Mutant(
        a_segment_that_grew_during_a_sync_counts_as_synced,
        test="tests/unit/broker/log/test_partition_log.py"
        "::test_a_segment_that_grew_and_was_sealed_during_a_sync_is_synced_again",
    ),
    Mutant(
        read_positions_outlive_a_truncation,
        test="tests/unit/broker/log/test_reads.py::test_reads_stay_right_after_a_truncation",
    ),
    Mutant(journal_mutants.a_round_is_not_synced, ("S14",)),
    Mutant(journal_mutants.a_checkpoint_syncs_no_file, test=_JOURNAL_CRASHES),
    Mutant(journal_mutants.the_journal_is_not_replayed, test=_JOURNAL_CRASHES),
    Mutant(journal_mutants.a_truncation_does_not_wait_for_the_journal, test=_JOURNAL_CRASHES),
    Mutant(journal_mutants.a_removal_does_not_wait_for_the_journal, test=_JOURNAL_CRASHES),
    Mutant(journal_mutants.the_journal_takes_appends_after_a_roll_or_a_truncation, test=_JOURNAL_CRASHES),
    Mutant(journal_mutants.the_catalog_takes_journaled_records_for_synced, test=_JOURNAL_CRASHES),
    Mutant(
        journal_mutants.obsolete_rounds_keep_their_bytes,
        test=f"{_JOURNAL}::test_the_journal_keeps_no_byte_of_removed_segments",
    ),
    Mutant(
        journal_mutants.a_damaged_journal_counts_as_whole,
        test=f"{_JOURNAL}::test_a_torn_end_is_normal_but_earlier_damage_ends_the_claim_to_be_flushed",
    ),
    Mutant(
        journal_mutants.a_failed_sync_of_a_round_is_forgotten,
        test=f"{_JOURNAL}::test_a_failed_sync_of_a_round_is_never_retried",
    ),
    Mutant(
        journal_mutants.rounds_leave_no_space_for_a_checkpoint,
        test=f"{_JOURNAL}::test_a_full_journal_on_a_full_disk_accepts_a_deletion",
    ),
    Mutant(
        journal_mutants.a_shutdown_leaves_the_journal,
        test=f"{_JOURNAL}::test_only_a_crash_leaves_a_journal_and_a_line_that_earlier_releases_refuse",
    ),
    Mutant(names_of_new_files_are_not_synced, ("S14", "S23")),
    Mutant(
        the_recovery_point_covers_unsynced_data,
        test="tests/unit/broker/log/test_log_dir.py::test_a_recovery_point_on_disk_claims_no_more_than_was_flushed",
    ),
    Mutant(
        a_deleted_log_keeps_its_recovery_point,
        test="tests/unit/broker/log/test_log_dir.py::test_a_deleted_partition_is_not_reported_missing_after_a_restart",
    ),
    Mutant(
        recovery_believes_every_checksum,
        test="tests/unit/broker/log/test_recovery.py::test_a_flipped_byte_above_the_recovery_point_leaves_a_good_prefix",
    ),
    Mutant(the_high_watermark_waits_for_nobody, ("S8", "S9")),
    Mutant(the_high_watermark_is_one_too_high, ("S9", "S14", "S1")),
    Mutant(the_high_watermark_moves_below_min_isr, ("S9",)),
    Mutant(a_joiner_is_not_waited_for, ("S8", "S1")),
    Mutant(joiners_need_not_have_caught_up, ("S1", "S3")),
    Mutant(any_refusal_ends_a_pending_change, test=f"{_PARTITION}::test_only_a_definite_refusal_ends_a_pending_change"),
    Mutant(
        an_earlier_life_of_a_follower_speaks_for_the_later,
        test=f"{_PARTITION}::test_an_earlier_life_of_a_follower_does_not_speak_for_the_later",
    ),
    Mutant(
        an_old_stream_ends_for_the_new_one,
        test="tests/unit/broker/replication/test_sessions.py"
        "::test_a_follower_with_a_living_stream_is_counted_on_however_late_its_earlier_one_ends",
    ),
    Mutant(
        who_waits_for_the_disk_is_forgotten_with_the_epoch,
        test=f"{_PARTITION}::test_every_produce_request_is_answered_once_whatever_happens_and_whatever_its_acks",
    ),
    Mutant(diverging_logs_are_not_noticed, ("S1", "S2", "S3", "S9", "fail-stop: broker")),
    Mutant(followers_cut_at_their_high_watermark, ("S12", "S1", "S3")),
    Mutant(producers_are_not_cut_with_their_batches, ("S23", "S15")),
    Mutant(any_leader_epoch_will_do, test=f"{_PARTITION}::test_an_epoch_that_is_not_the_leaders_is_refused"),
    Mutant(writes_are_acknowledged_at_once, ("S13",)),
    Mutant(a_leader_that_resigns_acknowledges_what_waits, ("S13", "lost-write")),
    Mutant(consumers_read_to_the_end_of_the_log, ("dirty-read", "T1")),
    Mutant(repeated_batches_are_appended_again, ("S15", "duplicate")),
    Mutant(batches_overtake_a_refused_one, ("S15", "lost-write"), draw=draw_with_late_news),
    Mutant(any_retried_batch_counts_as_the_oldest, ("S15", "lost-write"), draw=draw_with_late_news),
    Mutant(protection_mutants.the_replicas_get_no_lease, ("lost-write", "unseen"), draw=draw_with_late_news),
    Mutant(protection_mutants.a_tls_listener_also_trusts_the_systems_cas, test="tests/unit/cluster/net/test_trust.py"),
    Mutant(
        protection_mutants.describe_is_enough_to_read_a_queue, test="tests/unit/broker/api/guards/test_near_misses.py"
    ),
    Mutant(
        protection_mutants.the_directory_store_does_not_sync_an_object, test="tests/unit/cluster/host/test_syncs.py"
    ),
    Mutant(changes_of_the_isr_are_not_compared, test="tests/unit/controller/test_isr.py"),
    Mutant(
        any_incarnation_may_join,
        test="tests/unit/controller/test_isr.py::test_another_incarnation_of_a_joiner_cannot_join",
    ),
    Mutant(a_stop_without_a_marker_counts_as_clean, test="tests/unit/controller/test_brokers.py"),
    Mutant(
        commands_are_carried_out_as_often_as_they_arrive,
        test="tests/unit/controller/test_machine.py::test_a_repeated_command_is_applied_once_and_gets_the_same_result",
    ),
    Mutant(
        votes_are_forgotten_with_the_process,
        test="tests/unit/controller/raft/test_election.py::test_a_vote_survives_a_restart",
    ),
    Mutant(reads_do_not_verify_checksums, ("H1", "H2", "S2"), draw=draw_with_bit_rot),
    Mutant(leader_epochs_of_batches_are_not_verified, test="tests/unit/broker/maintenance/test_repair.py"),
    Mutant(logs_are_not_scrubbed, ("H2",), draw=draw_with_bit_rot),
    Mutant(
        indexes_are_not_scrubbed,
        test="tests/unit/broker/maintenance/test_repair.py::test_the_scrubber_rewrites_a_damaged_file_beside_the_log",
    ),
    Mutant(a_repair_writes_nothing, ("H2", "L", "T3"), draw=draw_with_bit_rot),
    Mutant(a_controller_does_not_verify_its_files, ("H2",), draw=draw_with_bit_rot),
    Mutant(
        a_copy_from_a_diverged_replica_is_accepted,
        test="tests/unit/broker/maintenance/test_repair.py::test_a_replica_whose_log_has_diverged_is_not_copied_from",
    ),
    Mutant(
        a_controller_that_lost_its_journal_to_damage_votes_at_once,
        test="tests/unit/controller/raft/test_quorum.py::"
        "test_a_voter_with_a_damaged_file_keeps_it_aside_and_votes_only_after_it_has_copied_from_a_majority",
    ),
    Mutant(storage.a_follower_that_missed_a_purge_keeps_its_log, ("F2", "F3", "F4"), draw=draw_with_file_faults),
    Mutant(
        storage.a_repair_mixes_batches_from_before_and_after_a_purge,
        test="tests/unit/broker/maintenance/test_agreement.py",
    ),
    Mutant(storage.an_unknown_index_of_aborted_transactions_counts_as_empty, ("F1", "F3"), draw=draw_with_file_faults),
    Mutant(storage.compaction_takes_aborted_records_for_committed, ("F1", "F3"), draw=draw_with_file_faults),
    Mutant(storage.giving_up_does_nothing, ("F2",), draw=draw_with_file_faults),
    Mutant(
        tiering.remote_reads_report_no_aborted_transactions,
        test=f"{_TIERED_READS}::test_aborted_records_stay_hidden_wherever_their_marker_is",
    ),
    Mutant(
        tiering.open_transactions_are_uploaded,
        test=f"{_TIERED_READS}::test_an_open_transaction_holds_back_uploads_and_eviction",
    ),
    Mutant(
        tiering.eviction_does_not_look_for_the_objects,
        test=f"{_TIERED_CHANGES}::test_an_object_that_is_lost_before_the_eviction_is_uploaded_again",
    ),
    Mutant(tiering.the_objects_of_later_commits_count_as_garbage, test="tests/unit/broker/test_tiering_policy.py"),
    Mutant(tiering.the_segments_of_a_manifest_count_as_garbage, ("R",), draw=draw_with_file_faults),
    Mutant(tiering.a_log_is_compacted_while_it_is_copied, test=f"{_POINTS}::test_compaction_waits_for_a_slow_copy"),
    Mutant(
        tiering.every_log_continues_its_copy,
        test=f"{_POINTS}::test_a_key_stays_deleted_although_its_tombstone_was_never_copied",
    ),
    Mutant(tiering.a_restore_point_holds_no_commits, test=f"{_POINTS}::test_no_commit_comes_between_offsets_and_ends"),
    Mutant(tiering.a_deposed_leader_commits_its_upload, test="tests/unit/controller/test_remote_logs.py"),
    Mutant(
        tiering.a_new_leader_keeps_other_records_at_uploaded_offsets,
        test=f"{_TIERED_CHANGES}::test_an_unclean_leader_drops_its_own_records_at_uploaded_offsets",
    ),
    Mutant(
        tiering.all_replicas_are_assumed_to_have_the_same_store,
        test=f"{_TIERED_CHANGES}::test_nothing_leaves_the_disks_while_a_replica_has_no_store_or_another",
    ),
    Mutant(balancing.brokers_are_replaced_as_soon_as_they_stop, ("B2",), draw=draw_with_balancing),
    Mutant(balancing.balancing_ignores_the_list_of_drained_brokers, ("B4",), draw=draw_with_balancing),
    Mutant(balancing.running_moves_do_not_count_toward_the_limit, ("B3",), draw=draw_with_balancing),
    Mutant(
        balancing.an_automatic_move_drops_an_in_sync_replica_while_another_is_missing, ("B1",), draw=draw_with_balancing
    ),
    Mutant(balancing.only_the_first_active_controller_balances, ("B5",), draw=draw_with_balancing),
    Mutant(balancing.an_unclean_election_takes_the_first_live_replica, ("U1",), draw=draw_with_unclean_elections),
    Mutant(balancing.brokers_report_their_logs_without_the_last_epoch, ("U1",), draw=draw_with_unclean_elections),
    Mutant(
        lasting.compaction_ignores_the_free_space,
        test="tests/sim/storage/test_full_disks.py::test_a_segment_whose_live_records_do_not_fit_holds_up_no_other_compaction",
    ),
    Mutant(
        lasting.a_leader_that_no_follower_reaches_keeps_leading,
        ("L8: for 90.0 s there is no write",),
        draw=lasting.seeds_with_a_hidden_broker,
    ),
    Mutant(lasting.no_leadership_leaves_a_blocked_link, ("L8",), draw=lasting.seeds_with(LastingKind.BROKER_PORT)),
    Mutant(
        lasting.a_leader_checks_timestamps_by_its_own_clock, ("L8",), draw=lasting.seeds_with(LastingKind.WRONG_CLOCK)
    ),
    Mutant(
        lasting.an_unreachable_broker_gets_its_leaderships_back,
        ("L9",),
        draw=lasting.seeds_with_a_hidden_broker,
    ),
    Mutant(lasting.the_status_always_advises_to_wait, ("L10",), draw=lasting.seeds_with(LastingKind.GONE)),
    Mutant(streams.tasks_are_assigned_before_they_are_revoked, ("K1",), draw=draw_with_streams_group),
    Mutant(streams.a_removed_streams_member_may_commit, ("K2",), draw=draw_with_streams_group),
    Mutant(streams.a_new_coordinator_loads_no_streams_groups, ("K3",), draw=draw_with_streams_group),
    Mutant(streams.loaded_streams_members_never_expire, ("K4",), draw=draw_with_streams_group),
    Mutant(access.cached_rights_outlive_their_acls, ("A2",), draw=draw_with_access_changes),
    Mutant(access.a_restarted_broker_ignores_the_acls_until_they_change, ("A2",), draw=draw_with_access_changes),
    Mutant(access.denied_records_are_stored, ("A2: a denied record",), draw=draw_with_access_changes),
    Mutant(access.open_connections_keep_their_quotas, ("A3",), draw=draw_with_access_changes),
    Mutant(access.the_least_specific_quota_applies, ("A3",), draw=draw_with_access_changes),
    Mutant(mirroring.offsets_are_mirrored_before_their_output, ("M2",), draw=draw_with_mirror),
    Mutant(mirroring.the_switch_copies_no_offsets, ("M3",), draw=draw_with_mirror),
    Mutant(mirroring.a_restarted_mirror_compares_leader_epochs, ("M4",), draw=draw_with_mirror),
    Mutant(changes_of_voters_overlap, test=f"{_VOTERS}::test_only_one_change_is_in_flight"),
    Mutant(
        a_new_leader_changes_the_voters_at_once,
        test=f"{_VOTERS}::test_a_new_leader_changes_nothing_before_it_has_committed_in_its_term",
    ),
    Mutant(followers_keep_their_old_voters, ("V1",), draw=draw_with_voter_changes),
    Mutant(
        a_truncated_set_of_voters_stays_in_effect,
        test=f"{_VOTERS}::test_a_set_counts_once_it_is_appended_and_is_undone_when_it_is_truncated",
    ),
    Mutant(snapshots_omit_the_voters, ("V1",), draw=draw_with_voter_changes),
    Mutant(learners_count_as_voters, test=f"{_VOTERS}::test_a_learner_copies_the_log_but_neither_counts_nor_leads"),
    Mutant(removed_voters_start_elections, ("S20", "V1", "fail-stop"), draw=draw_with_voter_changes),
    Mutant(
        a_removed_voter_gets_its_removal_at_once, test=f"{_VOTERS}::test_the_leader_of_an_uncommitted_removal_can_fail"
    ),
    Mutant(commits_are_taken_of_any_generation, ("S19",), draw=draw_with_groups),
    Mutant(commits_are_taken_of_anybody, ("S19",), draw=draw_with_groups),
    Mutant(groups_are_loaded_without_their_members, ("S19",), draw=draw_with_groups),
    Mutant(an_assignment_of_an_earlier_generation_is_handed_out, ("S19", "L5"), draw=draw_with_groups),
    Mutant(partitions_are_given_before_their_owners_let_go, ("S19",), draw=draw_with_groups),
    Mutant(members_that_were_loaded_live_for_ever, ("L5",), draw=draw_with_groups),
    Mutant(answers_of_coordinators_do_not_wait_for_the_isr, ("S19",), draw=draw_with_groups),
    Mutant(decisions_die_with_their_coordinator, ("T3",), draw=draw_with_copiers),
    Mutant(one_partition_is_not_told_how_a_transaction_ends, ("T1", "T3"), draw=draw_with_copiers),
    Mutant(a_new_producer_keeps_the_epoch_of_the_old_one, ("T4",), draw=draw_with_copiers),
    Mutant(nobody_asks_whether_a_partition_is_in_the_transaction, ("T3",), draw=draw_with_copiers),
    Mutant(open_transactions_are_shown_to_who_wants_committed_records, ("T1",), draw=draw_with_copiers),
    Mutant(aborted_transactions_are_not_told, ("T1",), draw=draw_with_copiers),
    Mutant(open_transactions_are_forgotten_by_a_restart, ("T1", "T2"), draw=draw_with_copiers),
    Mutant(offsets_count_before_their_transaction_is_committed, ("T1",), draw=draw_with_copiers),
    Mutant(
        unstable_offsets_are_told,
        test="tests/unit/broker/coordinator/groups/test_offsets.py::test_offsets_in_an_open_transaction_are_unstable",
    ),
    Mutant(transactions_may_stay_open_for_ever, ("T3",), draw=draw_with_copiers),
    Mutant(share_acknowledgements_are_confirmed_before_they_are_stored, ("Q2", "Q3"), draw=draw_with_share_group),
    Mutant(share_writes_omit_the_state_of_records, ("Q2", "Q3"), draw=draw_with_share_group),
    Mutant(the_share_coordinator_keeps_only_the_latest_write, ("Q2", "Q3"), draw=draw_with_share_group),
    Mutant(the_share_coordinator_loads_no_batches, ("Q2", "Q3"), draw=draw_with_share_group),
    Mutant(record_locks_expire_early, ("Q1",), draw=draw_with_share_group),
    Mutant(record_locks_never_expire, ("Q4",), draw=draw_with_share_group),
    Mutant(a_closing_session_releases_the_records_of_all_members, ("Q1",), draw=draw_with_share_group),
    Mutant(the_delivery_limit_is_one_too_high, ("Q3",), draw=draw_with_share_group),
    Mutant(released_records_are_archived, ("Q4",), draw=draw_with_share_group),
    Mutant(a_release_resets_the_delivery_count, ("Q1", "Q3"), draw=draw_with_share_group),
    Mutant(a_new_leader_forgets_retry_delays, ("Q6",), draw=draw_with_share_group),
    Mutant(
        a_failed_dead_letter_is_not_retried,
        test="tests/unit/broker/share/test_dead_letters.py::test_a_failure_that_needs_a_repair_is_retried_and_shown",
    ),
    Mutant(a_new_leader_forgets_unwritten_dead_letters, ("Q5",), draw=draw_with_share_group),
    Mutant(a_dead_letter_copies_the_first_record_of_its_batch, ("Q5",), draw=draw_with_share_group),
    Mutant(
        sessions_end_while_an_assignment_waits,
        test="tests/unit/broker/coordinator/test_runtime.py::test_sessions_stand_still_while_an_assignment_is_not_replicated",
    ),
)


class _Failures:
    """A pytest plugin that keeps the ids and messages of failed tests."""

    def __init__(self) -> None:
        self.cases: list[tuple[str, str]] = []

    def pytest_exception_interact(self, node: pytest.Item, call: pytest.CallInfo[Any]) -> None:
        self.cases.append((node.nodeid, call.excinfo.exconly()))


def _failure(mutant_number: int, seed: int | None) -> tuple[str, str] | None:
    """Return a seed, or else the case of the mutant's test, with the message with which it fails."""
    mutant = MUTANTS[mutant_number]
    mutant.mutate(Patch())
    if seed is None:
        return _failed_case(mutant.test)
    gc.disable()
    violation = run(mutant.draw(seed, DURATION_S)).violation
    return None if violation is None else (f"seed {seed}", violation)


def _failed_case(test: str) -> tuple[str, str] | None:
    # Some tests read the log.
    logging.disable(logging.NOTSET)
    failures = _Failures()
    with redirect_stdout(io.StringIO()):
        has_failed = pytest.main(["-x", "--assert=plain", test], plugins=[failures]) == pytest.ExitCode.TESTS_FAILED
    return failures.cases[0] if has_failed else None


def _in_a_new_process(function: Callable[..., Any], *arguments: Any) -> Any:
    """A patch stays in that process."""
    with multiprocessing.get_context("fork").Pool(1) as pool:
        return pool.apply(function, arguments)


def _seeds_of_the_gate(mutant: Mutant) -> list[int]:
    """Return the recorded seeds of all mutants with this one's scenarios, its own first."""
    recorded = killing_seeds.read()
    names = [each.mutate.__name__ for each in (mutant, *MUTANTS) if each.draw is mutant.draw]
    return [recorded[name] for name in names if name in recorded]


def judge(mutant: Mutant) -> tuple[bool, str]:
    """Return whether pre-merge CI detects `mutant`, and the verdict in words. Record the seed that kills it."""
    of_the_gate, others = _seeds_of_the_gate(mutant), ""
    for seed in (None,) if mutant.test else dict.fromkeys((*of_the_gate, *range(1, SEEDS + 1))):
        if (found := _in_a_new_process(_failure, MUTANTS.index(mutant), seed)) is None:
            continue
        case, message = found
        failure = f"{case}: {textwrap.shorten(message, 200)}"
        if _OUTDATED.search(message):
            return False, f"IS OUTDATED: {failure}"
        if seed is None:
            if _in_a_new_process(_failed_case, case) is not None:
                return False, f"IS UNDECIDED, because its test also fails without it: {failure}"
            return True, f"killed by {failure}"
        if message.startswith(mutant.found):
            killing_seeds.record(mutant.mutate.__name__, seed)
            if seed in of_the_gate:
                return True, f"killed by {failure}"
            return False, f"NEEDS A NEW SEED, so commit {killing_seeds.PATH.name}: {failure}"
        others = others or f", except for other checks, such as {failure}"
    return False, f"SURVIVES {mutant.test or f'{SEEDS} seeds'}{others}"


def main(names: list[str]) -> int:
    logging.disable(logging.CRITICAL)
    results = []
    for mutant in MUTANTS:
        if any(name in mutant.mutate.__name__ for name in names or [""]):
            is_detected, verdict = judge(mutant)
            print(f"{mutant.name}: {verdict}", flush=True)
            results.append(is_detected)
    print(f"pre-merge CI detects {sum(results)} of {len(results)} mutants")
    return 0 if results and all(results) else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
