"""The client listeners of a broker and their connections.

Enforces the connection limits (`max.connections`) and closes idle connections (`connections.max.idle.ms`).
"""

import asyncio
import logging
from collections import Counter
from collections.abc import Callable
from typing import Final, Protocol

from broker.network.connection import ClientConnection, Receive
from broker.network.limits import ConnectionLimits
from broker.network.outbox import Outbox
from broker.network.sasl_session import SaslAuthenticator
from broker.quotas.backpressure import Backpressure
from broker.quotas.client_quotas import ClientQuotas
from broker.quotas.connection_quotas import ConnectionQuotas, ConnectionSource
from broker.quotas.request_throttle import RequestThrottle
from broker.requests.latencies import RequestLatencies
from broker.requests.registry import ApiTable
from cluster.config.node import BoundListener
from cluster.diagnostics.rate_limited_log import RateLimitedLog
from cluster.ids import Endpoint
from cluster.metadata.image import MetadataImage
from cluster.metadata.records import Listener
from cluster.net.loopback import stop_pacing_on_loopback
from cluster.seams import Clock, Spawner, Timer

log = logging.getLogger(__name__)

_SWEEP_MS_MIN: Final = 100
_SWEEP_MS_MAX: Final = 10_000
_BACKLOG: Final = 512
_FINISH_POLL_MS: Final = 10


class SecurePort(Protocol):
    """A port that sets up TLS, or separates clients from nodes, before the broker gets a connection.

    See `cluster/net/port.py`.
    """

    async def bind(self, bind: Endpoint, backlog: int) -> int: ...

    def start(self, connect: Callable[[], ClientConnection], observer: "Connections") -> None: ...

    def stop(self) -> None: ...

    def principal(self, transport: asyncio.BaseTransport) -> str | None: ...


class Connections:
    """The open client connections of one broker, on all its listeners."""

    def __init__(self, *, max_idle_ms: int, connection_quotas: ConnectionQuotas, clock: Clock) -> None:
        self._max_idle_ms = max_idle_ms
        self._connection_quotas = connection_quotas
        self._clock = clock
        #: In the order in which they were opened. They are closed in the same order.
        self._open: dict[ClientConnection, ConnectionSource] = {}
        #: Clients that a port has accepted but not yet handed over. They already count against the limits.
        self._handshakes: Counter[ConnectionSource] = Counter()
        self._warnings = RateLimitedLog(log, clock)
        #: The bytes of responses that are buffered because their clients are not reading them.
        self.unsent_bytes = 0
        self.outbox = Outbox()
        self._sweep_ms = min(max(max_idle_ms // 4, _SWEEP_MS_MIN), _SWEEP_MS_MAX)
        self._timer: Timer | None = None
        #: The SCRAM credentials of the last image.
        self._credentials: object = None

    def __len__(self) -> int:
        return len(self._open)

    def count_on(self, listener: str) -> int:
        return sum(source.listener == listener for source in self._open.values())

    def on_image(self, image: MetadataImage) -> None:
        """Close the connections of deleted users."""
        if image.scram_credentials is not self._credentials:
            self._credentials = image.scram_credentials
            for connection in tuple(self._open):
                if connection.login is not None:
                    connection.login.on_credentials(image.scram_credentials)

    def start(self) -> None:
        """Start the periodic check for idle connections."""
        self._timer = self._clock.call_later_ms(self._sweep_ms, self._sweep)

    async def stop(self, grace_ms: int) -> None:
        """Close each connection once its pending responses are sent, or after `grace_ms` at the latest."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        for connection in tuple(self._open):
            connection.finish()
        deadline_ms = self._clock.now_ms() + grace_ms
        while self._open and self._clock.now_ms() < deadline_ms:
            await self._clock.sleep_ms(_FINISH_POLL_MS)
        for connection in tuple(self._open):
            connection.abort()

    # Callbacks of ports.

    def has_capacity(self, listener: str, host: str) -> bool:
        return not self._connection_quotas.rejection_reason(ConnectionSource(listener, host), self._clock.now_ms())

    def must_wait(self, listener: str, host: str) -> bool:
        return self._connection_quotas.must_wait(ConnectionSource(listener, host), self._clock.now_ms())

    def on_handshake(self, client: str, listener: str, host: str) -> bool:
        source = ConnectionSource(listener, host)
        if not self._try_admit(client, source):
            return False
        self._handshakes[source] += 1
        return True

    def on_handshake_failure(self, listener: str, host: str) -> None:
        source = ConnectionSource(listener, host)
        if self._end_handshake(source):
            self._connection_quotas.remove(source)

    def _end_handshake(self, source: ConnectionSource) -> bool:
        """Remove one pending handshake of `source`, or return False if there is none. The quotas still count it."""
        pending = self._handshakes[source]
        self._handshakes[source] = pending - 1
        if pending <= 1:
            del self._handshakes[source]
        return pending > 0

    def _try_admit(self, client: str, source: ConnectionSource) -> bool:
        """Count one more client against the limits. Returns False if one of them is reached."""
        now_ms = self._clock.now_ms()
        reason = self._connection_quotas.rejection_reason(source, now_ms)
        if reason:
            self.warn(f"{client}: connection rejected: {reason}")
            return False
        self._connection_quotas.add(source, now_ms)
        return True

    # Callbacks of connections.

    def on_open(self, connection: ClientConnection) -> bool:
        source = ConnectionSource(connection.listener, connection.host)
        if not self._end_handshake(source) and not self._try_admit(repr(connection), source):
            return False
        self._open[connection] = source
        return True

    def on_close(self, connection: ClientConnection) -> None:
        source = self._open.pop(connection, None)
        if source is not None:
            self._connection_quotas.remove(source)

    def add_unsent_bytes(self, change: int) -> None:
        self.unsent_bytes += change

    def warn(self, text: str) -> None:
        self._warnings.warn(text)

    def _sweep(self) -> None:
        idle_since_ms = self._clock.now_ms() - self._max_idle_ms
        for connection in tuple(self._open):
            if connection.idle and connection.last_active_ms <= idle_since_ms:
                connection.abort()
            else:
                connection.shrink()
        self._timer = self._clock.call_later_ms(self._sweep_ms, self._sweep)


class ClientListener:
    """One listening port. `table` is called for each connection, because the APIs do not exist yet at bind time.

    A listener with TLS, or one that other nodes share, needs a `secure_port`. A SASL listener needs an `authenticator`.
    """

    def __init__(
        self,
        *,
        listener: BoundListener,
        table: Callable[[], ApiTable],
        connections: Connections,
        limits: ConnectionLimits,
        clock: Clock,
        spawner: Spawner,
        client_quotas: ClientQuotas,
        backpressure: Backpressure,
        secure_port: SecurePort | None,
        authenticator: SaslAuthenticator | None,
        latencies: RequestLatencies | None = None,
    ) -> None:
        assert listener.tls is None or secure_port is not None, "a TLS listener never serves plaintext"
        assert (listener.sasl is None) == (authenticator is None), "a SASL listener needs an authenticator"
        self._secure_port = secure_port
        self._receive: Receive | None = (
            self._authenticate_by_certificate if authenticator is None and listener.tls is not None else None
        )
        if authenticator is not None:
            self._receive = lambda connection, _: authenticator.receive(connection)
        self._listener = listener
        self._latencies = latencies
        self._client_quotas = client_quotas
        self._backpressure = backpressure
        self._table = table
        self._connections = connections
        self._limits = limits
        self._clock = clock
        self._spawner = spawner
        self._server: asyncio.Server | None = None

    @property
    def advertised(self) -> Listener:
        """The advertised address from the configuration. Port 0 means the port that gets bound."""
        return self._listener.advertised

    async def bind(self) -> Endpoint:
        """Bind the port without accepting connections yet, and return its address. Raises OSError."""
        bind = self._listener.bind
        if self._secure_port is not None:
            return Endpoint(bind.host, await self._secure_port.bind(bind, _BACKLOG))
        loop = asyncio.get_running_loop()
        self._server = await loop.create_server(
            self._connection, bind.host or None, bind.port, backlog=_BACKLOG, start_serving=False
        )
        for listening in self._server.sockets:
            stop_pacing_on_loopback(listening)
        port = self._server.sockets[0].getsockname()[1]
        return Endpoint(bind.host, port)

    async def start(self) -> None:
        """Accept connections."""
        if self._secure_port is not None:
            self._secure_port.start(self._connection, self._connections)
            return
        assert self._server is not None, "a listener binds before it starts"
        await self._server.start_serving()

    async def stop(self) -> None:
        """Stop accepting connections. The open ones are not closed."""
        if self._secure_port is not None:
            self._secure_port.stop()
        if self._server is not None:
            self._server.close()
            self._server = None

    def _authenticate_by_certificate(self, connection: ClientConnection, transport: asyncio.Transport) -> None:
        """Authenticate the client by its TLS certificate, if it presented one."""
        assert self._secure_port is not None, "only TLS listeners have client certificates"
        principal = self._secure_port.principal(transport)
        if principal is None:
            connection.warn("connection rejected: no ssl.principal.mapping.rules entry matches its certificate")
            connection.abort()
        else:
            connection.admit(principal)

    def _connection(self) -> ClientConnection:
        return ClientConnection(
            listener=self.advertised.name,
            table=self._table(),
            limits=self._limits,
            owner=self._connections,
            clock=self._clock,
            spawner=self._spawner,
            throttle=RequestThrottle(self._client_quotas, self._backpressure),
            receive=self._receive,
            latencies=self._latencies,
        )
