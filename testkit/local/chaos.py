"""A random schedule of faults for a local cluster, reproducible from its seed. No I/O."""

import random
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

#: Each fault, and the action that undoes it.
REMEDIES: Final = {"kill": "start", "stop": "start", "pause": "resume", "cut": "rejoin"}


class Round(NamedTuple):
    """One round: wait `quiet_s`, inject the faults as (fault, node id), and undo them after `fault_s`."""

    quiet_s: float
    faults: tuple[tuple[str, int], ...]
    fault_s: float


def schedule(
    seed: int, node_ids: Sequence[int], faults: Sequence[str], *, nodes_max: int, interval_s: float
) -> Iterator[Round]:
    """Yield rounds without end. Each affects 1 to `nodes_max` nodes, and lasts `interval_s` on average."""
    rng = random.Random(seed)
    while True:
        victims = rng.sample(sorted(node_ids), rng.randint(1, nodes_max))
        yield Round(
            quiet_s=interval_s * rng.uniform(0.25, 0.75),
            faults=tuple((rng.choice(sorted(faults)), node_id) for node_id in victims),
            fault_s=interval_s * rng.uniform(0.25, 0.75),
        )
