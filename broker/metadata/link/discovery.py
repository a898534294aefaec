"""Find the active controller, and keep the broker's streams pointed at it."""

import asyncio
import logging
from collections.abc import Mapping

from broker.metadata.link.context import LinkContext, LinkSettings
from cluster.ids import Endpoint
from cluster.metadata.messages import (
    STATUS,
    StatusRequest,
    StatusResponse,
)
from cluster.metadata.serde import codec
from cluster.outage import WarningSchedule, describe_outage
from cluster.seams import Clock, Net, Stream, Unavailable

log = logging.getLogger(__name__)

#: How many searches for the active controller run before the backoff grows. They cover a normal election.
_QUICK_SEARCHES = 10


async def request_status(net: Net, controller: Endpoint, timeout_ms: int) -> StatusResponse:
    """Request a controller's status. Raises Unavailable and ValueError."""
    request = codec(StatusRequest).encode(StatusRequest())
    return codec(StatusResponse).decode(await net.call(controller, STATUS, request, timeout_ms))


async def discover_cluster_id(net: Net, clock: Clock, voters: Mapping[int, Endpoint], settings: LinkSettings) -> str:
    """Return the cluster id. Retries until one of the controllers knows it."""
    outage = WarningSchedule(settings.warn_after_ms)
    while True:
        unreached: dict[int, str] = {}
        for controller_id, endpoint in voters.items():
            try:
                status = await request_status(net, endpoint, settings.status_timeout_ms)
            except (Unavailable, ValueError) as error:
                unreached[controller_id] = str(error)
                continue
            if status.cluster_id:
                return status.cluster_id
        duration_ms = outage.due(True, clock.now_ms())
        if duration_ms is not None:
            log.warning("cannot discover the cluster id: %s", describe_outage(voters, unreached, duration_ms))
        await clock.sleep_ms(settings.retry_min_ms)


async def wait_until_joined(net: Net, clock: Clock, controller: Endpoint, settings: LinkSettings) -> None:
    """Wait until this node's own `controller` is a full member of the quorum. After a timeout, warn and return.

    Once all brokers are in service, users expect the cluster to survive the loss of any one node. But a controller with
    an empty disk that missed the first election has no vote until a majority of the others has admitted it.
    """
    deadline_ms = clock.now_ms() + settings.join_timeout_ms
    while True:
        try:
            if not (await request_status(net, controller, settings.status_timeout_ms)).joining:
                return
            reason = "it has no vote yet"
        except (Unavailable, ValueError) as error:
            reason = str(error)
        if clock.now_ms() >= deadline_ms:
            break
        await clock.sleep_ms(settings.retry_min_ms)
    log.warning(
        "this broker starts although its node's controller has not joined the quorum (%s): "
        "check that the controllers can reach %s, and stop no other node until they do",
        reason,
        controller,
    )


class ControllerDiscovery:
    """Tracks which controller is active. The other parts call `forget` when that controller fails them."""

    def __init__(self, context: LinkContext) -> None:
        self._context = context
        self._clock = context.clock
        self._settings = context.settings
        #: The id of the active controller; None during a search.
        self.controller_id: int | None = None
        #: The open stream of each RPC method, with the id of its controller.
        self._streams: dict[str, tuple[int, Stream]] = {}
        #: The error from each controller that did not respond during the last search.
        self._unreached: dict[int, str] = {}

    def forget(self, controller_id: int, hint: int | None = None) -> None:
        """Note that `controller_id` is not the active controller, and try `hint` next."""
        if self.controller_id != controller_id:
            return
        self.controller_id = None
        if hint is not None and hint in self._context.voters and hint != controller_id:
            self._set_controller(hint)
        self._context.notify_change()

    def describe_outage(self, duration_ms: int) -> str:
        """Describe, for an operator, why no controller has been active for `duration_ms`."""
        return describe_outage(self._context.voters, dict(sorted(self._unreached.items())), duration_ms)

    async def open_stream(self, controller_id: int, method: str) -> Stream:
        """Open a stream that is closed when another controller becomes active. Raises Unavailable."""
        stream = await self._context.net.open(
            self._context.voters[controller_id], method, self._settings.open_timeout_ms
        )
        self._streams[method] = (controller_id, stream)
        return stream

    def close_stream(self, method: str) -> None:
        if method in self._streams:
            _, stream = self._streams.pop(method)
            stream.abort()

    def close_streams(self, *, except_to: int | None = None) -> None:
        """Close the streams to other controllers. A deposed one may be partitioned and never close them."""
        for method in sorted(self._streams):
            controller_id, stream = self._streams[method]
            if controller_id != except_to:
                stream.abort()

    async def run(self) -> None:
        """Search for the active controller whenever it is unknown."""
        attempts = 0
        outage = WarningSchedule(self._settings.warn_after_ms)
        while True:
            if self.controller_id is not None:
                attempts = 0
                outage.due(False, self._clock.now_ms())
                await self._context.wait_for_change(self._settings.retry_max_ms)
                continue
            active_id = await self._find_active()
            if active_id is not None:
                self._set_controller(active_id)
                continue
            duration_ms = outage.due(True, self._clock.now_ms())
            if duration_ms is not None:
                log.warning("broker %d: %s", self._context.identity.broker_id, self.describe_outage(duration_ms))
            await self._clock.sleep_ms(self._context.backoff_ms(min(attempts // _QUICK_SEARCHES, 2)))
            attempts += 1

    async def _find_active(self) -> int | None:
        """Request the status of all controllers at once, and return the first that reports being active."""
        requests = [
            asyncio.ensure_future(self._id_if_active(controller_id, endpoint))
            for controller_id, endpoint in self._context.voters.items()
        ]
        try:
            for request in asyncio.as_completed(requests):
                active_id = await request
                if active_id is not None:
                    return active_id
            return None
        finally:
            for pending in requests:
                pending.cancel()
            await asyncio.wait(requests)

    async def _id_if_active(self, controller_id: int, endpoint: Endpoint) -> int | None:
        try:
            status = await request_status(self._context.net, endpoint, self._settings.status_timeout_ms)
        except (Unavailable, ValueError) as error:
            self._unreached[controller_id] = str(error)
            return None
        self._unreached.pop(controller_id, None)
        return controller_id if status.active else None

    def _set_controller(self, controller_id: int) -> None:
        log.info("broker %d: the active controller is %d", self._context.identity.broker_id, controller_id)
        self.controller_id = controller_id
        self.close_streams(except_to=controller_id)
        self._context.notify_change()
