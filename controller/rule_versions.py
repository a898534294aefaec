"""The versions of the rules by which the controllers decide commands."""

from typing import Final

#: The current version of the rules. Increment it whenever the set of accepted commands changes, and keep
#: applying the old rules to commands that were written under them (`Stamp.rules`).
#:
#: - 1: Kafka's validation and error codes; Kafka's dynamic broker keys and unknown broker keys are accepted.
#: - 2: the feature `transaction.version`.
#: - 3: users, ACLs and quotas.
#: - 4: the features `share.version` and `streams.version`, the keys of their groups, of monitoring, repair and
#:   balancing.
#: - 5: the feature `kraft.version`.
#: - 6: the retry delay of share groups.
#: - 7: the last known leader is elected only after its log was compared with the others; mirrored topics.
#: - 8: a change of configs keeps the state of a mirror; a copy gets no more partitions than its source has;
#:   replicas are spread over machines; tiered storage.
#: - 9: an election after a crash waits for all last eligible replicas.
#:   The feature `group.version`, the keys of Apache Kafka 4.4, and longer values of configs.
#: - 10: the feature `metadata.version`, and the key `internal.segment.bytes`.
#:   The keys for copies of topics in the object store, and for an unfinished restore.
#: - 11: elections also compare the logs of brokers that are shutting down.
RULES: Final = 11

# The first version with each of these rules.
SECURITY_RULES: Final = 3
RESTORE_RULES: Final = 4
SHARE_RULES: Final = 4
RETRY_DELAY_RULES: Final = 6
CRASH_ELECTION_RULES: Final = 7
MIRROR_RULES: Final = 7
MIRROR_STATE_RULES: Final = 8
MACHINE_RULES: Final = 8
TIERING_RULES: Final = 8
LAST_ELIGIBLE_RULES: Final = 9
KAFKA_4_4_RULES: Final = 9
INTERNAL_KEYS_RULES: Final = 10
COPIED_TOPICS_RULES: Final = 10
STOPPING_CANDIDATES_RULES: Final = 11
