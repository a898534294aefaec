"""The inputs and outputs of a coordinator's state machines: time and caller in, records and replies out.

These types connect the state machines, the runtime that writes and loads their partition, and the API handlers. These
rules hold for every event:
- The runtime delivers an event only while the partition accepts writes, and appends the event's records before the
  next event. So a state machine changes its state at once, and that state equals a replay of its records. Queries,
  which change nothing, may come at any time.
- A reply is sent only when everything appended up to its event is committed. This includes reads, so a client never
  sees state that a failover could roll back.
- A request that cannot be served raises KafkaError before anything is changed, and its waiter gets the error code.
- The records of one event are one batch of at most `GroupConfig.batch_bytes_max`. Records that may exceed it are
  measured with `size_bytes` before anything is changed. If an append fails anyway, the partition is reloaded from its
  log, and all waiting requests get COORDINATOR_NOT_AVAILABLE.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any, NamedTuple, Protocol

from broker.coordinator.open_transactions import Producer
from cluster.errors import ErrorCode
from cluster.security.principals import ANONYMOUS

#: The maximum overhead of a record beyond its key and value, and of a batch beyond its records.
_RECORD_OVERHEAD = 32
_BATCH_OVERHEAD = 61


class Now(NamedTuple):
    """The time of an event, by the monotonic clock and by the wall clock."""

    #: The clock for deadlines. It pauses while the coordinator cannot work, so that no session expires meanwhile.
    monotonic_ms: int
    #: The clock for the timestamps in records.
    wall_ms: int


class Caller(NamedTuple):
    """The sender of a request, and the API version that it used."""

    #: "" if the client sent none.
    client_id: str
    #: The client's address without the port and with a leading slash, as Kafka shows it.
    host: str
    api_version: int
    principal: str = ANONYMOUS


class Record(NamedTuple):
    """A record of an internal topic; a value of None is a tombstone."""

    key: bytes
    value: bytes | None


def size_bytes(records: Iterable[Record]) -> int:
    """Return an upper bound for the size of a batch of `records`."""
    return _BATCH_OVERHEAD + sum(
        _RECORD_OVERHEAD + len(key) + (0 if value is None else len(value)) for key, value in records
    )


class Waiter(Protocol):
    """A request that waits for its response. Exactly one of the two methods is called, once."""

    def respond(self, response: Any) -> None: ...

    def fail(self, code: ErrorCode) -> None:
        """Respond with the error `code`."""
        ...


class Reply(NamedTuple):
    """A response to send when the records of its event are committed."""

    waiter: Waiter
    response: Any


@dataclass(slots=True)
class Effects:
    """The results of one event, in order. The records are written atomically, as one batch."""

    records: list[Record] = field(default_factory=list)
    #: The producer whose transaction the records belong to. They take effect only if it commits.
    transaction: Producer | None = None
    replies: list[Reply] = field(default_factory=list)
    #: Lines for the broker's log, such as why a group starts to rebalance.
    log_lines: list[str] = field(default_factory=list)
