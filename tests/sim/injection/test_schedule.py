"""Fault schedules can be formatted, parsed and shrunk."""

from collections.abc import Sequence

import pytest

from tests.sim.injection.schedule import Fault, FaultKind, Target, format_schedule, parse_schedule
from tests.sim.injection.shrink import minimal
from tests.sim.scenario import draw


@pytest.mark.parametrize("seed", range(1, 40))
def test_a_schedule_round_trips_through_text(seed: int) -> None:
    faults = draw(seed).faults
    assert parse_schedule(format_schedule(faults)) == faults


def test_a_schedule_reads_as_a_script() -> None:
    text = """
    at 12.3 kill node 2                     # and nothing else
    at 1 cut one way leader to client-1 for 3 s
    at 14 crash broker 1 after 5 changes
    at 15 clock jump controller by -1000 ms
    at 16 power cut all for 2
    """
    assert parse_schedule(text) == (
        Fault(at_s=1, kind=FaultKind.CUT_ONE_WAY, target=Target.LEADER, other="client-1", duration_s=3.0),
        Fault(at_s=12.3, kind=FaultKind.KILL_NODE, node=2),
        Fault(at_s=14, kind=FaultKind.CRASH_BROKER, node=1, number=5),
        Fault(at_s=15, kind=FaultKind.CLOCK_JUMP, target=Target.CONTROLLER, number=-1000),
        Fault(at_s=16, kind=FaultKind.POWER_ALL, duration_s=2.0),
    )


@pytest.mark.parametrize(
    "line",
    [
        "kill node 2",
        "at noon kill node 2",
        "at 1 kill",
        "at 1 kill node",
        "at 1 kill node somebody",
        "at 1 kill node node",
        "at 1 cut 2",
        "at 1 kill node 2 to node-1",
        "at 1 kill node 2 with care",
        "at 1 kill node 2 for 1 for 2",
    ],
)
def test_an_invalid_line_is_named_in_the_error(line: str) -> None:
    with pytest.raises(ValueError, match="line 2"):
        parse_schedule(f"at 1 kill node 1\n{line}\n")


def test_a_failing_schedule_is_shrunk_to_the_necessary_faults() -> None:
    def fails(items: Sequence[int]) -> bool:
        return {3, 17} <= set(items)

    assert minimal(list(range(40)), fails, 1000) == [3, 17]
    assert minimal([1, 2, 3], lambda _items: True, 1000) == []
