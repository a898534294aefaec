"""Writers that outrun the disk settle at its rate, evenly, and one that writes little hardly waits."""

import pytest

from broker.quotas.backpressure import Backpressure, WriterPace
from tests.unit.broker.network.wire_rig import Client, heartbeat, on_loop, produce

MIB = 2**20
TICK_MS = 10


def simulate(writers, disk_bytes_per_ms, request_bytes=MIB):
    """Let each writer send whenever it may. Return the backlogs, each one's bytes, and a quiet one's longest pause."""
    backpressure = Backpressure(24 * 2**30)
    paces, quiet = [WriterPace(backpressure) for _ in range(writers)], WriterPace(backpressure)
    resume_ms, written, backlog, backlogs, quiet_pause_ms = [0] * writers, [0] * writers, 0, [], 0
    for now_ms in range(0, 120_000, TICK_MS):
        # The broker takes three requests in a tick, those that have waited longest.
        ready = sorted((number for number in range(writers) if resume_ms[number] <= now_ms), key=resume_ms.__getitem__)
        for number in ready[:3]:
            backlog += request_bytes
            written[number] += request_bytes if now_ms > 60_000 else 0
            resume_ms[number] = now_ms + paces[number].pause_ms(request_bytes, now_ms)
        backlog = max(backlog - disk_bytes_per_ms * TICK_MS, 0)
        if backlog:
            backpressure.on_written(disk_bytes_per_ms * TICK_MS, TICK_MS)
        if now_ms % 100 == 0:
            backpressure.on_backlog(backlog)
            quiet_pause_ms = max(quiet_pause_ms, quiet.pause_ms(200, now_ms) if now_ms > 60_000 else 0)
        backlogs.append(backlog)
    return backpressure, backlogs, written, quiet_pause_ms


@pytest.mark.long
@pytest.mark.parametrize("writers", [1, 10, 40])
@pytest.mark.parametrize("disk_bytes_per_ms", [10_000, 50_000])
def test_any_number_of_writers_shares_the_rate_of_the_disk_with_a_bounded_backlog(writers, disk_bytes_per_ms):
    backpressure, backlogs, written, quiet_pause_ms = simulate(writers, disk_bytes_per_ms)
    # A pause follows its request, and pauses grow gradually: each writer may be two requests beyond the limit.
    assert 0 < min(backlogs[6000:]) <= max(backlogs[6000:]) <= backpressure.limit_bytes + 2 * writers * MIB
    assert sum(written) == pytest.approx(60_000 * disk_bytes_per_ms, rel=0.1)
    assert min(written) >= max(written) / 2
    assert quiet_pause_ms <= 20


def test_writers_that_the_disk_keeps_up_with_never_pause():
    _, backlogs, written, _ = simulate(1, 200_000)
    assert (max(backlogs), written) == (0, [5999 * MIB])


@on_loop
async def test_a_connection_pauses_after_a_write_while_the_disk_is_behind_and_not_after_other_requests():
    client = Client()
    client.connection._pauses.backpressure.ms_per_byte = 1.0
    client.send(heartbeat(1) + produce(2, b"x" * 100) + heartbeat(3))
    assert client.handlers.seen[-1] == "produce"
    client.clock.advance(1000)
    assert client.handlers.seen[-2] == "produce"
