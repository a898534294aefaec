"""Whether a node is in service, asked over its client port; and if it is not, why, by its log."""

import re
import socket
from collections.abc import Mapping
from datetime import datetime, timedelta
from pathlib import Path
from typing import Final, TypeVar

from cluster.outage import NO_LEADER, NO_MAJORITY
from cluster.wire.headers import decode_response, encode_request
from cluster.wire.messages.cluster_admin import DescribeClusterRequest, DescribeClusterResponse
from cluster.wire.schema import Request, Response

ResponseT = TypeVar("ResponseT", bound=Response)

_TIMEOUT_S = 1.0
_ANSWER_BYTES_MAX = 1 << 24

#: How much of the end of a log is searched.
_LOG_BYTES_MAX: Final = 1 << 18
#: A line that tells of trouble: when, and what. See `node.runtime.logs`.
_TROUBLE: Final = re.compile(r"(\S{19})\.\d{3} (?:WARNING|ERROR|CRITICAL) +\S+ \S+: (.*)")


def brokers_seen_by(host: str, port: int, cluster_id: str | None = None) -> frozenset[int]:
    """Ids of the brokers that the broker at `host`:`port` tells its clients of.

    Empty while it does not answer, and when it is of another cluster than `cluster_id`.
    """
    return _brokers_in(ask(host, port, DescribeClusterRequest(), DescribeClusterResponse, 0), cluster_id)


def brokers_told_to(settings: Mapping[str, str], host: str, port: int, cluster_id: str | None = None) -> frozenset[int]:
    """The same for a client with these settings, as it takes one where clients log in."""
    import asyncio

    from client.config import client_config
    from client.network.client import Cluster
    from cluster.errors import KafkaError

    timeout_ms = round(_TIMEOUT_S * 1000)
    own = {"bootstrap.servers": f"{host}:{port}", "socket.connection.setup.timeout.ms": str(timeout_ms)}

    async def ask_once() -> DescribeClusterResponse | None:
        cluster = Cluster(client_config({**settings, **own}))
        try:
            connection = await cluster.any_connection()
            return await connection.call(DescribeClusterRequest(), timeout_ms=timeout_ms, version_max=0)
        except KafkaError:
            return None
        finally:
            await cluster.close()

    return _brokers_in(asyncio.run(ask_once()), cluster_id)


def _brokers_in(response: DescribeClusterResponse | None, cluster_id: str | None) -> frozenset[int]:
    if response is None or response.error_code or cluster_id not in (None, response.cluster_id):
        return frozenset()
    return frozenset(broker.broker_id for broker in response.brokers)


def ask(host: str, port: int, request: Request[ResponseT], response: type[ResponseT], version: int) -> ResponseT | None:
    """The answer of the broker at `host`:`port` to a request of this version; None when none comes."""
    try:
        with socket.create_connection((host, port), _TIMEOUT_S) as connection:
            connection.sendall(b"".join(encode_request(request, version, 1, "blumfeld-up")))
            size = int.from_bytes(_read(connection, 4), "big")
            if size > _ANSWER_BYTES_MAX:
                return None
            return decode_response(response, version, _read(connection, size))
    except (OSError, ValueError):
        return None


def trouble_in(log_file: Path, since_s: float) -> str | None:
    """What a node's log says of the latest `since_s` seconds that keeps the node out of service; None if nothing does.

    That it finds no majority explains all else.
    """
    try:
        with log_file.open("rb") as file:
            file.seek(max(0, log_file.stat().st_size - _LOG_BYTES_MAX))
            lines = file.read().decode(errors="replace").splitlines()
    except OSError:
        return None
    start = datetime.now() - timedelta(seconds=since_s)
    found = [match for line in lines if (match := _TROUBLE.fullmatch(line)) and _is_since(match[1], start)]
    told = [match[2] for match in found]
    outages = [text[text.index(words) :] for text in told for words in (NO_MAJORITY, NO_LEADER) if words in text]
    return next(reversed(outages or told), None)


def _is_since(text: str, start: datetime) -> bool:
    try:
        return datetime.fromisoformat(text) >= start.replace(microsecond=0)
    except ValueError:
        return False


def _read(connection: socket.socket, size: int) -> bytes:
    """Raises ConnectionError when fewer bytes come."""
    data = bytearray()
    while len(data) < size:
        piece = connection.recv(size - len(data))
        if not piece:
            raise ConnectionError("the broker closed the connection")
        data += piece
    return bytes(data)
