"""The keys of the cluster-wide config that hold state instead of settings.

The controllers of every release store them unchecked, as they do the keys of plug-ins. Listings leave them out, and
backups have only the reserved schema ids.
"""

from collections.abc import Mapping
from typing import Final

from cluster.metadata.store_history import HISTORY_PREFIX

_PREFIX: Final = "blumfeld.state."
#: The origin of the cluster's min.insync.replicas, `default` or `client`; see `controller/replica_defaults.py`.
MIN_ISR_SOURCE: Final = f"{_PREFIX}min.insync.replicas.source"
#: The min.insync.replicas that the controller gives a topic with two replicas. Every release and client reads it as 1.
#: The spelling tells it from a value of the user, which the controller must not remove when the topic grows.
DEFAULT_OF_TWO_REPLICAS: Final = "01"
#: Followed by the name of a registry's topic; see `schema_id_reservations.py`. A client can read it by its name.
RESERVED_IDS_PREFIX: Final = f"{_PREFIX}reserved.schema.ids."


def is_state_key(key: str) -> bool:
    return key.startswith((_PREFIX, HISTORY_PREFIX))


def without_state(values: Mapping[str, str]) -> dict[str, str]:
    return {key: value for key, value in values.items() if not is_state_key(key)}
