"""Identifiers that every process shares: topic and incarnation ids, partitions, node endpoints.

Source: KIP-516 (topic ids). A `Uuid` is 16 raw bytes; its text form is unpadded URL-safe base64 (22 characters).
"""

import base64
import binascii
from typing import NamedTuple, NewType

from cluster.structures.value_class import value_class

Uuid = NewType("Uuid", bytes)

#: The id that means "no id" in the wire protocol.
ZERO_UUID = Uuid(bytes(16))


def format_uuid(uuid: Uuid) -> str:
    """Return Kafka's 22-character text form of `uuid`."""
    return base64.urlsafe_b64encode(uuid).rstrip(b"=").decode("ascii")


#: A cluster id is usually a UUID, but Kafka accepts any text. These characters are safe in files and object names.
CLUSTER_ID_PATTERN = r"[A-Za-z0-9_+=-][A-Za-z0-9_+=.-]{0,99}"
CLUSTER_ID_RULE = "it may have up to 100 letters, digits and characters of -_.+="


def parse_uuid(text: str) -> Uuid:
    """Parse the output of `format_uuid`. Raises ValueError if `text` does not encode 16 bytes."""
    try:
        raw = base64.b64decode(text + "=" * (-len(text) % 4), altchars=b"-_", validate=True)
    except binascii.Error as error:
        raise ValueError(f"not a Kafka uuid: {text!r}") from error
    if len(raw) != 16:
        raise ValueError(f"not a Kafka uuid: {text!r} holds {len(raw)} bytes, not 16")
    return Uuid(raw)


class TopicPartition(NamedTuple):
    """A partition identified by topic name. Sorts by name, then by partition number."""

    topic: str
    partition: int

    def __str__(self) -> str:
        return f"{self.topic}-{self.partition}"


class TopicIdPartition(NamedTuple):
    """A partition identified by topic id. A topic that is deleted and recreated gets a new id (KIP-516)."""

    topic_id: Uuid
    partition: int


@value_class(frozen=True, slots=True)
class Endpoint:
    """The host name or address and the port on which a process listens. Port 0 means not bound yet."""

    host: str
    port: int

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


def broker_name(broker_id: int) -> str:
    """Return the name by which other nodes know a broker's process."""
    return f"broker-{broker_id}"


def controller_name(controller_id: int) -> str:
    return f"controller-{controller_id}"
