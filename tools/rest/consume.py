"""The routes of consumer instances, as in Confluent's v2."""

import uuid
from collections.abc import Awaitable, Callable
from dataclasses import replace
from functools import wraps
from typing import Any, Final
from urllib.parse import quote

from client.arguments import INT64_MAX
from client.config import Setting, consumer_config
from client.consumer.consumer import Consumer
from client.network.client import Cluster
from client.offsets import OffsetAndMetadata
from cluster.config.values import ConfigError
from cluster.errors import KafkaError
from cluster.ids import TopicPartition
from cluster.metadata.linear_patterns import LinearPattern, PatternError
from cluster.metadata.topic_names import check_topic_name
from tools.http.arguments import INT32_MAX, Arguments, BadRequest
from tools.rest.call import RESPONDED, Call, Json, existing_partition
from tools.rest.errors import Code, RestError
from tools.rest.fields import check_fields, objects_of
from tools.rest.formats import FORMATS, formats_in, from_instant, media_type
from tools.rest.instance import Instance
from tools.rest.instances import InstanceKey
from tools.rest.reads import TIMEOUT_MS, TIMEOUT_MS_MAX, passes_undecodable, sender_of, signed_parameter, timeout_s_of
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
_SETTINGS: Final = (
    "name",
    "id",
    "format",
    "key.format",
    "consumer.request.timeout.ms",
    *_CONSUMER_SETTINGS,
    *_AUTOMATIC_COMMITS,
    # Karapace's callers send this. It changes no data, and is ignored.
    "topic.metadata.refresh.interval.ms",
)
_ALIASES: Final = {"requestWaitMs": "consumer.request.timeout.ms", "responseMinBytes": "fetch.min.bytes"}
_PARTITION_FIELDS: Final = ("topic", "partition")


def _key(call: Call, name: str | None = None) -> InstanceKey:
    return InstanceKey(call.caller.user, call.path["group"], call.path["instance"] if name is None else name)


def _on_instance(handle: Callable[[Call, Instance], Awaitable[Any]]) -> Callable[[Call], Awaitable[Any]]:
    @wraps(handle)
    async def handler(call: Call) -> Any:
        async with call.instances.using(_key(call)) as instance:
            return await handle(call, instance)

    return handler


async def create_instance(call: Call) -> Json:
    fields = {_ALIASES.get(name, name): _as_text(value) for name, value in (await call.exchange.json()).items()}
    try:
        check_fields(fields, _SETTINGS, "an instance")
        given = Arguments(fields)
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
        settings = call.caller.consumer_settings(settings | {"group.id": key.group})
        config = consumer_config(settings)
    except (BadRequest, ConfigError) as error:
        raise RestError(Code.INVALID_CONSUMER_SETTING, str(error)) from None

    def create() -> Instance:
        cluster = Cluster(config)
        consumer: Consumer = Consumer(settings, cluster=cluster)
        return Instance(consumer, cluster, config, rendering, commits_automatically=is_automatic, timeout_ms=timeout_ms)

    call.instances.add(key, create)
    path = f"/consumers/{quote(key.group, safe='')}/instances/{quote(key.name, safe='')}"
    return {"instance_id": key.name, "base_uri": call.exchange.base_url + path}


def _as_text(value: Any) -> Any:
    """Callers send settings as strings, and as numbers and booleans."""
    return str(value).lower() if isinstance(value, int) else value


@_on_instance
async def delete_instance(call: Call, instance: Instance) -> None:
    # The last response may have been lost, so only what earlier reads have confirmed is committed.
    await instance.wait_for_automatic_commit()
    await call.instances.remove(_key(call))


@_on_instance
async def subscribe(call: Call, instance: Instance) -> None:
    fields = await call.exchange.json()
    check_fields(fields, ("topics", "topic_pattern"), "a subscription")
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
    await instance.assign(await _listed_partitions(call))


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
    # As in Confluent's proxy, 0 stands for the default.
    has_timeout = signed_parameter(exchange, "timeout") > 0
    timeout_s = timeout_s_of(exchange, 0) if has_timeout else instance.timeout_ms / 1000
    send = sender_of(call, reader, rendering)
    if instance.topics is None and not instance.consumer.assignment:
        raise RestError(Code.WRONG_STATE, "the instance reads no partition -> POST its subscription or assignments")
    # The reads of a caller that gives up and tries again must not pile up.
    if exchange.is_connected:
        instance.on_read()
        await instance.match_topics(call.caller.admin)
        await instance.commit_if_automatic(_COMMIT_WAIT_S)
    if not has_timeout:
        await _wait_until_joined(call, instance)
    await reader.wait_until(lambda: instance.has_records or not exchange.is_connected, timeout_s)
    await instance.hand_out(send)
    return RESPONDED


async def _wait_until_joined(call: Call, instance: Instance) -> None:
    if instance.topics:
        await instance.reader.wait_until(lambda: instance.has_joined or not call.exchange.is_connected, JOIN_TIMEOUT_S)


async def commit(call: Call) -> list[Json]:
    # The request may have to wait for a read, whose records the caller cannot have handled.
    on_arrival = call.instances.find(_key(call)).reader.positions(counts_in_transit=True)
    async with call.instances.using(_key(call)) as instance:
        await _commit(call, instance, on_arrival)
    return []


async def _commit(call: Call, instance: Instance, on_arrival: dict[TopicPartition, int]) -> None:
    fields = await call.exchange.json()
    check_fields(fields, ("offsets",), "a commit")
    if items := objects_of(Arguments(fields), "offsets", (*_PARTITION_FIELDS, "offset", "metadata")):
        # As in Confluent's proxy, each offset is that of the last record that was handled.
        offsets = [
            OffsetAndMetadata(each.number("offset", high=INT64_MAX - 1) + 1, each.text("metadata", ""))
            for each in items
        ]
        partitions = await _existing(call, items)
        await _wait_until_joined(call, instance)
        await instance.commit(dict(zip(partitions, offsets, strict=True)))
    elif fields.get("offsets") is None:
        await instance.commit_sent(on_arrival)


@_on_instance
async def get_offsets(call: Call, instance: Instance) -> Json:
    partitions = await _listed_partitions(call)
    found = await instance.consumer.committed(partitions or instance.consumer.assignment)
    offsets = [
        {**partition._asdict(), "offset": each.offset, "metadata": each.metadata}
        for partition, each in sorted(found.items())
        if each is not None
    ]
    return {"offsets": offsets}


@_on_instance
async def seek(call: Call, instance: Instance) -> None:
    fields = await call.exchange.json()
    check_fields(fields, ("offsets", "timestamps"), "the body")
    if not fields:
        raise BadRequest('the body needs "offsets" or "timestamps", a list of objects with "topic" and "partition"')
    items = objects_of(Arguments(fields), "offsets", (*_PARTITION_FIELDS, "offset", "metadata"))
    offsets = {_partition(each): each.number("offset") for each in items}
    if items := objects_of(Arguments(fields), "timestamps", (*_PARTITION_FIELDS, "timestamp", "metadata")):
        times_ms = [from_instant(each.text("timestamp")) for each in items]
        partitions = await _existing(call, items)
        # The ends come first, so that a record that is written meanwhile is not skipped.
        offsets |= await instance.consumer.end_offsets(partitions)
        found = await instance.consumer.offsets_for_times(dict(zip(partitions, times_ms, strict=True)))
        offsets |= {partition: each.offset for partition, each in found.items() if each is not None}
    await _wait_until_joined(call, instance)
    instance.seek(offsets)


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
    partitions = await _listed_partitions(call, is_required=True)
    await _wait_until_joined(call, instance)
    instance.seek(await look_up(partitions or sorted(instance.consumer.assignment)))


async def _listed_partitions(call: Call, *, is_required: bool = False) -> list[TopicPartition]:
    fields = await call.exchange.json()
    check_fields(fields, ("partitions",), "the body")
    if is_required and fields.get("partitions") is None:
        raise BadRequest('the body needs "partitions", a list of objects with "topic" and "partition", or [] for all')
    return await _existing(call, objects_of(Arguments(fields), "partitions", _PARTITION_FIELDS))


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
