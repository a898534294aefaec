"""Features whose level the cluster has agreed on (KIP-584), as far as both controllers and brokers act upon them."""

from typing import Final

#: How transactions are coordinated (KIP-890). 1: records of the coordinator may have fields that older software skips.
#: 2: every transaction has a producer epoch of its own, and partitions join it as they are written.
TRANSACTION_VERSION: Final = "transaction.version"
#: New clusters begin with it.
TRANSACTION_VERSION_MAX: Final = 2
#: `feature_level_max` of the first brokers that know transaction versions above 0.
TRANSACTION_VERSION_KNOWN_FROM: Final = 3
#: That of the first brokers that know records about users, access control lists and quotas.
SECURITY_KNOWN_FROM: Final = 4
#: That of the first brokers that replicate batches of up to 100 MiB.
LARGE_BATCHES_KNOWN_FROM: Final = 5
#: That of the first brokers that show a broker's key when they connect to it.
NODE_KEY_KNOWN_FROM: Final = 5
