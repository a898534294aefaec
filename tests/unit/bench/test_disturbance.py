"""Which run counts depends on the machine alone, never on the result."""

import pytest
from disturbance import STOLEN, least_disturbed


@pytest.mark.parametrize(
    ("shares", "made", "kept"),
    [([0.0, 0.0], 1, 0), ([0.2, 0.02, 0.0], 2, 1), ([0.2, 0.1, 0.3, 0.0], 3, 1)],
    ids=["calm", "calm the second time", "never calm"],
)
@pytest.mark.parametrize("trend", [1, -1], ids=["ever faster", "ever slower"])
def test_a_disturbed_run_is_made_again_twice_at_most(shares, made, kept, trend) -> None:
    runs = [{STOLEN: share, "mb_s": 100 + trend * number} for number, share in enumerate(shares)]
    left = iter(runs)
    assert least_disturbed(lambda: next(left)) == {**runs[kept], "tries": made}
    assert list(left) == runs[made:]
