"""The routes of consumer instances, as in Confluent's v2."""

import uuid
from collections.abc import Awaitable, Callable, Collection
from dataclasses import replace
from functools import wraps
from typing import Any, Final
from urllib.parse import quote

from client.arguments import INT64_MAX
from client.config import Setting
from client.offsets import OffsetAndMetadata
from cluster.config.values import ConfigError
from cluster.errors import KafkaError
from cluster.ids import TopicPartition
from cluster.metadata.linear_patterns import LinearPattern, PatternError
from cluster.metadata.topic_names import check_topic_name
from tools.http.arguments import INT32_MAX, Arguments, BadRequest
from tools.rest.call import RESPONDED, Call, Json, existing_partition
from tools.rest.errors import Code, RestError
from tools.rest.formats import FORMATS, formats_in, media_type
from tools.rest.instances import Instance, InstanceKey
from tools.rest.reads import TIMEOUT_MS, TIMEOUT_MS_MAX, passes_undecodable, send_records, timeout_s_of
from tools.rest.rendering import Rendering

#: How long a request without a timeout of its own waits for the group's first assignment.
JOIN_TIMEOUT_S: Final = 15.0
#: How long a read waits for its automatic commit.
_COMMIT_WAIT_S: Final = 1.0
_NAME_CHARS_MAX: Final = 255
_PATTERN_CHARS_MAX: Final = 1000
#: The names of Confluent's first API.
_RESET_POLICIES: Final = {"smallest": "earliest", "largest": "latest"}
_CONSUMER_SETTINGS: Final = ("auto.offset.reset", "fetch.min.bytes", "isolation.level")
_AUTOMATIC_COMMITS: Final = ("auto.commit.enable", "enable.auto.commit")


def _key(call: Call, name: str | None = None) -> InstanceKey:
    return InstanceKey(call.caller.user, call.path["group"], call.path["instance"] if name is None else name)


def _on_instance(handle: Callable[[Call, Instance], Awaitable[Any]]) -> Callable[[Call], Awaitable[Any]]:
    @wraps(handle)
    async def handler(call: Call) -> Any:
        async with call.instances.using(_key(call)) as instance:
            return await handle(call, instance)

    return handler


async def create_instance(call: Call) -> Json:
    fields = await call.exchange.json()
    try:
        given = Arguments({name: _as_text(value) for name, value in fields.items()})
        key = _key(call, given.text("name", given.text("id", f"rest-consumer-{uuid.uuid4()}")))
        if max(len(key.group), len(key.name)) > _NAME_CHARS_MAX or key.name in (".", ".."):
            raise BadRequest(f"the names of the group and the instance may have {_NAME_CHARS_MAX} characters")
        formats = Arguments({name: given.text(name, "").lower() for name in ("format", "key.format")})
        key_format = formats.choice("key.format", FORMATS) if formats.has("key.format") else None
        rendering = Rendering(formats.choice("format", FORMATS, "binary"), key_format)
        is_automatic = all(given.choice(name, ("true", "false"), "true") == "true" for name in _AUTOMATIC_COMMITS)
        timeout_ms = min(given.number("consumer.request.timeout.ms", TIMEOUT_MS), TIMEOUT_MS_MAX)
        settings: dict[str, Setting] = {name: given.text(name) for name in _CONSUMER_SETTINGS if given.has(name)}
        if given.has("auto.offset.reset"):
            settings["auto.offset.reset"] = _RESET_POLICIES.get(policy := given.text("auto.offset.reset"), policy)
        if settings.get("fetch.min.bytes") == "-1":
            del settings["fetch.min.bytes"]
        call.instances.check_new(key)
        cluster = call.caller.new_cluster()
        consumer = call.caller.new_consumer(settings | {"group.id": key.group}, cluster)
    except (BadRequest, ConfigError) as error:
        raise RestError(Code.INVALID_CONSUMER_SETTING, str(error)) from None
    instance = Instance(consumer, cluster, rendering, commits_automatically=is_automatic, timeout_ms=timeout_ms)
    call.instances.add(key, instance)
    path = f"/consumers/{quote(key.group, safe='')}/instances/{quote(key.name, safe='')}"
    return {"instance_id": key.name, "base_uri": call.exchange.base_url + path}


def _as_text(value: Any) -> Any:
    """Callers send settings as strings, and as numbers and booleans."""
    return str(value).lower() if isinstance(value, int) else value


@_on_instance
async def delete_instance(call: Call, instance: Instance) -> None:
    await instance.commit_if_automatic()
    await call.instances.remove(_key(call))


@_on_instance
async def subscribe(call: Call, instance: Instance) -> None:
    fields = await call.exchange.json()
    topics, arguments = fields.get("topics"), Arguments(fields)
    if arguments.has("topic_pattern") and not topics:
        await instance.subscribe(_pattern(arguments.text("topic_pattern")), call.caller.admin)
        return
    if arguments.has("topic_pattern") or not isinstance(topics, list) or not topics:
        raise BadRequest('a subscription needs either "topics", a list of names, or "topic_pattern"')
    for topic in topics:
        check_topic_name(topic if isinstance(topic, str) else "")
    await instance.subscribe(sorted(set(topics)), call.caller.admin)


def _pattern(text: str) -> LinearPattern:
    if len(text) > _PATTERN_CHARS_MAX:
        raise BadRequest(f"topic_pattern may have {_PATTERN_CHARS_MAX} characters")
    try:
        return LinearPattern(text)
    except PatternError as error:
        raise BadRequest(f"topic_pattern: {error}") from None


@_on_instance
async def get_subscription(call: Call, instance: Instance) -> Json:
    return {"topics": instance.topics or []}


@_on_instance
async def unsubscribe(call: Call, instance: Instance) -> None:
    await instance.unsubscribe()


@_on_instance
async def assign(call: Call, instance: Instance) -> None:
    await instance.assign(await _existing(call, (await call.arguments()).objects("partitions")))


@_on_instance
async def get_assignments(call: Call, instance: Instance) -> Json:
    return {"partitions": [each._asdict() for each in sorted(instance.consumer.assignment)]}


@_on_instance
async def read(call: Call, instance: Instance) -> object:
    exchange, rendering, reader = call.exchange, instance.rendering, instance.reader
    accepted = formats_in(exchange.headers.get("accept", ""))
    if accepted and rendering.value_format not in accepted:
        cure = f"send Accept: {media_type(rendering.value_format)}"
        raise RestError(Code.WRONG_FORMAT, f"the instance has the format {rendering.value_format} -> {cure}")
    rendering = replace(rendering, passes_undecodable=passes_undecodable(exchange))
    timeout_s = timeout_s_of(exchange, instance.timeout_ms)
    if instance.topics is None and not instance.consumer.assignment:
        raise RestError(Code.WRONG_STATE, "the instance reads no partition -> POST its subscription or assignments")
    # The reads of a caller that gives up and tries again must not pile up.
    if exchange.is_connected:
        await instance.match_topics(call.caller.admin)
        await instance.commit_if_automatic(_COMMIT_WAIT_S)
    if not exchange.query.has("timeout"):
        await _wait_until_joined(call, instance)
    await send_records(call, reader, rendering, timeout_s)
    return RESPONDED


async def _wait_until_joined(call: Call, instance: Instance) -> None:
    reader = instance.reader
    if instance.topics:
        await reader.wait_until(lambda: reader.has_joined or not call.exchange.is_connected, JOIN_TIMEOUT_S)


async def commit(call: Call) -> None:
    # The request may have to wait for a read, whose records the caller cannot have handled.
    on_arrival = call.instances.find(_key(call)).reader.positions(counts_in_transit=True)
    async with call.instances.using(_key(call)) as instance:
        await _commit(call, instance, on_arrival)


async def _commit(call: Call, instance: Instance, on_arrival: dict[TopicPartition, int]) -> None:
    fields = await call.exchange.json()
    if fields and "offsets" not in fields:
        raise BadRequest('the body needs "offsets". Without a body, all records that were sent are committed')
    if items := Arguments(fields).objects("offsets"):
        # As in Confluent's proxy, each offset is that of the last record that was handled.
        offsets = [
            OffsetAndMetadata(each.number("offset", high=INT64_MAX - 1) + 1, each.text("metadata", ""))
            for each in items
        ]
        partitions = await _existing(call, items)
        await _wait_until_joined(call, instance)
        await instance.cancel_automatic_commit()
        await instance.consumer.commit(dict(zip(partitions, offsets, strict=True)))
    elif fields.get("offsets") is None:
        await instance.cancel_automatic_commit()
        await instance.commit_sent(on_arrival)


@_on_instance
async def get_offsets(call: Call, instance: Instance) -> Json:
    partitions = await _existing(call, (await call.arguments()).objects("partitions"))
    found = await instance.consumer.committed(partitions or instance.consumer.assignment)
    offsets = [
        {**partition._asdict(), "offset": each.offset, "metadata": each.metadata}
        for partition, each in sorted(found.items())
        if each is not None
    ]
    return {"offsets": offsets}


@_on_instance
async def seek(call: Call, instance: Instance) -> None:
    items = (await call.arguments()).objects("offsets")
    offsets = {_partition(each): each.number("offset") for each in items}
    await _before_seek(call, instance, offsets, "offsets")
    for partition, offset in offsets.items():
        instance.consumer.seek(partition, offset)


@_on_instance
async def seek_to_beginning(call: Call, instance: Instance) -> None:
    await _seek_to(call, instance, instance.consumer.beginning_offsets)


@_on_instance
async def seek_to_end(call: Call, instance: Instance) -> None:
    await _seek_to(call, instance, instance.consumer.end_offsets)


async def _seek_to(
    call: Call, instance: Instance, look_up: Callable[[list[TopicPartition]], Awaitable[dict[TopicPartition, int]]]
) -> None:
    """Look the offsets up now, so that a record that is written after the response lies after the end."""
    partitions = await _existing(call, (await call.arguments()).objects("partitions"))
    offsets = await look_up(partitions)
    await _before_seek(call, instance, offsets, "partitions")
    for partition, offset in offsets.items():
        instance.consumer.seek(partition, offset)


async def _before_seek(call: Call, instance: Instance, partitions: Collection[TopicPartition], field: str) -> None:
    if not partitions:
        raise BadRequest(f'the body needs "{field}", a list of objects with "topic" and "partition"')
    await _wait_until_joined(call, instance)
    if others := sorted(set(partitions) - instance.consumer.assignment):
        raise RestError(Code.WRONG_STATE, f"{others[0].topic}/{others[0].partition} is not assigned to the instance")
    instance.reader.forget(partitions)


def _partition(item: Arguments) -> TopicPartition:
    check_topic_name(topic := item.text("topic"))
    return TopicPartition(topic, item.number("partition", high=INT32_MAX))


async def _existing(call: Call, items: list[Arguments]) -> list[TopicPartition]:
    partitions = list(map(_partition, items))
    topics = await call.caller.admin.describe_topics({each.topic for each in partitions}) if partitions else {}
    for each in partitions:
        if isinstance(topic := topics[each.topic], KafkaError):
            raise topic
        existing_partition(topic, each.partition)
    return partitions
