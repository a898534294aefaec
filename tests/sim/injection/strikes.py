"""Injects a fault into a coordinator when its clients reach a given protocol step for the n-th time."""

import random
from collections import Counter
from collections.abc import Callable, Iterable
from functools import partial
from typing import Final

from broker.coordinator.routing import leader_of_key
from tests.sim.injection.schedule import Fault
from tests.sim.scenario import Strike
from tests.sim.simulator.world import World

#: The delay from the step to the fault, so that the request is in flight, being handled or already answered.
_DELAY_S: Final = (0.0, 0.02)


class Strikes:
    """The faults for the coordinator of `key` in the internal `topic`. `strike` injects one fault."""

    def __init__(
        self,
        world: World,
        planned: Iterable[Strike],
        topic: str,
        key: str,
        rng: random.Random,
        strike: Callable[[Fault], None],
        count: Callable[[str], None],
    ) -> None:
        self._world = world
        self._planned = tuple(planned)
        self._topic = topic
        self._key = key
        self._random = rng
        self._strike = strike
        self._count = count
        self._steps: Counter[str] = Counter()
        #: Set when no more faults may be injected.
        self.is_calm = False

    def on_step(self, step: str) -> None:
        """Record that a client is about to send the request for `step`."""
        self._steps[step] += 1
        for strike in self._planned:
            if (strike.step, strike.number) == (step, self._steps[step]):
                delay_s = self._random.uniform(*_DELAY_S)
                self._world.network.at(self._world.loop.time() + delay_s, partial(self._carry_out, strike))

    def _carry_out(self, strike: Strike) -> None:
        leader = leader_of_key(self._world.observer.image, self._topic, self._key)
        if leader is not None and not self.is_calm:
            self._count(f"strikes at {strike.step}")
            self._strike(Fault(at_s=0.0, kind=strike.kind, node=leader, duration_s=strike.duration_s))
