"""Helpers shared by all admin calls: request routing, timeouts, retries and error conversion."""

import asyncio
import re
from collections.abc import Awaitable, Callable, Collection, Mapping
from types import TracebackType
from typing import Final, Self, TypeVar

from client.config import Setting, client_config, merge_settings
from client.errors import error_code, failure
from client.group.coordinator import COORDINATOR_RETRIABLE, CoordinatorAddress
from client.group.membership import COORDINATOR_LOST
from client.network.client import Cluster
from client.network.connection import Connection
from client.network.retry import Deadline
from client.network.sent_changes import on_change_sent
from cluster.errors import ErrorCode, KafkaError
from cluster.wire.schema import Request, Response

T = TypeVar("T")
ResponseT = TypeVar("ResponseT", bound=Response)

#: The timeout sent to the broker is this much shorter than the client's, so the broker's timeout error arrives first.
_RESPONSE_MARGIN_MS: Final = 500
#: Maximum number of concurrent requests when a call covers several groups or transactions.
_CONCURRENCY_MAX: Final = 16
#: The names of the admin APIs that only read. Any other may change something.
_READING_API: Final = re.compile("Describe|^List|^ApiVersions|^Export|^Metadata|Fetch")


class AdminCalls:
    """Base class of the `Admin` mixins."""

    def __init__(
        self, config: Mapping[str, Setting] | None = None, /, *, cluster: Cluster | None = None, **settings: Setting
    ) -> None:
        self._cluster = cluster or Cluster(client_config(merge_settings(config, settings)))

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, exc_type: type[BaseException] | None, exc: BaseException | None, traceback: TracebackType | None
    ) -> None:
        await self.close()

    async def close(self) -> None:
        """Close all connections. Idempotent."""
        await self._cluster.close()

    async def open(self, timeout_ms: int) -> None:
        """Connect to the cluster without retries. Other calls keep retrying until their deadline."""
        await self._cluster.open(timeout_ms)

    def _request_timeout_ms(self, deadline: Deadline) -> int:
        return deadline.cap(self._cluster.config.request_timeout_ms)

    def _broker_timeout_ms(self, deadline: Deadline) -> int:
        return max(1, self._request_timeout_ms(deadline) - _RESPONSE_MARGIN_MS)

    async def _send(self, connection: Connection, request: Request[ResponseT], deadline: Deadline) -> ResponseT:
        if not _READING_API.search(request.api.name) and not getattr(request, "validate_only", False):
            on_change_sent()
        return await connection.call(request, timeout_ms=self._request_timeout_ms(deadline))

    async def _call_controller(self, request: Request[ResponseT], deadline: Deadline) -> ResponseT:
        connection = await self._cluster.controller_connection(deadline)
        return await self._send(connection, request, deadline)

    async def _call(self, node_id: int | None, request: Request[ResponseT], deadline: Deadline) -> ResponseT:
        """Send a request to the given broker, or to any broker if `node_id` is None."""
        if node_id is None:
            connection = await self._cluster.any_connection()
        else:
            await self._cluster.refresh_if_stale(deadline)
            connection = await self._cluster.connection(node_id)
        return await self._send(connection, request, deadline)

    async def _call_coordinator(
        self, coordinator: CoordinatorAddress, request: Request[ResponseT], deadline: Deadline
    ) -> ResponseT:
        connection = await coordinator.connection(deadline)
        return await self._send(connection, request, deadline)

    def _check(self, number: int, subject: str, coordinator: CoordinatorAddress, detail: str | None = None) -> None:
        """Raise the error code of a coordinator's response, and forget the coordinator if it has moved."""
        if number == ErrorCode.NONE:
            return
        if error_code(number) in COORDINATOR_LOST:
            coordinator.invalidate()
        raise failure(number, subject, detail)

    async def _retrying(self, attempt: Callable[[], Awaitable[T]], deadline: Deadline) -> T:
        return await self._cluster.retrying(attempt, deadline, COORDINATOR_RETRIABLE)

    async def _for_each_broker(
        self, node_ids: Collection[int], call: Callable[[int], Awaitable[T]], deadline: Deadline
    ) -> dict[int, T | KafkaError]:
        """Call `call` for each broker and return its result or error. A broker is retried only while it is in
        service.
        """

        async def attempt(node_id: int) -> T | KafkaError:
            try:
                return await call(node_id)
            except KafkaError as error:
                if error.code is ErrorCode.NETWORK_EXCEPTION and node_id not in await self._live_broker_ids(deadline):
                    return error
                raise

        async def result_or_error(node_id: int) -> T | KafkaError:
            try:
                return await self._cluster.retrying(lambda: attempt(node_id), deadline)
            except KafkaError as error:
                return error

        return dict(zip(node_ids, await asyncio.gather(*map(result_or_error, node_ids)), strict=True))

    async def _collect_from_coordinators(
        self, call: Callable[[int], Awaitable[list[T]]], deadline: Deadline
    ) -> list[T]:
        """Call `call` for every broker in service and concatenate the results.

        If one broker fails, all are queried again, because the others may have taken over as coordinators.
        """

        async def attempt() -> list[T]:
            calls = map(call, await self._live_broker_ids(deadline))
            items: list[T] = []
            for result in await asyncio.gather(*calls, return_exceptions=True):
                if isinstance(result, BaseException):
                    raise result
                items += result
            return items

        return await self._cluster.retrying(attempt, deadline)

    async def _live_broker_ids(self, deadline: Deadline) -> list[int]:
        return [broker.node_id for broker in (await self._cluster.describe(deadline)).brokers]

    async def _for_each(self, names: Collection[str], call: Callable[[str], Awaitable[T]]) -> dict[str, T | KafkaError]:
        """Call `call` for each name with limited concurrency and return its result or error."""
        limit = asyncio.Semaphore(_CONCURRENCY_MAX)

        async def result_or_error(name: str) -> T | KafkaError:
            async with limit:
                try:
                    return await call(name)
                except KafkaError as error:
                    return error

        unique_names = list(dict.fromkeys(names))
        return dict(zip(unique_names, await asyncio.gather(*map(result_or_error, unique_names)), strict=True))


def error_or_none(number: int, subject: str, detail: str | None = None) -> KafkaError | None:
    return failure(number, subject, detail) if number != ErrorCode.NONE else None
