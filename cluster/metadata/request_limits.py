"""The limits of one request that creates, extends or deletes topics. Brokers and controllers both check them."""

from typing import Final

#: The most new partitions.
PARTITIONS_MAX: Final = 10_000
#: The most topics.
TOPICS_MAX: Final = 10_000
