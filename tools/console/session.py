"""The state that all of a console's requests about one cluster share: its clients, its monitor and its test load."""

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Collection, Mapping
from contextlib import asynccontextmanager, suppress
from typing import Final, TypeVar

from client.admin.admin import Admin
from client.config import CONSUMER_KEYS, PRODUCER_KEYS, Setting, client_config
from client.errors import ClientError
from client.network.client import Cluster
from client.network.dialer import identify
from cluster.errors import ErrorCode, KafkaError
from tools.cluster_identity import check_local_cluster, cluster_id_at
from tools.console.fault_control import FaultControl
from tools.console.load import LoadRunner
from tools.console.node_control import NodeControl
from tools.console.scans import Scans
from tools.files.topic_rules import TopicRules, read_topic_rules
from tools.local_cluster import cluster_id_in
from tools.monitor.monitor import Monitor
from tools.registry_target import RegistryTarget
from tools.reports.errors import describe_error
from tools.search.decoding import RecordDecoding
from tools.security.logins import user_name_of

T = TypeVar("T")

#: The monitor stops when no page has asked for its data for this long.
_IDLE_S: Final = 15.0
#: A page waits at most this long for the first sample after an idle time.
_FIRST_SAMPLE_S: Final = 5.0
#: Without an active controller, a page waits this long for its data, and then shows the reason.
_OUTAGE_WAIT_S: Final = 5.0
#: Maximum number of concurrent record searches, each of which may hold a large fetch response.
_SEARCHES_MAX: Final = 2
#: A paused broker must leave time to ask another one for the cluster's id.
_IDENTIFY_TIMEOUT_MS: Final = 1500


class Stalled(Exception):
    """A page's data cannot be read, because the cluster has no active controller."""


class Session:
    """The state of one cluster. Only a local one has `local_directory`, `nodes` and `faults`. Raises ConfigError."""

    def __init__(
        self,
        registry: RegistryTarget,
        *,
        read_only: bool = False,
        nodes: NodeControl | None = None,
        faults: FaultControl | None = None,
        read_only_sessions: Collection["Session"] = (),
    ) -> None:
        target = registry.target
        self.registry = registry
        self.read_only = read_only
        self.decoding = RecordDecoding(registry)
        self.local_directory = registry.directory
        #: The id that this console first saw at the cluster's addresses, or in its directory.
        self.cluster_id = None if self.local_directory is None else cluster_id_in(self.local_directory)
        self._read_only_sessions = read_only_sessions
        #: The id of the latest sample.
        self._sampled_id: str | None = None
        self.nodes = nodes
        self.faults = faults
        self.bootstrap_servers = target.bootstrap_servers
        self._config = target.config({**PRODUCER_KEYS, **CONSUMER_KEYS}, client_id="blumfeld-console")
        self._admin_config = self.config_for({key: None for key in PRODUCER_KEYS if key in CONSUMER_KEYS})
        self.monitor = Monitor(self._admin_config)
        self.load = LoadRunner(self._config, self.monitor, self.format_error)
        self.searches = asyncio.Semaphore(_SEARCHES_MAX)
        self.scans = Scans()
        self._cluster = Cluster(client_config(self._admin_config))
        self._cluster.falls_back = True
        self._viewed_s = 0.0
        self._viewed = asyncio.Event()
        self._is_current = asyncio.Event()

    @property
    def admin(self) -> Admin:
        """The client for the user's requests. It prefers the broker from which the monitor reads metadata."""
        self.monitor.share_source(self._cluster)
        return Admin(cluster=self._cluster)

    @property
    def sasl_mechanism(self) -> str:
        return self._cluster.config.sasl_mechanism

    @property
    def user_name(self) -> str | None:
        """The name with which the console logs in, if it uses a password."""
        return user_name_of(self._cluster.config)

    async def topic_rules(self, topic: str) -> TopicRules:
        self.monitor.share_source(self._cluster)
        return await read_topic_rules(self._cluster, topic)

    def format_error(self, error: KafkaError) -> str:
        return describe_error(error, self.local_directory)

    def config_for(self, keys: Mapping[str, object]) -> dict[str, Setting]:
        """Return the settings for a client that knows `keys`, without a group or a transactional id."""
        excluded = ("group.id", "group.instance.id", "transactional.id")
        return {name: value for name, value in self._config.items() if name in keys and name not in excluded}

    async def check_identity(self) -> None:
        """Raise KafkaError if another cluster is known to respond at this one's addresses. It waits for no broker."""
        self._check_id(self._sampled_id)
        await self._check_vacant_addresses()

    def check_directory(self) -> None:
        """Raise KafkaError if the directory of this local cluster now holds another one."""
        if self.local_directory is not None:
            self._check_id(cluster_id_in(self.local_directory))

    async def check_before_change(self) -> None:
        """Raise KafkaError unless a broker confirms the cluster's id, and no read-only cluster has that id."""
        await self._check_vacant_addresses()

        async def ask() -> str | None:
            self.monitor.share_source(self._cluster)
            return (await identify(await self._cluster.any_connection(), _IDENTIFY_TIMEOUT_MS)).cluster_id

        self._check_id(await self._cluster.retrying(ask, self._cluster.deadline()))
        await asyncio.gather(*(each.learn_id() for each in self._read_only_sessions))
        if self.cluster_id is not None and any(each.cluster_id == self.cluster_id for each in self._read_only_sessions):
            problem = (
                f"this address leads to a cluster that the console has as read-only, with the id {self.cluster_id}"
            )
            raise ClientError(ErrorCode.INCONSISTENT_CLUSTER_ID, problem, advice="correct this cluster's address")

    async def learn_id(self) -> None:
        """Ask for the cluster's id, unless it is known."""
        if self.cluster_id is None:
            found = await cluster_id_at(self.registry.target)
            self.cluster_id = self.cluster_id or found

    async def _check_vacant_addresses(self) -> None:
        if self.local_directory is not None:
            self.check_directory()
            await check_local_cluster(self.local_directory, self.registry.target)

    def _check_id(self, found: str | None) -> None:
        self.cluster_id = self.cluster_id or found
        if found not in (None, self.cluster_id):
            raise ClientError(
                ErrorCode.INCONSISTENT_CLUSTER_ID,
                f"another cluster responds there: its id is {found}, and this console first saw {self.cluster_id}",
                subject=self.bootstrap_servers,
                advice="stop the other cluster, or start the console again to use that one",
            )

    async def current_monitor(self) -> Monitor:
        """Keep the monitor running, and wait briefly for a sample if it was idle."""
        self._viewed_s = time.monotonic()
        self._viewed.set()
        with suppress(TimeoutError):
            await asyncio.wait_for(self._is_current.wait(), _FIRST_SAMPLE_S)
        return self.monitor

    async def reachable_admin(self) -> Admin:
        """Return `admin`. Raises the monitor's KafkaError at once if no broker responds."""
        if (error := (await self.current_monitor()).error) is not None:
            # The error is kept, and would collect a traceback with every request.
            raise error.with_traceback(None)
        return self.admin

    async def unless_stalled(self, reading: Awaitable[T]) -> T:
        """Return the result of `reading`. Raises Stalled if it takes long while no controller is active.

        Brokers still respond to many requests then, so the attempt is worthwhile.
        """
        task = asyncio.ensure_future(reading)
        try:
            while not (await asyncio.wait([task], timeout=_OUTAGE_WAIT_S))[0]:
                snapshot = self.monitor.snapshot if self._is_current.is_set() else None
                if self.monitor.error is None and snapshot is not None and snapshot.health.has_no_controller:
                    raise Stalled(f"this page cannot be loaded: {snapshot.health.problems()[0]}")
            return task.result()
        finally:
            task.cancel()

    @asynccontextmanager
    async def running(self) -> AsyncIterator["asyncio.Task[None]"]:
        """Run the monitor for a block, and close all clients afterwards. Yield the monitor's task."""
        task = asyncio.create_task(self._monitor_while_viewed())
        try:
            yield task
        finally:
            task.cancel()
            await asyncio.wait([task])
            await self.scans.close()
            await self.load.close()
            await self.monitor.close()
            await self._cluster.close()

    async def _monitor_while_viewed(self) -> None:
        while True:
            if time.monotonic() > self._viewed_s + _IDLE_S and not self.load.is_active:
                self._is_current.clear()
                self._viewed.clear()
                await self._viewed.wait()
            self._follow_local_nodes()
            try:
                await self._check_vacant_addresses()
                await self._sample()
            except KafkaError as error:
                self.monitor.error = error
                await self.load.abandon(self.format_error(error))
            self._is_current.set()
            await self.monitor.wait_for_next_sample()

    async def _sample(self) -> None:
        """Raises KafkaError if the sample is of another cluster, and then drops it."""
        await self.monitor.sample()
        snapshot = self.monitor.snapshot
        self._sampled_id = snapshot.health.cluster.cluster_id if snapshot and self.monitor.error is None else None
        if self.cluster_id is not None and self._sampled_id not in (None, self.cluster_id):
            self.monitor.snapshot = None
        self._check_id(self._sampled_id)

    def _follow_local_nodes(self) -> None:
        """Bootstrap from the present nodes of a local cluster, as those known at the start may have been removed."""
        servers = None if self.nodes is None else self.nodes.bootstrap_servers()
        if servers is not None and servers != self.bootstrap_servers:
            self.bootstrap_servers = servers
            self._config["bootstrap.servers"] = self._admin_config["bootstrap.servers"] = servers
            self._cluster.config = client_config(self._admin_config)
            self.monitor.set_bootstrap_servers(self._cluster.config.bootstrap_servers)
