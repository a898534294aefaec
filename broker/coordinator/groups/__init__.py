"""Groups and their committed offsets, stored in `__consumer_offsets`.

Start with `shard`, the state of one partition. `group` has the interface of all groups, and each group type has a
package with its groups, its settings (`config`) and its `requests`. `member_epochs` has the rules that consumer, share
and Streams groups have in common.
"""
