"""Gives each selected topic of the source a read-only copy with the same partitions and config."""

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from client.admin.admin import AlterOperation, ConfigChange, ConfigResource, NewTopic, ResourceType
from client.backup.calls import BackupAdmin
from client.backup.manifest import user_topics
from client.backup.restore import in_requests, without_local_keys
from client.errors import failure
from client.mirror.errors import MirrorError
from client.mirror.options import MirrorOptions
from client.network.retry import Deadline
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import format_uuid
from cluster.metadata.image import MetadataImage, TopicImage
from cluster.metadata.mirroring import MIRROR_SOURCE, MirrorSource, is_read_only, source_of

_POLL_INTERVAL_S: Final = 0.1
#: The errors with which the destination refuses one topic, while the others can be copied.
_REFUSALS: Final = (
    ErrorCode.INVALID_CONFIG,
    ErrorCode.INVALID_PARTITIONS,
    ErrorCode.INVALID_REPLICATION_FACTOR,
    ErrorCode.INVALID_TOPIC_EXCEPTION,
    ErrorCode.POLICY_VIOLATION,
)


@dataclass(slots=True)
class TopicPlan:
    """The selected topics, by their state at the destination."""

    #: The source's topics that have no copy yet.
    missing: list[TopicImage] = field(default_factory=list)
    #: Each topic of the source with its read-only copy.
    mirrored: list[tuple[TopicImage, TopicImage]] = field(default_factory=list)
    switched: list[str] = field(default_factory=list)
    #: The names that other topics have at the destination.
    taken: set[str] = field(default_factory=set)
    #: Why a copy cannot follow its source, by topic.
    problems: dict[str, str] = field(default_factory=dict)

    @property
    def is_switched(self) -> bool:
        return bool(self.switched) and not (self.missing or self.mirrored or self.problems)


def plan_topics(source: MetadataImage, destination: MetadataImage, options: MirrorOptions) -> TopicPlan:
    plan = TopicPlan()
    for topic in user_topics(source):
        name = topic.name
        if not options.topics.matches(name):
            continue
        copy, state = destination.topic(name), destination.mirror_state(name)
        origin = source_of(state)
        if copy is None:
            plan.missing.append(topic)
        elif origin is None or origin.cluster_id != source.cluster_id:
            plan.taken.add(name)
        elif not is_read_only(state):
            plan.switched.append(name)
        elif origin.topic_id != format_uuid(topic.topic_id):
            plan.problems[name] = f"the source has deleted and recreated the topic {name} -> delete the copy"
        elif len(copy.partitions) > len(topic.partitions):
            plan.problems[name] = f"the copy of {name} has more partitions than its source -> delete the copy"
        else:
            plan.mirrored.append((topic, copy))
    for copy in user_topics(destination):
        name, state = copy.name, destination.mirror_state(copy.name)
        origin = source_of(state)
        is_ours = origin is not None and origin.cluster_id == source.cluster_id and options.topics.matches(name)
        if is_ours and is_read_only(state) and source.topic(name) is None:
            plan.problems[name] = (
                f"the source has deleted the topic {name}, or this user may not describe it -> delete the copy, or "
                f"keep it with --switch --force --topic {name}"
            )
    return plan


class TopicCopies:
    """All methods raise MirrorError and KafkaError."""

    def __init__(self, destination: BackupAdmin, options: MirrorOptions) -> None:
        self._destination = destination
        self._options = options
        #: The config that this run last saw at the source. Other keys of a copy were set by an operator, and stay.
        self._seen: dict[str, Mapping[str, str]] = {}

    async def create(
        self, source: MetadataImage, topics: list[TopicImage], *, validate_only: bool = False
    ) -> dict[str, str]:
        """Return the reason for each topic that the destination refuses."""
        if not topics:
            return {}
        cluster = await self._destination.describe_cluster()
        new = [self._new_topic(source, topic, len(cluster.brokers) + len(cluster.fenced)) for topic in topics]
        refused = {}
        for some in in_requests(new):
            for name, result in (await self._destination.create_topics(some, validate_only=validate_only)).items():
                if not isinstance(result, KafkaError) or result.code is ErrorCode.TOPIC_ALREADY_EXISTS:
                    continue
                if result.code is ErrorCode.INVALID_CONFIG and MIRROR_SOURCE in str(result):
                    raise MirrorError(f"the destination cannot hold a mirror: {result} -> upgrade all its nodes")
                refused[name] = _describe_refusal(name, result)
        return refused

    async def update(self, source: MetadataImage) -> TopicPlan:
        """Create topics and partitions and copy configs. In the returned plan, each missing topic has a problem."""
        deadline: Deadline | None = None
        refused: dict[str, str] = {}
        while True:
            _, destination = await self._destination.export_metadata()
            plan = plan_topics(source, destination, self._options)
            missing = [topic for topic in plan.missing if topic.name not in refused]
            grown = [topic for topic, copy in plan.mirrored if len(copy.partitions) < len(topic.partitions)]
            if not missing and not grown:
                break
            if deadline is not None and not deadline.remaining_ms():
                raise failure(ErrorCode.REQUEST_TIMED_OUT, "metadata", "the new topics have not appeared yet")
            refused |= await self.create(source, missing)
            for topic in grown:
                await self._add_partitions(topic)
            # Creating takes as long as there are topics; only the wait for them to appear is limited.
            deadline = deadline or self._destination.cluster.deadline()
            await asyncio.sleep(_POLL_INTERVAL_S)
        for topic, _ in plan.mirrored:
            wanted = without_local_keys(source.topic_config(topic.name))
            try:
                await self._copy_config(topic.name, wanted, destination.topic_config(topic.name))
            except KafkaError as error:
                refused[topic.name] = _describe_refusal(topic.name, error)
        plan.problems |= refused
        return plan

    def _new_topic(self, source: MetadataImage, topic: TopicImage, brokers: int) -> NewTopic:
        origin = MirrorSource(source.cluster_id, format_uuid(topic.topic_id), self._options.servers)
        replicas = min(len(each.replicas) for each in topic.partitions)
        return NewTopic(
            name=topic.name,
            partitions=len(topic.partitions),
            replication_factor=self._options.replicas or min(replicas, brokers),
            configs={**without_local_keys(source.topic_config(topic.name)), MIRROR_SOURCE: origin.encode()},
        )

    async def _add_partitions(self, topic: TopicImage) -> None:
        try:
            await self._destination.create_partitions(topic.name, len(topic.partitions))
        except KafkaError as error:
            # An earlier attempt or another mirror has added them.
            if error.code is not ErrorCode.INVALID_PARTITIONS:
                raise

    async def _copy_config(self, name: str, wanted: Mapping[str, str], present: Mapping[str, str]) -> None:
        changes = [ConfigChange(key, value) for key, value in wanted.items() if present.get(key) != value]
        removed = sorted(self._seen.get(name, {}).keys() - wanted.keys())
        changes += [ConfigChange(key, None, AlterOperation.DELETE) for key in removed]
        if changes:
            await self._destination.alter_configs(ConfigResource(ResourceType.TOPIC, name), changes)
        self._seen[name] = wanted


def _describe_refusal(name: str, error: KafkaError) -> str:
    """Raises `error` unless it concerns only this topic."""
    if error.code not in _REFUSALS:
        raise error
    cure = "lower --replicas" if error.code is ErrorCode.INVALID_REPLICATION_FACTOR else "change the source's topic"
    return f"the destination refuses the topic {name}: {error.message} -> {cure}, or --exclude-topic {name}"
