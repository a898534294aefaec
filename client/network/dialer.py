"""Opens connections, and checks that each leads to the cluster of the bootstrap servers.

A broker's advertised address can be wrong for this client, as behind a mapped port or a tunnel. The address may even
lead to another cluster. If a bootstrap address leads to that broker, the client uses that address instead.

A bootstrap server is always trusted, so a cluster may be created again, with a new id, at the same address.

Source: KIP-1242 (ApiVersions names the expected broker).
"""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Coroutine, Iterator
from contextlib import contextmanager, suppress
from typing import Any, Final, NamedTuple

from client.errors import ClientError, disconnected
from client.network.addresses import discard, open_any, resolve, stagger_s
from client.network.connection import Connection, ConnectionSettings
from client.network.metadata import MetadataCache
from client.network.problem_log import warn_of_address
from cluster.config.addresses import is_loopback
from cluster.errors import ErrorCode
from cluster.ids import Endpoint
from cluster.seams import Clock
from cluster.wire.messages.cluster_admin import DescribeClusterRequest
from cluster.wire.messages.metadata import MetadataRequest

#: The wait for an advertised address before the bootstrap addresses are tried.
_PATIENCE_S: Final = 2.0
#: The time limit for those. A broker that is down is reported this much later if a bootstrap address hangs.
_SEARCH_S: Final = 3.0
_FAILED_ADDRESSES_MAX: Final = 100


class Identity(NamedTuple):
    #: None if the broker does not report it.
    cluster_id: str | None
    broker_ids: list[int]


async def identify(connection: Connection, timeout_ms: int | None = None) -> Identity:
    """Prefers DescribeCluster, because a broker delays Metadata during a failover. Raises ClientError."""
    if connection.supports(DescribeClusterRequest.api):
        described = await connection.call(DescribeClusterRequest(), timeout_ms=timeout_ms)
        if described.error_code == ErrorCode.NONE:
            return Identity(described.cluster_id or None, [each.broker_id for each in described.brokers])
    metadata = await connection.call(MetadataRequest(topics=[], allow_auto_topic_creation=False), timeout_ms=timeout_ms)
    return Identity(metadata.cluster_id or None, [each.node_id for each in metadata.brokers])


def may_lead_to_copy(advertised: Collection[Endpoint], bootstrap_servers: Collection[Endpoint]) -> bool:
    """Whether a cluster's only broker advertises an address on this machine that is not a bootstrap address.

    Copies of a compose file have the same cluster id and advertise the same address, so the id proves nothing there.
    """
    local_ports = {each.port for each in bootstrap_servers if is_loopback(each.host)}
    return len(advertised) == 1 and all(is_loopback(each.host) and each.port not in local_ports for each in advertised)


class Dialer:
    """`ask_bootstrap` sets `cluster_id` to that of a bootstrap server, if any responds."""

    def __init__(
        self,
        settings: ConnectionSettings,
        clock: Clock,
        metadata: MetadataCache,
        ask_bootstrap: Callable[[], Awaitable[None]],
    ) -> None:
        self.cluster_id: str | None = None
        self._settings = settings
        self._clock = clock
        self._metadata = metadata
        self._ask_bootstrap = ask_bootstrap
        #: Advertised address -> the address at which its broker was last reached, which may be the same.
        self._reached: dict[Endpoint, Endpoint] = {}
        #: The addresses of each host name that have accepted a connection and then failed, the latest last.
        self._failed: dict[Endpoint, list[str]] = {}

    def avoid(self, connection: Connection) -> None:
        """Try the other addresses of this connection's host first from now on."""
        if connection.address != connection.endpoint.host:
            earlier = [each for each in self._failed.get(connection.endpoint, ()) if each != connection.address]
            self._failed[connection.endpoint] = [*earlier[-_FAILED_ADDRESSES_MAX:], connection.address]

    async def open(self, endpoint: Endpoint, bootstrap_servers: Collection[Endpoint]) -> Connection:
        """Connect to a bootstrap server, or to the broker that advertises `endpoint`. Raises ClientError."""
        if endpoint in bootstrap_servers:
            return await self._connect(endpoint)
        if self.cluster_id is None:
            await self._ask_bootstrap()
        advertised = {broker.endpoint: node_id for node_id, broker in self._metadata.brokers.items()}
        node_id, reached = advertised.get(endpoint), self._reached.get(endpoint)
        others = [each for each in bootstrap_servers if each not in advertised]
        # If an address has worked, its failure means that the broker is down, which callers must learn at once.
        if node_id is None or reached == endpoint or not others:
            connection = await self._connect_to_cluster(endpoint)
        elif (is_doubtful := may_lead_to_copy(advertised, others)) and reached is not None and reached in others:
            connection = await self._connect_to_broker(reached, node_id)
        else:
            known = None if reached is None else await self._search(node_id, [reached])
            connection = known or await self._connect_or_search(endpoint, node_id, others, is_doubtful)
        self._reached = {each: at for each, at in self._reached.items() if each in advertised}
        self._reached[endpoint] = connection.endpoint
        return connection

    async def _connect(self, endpoint: Endpoint) -> Connection:
        def open_one(address: str) -> Coroutine[Any, Any, Connection]:
            settings_work = bool(self._metadata.brokers)
            return Connection.open(endpoint, self._settings, self._clock, settings_work=settings_work, address=address)

        timeout_ms, failed = self._settings.connect_timeout_ms, self._failed.get(endpoint, [])
        addresses = await resolve(endpoint, timeout_ms)
        addresses.sort(key=lambda each: failed.index(each) if each in failed else -1)
        return await open_any(addresses, open_one, stagger_s(timeout_ms))

    async def _connect_to_cluster(self, endpoint: Endpoint) -> Connection:
        connection = await self._connect(endpoint)
        with _aborting_on_failure(connection):
            found = (await identify(connection, self._settings.connect_timeout_ms)).cluster_id
            if found and self.cluster_id not in (None, found):
                await self._ask_bootstrap()
            if found and self.cluster_id not in (None, found):
                raise disconnected(
                    f"broker {endpoint}",
                    f"this advertised address leads to cluster {found}, and not to cluster {self.cluster_id}",
                    "set the broker's advertised.listeners to a host and port at which this machine reaches it",
                )
        return connection

    async def _connect_or_search(
        self, endpoint: Endpoint, node_id: int, others: list[Endpoint], is_doubtful: bool
    ) -> Connection:
        direct = asyncio.create_task(self._connect_to_cluster(endpoint), name=f"connect to {endpoint}")
        found = None
        try:
            await asyncio.wait([direct], timeout=_PATIENCE_S)
            if not direct.done() or direct.exception() or is_doubtful:
                found = await self._search(node_id, others)
            if found is None:
                found = await direct
            elif (error := direct.exception() if direct.done() else None) or not direct.done():
                reason = error.message if isinstance(error, ClientError) else "no response in time"
                warn_of_address(
                    f"broker {node_id} advertises {endpoint} ({reason}), so {found.endpoint} is used instead; "
                    "other clients need a correct advertised.listeners"
                )
            return found
        finally:
            discard([direct], found)

    async def _search(self, node_id: int, endpoints: list[Endpoint]) -> Connection | None:
        """Return a connection to the broker through any of `endpoints`, or None."""
        attempts = [asyncio.create_task(self._connect_to_broker(each, node_id)) for each in endpoints]
        pending, found = set(attempts), None
        try:
            with suppress(TimeoutError):
                async with asyncio.timeout(_SEARCH_S):
                    while pending and found is None:
                        done, pending = await asyncio.wait(pending, return_when=asyncio.FIRST_COMPLETED)
                        found = next(
                            (each.result() for each in attempts if each in done and not each.exception()), None
                        )
            return found
        finally:
            discard(attempts, found)

    async def _connect_to_broker(self, endpoint: Endpoint, node_id: int) -> Connection:
        connection = await self._connect(endpoint)
        with _aborting_on_failure(connection):
            is_broker = await connection.is_broker(self.cluster_id, node_id) if self.cluster_id else None
            if is_broker is None:
                # An older broker does not tell its id, so it can be recognized only if there is no other.
                is_broker = await identify(connection) == (self.cluster_id, [node_id])
            if not is_broker:
                if endpoint in self._reached.values():
                    # The cluster may have been created again, and the next attempt must expect its id.
                    await self._ask_bootstrap()
                raise disconnected(f"broker {endpoint}", f"this is not broker {node_id}")
        return connection


@contextmanager
def _aborting_on_failure(connection: Connection) -> Iterator[None]:
    try:
        yield
    except BaseException as error:
        connection.abort()
        if isinstance(error, ClientError) and error.code is ErrorCode.REQUEST_TIMED_OUT:
            # The caller's request has not been sent, so it can go to another broker.
            raise disconnected(error.subject, error.message) from None
        raise
