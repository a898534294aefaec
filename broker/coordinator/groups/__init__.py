"""Groups and their committed offsets, stored in `__consumer_offsets`.

Start with `shard`, the state of one partition. `group` has the interface of all groups, and each group type has a
package with its groups, its settings (`config`) and its `requests`. `member_epochs` has the rules that consumer, share
and Streams groups have in common.

Invariants:

- A static member may join again with its own member id. The response to its first join may have been lost. If the retry
  were rejected because the instance id is in use, the member would be locked out until its own session expired
  (`test_one_that_joins_again_is_not_kept_out_by_itself`).
- An assignment that changes within one epoch is resent until the member confirms it. The first response may go to a
  late request on an abandoned connection. The member would then never learn of its new partitions, and they would not
  be consumed (`test_partitions_assigned_within_an_epoch_are_resent_until_the_member_owns_them`).
- A member still owns the partitions that it was asked to revoke, until it rejoins without them. If a classic group is
  converted to a consumer group at that moment, the only evidence of ownership is the list of owned partitions in each
  member's last join request (`test_partitions_that_a_cooperative_member_is_still_revoking_are_not_reassigned`).
- The record of a downgraded group has no leader while a rebalance is due. The member that left is not in that record,
  so after a change of coordinator no session would expire, and nobody would get its partitions
  (`test_the_next_coordinator_finishes_the_rebalance_of_a_downgrade`).
- A member's session timer is paused while the member waits for a response, because it sends no heartbeats then. An
  assignment is sent only after it is replicated, which can take seconds while an ISR shrinks
  (`test_sessions_stand_still_while_an_assignment_is_not_replicated`).
- Requesting an assignment resets the session timer. Waiting for the join response may have used up most of the session
  timeout (`test_any_request_from_a_member_renews_its_session`).
"""
