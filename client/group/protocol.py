"""Encodes and decodes the subscriptions and assignments that members of a classic group exchange.

Brokers treat these bytes as opaque. The newest version is written; older readers ignore the fields they do not know.

Source: KIP-429 (owned partitions), KIP-792 (generations), KIP-881 (racks); the user data of Kafka's sticky assignors.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Final

from cluster.ids import TopicPartition
from cluster.wire.codec import decode_message, decode_versioned, encode_message, encode_versioned
from cluster.wire.messages.consumer_protocol import (
    ConsumerProtocolAssignment,
    ConsumerProtocolSubscription,
    ConsumerProtocolTopic,
)
from cluster.wire.primitives import DecodeError
from cluster.wire.schema import Array, Data, Struct, field, int32

#: The protocol type of consumers in JoinGroup.
PROTOCOL_TYPE: Final = "consumer"
NO_GENERATION: Final = -1

_VERSION: Final = 3
_STICKY_VERSION: Final = 1


class StickyUserData(Data, versions="0-1"):
    """The eager sticky assignor's previous assignment. Eager members own no partitions when they rejoin."""

    previous_assignment: Array[StickyTopic] = field("0+")
    generation: int32 = field("1+", default=-1)


class StickyTopic(Struct):
    topic: str = field("0+")
    partitions: Array[int32] = field("0+")


class CooperativeUserData(Data, versions="0"):
    generation: int32 = field("0+", default=-1)


@dataclass(frozen=True, slots=True, kw_only=True)
class MemberSubscription:
    """A member's subscription and owned partitions.

    `generation` is the group generation in which the partitions were assigned, or -1 if unknown.
    """

    member_id: str
    topics: frozenset[str]
    owned: frozenset[TopicPartition] = frozenset()
    generation: int = NO_GENERATION
    group_instance_id: str | None = None
    rack: str | None = None

    @property
    def order(self) -> tuple[bool, str]:
        """The sort key for members. Static members come first, by instance id, so a restart keeps their position."""
        if self.group_instance_id is not None:
            return False, self.group_instance_id
        return True, self.member_id


def encode_subscription(
    topics: Iterable[str],
    owned: Iterable[TopicPartition],
    generation: int,
    rack: str,
    user_data: bytes | None,
) -> bytes:
    """Encode the metadata of one JoinGroup protocol. `rack` may be empty."""
    subscription = ConsumerProtocolSubscription(
        topics=sorted(topics),
        user_data=user_data,
        owned_partitions=[ConsumerProtocolTopic(topic=topic, partitions=numbers) for topic, numbers in by_topic(owned)],
        generation_id=generation,
        rack_id=rack or None,
    )
    return encode_versioned(subscription, _VERSION)


def decode_subscription(
    member_id: str, group_instance_id: str | None, metadata: bytes, protocol: str
) -> MemberSubscription:
    """Decode a member's subscription. Raises DecodeError.

    With the `sticky` assignor, the previous assignment in the user data is used if the member owns no partitions.
    """
    decoded = decode_versioned(ConsumerProtocolSubscription, metadata, newer=True)
    owned = _partitions((topic.topic, topic.partitions) for topic in decoded.owned_partitions)
    generation = decoded.generation_id
    user_data = bytes(decoded.user_data or b"")
    if protocol == "sticky" and user_data and not owned:
        owned, generation = decode_sticky_user_data(user_data)
    elif protocol == "cooperative-sticky" and user_data and generation == NO_GENERATION:
        generation = _cooperative_generation(user_data)
    return MemberSubscription(
        member_id=member_id,
        topics=frozenset(decoded.topics),
        owned=owned,
        generation=generation,
        group_instance_id=group_instance_id,
        rack=decoded.rack_id,
    )


def encode_assignment(partitions: Iterable[TopicPartition]) -> bytes:
    topics = [ConsumerProtocolTopic(topic=topic, partitions=numbers) for topic, numbers in by_topic(partitions)]
    return encode_versioned(ConsumerProtocolAssignment(assigned_partitions=topics), _VERSION)


def decode_assignment(data: bytes) -> frozenset[TopicPartition]:
    """Decode an assignment. Empty input means no partitions. Raises DecodeError."""
    if not data:
        return frozenset()
    decoded = decode_versioned(ConsumerProtocolAssignment, data, newer=True)
    return _partitions((topic.topic, topic.partitions) for topic in decoded.assigned_partitions)


def encode_sticky_user_data(partitions: Iterable[TopicPartition], generation: int) -> bytes:
    topics = [StickyTopic(topic=topic, partitions=numbers) for topic, numbers in by_topic(partitions)]
    return encode_message(StickyUserData(previous_assignment=topics, generation=generation), _STICKY_VERSION)


def decode_sticky_user_data(data: bytes) -> tuple[frozenset[TopicPartition], int]:
    """Return (previous assignment, its generation). Undecodable data counts as no previous assignment."""
    for version in (_STICKY_VERSION, 0):
        try:
            decoded = decode_message(StickyUserData, version, data)
        except DecodeError:
            continue
        return _partitions((topic.topic, topic.partitions) for topic in decoded.previous_assignment), decoded.generation
    return frozenset(), NO_GENERATION


def encode_cooperative_user_data(generation: int) -> bytes:
    return encode_message(CooperativeUserData(generation=generation), 0)


def by_topic(partitions: Iterable[TopicPartition]) -> list[tuple[str, list[int]]]:
    """Group partitions into (topic, partition numbers), both sorted."""
    topics: dict[str, list[int]] = {}
    for partition in sorted(partitions):
        topics.setdefault(partition.topic, []).append(partition.partition)
    return list(topics.items())


def partitions_of(counts: Mapping[str, int], topics: Iterable[str]) -> list[TopicPartition]:
    """Return all existing partitions of `topics`, sorted."""
    return [TopicPartition(topic, number) for topic in sorted(topics) for number in range(counts.get(topic, 0))]


def _partitions(topics: Iterable[tuple[str, Iterable[int]]]) -> frozenset[TopicPartition]:
    return frozenset(TopicPartition(topic, number) for topic, numbers in topics for number in numbers)


def _cooperative_generation(data: bytes) -> int:
    try:
        return decode_message(CooperativeUserData, 0, data).generation
    except DecodeError:
        return NO_GENERATION
