"""Cluster-wide feature levels (KIP-584) that both controllers and brokers use.

A broker registers with the level of its release, `feature_level_max`: 1 for the first 0.1.0 (66422b8), 4 for the second
(a4c0d31), 7 for 0.3.0, 8 for 0.4.0, 9 for 0.5.0, 10 for 0.6.0 and 13 for 0.7.0. No release has another level.
"""

from typing import Final, NamedTuple

#: The version of the transaction protocol (KIP-890). Level 1: coordinator records may have fields that the first 0.1.0
#: skips. Level 2: each transaction has its own producer epoch, and partitions are added to it on their first write.
TRANSACTION_VERSION: Final = "transaction.version"
#: The lowest `feature_level_max` of a broker that supports records for users, ACLs and quotas.
SECURITY_MIN_LEVEL: Final = 4
#: The lowest `feature_level_max` of a broker that replicates batches of up to 100 MiB.
LARGE_BATCHES_MIN_LEVEL: Final = 5
#: The lowest `feature_level_max` of a broker that presents another broker's key when it connects to that broker.
NODE_KEY_MIN_LEVEL: Final = 5
#: The lowest `feature_level_max` of a broker that supports share groups and Streams groups.
SHARE_GROUPS_MIN_LEVEL: Final = 6
#: The lowest `feature_level_max` of a broker that reports the logs of leaderless partitions for unclean elections.
LOG_REPORTS_MIN_LEVEL: Final = 7
#: The lowest `feature_level_max` of a broker that throttles the moves of automatic balancing.
BALANCING_MIN_LEVEL: Final = 7
#: The lowest `feature_level_max` of a broker that finds controllers which its configuration does not name.
VOTER_CHANGES_MIN_LEVEL: Final = 7
#: The lowest `feature_level_max` of a broker that applies the retry delay of share groups.
RETRY_DELAY_MIN_LEVEL: Final = 8
#: The lowest `feature_level_max` of a broker that keeps mirrored topics read-only.
MIRROR_MIN_LEVEL: Final = 9
#: The lowest `feature_level_max` of a broker that keeps the state of a mirror apart from the topic's configs.
MIRROR_STATE_MIN_LEVEL: Final = 10
#: The lowest `feature_level_max` of a broker that tells what was removed from its logs, and may leave an ISR it leads.
CATALOG_MIN_LEVEL: Final = 10
#: The lowest `feature_level_max` of a broker that knows tiered storage.
TIERING_MIN_LEVEL: Final = 10
#: A broker of this level tells other brokers its wall time.
CLOCK_MIN_LEVEL: Final = 11
#: The lowest `feature_level_max` of a broker that reports what an election after a crash needs to know of its logs.
LAST_ELIGIBLE_MIN_LEVEL: Final = 11
#: The lowest `feature_level_max` of a broker that can switch the consumer protocol off.
GROUP_VERSION_MIN_LEVEL: Final = 11
#: The lowest `feature_level_max` of a broker that reads the pages of manifests, and takes part in restore points.
PAGES_MIN_LEVEL: Final = 12
#: From this level of all brokers on, elections also compare the logs of brokers that are shutting down.
STOPPING_CANDIDATES_MIN_LEVEL: Final = 13
#: The `feature_level_max` of this release's brokers. From 9 on, reports of logs include the high watermark.
BROKER_LEVEL: Final = 13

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
    #: The lowest `feature_level_max` of a broker that supports other levels than `level_unset`.
    broker_level_min: int
    #: The first version of `Stamp.rules` that knows the feature.
    first_rules: int
    can_be_lowered: bool = True
    level_min: int = 0
    #: The level of a cluster that was founded before the feature became adjustable.
    level_unset: int = 0
    #: For each level above the initial one, the first version of the rules that accepts it.
    later_rules: tuple[int, ...] = ()

    def level_max(self, rules: int | None = None) -> int:
        """Return the highest level under `rules`, or in this release."""
        return self.level_initial + sum(rules is None or rules >= each for each in self.later_rules)


ADJUSTABLE_FEATURES: Final = {
    METADATA_VERSION: AdjustableFeature(
        level_initial=29, broker_level_min=12, first_rules=10, level_min=29, level_unset=29, later_rules=(10,) * 4
    ),
    TRANSACTION_VERSION: AdjustableFeature(level_initial=2, broker_level_min=3, first_rules=2),
    GROUP_VERSION: AdjustableFeature(
        level_initial=1, broker_level_min=GROUP_VERSION_MIN_LEVEL, first_rules=9, level_unset=1
    ),
    SHARE_VERSION: AdjustableFeature(
        level_initial=1, broker_level_min=SHARE_GROUPS_MIN_LEVEL, first_rules=4, later_rules=(9,)
    ),
    STREAMS_VERSION: AdjustableFeature(level_initial=1, broker_level_min=SHARE_GROUPS_MIN_LEVEL, first_rules=4),
    KRAFT_VERSION: AdjustableFeature(
        level_initial=1, broker_level_min=VOTER_CHANGES_MIN_LEVEL, first_rules=5, can_be_lowered=False
    ),
    ELR_VERSION: AdjustableFeature(level_initial=1, broker_level_min=12, first_rules=10, level_unset=1),
}
