"""The client listeners of a broker, with their limits and logins. They are bound first, and accept clients last."""

from collections.abc import Awaitable, Callable, Iterator
from dataclasses import replace

from broker.assembly.process import BrokerProcess
from broker.metadata.controller_link import ControllerLink
from broker.metrics.node_metrics import network_metrics
from broker.network.limits import ConnectionLimits
from broker.network.listener import ClientListener, Connections, SecurePort
from broker.network.sasl_setup import SaslSetup
from broker.quotas.connection_quotas import ConnectionQuotas
from broker.requests.latencies import RequestLatencies
from broker.requests.registry import ApiTable
from cluster.config.node import BoundListener
from cluster.diagnostics.metrics import Metric
from cluster.metadata.records import Listener

#: File descriptors that are reserved for logs and for connections to other nodes.
FILES_RESERVED = 1024


class Listeners:
    """`images` and `table` are called only after `start`. `BrokerServer` describes the other arguments."""

    def __init__(
        self,
        process: BrokerProcess,
        *,
        images: Callable[[], ControllerLink],
        table: Callable[[], ApiTable],
        files_max: int,
        secure_port: Callable[[BoundListener], SecurePort | None] | None,
        fetch: Callable[[str], Awaitable[bytes]] | None,
        latencies: RequestLatencies | None,
    ) -> None:
        config, clock = process.config, process.clock
        self._latencies = latencies
        connection_limits = ConnectionLimits(
            request_bytes=process.properties.integer("socket.request.max.bytes"),
            queued_bytes=process.properties.integer("queued.max.request.bytes"),
        )
        max_idle_ms = process.properties.integer("connections.max.idle.ms")
        connection_quotas = ConnectionQuotas(
            process.live, process.client_quotas, files_max - min(FILES_RESERVED, files_max // 2)
        )
        self.connections = Connections(max_idle_ms=max_idle_ms, connection_quotas=connection_quotas, clock=clock)
        self.sasl = SaslSetup(
            properties=config.properties,
            limits=connection_limits,
            images=images,
            fetch=fetch,
            clock=clock.host,
            rng=process.rng,
        )
        self._listeners = [
            ClientListener(
                listener=listener,
                table=table,
                connections=self.connections,
                limits=connection_limits,
                clock=clock,
                spawner=process.spawner,
                client_quotas=process.client_quotas,
                backpressure=process.backpressure,
                secure_port=None if secure_port is None else secure_port(listener),
                authenticator=self.sasl.authenticator(listener),
                latencies=latencies,
            )
            for listener in config.listeners
        ]

    async def bind(self) -> list[Listener]:
        """Bind the listeners, and return the addresses to advertise."""
        addresses = []
        for listener in self._listeners:
            bound, advertised = await listener.bind(), listener.advertised
            addresses.append(replace(advertised, port=bound.port) if advertised.port == 0 else advertised)
        return addresses

    async def start(self) -> None:
        self.connections.start()
        for listener in self._listeners:
            await listener.start()

    async def stop_accepting(self) -> None:
        for listener in self._listeners:
            await listener.stop()

    def metrics(self) -> Iterator[Metric]:
        if self._latencies is not None:
            names = [listener.advertised.name for listener in self._listeners]
            yield from network_metrics({name: self.connections.count_on(name) for name in names}, self._latencies)
