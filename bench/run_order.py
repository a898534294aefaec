"""The order in which clusters are measured."""

from collections.abc import Iterator, Sequence


def turns(names: Sequence[str], rounds: int, unpaused: str = "") -> Iterator[str]:
    """Yield each cluster once per round, starting with `unpaused` and switching clusters as rarely as possible."""
    order = sorted(names, key=lambda name: name != unpaused)
    for _ in range(rounds):
        yield from order
        order.reverse()
