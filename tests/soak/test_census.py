"""The census names the holder of each container."""

import asyncio
import gc
from collections import deque
from functools import cache, lru_cache

import pytest

from tests.soak.census.census import count, count_process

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


def test_an_attribute_holds_a_container_that_a_coroutine_shares():
    async def wait_with(notes):
        await asyncio.sleep(0)

    (coroutine := wait_with((holder := Holder()).part.notes)).send(None)
    for roots in ([coroutine, holder], [holder, coroutine]):
        assert count(roots).get("Slotted.notes") == 7
    coroutine.close()


def test_a_cache_without_a_limit_has_the_name_of_its_function_and_one_with_a_limit_is_left_out():
    def square(number):
        return number**2

    unlimited, limited = cache(square), lru_cache(maxsize=500)(square)
    for number in range(300):
        assert unlimited(number) == limited(number)
    name = f"cache of {square.__qualname__}"
    assert count([unlimited, limited])[name] == 300
    assert name not in count([limited])


def test_garbage_that_waits_for_the_collector_is_not_counted():
    """Python 3.11 frees a closed transport only in a full collection."""
    gc.disable()
    try:
        kept = Holder()
        for _ in range(10):
            Holder()
        assert count_process()["Holder.by_topic"] == 6, kept
    finally:
        gc.enable()
