"""Mutants of compaction and repair. `mutants.py` lists what must detect each."""

from broker.log.cleaner.transactions import TransactionTracker
from broker.log.partition_log import PartitionLog
from broker.log.storage.txn_index import TxnIndex
from broker.maintenance.repair.sources import Sources
from broker.replication.leader_session import LeaderSession


def a_follower_that_missed_a_purge_keeps_its_log(patch):
    patch.setattr(LeaderSession, "_has_missed_purge", lambda self, subscription: False)


def a_repair_mixes_batches_from_before_and_after_a_purge(patch):
    patch.setattr(Sources, "compatible", lambda self, offset: list(self.histories))


def an_unknown_index_of_aborted_transactions_counts_as_empty(patch):
    patch.setattr(TxnIndex, "invalidate", lambda self: self.rewrite([]))


def compaction_takes_aborted_records_for_committed(patch):
    begin = TransactionTracker.__init__
    patch.setattr(TransactionTracker, "__init__", lambda self, aborted: begin(self, ()))


def giving_up_does_nothing(patch):
    patch.setattr(PartitionLog, "give_up", lambda self, spans: None)
