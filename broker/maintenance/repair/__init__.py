"""Finds damage in logs, and repairs it from the other replicas.

A follower cannot find a position within damaged offsets. If its offsets 10 to 30 are corrupt, and its log differs from
the leader's from 20 on, it therefore first completes the rounds of KIP-279 and adopts the leader's log start offset,
then repairs only 10 to 19, and then truncates at 20.
"""
