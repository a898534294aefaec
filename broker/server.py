"""Assembles a broker from its parts, and starts and stops them in the right order.

Startup: learn the cluster id, wait for the node's own controller, lock and recover the log directory, register, apply
the metadata, then accept clients. Shutdown: hand over the leaderships, close the client connections, flush the logs,
then write the clean-shutdown marker.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping
from dataclasses import replace
from functools import partial

from broker.agreement.witnesses import Witnesses
from broker.api.admin.store_renewals import StoreReader
from broker.api.assembly import build_apis
from broker.api.coordinator_setup import BrokerCoordinators
from broker.api.discovery.redirects import Redirects
from broker.api.fetch.replica_selector import RACK_AWARE
from broker.api.guards.access import access_control_of
from broker.clocks import AgreedClock
from broker.log.log_dir import LogDir, WrongDirectory, open_log_dir
from broker.log.reserve import DiskReserve
from broker.maintenance.deleted_records import DeletedRecords
from broker.maintenance.disk_watchdog import DiskWatchdog
from broker.maintenance.erasure_exchange import ErasureExchange
from broker.maintenance.full_disk import FullDisk
from broker.maintenance.log_maintenance import LogMaintenance
from broker.maintenance.moved_logs import retire_moved_logs
from broker.maintenance.notices import find_notices
from broker.maintenance.repair.loop import LogRepair
from broker.maintenance.repair.scrubber import Scrubber
from broker.maintenance.segment_keeper import SegmentKeeper
from broker.maintenance.setup_notices import SetupNotices
from broker.metadata.controller_link import ControllerLink
from broker.metadata.failover import FailoverTracker
from broker.metadata.link.addresses import ControllerAddresses
from broker.metadata.link.context import BrokerIdentity, LinkSettings
from broker.metadata.link.discovery import discover_cluster_id, wait_until_joined
from broker.metadata.live_properties import LiveProperties
from broker.metadata.setup import register_setup, setup_of
from broker.metrics.cluster_metrics import cluster_metrics
from broker.metrics.node_metrics import damage_metrics, network_metrics, replica_metrics
from broker.metrics.offset_reports import OffsetReports
from broker.metrics.tiering_metrics import tiering_metrics
from broker.network.limits import ConnectionLimits
from broker.network.listener import ClientListener, Connections, ListenerLimits, SecurePort
from broker.network.sasl_setup import SaslSetup
from broker.peer_state.polling import Polling
from broker.peer_state.table import PeerTable
from broker.quotas.backpressure import Backpressure
from broker.quotas.client_quotas import ClientQuotas
from broker.quotas.connection_quotas import ConnectionQuotas
from broker.quotas.token_bucket import TokenBucket
from broker.replication.flusher import Flusher
from broker.replication.follower_streams import FollowerStreams
from broker.replication.group_commit import GroupCommit
from broker.replication.isolation import Isolation
from broker.replication.isr_updater import IsrUpdater
from broker.replication.leader_session import SessionLimits
from broker.replication.leader_streams import LeaderStreams
from broker.replication.manager import ReplicaManager
from broker.replication.move_throttles import MoveThrottles
from broker.replication.readiness import out_of_sync
from broker.replication.stalled import stalled_followers
from broker.replication.throttles import Throttles
from broker.replication.topic_configs import TopicConfigs
from broker.requests.latencies import RequestLatencies
from broker.requests.registry import ApiTable
from broker.tiering.cache import ObjectCache
from broker.tiering.service import Tiering
from cluster.bucket.bucket import Bucket
from cluster.config.further_brokers import brokers_of_node
from cluster.config.node import BoundListener, NodeConfig
from cluster.diagnostics.metrics import Metric
from cluster.ids import Endpoint
from cluster.metadata.image import MetadataImage
from cluster.metadata.records import Listener
from cluster.metadata.releases import V0_9
from cluster.net.identity import CertificateExpiry
from cluster.seams import Clock, Disk, Net, Rng, Spawner, Unreadable

log = logging.getLogger(__name__)

#: How long a starting broker waits to be unfenced. It can do nothing without a quorum, so it keeps waiting.
UNFENCE_TIMEOUT_MS = 24 * 3600 * 1000
CONTROLLED_SHUTDOWN_MS = 10_000
CONNECTIONS_GRACE_MS = 2000
#: How long a broker that must restart waits for its leaderships to move.
HAND_OVER_MS = 2000
#: How often a broker that waits for its disk checks whether it can restart.
DISK_RETRY_MS = 200
#: File descriptors that are reserved for logs and for connections to other nodes.
FILES_RESERVED = 1024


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
        secure_port: Callable[[BoundListener], SecurePort | None] | None = None,
        fetch: Callable[[str], Awaitable[bytes]] | None = None,
        read_stores: StoreReader | None = None,
        certificate_expiries: Callable[[], list[CertificateExpiry]] = list,
        latencies: RequestLatencies | None = None,
        bucket: Bucket | None = None,
    ) -> None:
        clock = self._clock = AgreedClock(clock)
        self._bucket = bucket
        self._objects = None if bucket is None else ObjectCache(bucket, clock, spawner)
        self._latencies = latencies
        self._read_stores = read_stores
        self._certificate_expiries = certificate_expiries
        self._config = config
        self._properties = config.properties
        self._net = net
        self._disk = disk
        self._rng = rng
        self._spawner = spawner
        self._fail_stop = fail_stop
        self._exit_disk_full = exit_disk_full
        self._restart = restart
        self._reserve = DiskReserve(disk, self._properties.integer("blumfeld.disk.reserve.bytes"))
        self.disk_watchdog = DiskWatchdog(disk, clock, self._properties.integer("blumfeld.disk.timeout.ms"))
        self._stopping: asyncio.Future[None] | None = None
        self._restarting: asyncio.Future[None] | None = None
        self._link_settings = LinkSettings(
            heartbeat_interval_ms=self._properties.integer("broker.heartbeat.interval.ms"), timeouts=config.timeouts
        )
        self._live = LiveProperties(config.properties, self._dynamic_configs)
        self._configs = TopicConfigs(config.properties, config.node_id)
        self._throttles = Throttles(config.node_id)
        self._move_throttles = MoveThrottles(config.properties)
        self._client_quotas = ClientQuotas()
        self._backpressure = Backpressure(disk.page_cache_bytes() // config.properties.integer("blumfeld.brokers"))
        #: None when no authorizer is configured.
        self._access = access_control_of(self._properties, clock)
        connection_limits = ConnectionLimits(
            request_bytes=self._properties.integer("socket.request.max.bytes"),
            queued_bytes=self._properties.integer("queued.max.request.bytes"),
        )
        limits = ListenerLimits(
            connection=connection_limits,
            max_idle_ms=self._properties.integer("connections.max.idle.ms"),
        )
        connection_quotas = ConnectionQuotas(
            self._live, self._client_quotas, files_max - min(FILES_RESERVED, files_max // 2)
        )
        self._connections = Connections(limits=limits, connection_quotas=connection_quotas, clock=clock)
        self._sasl = SaslSetup(
            properties=config.properties,
            limits=connection_limits,
            images=self._images,
            fetch=fetch,
            clock=clock.host,
            rng=rng,
        )
        self._listeners = [
            ClientListener(
                listener=listener,
                table=self._table,
                connections=self._connections,
                limits=connection_limits,
                clock=clock,
                spawner=spawner,
                client_quotas=self._client_quotas,
                backpressure=self._backpressure,
                secure_port=None if secure_port is None else secure_port(listener),
                authenticator=self._sasl.authenticator(listener),
                latencies=latencies,
            )
            for listener in config.listeners
        ]
        #: `start` creates these, in this order.
        self._logs: LogDir | None = None
        self._replicas: ReplicaManager | None = None
        self._link: ControllerLink | None = None
        self._maintenance: LogMaintenance | None = None
        self._repair: LogRepair | None = None
        self._scrubber: Scrubber | None = None
        self._tiering: Tiering | None = None
        self._apis: ApiTable | None = None
        self._offset_reports: OffsetReports | None = None
        own = config.own_controller
        self._controllers = ControllerAddresses(config.voters, (*config.bootstrap_servers, *([own] if own else [])))

    @property
    def image(self) -> MetadataImage:
        """The newest metadata that this broker has."""
        return MetadataImage() if self._link is None else self._link.image

    async def start(self) -> None:
        """Return once the broker serves clients. Raises StartRefused and OSError."""
        advertised = [await self._bind(listener) for listener in self._listeners]
        node_endpoint = await self._node_endpoint(advertised)
        # Read the OAuth keys before registering: a broker that leads partitions must be able to admit clients.
        await self._sasl.start(self._spawner)
        cluster_id = await discover_cluster_id(self._net, self._clock, self._controllers, self._link_settings)
        if self._config.cluster_id not in (None, cluster_id):
            raise StartRefused(
                f"the controllers have cluster id {cluster_id}, but this node has {self._config.cluster_id}"
            )
        if (own_controller := self._config.own_controller) is not None:
            await wait_until_joined(self._net, self._clock, own_controller, self._link_settings)
        try:
            logs = open_log_dir(
                self._disk, cluster_id=cluster_id, node_id=self._config.node_id, new_directory_id=self._rng.uuid()
            )
        except WrongDirectory as error:
            raise StartRefused(f"log directory {self._config.log_dir}: {error}") from None
        self._logs = logs
        deleted_records = DeletedRecords(logs.files, self._clock, self._properties)
        deleted_records.start_watching()
        self._load(logs)
        identity = BrokerIdentity(
            broker_id=self._config.node_id,
            incarnation_id=self._rng.uuid(),
            cluster_id=cluster_id,
            listeners=tuple(advertised),
            node_endpoint=node_endpoint,
            rack=self._config.rack,
            machine_name=self._config.properties.string("blumfeld.machine"),
            previous_broker_epoch=-1 if logs.previous_broker_epoch is None else logs.previous_broker_epoch,
            directory_id=logs.meta.directory_id,
            founding_id=logs.meta.founding_id,
            setup=setup_of(self._config.properties),
        )
        self._assemble(logs, deleted_records, identity)
        assert self._link is not None, "_assemble creates the link"
        self._link.start()
        if identity.setup is not None:
            self._spawner.spawn(register_setup(self._link, identity, self._clock), "setup")
        await self._link.wait_unfenced(UNFENCE_TIMEOUT_MS)
        self._connections.start()
        for listener in self._listeners:
            await listener.start()
        log.info("broker %d serves %s", identity.broker_id, ", ".join(f"{a.host}:{a.port}" for a in advertised))

    async def stop(self) -> None:
        """Hand over the leaderships, close the connections and flush the logs. Works at any point during `start`."""
        if self._stopping is None:
            self._stopping = asyncio.ensure_future(self._stop())
        await self._stopping

    async def _stop(self) -> None:
        link, replicas, logs = self._link, self._replicas, self._logs
        is_controlled = self._properties.boolean("controlled.shutdown.enable")
        if (
            link is not None
            and is_controlled
            and not link.is_fenced
            and not await link.shut_down(CONTROLLED_SHUTDOWN_MS)
        ):
            log.warning("controlled shutdown timed out; this broker stops without handing over all leaderships")
        for listener in self._listeners:
            await listener.stop()
        if replicas is not None:
            replicas.stop()
        await self._connections.stop(CONNECTIONS_GRACE_MS)
        if link is not None:
            link.stop()
        await self._spawner.cancel_all()
        await self._net.stop()
        if logs is not None and replicas is not None and link is not None and self._maintenance is not None:
            await self._maintenance.flush_for_shutdown()
            logs.close(link.broker_epoch if link.broker_epoch >= 0 else None)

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
        if self._replicas is not None:
            yield from replica_metrics(self._replicas)
            yield from tiering_metrics(self._replicas, self._tiering)
        if self._repair is not None and self._scrubber is not None:
            yield from damage_metrics(self._repair, self._scrubber)
        if self._latencies is not None:
            names = [listener.advertised.name for listener in self._listeners]
            yield from network_metrics({name: self._connections.count_on(name) for name in names}, self._latencies)

    async def cluster_metrics(self) -> Iterable[Metric | None]:
        """Return the metrics of the whole cluster, or none if this broker's metadata may be out of date."""
        link = self._link
        if link is None or self._offset_reports is None or link.is_fenced or link.controller_id is None:
            return []
        image = link.image
        return cluster_metrics(image, await self._offset_reports.collect(image))

    async def _bind(self, listener: ClientListener) -> Listener:
        """Bind the listener and return the address to advertise."""
        bound = await listener.bind()
        advertised = listener.advertised
        return replace(advertised, port=bound.port) if advertised.port == 0 else advertised

    async def _node_endpoint(self, advertised: list[Listener]) -> Endpoint:
        """Return the address at which other nodes reach this broker. If they have a separate port, start serving it."""
        config = self._config
        if config.node_bind is not None:
            return Endpoint(config.node_host, (await self._net.start(config.node_bind)).port)
        assert config.inter_broker_listener is not None, "a broker without a node port has an inter-broker listener"
        return Endpoint(config.node_host, advertised[config.listeners.index(config.inter_broker_listener)].port)

    def _load(self, logs: LogDir) -> None:
        directory, no_image = self._config.log_dir, MetadataImage()
        if logs.has_lost_catalog:
            log.error(
                "both files of the catalog in %s are missing, corrupt or old: it is made again from the logs", directory
            )
        elif logs.needs_import and logs.meta.founding_id is not None:
            log.info("importing the logs of an earlier release; compacted and transactional segments are read once")
        for copy in logs.outdated_copies:
            log.warning("%s is missing, corrupt or behind its copy, and is written again", self._disk.full_path(copy))
        logs.load(lambda partition: self._configs.log_config(no_image, partition.topic))
        damaged = sum(bool(each.damage()) for each in logs.logs.values())
        log.info("%d logs loaded from %s, %d are corrupt", len(logs.logs), directory, damaged)
        for name, each in logs.logs.items():
            if name in logs.other_starts:
                log.warning(
                    "%s: the checkpoints disagree on the log start offset: %d is used instead of %d, unless the other "
                    "replicas disagree",
                    name,
                    max(each.log_start_offset, each.unconfirmed_start_offset),
                    logs.other_starts[name],
                )
            if each.lost_until > each.log_end_offset:
                log.warning(
                    "%s: the log ends at offset %d, but its high watermark was %d. The records in between were not "
                    "synced, and are lost unless another replica has them",
                    name,
                    each.log_end_offset,
                    each.lost_until,
                )

    def _assemble(self, logs: LogDir, deleted_records: DeletedRecords, identity: BrokerIdentity) -> None:
        config, clock = self._config, self._clock
        segment_keeper = SegmentKeeper(logs.files, clock, self._deleted_segments_bytes_max)
        erasures = ErasureExchange(
            broker_id=config.node_id, files=logs.files, net=self._net, clock=clock, image=lambda: self.image
        )
        flusher = Flusher(self._disk)
        group_commit = GroupCommit(flusher, clock, self._on_storage_error)
        followers = FollowerStreams(
            net=self._net,
            clock=clock,
            spawner=self._spawner,
            flusher=flusher,
            broker_id=config.node_id,
            broker_epoch=lambda: replicas.broker_epoch,
            endpoint_of=lambda broker_id: _endpoint_of(link.image, broker_id),
            on_storage_error=self._on_storage_error,
            backpressure=self._backpressure,
        )
        peers = PeerTable(
            broker_id=config.node_id,
            clock=clock,
            image=lambda: replicas.image,
            timeouts=config.timeouts,
        )
        witnesses = Witnesses(
            peers=peers,
            own_node=brokers_of_node(config),
            settings=self._configs.agreed,
            is_short_of_space=lambda: maintenance.is_short_of_space,
        )

        def on_file(broker_id: int, settings: Mapping[str, str]) -> None:
            if self._configs.agreed.on_file(broker_id, settings):
                apply_image(replicas.image)

        polling = Polling(
            peers=peers,
            net=self._net,
            own_node=brokers_of_node(config),
            controllers=self._controllers.all,
            own_file=self._configs.agreed.own_file,
            on_file=on_file,
        )
        self._replicas = replicas = ReplicaManager(
            broker_id=config.node_id,
            logs=logs,
            configs=self._configs,
            clock=clock,
            followers=followers,
            group_commit=group_commit,
            fail_stop=self._fail_stop,
            on_disk_full=lambda error: full_disk.on_full(error),
            on_damage=self._on_damage,
            exit_disk_full=self._exit_disk_full,
            objects=self._objects,
            witnesses=witnesses,
            lease=peers.lease,
        )
        logs.catalog.on_failure = self._on_storage_error
        self._repair = repair = LogRepair(
            broker_id=config.node_id,
            logs=logs,
            replicas=replicas,
            net=self._net,
            flusher=flusher,
            clock=clock,
        )
        self._scrubber = scrubber = Scrubber(
            logs=logs,
            clock=clock,
            properties=self._live,
            flusher=flusher,
            on_storage_error=self._on_storage_error,
        )

        def apply_image(image: MetadataImage) -> None:
            self._on_image(image, logs, replicas, coordinators, failover, identity)
            polling.on_image(replicas.image)

        self._link = link = ControllerLink(
            net=self._net,
            clock=clock,
            rng=self._rng,
            spawner=self._spawner,
            controllers=self._controllers,
            identity=identity,
            settings=self._link_settings,
            on_image=lambda new, old: apply_image(new),
            logs=replicas.leaderless,
            is_short_of_space=lambda: maintenance.is_short_of_space,
            unreachable_brokers=peers.unreachable,
            stalled_followers=lambda: stalled_followers(
                replicas.active_leaderships.leaderships, replicas.image, clock.now_ms() - config.timeouts.progress_ms
            ),
            lease=peers.lease,
        )
        full_disk = FullDisk(
            broker_id=config.node_id,
            reserve=self._reserve,
            replicas=replicas,
            link=link,
            clock=clock,
            restart_with_space=self._restart_with_space,
        )
        full_disk.check_space()
        failover = self._failover_tracker(link, polling, clock)
        followers.watch(failover)
        coordinators = BrokerCoordinators(
            config=config,
            topic_configs=self._configs,
            replicas=replicas,
            controller=link,
            net=self._net,
            clock=clock,
            rng=self._rng,
            spawner=self._spawner,
            table=self._table,
            access=self._access,
            unsent_bytes=lambda: self._connections.unsent_bytes,
            expiry_wall_ms=witnesses.expiry_wall_ms,
        )
        replicas.on_replica_opened.append(coordinators.find_leaderships)
        leader_streams = LeaderStreams(
            net=self._net,
            clock=clock,
            spawner=self._spawner,
            find=replicas.find,
            limits=SessionLimits(
                frame_bytes=self._properties.integer("replica.fetch.max.bytes"),
                in_flight_bytes=self._properties.integer("blumfeld.replica.in.flight.max.bytes"),
            ),
            on_storage_error=self._on_storage_error,
            throttles=self._throttle_buckets,
            followers_serve_reads=self._properties.string("replica.selector.class") == RACK_AWARE,
        )
        leader_streams.watch(failover)
        coordinator_apis = ApiTable(coordinators.handlers)
        redirects = Redirects(
            isolation=Isolation(replicas.leaders, peers),
            replicas=replicas,
            heartbeat_overdue_ms=link.heartbeat_overdue_ms,
            clock=clock,
        )
        self._tiering = self._build_tiering(replicas, link, repair, witnesses, coordinator_apis)
        setup = SetupNotices(config.node_id, config.properties)
        self._apis = build_apis(
            broker_id=config.node_id,
            replicas=replicas,
            controller=link,
            properties=self._properties,
            topic_configs=self._configs,
            log_dir=config.log_dir,
            disk=self._disk,
            clock=clock,
            spawner=self._spawner,
            unsent_bytes=lambda: self._connections.unsent_bytes,
            extra_handlers=coordinators.handlers,
            redirects=redirects,
            failover=failover,
            txn_verifier=coordinators.txn_verifier,
            client_quotas=self._client_quotas,
            access=self._access,
            read_stores=self._read_stores,
            certificate_expiries=self._certificate_expiries,
            is_disk_hung=lambda: self.disk_watchdog.is_hung,
            repair=repair,
            compact=lambda partition, offset: maintenance.compactor.request(partition, offset),
            tiering=self._tiering,
            store_wait_ms=lambda: self._live.integer("remote.fetch.max.wait.ms"),
            host_clock=clock.host,
            notices=lambda: find_notices(
                replicas, witnesses, peers, self._live, setup, has_no_inodes=maintenance.has_no_inodes
            ),
        )
        self._offset_reports = OffsetReports(
            net=self._net, broker_id=config.node_id, replicas=replicas, coordinator_apis=coordinator_apis
        )
        isr_updater = IsrUpdater(
            broker_id=config.node_id,
            replicas=replicas,
            controller=link,
            clock=clock,
            peers=peers,
            has_stream=leader_streams.has_stream,
        )
        self._maintenance = maintenance = LogMaintenance(
            logs=logs,
            replicas=replicas,
            flusher=flusher,
            backpressure=self._backpressure,
            reserve=self._reserve,
            witnesses=witnesses,
            clock=clock,
            properties=self._live,
        )
        for name, task in (
            ("group-commit", group_commit.run()),
            ("sync-states", replicas.sync_states.run(flusher)),
            ("periodic-views", polling.run_periodic_rounds(lambda: witnesses.warnings() + setup.for_log(link.image))),
            ("quick-views", polling.run_quick_rounds()),
            ("patient-views", polling.run_patient_rounds()),
            ("controller-silence", polling.watch_controllers(link.heartbeat_overdue_ms, redirects.check)),
            ("isr", isr_updater.run()),
            ("deadlines", isr_updater.run_timers()),
            *repair.tasks(),
            ("deleted-records", deleted_records.run(lambda: maintenance.is_short_of_space)),
            ("deleted-segments", segment_keeper.run()),
            ("save-erasures", erasures.save()),
            ("read-erasures", erasures.read_others()),
            ("moved-logs", retire_moved_logs(replicas, repair.copies, clock)),
            ("scrubber", scrubber.run()),
            ("full-disk", full_disk.run()),
            ("disk-watchdog", self._watch_disk()),
            *maintenance.tasks(),
            *(() if self._tiering is None else self._tiering.tasks()),
        ):
            self._spawner.spawn(task, name)

    def _build_tiering(
        self,
        replicas: ReplicaManager,
        link: ControllerLink,
        repair: LogRepair,
        witnesses: Witnesses,
        coordinator_apis: ApiTable,
    ) -> Tiering | None:
        if self._bucket is None or self._objects is None:
            return None
        return Tiering(
            broker_id=self._config.node_id,
            bucket=self._bucket,
            cache=self._objects,
            replicas=replicas,
            controller=link,
            damaged_ranges=repair.damaged_ranges,
            witnesses=witnesses,
            clock=self._clock,
            rng=self._rng,
            spawner=self._spawner,
            properties=self._live,
            configs=self._configs,
            net=self._net,
            apis=self._table,
            coordinator_apis=coordinator_apis,
        )

    def _failover_tracker(self, link: ControllerLink, polling: Polling, clock: Clock) -> FailoverTracker:
        def next_change(timeout_ms: int) -> Awaitable[bool]:
            return link.wait_offset(link.image.offset + 1, timeout_ms)

        return FailoverTracker(clock, link, next_change, partial(polling.wait_unless_current, next_change))

    def _deleted_segments_bytes_max(self) -> int | None:
        """Return None while the metadata is unknown, or a broker runs that does not tell of its erasures."""
        replicas = self._replicas
        if replicas is None or replicas.image.offset < 0 or not replicas.image.supports(V0_9.level):
            return None
        # A full disk may need more free space to resume than these segments would leave.
        return 0 if replicas.is_disk_full else self._live.integer("blumfeld.deleted.segments.bytes")

    def _dynamic_configs(self) -> Mapping[str, str]:
        """Return the dynamic configs of this broker."""
        return {} if self._link is None else self._link.image.broker_config(self._config.node_id)

    def _on_image(
        self,
        image: MetadataImage,
        logs: LogDir,
        replicas: ReplicaManager,
        coordinators: BrokerCoordinators,
        failover: FailoverTracker,
        identity: BrokerIdentity,
    ) -> None:
        """Apply a new metadata image, if it contains this incarnation's registration.

        An older image may still name this broker as leader in an epoch that is older than its log.
        """
        if self._access is not None:
            self._access.follow(image)
        broker = image.brokers.get(identity.broker_id)
        if broker is not None and broker.incarnation_id == identity.incarnation_id:
            if image.founding_id is not None and logs.meta.founding_id is None:
                logs.store_founding_id(image.founding_id)
            replicas.on_image(image)
            coordinators.on_image(image)
            failover.on_image(image)
            self._throttles.on_image(image)
            self._move_throttles.on_image(image)
            self._client_quotas.follow(image.client_quotas)

    def _throttle_buckets(self, topic: str, partition: int, follower: int) -> tuple[TokenBucket, ...]:
        configured = self._throttles.buckets_for(topic, partition, follower)
        return configured + self._move_throttles.buckets_for(topic, partition, follower)

    def _images(self) -> ControllerLink:
        assert self._link is not None, "listeners accept connections only after _assemble"
        return self._link

    def _table(self) -> ApiTable:
        assert self._apis is not None, "listeners accept connections only after _assemble"
        return self._apis

    def _on_storage_error(self, error: OSError) -> None:
        assert self._replicas is not None, "storage errors occur only after _assemble"
        self._replicas.on_storage_error(error)

    def _on_damage(self, error: Unreadable) -> None:
        assert self._repair is not None, "logs are read only after _assemble"
        self._repair.on_unreadable(error)

    async def _restart_with_space(self) -> None:
        """Leave the service with a full disk by a controlled shutdown, which nodes before 0.8.0 know too.

        That cannot be cancelled, so the broker can only come back as a new process, also after it was fenced.
        """
        link = self._images()
        await self._stand_by_until(lambda: link.is_fenced_for_good or self._has_space())
        reason = "it was fenced while its disk was full" if link.is_fenced_for_good else "the disk has free space again"
        # Stopping cancels the spawner's tasks, so this task is not one of them.
        self._restarting = asyncio.ensure_future(self._stop_and_restart(reason))

    def _has_space(self) -> bool:
        assert self._replicas is not None, "the disk is watched only after _assemble"
        return not self._replicas.is_disk_full or self._reserve.has_space_to_resume()

    async def _stop_and_restart(self, reason: str) -> None:
        """Stop cleanly. After a crash, a partition that only this broker had in sync would wait for the others."""
        if self._stopping is not None:
            return
        try:
            await self.stop()
        except OSError as error:
            reason += f", and its logs could not be flushed: {error}"
        finally:
            self._restart(reason)

    async def _watch_disk(self) -> None:
        """Leave the service while the disk hangs."""
        await self.disk_watchdog.wait_until_hung()
        log.error(
            "the disk of the log directory has not completed an operation in %d s (blumfeld.disk.timeout.ms): this "
            "broker hands over its leaderships, and restarts when the disk responds",
            self.disk_watchdog.timeout_ms // 1000,
        )
        await self._stand_by_until(lambda: not self.disk_watchdog.is_hung)
        if not (link := self._images()).is_fenced:
            await link.shut_down(HAND_OVER_MS)
        self._restart("the disk responds again")

    async def _stand_by_until(self, can_resume: Callable[[], bool]) -> None:
        link = self._images()
        while not can_resume():
            if not link.is_fenced:
                await link.shut_down(HAND_OVER_MS)
            await self._clock.sleep_ms(DISK_RETRY_MS)


def _endpoint_of(image: MetadataImage, broker_id: int) -> Endpoint | None:
    broker = image.brokers.get(broker_id)
    return None if broker is None else broker.node_endpoint
