"""The API of the pages for groups and transactions."""

import asyncio
import time
from dataclasses import asdict
from typing import Any, Final

from client.admin.admin import Admin, ConfigResource, ResourceType
from client.admin.group_offsets import group_offsets, set_group_offsets
from client.admin.groups import GroupListing
from client.admin.health import PartitionState, offline_coordinators_warning
from client.admin.transactions import OPEN_STATES
from client.config import CONSUMER_KEYS
from client.consumer.consumer import Consumer
from cluster.errors import KafkaError
from cluster.ids import TopicPartition
from cluster.metadata.topic_names import CONSUMER_OFFSETS, TRANSACTION_STATE
from tools.console.session import Session
from tools.http.arguments import Arguments, BadRequest
from tools.offset_search import offsets_at
from tools.positions import Position, PositionError, Since, parse_position
from tools.reports.groups import LagView, format_partitions, group_json, is_partial, lag_json, share_group_json, totals
from tools.reports.time_lag import oldest_unread_ages
from tools.search.scan import Offsets

#: Lists show at most this many groups or transactions, as each needs requests of its own.
_LISTED_MAX: Final = 100


async def list_groups(session: Session, arguments: Arguments) -> dict[str, Any]:
    admin, text = await session.reachable_admin(), arguments.text("filter", "").lower()
    groups = [group for group in await admin.list_groups() if text in group.group_id.lower()]
    snapshot = session.monitor.snapshot
    ends = {
        TopicPartition(row.topic, row.partition): row.high_watermark
        for row in (snapshot.partitions if snapshot else ())
        if row.high_watermark is not None and row.state is not PartitionState.OFFLINE
    }

    async def share_row(group: GroupListing) -> dict[str, Any]:
        progress = await admin.list_share_group_offsets(group.group_id)
        topics = sorted({each.partition.topic for each in progress})
        return totals(progress) | {"is_partial": is_partial(progress), "topics": topics}

    async def consumer_row(group: GroupListing) -> dict[str, Any]:
        committed = await admin.list_group_offsets(group.group_id)
        lags = [max(0, ends[key] - each.offset) for key, each in committed.items() if key in ends]
        topics = sorted({key.topic for key in committed})
        return {"lag": sum(lags) if lags else None, "is_partial": len(lags) < len(committed), "topics": topics}

    async def row(group: GroupListing) -> dict[str, Any]:
        is_share = group.type == "share"
        try:
            return asdict(group) | await (share_row if is_share else consumer_row)(group)
        except KafkaError:
            return asdict(group) | (totals([]) if is_share else {}) | {"lag": None, "is_partial": True, "topics": []}

    return {
        "total": len(groups),
        "groups": await asyncio.gather(*map(row, groups[:_LISTED_MAX])),
        "warning": await offline_coordinators_warning(admin, CONSUMER_OFFSETS),
    }


async def describe_group(session: Session, arguments: Arguments) -> dict[str, Any]:
    admin, name = await session.reachable_admin(), arguments.text("name")
    group = (await admin.describe_groups([name]))[name]
    if isinstance(group, KafkaError):
        raise group
    if group.type == "share":
        progress = await admin.list_share_group_offsets(name)
        return share_group_json(group, progress) | {"config": await _group_config(admin, name)}
    lags = await admin.group_lag(name)
    view = group_json(group, lags) | {"partitions": lag_json(LagView(group, tuple(lags), {}))["partitions"]}
    counted, topics = {each.partition for each in lags}, {each.partition.topic for each in lags}
    rows = session.monitor.snapshot.partitions if session.monitor.snapshot else ()
    if others := {TopicPartition(row.topic, row.partition) for row in rows if row.topic in topics} - counted:
        view["in_words"].append(f"the lag leaves out {format_partitions(others)}, where the group has no offset")
    return view


async def time_lag(session: Session, arguments: Arguments) -> dict[str, Any]:
    """Return the age in ms of a consumer group's oldest unread record in each `topic/partition` where that is known."""
    lags = await (await session.reachable_admin()).group_lag(arguments.text("name"))
    async with session.searches:
        ages = await oldest_unread_ages(session.config_for(CONSUMER_KEYS) | {"allow.auto.create.topics": False}, lags)
    return {"ages": {f"{key.topic}/{key.partition}": age_ms for key, age_ms in ages.items()}}


async def _group_config(admin: Admin, name: str) -> dict[str, str | None] | None:
    """Return the group's config, or None if the user may not read it."""
    resource = ConfigResource(ResourceType.GROUP, name)
    entries = (await admin.describe_configs([resource]))[resource]
    return None if isinstance(entries, KafkaError) else {entry.name: entry.value for entry in entries}


async def seek(session: Session, arguments: Arguments) -> dict[str, Any]:
    """Move a group's offsets in one topic, or in one `partition` of it. With `dry_run`, only return the new offsets.

    The `offsets` of such a preview take precedence over `to`, whose meaning changes with time and with new records.
    """
    admin, name, topic = session.admin, arguments.text("name"), arguments.text("topic")
    position = position_of(arguments, "to")
    async with Consumer(session.config_for(CONSUMER_KEYS), allow_auto_create_topics=False) as consumer:
        numbers = list((await consumer.partitions_for(topic)).partitions)
        if arguments.has("partition"):
            numbers = [arguments.number("partition", high=len(numbers) - 1)]
        ends = await consumer.end_offsets([TopicPartition(topic, number) for number in numbers])
        if previewed := arguments.offsets("offsets"):
            offsets = await _within_logs(consumer, {TopicPartition(topic, n): at for n, at in previewed.items()}, ends)
        else:
            offsets = await offsets_at(consumer, position, ends)
    group = (await admin.describe_groups([name]))[name]
    share = not isinstance(group, KafkaError) and group.type == "share"
    committed = await group_offsets(admin, name, share=share)
    if not arguments.flag("dry_run"):
        if not isinstance(group, KafkaError) and group.members:
            raise BadRequest("the group has members, which would keep their positions; stop them first")
        results = await set_group_offsets(admin, name, offsets, share=share)
        for error in results.values():
            if error is not None:
                raise error
    moves = [
        {"partition": key.partition, "from": committed[key].offset if key in committed else None, "to": offset}
        for key, offset in sorted(offsets.items())
    ]
    return {"moves": moves, "to_ms": position.timestamp_ms if isinstance(position, Since) else None}


async def _within_logs(consumer: Consumer, previewed: Offsets, ends: Offsets) -> dict[TopicPartition, int]:
    """An offset that has been deleted since the preview becomes the first one that exists."""
    if any(offset > ends.get(key, -1) for key, offset in previewed.items()):
        raise BadRequest("the topic has changed since the preview -> cancel, and preview again")
    beginnings = await consumer.beginning_offsets(list(previewed))
    return {key: max(offset, beginnings[key]) for key, offset in previewed.items()}


async def delete(session: Session, arguments: Arguments) -> dict[str, Any]:
    name = arguments.text("name")
    if (error := (await session.admin.delete_groups([name]))[name]) is not None:
        raise error
    return {}


async def open_transactions(session: Session, arguments: Arguments) -> dict[str, Any]:
    admin = await session.reachable_admin()
    listed = await admin.list_transactions(states=OPEN_STATES)
    described = await admin.describe_transactions([each.transactional_id for each in listed[:_LISTED_MAX]])
    rows = [
        asdict(each) | {"partitions": [f"{topic}/{number}" for topic, number in sorted(each.partitions)]}
        for each in described.values()
        if not isinstance(each, KafkaError) and each.state in OPEN_STATES
    ]
    warning = await offline_coordinators_warning(admin, TRANSACTION_STATE)
    return {"total": len(listed), "transactions": rows, "warning": warning}


def position_of(arguments: Arguments, name: str) -> Position:
    """Parse a position as the commands do, such as `beginning`, `42` or `10m`. Raises BadRequest."""
    try:
        return parse_position(arguments.text(name), round(time.time() * 1000))
    except (PositionError, ValueError) as error:
        raise BadRequest(str(error)) from None
