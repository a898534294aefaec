"""One client connection: response order, limits and malformed input."""

import asyncio
import io
import logging
import ssl
from itertools import product

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from broker.network.connection import IDLE_SIZE, RECEIVE_SIZE
from broker.network.limits import REQUESTS_IN_FLIGHT_MAX, ConnectionLimits
from cluster.errors import ErrorCode
from cluster.security.quotas import QuotaEntity, QuotaPart
from cluster.wire.headers import decode_response
from cluster.wire.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from cluster.wire.messages.fetch import FetchRequest, FetchResponse
from cluster.wire.messages.groups import HeartbeatRequest
from tests.unit.broker.api.rig import turn
from tests.unit.broker.network.wire_rig import (
    LIMITS,
    Client,
    Transport,
    fetch,
    frames,
    heartbeat,
    list_groups,
    on_loop,
    produce,
    sent,
    sync_group,
)

# Order.


@on_loop
async def test_a_request_is_answered_with_its_correlation_id() -> None:
    client = Client()
    client.send(heartbeat(7))
    assert client.answered == [7]


@on_loop
async def test_responses_are_sent_in_request_order() -> None:
    client = Client()
    client.send(sync_group(1, "a") + heartbeat(2) + sync_group(3, "b") + heartbeat(4))
    assert client.handlers.seen == ["a", "g", "b", "g"]
    assert client.answered == []
    client.handlers.held[1].finish()
    await turn()
    assert client.answered == []
    client.handlers.held[0].finish()
    await turn()
    assert client.answered == [1, 2, 3, 4]


@on_loop
async def test_responses_of_one_loop_iteration_are_sent_in_one_write() -> None:
    client = Client()
    client.send(b"".join(sync_group(number) for number in range(10)))
    for held in client.handlers.held:
        held.finish()
    await turn()
    assert len(client.transport.written) == 1
    assert client.answered == list(range(10))


@on_loop
async def test_a_handler_may_be_a_coroutine() -> None:
    client = Client()
    client.send(list_groups(1) + heartbeat(2))
    await turn()
    assert client.answered == []
    client.handlers.gate.set()
    await client.spawner.join()
    await turn()
    assert client.answered == [1, 2]


@on_loop
async def test_acks_0_has_no_response() -> None:
    client = Client()
    client.send(produce(1, acks=0) + heartbeat(2) + produce(3, acks=0))
    assert client.handlers.seen == ["produce", "g", "produce"]
    assert client.answered == [2]


@on_loop
async def test_a_failed_acks_0_closes_the_connection_after_sending_ready_responses() -> None:
    client = Client()
    client.send(heartbeat(1) + produce(2, acks=0, topic="broken") + heartbeat(3))
    assert client.answered == [1]
    assert client.transport.closed
    assert client.handlers.seen == ["g", "produce"]


# Framing.


@on_loop
async def test_requests_may_be_split_at_every_byte() -> None:
    stream = heartbeat(1) + sync_group(2) + produce(3, b"payload") + heartbeat(4)
    for cut in range(len(stream) + 1):
        client = Client()
        client.send(stream[:cut])
        client.send(stream[cut:])
        client.handlers.held[0].finish()
        await turn()
        assert client.answered == [1, 2, 3, 4]
        assert client.handlers.payloads == [b"payload"]


@on_loop
async def test_requests_may_come_byte_by_byte() -> None:
    client = Client()
    for byte in heartbeat(1) + produce(2, b"payload") + heartbeat(3):
        client.send(bytes((byte,)))
    assert client.answered == [1, 2, 3]


@on_loop
async def test_the_payload_is_the_receive_buffer_itself() -> None:
    client = Client()
    client.send(produce(1, b"one") + produce(2, b"two"))
    one, two = client.handlers.payload_owners
    assert isinstance(one, bytearray)
    assert one is two


@on_loop
async def test_large_frames_and_the_requests_after_them_are_received_intact() -> None:
    client = Client(ConnectionLimits(request_bytes=1 << 20, queued_bytes=1 << 22))
    payloads = [bytes([number]) * (300_000 + number) for number in range(3)]
    await client.send_all(
        b"".join(produce(number, payload) + heartbeat(10 + number) for number, payload in enumerate(payloads))
    )
    assert client.handlers.payloads == payloads
    assert client.answered == [0, 10, 1, 11, 2, 12]


@on_loop
async def test_a_bulk_writer_gets_one_large_request_in_each_turn_of_the_loop():
    client, request = Client(), produce(1, bytes(500_000))
    await client.send_all(request)
    client.unread = 3 * request
    for served in (2, 3, 4):
        client.send(client.unread)
        assert len(client.answered) == served
        await turn()


@on_loop
async def test_no_request_inherits_the_header_of_the_one_before():
    kinds = [(HeartbeatRequest(group_id="g"), version) for version in (3, 4)] + [(FetchRequest(), 4)]
    senders = [(*kind, name) for kind in kinds for name in (None, "", "c", "d", "cc", "c" * 2000)]
    for pair in product(senders, repeat=2):
        client = Client()
        for number, (request, version, name) in enumerate(pair):
            client.send(sent(request, version, number, name))
        assert client.answered == [0, 1]
        heartbeats = [each[1:] for each in pair if isinstance(each[0], HeartbeatRequest)]
        assert [(each.api_version, each.client_id) for each in client.handlers.contexts] == heartbeats


@on_loop
async def test_a_size_prefix_alone_allocates_no_memory() -> None:
    client = Client()
    client.send(produce(1, bytes(1_000_000))[:100])
    assert len(client.connection.get_buffer(-1)) <= RECEIVE_SIZE


@on_loop
async def test_a_large_buffer_is_released() -> None:
    client = Client()
    await client.send_all(produce(1, bytes(500_000)))
    client.connection.shrink()
    client.send(produce(2, b"small"))
    client.connection.shrink()
    client.send(produce(3, b"small"))
    long, small, last = client.handlers.payload_owners
    assert long is small
    assert isinstance(last, bytearray)
    assert len(last) == RECEIVE_SIZE


@on_loop
async def test_the_receive_buffer_is_small_at_first_and_shrinks_when_idle() -> None:
    client = Client()
    client.send(produce(1, b"small"))
    client.send(produce(2, bytes(IDLE_SIZE)))
    client.connection.shrink()
    client.send(produce(3, b"small"))
    client.clock.time_ms += 60_000
    client.connection.shrink()
    client.send(produce(4, b"small"))
    assert [len(owner) for owner in client.handlers.payload_owners] == [
        IDLE_SIZE,
        RECEIVE_SIZE,
        RECEIVE_SIZE,
        IDLE_SIZE,
    ]


@on_loop
async def test_requests_may_end_anywhere_around_the_end_of_an_idle_connection_s_buffer() -> None:
    for size in range(IDLE_SIZE - 100, IDLE_SIZE + 10):
        client = Client()
        client.send(produce(1, bytes(size)) + produce(2, b"behind"))
        assert client.answered == [1, 2]
        assert client.handlers.payloads == [bytes(size), b"behind"]


@on_loop
async def test_bytes_behind_a_request_are_let_pass() -> None:
    """librdkafka's Metadata request for all topics has three trailing bytes."""
    client = Client()
    request = heartbeat(1) + b"\0\0\0"
    client.send((len(request) - 4).to_bytes(4, "big") + request[4:] + heartbeat(2))
    assert client.answered == [1, 2]


@on_loop
async def test_a_null_client_id_is_legal() -> None:
    client = Client()
    client.send(sent(ApiVersionsRequest(), 0, 1, None))
    assert client.answered == [1]


@on_loop
async def test_a_handler_gets_the_clients_request_context() -> None:
    client = Client()
    client.send(heartbeat(1, version=2))
    (context,) = client.handlers.contexts
    assert context[:-2] == (2, "c", "PLAINTEXT", "10.0.0.9:50000", "User:ANONYMOUS", "10.0.0.9", None, {})
    assert context.software.name == ""


# Invalid input.


@pytest.mark.parametrize(
    ("data", "expected_log"),
    [
        (b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03", "a TLS client on a listener without TLS"),
        (b"GET / HTTP/1.1\r\n\r\n", "an HTTP client"),
        (b"\xff\xff\xff\xff", "a frame of -1 bytes"),
        (b"\x00\x00\x00\x00", "a frame of 0 bytes"),
        (b"\x00\x10\x00\x01", "larger than the limit of 1048576"),
        (b"\x00\x00\x00\x03abc", "truncated"),
        (b"\x00\x00\x00\x0a" + b"\x7f\xff\0\0\0\0\0\1\xff\xff", "ApiKey(32767) version 0 is not supported"),
        (b"\x00\x00\x00\x0a" + b"\0\0\0\2\0\0\0\1\xff\xff", "Produce version 2 is not supported"),
        (b"\x00\x00\x00\x0d" + b"\0\0\0\2\0\0\0\1\0\3a\nb", "serves versions 3 to 11. The client id is 'a\\nb'"),
        (b"\x00\x00\x00\x0a" + b"\0\x0c\0\0\0\0\0\1\xff\xff", "HeartbeatRequest v0"),
    ],
)
@on_loop
async def test_malformed_input_closes_the_connection_with_one_log_line(data: bytes, expected_log: str) -> None:
    client = Client()
    client.send(data)
    assert client.transport.closed
    (error_text,) = client.owner.complaints
    assert expected_log in error_text
    assert "10.0.0.9:50000" in error_text


@on_loop
async def test_responses_before_malformed_input_are_still_sent() -> None:
    client = Client()
    client.send(heartbeat(1) + b"\xff\xff\xff\xff" + heartbeat(2))
    assert client.answered == [1]
    assert client.transport.closed


@on_loop
async def test_a_newer_api_versions_is_answered_in_version_0() -> None:
    """KIP-511: the client learns which version of ApiVersions to ask for."""
    client = Client()
    frame = sent(ApiVersionsRequest(client_software_name="x", client_software_version="1"), 4, 5)
    client.send(frame[:6] + (99).to_bytes(2, "big") + frame[8:])
    (response,) = frames(client.received)
    reply = decode_response(ApiVersionsResponse, 0, response)
    assert reply.error_code == ErrorCode.UNSUPPORTED_VERSION
    assert [(key.api_key, key.min_version, key.max_version) for key in reply.api_keys] == [(18, 0, 5)]
    assert not client.transport.closed


@on_loop
async def test_a_handler_exception_closes_only_its_own_connection(
    caplog: pytest.LogCaptureFixture,
) -> None:
    client = Client()
    with caplog.at_level(logging.ERROR):
        client.send(heartbeat(1) + heartbeat(2, "surprise"))
    assert client.answered == [1]
    assert client.transport.closed
    assert "nobody foresaw this" in caplog.text


@on_loop
async def test_a_response_that_cannot_be_encoded_closes_the_connection(caplog: pytest.LogCaptureFixture) -> None:
    client = Client()
    with caplog.at_level(logging.ERROR):
        client.send(heartbeat(1) + heartbeat(2, "unspeakable"))
    assert client.answered == [1]
    assert client.transport.closed


@given(st.lists(st.binary(max_size=80), max_size=6))
@settings(max_examples=60, deadline=None)
def test_arbitrary_input_never_raises_an_exception(pieces: list[bytes]) -> None:
    """On any input, the connection either waits for more or closes with a reason."""

    async def main() -> None:
        client = Client()
        client.send(heartbeat(1))
        for piece in pieces:
            client.send(piece)
        assert client.transport.closed == bool(client.owner.complaints)
        assert client.answered[0] == 1

    asyncio.run(main())


# Limits.


@on_loop
async def test_reading_pauses_while_too_many_bytes_are_in_flight() -> None:
    client = Client(ConnectionLimits(request_bytes=1 << 20, queued_bytes=200))
    client.send(b"".join(sync_group(number, "x" * 50) for number in range(10)))
    assert not client.transport.reading
    taken = len(client.handlers.held)
    assert 2 <= taken < 10
    finished = 0
    while len(client.answered) < 10:
        assert len(client.handlers.held) - finished <= taken
        client.handlers.held[finished].finish()
        finished += 1
        await turn()
    assert client.answered == list(range(10))
    assert client.transport.reading


@on_loop
async def test_requests_in_flight_are_bounded_in_number_too() -> None:
    client = Client(ConnectionLimits(request_bytes=1 << 20, queued_bytes=1 << 30))
    client.send(sync_group(0) * (REQUESTS_IN_FLIGHT_MAX + 5))
    assert len(client.handlers.held) == REQUESTS_IN_FLIGHT_MAX
    assert not client.transport.reading


@on_loop
async def test_a_client_that_does_not_read_is_not_served_further() -> None:
    client = Client()
    client.handlers.fetched = bytes(10_000)
    client.transport.room = 25_000
    client.send(b"".join(fetch(number) for number in range(10)))
    assert len(client.answered) < 10
    assert not client.transport.reading
    assert len(client.handlers.seen) < 10
    before = len(client.answered)
    client.transport.room = 1 << 30
    client.connection.resume_writing()
    assert before < len(client.answered)
    assert client.answered == list(range(10))
    assert client.transport.reading


@on_loop
async def test_unsent_bytes_are_counted_until_the_client_reads_them_or_disconnects() -> None:
    client = Client()
    client.handlers.fetched = bytes(10_000)
    counts = []
    for leave in (client.connection.resume_writing, client.lose):
        client.transport.room = 1
        client.send(fetch(1))
        counts.append(client.owner.unsent_bytes)
        leave()
        counts.append(client.owner.unsent_bytes)
    assert counts[0] > 10_000
    assert counts == [counts[0], 0, counts[0], 0]


def _limit(client: Client, **limits: float) -> None:
    client.client_quotas.follow({QuotaEntity(parts=(QuotaPart(kind="client-id", name="c"),)): limits})


@on_loop
async def test_a_client_over_its_fetch_quota_gets_its_response_and_is_then_muted() -> None:
    """KIP-219."""
    client = Client()
    _limit(client, consumer_byte_rate=1000)
    client.handlers.fetched = bytes(5200)
    client.send(fetch(1) + heartbeat(2))
    (response,) = frames(client.received)
    assert decode_response(FetchResponse, 12, response).throttle_time_ms == 5000
    assert client.handlers.seen == ["fetch"]
    assert not client.transport.reading
    client.clock.advance(4999)
    assert client.answered == [1]
    client.clock.advance(1)
    assert client.answered == [1, 2]


@on_loop
async def test_a_produce_over_quota_waits_and_so_do_later_requests() -> None:
    client = Client()
    client.send(heartbeat(1))
    _limit(client, producer_byte_rate=1)
    client.send(produce(2, acks=0) + produce(3, acks=0) + heartbeat(4))
    assert client.handlers.seen == ["g", "produce"]
    client.clock.advance(1_000_000)
    assert client.handlers.seen == ["g", "produce", "produce"]
    client.clock.advance(1_000_000)
    assert client.answered == [1, 4]


@on_loop
async def test_responses_are_queued_while_the_client_does_not_read() -> None:
    client = Client()
    client.send(sync_group(1) + sync_group(2))
    client.connection.pause_writing()
    for held in client.handlers.held:
        held.finish()
    await turn()
    assert client.answered == []
    client.connection.resume_writing()
    assert client.answered == [1, 2]


@on_loop
async def test_fetched_records_are_sent_unchanged() -> None:
    client = Client()
    client.handlers.fetched = bytes(range(256)) * 256
    client.send(fetch(1) + heartbeat(2))
    first, _ = frames(client.received)
    data = decode_response(FetchResponse, 12, first).responses[0].partitions[0]
    assert data.records == client.handlers.fetched


# Closing.


class Stored:
    """Simulated file data. Reads fail after `fails_after` bytes."""

    def __init__(self, data: bytes, fails_after: int = 1 << 30) -> None:
        self.data = data
        self.good = fails_after

    def __len__(self) -> int:
        return len(self.data)

    def send(self, socket: int) -> int:
        raise AssertionError("there is no socket")

    def read(self, length: int) -> bytes:
        if self.good <= 0:
            raise OSError("the disk failed")
        taken, self.data = self.data[:length], self.data[length:]
        self.good -= len(taken)
        return taken


@on_loop
async def test_without_sendfile_files_are_read_at_the_clients_pace() -> None:
    client = Client()
    client.handlers.fetched = stored = Stored(b"r" * 1_000_000)
    client.transport.room = 300_000
    client.send(fetch(1) + heartbeat(2))
    assert 400_000 < len(stored) < 1_000_000
    client.transport.room = 1 << 30
    client.connection.resume_writing()
    assert client.answered == [1, 2]
    response = decode_response(FetchResponse, 12, frames(client.received)[0])
    assert response.responses[0].partitions[0].records == b"r" * 1_000_000


@on_loop
async def test_a_failure_in_the_middle_of_a_response_closes_the_connection() -> None:
    client = Client()
    client.handlers.fetched = Stored(b"r" * 1_000_000, fails_after=500_000)
    client.send(fetch(1) + heartbeat(2))
    assert client.transport.aborted
    assert len(client.received) < 1_000_000
    (error_text,) = client.owner.complaints
    assert "in the middle of a response: the disk failed" in error_text


@on_loop
async def test_a_disconnect_cancels_pending_requests() -> None:
    client = Client()
    client.send(sync_group(1) + list_groups(2))
    await turn()
    client.lose()
    assert client.handlers.held[0].abandoned
    await asyncio.gather(*client.spawner.tasks, return_exceptions=True)
    assert client.spawner.tasks[0].cancelled()
    assert client.owner.open == []
    client.handlers.held[0].finish()
    await turn()
    assert client.received == b""


@on_loop
async def test_a_request_that_waited_at_the_disconnect_leaves_no_reference_cycle() -> None:
    client = Client()
    client.send(sync_group(1) + list_groups(2))
    await turn()
    slots = list(client.connection._responses._slots)
    assert [slot.deferred is None for slot in slots] == [False, False]
    client.lose()
    assert [slot.deferred for slot in slots] == [None, None]


@on_loop
async def test_finishing_completes_requests_in_flight_and_accepts_no_more() -> None:
    client = Client()
    client.send(sync_group(1))
    client.connection.finish()
    assert not client.transport.reading
    assert not client.transport.closed
    client.handlers.held[0].finish()
    await turn()
    assert client.answered == [1]
    assert client.transport.closed


@on_loop
async def test_finishing_an_idle_connection_closes_it() -> None:
    client = Client()
    client.connection.finish()
    assert client.transport.closed


@on_loop
async def test_a_connection_is_idle_only_without_pending_requests() -> None:
    client = Client()
    idle = [client.connection.idle]
    client.send(sync_group(1))
    idle.append(client.connection.idle)
    client.connection.pause_writing()
    idle.append(client.connection.idle)
    assert idle == [True, False, True]


@on_loop
async def test_a_rejected_connection_reads_nothing() -> None:
    client = Client(full=True)
    assert client.transport.aborted
    client.connection.buffer_updated(0)
    assert client.handlers.seen == []


def test_the_limits_of_these_tests_are_smaller_than_a_long_frame() -> None:
    assert LIMITS.queued_bytes <= RECEIVE_SIZE < LIMITS.request_bytes


@pytest.mark.parametrize("is_aborted", [False, True])
@on_loop
async def test_requests_that_tls_still_holds_are_served_if_it_was_the_client_that_closed(monkeypatch, is_aborted):
    payloads = [bytes([number]) * 200_000 for number in range(3)]
    held = io.BytesIO(b"".join(produce(1, each, acks=0) + heartbeat(2) for each in payloads))

    class Tls:
        def read(self, _size, buffer):
            if count := held.readinto(buffer):
                return count
            raise ssl.SSLWantReadError

    monkeypatch.setattr(Transport, "get_extra_info", lambda _, name: Tls() if name == "ssl_object" else None)
    client = Client()
    client.send(held.read(1000))
    if is_aborted:
        client.connection.abort()
    client.lose()
    assert client.handlers.payloads == ([] if is_aborted else payloads)
    assert not client.received
    assert not client.owner.open


@on_loop
async def test_a_failure_while_responding_costs_no_other_connection_its_response():
    failing, other = Client(), Client()
    other.owner.outbox = failing.owner.outbox
    for client in (failing, other):
        client.send(sync_group(1))
        client.handlers.held[0].finish()
    failing.transport.write = lambda _: 1 / 0
    await turn()
    assert other.answered == [1]
    assert failing.transport.closed
