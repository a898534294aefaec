"""Transactions and their producers, stored in `__transaction_state`.

Start with `transaction`, the state of one transactional id and its transitions. `shard` holds one partition of those,
and `markers` writes the commit and abort markers.
"""
