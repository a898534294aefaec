"""What a partition leader does for share groups (KIP-932): it decides which member gets which record.

Start with `window`, the state machine of one share partition. `partition` is its I/O shell.
"""
