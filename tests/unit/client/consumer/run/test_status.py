"""The rule of health, for partitions that leave a member and return."""

import pytest

from client.consumer.run.status import CHECK_MS, RunStatus, Standing
from cluster.ids import TopicPartition

STALL_MS = 30_000


@pytest.mark.parametrize(("away_ms", "is_stuck"), [(10_000, True), (3_600_000, False)])
def test_a_returning_partition_keeps_its_time_unless_another_member_has_had_it_for_long(away_ms, is_stuck):
    status, waiting = RunStatus(), {TopicPartition("orders", 0): Standing(7, is_waiting=True)}
    back_ms = 25_000 + away_ms
    for now_ms in range(0, back_ms + 1, CHECK_MS):
        status.on_checked(now_ms, STALL_MS, {} if 25_000 <= now_ms < back_ms else waiting, lambda _: "")
    assert (status.stall is not None) == is_stuck
