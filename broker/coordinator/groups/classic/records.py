"""The record of a classic group, in Kafka's format: conversion to and from `GroupMetadataValue`.

The record keeps each member's metadata only for the chosen protocol. Its other protocols are learned when it rejoins.
Source: KIP-345 (instance ids in v3), KIP-211 (the time of the last state change in v2).
"""

from collections.abc import Iterable, Mapping
from contextlib import suppress
from copy import copy
from typing import Final

from broker.coordinator.effects import Record
from broker.coordinator.groups.classic.members import Member, Members, SupportedProtocol
from cluster.wire.codec import decode_versioned, encode_versioned
from cluster.wire.messages.consumer_protocol import ConsumerProtocolAssignment, ConsumerProtocolSubscription
from cluster.wire.messages.internal_records import GroupMetadataKey, GroupMetadataValue, MemberMetadata
from cluster.wire.primitives import DecodeError

_KEY_VERSION: Final = 2
_VALUE_VERSION: Final = 3
_VALUE_VERSION_WITH_TAGS: Final = 4


def group_key(group_id: str) -> bytes:
    return encode_versioned(GroupMetadataKey(group=group_id), _KEY_VERSION)


def group_record(group_id: str, value: GroupMetadataValue) -> Record:
    version = _VALUE_VERSION_WITH_TAGS if value.metadata_hash else _VALUE_VERSION
    return Record(group_key(group_id), encode_versioned(value, version))


def group_tombstone(group_id: str) -> Record:
    return Record(group_key(group_id), None)


def members_to_values(
    members: Members, protocol: str | None, assignments: Mapping[str, bytes] | None = None
) -> list[MemberMetadata]:
    """Convert the members for a record, with `assignments` by member id or else their current ones."""
    return [
        MemberMetadata(
            member_id=member.member_id,
            group_instance_id=member.instance_id,
            client_id=member.client_id,
            client_host=member.client_host,
            rebalance_timeout=member.rebalance_timeout_ms,
            session_timeout=member.session_timeout_ms,
            subscription=member.metadata(protocol),
            assignment=member.assignment if assignments is None else assignments.get(member.member_id, b""),
        )
        for member in members
    ]


def values_to_members(value: GroupMetadataValue) -> Members:
    """Restore the members from a record."""
    members = Members()
    for item in value.members:
        members.add(
            Member(
                member_id=item.member_id,
                instance_id=item.group_instance_id,
                client_id=item.client_id,
                client_host=item.client_host,
                # Version 0 has no rebalance timeout.
                rebalance_timeout_ms=item.session_timeout if item.rebalance_timeout == -1 else item.rebalance_timeout,
                session_timeout_ms=item.session_timeout,
                protocols=(SupportedProtocol(value.protocol or "", item.subscription),),
                assignment=item.assignment,
            )
        )
    if value.leader is None or value.leader in members:
        members.leader_id = value.leader
    return members


def with_current_static_ids(value: GroupMetadataValue, members: Members) -> GroupMetadataValue | None:
    """Return `value` with the ids that its static members have in `members`, or None if no id has changed."""
    updated, items = copy(value), [copy(item) for item in value.members]
    for item in items:
        member = None if item.group_instance_id is None else members.static_member(item.group_instance_id)
        if member is not None:
            if value.leader == item.member_id:
                updated.leader = member.member_id
            item.member_id = member.member_id
    updated.members = items
    return None if items == list(value.members) else updated


def subscribed_topics(members: Iterable[Member], protocol: str | None) -> frozenset[str] | None:
    """Return the topics that the consumers subscribe to, or None if any subscription cannot be decoded."""
    topics: set[str] = set()
    for member in members:
        try:
            subscription = decode_versioned(ConsumerProtocolSubscription, member.metadata(protocol), newer=True)
        except DecodeError:
            return None
        topics.update(subscription.topics)
    return frozenset(topics)


def assigned_partitions(members: Members) -> set[tuple[str, int]]:
    """Return the partitions in those assignments that can be decoded."""
    found: set[tuple[str, int]] = set()
    for member in members:
        with suppress(DecodeError):
            rows = decode_versioned(ConsumerProtocolAssignment, member.assignment, newer=True).assigned_partitions
            found.update((row.topic, number) for row in rows for number in row.partitions)
    return found
