"""Postpones the first garbage collection of a command. Imports make little garbage, but are slowed by the search."""

import gc
from typing import Final

#: More than the objects that the imports of a short command create.
_OBJECTS: Final = 200_000


def postpone_first_collection() -> None:
    """The later collections have the usual threshold, or the one that the command has set meanwhile."""
    usual = gc.get_threshold()[0]

    def restore(_phase: str, _info: dict[str, int]) -> None:
        gc.callbacks.remove(restore)
        if gc.get_threshold()[0] == _OBJECTS:
            gc.set_threshold(usual)

    gc.callbacks.append(restore)
    gc.set_threshold(_OBJECTS)
