"""The logs of a broker on its disk: segments, the catalog, recovery, compaction and deletion.

Invariants of syncing and recovery:

- Recovery never truncates below the recovery point. That data was synced. If it is now damaged or unreadable, the cause
  is corruption, not an incomplete write (`test_a_log_that_lost_a_byte_below_the_recovery_point_keeps_its_end`).
- The catalog stops listing bytes before they are removed, and lists a file only once its name is durable. Otherwise the
  next start would report a loss (`Catalog.commit`, `PartitionLog.record`;
  `test_a_crash_at_any_disk_call_leaves_a_whole_log`).
- A new process syncs everything that its killed predecessor left unsynced. A directory may exist only in the kernel's
  cache, and a power failure would then lose the acknowledged records in it
  (`test_the_folder_of_a_log_that_was_never_flushed_is_synced_by_a_later_process`).

Invariants of truncation:

- A periodic write of the catalog keeps the entry that a truncation waits for (`PartitionLog.entry`;
  `test_a_periodic_write_keeps_the_entry_that_a_truncation_has_waited_for`).
- Recovery rechecks a segment that ends at the recovery point. The segment may have been truncated there, and the power
  may have failed before the truncation was synced. The old tail then reappears in front of a newer segment
  (`test_a_sealed_segment_is_truncated_again_if_a_power_loss_restores_its_tail`).
- A truncated file is not written to until the truncation is synced. Otherwise a power failure could leave a mix of old
  and new batches that looks like a valid log. So the log continues in a new segment. It also does so after an unclean
  shutdown, because the previous process may have truncated the file (`Segment.sync_truncation`;
  `test_truncated_records_never_reappear_among_later_writes`).
- In a log with gaps, the last batch determines the log end offset. Compaction keeps that batch. Truncating into a gap
  ends the log before the gap. If a new leader's last records were truncated, it fills the gap before them with an empty
  batch; otherwise its followers would wait at the gap forever (`PartitionLog.start_epoch`;
  `test_a_new_leader_ends_its_log_with_a_batch`, `test_a_log_that_is_cut_within_a_gap_ends_before_the_gap`).
- A truncation reads what it needs before it changes anything. Damage does not end the process, so a truncation that
  failed halfway would leave a log in service with wrong state
  (`test_a_truncation_that_meets_damage_changes_nothing_until_that_is_repaired`).
"""
