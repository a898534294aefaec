"""Cluster-wide feature levels (KIP-584) that both controllers and brokers use."""

from typing import Final, NamedTuple

from cluster.metadata.releases import CURRENT, V0_1, V0_3, V0_7, Release

#: The version of the transaction protocol (KIP-890). Level 1: coordinator records may have tagged fields. Level 2:
#: each transaction has its own producer epoch, and partitions are added to it on their first write.
TRANSACTION_VERSION: Final = "transaction.version"
#: Tools show this level as the version of the cluster, and set it with all others (`--release-version`). It changes
#: nothing here. Kafka calls 29 4.2-IV1, 30 4.3-IV0 and 33 4.4-IV2.
METADATA_VERSION: Final = "metadata.version"
#: Level 1 shows the eligible leader replicas (KIP-966) to clients. Differs from Kafka: they are tracked at level 0 too,
#: because an election after a crash could lose records without them.
ELR_VERSION: Final = "eligible.leader.replicas.version"
#: Level 1 enables changes of the voters (KIP-853).
KRAFT_VERSION: Final = "kraft.version"
#: The error message for a change of the voters at level 0.
VOTERS_ARE_FIXED: Final = (
    f"the voters of this cluster are fixed: upgrade all nodes, then run `blumfeld feature update {KRAFT_VERSION} 1`"
)
#: Level 1 enables the consumer protocol (KIP-848).
GROUP_VERSION: Final = "group.version"
#: Level 1 enables share groups (KIP-932). Level 2 is the same here; Kafka needs it for dead letters.
SHARE_VERSION: Final = "share.version"
#: Level 1 enables Streams groups (KIP-1071).
STREAMS_VERSION: Final = "streams.version"


class AdjustableFeature(NamedTuple):
    """A feature whose level operators can change."""

    #: The level of a new cluster.
    level_initial: int
    #: The first release that supports other levels than `level_unset`.
    since: Release
    can_be_lowered: bool = True
    level_min: int = 0
    #: The level of a cluster that was founded before the feature became adjustable.
    level_unset: int = 0
    #: For each level above the initial one, the first release that accepts it.
    later_levels: tuple[Release, ...] = ()

    def level_max(self, rules: int = CURRENT.rules) -> int:
        """Return the highest level under `rules`."""
        return self.level_initial + sum(rules >= each.rules for each in self.later_levels)


ADJUSTABLE_FEATURES: Final = {
    METADATA_VERSION: AdjustableFeature(
        level_initial=29, since=V0_7, level_min=29, level_unset=29, later_levels=(V0_7,) * 4
    ),
    TRANSACTION_VERSION: AdjustableFeature(level_initial=2, since=V0_1),
    GROUP_VERSION: AdjustableFeature(level_initial=1, since=V0_7, level_unset=1),
    SHARE_VERSION: AdjustableFeature(level_initial=1, since=V0_3, later_levels=(V0_7,)),
    STREAMS_VERSION: AdjustableFeature(level_initial=1, since=V0_3),
    KRAFT_VERSION: AdjustableFeature(level_initial=1, since=V0_3, can_be_lowered=False),
    ELR_VERSION: AdjustableFeature(level_initial=1, since=V0_7, level_unset=1),
}
