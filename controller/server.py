"""Assemble, start and stop a controller: its state machine, its quorum and its RPC service."""

import logging
from collections.abc import Callable, Iterator
from typing import Protocol

from cluster.config.node import NodeConfig
from cluster.diagnostics.metrics import Metric
from cluster.ids import format_uuid
from cluster.metadata.commands import Bootstrap, UserCredential
from cluster.metadata.image import MetadataImage
from cluster.seams import Clock, Disk, Net, Quorum, Rng, Spawner, StateMachine
from cluster.security.initial_users import parse_initial_users
from controller.balancing.leader_balancer import Rebalancer, RebalanceSettings
from controller.balancing.replica_balancer import ReplicaBalancer
from controller.decision_checksums import DecisionChecksums, refuse_wrong_metadata
from controller.history.service import HistoryService
from controller.joining import Joining
from controller.liveness import LivenessSettings
from controller.machine import ControllerMachine
from controller.metadata_log import MetadataLog
from controller.metrics import ControllerMetrics
from controller.proposals import Proposer, StampDefaults
from controller.raft.quorum import PySyncObjQuorum
from controller.raft.settings import RaftSettings
from controller.replica_defaults import ReplicaDefaults
from controller.service import ControllerService, MetadataFanOut, known_controllers
from controller.sessions import Sessions
from controller.unclean_elections import UncleanElections
from controller.voter_changes import VoterChanges

log = logging.getLogger(__name__)


class RunningQuorum(Quorum, Protocol):
    """A `Quorum` that can be started and stopped."""

    async def start(self) -> None: ...

    async def stop(self) -> None: ...


class ControllerServer:
    """One controller process. Construct it inside the running event loop, and call `start` and `stop` once each.

    `quorum` is an optional factory that replaces the real quorum on `disk`. `is_new` means that this node has never
    been part of a cluster, so an empty `disk` does not indicate lost metadata. `before_bootstrap` may raise an error
    to keep this controller from creating a cluster.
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
        quorum: Callable[[StateMachine], RunningQuorum] | None = None,
        is_new: bool = True,
        before_bootstrap: Callable[[], None] = lambda: None,
    ) -> None:
        assert config.controller_bind is not None, "this node is not a controller"
        self._listen = config.controller_bind
        self._net = net
        self._disk = disk
        self._spawner = spawner
        self._metadata_log = MetadataLog(clock, config.timeouts)
        fan_out = MetadataFanOut(self._metadata_log)
        machine = ControllerMachine(fan_out)
        self._quorum: RunningQuorum
        if quorum is None:
            self._quorum = PySyncObjQuorum(
                config.node_id,
                config.voters,
                net,
                disk,
                clock,
                rng,
                spawner,
                machine,
                raft_settings(config, is_new=is_new),
                config.controller_address,
                has_topics=lambda: bool(machine.image.topics),
            )
        else:
            self._quorum = quorum(machine)
        replica_defaults = replica_defaults_of(config)
        proposer = Proposer(self._quorum, clock, rng, stamp_defaults(config), replica_defaults, machine)
        self._sessions = Sessions(
            net, clock, spawner, proposer, liveness_settings(config), lambda: known_controllers(self._quorum)
        )
        self._voter_changes = VoterChanges(self._quorum, clock, lambda: self.image, lambda: machine.rules_in_force)
        self._checksums = DecisionChecksums(self._quorum, net, disk, clock, machine.recent_decisions)
        auto_join = config.properties.boolean("controller.quorum.auto.join.enable")
        servers = config.bootstrap_servers or tuple(config.voters.values())
        self._joining = Joining(self._quorum, net, clock, servers, auto_join=auto_join)
        self._rebalancer = Rebalancer(clock, proposer, rebalance_settings(config))
        self._history = HistoryService(machine.history, net, clock)
        self._unclean_elections = UncleanElections(
            clock, proposer, allowed_by_default=proposer.allows_unclean_elections
        )
        self._replica_balancer = ReplicaBalancer(clock, proposer, config.properties)
        self._sessions.heartbeat_listeners += [
            self._rebalancer.on_heartbeat,
            self._unclean_elections.on_heartbeat,
            self._replica_balancer.on_heartbeat,
        ]
        tasks = (self._rebalancer, self._unclean_elections, self._replica_balancer)
        fan_out.attach(self._sessions, tasks)
        self._service = ControllerService(
            net=net,
            clock=clock,
            quorum=self._quorum,
            proposer=proposer,
            replica_defaults=replica_defaults,
            listed_controllers=len(servers),
            metadata_log=self._metadata_log,
            sessions=self._sessions,
            unclean_elections=self._unclean_elections,
            tasks=tasks,
            voter_changes=self._voter_changes,
            is_joining=lambda: self._quorum.is_joining or self._joining.is_pending,
            cached_result=machine.cached_result,
            bootstrap=bootstrap_command(config, rng),
            before_bootstrap=before_bootstrap,
        )
        self._metrics = ControllerMetrics(self._quorum, lambda: self._service.is_active)
        fan_out.entry_listeners += [lambda _: self._history.on_entry(), self._metrics.on_entry]
        fan_out.entry_listeners.append(self._replica_balancer.cancelled.on_entry)

    @property
    def image(self) -> MetadataImage:
        """The metadata that this controller has applied."""
        return self._metadata_log.image

    @property
    def is_active(self) -> bool:
        return self._service.is_active

    def why_not_ready(self) -> str | None:
        """Return why this controller is not a working member of the quorum, or None if it is."""
        if self._quorum.leader_id is None:
            return "it knows no leader of the quorum"
        if self._quorum.is_joining:
            return "it is still copying the metadata"
        return "it is not a voter yet" if self._joining.is_pending else None

    def metrics(self) -> Iterator[Metric]:
        return self._metrics.collect(self.image)

    async def start(self) -> None:
        """Start listening, recover from the disk and join the quorum. Raises OSError or the quorum's storage errors."""
        refuse_wrong_metadata(self._disk)
        bound = await self._net.start(self._listen)
        await self._quorum.start()
        self._spawner.spawn(self._service.run(), "controller-role")
        self._spawner.spawn(self._sessions.run(), "controller-leases")
        self._spawner.spawn(self._rebalancer.run(), "controller-balance")
        self._spawner.spawn(self._replica_balancer.run(), "controller-replica-balance")
        self._spawner.spawn(self._unclean_elections.run(), "controller-unclean-elections")
        self._spawner.spawn(self._history.run(), "controller-history")
        self._spawner.spawn(self._voter_changes.run(), "controller-voters")
        self._spawner.spawn(self._joining.run(), "controller-joining")
        self._spawner.spawn(self._checksums.run(), "controller-checksums")
        log.info("controller %d listens on %s", self._quorum.node_id, bound)

    async def stop(self) -> None:
        """Transfer the leadership, then stop all tasks and the network."""
        await self._quorum.stop()
        await self._spawner.cancel_all()
        await self._net.stop()


def bootstrap_command(config: NodeConfig, rng: Rng) -> Bootstrap:
    """Return the Bootstrap command that creates the cluster if it does not exist yet."""
    users = parse_initial_users(config.properties.string("blumfeld.first.users") or "", rng.uuid)
    return Bootstrap(
        cluster_id=config.cluster_id or format_uuid(rng.uuid()),
        credentials=tuple(
            UserCredential(user=user.name, mechanism=user.mechanism, credential=user.credential) for user in users
        ),
    )


def stamp_defaults(config: NodeConfig) -> StampDefaults:
    properties = config.properties
    return StampDefaults(
        num_partitions=properties.integer("num.partitions"),
        unclean_leader_election_enable=properties.boolean("unclean.leader.election.enable"),
        balance_enable=properties.boolean("blumfeld.balance.enable"),
    )


def replica_defaults_of(config: NodeConfig) -> ReplicaDefaults:
    def own(key: str) -> int | None:
        return config.properties.integer(key) if key in config.properties.explicit else None

    return ReplicaDefaults(
        replication_factor=own("default.replication.factor"),
        min_isr=own("min.insync.replicas"),
        has_broker=config.is_broker,
    )


def raft_settings(config: NodeConfig, *, is_new: bool) -> RaftSettings:
    # A broker on the same hung disk needs an active controller to hand over its leaderships, so give way earlier.
    return RaftSettings(
        initial=is_new,
        disk_timeout_ms=config.properties.integer("blumfeld.disk.timeout.ms") // 2,
        refuses_unclean_elections=not config.properties.boolean("unclean.leader.election.enable"),
    )


def liveness_settings(config: NodeConfig) -> LivenessSettings:
    return LivenessSettings(
        session_timeout_ms=config.properties.integer("broker.session.timeout.ms"),
        # Brokers find a new controller faster than this. An early probe is harmless, because a live broker responds.
        connect_grace_ms=50,
    )


def rebalance_settings(config: NodeConfig) -> RebalanceSettings:
    properties = config.properties
    return RebalanceSettings(
        enabled=properties.boolean("auto.leader.rebalance.enable"),
        check_interval_ms=properties.integer("leader.imbalance.check.interval.seconds") * 1000,
        imbalance_percentage=properties.integer("leader.imbalance.per.broker.percentage"),
    )
