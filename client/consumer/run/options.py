"""The options of `run` and `run_batches`, with their defaults. The methods get their signatures from these classes."""

import inspect
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import update_wrapper
from typing import Any, Concatenate, Final, Literal, ParamSpec, TypeVar, get_args

from client.arguments import check_integer, check_name, wrong_type
from cluster.config.addresses import parse_endpoint
from cluster.config.values import INT_MAX, ConfigError
from cluster.ids import Endpoint

P = ParamSpec("P")
OptionsT = TypeVar("OptionsT")
OwnerT = TypeVar("OwnerT")
HandlerT = TypeVar("HandlerT")
ResultT = TypeVar("ResultT")

#: The records that run one at a time: those with the same key, those of the same partition, or none.
Order = Literal["key", "partition", "none"]
#: Each thread may keep a connection to a database, and PostgreSQL accepts 100 from all programs together.
_THREADS: Final = 8


@dataclass(frozen=True, kw_only=True)
class WorkerOptions:
    """The options of every worker. `Consumer.run` explains them."""

    backoff_ms: int = 100
    backoff_max_ms: int = 10_000
    dead_letters_in_a_row: int = 10
    buffer_bytes: int = 64 * 2**20
    stall_ms: int = 30_000
    health_listener: str | None = None
    handle_signals: bool = True

    def check(self) -> None:
        """Raises TypeError or ValueError."""
        check_integer("backoff_max_ms", self.backoff_max_ms, 0, INT_MAX)
        check_integer("backoff_ms", self.backoff_ms, 0, INT_MAX)
        check_integer("buffer_bytes", self.buffer_bytes, 1)
        check_integer("dead_letters_in_a_row", self.dead_letters_in_a_row, 1, INT_MAX)
        check_integer("stall_ms", self.stall_ms, 1)
        if self.health_listener is not None:
            health_endpoint(self.health_listener)
        if self.backoff_ms > self.backoff_max_ms:
            raise ValueError(f"backoff_ms is {self.backoff_ms}: raise backoff_max_ms from {self.backoff_max_ms} too")


@dataclass(frozen=True, kw_only=True)
class ConcurrentOptions(WorkerOptions):
    """For a handler of single records. A queue has no other options, because its group's settings take their place."""

    concurrency: int = 100

    def check(self) -> None:
        super().check()
        check_integer("concurrency", self.concurrency, 1, INT_MAX)


@dataclass(frozen=True, kw_only=True)
class GroupOptions(WorkerOptions):
    order: Order = "key"
    retries: int = 5
    dead_letter_topic: str | None = None

    def check(self) -> None:
        super().check()
        check_integer("retries", self.retries, 0)
        if self.order not in get_args(Order):
            raise ValueError(f'order must be "key", "partition" or "none", not {self.order!r}')
        if self.dead_letter_topic is not None:
            check_name("dead_letter_topic", self.dead_letter_topic)
            if not self.dead_letter_topic:
                raise ValueError("dead_letter_topic is empty: name a topic, or pass None")


@dataclass(frozen=True, kw_only=True)
class RunOptions(ConcurrentOptions, GroupOptions):
    pass


@dataclass(frozen=True, kw_only=True)
class BatchOptions(GroupOptions):
    max_records: int = 500
    max_wait_ms: int = 100

    def check(self) -> None:
        super().check()
        check_integer("max_records", self.max_records, 1, INT_MAX)
        check_integer("max_wait_ms", self.max_wait_ms, 0, INT_MAX)


@dataclass(frozen=True, kw_only=True)
class ThreadOptions(ConcurrentOptions):
    concurrency: int = _THREADS


@dataclass(frozen=True, kw_only=True)
class ThreadRunOptions(RunOptions):
    concurrency: int = _THREADS


def takes_options(
    kind: Callable[P, OptionsT],
) -> Callable[[Callable[[OwnerT, HandlerT, OptionsT], ResultT]], Callable[Concatenate[OwnerT, HandlerT, P], ResultT]]:
    """Let a method `(self, handler, options)` take the fields of `kind` as keyword arguments instead."""

    def decorate(method: Callable[..., Any]) -> Any:
        def call(self: OwnerT, handler: HandlerT, *args: P.args, **given: P.kwargs) -> Any:
            return method(self, handler, kind(*args, **given))

        async def call_async(self: OwnerT, handler: HandlerT, *args: P.args, **given: P.kwargs) -> Any:
            return await call(self, handler, *args, **given)

        wrapper: Any = call_async if inspect.iscoroutinefunction(method) else call
        update_wrapper(wrapper, method)
        own, fields = inspect.signature(method), inspect.signature(kind).parameters.values()
        parameters = [*list(own.parameters.values())[:-1], *fields]
        wrapper.__signature__ = own.replace(parameters=parameters)
        wrapper.__annotations__ = {each.name: each.annotation for each in parameters[1:]} | {"return": None}
        return wrapper

    return decorate


def health_endpoint(listener: object) -> Endpoint:
    """Raises TypeError or ValueError."""
    expected = 'host:port, such as "127.0.0.1:8080", or ":8080" for all addresses'
    if not isinstance(listener, str):
        raise wrong_type("health_listener", expected, listener)
    with suppress(ConfigError):
        if (endpoint := parse_endpoint(listener, "health_listener")).port:
            return endpoint
    raise ValueError(f"health_listener must be {expected}, not {listener!r}")


def check_handler(handler: Callable[..., Any]) -> None:
    """Raise TypeError for a handler that would fail for every record."""
    if not callable(handler):
        raise wrong_type("handler", "a function that takes a record", handler)
    try:
        # A decorator may supply some of the arguments of the function that it wraps.
        inspect.signature(handler, follow_wrapped=False).bind(None)
    except TypeError as error:
        raise TypeError(f"handler must take one argument, the record or the batch: {error}") from None
    except ValueError:
        # Some built-in functions have no signature.
        pass
