"""The broker's connection to the controllers.

`ControllerLink` combines the parts in `broker.metadata.link`: discovery of the active controller, the heartbeat
session, the metadata watch, and command submission.
"""

from collections.abc import Callable, Mapping
from typing import TypeVar

from broker.metadata.link.addresses import ControllerAddresses
from broker.metadata.link.context import BrokerIdentity, LinkContext, LinkSettings
from broker.metadata.link.discovery import ControllerDiscovery
from broker.metadata.link.history import query_history
from broker.metadata.link.session import BrokerSession, Condition, LogReports
from broker.metadata.link.submitter import CommandSubmitter
from broker.metadata.link.watch import MetadataWatch
from broker.peer_state.lease import Lease
from cluster.ids import Endpoint
from cluster.metadata.commands import CommandOf
from cluster.metadata.history import HistoryPage, HistoryQuery
from cluster.metadata.image import MetadataImage
from cluster.metadata.messages import ChangeVotersRequest, StatusResponse
from cluster.seams import Clock, Net, Rng, Spawner, Task

R = TypeVar("R")


class ControllerLink:
    """Construct the link before the Net is started, and call `start` afterwards.

    `on_image(new, old)` is called on the event loop for each new image, in order. When it returns, `new` counts as
    applied.
    """

    def __init__(
        self,
        *,
        net: Net,
        clock: Clock,
        rng: Rng,
        spawner: Spawner,
        controllers: ControllerAddresses,
        identity: BrokerIdentity,
        settings: LinkSettings,
        on_image: Callable[[MetadataImage, MetadataImage], None],
        logs: LogReports,
        condition: Callable[[], Condition],
        lease: Lease,
    ) -> None:
        self._spawner = spawner
        self._context = context = LinkContext(
            net=net, clock=clock, rng=rng, controllers=controllers, identity=identity, settings=settings
        )
        self._discovery = ControllerDiscovery(context)
        self._watch = MetadataWatch(context, self._discovery, on_image)
        self._submitter = CommandSubmitter(context, self._discovery, self._watch)
        self._session = BrokerSession(context, self._discovery, self._watch, self._submitter, logs, condition, lease)
        self._tasks: list[Task] = []

    @property
    def image(self) -> MetadataImage:
        """The newest metadata image that this broker has applied."""
        return self._watch.image

    @property
    def broker_epoch(self) -> int:
        """The epoch of the registration; -1 until the broker is registered."""
        return self._session.broker_epoch

    @property
    def is_fenced(self) -> bool:
        """Whether this broker is fenced or unregistered, according to its own image."""
        broker = self._watch.image.brokers.get(self._context.identity.broker_id)
        return broker is None or broker.broker_epoch != self._session.broker_epoch or broker.fenced

    @property
    def controller_id(self) -> int | None:
        """The id of the active controller; None during a search."""
        return self._discovery.controller_id

    @property
    def addresses(self) -> Mapping[int, Endpoint]:
        """The addresses of all known controllers, sorted by id."""
        return self._context.controllers.all()

    def heartbeat_overdue_ms(self) -> int:
        """See `BrokerSession.heartbeat_overdue_ms`."""
        return self._session.heartbeat_overdue_ms()

    def start(self) -> None:
        self._tasks = [
            self._spawner.spawn(self._discovery.run(), "controller-finder"),
            self._spawner.spawn(self._session.run(), "controller-session"),
            self._spawner.spawn(self._watch.run(), "controller-watch"),
        ]

    def stop(self) -> None:
        """Disconnect from the controllers. Unless `shut_down` came first, they treat this as a failure."""
        for task in self._tasks:
            task.cancel()
        self._discovery.close_streams()

    async def shut_down(self, timeout_ms: int) -> bool:
        """Request a controlled shutdown. See `BrokerSession.shut_down`."""
        return await self._session.shut_down(timeout_ms)

    async def wait_offset(self, offset: int, timeout_ms: int) -> bool:
        """Wait until the image reaches `offset`. Returns False after `timeout_ms`."""
        return await self._watch.wait_offset(offset, timeout_ms)

    async def wait_unfenced(self, timeout_ms: int) -> bool:
        """Wait until the broker is unfenced. Returns False after `timeout_ms`."""
        return await self._context.wait_until(lambda: not self.is_fenced, timeout_ms)

    async def submit(self, command: CommandOf[R], timeout_ms: int, *, wait_applied: bool = False) -> R:
        """Submit `command` and return its result. See `CommandSubmitter.submit`."""
        return await self._submitter.submit(command, timeout_ms, wait_applied=wait_applied)

    async def quorum_status(self, timeout_ms: int) -> StatusResponse:
        """Return the quorum's status from the active controller. Raises KafkaError with REQUEST_TIMED_OUT."""
        return await self._submitter.quorum_status(timeout_ms)

    async def change_voters(self, request: ChangeVotersRequest, timeout_ms: int) -> None:
        """Add or remove a voter. See `CommandSubmitter.change_voters`."""
        await self._submitter.change_voters(request, timeout_ms)

    async def query_history(self, query: HistoryQuery) -> HistoryPage:
        """Query the history of decisions. Raises KafkaError with REQUEST_TIMED_OUT."""
        return await query_history(self._context, self.controller_id, query)
