"""Register the broker, send its heartbeats, respond to liveness probes, and request a controlled shutdown."""

import asyncio
import logging
from collections.abc import Callable
from dataclasses import replace
from typing import NamedTuple, Protocol

from broker.metadata.link.context import LinkContext, RegistrationRefused
from broker.metadata.link.discovery import ControllerDiscovery
from broker.metadata.link.submitter import CommandSubmitter
from broker.metadata.link.watch import MetadataWatch
from broker.peer_state.lease import Lease
from cluster.diagnostics.outage import WarningSchedule
from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.log_ends import LogReport
from cluster.metadata.messages import (
    PROBE,
    SESSION,
    Heartbeat,
    HeartbeatAnswer,
    Impairments,
    ProbeRequest,
    ProbeResponse,
)
from cluster.metadata.serde import codec
from cluster.net.failures import cancel_and_wait
from cluster.seams import Stream, StreamBroken, Unavailable
from cluster.timeouts import ATTEMPT_MS

log = logging.getLogger(__name__)

#: Registration errors that a retry cannot fix. They end the process.
_FATAL_ERRORS = (ErrorCode.INCONSISTENT_CLUSTER_ID, ErrorCode.INVALID_REGISTRATION, ErrorCode.UNSUPPORTED_VERSION)


class LogReports(Protocol):
    """What heartbeats tell the active controller about this broker's logs."""

    @property
    def has_reports(self) -> bool: ...

    def take_reports(self) -> tuple[LogReport, ...]: ...

    def on_new_session(self) -> None: ...


class Condition(NamedTuple):
    """What heartbeats tell the active controller about this broker's state. See the fields of `Heartbeat`."""

    is_short_of_space: bool = False
    unreachable_brokers: tuple[int, ...] = ()
    stalled_followers: tuple[int, ...] = ()
    impairments: Impairments | None = None
    faster_brokers: tuple[int, ...] = ()


class BrokerSession:
    """The broker's registration and its heartbeat session. Construct it before the Net is started."""

    def __init__(
        self,
        context: LinkContext,
        discovery: ControllerDiscovery,
        watch: MetadataWatch,
        submitter: CommandSubmitter,
        logs: LogReports,
        condition: Callable[[], Condition],
        lease: Lease,
    ) -> None:
        self._lease = lease
        self._logs = logs
        self._condition = condition
        self._context = context
        self._clock = context.clock
        self._settings = context.settings
        self._discovery = discovery
        self._watch = watch
        self._submitter = submitter
        #: The epoch of the registration; -1 until the broker is registered.
        self.broker_epoch = -1
        self.wants_shutdown = False
        self._shutdown_allowed = False
        #: When the last heartbeat response arrived, without those that show a missed fencing.
        self._last_response_ms = context.clock.now_ms()
        #: A restarted broker counts as a duplicate until the controller has probed and fenced its former process.
        self._duplicate_warnings = WarningSchedule(context.settings.warn_after_ms)
        context.net.serve_call(PROBE, self._on_probe)

    def heartbeat_overdue_ms(self) -> int:
        """Return for how long the next heartbeat response has been due; negative while it is not."""
        return self._clock.now_ms() - self._last_response_ms - self._settings.heartbeat_interval_ms

    async def shut_down(self, timeout_ms: int) -> bool:
        """Request a controlled shutdown. Returns whether the controllers allowed the broker to stop.

        They allow it once all brokers know that its leaderships have moved. When the whole cluster stops, the
        controllers may be gone first; then this returns False without waiting for the full timeout.
        """
        self.wants_shutdown = True
        self._context.notify_change()
        start_ms = self._clock.now_ms()
        while not self._shutdown_allowed:
            give_up_ms = max(self._last_response_ms, start_ms) + self._settings.shutdown_silence_ms
            remaining_ms = min(start_ms + timeout_ms, give_up_ms) - self._clock.now_ms()
            if remaining_ms <= 0:
                return False
            await self._context.wait_for_change(remaining_ms)
        return True

    async def run(self) -> None:
        """Register the broker, and keep a heartbeat session with the active controller."""
        attempts = 0
        while True:
            controller_id = self._discovery.controller_id
            if controller_id is None:
                await self._context.wait_for_change(self._settings.retry_max_ms)
                continue
            if self.broker_epoch == -1:
                await self._register()
                continue
            try:
                stream = await self._discovery.open_stream(controller_id, SESSION)
                attempts = 0
                await self._exchange_heartbeats(controller_id, stream)
            except (Unavailable, StreamBroken, ValueError) as error:
                log.info("session with controller %d ended: %s", controller_id, error)
                self._discovery.forget(controller_id)
            finally:
                self._discovery.close_stream(SESSION)
            await self._clock.sleep_ms(self._context.backoff_ms(attempts))
            attempts += 1

    async def _exchange_heartbeats(self, controller_id: int, stream: Stream) -> None:
        """Exchange heartbeats until the stream breaks or the broker must register again."""
        self._logs.on_new_session()
        incoming = self._start_receiving(stream)
        try:
            while True:
                heartbeat, sent_ms = self._heartbeat(), self._clock.now_ms()
                await stream.send(codec(Heartbeat).encode(replace(heartbeat, logs=self._logs.take_reports())))
                while not await self._context.wait_until(incoming.done, ATTEMPT_MS):
                    # The session stays open, because a slow controller would take its end for this broker's death.
                    self._discovery.on_slow(controller_id)
                response = codec(HeartbeatAnswer).decode(incoming.result())
                incoming = self._start_receiving(stream)
                self._discovery.on_active(controller_id)
                if self._has_missed_fencing(response):
                    self._lease.revoke(self._clock.now_ms())
                else:
                    self._last_response_ms = self._clock.now_ms()
                    self._lease.renew(sent_ms, self._last_response_ms)
                self._context.controllers.on_active_controller(response.controllers)
                if not response.registered:
                    log.warning("broker %d is not registered with epoch %d", heartbeat.broker_id, self.broker_epoch)
                    self.broker_epoch = -1
                    return
                if response.shutdown_allowed:
                    self._shutdown_allowed = True
                    self._context.notify_change()
                await self._wait_until_heartbeat_due(heartbeat, incoming)
        finally:
            await cancel_and_wait(incoming)

    def _has_missed_fencing(self, response: HeartbeatAnswer) -> bool:
        """Such a broker has lost its leaderships unnoticed, like one that is cut off from the controllers."""
        own = self._watch.image.brokers.get(self._context.identity.broker_id)
        return response.registered and response.fenced and own is not None and not own.fenced

    def _start_receiving(self, stream: Stream) -> "asyncio.Task[bytes]":
        """Start receiving the next message now, so that a stream that breaks between heartbeats is noticed at once."""
        incoming = asyncio.ensure_future(stream.recv())
        incoming.add_done_callback(lambda _: self._context.notify_change())
        return incoming

    def _heartbeat(self) -> Heartbeat:
        return Heartbeat(
            broker_id=self._context.identity.broker_id,
            incarnation_id=self._context.identity.incarnation_id,
            broker_epoch=self.broker_epoch,
            applied_offset=self._watch.image.offset,
            wants_shutdown=self.wants_shutdown,
            **self._condition()._asdict(),
        )

    async def _wait_until_heartbeat_due(self, sent: Heartbeat, incoming: "asyncio.Task[bytes]") -> None:
        """Wait until the next heartbeat is due: the interval has passed, its contents have changed, or the stream
        has broken.
        """
        is_shutting_down = self.wants_shutdown and not self._shutdown_allowed
        interval_ms = self._settings.heartbeat_interval_ms
        await self._context.wait_until(
            lambda: incoming.done() or self._logs.has_reports or self._heartbeat() != sent,
            interval_ms // 5 if is_shutting_down else interval_ms,
        )
        if incoming.done():
            incoming.result()

    async def _register(self) -> None:
        """Register this incarnation. Raises RegistrationRefused when that cannot succeed, which ends the process."""
        identity = self._context.identity
        try:
            registered = await self._submitter.submit(identity.registration(), self._settings.register_timeout_ms)
        except KafkaError as error:
            if error.code in _FATAL_ERRORS:
                raise RegistrationRefused(error.code, error.message) from None
            is_duplicate = error.code is ErrorCode.DUPLICATE_BROKER_REGISTRATION
            if not is_duplicate or self._duplicate_warnings.due(True, self._clock.now_ms()) is not None:
                log.warning("broker %d is not registered yet: %s", identity.broker_id, error)
            await self._clock.sleep_ms(self._context.backoff_ms(2))
            return
        self._duplicate_warnings.due(False, self._clock.now_ms())
        self.broker_epoch = registered.broker_epoch
        log.info("broker %d registered with epoch %d", identity.broker_id, self.broker_epoch)
        self._context.notify_change()

    async def _on_probe(self, _peer: str, data: bytes) -> bytes:
        codec(ProbeRequest).decode(data)
        identity = self._context.identity
        return codec(ProbeResponse).encode(
            ProbeResponse(broker_id=identity.broker_id, incarnation_id=identity.incarnation_id)
        )
