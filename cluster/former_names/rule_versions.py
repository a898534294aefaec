"""The constants of `controller.rule_versions` in 0.7.0. `cluster/metadata/releases.py` has replaced them."""

from typing import Final

from cluster.metadata.releases import CURRENT

RULES: Final = CURRENT.rules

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
