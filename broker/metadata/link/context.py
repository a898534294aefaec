"""The settings, dependencies and change notifications that all parts of the controller link share."""

import asyncio
from collections.abc import Callable

from broker.metadata.link.addresses import ControllerAddresses
from cluster.errors import KafkaError
from cluster.ids import Endpoint, Uuid
from cluster.metadata.commands import RegisterBroker
from cluster.metadata.records import BrokerSetup, Listener
from cluster.metadata.releases import CURRENT
from cluster.seams import Clock, ExpectedFatalError, Net, Rng
from cluster.structures.value_class import value_class
from cluster.tasks.backoff import exponential_ms, with_jitter
from cluster.timeouts import DEFAULT_TIMEOUTS, Timeouts


class RegistrationRefused(KafkaError, ExpectedFatalError):
    """The controller will never accept this broker's registration."""


@value_class(frozen=True, slots=True, kw_only=True)
class BrokerIdentity:
    """The contents of the broker's registration; see `RegisterBroker`."""

    broker_id: int
    incarnation_id: Uuid
    cluster_id: str
    listeners: tuple[Listener, ...]
    node_endpoint: Endpoint
    rack: str | None = None
    machine_name: str | None = None
    #: The highest feature level that this release supports. It also selects the rules in `controller.machine`.
    feature_level_max: int = CURRENT.level
    previous_broker_epoch: int = -1
    directory_id: Uuid | None = None
    founding_id: Uuid | None = None
    setup: BrokerSetup | None = None

    def registration(self) -> RegisterBroker:
        return RegisterBroker(
            broker_id=self.broker_id,
            incarnation_id=self.incarnation_id,
            cluster_id=self.cluster_id,
            listeners=self.listeners,
            node_endpoint=self.node_endpoint,
            rack=self.rack,
            machine_name=self.machine_name,
            feature_level_max=self.feature_level_max,
            previous_broker_epoch=self.previous_broker_epoch,
            directory_id=self.directory_id,
            founding_id=self.founding_id,
            setup=self.setup,
        )


@value_class(frozen=True, slots=True, kw_only=True)
class LinkSettings:
    """Timeouts and intervals of the link."""

    heartbeat_interval_ms: int = 500
    timeouts: Timeouts = DEFAULT_TIMEOUTS
    #: The timeout of one attempt to submit a command.
    attempt_timeout_ms: int = 1500
    #: The backoff between retries. It doubles up to the maximum, with jitter.
    retry_min_ms: int = 25
    retry_max_ms: int = 400
    #: How long the controller may delay a response until all brokers have applied the command.
    wait_applied_ms: int = 1000
    register_timeout_ms: int = 10_000
    #: A shutdown stops waiting for controllers that are silent this long. Elections take much less.
    shutdown_silence_ms: int = 2500
    #: How long a broker may find no controller before it logs a warning.
    warn_after_ms: int = 3000
    #: How long a starting broker waits for the controller of its own node to join the quorum.
    join_timeout_ms: int = 10_000


class LinkContext:
    """Shared by the parts of one link. Each part calls `notify_change` after changing state that others wait for."""

    def __init__(
        self,
        *,
        net: Net,
        clock: Clock,
        rng: Rng,
        controllers: ControllerAddresses,
        identity: BrokerIdentity,
        settings: LinkSettings,
    ) -> None:
        self.net = net
        self.clock = clock
        self._rng = rng
        self.controllers = controllers
        self.identity = identity
        self.settings = settings
        #: The waiting tasks, in the order in which they started waiting.
        self._waiters: dict[asyncio.Future[bool], None] = {}

    def notify_change(self) -> None:
        """Wake all tasks that are waiting now."""
        waiters, self._waiters = self._waiters, {}
        for waiter in waiters:
            if not waiter.done():
                waiter.set_result(True)

    async def wait_for_change(self, timeout_ms: int) -> bool:
        """Wait for `notify_change`. Returns False after `timeout_ms`."""
        waiter: asyncio.Future[bool] = asyncio.get_running_loop().create_future()
        self._waiters[waiter] = None

        def on_timeout() -> None:
            if not waiter.done():
                waiter.set_result(False)

        timer = self.clock.call_later_ms(timeout_ms, on_timeout)
        try:
            return await waiter
        finally:
            timer.cancel()
            self._waiters.pop(waiter, None)

    async def wait_until(self, condition: Callable[[], bool], timeout_ms: int) -> bool:
        """Wait until `condition` holds, checking it after each change. Returns False after `timeout_ms`."""
        deadline_ms = self.clock.now_ms() + timeout_ms
        while not condition():
            remaining_ms = deadline_ms - self.clock.now_ms()
            if remaining_ms <= 0:
                return False
            await self.wait_for_change(remaining_ms)
        return True

    def backoff_ms(self, attempts: int) -> int:
        """Return an exponential backoff with jitter."""
        settings = self.settings
        return with_jitter(exponential_ms(attempts, settings.retry_min_ms, settings.retry_max_ms), self._rng)
