"""kafka-topics. Scripts read its output, so the lines are those of Kafka's tool."""

import argparse
import os
import re
from collections.abc import Iterable, Iterator, Sequence
from typing import TypeVar

from blumfeld import (
    Admin,
    ConfigEntry,
    ConfigResource,
    ConfigSource,
    ErrorCode,
    KafkaError,
    NewTopic,
    ResourceType,
    TopicMetadata,
)

from .options import Parser, ToolError, client_settings, internal, pairs

T = TypeVar("T")

#: This file exists in the container of a node.
_NODE_FILE = internal("cli.container.__main__").HEALTH_FILE
_OPEN_TIMEOUT_MS = 10_000


def parse(arguments: Sequence[str]) -> argparse.Namespace:
    parser = Parser("kafka-topics", "topic")
    parser.add_connection()
    parser.add_argument("--zookeeper", help="only in the container of a broker that has this zookeeper.connect")
    actions = parser.add_mutually_exclusive_group(required=True)
    for action in ("create", "list", "describe", "alter", "delete"):
        actions.add_argument(f"--{action}", action="store_true")
    parser.add_argument("--topic", help="a regular expression, except with --create")
    parser.add_argument("--partitions", type=int)
    parser.add_argument("--replication-factor", type=int)
    parser.add_argument("--config", action="append", default=[])
    for flag in ("--if-exists", "--if-not-exists", "--exclude-internal"):
        parser.add_argument(flag, action="store_true")
    options = parser.parse_args(arguments)
    if not (options.topic or options.list or options.describe):
        parser.error("--topic is missing")
    if options.alter and options.partitions is None:
        parser.error("--partitions is missing")
    if not options.create and (options.config or options.replication_factor is not None):
        parser.error("--config and --replication-factor need --create")
    if any(number is not None and number < 1 for number in (options.partitions, options.replication_factor)):
        parser.error("--partitions and --replication-factor must be at least 1")
    if options.zookeeper and not options.bootstrap_server:
        options.bootstrap_server = _own_broker(options.zookeeper)
    return options


def _own_broker(zookeeper: str) -> str:
    if zookeeper not in (os.environ.get("KAFKA_ZOOKEEPER_CONNECT"), os.environ.get("KAFKA_CFG_ZOOKEEPER_CONNECT")):
        raise ToolError("replace --zookeeper by --bootstrap-server with the address of a broker, as since Kafka 3")
    with open(_NODE_FILE) as file:
        return f"{file.readline().strip()}:{file.readline().strip()}"


def _may_be_health_check(options: argparse.Namespace) -> bool:
    """A set-up container relies on the tool to wait for the broker, but health checks that wait would pile up."""
    return (options.list or options.describe) and os.path.exists(_NODE_FILE)


async def main(arguments: Sequence[str]) -> int:
    options = parse(arguments)
    async with Admin(client_settings(options)) as admin:
        try:
            if _may_be_health_check(options):
                await admin.open(_OPEN_TIMEOUT_MS)
            await (_create(admin, options) if options.create else _act_on_matches(admin, options))
        except (KafkaError, ToolError) as error:
            print(f"Error while executing topic command : {error}")
            return 1
    return 0


async def _create(admin: Admin, options: argparse.Namespace) -> None:
    topic = NewTopic(
        name=options.topic,
        partitions=options.partitions or -1,
        replication_factor=options.replication_factor or -1,
        configs=pairs(options.config, "--config"),
    )
    try:
        await admin.create_topic(topic)
    except KafkaError as error:
        if error.code is not ErrorCode.TOPIC_ALREADY_EXISTS:
            raise
        if not options.if_not_exists:
            raise ToolError(f"Topic '{topic.name}' already exists.") from None
    else:
        print(f"Created topic {topic.name}.")


async def _act_on_matches(admin: Admin, options: argparse.Namespace) -> None:
    pattern = topic_pattern(options.topic or ".*")
    topics = await admin.list_topics(internal=not options.exclude_internal)
    topics = [each for each in topics if pattern.fullmatch(each.name)]
    if options.list:
        print("\n".join(each.name for each in topics))
    elif not topics:
        if options.topic and not options.if_exists:
            raise ToolError(f"Topic '{options.topic}' does not exist as expected")
    elif options.delete:
        for result in (await admin.delete_topics([each.name for each in topics])).values():
            _checked(result)
    elif options.alter:
        for each in topics:
            await admin.create_partitions(each.name, options.partitions)
    else:
        resources = [ConfigResource(ResourceType.TOPIC, each.name) for each in topics]
        configs = await admin.describe_configs(resources)
        for topic, resource in zip(topics, resources, strict=True):
            print("\n".join(_description(topic, _checked(configs[resource]))))


def topic_pattern(text: str) -> re.Pattern[str]:
    """As in Kafka, a comma separates alternatives, and spaces and outer quotes do not count."""
    try:
        return re.compile(text.replace(" ", "").replace(",", "|").strip("\"'"))
    except re.error as error:
        raise ToolError(f"{text} is an invalid regular expression: {error}") from None


def _checked(result: T | KafkaError) -> T:
    if isinstance(result, KafkaError):
        raise result
    return result


def _description(topic: TopicMetadata, entries: Iterable[ConfigEntry]) -> Iterator[str]:
    configs = ",".join(f"{each.name}={each.value}" for each in entries if each.source is not ConfigSource.DEFAULT)
    yield (
        f"Topic: {topic.name}\tTopicId: {internal('cluster.ids').format_uuid(topic.topic_id)}"
        f"\tPartitionCount: {len(topic.partitions)}\tReplicationFactor: {len(topic.partitions[0].replicas)}"
        f"\tConfigs: {configs}"
    )
    for each in topic.partitions.values():
        replicas, isr = (",".join(map(str, ids)) for ids in (each.replicas, each.isr))
        leader = "none" if each.leader_id < 0 else each.leader_id
        # Kafka's tool prints N/A, too, if it has only a Metadata response.
        yield (
            f"\tTopic: {topic.name}\tPartition: {each.partition}\tLeader: {leader}\tReplicas: {replicas}\tIsr: {isr}"
            "\tElr: N/A\tLastKnownElr: N/A"
        )
