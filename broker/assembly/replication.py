"""The replicas of a broker, and what connects them with the other brokers and with the controllers."""

from collections.abc import Awaitable, Callable, Mapping
from functools import partial

from broker.agreement.witnesses import Witnesses
from broker.api.fetch.replica_selector import RACK_AWARE
from broker.assembly.process import BrokerProcess, Tasks
from broker.log.log_dir import LogDir
from broker.log.partition_log import PartitionLog
from broker.metadata.controller_link import ControllerLink
from broker.metadata.failover import FailoverTracker
from broker.metadata.link.context import BrokerIdentity, LinkSettings
from broker.metadata.link.session import Condition
from broker.peer_state.polling import Polling
from broker.peer_state.table import PeerTable
from broker.replication.applied_metadata import AppliedMetadata
from broker.replication.disk_watch import DiskWatch
from broker.replication.flusher import Flusher
from broker.replication.follower_streams import FollowerStreams
from broker.replication.group_commit import GroupCommit
from broker.replication.isr_updater import IsrUpdater
from broker.replication.leader_session import SessionLimits
from broker.replication.leader_streams import LeaderStreams
from broker.replication.manager import ReplicaManager
from broker.replication.move_throttles import MoveThrottles
from broker.replication.stalled import stalled_followers
from broker.replication.throttles import Throttles
from cluster.config.further_brokers import brokers_of_node
from cluster.metadata.image import MetadataImage


class ReplicationParts:
    def __init__(
        self,
        process: BrokerProcess,
        logs: LogDir,
        identity: BrokerIdentity,
        link_settings: LinkSettings,
        on_repair_needed: Callable[[PartitionLog], None],
    ) -> None:
        config, clock = process.config, process.clock
        self._process = process
        self._identity = identity
        self.logs = logs
        metadata = AppliedMetadata(config.node_id)
        self.peers = peers = PeerTable(
            broker_id=config.node_id, clock=clock, image=lambda: metadata.image, timeouts=config.timeouts
        )
        self.witnesses = Witnesses(
            peers=peers,
            own_node=brokers_of_node(config),
            settings=process.configs.agreed,
            is_short_of_space=lambda: process.storage.is_short_of_space,
        )
        self.flusher = flusher = Flusher(process.disk)
        self._group_commit = GroupCommit(
            journal=logs.files.journal,
            flusher=flusher,
            clock=clock,
            spawner=process.spawner,
            on_storage_error=process.storage.on_error,
        )
        followers = FollowerStreams(
            net=process.net,
            clock=clock,
            spawner=process.spawner,
            group_commit=self._group_commit,
            broker_id=config.node_id,
            broker_epoch=metadata.broker_epoch,
            endpoint_of=metadata.endpoint_of,
            on_storage_error=process.storage.on_error,
            backpressure=process.backpressure,
        )
        self.replicas = ReplicaManager(
            metadata=metadata,
            logs=logs,
            configs=process.configs,
            clock=clock,
            followers=followers,
            group_commit=self._group_commit,
            storage=process.storage,
            objects=process.objects,
            witnesses=self.witnesses,
            lease=peers.lease,
            on_first_active=lambda: self._isr_updater.resume(),
            on_repair_needed=on_repair_needed,
        )
        self.polling = Polling(
            peers=peers,
            net=process.net,
            own_node=brokers_of_node(config),
            controllers=process.controllers.all,
            own_file=process.configs.agreed.own_file,
            on_file=self._on_file,
            periodic_due=process.views_due,
            is_out_of_descriptors=lambda: process.storage.has_descriptor_errors,
        )
        self._disk_watch = DiskWatch(
            journal=logs.files.journal,
            group_commit=self._group_commit,
            peers=peers,
            polling=self.polling,
            clock=clock,
            on_storage_error=process.storage.on_error,
        )
        self.link = self._build_link(link_settings)
        self.failover = FailoverTracker(
            clock, self.link, self._next_change, partial(self.polling.wait_unless_current, self._next_change)
        )
        followers.watch(self.failover)
        #: Called with each image, after the replicas have applied it.
        self.on_image: list[Callable[[MetadataImage], None]] = [self.failover.on_image]
        self._isr_updater: IsrUpdater = self._build_leader_side()

    def tasks(self) -> Tasks:
        yield "group-commit", self._group_commit.run()
        yield "journal-space", self._group_commit.free_journal()
        yield "disk-speed", self._disk_watch.measure()
        yield "disk-comparison", self._disk_watch.compare()
        yield "sync-states", self.replicas.configs.sync_states.run(self.flusher)
        yield "quick-views", self.polling.run_quick_rounds()
        yield "patient-views", self.polling.run_patient_rounds()
        yield "isr", self._isr_updater.run()
        yield "deadlines", self._isr_updater.run_timers()

    def _build_link(self, settings: LinkSettings) -> ControllerLink:
        process = self._process
        return ControllerLink(
            net=process.net,
            clock=process.clock,
            rng=process.rng,
            spawner=process.spawner,
            controllers=process.controllers,
            identity=self._identity,
            settings=settings,
            on_image=lambda new, old: self._apply(new),
            logs=self.replicas.leaderless,
            condition=self._condition,
            lease=self.peers.lease,
        )

    def _condition(self) -> Condition:
        process, replicas = self._process, self.replicas
        since_ms = process.clock.now_ms() - process.config.timeouts.progress_ms
        return Condition(
            is_short_of_space=process.storage.is_short_of_space,
            unreachable_brokers=self.peers.unreachable(),
            stalled_followers=stalled_followers(replicas.active_leaderships.leaderships, replicas.image, since_ms),
            impairments=replicas.impairments(),
            faster_brokers=tuple(sorted(self.peers.own_disk.faster_brokers)),
        )

    def _build_leader_side(self) -> IsrUpdater:
        process, replicas = self._process, self.replicas
        config, clock = process.config, process.clock
        throttles, move_throttles = Throttles(config.node_id), MoveThrottles(config.properties)
        self.on_image += [throttles.on_image, move_throttles.on_image]
        leader_streams = LeaderStreams(
            net=process.net,
            clock=clock,
            spawner=process.spawner,
            find=replicas.update_and_get,
            limits=SessionLimits(
                frame_bytes=process.properties.integer("replica.fetch.max.bytes"),
                in_flight_bytes=process.properties.integer("blumfeld.replica.in.flight.max.bytes"),
            ),
            on_storage_error=process.storage.on_error,
            throttles=lambda *replica: throttles.buckets_for(*replica) + move_throttles.buckets_for(*replica),
            followers_serve_reads=process.properties.string("replica.selector.class") == RACK_AWARE,
        )
        leader_streams.watch(self.peers)
        leader_streams.watch(self.failover)
        return IsrUpdater(
            broker_id=config.node_id,
            replicas=replicas,
            controller=self.link,
            clock=clock,
            peers=self.peers,
            has_stream=leader_streams.has_stream,
        )

    def _next_change(self, timeout_ms: int) -> Awaitable[bool]:
        return self.link.wait_offset(self.link.image.offset + 1, timeout_ms)

    def _on_file(self, broker_id: int, settings: Mapping[str, str]) -> None:
        if self._process.configs.agreed.on_file(broker_id, settings):
            self._apply(self.replicas.image)

    def _apply(self, image: MetadataImage) -> None:
        """Apply a new metadata image, if it contains this incarnation's registration.

        An older image may still name this broker as leader in an epoch that is older than its log.
        """
        if self._process.access is not None:
            self._process.access.follow(image)
        broker = image.brokers.get(self._identity.broker_id)
        if broker is not None and broker.incarnation_id == self._identity.incarnation_id:
            if image.founding_id is not None and self.logs.meta.founding_id is None:
                self.logs.store_founding_id(image.founding_id)
            self.replicas.on_image(image)
            for callback in self.on_image:
                callback(image)
        self.polling.on_image(self.replicas.image)
