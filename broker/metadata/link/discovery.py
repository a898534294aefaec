"""Find the active controller, and keep the broker's streams pointed at it."""

import asyncio
import logging

from broker.metadata.link.addresses import ControllerAddresses
from broker.metadata.link.context import LinkContext, LinkSettings, RegistrationRefused
from cluster.diagnostics.outage import WarningSchedule
from cluster.errors import ErrorCode
from cluster.ids import Endpoint, controller_name
from cluster.metadata.controller_status import request_status
from cluster.net.failures import cancel_and_wait
from cluster.seams import Clock, Net, Stream, Unavailable
from cluster.tasks.wakeup import Wakeup
from cluster.timeouts import ATTEMPT_MS, PING_MS

log = logging.getLogger(__name__)

#: How many searches for the active controller run before the backoff grows. They cover a normal election.
_QUICK_SEARCHES = 10
_OTHER_CLUSTER = "it belongs to another cluster"
#: For so long, stale names may lead to the controllers of another cluster.
REPLACED_AFTER_MS = 15_000


async def discover_cluster_id(net: Net, clock: Clock, controllers: ControllerAddresses, settings: LinkSettings) -> str:
    """Return the cluster id. Retries until one of the configured controllers knows it."""
    outage = WarningSchedule(settings.warn_after_ms)
    while True:
        errors: dict[Endpoint, str] = {}
        for address in filter(controllers.is_configured, controllers.candidates()):
            try:
                status = await request_status(net, address, ATTEMPT_MS)
            except (Unavailable, ValueError) as error:
                errors[address] = str(error)
                continue
            controllers.on_status(address, status)
            if status.cluster_id:
                return status.cluster_id
        duration_ms = outage.due(True, clock.now_ms())
        if duration_ms is not None:
            log.warning("cannot discover the cluster id: %s", controllers.describe_outage(errors, duration_ms))
        await clock.sleep_ms(settings.retry_min_ms)


async def wait_until_joined(net: Net, clock: Clock, controller: Endpoint, settings: LinkSettings) -> None:
    """Wait until this node's own `controller` is a full member of the quorum. After a timeout, warn and return.

    Once all brokers are in service, users expect the cluster to survive the loss of any one node. But a controller with
    an empty disk that missed the first election has no vote until a majority of the others has admitted it.
    """
    deadline_ms = clock.now_ms() + settings.join_timeout_ms
    while True:
        try:
            if not (await request_status(net, controller, ATTEMPT_MS)).joining:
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
        self._lost = Wakeup()
        #: The open stream of each RPC method, with the id of its controller.
        self._streams: dict[str, tuple[int, Stream]] = {}
        #: The error from each address that did not respond during the last search.
        self._errors: dict[Endpoint, str] = {}
        self._has_met_own_cluster = False

    def forget(self, controller_id: int, hint: int | None = None) -> None:
        """Note that `controller_id` is not the active controller, and try `hint` next."""
        if self.controller_id != controller_id:
            return
        self.controller_id = None
        if hint is not None and hint in self._context.controllers.all() and hint != controller_id:
            self._set_controller(hint)
        self._lost.set()
        self._context.notify_change()

    def on_slow(self, controller_id: int) -> None:
        """Look for a successor of `controller_id`, and leave that controller only once there is one."""
        self.forget(controller_id)
        if self.controller_id is not None:
            self.close_streams(except_to=self.controller_id)

    def on_active(self, controller_id: int) -> None:
        """End the search, if there is one: `controller_id` has responded as the active controller."""
        if self.controller_id is None:
            self._set_controller(controller_id)

    def describe_outage(self, duration_ms: int) -> str:
        """Describe, for an operator, why no controller has been active for `duration_ms`."""
        return self._context.controllers.describe_outage(self._errors, duration_ms)

    def address_of(self, controller_id: int) -> Endpoint:
        """Raises Unavailable if the controller has left the cluster."""
        address = self._context.controllers.all().get(controller_id)
        if address is None:
            raise Unavailable(f"the address of controller {controller_id} is unknown")
        return address

    async def open_stream(self, controller_id: int, method: str) -> Stream:
        """Open a stream that is closed when another controller becomes active. Raises Unavailable."""
        name = controller_name(controller_id)
        while True:
            address, began_ms = self.address_of(controller_id), self._clock.now_ms()
            try:
                stream = await self._context.net.open(address, method, ATTEMPT_MS, receiver=name)
            except Unavailable:
                # The next attempt continues a slow handshake, while a search looks for a successor.
                is_slow = 2 * (self._clock.now_ms() - began_ms) >= ATTEMPT_MS
                if not is_slow or self.controller_id not in (None, controller_id):
                    raise
                self.forget(controller_id)
            else:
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
        while True:
            if self.controller_id is None:
                await self._search()
            else:
                await self._lost.wait()

    async def _search(self) -> None:
        """Ask all controllers again and again. A slow one delays no other, and its late response still counts."""
        attempts, outage = 0, WarningSchedule(self._settings.warn_after_ms)
        replaced = WarningSchedule(REPLACED_AFTER_MS)
        requests: dict[asyncio.Task[None], tuple[Endpoint, int]] = {}
        try:
            while self.controller_id is None:
                now_ms = self._clock.now_ms()
                for request in [each for each in requests if each.done()]:
                    del requests[request]
                    request.result()
                addresses = self._context.controllers.candidates(failed=self._errors)
                self._errors = {address: error for address, error in self._errors.items() if address in addresses}
                errors_of_voters = set(map(self._errors.get, self._context.controllers.voters().values()))
                if replaced.due(errors_of_voters == {_OTHER_CLUSTER}, now_ms):
                    self._on_replaced()
                asked_ms = dict(requests.values())
                for address in addresses:
                    if address in asked_ms:
                        if now_ms - asked_ms[address] < PING_MS:
                            continue
                        self._errors.setdefault(address, "no response yet")
                    requests[asyncio.ensure_future(self._ask(address))] = address, now_ms
                if (duration_ms := outage.due(True, now_ms)) is not None:
                    log.warning("broker %d: %s", self._context.identity.broker_id, self.describe_outage(duration_ms))
                backoff_ms = self._context.backoff_ms(min(attempts // _QUICK_SEARCHES, 2))
                await self._context.wait_until(lambda: self.controller_id is not None, backoff_ms)
                attempts += 1
        finally:
            await cancel_and_wait(*requests)

    async def _ask(self, address: Endpoint) -> None:
        controllers = self._context.controllers
        try:
            status = await request_status(self._context.net, address, self._settings.timeouts.silence_ms)
        except (Unavailable, ValueError) as error:
            self._errors[address] = str(error)
            return
        own_id = self._context.identity.cluster_id
        self._has_met_own_cluster |= bool(own_id) and status.cluster_id == own_id
        # At the start, the refused registration names both clusters.
        is_checked = self._has_met_own_cluster or not controllers.is_configured(address)
        if is_checked and status.cluster_id not in ("", own_id):
            self._errors[address] = _OTHER_CLUSTER
            return
        self._errors.pop(address, None)
        controllers.on_status(address, status)
        if status.active:
            self.on_active(status.node_id)

    def _on_replaced(self) -> None:
        """End a container, which would otherwise count as healthy. A server goes on, as without any controller."""
        text = (
            "all controllers belong to another cluster now. If their former disks or volumes still exist, restart "
            "them with those. If their data is lost, as in a container without a volume, give them a volume; then "
            "empty this broker's directory, or keep its records with `blumfeld salvage --help`"
        )
        if self._context.identity.setup is not None:
            raise RegistrationRefused(ErrorCode.INCONSISTENT_CLUSTER_ID, text)
        log.error("%s", text)

    def _set_controller(self, controller_id: int) -> None:
        log.info("broker %d: the active controller is %d", self._context.identity.broker_id, controller_id)
        self.controller_id = controller_id
        self.close_streams(except_to=controller_id)
        self._context.notify_change()
