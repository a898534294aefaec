"""Describes a cluster that lacks ExportMetadata, such as Apache Kafka, by Kafka's own APIs."""

import hashlib
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import replace
from enum import Enum
from typing import Final, TypeVar

from client.admin.admin import Admin, ConfigEntry, ConfigResource, ConfigSource, ResourceType
from client.admin.quotas import ClientQuota
from client.network.metadata import TopicMetadata
from cluster.config.inherited_keys import configs_to_set
from cluster.config.keys import TOPIC_KEYS
from cluster.errors import ErrorCode, KafkaError
from cluster.ids import ZERO_UUID
from cluster.metadata import records
from cluster.metadata.image import ConfigKey, MetadataImage, PartitionImage, TopicImage
from cluster.metadata.remote_log import ENABLE, is_compacted, is_set
from cluster.security.quotas import QuotaEntity, QuotaPart
from tools.copying.errors import BackupError

T = TypeVar("T")

_TIERED_STORAGE_PREFIXES: Final = ("remote.", "local.retention.")
#: The other keys would stop the uploads of a copy, or let it delete records that the source still has.
_TIERING_KEYS: Final = (ENABLE, "local.retention.bytes", "local.retention.ms")


class Listing(Enum):
    """What a cluster may refuse to list."""

    ACLS = "ACLs"
    QUOTAS = "quotas"


class ForeignMetadata:
    """`read` raises BackupError and KafkaError. It leaves out the configs of topics that are not selected."""

    def __init__(self, admin: Admin, is_selected: Callable[[str], bool] = lambda _: True) -> None:
        self._admin = admin
        self._is_selected = is_selected
        #: Whether the copies have an object store, so that tiered topics stay tiered.
        self.keeps_tiering = False
        #: Whether the caller copies the configs of groups.
        self.has_group_configs = False
        #: What the last `read` had to leave out, in words.
        self.omitted: set[str] = set()
        #: The lists that the last `read` did not get, each with its error.
        self.refused: dict[Listing, ErrorCode] = {}
        #: What a copy assumes about the cluster, as sentences.
        self.notes: set[str] = set()
        #: The configs that each topic of the last `read` inherits. The image has those that the topic sets.
        self.inherited: Mapping[str, Mapping[str, str]] = {}

    @property
    def may_describe_cluster(self) -> bool:
        """After `read`. Listing the ACLs needs just that right."""
        return self.refused.get(Listing.ACLS) is not ErrorCode.CLUSTER_AUTHORIZATION_FAILED

    async def read(self) -> tuple[str, MetadataImage]:
        """Return the cluster's fingerprint, and the metadata that this user may see."""
        self.refused = {}
        self.omitted = {
            "passwords",
            "configs of brokers" if self.has_group_configs else "configs of brokers and groups",
        }
        cluster_id = (await self._admin.describe_cluster()).cluster_id or ""
        topics = {topic.name: topic for topic in await self._admin.list_topics(internal=True)}
        if any(topic.topic_id == ZERO_UUID for topic in topics.values()):
            raise BackupError("the cluster reports no topic ids -> upgrade the cluster to Kafka 3.0 or later")
        configs: dict[ConfigKey, dict[str, str]] = {}
        inherited: dict[str, dict[str, str]] = {}
        selected = (name for name, topic in topics.items() if not topic.is_internal and self._is_selected(name))
        resources = [ConfigResource(ResourceType.TOPIC, name) for name in selected]
        for resource, entries in (await self._admin.describe_configs(resources)).items():
            if not isinstance(entries, KafkaError):
                configs[records.ResourceType.TOPIC, resource.name], inherited[resource.name] = self._portable(entries)
            elif entries.code is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
                del topics[resource.name]
            else:
                raise entries
        quotas = await self._if_allowed(Listing.QUOTAS, self._admin.describe_client_quotas())
        image = MetadataImage(
            cluster_id=cluster_id,
            topics={topic.topic_id: _topic_image(topic) for topic in topics.values()},
            topic_ids={name: topic.topic_id for name, topic in topics.items()},
            configs=configs,
            acls=frozenset(await self._if_allowed(Listing.ACLS, self._admin.describe_acls())),
            client_quotas={_entity(quota): quota.limits for quota in quotas},
        )
        self.inherited = inherited
        return hashlib.sha256(b"foreign" + cluster_id.encode()).hexdigest(), image

    def with_inherited_configs(self, image: MetadataImage) -> MetadataImage:
        """Set on the topics of the last `read` what they need in a cluster with Blumfeld's defaults."""
        configs = {key: {**configs_to_set(self.inherited[key[1]]), **own} for key, own in image.configs.items()}
        return replace(image, configs=configs)

    def _portable(self, entries: Sequence[ConfigEntry]) -> tuple[dict[str, str], dict[str, str]]:
        """Return the configs that a topic sets, and those that it inherits, as far as Blumfeld has them."""
        own, inherited = dict[str, str](), dict[str, str]()
        values = {entry.name: entry.value or "" for entry in entries}
        is_tiered = self.keeps_tiering and is_set(values, ENABLE) and not is_compacted(values)
        for entry in entries:
            is_known = entry.name in TOPIC_KEYS and not entry.name.startswith(_TIERED_STORAGE_PREFIXES)
            if is_tiered and entry.name in _TIERING_KEYS and entry.value is not None:
                own[entry.name] = entry.value
            elif is_known and entry.value is not None:
                (own if entry.source is ConfigSource.TOPIC else inherited)[entry.name] = entry.value
            elif entry.source is ConfigSource.TOPIC:
                self.omitted.add(f"the topic config {entry.name}")
            if entry.name == "message.timestamp.difference.max.ms" and entry.value is not None:
                # Before 3.6, Kafka had this one limit for both directions.
                for side in ("after", "before"):
                    inherited.setdefault(f"message.timestamp.{side}.max.ms", entry.value)
        return own, inherited

    async def _if_allowed(self, what: Listing, call: Awaitable[list[T]]) -> list[T]:
        try:
            return await call
        except KafkaError as error:
            if error.code in (ErrorCode.CLUSTER_AUTHORIZATION_FAILED, ErrorCode.UNSUPPORTED_VERSION):
                self.refused[what] = error.code
                self.omitted.add(f"{what.value} ({error.code.name})")
            elif error.code is not ErrorCode.SECURITY_DISABLED:
                raise
            return []


def _topic_image(topic: TopicMetadata) -> TopicImage:
    partitions = tuple(
        PartitionImage(
            replicas=each.replicas,
            isr=each.isr,
            leader=each.leader_id,
            leader_epoch=each.leader_epoch,
            partition_epoch=0,
        )
        for each in topic.partitions.values()
    )
    return TopicImage(topic_id=topic.topic_id, name=topic.name, partitions=partitions)


def _entity(quota: ClientQuota) -> QuotaEntity:
    parts = (QuotaPart(kind=kind, name=name or "", is_default=name is None) for kind, name in quota.entity.items())
    return QuotaEntity(parts=tuple(sorted(parts)))
