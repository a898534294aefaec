"""Starts and stops a broker, whose parts `broker.assembly` builds.

Startup: learn the cluster id, wait for the node's own controller, lock and recover the log directory, register, apply
the metadata, then accept clients. Shutdown: hand over the leaderships, redirect the clients and close their
connections, flush the logs, then write the clean-shutdown marker.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping

from broker.api.admin.store_renewals import StoreReader
from broker.assembly.listeners import Listeners
from broker.assembly.maintenance import MaintenanceParts
from broker.assembly.process import BrokerProcess
from broker.assembly.replication import ReplicationParts
from broker.assembly.services import ServiceParts
from broker.clocks import AgreedClock
from broker.log.deletion.policy import DeletionPolicy
from broker.log.log_dir import LogDir, WrongDirectory, open_log_dir
from broker.log.partition_log import PartitionLog
from broker.maintenance.deleted_records import DeletedRecords
from broker.maintenance.disk_restarts import DiskRestarts
from broker.maintenance.log_loading import create_journal, load_logs
from broker.metadata.controller_link import ControllerLink
from broker.metadata.link.context import BrokerIdentity, LinkSettings
from broker.metadata.link.discovery import discover_cluster_id, wait_until_joined
from broker.metadata.live_properties import LiveProperties
from broker.metadata.setup import register_setup, setup_of
from broker.metrics.cluster_metrics import cluster_metrics
from broker.metrics.node_metrics import damage_metrics, replica_metrics, sync_metrics
from broker.metrics.tiering_metrics import tiering_metrics
from broker.network.listener import SecurePort
from broker.replication.manager import ReplicaManager
from broker.replication.readiness import out_of_sync
from broker.replication.storage_health import StorageHealth
from broker.requests.latencies import RequestLatencies
from broker.requests.registry import ApiTable
from cluster.bucket.bucket import Bucket
from cluster.config.node import BoundListener, NodeConfig
from cluster.diagnostics.metrics import Metric
from cluster.ids import Endpoint
from cluster.metadata.image import MetadataImage
from cluster.metadata.records import Listener
from cluster.net.identity import CertificateExpiry
from cluster.seams import Clock, Disk, Net, Rng, Spawner
from cluster.tasks.wakeup import Wakeup

log = logging.getLogger(__name__)

#: How long a starting broker waits to be unfenced. It can do nothing without a quorum, so it keeps waiting.
UNFENCE_TIMEOUT_MS = 24 * 3600 * 1000
CONTROLLED_SHUTDOWN_MS = 10_000
#: How long the port stays open after the handover, while clients are connected and another broker can serve them.
REDIRECT_MS = 1000
_REDIRECT_CHECK_MS = 50
CONNECTIONS_GRACE_MS = 2000


class StartRefused(Exception):
    """The broker must not start. The message gives the cause and the remedy."""


class BrokerServer:
    """One broker process. Construct it inside the running event loop, then call `start` once and `stop` once.

    `fail_stop` ends the process at once, with a message. `exit_disk_full` does the same, but the node restarts the
    broker when its disk has free space, and with `restart` it does so at once.

    `files_max` is the process's limit of open files. `secure_port` creates the port for a
    listener, which is required if it has TLS or is shared with other nodes. `read_stores` reads
    certificates, and `fetch` reads a URL. Requests are timed only if `latencies` is given. `bucket` is
    the object store for tiered topics.
    """

    def __init__(
        self,
        *,
        config: NodeConfig,
        net: Net,
        disk: Disk,
        clock: Clock,
        rng: Rng,
        spawner: Spawner,
        fail_stop: Callable[[str], None],
        exit_disk_full: Callable[[str], None],
        restart: Callable[[str], None],
        files_max: int = 1 << 20,
        secure_port: Callable[[BoundListener], SecurePort | None] | None,
        fetch: Callable[[str], Awaitable[bytes]] | None = None,
        read_stores: StoreReader | None,
        certificate_expiries: Callable[[], list[CertificateExpiry]] = list,
        latencies: RequestLatencies | None = None,
        bucket: Bucket | None = None,
    ) -> None:
        self._config = config
        views_due = Wakeup()
        self._clock = AgreedClock(clock, views_due.set)
        self._process = BrokerProcess(
            config=config,
            live=LiveProperties(config.properties, self._dynamic_configs),
            net=net,
            disk=disk,
            clock=self._clock,
            views_due=views_due,
            rng=rng,
            spawner=spawner,
            storage=StorageHealth(self._clock, fail_stop=fail_stop, exit_disk_full=exit_disk_full),
            bucket=bucket,
        )
        self._listeners = Listeners(
            self._process,
            images=self._images,
            table=self._table,
            files_max=files_max,
            secure_port=secure_port,
            fetch=fetch,
            latencies=latencies,
        )
        self.disk_watchdog = self._process.disk_watchdog
        self._link_settings = LinkSettings(
            heartbeat_interval_ms=config.properties.integer("broker.heartbeat.interval.ms"), timeouts=config.timeouts
        )
        self._read_stores = read_stores
        self._certificate_expiries = certificate_expiries
        self._restart = restart
        self._stopping: asyncio.Future[None] | None = None
        #: `start` creates these, in this order.
        self._logs: LogDir | None = None
        self._replicas: ReplicaManager | None = None
        self._link: ControllerLink | None = None
        self._maintenance: MaintenanceParts | None = None
        self._services: ServiceParts | None = None

    @property
    def image(self) -> MetadataImage:
        """The newest metadata that this broker has."""
        return MetadataImage() if self._link is None else self._link.image

    async def start(self) -> None:
        """Return once the broker serves clients. Raises StartRefused and OSError."""
        process = self._process
        advertised = await self._listeners.bind()
        node_endpoint = await self._node_endpoint(advertised)
        # Read the OAuth keys before registering: a broker that leads partitions must be able to admit clients.
        await self._listeners.sasl.start(process.spawner)
        cluster_id = await discover_cluster_id(process.net, self._clock, process.controllers, self._link_settings)
        if self._config.cluster_id not in (None, cluster_id):
            raise StartRefused(
                f"the controllers have cluster id {cluster_id}, but this node has {self._config.cluster_id}"
            )
        if (own_controller := self._config.own_controller) is not None:
            await wait_until_joined(process.net, self._clock, own_controller, self._link_settings)
        try:
            logs = open_log_dir(
                process.disk,
                cluster_id=cluster_id,
                node_id=self._config.node_id,
                new_directory_id=process.rng.uuid(),
                on_catalog_failure=self._on_catalog_failure,
                policy=self._deletion_policy(),
            )
        except WrongDirectory as error:
            raise StartRefused(f"log directory {self._config.log_dir}: {error}") from None
        self._logs = logs
        load_logs(logs, process.configs, self._config.log_dir)
        create_journal(logs, process.rng.uuid(), process.properties.integer("blumfeld.journal.bytes"))
        identity = BrokerIdentity(
            broker_id=self._config.node_id,
            incarnation_id=process.rng.uuid(),
            cluster_id=cluster_id,
            listeners=tuple(advertised),
            node_endpoint=node_endpoint,
            rack=self._config.rack,
            machine_name=self._config.properties.string("blumfeld.machine"),
            previous_broker_epoch=-1 if logs.previous_broker_epoch is None else logs.previous_broker_epoch,
            directory_id=logs.meta.directory_id,
            founding_id=logs.meta.founding_id,
            setup=setup_of(self._config.properties, has_controller=self._config.is_controller),
        )
        link = self._assemble(logs, identity)
        link.start()
        if identity.setup is not None:
            process.spawner.spawn(register_setup(link, identity, self._clock), "setup")
        await link.wait_unfenced(UNFENCE_TIMEOUT_MS)
        await self._listeners.start()
        log.info("broker %d serves %s", identity.broker_id, ", ".join(f"{a.host}:{a.port}" for a in advertised))

    async def stop(self) -> None:
        """Hand over the leaderships, close the connections and flush the logs. Works at any point during `start`."""
        if self._stopping is None:
            self._stopping = asyncio.ensure_future(self._stop())
        await self._stopping

    async def _stop(self) -> None:
        link, replicas, logs = self._link, self._replicas, self._logs
        is_controlled = self._process.properties.boolean("controlled.shutdown.enable")
        if link is not None and is_controlled and not link.is_fenced:
            if await link.shut_down(CONTROLLED_SHUTDOWN_MS):
                await self._redirect_clients(link)
            else:
                log.warning("controlled shutdown timed out; this broker stops without handing over all leaderships")
        await self._listeners.stop_accepting()
        if replicas is not None:
            replicas.stop()
        await self._listeners.connections.stop(CONNECTIONS_GRACE_MS)
        if link is not None:
            link.stop()
        await self._process.spawner.cancel_all()
        await self._process.net.stop()
        if logs is not None and replicas is not None and link is not None and self._maintenance is not None:
            await self._maintenance.logs.flush_for_shutdown()
            logs.close(link.broker_epoch if link.broker_epoch >= 0 else None)

    async def _redirect_clients(self, link: ControllerLink) -> None:
        """Keep responding for a moment, so that clients learn of the new leaders and coordinators from an error.

        franz-go aborts its transaction if its coordinator refuses the connection instead.
        """
        deadline_ms = self._clock.now_ms() + REDIRECT_MS
        while (
            self._clock.now_ms() < deadline_ms
            and len(self._listeners.connections)
            and any(each.active and each.broker_id != self._config.node_id for each in link.image.brokers.values())
        ):
            await self._clock.sleep_ms(_REDIRECT_CHECK_MS)

    def why_not_ready(self) -> str | None:
        """Return why it is not yet safe to stop another node; None when this broker serves and is in sync."""
        link = self._link
        if link is None or link.is_fenced:
            return "it has not joined the cluster"
        if link.controller_id is None:
            return "it reaches no active controller, so it cannot know whether it is in sync"
        return out_of_sync(link.image, self._config.node_id)

    def metrics(self) -> Iterator[Metric]:
        """Yield the metrics of this broker."""
        if self._replicas is not None and self._maintenance is not None and self._services is not None:
            replication = self._services.replication
            yield from replica_metrics(self._replicas)
            yield from sync_metrics(replication.logs.files.journal, replication.peers.own_disk)
            yield from tiering_metrics(self._replicas, self._services.tiering)
            yield from damage_metrics(self._maintenance.repair, self._maintenance.scrubber)
        yield from self._listeners.metrics()

    async def cluster_metrics(self) -> Iterable[Metric | None]:
        """Return the metrics of the whole cluster, or none if this broker's metadata may be out of date."""
        link = self._link
        if link is None or self._services is None or link.is_fenced or link.controller_id is None:
            return []
        image = link.image
        return cluster_metrics(image, await self._services.offset_reports.collect(image))

    async def _node_endpoint(self, advertised: list[Listener]) -> Endpoint:
        """Return the address at which other nodes reach this broker. If they have a separate port, start serving it."""
        config = self._config
        if config.node_bind is not None:
            return Endpoint(config.node_host, (await self._process.net.start(config.node_bind)).port)
        assert config.inter_broker_listener is not None, "a broker without a node port has an inter-broker listener"
        return Endpoint(config.node_host, advertised[config.listeners.index(config.inter_broker_listener)].port)

    def _assemble(self, logs: LogDir, identity: BrokerIdentity) -> ControllerLink:
        process = self._process
        replication = ReplicationParts(process, logs, identity, self._link_settings, self._on_repair_needed)
        self._replicas, self._link = replication.replicas, replication.link
        restarts = DiskRestarts(
            link=replication.link,
            watchdog=process.disk_watchdog,
            clock=process.clock,
            restart=self._restart,
        )
        self._maintenance = MaintenanceParts(process, replication, restarts)
        self._services = ServiceParts(
            process,
            self._listeners.connections,
            replication,
            self._maintenance,
            read_stores=self._read_stores,
            certificate_expiries=self._certificate_expiries,
        )
        for name, task in (*replication.tasks(), *self._maintenance.tasks(), *self._services.tasks()):
            process.spawner.spawn(task, name)
        return replication.link

    def _deletion_policy(self) -> DeletionPolicy:
        process = self._process

        def segments_bytes_max() -> int | None:
            if self._replicas is None or self._replicas.image.offset < 0:
                return None
            # A full disk may need more free space to resume than these segments would leave.
            return 0 if self._replicas.is_disk_full else process.live.integer("blumfeld.deleted.segments.bytes")

        def may_write_notes() -> bool:
            return self._replicas is not None and self._replicas.image.offset >= 0 and not self._replicas.is_disk_full

        return DeletionPolicy(
            wall_ms=self._clock.wall_ms,
            rescued_bytes_max=process.properties.integer("blumfeld.deleted.records.bytes"),
            rescued_ms=process.properties.integer("blumfeld.deleted.records.ms"),
            segments_bytes_max=segments_bytes_max,
            may_write_notes=may_write_notes,
            on_deletion=DeletedRecords(self._clock).on_deletion,
            on_erasure=lambda: self._maintenance_parts().erasures.save_soon(),
            ask_others=lambda: self._maintenance_parts().erasures.read_soon(),
        )

    def _on_catalog_failure(self, error: OSError) -> None:
        """While the logs are loaded, the caller of the commit gets the error, and the start fails."""
        if self._replicas is not None:
            self._process.storage.on_error(error)

    def _on_repair_needed(self, partition_log: PartitionLog) -> None:
        self._maintenance_parts().repair.note(partition_log)

    def _maintenance_parts(self) -> MaintenanceParts:
        assert self._maintenance is not None, "replicas are opened only after _assemble"
        return self._maintenance

    def _dynamic_configs(self) -> Mapping[str, str]:
        """Return the dynamic configs of this broker."""
        return {} if self._link is None else self._link.image.broker_config(self._config.node_id)

    def _images(self) -> ControllerLink:
        assert self._link is not None, "listeners accept connections only after _assemble"
        return self._link

    def _table(self) -> ApiTable:
        assert self._services is not None, "listeners accept connections only after _assemble"
        return self._services.apis
