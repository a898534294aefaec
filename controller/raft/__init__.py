"""The controllers' Raft: pysyncobj for terms, votes and commits, and our own journal, snapshots and transport.

Each rule in figure 2 of the Raft paper (Ongaro and Ousterhout, 2014) is listed with its code, and then with its test in
tests/unit/controller/raft. `SyncObj` is pysyncobj's class, and overlay.py has our changes to it.

State
    The term, the vote and the log are on disk before a response.
        `Voter.round` syncs with `Journal.barrier`, and only then hands out its messages.
        `test_a_vote_survives_a_restart`, `test_without_the_sync_before_sending_a_power_loss_breaks_safety`
    A new leader resets each peer's next index and match index.
        `SyncObj.__onBecomeLeader`
        `test_a_diverged_log_is_corrected_within_a_second`

AppendEntries, at the receiver
    1. Refuse an older term.
        `Voter._accepts_leader`
        `test_a_voter_in_a_higher_term_is_not_locked_out`
    2. Refuse if the log lacks the previous entry.
        `SyncObj.__onMessageReceived`
        `test_a_diverged_log_is_corrected_within_a_second`
    3. Delete an entry that conflicts with a new one, and all entries after it.
        `Journal.add`
        `test_a_conflicting_entry_truncates_later_entries_in_memory_and_on_disk`
    4. Append only the entries that the log lacks.
        `Voter._new_entries`
        `test_a_duplicate_append_does_not_truncate_later_entries`
    5. Raise the commit index to the leader's, but not beyond the last new entry.
        `Voter._on_append_entries`
        `test_a_heartbeat_commits_nothing_beyond_the_matched_index`

RequestVote, at the receiver
    1. Refuse an older term.
        `SyncObj.__onMessageReceived`
        `test_late_votes_and_vote_requests_have_no_effect`
    2. Vote once in a term, and only for a log that is at least as up to date.
        `SyncObj.__onMessageReceived`
        `test_a_vote_survives_a_restart`, `test_a_vote_is_granted_only_to_a_log_that_is_at_least_as_up_to_date`

All servers
    Apply the committed entries in order.
        `SyncObj.__applyLogEntries`, which calls `Voter.on_apply`
        `test_a_proposal_is_applied_everywhere_and_answered_with_its_index_and_result`
    Adopt a higher term, and become a follower.
        `SyncObj.__onMessageReceived` for requests, and `ControllerRaft.adopt_term` for responses
        `test_a_voter_in_a_higher_term_is_not_locked_out`

Followers
    Respond to candidates and leaders.
        `Voter._handle_message`
        `test_the_leader_tracks_every_voters_progress`
    Become a candidate after the election timeout. Here a majority must first grant a pre-vote.
        `Election.before_tick`
        `test_a_silent_partition_is_noticed_by_the_timeouts`

Candidates
    Raise the term, vote for oneself, and request votes. Do so again after a timeout.
        `SyncObj._onTick`, with the timeout of `Election.after_tick`
        `test_a_leader_crash_triggers_an_immediate_election`
    Lead once a majority has voted.
        `Voter._on_response_vote`, then `SyncObj.__onMessageReceived`
        `test_duplicate_votes_count_once`
    Follow a leader of the same term.
        `SyncObj.__onMessageReceived`
        `test_a_candidate_follows_the_leader_of_its_term`

Leaders
    Send heartbeats after the election, and while idle.
        `Voter.on_append_due`
        `test_only_a_complete_and_idle_quorum_has_fewer_heartbeats`
    Append a command, and respond once it is applied.
        `Voter._append_proposals`, `ProposalTable.on_applied`
        `test_a_proposal_is_applied_everywhere_and_answered_with_its_index_and_result`
    Send each peer its missing entries. Advance its indexes after a success, and go back after a refusal.
        `Replication.send_to`, `Voter._on_next_node_idx`
        `test_a_response_from_an_older_term_is_ignored`, `test_a_diverged_log_is_corrected_within_a_second`
    Commit an entry that a majority has, but only if the entry is of the current term.
        `SyncObj._onTick`
        `test_an_entry_of_an_earlier_term_is_committed_only_with_one_of_the_current_term`
"""
