"""Cluster-wide feature levels (KIP-584) that both controllers and brokers use."""

from typing import Final

#: The version of the transaction protocol (KIP-890). Level 1: coordinator records may have fields that older releases
#: skip. Level 2: each transaction has its own producer epoch, and partitions are added to it on their first write.
TRANSACTION_VERSION: Final = "transaction.version"
#: The highest supported level. New clusters start at this level.
TRANSACTION_VERSION_MAX: Final = 2
#: The lowest `feature_level_max` of a broker that supports transaction versions above 0.
TRANSACTION_VERSION_MIN_LEVEL: Final = 3
#: The lowest `feature_level_max` of a broker that supports records for users, ACLs and quotas.
SECURITY_MIN_LEVEL: Final = 4
#: The lowest `feature_level_max` of a broker that replicates batches of up to 100 MiB.
LARGE_BATCHES_MIN_LEVEL: Final = 5
#: The lowest `feature_level_max` of a broker that presents another broker's key when it connects to that broker.
NODE_KEY_MIN_LEVEL: Final = 5
