"""Checks through the client port whether a node is in service, and searches its log for the reason if it is not."""

import re
import socket
from collections.abc import Mapping
from datetime import datetime, timedelta
from pathlib import Path
from typing import Final, TypeVar

from cluster.diagnostics.outage import NO_LEADER, NO_MAJORITY
from cluster.wire.headers import decode_response, encode_request
from cluster.wire.messages.cluster_admin import DescribeClusterRequest, DescribeClusterResponse
from cluster.wire.schema import Request, Response
from node.runtime.logs import as_text_line

ResponseT = TypeVar("ResponseT", bound=Response)

_TIMEOUT_S = 1.0
_RESPONSE_BYTES_MAX = 1 << 24

#: The number of bytes searched at the end of a log.
_LOG_BYTES_MAX: Final = 1 << 18
#: Matches a log line of level WARNING or above, capturing its time and message. See `set_up_logging`.
_WARNING_LINE: Final = re.compile(r"(\S{19})\.\d{3} (?:WARNING|ERROR|CRITICAL) +\S+ \S+: (.*)")


def brokers_seen_by(host: str, port: int, cluster_id: str | None = None) -> frozenset[int]:
    """Return the ids of the live brokers according to the broker at `host`:`port`.

    The result is empty if the broker does not respond or belongs to a cluster other than `cluster_id`.
    """
    return _brokers_in(send_request(host, port, DescribeClusterRequest(), DescribeClusterResponse, 0), cluster_id)


def brokers_seen_with_login(
    settings: Mapping[str, str], host: str, port: int, cluster_id: str | None = None
) -> frozenset[int]:
    """Like `brokers_seen_by`, but connect with these client settings, for a listener that requires TLS or SASL."""
    import asyncio

    from client.network import problem_log

    try:
        # A node that is starting refuses connections, and a client for each attempt would slow that node down.
        socket.create_connection((host, port), _TIMEOUT_S).close()
    except OSError:
        return frozenset()
    problem_log.silence()
    return _brokers_in(asyncio.run(send_with_login(settings, host, port, DescribeClusterRequest(), 0)), cluster_id)


async def send_with_login(
    settings: Mapping[str, str], host: str, port: int, request: Request[ResponseT], version: int
) -> ResponseT | None:
    """Like `send_request`, but connect with these client settings."""
    from client.config import client_config
    from client.network.client import Cluster
    from cluster.errors import KafkaError

    timeout_ms = round(_TIMEOUT_S * 1000)
    overrides = {"bootstrap.servers": f"{host}:{port}", "socket.connection.setup.timeout.ms": str(timeout_ms)}
    cluster = Cluster(client_config({**settings, **overrides}))
    try:
        connection = await cluster.any_connection()
        return await connection.call(request, timeout_ms=timeout_ms, version_max=version)
    except KafkaError:
        return None
    finally:
        await cluster.close()


def _brokers_in(response: DescribeClusterResponse | None, cluster_id: str | None) -> frozenset[int]:
    if response is None or response.error_code or cluster_id not in (None, response.cluster_id):
        return frozenset()
    return frozenset(broker.broker_id for broker in response.brokers)


def send_request(
    host: str, port: int, request: Request[ResponseT], response: type[ResponseT], version: int
) -> ResponseT | None:
    """Send one blocking request to the broker at `host`:`port`. Return its response, or None on any failure."""
    try:
        with socket.create_connection((host, port), _TIMEOUT_S) as connection:
            connection.sendall(b"".join(encode_request(request, version, 1, "blumfeld-up")))
            size = int.from_bytes(_read(connection, 4), "big")
            if size > _RESPONSE_BYTES_MAX:
                return None
            return decode_response(response, version, _read(connection, size))
    except (OSError, ValueError):
        return None


def latest_problem_in_log(log_file: Path, since_s: float) -> str | None:
    """Return the latest warning or error from the last `since_s` seconds of a node's log, or None.

    A message about a missing controller majority or leader takes priority, as it explains the others.
    """
    try:
        with log_file.open("rb") as file:
            file.seek(max(0, log_file.stat().st_size - _LOG_BYTES_MAX))
            lines = map(as_text_line, file.read().decode(errors="replace").splitlines())
    except OSError:
        return None
    start = datetime.now() - timedelta(seconds=since_s)
    matches = [match for line in lines if (match := _WARNING_LINE.fullmatch(line)) and _is_since(match[1], start)]
    messages = [match[2] for match in matches]
    outages = [text[text.index(mark) :] for text in messages for mark in (NO_MAJORITY, NO_LEADER) if mark in text]
    return next(reversed(outages or messages), None)


def _is_since(text: str, start: datetime) -> bool:
    try:
        return datetime.fromisoformat(text) >= start.replace(microsecond=0)
    except ValueError:
        return False


def _read(connection: socket.socket, size: int) -> bytes:
    """Read exactly `size` bytes. Raises ConnectionError if the connection closes first."""
    data = bytearray()
    while len(data) < size:
        chunk = connection.recv(size - len(data))
        if not chunk:
            raise ConnectionError("the broker closed the connection")
        data += chunk
    return bytes(data)
