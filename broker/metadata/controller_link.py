"""The broker's connection to the controllers.

Finds the active controller, registers the broker, sends heartbeats, and builds metadata images from the watch stream.
`submit` retries a command with the same sequence number until its outcome is known. Also responds to the controllers'
liveness probes. Applying an image is left to the `on_image` callback.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Mapping
from typing import TypeVar

from cluster.errors import ErrorCode, KafkaError
from cluster.ids import Endpoint, Uuid
from cluster.metadata.commands import CLIENT_WINDOW, Command, CommandOf, RegisterBroker, result_type
from cluster.metadata.features import LARGE_BATCHES_KNOWN_FROM
from cluster.metadata.image import MetadataImage
from cluster.metadata.messages import (
    PROBE,
    SESSION,
    STATUS,
    SUBMIT,
    WATCH,
    Heartbeat,
    HeartbeatAnswer,
    NotController,
    OutcomeUnknown,
    Overloaded,
    ProbeRequest,
    ProbeResponse,
    StatusRequest,
    StatusResponse,
    SubmitRequest,
    SubmitResponse,
    WatchChunk,
    WatchRequest,
)
from cluster.metadata.records import Listener
from cluster.metadata.results import AppliedCommand, CommandFailed
from cluster.metadata.serde import codec
from cluster.metadata.updates import image_after
from cluster.outage import WarningSchedule, describe_outage
from cluster.seams import Clock, ExpectedFatalError, Net, Rng, Spawner, Stream, StreamBroken, Task, Unavailable
from cluster.value_class import value_class

log = logging.getLogger(__name__)

R = TypeVar("R")

#: The largest WatchUpdate after reassembly. A larger one is a fault of the controller.
UPDATE_BYTES_MAX = 2**30
#: An update of this size has thousands of partitions, and is decoded in a thread.
LARGE_UPDATE_BYTES = 2**17
#: The searches for the active controller before the backoff grows. They cover a normal election.
_QUICK_SEARCHES = 10
#: Registration errors that a retry cannot fix. They end the process.
_FATAL_ERRORS = (ErrorCode.INCONSISTENT_CLUSTER_ID, ErrorCode.INVALID_REGISTRATION, ErrorCode.UNSUPPORTED_VERSION)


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
    #: The highest feature level that this release supports. It also selects the rules in `controller.machine`.
    feature_level_max: int = LARGE_BATCHES_KNOWN_FROM
    previous_broker_epoch: int = -1
    directory_id: Uuid | None = None
    founding_id: Uuid | None = None


@value_class(frozen=True, slots=True, kw_only=True)
class LinkSettings:
    """Timeouts and intervals of the link."""

    heartbeat_interval_ms: int = 500
    #: The session is closed if a heartbeat gets no response within this time.
    answer_timeout_ms: int = 1000
    open_timeout_ms: int = 500
    #: Longer than an intercontinental round trip.
    status_timeout_ms: int = 500
    #: The timeout of one attempt to submit a command.
    attempt_timeout_ms: int = 1500
    #: The backoff between retries. It doubles up to the maximum, with jitter.
    retry_min_ms: int = 25
    retry_max_ms: int = 400
    #: How long the controller may delay a response until all brokers have applied the command.
    wait_applied_ms: int = 1000
    register_timeout_ms: int = 10_000
    #: A shutdown stops waiting for controllers that are silent this long. Elections take much less.
    silence_ms: int = 2500
    #: How long a broker may find no controller before it logs a warning.
    complaint_ms: int = 3000
    #: How long a starting broker waits for the controller of its own node to join the quorum.
    join_timeout_ms: int = 10_000


class _Notifier:
    """Wakes all tasks that are waiting now. Unlike an event, it does not stay set."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        #: In the order in which they started waiting.
        self._waiters: dict[asyncio.Future[bool], None] = {}

    def notify_all(self) -> None:
        waiters, self._waiters = self._waiters, {}
        for waiter in waiters:
            if not waiter.done():
                waiter.set_result(True)

    async def wait(self, timeout_ms: int) -> bool:
        """Wait for a notification. Returns False after `timeout_ms` without one."""
        waiter: asyncio.Future[bool] = asyncio.get_running_loop().create_future()
        self._waiters[waiter] = None

        def give_up() -> None:
            if not waiter.done():
                waiter.set_result(False)

        timer = self._clock.call_later_ms(timeout_ms, give_up)
        try:
            return await waiter
        finally:
            timer.cancel()
            self._waiters.pop(waiter, None)


async def _status_of(net: Net, controller: Endpoint, timeout_ms: int) -> StatusResponse:
    """Request a controller's status. Raises Unavailable and ValueError."""
    request = codec(StatusRequest).encode(StatusRequest())
    return codec(StatusResponse).decode(await net.call(controller, STATUS, request, timeout_ms))


async def discover_cluster_id(net: Net, clock: Clock, voters: Mapping[int, Endpoint], settings: LinkSettings) -> str:
    """Return the cluster id. Retries until one of the controllers knows it."""
    outage = WarningSchedule(settings.complaint_ms)
    while True:
        unreached: dict[int, str] = {}
        for controller_id, endpoint in voters.items():
            try:
                status = await _status_of(net, endpoint, settings.status_timeout_ms)
            except (Unavailable, ValueError) as error:
                unreached[controller_id] = str(error)
                continue
            if status.cluster_id:
                return status.cluster_id
        lasts_ms = outage.due(True, clock.now_ms())
        if lasts_ms is not None:
            log.warning("no cluster to join: %s", describe_outage(voters, unreached, lasts_ms))
        await clock.sleep_ms(settings.retry_min_ms)


async def wait_until_joined(net: Net, clock: Clock, controller: Endpoint, settings: LinkSettings) -> None:
    """Wait until this node's own `controller` is a full member of the quorum. After a timeout, warn and return.

    Once all brokers are in service, users expect the cluster to survive the loss of any one node. But a controller with
    an empty disk that missed the first election has no vote until a majority of the others has admitted it.
    """
    deadline_ms = clock.now_ms() + settings.join_timeout_ms
    while True:
        try:
            if not (await _status_of(net, controller, settings.status_timeout_ms)).joining:
                return
            reason = "it has no vote yet"
        except (Unavailable, ValueError) as error:
            reason = str(error)
        if clock.now_ms() >= deadline_ms:
            break
        await clock.sleep_ms(settings.retry_min_ms)
    log.warning(
        "this broker starts although its node's controller has not joined the quorum (%s): "
        "check that the controllers reach %s, and stop no other node until they do",
        reason,
        controller,
    )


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
        voters: Mapping[int, Endpoint],
        identity: BrokerIdentity,
        settings: LinkSettings,
        on_image: Callable[[MetadataImage, MetadataImage], None],
    ) -> None:
        self._net = net
        self._clock = clock
        self._rng = rng
        self._spawner = spawner
        self._voters = dict(sorted(voters.items()))
        self._identity = identity
        self._settings = settings
        self._on_image = on_image
        self._image = MetadataImage()
        self._broker_epoch = -1
        self._controller_id: int | None = None
        self._wants_shutdown = False
        self._shutdown_allowed = False
        #: When the last heartbeat response arrived.
        self._last_response_ms = clock.now_ms()
        self._next_sequence = 1
        self._pending: set[int] = set()
        #: The open streams, each with the id of its controller.
        self._watch: tuple[int, Stream] | None = None
        self._session: tuple[int, Stream] | None = None
        self._tasks: list[Task] = []
        #: The error from each controller that did not respond during the last search.
        self._unreached: dict[int, str] = {}
        #: Notified whenever any of the fields above changes.
        self._changed = _Notifier(clock)
        net.serve_call(PROBE, self._answer_probe)

    @property
    def image(self) -> MetadataImage:
        """The newest metadata image that this broker has applied."""
        return self._image

    @property
    def broker_epoch(self) -> int:
        """The epoch of the registration; -1 until the broker is registered."""
        return self._broker_epoch

    @property
    def is_fenced(self) -> bool:
        """Whether this broker is fenced or unregistered, according to its own image."""
        broker = self._image.brokers.get(self._identity.broker_id)
        return broker is None or broker.broker_epoch != self._broker_epoch or broker.fenced

    @property
    def controller_id(self) -> int | None:
        """The id of the active controller; None during a search."""
        return self._controller_id

    @property
    def voters(self) -> Mapping[int, Endpoint]:
        """The addresses of all controllers, sorted by id."""
        return self._voters

    def start(self) -> None:
        self._tasks = [
            self._spawner.spawn(self._find_controllers(), "controller-finder"),
            self._spawner.spawn(self._keep_session(), "controller-session"),
            self._spawner.spawn(self._keep_watch(), "controller-watch"),
        ]

    def stop(self) -> None:
        """Disconnect from the controllers. Unless `shut_down` came first, they treat this as a failure."""
        for task in self._tasks:
            task.cancel()
        self._close_streams(None)

    async def shut_down(self, timeout_ms: int) -> bool:
        """Request a controlled shutdown. Returns whether the controllers allowed the broker to stop.

        They allow it once all brokers know that its leaderships have moved. When the whole cluster stops, the
        controllers may be gone first; then this returns False without waiting for the full timeout.
        """
        self._wants_shutdown = True
        self._changed.notify_all()
        began_ms = self._clock.now_ms()
        while not self._shutdown_allowed:
            silent_ms = max(self._last_response_ms, began_ms) + self._settings.silence_ms
            left_ms = min(began_ms + timeout_ms, silent_ms) - self._clock.now_ms()
            if left_ms <= 0:
                return False
            await self._changed.wait(left_ms)
        return True

    async def wait_offset(self, offset: int, timeout_ms: int) -> bool:
        """Wait until the image reaches `offset`. Returns False after `timeout_ms`."""
        return await self._wait_until(lambda: self._image.offset >= offset, timeout_ms)

    async def wait_unfenced(self, timeout_ms: int) -> bool:
        """Wait until the broker is unfenced. Returns False after `timeout_ms`."""
        return await self._wait_until(lambda: not self.is_fenced, timeout_ms)

    async def submit(self, command: CommandOf[R], timeout_ms: int, *, wait_applied: bool = False) -> R:
        """Submit `command` and return its result. It is applied at most once, however often it is retried.

        With `wait_applied`, also wait a bounded time until every live broker has applied it. Raises KafkaError with the
        code of a failed command, or with REQUEST_TIMED_OUT. After a timeout, an attempt that is still in flight may be
        applied, but there is no further retry.
        """
        deadline_ms = self._clock.now_ms() + timeout_ms
        sequence = await self._take_sequence(deadline_ms)
        try:
            applied = await self._submit(command, sequence, deadline_ms, wait_applied)
        finally:
            self._pending.discard(sequence)
            self._changed.notify_all()
        if wait_applied:
            await self.wait_offset(applied.offset, self._settings.wait_applied_ms)
        result = applied.result
        if isinstance(result, CommandFailed):
            raise KafkaError(result.error_code, result.message)
        assert isinstance(result, result_type(command)), "a command is answered by its own kind of result"
        return result

    async def quorum_status(self, timeout_ms: int) -> StatusResponse:
        """Return the quorum's status from the active controller. Raises KafkaError with REQUEST_TIMED_OUT."""

        async def attempt(controller_id: int, attempt_ms: int) -> StatusResponse | None:
            endpoint = self._voters[controller_id]
            try:
                status = await _status_of(self._net, endpoint, attempt_ms)
            except (Unavailable, ValueError) as error:
                log.info("controller %d did not tell its status: %s", controller_id, error)
                self._forget(controller_id)
                return None
            if not status.active:
                self._forget(controller_id, status.leader_id)
                return None
            return status

        try:
            return await self._retry_on_active(attempt, self._clock.now_ms() + timeout_ms, "no controller is active")
        except KafkaError as error:
            outage = describe_outage(self._voters, dict(sorted(self._unreached.items())), timeout_ms)
            raise KafkaError(error.code, f"broker {self._identity.broker_id} finds {outage}") from None

    async def _submit(
        self, command: CommandOf[R], sequence: int, deadline_ms: int, wait_applied: bool
    ) -> AppliedCommand:
        assert isinstance(command, Command), "the union is closed"
        wait_ms = self._settings.wait_applied_ms if wait_applied else 0

        async def attempt(controller_id: int, attempt_ms: int) -> AppliedCommand | None:
            request = SubmitRequest(
                client=self._identity.incarnation_id,
                sequence=sequence,
                settled_below=min(self._pending),
                command=command,
                wait_applied_ms=wait_ms,
                timeout_ms=attempt_ms,
            )
            return await self._attempt(controller_id, request, attempt_ms + wait_ms)

        return await self._retry_on_active(
            attempt, deadline_ms, f"{type(command).__name__}: no controller answered in time"
        )

    async def _retry_on_active(
        self, attempt: Callable[[int, int], Awaitable[R | None]], deadline_ms: int, otherwise: str
    ) -> R:
        """Call `attempt(controller_id, attempt_ms)` on the active controller until it returns something other than
        None.

        At the deadline, raises KafkaError with REQUEST_TIMED_OUT and the message `otherwise`.
        """
        attempts = 0
        while (left_ms := deadline_ms - self._clock.now_ms()) > 0:
            controller_id = self._controller_id
            if controller_id is None:
                await self._changed.wait(left_ms)
                continue
            answer = await attempt(controller_id, min(left_ms, self._settings.attempt_timeout_ms))
            if answer is not None:
                return answer
            await self._clock.sleep_ms(min(self._backoff_ms(attempts), max(left_ms, 1)))
            attempts += 1
        raise KafkaError(ErrorCode.REQUEST_TIMED_OUT, otherwise)

    async def _attempt(self, controller_id: int, request: SubmitRequest, timeout_ms: int) -> AppliedCommand | None:
        """Send the request to one controller. Returns None if it must be retried."""
        endpoint = self._voters[controller_id]
        try:
            answer = await self._net.call(endpoint, SUBMIT, codec(SubmitRequest).encode(request), timeout_ms)
            outcome = codec(SubmitResponse).decode(answer).outcome
        except (Unavailable, ValueError) as error:
            log.info("controller %d did not answer: %s", controller_id, error)
            self._forget(controller_id)
            return None
        match outcome:
            case AppliedCommand():
                return outcome
            case NotController(leader_id=leader_id):
                self._forget(controller_id, leader_id)
            case Overloaded() | OutcomeUnknown():
                pass
        return None

    async def _take_sequence(self, deadline_ms: int) -> int:
        """Return the next sequence number, once it fits in the window of results that the controller remembers."""

        def in_window() -> bool:
            return not self._pending or self._next_sequence - min(self._pending) < CLIENT_WINDOW

        if not await self._wait_until(in_window, deadline_ms - self._clock.now_ms()):
            raise KafkaError(ErrorCode.REQUEST_TIMED_OUT, "too many commands are waiting for the controller")
        sequence = self._next_sequence
        self._next_sequence += 1
        self._pending.add(sequence)
        return sequence

    async def _find_controllers(self) -> None:
        """Search for the active controller whenever it is unknown."""
        attempts = 0
        outage = WarningSchedule(self._settings.complaint_ms)
        while True:
            if self._controller_id is not None:
                attempts = 0
                outage.due(False, self._clock.now_ms())
                await self._changed.wait(self._settings.retry_max_ms)
                continue
            found = await self._find_active()
            if found is not None:
                self._set_controller(found)
                continue
            lasts_ms = outage.due(True, self._clock.now_ms())
            if lasts_ms is not None:
                words = describe_outage(self._voters, dict(sorted(self._unreached.items())), lasts_ms)
                log.warning("broker %d: %s", self._identity.broker_id, words)
            await self._clock.sleep_ms(self._backoff_ms(min(attempts // _QUICK_SEARCHES, 2)))
            attempts += 1

    async def _find_active(self) -> int | None:
        """Request the status of all controllers at once, and return the first that reports being active."""
        requests = [
            asyncio.ensure_future(self._is_active(controller_id, endpoint))
            for controller_id, endpoint in self._voters.items()
        ]
        try:
            for request in asyncio.as_completed(requests):
                found = await request
                if found is not None:
                    return found
            return None
        finally:
            for pending in requests:
                pending.cancel()
            await asyncio.wait(requests)

    async def _is_active(self, controller_id: int, endpoint: Endpoint) -> int | None:
        try:
            status = await _status_of(self._net, endpoint, self._settings.status_timeout_ms)
        except (Unavailable, ValueError) as error:
            self._unreached[controller_id] = str(error)
            return None
        self._unreached.pop(controller_id, None)
        return controller_id if status.active else None

    def _set_controller(self, controller_id: int) -> None:
        log.info("broker %d: the active controller is %d", self._identity.broker_id, controller_id)
        self._controller_id = controller_id
        self._close_streams(controller_id)
        self._changed.notify_all()

    def _close_streams(self, but: int | None) -> None:
        """Close the streams to all controllers except `but`. A deposed controller may be partitioned and stay
        silent.
        """
        for held in (self._session, self._watch):
            if held is not None and held[0] != but:
                held[1].abort()

    def _forget(self, controller_id: int, hint: int | None = None) -> None:
        """Note that `controller_id` is not the active controller, and try `hint` next."""
        if self._controller_id != controller_id:
            return
        self._controller_id = None
        if hint is not None and hint in self._voters and hint != controller_id:
            self._set_controller(hint)
        self._changed.notify_all()

    async def _keep_session(self) -> None:
        """Register the broker, and keep a heartbeat session with the active controller."""
        attempts = 0
        while True:
            controller_id = self._controller_id
            if controller_id is None:
                await self._changed.wait(self._settings.retry_max_ms)
                continue
            if self._broker_epoch == -1:
                await self._register()
                continue
            try:
                stream = await self._net.open(self._voters[controller_id], SESSION, self._settings.open_timeout_ms)
                self._session = (controller_id, stream)
                attempts = 0
                await self._exchange_heartbeats(stream)
            except (Unavailable, StreamBroken, ValueError) as error:
                log.info("session with controller %d ended: %s", controller_id, error)
                self._forget(controller_id)
            finally:
                if self._session is not None:
                    self._session[1].abort()
                    self._session = None
            await self._clock.sleep_ms(self._backoff_ms(attempts))
            attempts += 1

    async def _exchange_heartbeats(self, stream: Stream) -> None:
        """Exchange heartbeats until the stream breaks or the broker must register again."""
        incoming = self._incoming(stream)
        try:
            while True:
                heartbeat = self._heartbeat()
                timer = self._clock.call_later_ms(self._settings.answer_timeout_ms, stream.abort)
                try:
                    await stream.send(codec(Heartbeat).encode(heartbeat))
                    answer = codec(HeartbeatAnswer).decode(await incoming)
                finally:
                    timer.cancel()
                incoming = self._incoming(stream)
                self._last_response_ms = self._clock.now_ms()
                if not answer.registered:
                    log.warning("broker %d is not registered with epoch %d", heartbeat.broker_id, self._broker_epoch)
                    self._broker_epoch = -1
                    return
                if answer.shutdown_allowed:
                    self._shutdown_allowed = True
                    self._changed.notify_all()
                await self._wait_until_heartbeat_due(heartbeat, incoming)
        finally:
            incoming.cancel()
            await asyncio.wait([incoming])
            if not incoming.cancelled():
                incoming.exception()

    def _incoming(self, stream: Stream) -> "asyncio.Task[bytes]":
        """Start receiving the next message now, so that a stream that breaks between heartbeats is noticed at once."""
        incoming = asyncio.ensure_future(stream.recv())
        incoming.add_done_callback(lambda _: self._changed.notify_all())
        return incoming

    def _heartbeat(self) -> Heartbeat:
        return Heartbeat(
            broker_id=self._identity.broker_id,
            incarnation_id=self._identity.incarnation_id,
            broker_epoch=self._broker_epoch,
            applied_offset=self._image.offset,
            wants_shutdown=self._wants_shutdown,
        )

    async def _wait_until_heartbeat_due(self, sent: Heartbeat, incoming: "asyncio.Task[bytes]") -> None:
        """Wait until the next heartbeat is due: the interval has passed, its contents have changed, or a message
        came.
        """
        is_shutting_down = self._wants_shutdown and not self._shutdown_allowed
        interval_ms = self._settings.heartbeat_interval_ms
        await self._wait_until(
            lambda: incoming.done() or self._heartbeat() != sent, interval_ms // 5 if is_shutting_down else interval_ms
        )
        if incoming.done():
            incoming.result()

    async def _register(self) -> None:
        """Register this incarnation. Raises RegistrationRefused when that cannot succeed, which ends the process."""
        identity = self._identity
        command = RegisterBroker(
            broker_id=identity.broker_id,
            incarnation_id=identity.incarnation_id,
            cluster_id=identity.cluster_id,
            listeners=identity.listeners,
            node_endpoint=identity.node_endpoint,
            rack=identity.rack,
            feature_level_max=identity.feature_level_max,
            previous_broker_epoch=identity.previous_broker_epoch,
            directory_id=identity.directory_id,
            founding_id=identity.founding_id,
        )
        try:
            registered = await self.submit(command, self._settings.register_timeout_ms)
        except KafkaError as error:
            if error.code in _FATAL_ERRORS:
                raise RegistrationRefused(error.code, error.message) from None
            log.warning("broker %d is not registered yet: %s", identity.broker_id, error)
            await self._clock.sleep_ms(self._backoff_ms(2))
            return
        self._broker_epoch = registered.broker_epoch
        log.info("broker %d registered with epoch %d", identity.broker_id, self._broker_epoch)
        self._changed.notify_all()

    async def _keep_watch(self) -> None:
        """Keep a watch stream to the active controller open, and apply its updates."""
        while True:
            controller_id = self._controller_id
            if controller_id is None:
                await self._changed.wait(self._settings.retry_max_ms)
                continue
            try:
                stream = await self._net.open(self._voters[controller_id], WATCH, self._settings.open_timeout_ms)
                self._watch = (controller_id, stream)
                await stream.send(codec(WatchRequest).encode(WatchRequest(offset=self._image.offset)))
                while True:
                    await self._advance(await _receive_update(stream))
            except Unavailable as error:
                log.info("no watch on controller %d: %s", controller_id, error)
                self._forget(controller_id)
            except (StreamBroken, _Malformed) as error:
                log.info("watch on controller %d ended: %s", controller_id, error)
            finally:
                if self._watch is not None:
                    self._watch[1].abort()
                    self._watch = None
            await self._clock.sleep_ms(self._backoff_ms(0))

    async def _advance(self, data: bytes) -> None:
        """Apply an encoded WatchUpdate."""
        old = self._image
        try:
            if len(data) < LARGE_UPDATE_BYTES:
                image = image_after(old, data)
            else:
                # Decoding on the event loop would block the heartbeats long enough for the lease to expire.
                image = await asyncio.to_thread(image_after, old, data)
        except ValueError as error:
            raise _Malformed(str(error)) from None
        if image is not old:
            self._image = image
            self._on_image(image, old)
            self._changed.notify_all()

    async def _answer_probe(self, _peer: str, data: bytes) -> bytes:
        codec(ProbeRequest).decode(data)
        identity = self._identity
        return codec(ProbeResponse).encode(
            ProbeResponse(broker_id=identity.broker_id, incarnation_id=identity.incarnation_id)
        )

    async def _wait_until(self, condition: Callable[[], bool], timeout_ms: int) -> bool:
        deadline_ms = self._clock.now_ms() + timeout_ms
        while not condition():
            left_ms = deadline_ms - self._clock.now_ms()
            if left_ms <= 0:
                return False
            await self._changed.wait(left_ms)
        return True

    def _backoff_ms(self, attempts: int) -> int:
        settings = self._settings
        longest = min(settings.retry_max_ms, settings.retry_min_ms * 2 ** min(attempts, 10))
        return self._rng.randint(longest // 2, longest)


class _Malformed(Exception):
    """A controller sent an update that cannot be decoded."""


async def _receive_update(stream: Stream) -> bytes:
    """Return the next encoded WatchUpdate, reassembled from its chunks."""
    pieces: list[bytes] = []
    size = 0
    while True:
        try:
            chunk = codec(WatchChunk).decode(await stream.recv())
        except ValueError as error:
            raise _Malformed(str(error)) from None
        size += len(chunk.data)
        if size > UPDATE_BYTES_MAX:
            raise _Malformed(f"an update of more than {UPDATE_BYTES_MAX} bytes")
        pieces.append(chunk.data)
        if chunk.last:
            return b"".join(pieces)
