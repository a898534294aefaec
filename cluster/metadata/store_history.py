"""The keys of the cluster-wide config in which brokers record the store's history; see `broker/tiering/history.py`.

They are no settings; see `cluster_state`.
"""

from typing import Final

from cluster.metadata.image import MetadataImage
from cluster.metadata.records import ResourceType

HISTORY_PREFIX: Final = "blumfeld.remote.history."
#: Followed by the name of a step. Each step has a key of its own, so that no late command replaces a newer step.
STEP_PREFIX: Final = f"{HISTORY_PREFIX}step."
#: Followed by the id of a broker, which changes the value to learn that its metadata is current.
BARRIER_PREFIX: Final = f"{HISTORY_PREFIX}barrier."
#: Set by `blumfeld cluster give-up-history`, and removed once that is done.
GIVE_UP: Final = f"{HISTORY_PREFIX}give.up"
#: Gets a new random value whenever a broker has removed the objects of another history.
GIVEN_UP: Final = f"{HISTORY_PREFIX}given.up"
#: The words by which a client recognizes the state in a broker's report.
OTHER_HISTORY: Final = "the store has another history"


def recorded_steps(image: MetadataImage) -> list[str]:
    keys = image.configs.get((ResourceType.BROKER, ""), {})
    return sorted(key.removeprefix(STEP_PREFIX) for key in keys if key.startswith(STEP_PREFIX))
