"""What a partition leader does for share groups (KIP-932): it decides which member gets which record.

Start with `window`, the state machine of one share partition. `partition` is its I/O shell.

The stored state has a leader epoch of its topic, so a leader that loads it notices a truncation. A leader reads the
state again for each new session, because an operator may have replaced it.

A client that fetches ahead, as franz-go does, cannot acknowledge while its fetch waits. So when all record locks are
taken, the fetch of the oldest record's holder returns early.

The end of a retry delay is stored as a wall time, in a tagged field. So that a wrong clock neither extends nor shortens
the delay, a new leader caps it, and applies the whole delay again until two machines agree on the time.
"""
