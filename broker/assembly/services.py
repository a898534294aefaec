"""What serves a broker's requests: the coordinators, tiered storage and the table of APIs."""

from collections.abc import Callable

from broker.api.admin.store_renewals import StoreReader
from broker.api.assembly import build_apis
from broker.api.coordinator_setup import BrokerCoordinators
from broker.api.discovery.redirects import Redirects
from broker.assembly.maintenance import MaintenanceParts
from broker.assembly.process import BrokerProcess, Tasks
from broker.assembly.replication import ReplicationParts
from broker.maintenance.login_notices import LoginNotices
from broker.maintenance.notices import Notice, descriptor_shortage, find_notices
from broker.maintenance.repair.loop import LogRepair
from broker.maintenance.setup_notices import SetupNotices
from broker.metrics.disk_usage import USED_PERCENT_MAX, filling_disk, used_percent
from broker.metrics.offset_reports import OffsetReports
from broker.network.listener import Connections
from broker.replication.isolation import Isolation
from broker.requests.registry import ApiTable
from broker.tiering.service import Tiering
from cluster.net.identity import CertificateExpiry
from cluster.tasks.steps import Steps


class ServiceParts:
    def __init__(
        self,
        process: BrokerProcess,
        connections: Connections,
        replication: ReplicationParts,
        maintenance: MaintenanceParts,
        *,
        read_stores: StoreReader | None,
        certificate_expiries: Callable[[], list[CertificateExpiry]],
    ) -> None:
        config, clock = process.config, process.clock
        replicas, link = replication.replicas, replication.link
        peers, witnesses = replication.peers, replication.witnesses
        self.replication = replication
        self._coordinators = coordinators = BrokerCoordinators(
            config=config,
            topic_configs=process.configs,
            replicas=replicas,
            controller=link,
            net=process.net,
            clock=clock,
            rng=process.rng,
            spawner=process.spawner,
            table=self._table,
            access=process.access,
            unsent_bytes=lambda: connections.unsent_bytes,
            expiry_wall_ms=witnesses.expiry_wall_ms,
            slowest_sync_ms=peers.slowest_sync_ms,
        )
        replicas.on_replica_opened.append(coordinators.find_leaderships)
        replication.on_image += [coordinators.on_image, lambda image: process.client_quotas.follow(image.client_quotas)]
        replication.on_image.append(connections.on_image)
        coordinator_apis = ApiTable(coordinators.handlers)
        self.offset_reports = OffsetReports(
            net=process.net, broker_id=config.node_id, replicas=replicas, coordinator_apis=coordinator_apis
        )
        self.tiering = self._build_tiering(process, maintenance.repair, coordinator_apis)
        self._redirects = Redirects(
            isolation=Isolation(replicas.leaders, peers),
            replicas=replicas,
            heartbeat_overdue_ms=link.heartbeat_overdue_ms,
            clock=clock,
        )
        self._setup = SetupNotices(config.node_id, config.properties)
        self._logins = LoginNotices(config, clock)
        self.apis = build_apis(
            broker_id=config.node_id,
            replicas=replicas,
            controller=link,
            properties=process.properties,
            topic_configs=process.configs,
            log_dir=config.log_dir,
            disk=process.disk,
            clock=clock,
            spawner=process.spawner,
            unsent_bytes=lambda: connections.unsent_bytes,
            extra_handlers=coordinators.handlers,
            redirects=self._redirects,
            failover=replication.failover,
            txn_verifier=coordinators.txn_verifier,
            client_quotas=process.client_quotas,
            access=process.access,
            read_stores=read_stores,
            certificate_expiries=certificate_expiries,
            is_disk_hung=lambda: process.disk_watchdog.is_hung,
            repair=maintenance.repair,
            compact=maintenance.logs.compactor.request,
            wait_for_erasures=maintenance.erasures.wait_until_saved,
            tiering=self.tiering,
            store_wait_ms=lambda: process.live.integer("remote.fetch.max.wait.ms"),
            host_clock=clock.host,
            notices=lambda: self._notices(process, maintenance),
        )

    def tasks(self) -> Tasks:
        polling, link = self.replication.polling, self.replication.link
        yield "periodic-views", polling.run_periodic_rounds(self._warnings)
        yield "controller-silence", polling.watch_controllers(link.heartbeat_overdue_ms, self._redirects.check)
        if self._logins.compares_users:
            yield "stored-users", self._logins.run(link)
        if self.tiering is not None:
            yield from self.tiering.tasks()

    def _notices(self, process: BrokerProcess, maintenance: MaintenanceParts) -> Steps[list[Notice]]:
        parts, has_no_inodes = self.replication, maintenance.logs.has_no_inodes
        found = yield from find_notices(
            parts.replicas, parts.witnesses, parts.peers, process.live, self._setup, has_no_inodes=has_no_inodes
        )
        cure = "see that broker's log, and check its release"
        unloaded = [
            Notice(f"broker {process.config.node_id} cannot load {failure}", cure, is_problem=True)
            for failure in self._coordinators.load_failures()
        ]
        shortages = map(descriptor_shortage, parts.polling.brokers_out_of_descriptors())
        of_queues, of_disk = self._coordinators.share_notices(), self._disk_notices(process)
        return [*unloaded, *of_queues, *shortages, *of_disk, *self._logins.for_status(), *found]

    def _disk_notices(self, process: BrokerProcess) -> list[Notice]:
        replicas, disk = self.replication.replicas, process.disk
        if process.disk_watchdog.is_hung:
            return []
        try:
            used_bytes, free_bytes = disk.used_bytes(), disk.free_bytes()
        except OSError:
            # The same response reports the failure of the disk.
            return []
        if (percent := used_percent(used_bytes, free_bytes, replicas.set_aside_bytes())) < USED_PERCENT_MAX:
            return []
        return [filling_disk(process.config.node_id, percent, free_bytes, [*replicas.partitions()])]

    def _warnings(self) -> list[str]:
        return self.replication.witnesses.warnings() + self._setup.for_log(self.replication.link.image)

    def _table(self) -> ApiTable:
        """The coordinators and tiered storage have handlers in the table, and also send requests through it."""
        return self.apis

    def _build_tiering(self, process: BrokerProcess, repair: LogRepair, coordinator_apis: ApiTable) -> Tiering | None:
        if process.bucket is None or process.objects is None:
            return None
        return Tiering(
            broker_id=process.config.node_id,
            bucket=process.bucket,
            cache=process.objects,
            replicas=self.replication.replicas,
            controller=self.replication.link,
            damaged_ranges=repair.damaged_ranges,
            witnesses=self.replication.witnesses,
            clock=process.clock,
            rng=process.rng,
            spawner=process.spawner,
            properties=process.live,
            configs=process.configs,
            net=process.net,
            apis=self._table,
            coordinator_apis=coordinator_apis,
        )
