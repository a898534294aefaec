"""The API of the pages for groups and transactions."""

import time
from collections.abc import Callable
from dataclasses import asdict
from typing import Any, Final

from client.admin.admin import Admin, ConfigResource, ResourceType
from client.admin.group_offsets import group_offsets, set_group_offsets
from client.admin.groups import GroupDescription, GroupListing
from client.admin.health import offline_coordinators_warning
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
from tools.reports.group_lags import GroupLag, read_lag, read_lags
from tools.reports.groups import LagView, group_json, lag_json, share_group_json, totals
from tools.reports.time_lag import oldest_unread_ages
from tools.search.scan import Offsets

#: Lists show at most this many groups or transactions.
_LISTED_MAX: Final = 100
#: A list reads groups for this long, and reports the others as unread.
_LIST_TIMEOUT_MS: Final = 10_000
#: The list of topics names this many groups of each.
_NAMED_MAX: Final = 2
_ORDERS: Final[dict[str, Callable[[dict[str, Any]], Any]]] = {
    "Name": lambda row: row["group_id"],
    "State": lambda row: row["state"],
    # A consumer that is stuck before its first commit has a lower bound of 0.
    "Lag": lambda row: -1 if row["possible_lag"] is None else row["possible_lag"],
}


async def list_groups(session: Session, arguments: Arguments) -> dict[str, Any]:
    """Return the first groups that match `filter`, in the order of `sort`. With `topic`, only its groups and its lag.

    `unread` is the number of groups whose offsets could not be read. Whether those read `topic` is unknown.
    """
    admin, text = await session.reachable_admin(), arguments.text("filter", "").lower()
    topic = arguments.text("topic") if arguments.has("topic") else None
    # A coordinator that is offline during the listing may have a leader again afterwards, or the other way round.
    warning = await offline_coordinators_warning(admin, CONSUMER_OFFSETS)
    listed = [each for each in await admin.list_groups(timeout_ms=_LIST_TIMEOUT_MS) if text in each.group_id.lower()]
    warning = warning or await offline_coordinators_warning(admin, CONSUMER_OFFSETS)
    lags = await read_lags(admin, listed, _LIST_TIMEOUT_MS, topic=topic)
    rows = [
        _row(each, lag)
        for each in listed
        if (lag := lags.get(each.group_id)) is not None and (topic is None or isinstance(lag, GroupLag))
    ]
    readers: dict[str, list[str]] = {}
    for row in rows:
        for name in row["topics"]:
            readers.setdefault(name, []).append(row["group_id"])
    if (order := _ORDERS.get(arguments.text("sort", ""))) is not None:
        rows.sort(key=order, reverse=arguments.flag("descending"))
    return {
        "total": len(rows),
        "groups": rows[:_LISTED_MAX],
        "unread": sum(isinstance(each, KafkaError) for each in lags.values()),
        "partial": sum(row["is_partial"] for row in rows),
        "by_topic": {name: {"total": len(names), "groups": names[:_NAMED_MAX]} for name, names in readers.items()},
        "warning": warning,
    }


def _row(group: GroupListing, lag: GroupLag | KafkaError) -> dict[str, Any]:
    is_share = group.type == "share"
    if isinstance(lag, KafkaError):
        unknown: dict[str, Any] = {"lag": None, "lag_max": None, "possible_lag": None, "is_partial": True, "topics": []}
        return asdict(group) | (totals([]) if is_share else {}) | unknown
    counts = totals(lag.progress) if is_share else {"lag": lag.total}
    bounds = {"lag_max": lag.total_max, "possible_lag": lag.possible_total, "is_partial": lag.is_partial}
    return asdict(group) | counts | bounds | {"topics": sorted(lag.topics)}


async def describe_group(session: Session, arguments: Arguments) -> dict[str, Any]:
    admin, name = await session.reachable_admin(), arguments.text("name")
    group, lag = await _group_with_lag(admin, name)
    bound = {"lag_max": lag.total_max}
    if group.type == "share":
        config = await _group_config(admin, name)
        return share_group_json(group, lag.progress, lag.left_out) | bound | {"config": config}
    partitions = lag_json(LagView(group, lag.lags, {}))["partitions"]
    return group_json(group, lag.lags, lag.left_out) | bound | {"partitions": partitions}


async def time_lag(session: Session, arguments: Arguments) -> dict[str, Any]:
    """Return the age in ms of a consumer group's oldest unread record in each `topic/partition` where that is known."""
    _, lag = await _group_with_lag(await session.reachable_admin(), arguments.text("name"))
    async with session.searches:
        config = session.config_for(CONSUMER_KEYS) | {"allow.auto.create.topics": False}
        ages = await oldest_unread_ages(config, lag.lags)
    return {"ages": {f"{key.topic}/{key.partition}": age_ms for key, age_ms in ages.items()}}


async def _group_with_lag(admin: Admin, name: str) -> tuple[GroupDescription, GroupLag]:
    if isinstance(group := (await admin.describe_groups([name]))[name], KafkaError):
        raise group
    return group, await read_lag(admin, group, _LIST_TIMEOUT_MS)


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
    settings = {"auto.offset.reset": "none", "isolation.level": "read_uncommitted"}
    async with Consumer(session.config_for(CONSUMER_KEYS) | settings, allow_auto_create_topics=False) as consumer:
        numbers = list((await consumer.partitions_for(topic)).partitions)
        if arguments.has("partition"):
            numbers = [arguments.number("partition", high=len(numbers) - 1)]
        ends = await consumer.end_offsets([TopicPartition(topic, number) for number in numbers])
        starts = await consumer.beginning_offsets(list(ends))
        if previewed := arguments.offsets("offsets"):
            offsets = _within_logs({TopicPartition(topic, n): at for n, at in previewed.items()}, starts, ends)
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
    old = {key: committed[key].offset if key in committed else None for key in offsets}
    distances = [_distance(old[key], offset, starts[key], ends[key]) for key, offset in offsets.items()]
    return {
        "moves": [{"partition": key.partition, "from": old[key], "to": at} for key, at in sorted(offsets.items())],
        "to_ms": position.timestamp_ms if isinstance(position, Since) else None,
        "skipped": sum(each for each in distances if each > 0),
        "repeated": -sum(each for each in distances if each < 0),
    }


def _distance(old: int | None, new: int, start: int, end: int) -> int:
    """Count only the offsets that the log holds. A group without an offset has read none of them."""
    before, after = (min(max(offset, start), end) for offset in (old or 0, new))
    return after - before


def _within_logs(previewed: Offsets, starts: Offsets, ends: Offsets) -> dict[TopicPartition, int]:
    """An offset that has been deleted since the preview becomes the first one that exists."""
    if any(offset > ends.get(key, -1) for key, offset in previewed.items()):
        raise BadRequest("the topic has changed since the preview -> cancel, and preview again")
    return {key: max(offset, starts[key]) for key, offset in previewed.items()}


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
    ended = sum(not isinstance(each, KafkaError) for each in described.values()) - len(rows)
    return {"total": len(listed) - ended, "transactions": rows, "warning": warning}


def position_of(arguments: Arguments, name: str) -> Position:
    """Parse a position as the commands do, such as `beginning`, `42` or `10m`. Raises BadRequest."""
    try:
        return parse_position(arguments.text(name), round(time.time() * 1000))
    except (PositionError, ValueError) as error:
        raise BadRequest(str(error)) from None
