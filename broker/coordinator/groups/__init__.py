"""Groups and their committed offsets, stored in `__consumer_offsets`.

Start with `shard`, the state of one partition. `group` has the interface of all groups, and `classic` and `consumer`
implement the two group protocols.
"""
