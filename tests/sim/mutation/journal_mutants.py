"""Mutants of the write journal. `mutants.py` lists what must detect each."""

from broker.log.catalog.catalog import Catalog
from broker.log.journal import journal, replay
from broker.log.journal.journal import Journal
from broker.log.log_dir import LogDir
from broker.log.partition_log import PartitionLog
from broker.log.storage.unsynced import Unsynced
from tests.sim.simulator.disk import SimFile


def a_round_is_not_synced(patch):
    patch.setattr(SimFile, "start_sync", lambda self: self._disk.start(float))


def the_journal_is_not_replayed(patch):
    patch.setattr(replay, "_repeat", lambda *arguments: None)


def a_truncation_does_not_wait_for_the_journal(patch):
    patch.setattr(Journal, "require_released", lambda self, paths: None)


def a_removal_does_not_wait_for_the_journal(patch):
    commit = Catalog.commit
    patch.setattr(Catalog, "commit", lambda self, *then, after=None: commit(self, *then))


def a_checkpoint_syncs_no_file(patch):
    patch.setattr(journal, "sync_file_if_present", lambda disk, path: None)


def the_journal_takes_appends_after_a_roll_or_a_truncation(patch):
    patch.setattr(Unsynced, "require_flush", lambda self: None)


def the_catalog_takes_journaled_records_for_synced(patch):
    mark = PartitionLog.mark_journaled

    def mark_journaled(self, plan):
        mark(self, plan)
        self.recovery_point = self.durable_end_offset
        plan.segment.on_synced(plan.segment.durable_size, plan.end_offset)

    patch.setattr(PartitionLog, "mark_journaled", mark_journaled)


def obsolete_rounds_keep_their_bytes(patch):
    patch.setattr(journal, "_write_zeros", lambda disk, size, at: None)


def a_damaged_journal_counts_as_whole(patch):
    parse = replay.parse_journal
    patch.setattr(replay, "parse_journal", lambda *arguments: parse(*arguments)._replace(is_whole=True))


def a_failed_sync_of_a_round_is_forgotten(patch):
    check = Journal.check_syncs

    def check_syncs(self):
        try:
            check(self)
        except OSError:
            self._syncs.popleft()
            raise

    patch.setattr(Journal, "check_syncs", check_syncs)


def rounds_leave_no_space_for_a_checkpoint(patch):
    patch.setattr(journal, "_CHECKPOINT_BYTES", 0)


def a_shutdown_leaves_the_journal(patch):
    patch.setattr(LogDir, "_remove_journal", lambda self: None)
