"""Keeps in the store what a restore needs beside the records.

The broker with the lowest id writes the metadata, each group coordinator its offsets, and the leader of `_schemas` that
topic. Each document has a version, so a deposed writer cannot replace a newer one.
"""

import logging
from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import Final

from crc32c import crc32c

from broker.coordinator.routing import partition_for
from broker.log.deletion.objects import Superseded, sweep
from broker.maintenance.pacing import Pacer
from broker.replication.cached_reads import when_cached
from broker.replication.manager import ReplicaManager
from broker.replication.partition import Partition
from broker.replication.roles import LeaderRole
from broker.replication.topic_configs import TopicConfigs
from broker.requests.registry import ApiTable
from broker.tiering.group_offsets import read_groups
from broker.tiering.history import StoreHistory
from broker.tiering.marks import StoreMarks
from broker.tiering.store_watch import StoreWatch
from cluster.bucket import names
from cluster.bucket.bucket import Bucket
from cluster.bucket.points import Point, render_point, stored_topics
from cluster.bucket.state import FILE_DEFAULTS, SavedGroup, render_groups
from cluster.config.inherited_keys import ALWAYS_SET, FLUSHING, KEPT_EQUAL, RETENTION
from cluster.config.keys import TOPIC_KEYS
from cluster.config.properties import BrokerProperties
from cluster.errors import KafkaError
from cluster.ids import TopicIdPartition, Uuid
from cluster.metadata.exports import without_node_secrets
from cluster.metadata.image import MetadataImage
from cluster.metadata.records import ResourceType
from cluster.metadata.remote_log import COPIED_TOPICS, ENABLE, is_set
from cluster.metadata.snapshot import encode_image
from cluster.metadata.topic_names import CONSUMER_OFFSETS, SCHEMAS
from cluster.seams import Clock, StoreError
from cluster.tasks.turns import finish

log = logging.getLogger(__name__)

#: The longest time between two exports of the groups.
PERIOD_MS: Final = 60_000
SCHEMAS_BYTES_MAX: Final = 64 * 2**20
_READ_BYTES: Final = 256 * 1024
#: A restore needs these values even if the brokers have supplied them.
_INHERITED_KEYS: Final = (*ALWAYS_SET, *KEPT_EQUAL, *FLUSHING)


class StateExport:
    """`coordinator_apis` are the coordinators' handlers without their guards."""

    def __init__(
        self,
        *,
        bucket: Bucket,
        marks: StoreMarks,
        watch: StoreWatch,
        history: StoreHistory,
        replicas: ReplicaManager,
        configs: TopicConfigs,
        coordinator_apis: ApiTable,
        clock: Clock,
        properties: BrokerProperties,
    ) -> None:
        self._bucket = bucket
        self._marks = marks
        self._history = history
        #: The refusals of the marks, and the history that was last given up, at the start of the last round.
        self._store_state = 0, history.given_up
        self._given_up = history.given_up
        self._watch = watch
        self._replicas = replicas
        self._configs = configs
        self._apis = coordinator_apis
        self._clock = clock
        self._properties = properties
        #: For each directory of documents, something that differs if the document must be written again.
        self._written: dict[str, object] = {}
        #: For each directory, the inputs or the version for which a step of the history was taken.
        self._announced: dict[str, object] = {}
        self._seen_image: MetadataImage | None = None
        self._groups_due_ms = 0
        #: What the last attempt has failed to do and why, or empty.
        self._failure = ""

    @property
    def problem(self) -> str:
        if not self._failure and self._given_up != self._history.given_up:
            return "the documents of the history that was given up are not replaced yet"
        return self._failure

    async def run(self) -> None:
        interval_ms = self._properties.integer("remote.log.manager.task.interval.ms")
        steps = (
            (self._export_metadata, "the newest metadata is not saved for a restore"),
            (self._export_schemas, "the newest schemas are not saved for a restore"),
            (self._export_groups, "the newest offsets of groups are not saved for a restore"),
        )
        while True:
            await self._clock.sleep_ms(interval_ms)
            if not (self._watch.is_usable and self._history.may_write):
                continue
            if self._store_state != (state := (self._marks.refusals, self._history.given_up)):
                # The documents may have gone to another store, or another history may have replaced them.
                self._store_state, self._written, self._seen_image, self._groups_due_ms = state, {}, None, 0
            problem = "; ".join([f"{effect}: {why}" for step, effect in steps if (why := await self._attempt(step))])
            if problem and not self._failure:
                log.warning("the object store is not up to date: %s", problem)
            self._failure, self._given_up = problem, state[1]

    async def _attempt(self, step: Callable[[MetadataImage], Awaitable[None]]) -> str:
        try:
            await step(self._replicas.image)
        except KafkaError:
            # A coordinator is loading, or a leadership has moved.
            return ""
        except StoreError as error:
            self._watch.check_soon()
            return str(error)
        except OSError as error:
            self._replicas.on_storage_error(error)
            return str(error)
        return ""

    async def _announce(self, directory: str, inputs: object) -> None:
        if self._announced.get(directory) != inputs:
            await self._history.take_step()
            self._announced[directory] = inputs

    async def _write(self, directory: str, version: int, body: bytes, inputs: object) -> None:
        await self._marks.check()
        parent = names.cluster_directory(self._replicas.image) + directory
        await self._bucket.write(parent + names.number_name(version), body)
        if not self._bucket.deletion_ban:
            await sweep(self._bucket, Superseded(parent, version))
        self._written[directory] = inputs

    async def _export_metadata(self, image: MetadataImage) -> None:
        if self._watch.is_first():
            await self.save_metadata()

    def _stored_topics(self, image: MetadataImage) -> set[str]:
        return stored_topics(image, tuple(self._properties.list(COPIED_TOPICS)))

    async def save_metadata(self) -> None:
        if (image := self._replicas.image) is self._seen_image:
            return
        sizes = [(len(topic.partitions), len(topic.partitions[0].replicas)) for topic in image.topics.values()]
        defaults = {key: self._configs.default_text(image, key) for key in _INHERITED_KEYS}
        configs = without_node_secrets(image).configs, defaults
        inputs = (image.topic_ids, sizes, configs, image.acls, image.scram_credentials, image.client_quotas)
        if inputs != self._written.get(names.METADATA):
            body = await finish(encode_image(self._exported(image, defaults)))
            await self._check_versions(image)
            await self._announce(names.METADATA, inputs)
            await self._write(names.METADATA, image.offset, body, inputs)
        self._seen_image = image

    async def _check_versions(self, image: MetadataImage) -> None:
        """A stored history may have no steps, although its metadata is ahead."""
        given_up = self._history.given_up
        newest = names.highest_number(await self._bucket.children(names.cluster_directory(image) + names.METADATA))
        if newest > image.offset and not self._history.is_other:
            current = await self._history.current_image()
            if newest > current.offset and given_up == self._history.given_up:
                await self._history.report_other()

    def _exported(self, image: MetadataImage, defaults: dict[str, str]) -> MetadataImage:
        exported = without_node_secrets(image)
        changed = {key: text for key, text in defaults.items() if text != TOPIC_KEYS[key].default}
        pinned = {key: text for key, text in changed.items() if key not in FLUSHING}
        configs = dict(exported.configs)
        configs[FILE_DEFAULTS] = {
            key: text
            for key, text in defaults.items()
            if (key in RETENTION or (key in FLUSHING and key in changed))
            and not image.cluster_value(TOPIC_KEYS[key].broker_key or "")
        }
        for name in sorted(self._stored_topics(image) | (image.topic_ids.keys() & {SCHEMAS})):
            own = image.topic_config(name)
            # A tiered topic ignores a default of compaction.
            inherited = {key: text for key, text in pinned.items() if not (is_set(own, ENABLE) and "compact" in text)}
            if inherited:
                configs[ResourceType.TOPIC, name] = {**inherited, **own}
        return replace(exported, configs=configs)

    async def _export_schemas(self, image: MetadataImage) -> None:
        if led := self._led(image, SCHEMAS):
            partition = led[0]
            role, end_offset = partition.leading().role, partition.log.last_stable_offset(partition.high_watermark)
            version = names.schemas_version(role.leader_epoch, end_offset)
            is_new = version != self._written.get(names.SCHEMAS) and end_offset >= role.epoch_start_offset
            if is_new and partition.tiers.remote is None and partition.partition == 0:
                await self._announce(names.SCHEMAS, version)
                await self._write(names.SCHEMAS, version, await self._batches_of(partition, role, end_offset), version)

    async def _batches_of(self, partition: Partition, role: LeaderRole, end_offset: int) -> bytes:
        def read() -> tuple[bytes, int]:
            partition.leading(role.leader_epoch)
            found = partition.log.read(offset, _READ_BYTES, end_offset)
            return found.data, found.next_offset if found.data else end_offset

        content, offset, pacer = bytearray(), partition.log.log_start_offset, Pacer(self._clock)
        while offset < end_offset:
            data, offset = await when_cached(partition.log.files, read)
            content += data
            if len(content) > SCHEMAS_BYTES_MAX:
                raise StoreError(f"{SCHEMAS} has more than {SCHEMAS_BYTES_MAX // 2**20} MiB: use `blumfeld backup`")
            await pacer.step()
        return bytes(content)

    async def _export_groups(self, image: MetadataImage) -> None:
        now_ms, led = self._clock.now_ms(), self._led(image, CONSUMER_OFFSETS)
        if now_ms < self._groups_due_ms or not led:
            return
        epochs = {each: each.leading().role.leader_epoch for each in led}
        by_partition: dict[int, dict[str, SavedGroup]] = {}
        count = len(image.topics[led[0].topic_id].partitions)
        for group_id, group in (
            await read_groups(self._apis, image, self._stored_topics(image), Pacer(self._clock))
        ).items():
            by_partition.setdefault(partition_for(group_id, count), {})[group_id] = group
        if names.POINTS not in self._written:
            await self._announce_points(image)
        await self._announce(names.GROUPS, {each.partition: epoch for each, epoch in epochs.items()})
        for partition, epoch in epochs.items():
            partition.leading(epoch)
            directory, body = (
                f"{names.GROUPS}{partition.partition}/",
                render_groups(by_partition.get(partition.partition, {})),
            )
            if (epoch, crc32c(body)) != self._written.get(directory):
                await self._write(directory, epoch, body, (epoch, crc32c(body)))
        self._groups_due_ms = now_ms + min(PERIOD_MS, self._properties.integer("blumfeld.remote.upload.max.lag.ms"))

    async def _announce_points(self, image: MetadataImage) -> None:
        """Write the empty point before the first offsets. Without any point, a restore trusts the latest."""
        cluster = names.cluster_directory(image)
        await self._marks.check()
        if not await self._bucket.children(cluster + names.GROUPS):
            await self._bucket.write(names.point_name(cluster, 0, Uuid(bytes(16))), render_point(Point()))
        self._written[names.POINTS] = True

    def _led(self, image: MetadataImage, name: str) -> list[Partition]:
        topic = image.topic(name)
        if topic is None:
            return []
        found = (
            self._replicas.update_and_get(TopicIdPartition(topic.topic_id, n)) for n in range(len(topic.partitions))
        )
        return [each for each in found if each is not None and isinstance(each.role, LeaderRole)]
