"""Send commands and status requests to the active controller, retrying until a deadline.

Every retry of a command has the same sequence number, so the controller applies the command at most once.
"""

import logging
from collections.abc import Awaitable, Callable
from typing import Final, TypeVar

from broker.metadata.link.context import LinkContext
from broker.metadata.link.discovery import ControllerDiscovery
from broker.metadata.link.watch import MetadataWatch
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import controller_name
from cluster.metadata.commands import CLIENT_WINDOW, Command, CommandOf, result_type
from cluster.metadata.controller_status import request_status
from cluster.metadata.messages import (
    CHANGE_VOTERS,
    SUBMIT,
    ChangeVotersRequest,
    NotController,
    OutcomeUnknown,
    Overloaded,
    StatusResponse,
    SubmitRequest,
    SubmitResponse,
)
from cluster.metadata.results import AppliedCommand, CommandFailed
from cluster.metadata.serde import codec
from cluster.seams import Unavailable

log = logging.getLogger(__name__)

R = TypeVar("R")

#: The timeout of one attempt to change the voters, which takes several commits or an election.
_VOTER_CHANGE_ATTEMPT_MS: Final = 5000


class CommandSubmitter:
    """Submits the commands of one broker incarnation."""

    def __init__(self, context: LinkContext, discovery: ControllerDiscovery, watch: MetadataWatch) -> None:
        self._context = context
        self._clock = context.clock
        self._settings = context.settings
        self._discovery = discovery
        self._watch = watch
        self._next_sequence = 1
        #: The sequence numbers of the commands in flight.
        self._pending: set[int] = set()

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
            self._context.notify_change()
        if wait_applied:
            await self._watch.wait_offset(applied.offset, self._settings.wait_applied_ms)
        result = applied.result
        if isinstance(result, CommandFailed):
            raise KafkaError(result.error_code, result.message)
        assert isinstance(result, result_type(command)), "the result type does not match the command"
        return result

    async def quorum_status(self, timeout_ms: int) -> StatusResponse:
        """Return the quorum's status from the active controller. Raises KafkaError with REQUEST_TIMED_OUT."""

        async def attempt(controller_id: int, attempt_ms: int) -> StatusResponse | None:
            try:
                address = self._discovery.address_of(controller_id)
                status = await request_status(self._context.net, address, attempt_ms, controller_id)
            except (Unavailable, ValueError) as error:
                log.info("controller %d did not return its status: %s", controller_id, error)
                self._discovery.forget(controller_id)
                return None
            if not status.active:
                self._discovery.forget(controller_id, status.leader_id)
                return None
            return status

        try:
            return await self._retry_on_active(attempt, self._clock.now_ms() + timeout_ms, "no controller is active")
        except KafkaError as error:
            outage = self._discovery.describe_outage(timeout_ms)
            broker_id = self._context.identity.broker_id
            raise KafkaError(error.code, f"according to broker {broker_id}, there has been {outage}") from None

    async def change_voters(self, request: ChangeVotersRequest, timeout_ms: int) -> None:
        """Add or remove a voter, and wait until that is committed. Raises KafkaError.

        An addition is retried while the new voter is catching up. After REQUEST_TIMED_OUT the change may still happen.
        """
        data = codec(ChangeVotersRequest).encode(request)
        already_done = ErrorCode.DUPLICATE_VOTER if request.is_addition else ErrorCode.VOTER_NOT_FOUND
        may_be_done, obstacle = False, "no controller responded in time"

        async def attempt(controller_id: int, _attempt_ms: int) -> bool | None:
            nonlocal may_be_done, obstacle
            remaining_ms = max(1, deadline_ms - self._clock.now_ms())
            outcome = await self._call(controller_id, CHANGE_VOTERS, data, min(remaining_ms, _VOTER_CHANGE_ATTEMPT_MS))
            if not isinstance(outcome, AppliedCommand):
                may_be_done |= isinstance(outcome, OutcomeUnknown)
                return None
            result = outcome.result
            if not isinstance(result, CommandFailed) or (may_be_done and result.error_code is already_done):
                return True
            if result.error_code is not ErrorCode.REQUEST_TIMED_OUT:
                raise KafkaError(result.error_code, result.message)
            obstacle = result.message
            return None

        deadline_ms = self._clock.now_ms() + timeout_ms
        try:
            await self._retry_on_active(attempt, deadline_ms, "")
        except KafkaError as error:
            raise KafkaError(error.code, error.message or obstacle) from None

    async def _submit(
        self, command: CommandOf[R], sequence: int, deadline_ms: int, wait_applied: bool
    ) -> AppliedCommand:
        assert isinstance(command, Command), "the union is closed"
        wait_ms = self._settings.wait_applied_ms if wait_applied else 0

        obstacle = "no controller responded in time"

        async def attempt(controller_id: int, attempt_ms: int) -> AppliedCommand | None:
            nonlocal obstacle
            request = SubmitRequest(
                client=self._context.identity.incarnation_id,
                sequence=sequence,
                settled_below=min(self._pending),
                command=command,
                wait_applied_ms=wait_ms,
                timeout_ms=attempt_ms,
            )
            outcome = await self._call(
                controller_id, SUBMIT, codec(SubmitRequest).encode(request), attempt_ms + wait_ms
            )
            if isinstance(outcome, Overloaded):
                obstacle = "the controller is busy, or waits for the brokers of a new cluster to start"
            return outcome if isinstance(outcome, AppliedCommand) else None

        try:
            return await self._retry_on_active(attempt, deadline_ms, "")
        except KafkaError as error:
            raise KafkaError(error.code, f"{type(command).__name__}: {obstacle}") from None

    async def _retry_on_active(
        self, attempt: Callable[[int, int], Awaitable[R | None]], deadline_ms: int, timeout_message: str
    ) -> R:
        """Call `attempt(controller_id, attempt_ms)` on the active controller until its result is not None.

        At the deadline, raises KafkaError with REQUEST_TIMED_OUT and the message `timeout_message`.
        """
        attempts = 0
        while (remaining_ms := deadline_ms - self._clock.now_ms()) > 0:
            controller_id = self._discovery.controller_id
            if controller_id is None:
                await self._context.wait_for_change(remaining_ms)
                continue
            response = await attempt(controller_id, min(remaining_ms, self._settings.attempt_timeout_ms))
            if response is not None:
                return response
            await self._clock.sleep_ms(min(self._context.backoff_ms(attempts), max(remaining_ms, 1)))
            attempts += 1
        raise KafkaError(ErrorCode.REQUEST_TIMED_OUT, timeout_message)

    async def _call(
        self, controller_id: int, method: str, request: bytes, timeout_ms: int
    ) -> AppliedCommand | NotController | Overloaded | OutcomeUnknown:
        """Send a request to one controller, and search for another if this one is not active."""
        try:
            address = self._discovery.address_of(controller_id)
            response = await self._context.net.call(
                address, method, request, timeout_ms, receiver=controller_name(controller_id)
            )
            outcome = codec(SubmitResponse).decode(response).outcome
        except (Unavailable, ValueError) as error:
            log.info("controller %d did not respond: %s", controller_id, error)
            self._discovery.forget(controller_id)
            return OutcomeUnknown()
        if isinstance(outcome, NotController):
            self._discovery.forget(controller_id, outcome.leader_id)
        return outcome

    async def _take_sequence(self, deadline_ms: int) -> int:
        """Return the next sequence number, once it fits in the window of results that the controller remembers."""

        def in_window() -> bool:
            return not self._pending or self._next_sequence - min(self._pending) < CLIENT_WINDOW

        if not await self._context.wait_until(in_window, deadline_ms - self._clock.now_ms()):
            raise KafkaError(ErrorCode.REQUEST_TIMED_OUT, "too many commands are waiting for the controller")
        sequence = self._next_sequence
        self._next_sequence += 1
        self._pending.add(sequence)
        return sequence
