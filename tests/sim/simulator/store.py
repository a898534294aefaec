"""A simulated object store. A call may fail, hang, take effect although it failed, or take effect again much later."""

import asyncio
import random
from dataclasses import dataclass

from cluster.seams import ObjectMissing, StoreError


@dataclass(frozen=True)
class StoreWeather:
    delay_s: tuple[float, float] = (0.001, 0.005)
    #: The chances of each call.
    fails: float = 0.0
    hangs: float = 0.0
    #: The chance that a change is applied again up to `late_s` later, whether or not its call has failed.
    repeats: float = 0.0
    late_s: float = 8.0


class SimStore:
    """Implements `ObjectStore`. `at(time_s, action)` runs an action that outlives the calling process."""

    def __init__(self, seed=0, at=None):
        self._random = random.Random(seed)
        self._at = at or (lambda at_s, action: asyncio.get_running_loop().call_at(at_s, action))
        self.weather = StoreWeather()
        self.objects = {}
        #: The number of calls of each method, and the bytes that were read.
        self.calls = dict.fromkeys(("put", "get", "children", "delete"), 0)
        self.read_bytes = 0
        #: Called with each name before it is deleted.
        self.on_delete = lambda name: None

    async def put(self, name, content):
        await self._call("put", lambda: self.objects.__setitem__(name, content), is_change=True)

    async def get(self, name, part=None):
        content = await self._call("get", lambda: self.objects.get(name))
        if content is None:
            raise ObjectMissing(name)
        content = content if part is None else content[part.start : part.stop]
        self.read_bytes += len(content)
        return content

    async def children(self, directory):
        def listing():
            below = (name[len(directory) :].partition("/") for name in self.objects if name.startswith(directory))
            return sorted({child + slash for child, slash, _ in below})

        return await self._call("children", listing)

    async def walk(self, directory):
        def listing():
            return [(name, len(content)) for name, content in self.objects.items() if name.startswith(directory)]

        sizes = await self._call("children", listing)
        for start in range(0, len(sizes), 5):
            yield dict(sizes[start : start + 5])

    async def delete(self, names):
        def remove():
            for name in names:
                self.on_delete(name)
                self.objects.pop(name, None)

        await self._call("delete", remove, is_change=True)

    async def _call(self, method, effect, *, is_change=False):
        self.calls[method] += 1
        weather, rng = self.weather, self._random
        if is_change and rng.random() < weather.repeats:
            self._at(asyncio.get_running_loop().time() + rng.uniform(0.0, weather.late_s), effect)
        await asyncio.sleep(rng.uniform(*weather.delay_s))
        if rng.random() < weather.hangs:
            await asyncio.Event().wait()
        fails = rng.random() < weather.fails
        result = None if fails and rng.random() < 0.5 else effect()
        await asyncio.sleep(rng.uniform(*weather.delay_s))
        if fails:
            raise StoreError("the simulated store has failed")
        return result
