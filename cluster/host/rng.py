"""The real `Rng`, backed by the operating system's entropy source."""

import random
import uuid

from cluster.ids import ZERO_UUID, Uuid


class SystemRng:
    def __init__(self) -> None:
        self._random = random.SystemRandom()

    def random(self) -> float:
        return self._random.random()

    def randint(self, low: int, high: int) -> int:
        return self._random.randint(low, high)

    def uuid(self) -> Uuid:
        """Return a random version 4 UUID. Its text never starts with a dash, which tools would parse as an option."""
        while True:
            raw = uuid.uuid4().bytes
            if raw != ZERO_UUID and raw[0] >> 2 != 62:
                return Uuid(raw)
