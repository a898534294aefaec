"""The window keeps a link busy without building a queue on it."""

from collections import deque

import pytest

from broker.replication.send_window import PERIOD_MS, QUEUE_DELAY_MS, SendWindow

FRAME, FRAMES_MAX = 1000, 32


def send(window, *, round_trip_ms, frame_ms, start_ms=0, duration_ms=5000, includes_sync=False):
    """Return how busy the link was, and the longest delay, for the last 200 frames."""
    now_ms = free_ms = start_ms
    in_flight, done = deque(), deque(maxlen=201)
    while now_ms < start_ms + duration_ms:
        while len(in_flight) * FRAME < window.limit_bytes:
            free_ms = max(free_ms, now_ms) + frame_ms
            in_flight.append((now_ms, free_ms + round_trip_ms))
        sent_ms, now_ms = in_flight.popleft()
        window.on_acknowledged(FRAME, sent_ms, now_ms, includes_sync=includes_sync)
        done.append((sent_ms, now_ms))
    return 200 * frame_ms / (now_ms - done[0][1]), max(end - start for start, end in done)


@pytest.mark.parametrize(("round_trip_ms", "frame_ms"), [(0, 1), (1, 10), (10, 5), (50, 10), (50, 2)])
def test_the_link_stays_busy_and_the_queue_short(round_trip_ms, frame_ms):
    busy, delay_ms = send(SendWindow(FRAME, FRAMES_MAX * FRAME), round_trip_ms=round_trip_ms, frame_ms=frame_ms)
    assert busy > 0.9
    assert delay_ms <= 4 * (round_trip_ms + frame_ms) + 2 * QUEUE_DELAY_MS


def test_the_window_recovers_after_the_round_trip_has_grown():
    window = SendWindow(FRAME, FRAMES_MAX * FRAME)
    send(window, round_trip_ms=0, frame_ms=2)
    assert send(window, round_trip_ms=50, frame_ms=2, start_ms=5000, duration_ms=2 * PERIOD_MS)[0] > 0.9


def test_waiting_for_syncs_does_not_shrink_the_window():
    window = SendWindow(FRAME, FRAMES_MAX * FRAME)
    send(window, round_trip_ms=0, frame_ms=10, includes_sync=True)
    assert window.limit_bytes == FRAMES_MAX * FRAME
