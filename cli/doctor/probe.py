"""Connects to one address step by step as a client does, and reports the first step that fails."""

import asyncio
import socket
from dataclasses import dataclass, replace
from enum import Enum, auto

from client.config import ClientConfig
from client.errors import ClientError
from client.network.client import Cluster
from client.network.metadata import ClusterDescription
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import Endpoint
from cluster.wire.messages.sasl import SaslHandshakeRequest


class Step(Enum):
    RESOLVE = auto()
    CONNECT = auto()
    #: TLS and the Kafka protocol.
    HANDSHAKE = auto()
    LOGIN = auto()


@dataclass(frozen=True, slots=True)
class Failure:
    """`advice` is empty if it depends on where the address came from."""

    step: Step
    text: str
    advice: str = ""


@dataclass(frozen=True, slots=True)
class Probe:
    endpoint: Endpoint
    #: The IP addresses of the host.
    addresses: tuple[str, ...]
    result: ClusterDescription | Failure


async def probe(endpoint: Endpoint, config: ClientConfig) -> Probe:
    """Raises ConfigError for unusable certificates or credentials."""
    timeout_ms = config.socket_connection_setup_timeout_ms
    loop = asyncio.get_running_loop()
    try:
        async with asyncio.timeout(timeout_ms / 1000):
            resolved = await loop.getaddrinfo(endpoint.host, endpoint.port, type=socket.SOCK_STREAM)
    except (OSError, ValueError) as error:
        reason = "it is not a valid host name" if isinstance(error, ValueError) else error.strerror or "timed out"
        return Probe(endpoint, (), Failure(Step.RESOLVE, f"the name {endpoint.host} does not resolve here ({reason})"))
    addresses = tuple(dict.fromkeys(str(each[4][0]) for each in resolved))
    try:
        async with asyncio.timeout(timeout_ms / 1000):
            transport, _ = await loop.create_connection(asyncio.Protocol, endpoint.host, endpoint.port)
        transport.close()
    except OSError as error:
        return Probe(endpoint, addresses, Failure(Step.CONNECT, _connect_failure(error, addresses, timeout_ms)))
    cluster = Cluster(replace(config, bootstrap_servers=(endpoint,)))
    try:
        return Probe(endpoint, addresses, await _describe(cluster))
    finally:
        await cluster.close()


def _connect_failure(error: OSError, addresses: tuple[str, ...], timeout_ms: int) -> str:
    hosts = ", ".join(addresses)
    if isinstance(error, TimeoutError):
        return f"{hosts} did not accept the connection within {timeout_ms} ms; a firewall may be dropping it"
    if isinstance(error, ConnectionRefusedError):
        return f"nothing listens on this port at {hosts}"
    return f"cannot connect to {hosts}: {error.strerror or error}"


async def _describe(cluster: Cluster) -> ClusterDescription | Failure:
    try:
        return await cluster.describe(cluster.deadline())
    except KafkaError as error:
        advice = error.advice if isinstance(error, ClientError) else ""
        if error.code in (ErrorCode.SASL_AUTHENTICATION_FAILED, ErrorCode.UNSUPPORTED_SASL_MECHANISM):
            return Failure(Step.LOGIN, error.message, advice)
        failure = Failure(Step.HANDSHAKE, error.message, advice)
    mechanisms = [] if cluster.config.uses_sasl else await _offered_mechanisms(cluster)
    if not mechanisms:
        return failure
    protocol = "SASL_SSL" if cluster.config.uses_tls else "SASL_PLAINTEXT"
    return Failure(
        Step.LOGIN,
        f"this port requires a login with {' or '.join(mechanisms)}, and the client has no credentials",
        f"put security.protocol={protocol}, sasl.mechanism={mechanisms[0]} and the credentials (such as "
        "sasl.username and sasl.password) in a file, and pass it with -F",
    )


async def _offered_mechanisms(cluster: Cluster) -> list[str]:
    """Return the port's SASL mechanisms, which a broker lists when it is asked for one that it does not have."""
    try:
        connection = await cluster.any_connection()
        response = await connection.call(SaslHandshakeRequest(mechanism=""))
    except KafkaError:
        return []
    return list(response.mechanisms) if response.error_code == ErrorCode.UNSUPPORTED_SASL_MECHANISM else []
