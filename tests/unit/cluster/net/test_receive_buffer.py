"""Tests that the receive buffer grows to fit incoming frames without needless reallocation."""

from cluster.net.receive_buffer import ReceiveBuffer


def receive(buffer, size):
    while buffer.end < size:
        buffer.end += len(buffer.free_space())
        if buffer.end < size:
            buffer.keep(0, size)
    assert buffer.end == size, "nothing behind a long frame is received with it"
    buffer.keep(size, 0)


def test_a_slightly_longer_frame_needs_no_new_buffer():
    buffer = ReceiveBuffer()
    receive(buffer, 1_000_000)
    grown = buffer.view
    receive(buffer, 1_000_100)
    assert buffer.view is grown
