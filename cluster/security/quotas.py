"""Client quota entities and quota keys. Source: KIP-13, KIP-546, KIP-599, KIP-612."""

from dataclasses import dataclass
from enum import IntEnum
from ipaddress import ip_address
from typing import Final

from cluster.structures.value_class import value_class

USER: Final = "user"
CLIENT_ID: Final = "client-id"
IP: Final = "ip"

#: Bytes per second.
PRODUCER_BYTE_RATE: Final = "producer_byte_rate"
CONSUMER_BYTE_RATE: Final = "consumer_byte_rate"
#: Percent of one thread's time.
REQUEST_PERCENTAGE: Final = "request_percentage"
#: Partitions created or deleted per second.
CONTROLLER_MUTATION_RATE: Final = "controller_mutation_rate"
#: New connections per second from one IP address.
CONNECTION_CREATION_RATE: Final = "connection_creation_rate"


@dataclass(frozen=True, slots=True, kw_only=True, order=True)
class QuotaPart:
    """One component of a quota entity. `kind` is USER, CLIENT_ID or IP.

    If `is_default` is set, `name` is empty and the component matches every name that has no quota of its own.
    """

    kind: str
    name: str = ""
    is_default: bool = False


@value_class(frozen=True, slots=True, kw_only=True)
class QuotaEntity:
    """The entity that a quota applies to: a user, a client id, both, or an IP address. `parts` is sorted by kind."""

    parts: tuple[QuotaPart, ...]


class QuotaMatch(IntEnum):
    """The match type of a quota filter component. The values are those of the wire protocol."""

    EXACT = 0
    DEFAULT = 1
    ANY = 2


def is_address(text: str) -> bool:
    """Return whether `text` is an IP address. Names are not resolved, as controllers must be deterministic."""
    try:
        ip_address(text)
    except ValueError:
        return False
    return True
