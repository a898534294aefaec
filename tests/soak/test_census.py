"""The census names the holder of each container."""

import asyncio
from collections import deque

import pytest

from tests.soak.census.census import count

# A census follows the references to classes and modules, and so walks all that pytest has collected.
pytestmark = pytest.mark.long


class Slotted:
    __slots__ = ("notes", "unset")


class Holder:
    def __init__(self):
        self.by_topic = {"a": [1, 2, 3], "b": ([4],)}
        self.part, self.itself, self.empty = Slotted(), self, []
        self.part.notes = deque(range(7), maxlen=100)


def test_nested_containers_count_for_their_holder_and_slots_have_names():
    lengths = count([Holder()])
    assert (lengths["Holder.by_topic"], lengths["Slotted.notes"], "Holder.empty" in lengths) == (6, 7, False)


def test_the_variables_of_a_waiting_coroutine_are_counted():
    async def collect():
        kept = list(range(1234))
        await asyncio.sleep(0)
        return kept

    (coroutine := collect()).send(None)
    assert count([coroutine])[collect.__qualname__] == 1234
    coroutine.close()
