"""What all administrative calls have in common: whom to ask, how long to wait, how a refusal is told."""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Mapping
from types import TracebackType
from typing import Final, Self, TypeVar

from client.config import Setting, client_config
from client.errors import error_code, failure
from client.group.coordinator import RETRIED, CoordinatorAddress
from client.group.membership import COORDINATOR_GONE
from client.network.client import Cluster
from client.network.retry import Deadline
from cluster.errors import ErrorCode, KafkaError
from cluster.wire.schema import Request, Response

T = TypeVar("T")
ResponseT = TypeVar("ResponseT", bound=Response)

#: A broker gets this much less time than the client waits, so that its "timed out" arrives.
_ANSWER_TRAVELS_MS: Final = 500
#: Questions about different groups or transactions that are under way at a time.
_AT_ONCE: Final = 16


class AdminCalls:
    """The part of `Admin` that its calls are built on."""

    def __init__(
        self, config: Mapping[str, Setting] | None = None, /, *, cluster: Cluster | None = None, **settings: Setting
    ) -> None:
        self._cluster = cluster or Cluster(client_config({**(config or {}), **settings}))

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, exc_type: type[BaseException] | None, exc: BaseException | None, traceback: TracebackType | None
    ) -> None:
        await self.close()

    async def close(self) -> None:
        """Idempotent."""
        await self._cluster.close()

    async def open(self, timeout_ms: int) -> None:
        """Reach the cluster now or never: any other call goes on trying until its own deadline."""
        await self._cluster.open(timeout_ms)

    def _request_timeout_ms(self, deadline: Deadline) -> int:
        return deadline.cap(self._cluster.config.request_timeout_ms)

    def _broker_timeout_ms(self, deadline: Deadline) -> int:
        return max(1, self._request_timeout_ms(deadline) - _ANSWER_TRAVELS_MS)

    async def _ask_controller(self, request: Request[ResponseT], deadline: Deadline) -> ResponseT:
        connection = await self._cluster.controller_connection(deadline)
        return await connection.call(request, timeout_ms=self._request_timeout_ms(deadline))

    async def _ask(self, node_id: int | None, request: Request[ResponseT], deadline: Deadline) -> ResponseT:
        """Ask one broker, or any for None."""
        if node_id is None:
            connection = await self._cluster.any_connection()
        else:
            await self._cluster.refresh_if_stale(deadline)
            connection = await self._cluster.connection(node_id)
        return await connection.call(request, timeout_ms=self._request_timeout_ms(deadline))

    async def _ask_coordinator(
        self, coordinator: CoordinatorAddress, request: Request[ResponseT], deadline: Deadline
    ) -> ResponseT:
        connection = await coordinator.connection(deadline)
        return await connection.call(request, timeout_ms=self._request_timeout_ms(deadline))

    def _check(self, number: int, subject: str, coordinator: CoordinatorAddress, detail: str | None = None) -> None:
        """Raises the error of a coordinator's answer."""
        if number == ErrorCode.NONE:
            return
        if error_code(number) in COORDINATOR_GONE:
            coordinator.forget()
        raise failure(number, subject, detail)

    async def _retrying(self, attempt: Callable[[], Awaitable[T]], deadline: Deadline) -> T:
        return await self._cluster.retrying(attempt, deadline, RETRIED)

    async def _of_brokers(
        self, node_ids: Collection[int], ask: Callable[[int], Awaitable[T]], deadline: Deadline
    ) -> dict[int, T | KafkaError]:
        """What `ask` returns or raises for each broker. A broker is retried only while it is in service."""

        async def attempt(node_id: int) -> T | KafkaError:
            try:
                return await ask(node_id)
            except KafkaError as error:
                if error.code is ErrorCode.NETWORK_EXCEPTION and node_id not in await self._in_service(deadline):
                    return error
                raise

        async def one(node_id: int) -> T | KafkaError:
            try:
                return await self._cluster.retrying(lambda: attempt(node_id), deadline)
            except KafkaError as error:
                return error

        return dict(zip(node_ids, await asyncio.gather(*map(one, node_ids)), strict=True))

    async def _of_all_coordinators(self, ask: Callable[[int], Awaitable[list[T]]], deadline: Deadline) -> list[T]:
        """What `ask` returns for all brokers in service, together.

        If one fails, all are asked again: the others may have taken over what it coordinated.
        """

        async def attempt() -> list[T]:
            asked = map(ask, await self._in_service(deadline))
            items: list[T] = []
            for found in await asyncio.gather(*asked, return_exceptions=True):
                if isinstance(found, BaseException):
                    raise found
                items += found
            return items

        return await self._cluster.retrying(attempt, deadline)

    async def _in_service(self, deadline: Deadline) -> list[int]:
        return [broker.node_id for broker in (await self._cluster.describe(deadline)).brokers]

    async def _of_each(self, names: Collection[str], ask: Callable[[str], Awaitable[T]]) -> dict[str, T | KafkaError]:
        """What `ask` returns or raises for each name, a few at a time."""
        limit = asyncio.Semaphore(_AT_ONCE)

        async def one(name: str) -> T | KafkaError:
            async with limit:
                try:
                    return await ask(name)
                except KafkaError as error:
                    return error

        each = list(dict.fromkeys(names))
        return dict(zip(each, await asyncio.gather(*map(one, each)), strict=True))


def error_or_none(number: int, subject: str, detail: str | None = None) -> KafkaError | None:
    return failure(number, subject, detail) if number != ErrorCode.NONE else None
