"""A fake implementation of the `Rng` seam."""

from cluster.ids import ZERO_UUID, Uuid


class HalfRng:
    """A random source that always returns 0.5, or the lowest value of a range."""

    def random(self) -> float:
        return 0.5

    def randint(self, low: int, high: int) -> int:
        return low

    def uuid(self) -> Uuid:
        return ZERO_UUID
