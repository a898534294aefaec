"""In which order clusters are measured."""

from collections.abc import Iterator, Sequence


def turns(names: Sequence[str], rounds: int, awake: str = "") -> Iterator[str]:
    """Each cluster once a round, and as seldom as possible another one than before; `awake` begins."""
    order = sorted(names, key=lambda name: name != awake)
    for _ in range(rounds):
        yield from order
        order.reverse()
