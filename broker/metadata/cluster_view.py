"""The cluster as seen by the clients of one listener.

Every broker address that a client receives comes from these functions, so Metadata, DescribeCluster, FindCoordinator
and leader hints agree. A broker without that listener is unreachable for the client and is left out. Source: KIP-103
(listeners), KIP-951 (leader hints).
"""

from collections.abc import Sequence
from typing import NamedTuple, Protocol

from cluster.errors import ErrorCode
from cluster.ids import Uuid
from cluster.metadata.image import BrokerImage, MetadataImage, PartitionImage
from cluster.metadata.records import NO_LEADER


class Images(Protocol):
    """Provides the newest metadata image that this broker has applied."""

    @property
    def image(self) -> MetadataImage: ...


class Address(NamedTuple):
    """A broker's address on the client's listener."""

    node_id: int
    host: str
    port: int
    rack: str | None


class LeaderHint(NamedTuple):
    """The current leader of a partition, for a client that sent its request to another broker."""

    leader_id: int
    leader_epoch: int
    address: Address


def address_of(image: MetadataImage, broker_id: int, listener: str) -> Address | None:
    """Return a broker's address; None if the broker is unknown, is fenced, or lacks the listener."""
    broker = image.brokers.get(broker_id)
    return None if broker is None or broker.fenced else _address(broker, listener)


def live_brokers(image: MetadataImage, listener: str) -> list[Address]:
    """Return the unfenced brokers that have `listener`, sorted by id."""
    addresses = (address_of(image, broker_id, listener) for broker_id in sorted(image.brokers))
    return [address for address in addresses if address is not None]


def fenced_brokers(image: MetadataImage, listener: str) -> list[Address]:
    """Return the fenced brokers that have `listener`, sorted by id."""
    brokers = (image.brokers[broker_id] for broker_id in sorted(image.brokers))
    addresses = (_address(broker, listener) for broker in brokers if broker.fenced)
    return [address for address in addresses if address is not None]


def controller_id(brokers: Sequence[Address], own_id: int) -> int:
    """Return the broker to name as controller. All brokers forward admin requests, so prefer this one; -1 if none."""
    if any(broker.node_id == own_id for broker in brokers):
        return own_id
    return brokers[0].node_id if brokers else -1


def is_offline(image: MetadataImage, replica: int, listener: str) -> bool:
    """Return whether a replica is offline for the clients of `listener`."""
    return address_of(image, replica, listener) is None


def leader_error(image: MetadataImage, partition: PartitionImage, listener: str) -> ErrorCode:
    """Return why clients of `listener` cannot reach the leader of `partition`; NONE if they can."""
    if address_of(image, partition.leader, listener) is not None:
        return ErrorCode.NONE
    return ErrorCode.LISTENER_NOT_FOUND if partition.leader in image.brokers else ErrorCode.LEADER_NOT_AVAILABLE


def leader_hint(
    image: MetadataImage, topic_id: Uuid | None, partition: int, listener: str, own_id: int
) -> LeaderHint | None:
    """Return the other broker that leads the partition. None if that is uncertain: a wrong hint is worse than none."""
    found: PartitionImage | None = None if topic_id is None else image.partition(topic_id, partition)
    if found is None or found.leader in (NO_LEADER, own_id):
        return None
    address = address_of(image, found.leader, listener)
    return None if address is None else LeaderHint(found.leader, found.leader_epoch, address)


def _address(broker: BrokerImage, listener: str) -> Address | None:
    found = broker.listener(listener)
    return None if found is None else Address(broker.broker_id, found.host, found.port, broker.rack)
