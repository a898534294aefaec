"""The share coordinator, which stores the delivery state of share partitions in `__share_group_state` (KIP-932).

`shard` is the state of one partition of that topic, and `client` sends requests to the coordinators.
"""
