"""Pauses are logged once for each cause, and as a warning only if they last."""

from broker.coordinator.pause_log import PauseLog
from cluster.timeouts import START_MS


def test_each_cause_is_logged_once_with_a_count_and_again_if_it_lasts(caplog):
    def flush(now_ms):
        caplog.clear()
        pauses.flush(now_ms)
        return [f"{record.levelname} {record.message}" for record in caplog.records]

    caplog.set_level("INFO")
    pauses = PauseLog("t", "groups")
    for partition in range(50):
        pauses.on_paused(partition, "the disk is full" if partition == 7 else "the ISR is small", 0)
    assert flush(100) == [
        "INFO paused coordinating the groups of t-0 and 48 more partitions, because the ISR is small",
        "INFO paused coordinating the groups of t-7, because the disk is full",
    ]
    assert flush(START_MS - 1) == []
    pauses.on_resumed(0)
    pauses.on_resigned(7)
    pauses.on_paused(1, "the ISR is small", START_MS)
    assert flush(START_MS) == [
        "WARNING paused coordinating the groups of t-1 and 47 more partitions for over 30 s, because the ISR is small",
        "INFO resumed coordinating the groups of t-0",
    ]
    assert flush(2 * START_MS) == []
