"""Helpers shared by all admin calls: request routing, timeouts, retries and error conversion."""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Mapping
from types import TracebackType
from typing import Final, Self, TypeVar

from client.config import Setting, client_config, merge_settings
from client.errors import error_code, failure
from client.group.coordinator import COORDINATOR_RETRIABLE, CoordinatorAddress
from client.group.membership import COORDINATOR_LOST
from client.network.client import Cluster
from client.network.retry import Deadline
from cluster.errors import ErrorCode, KafkaError
from cluster.wire.schema import Request, Response

K = TypeVar("K")
T = TypeVar("T")
ResponseT = TypeVar("ResponseT", bound=Response)

#: Maximum number of concurrent requests when a call covers several groups or transactions.
_CONCURRENCY_MAX: Final = 16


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

    async def _call_controller(self, request: Request[ResponseT], deadline: Deadline) -> ResponseT:
        return await self._cluster.request(await self._cluster.controller_connection(deadline), request, deadline)

    async def _call_coordinator(
        self, coordinator: CoordinatorAddress, request: Request[ResponseT], deadline: Deadline
    ) -> ResponseT:
        return await self._cluster.request(await coordinator.connection(deadline), request, deadline)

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


def cluster_of(admin: AdminCalls) -> Cluster:
    """Return the connections of `admin`, for a request that it has no method for."""
    return admin._cluster


async def for_each(items: Collection[K], call: Callable[[K], Awaitable[T]]) -> dict[K, T | KafkaError]:
    """Call `call` for each item with limited concurrency and return its result or error."""
    limit = asyncio.Semaphore(_CONCURRENCY_MAX)

    async def result_or_error(item: K) -> T | KafkaError:
        async with limit:
            try:
                return await call(item)
            except KafkaError as error:
                return error

    unique_items = list(dict.fromkeys(items))
    return dict(zip(unique_items, await asyncio.gather(*map(result_or_error, unique_items)), strict=True))


def error_or_none(number: int, subject: str, detail: str | None = None) -> KafkaError | None:
    return failure(number, subject, detail) if number != ErrorCode.NONE else None
