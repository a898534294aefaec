"""The arguments of `Consumer.run`, and the settings that contradict it."""

import inspect
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Literal, get_args

from client.arguments import check_integer, check_name, wrong_type
from client.config import ConsumerConfig
from cluster.config.addresses import parse_endpoint
from cluster.config.values import INT_MAX, ConfigError
from cluster.ids import Endpoint

#: The records that run one at a time: those with the same key, those of the same partition, or none.
Order = Literal["key", "partition", "none"]


@dataclass(frozen=True, slots=True)
class Batching:
    """See `Consumer.run_batches`. The constructor raises TypeError or ValueError."""

    max_records: int
    max_wait_ms: int

    def __post_init__(self) -> None:
        check_integer("max_records", self.max_records, 1, INT_MAX)
        check_integer("max_wait_ms", self.max_wait_ms, 0, INT_MAX)


@dataclass(frozen=True, slots=True, kw_only=True)
class RunOptions:
    """See `Consumer.run`. The constructor raises TypeError or ValueError."""

    concurrency: int
    order: Order
    retries: int
    backoff_ms: int
    backoff_max_ms: int
    dead_letter_topic: str | None
    dead_letters_in_a_row: int
    buffer_bytes: int
    stall_ms: int
    health_listener: str | None
    #: None if the handler takes single records.
    batching: Batching | None = None

    def __post_init__(self) -> None:
        check_integer("concurrency", self.concurrency, 1, INT_MAX)
        check_integer("retries", self.retries, 0)
        check_integer("backoff_max_ms", self.backoff_max_ms, 0, INT_MAX)
        check_integer("backoff_ms", self.backoff_ms, 0, INT_MAX)
        check_integer("buffer_bytes", self.buffer_bytes, 1)
        check_integer("dead_letters_in_a_row", self.dead_letters_in_a_row, 1, INT_MAX)
        check_integer("stall_ms", self.stall_ms, 1)
        if self.health_listener is not None:
            health_endpoint(self.health_listener)
        if self.backoff_ms > self.backoff_max_ms:
            raise ValueError(f"backoff_ms is {self.backoff_ms}: raise backoff_max_ms from {self.backoff_max_ms} too")
        if self.order not in get_args(Order):
            raise ValueError(f'order must be "key", "partition" or "none", not {self.order!r}')
        if self.dead_letter_topic is not None:
            check_name("dead_letter_topic", self.dead_letter_topic)
            if not self.dead_letter_topic:
                raise ValueError("dead_letter_topic is empty: name a topic, or pass None")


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


def check_settings(config: ConsumerConfig) -> None:
    """Raise ConfigError for a setting with which `run` could not keep its promises."""
    if not config.group_id:
        raise ConfigError("run() needs group.id, for which the offsets are committed")
    for setting, is_set in (
        ("acknowledgement.mode=implicit", config.names_implicit_mode),
        ("enable.auto.commit=false", not config.enable_auto_commit),
        ("enable.auto.offset.store=false", not config.enable_auto_offset_store),
    ):
        if is_set:
            raise ConfigError(
                f"run() cannot be used with {setting}: remove that setting, "
                "because run() commits each record itself, and only after its handler has returned"
            )
