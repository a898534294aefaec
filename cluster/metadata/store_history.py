"""The keys of the cluster-wide config in which brokers record the store's history; see `broker/tiering/history.py`.

They are no settings. The controllers of every release store them unchecked, as they do the keys of plug-ins.
"""

from collections.abc import Mapping
from typing import Final

from cluster.metadata.image import MetadataImage
from cluster.metadata.records import ResourceType

_PREFIX: Final = "blumfeld.remote.history."
#: Followed by the name of a step. Each step has a key of its own, so that no late command replaces a newer step.
STEP_PREFIX: Final = f"{_PREFIX}step."
#: Followed by the id of a broker, which changes the value to learn that its metadata is current.
BARRIER_PREFIX: Final = f"{_PREFIX}barrier."
#: Set by `blumfeld cluster give-up-history`, and removed once that is done.
GIVE_UP: Final = f"{_PREFIX}give.up"
#: Gets a new random value whenever a broker has removed the objects of another history.
GIVEN_UP: Final = f"{_PREFIX}given.up"
#: The words by which a client recognizes the state in a broker's report.
OTHER_HISTORY: Final = "the store has another history"


def recorded_steps(image: MetadataImage) -> list[str]:
    keys = image.configs.get((ResourceType.BROKER, ""), {})
    return sorted(key.removeprefix(STEP_PREFIX) for key in keys if key.startswith(STEP_PREFIX))


def is_history_key(key: str) -> bool:
    return key.startswith(_PREFIX)


def without_history(values: Mapping[str, str]) -> dict[str, str]:
    return {key: value for key, value in values.items() if not is_history_key(key)}
