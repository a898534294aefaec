"""Tiered storage: uploads, eviction, retention over both tiers, and the cache of objects.

Invariants:

- No replica evicts an offset before the controllers have committed its upload, and a replica has verified its objects
  (`eviction.py`; `test_a_corrupt_object_is_uploaded_again_before_the_eviction`).
- Only stable records are uploaded. The index of a remote segment must know the outcome of every transaction in it
  (`test_an_open_transaction_holds_back_uploads_and_eviction`).
- An object is deleted only if its name has a committed sequence, and that commit does not list it. A later name may
  belong to the next leader (`policy.garbage`;
  `test_a_deposed_leader_neither_commits_its_upload_nor_deletes_that_of_its_successor`).
- Uploaded offsets are final, also after an unclean election. A leader whose log is shorter or different restarts at
  their end (`Tiers.continues_remote`; `test_an_unclean_leader_drops_its_own_records_at_uploaded_offsets`).
"""
