"""Convert a `MetadataImage` to and from a flat, serializable snapshot. Equal images give identical bytes. No I/O.

Also defines the snapshot of the controller's replicated state: the image, the cached results of each client, and the
history of decisions.
"""

from dataclasses import replace

from cluster.ids import Uuid
from cluster.metadata.history import HistoryBlock
from cluster.metadata.image import BrokerImage, ConfigKey, MetadataImage, TopicImage, is_mirror_state
from cluster.metadata.records import (
    ClientQuotaRecord,
    ConfigRecord,
    FeatureLevelRecord,
    ResourceType,
    ScramCredentialRecord,
)
from cluster.metadata.serde import codec
from cluster.security.acls import Acl
from cluster.security.quotas import QuotaEntity
from cluster.structures.value_class import value_class
from cluster.tasks.steps import Budget, Steps


@value_class(frozen=True, slots=True, kw_only=True)
class RemovedTopic:
    """The name of a deleted topic, and the leader epoch at which a new topic with that name starts."""

    name: str
    leader_epoch: int


@value_class(frozen=True, slots=True, kw_only=True)
class MetadataSnapshot:
    """A serializable image. Collections are sorted by key, except for removed topics, which are oldest first."""

    offset: int
    controller_epoch: int
    cluster_id: str
    features: tuple[FeatureLevelRecord, ...]
    brokers: tuple[BrokerImage, ...]
    topics: tuple[TopicImage, ...]
    configs: tuple[ConfigRecord, ...]
    next_producer_id: int
    removed_topics: tuple[RemovedTopic, ...]
    removed_topic_ids: tuple[bytes, ...] = ()
    founding_id: Uuid | None = None
    acls: tuple[Acl, ...] = ()
    scram_credentials: tuple[ScramCredentialRecord, ...] = ()
    client_quotas: tuple[ClientQuotaRecord, ...] = ()


@value_class(frozen=True, slots=True, kw_only=True)
class SettledResult:
    """The cached result of one command, as an encoded AppliedCommand."""

    sequence: int
    result: bytes


@value_class(frozen=True, slots=True, kw_only=True)
class ClientSnapshot:
    client: Uuid
    settled_below: int
    #: Sorted by sequence number.
    results: tuple[SettledResult, ...]


@value_class(frozen=True, slots=True, kw_only=True)
class ControllerSnapshot:
    metadata: MetadataSnapshot
    #: The least recently active client comes first.
    clients: tuple[ClientSnapshot, ...]
    #: Oldest first.
    history: tuple[HistoryBlock, ...] = ()
    #: `Stamp.rules` of the last command. None if the snapshot lacks it.
    rules: int | None = None


def snapshot_of(image: MetadataImage) -> MetadataSnapshot:
    return MetadataSnapshot(
        offset=image.offset,
        controller_epoch=image.controller_epoch,
        cluster_id=image.cluster_id,
        features=tuple(FeatureLevelRecord(name=name, level=image.features[name]) for name in sorted(image.features)),
        brokers=tuple(image.brokers[broker_id] for broker_id in sorted(image.brokers)),
        topics=tuple(image.topics[image.topic_ids[name]] for name in sorted(image.topic_ids)),
        configs=tuple(
            ConfigRecord(resource_type=kind, resource_name=name, key=key, value=value)
            for kind, name in sorted({*image.configs, *((ResourceType.TOPIC, name) for name in image.mirrors)})
            for key, value in sorted(image.recorded_values(kind, name).items())
        ),
        next_producer_id=image.next_producer_id,
        removed_topics=tuple(
            RemovedTopic(name=name, leader_epoch=epoch) for name, epoch in image.removed_topics.items()
        ),
        removed_topic_ids=tuple(image.removed_topic_ids),
        founding_id=image.founding_id,
        acls=tuple(sorted(image.acls)),
        scram_credentials=tuple(
            ScramCredentialRecord(user=user, mechanism=mechanism, credential=image.scram_credentials[user, mechanism])
            for user, mechanism in sorted(image.scram_credentials)
        ),
        client_quotas=tuple(
            ClientQuotaRecord(entity=entity, key=key, value=limits[key])
            for entity, limits in sorted(image.client_quotas.items(), key=lambda item: item[0].parts)
            for key in sorted(limits)
        ),
    )


def encode_image(image: MetadataImage) -> Steps[bytes]:
    """Encode the snapshot of `image` in steps.

    The pieces are snapshots that hold only some of the topics. Protobuf decodes their concatenation as one message.
    """
    encode, empty = codec(MetadataSnapshot).encode, snapshot_of(MetadataImage(offset=0))
    whole = snapshot_of(image)
    pieces: list[bytes] = []
    budget, start = Budget(), 0
    for end, topic in enumerate(whole.topics, 1):
        if budget.spend(1 + len(topic.partitions)):
            pieces.append(encode(replace(empty, topics=whole.topics[start:end])))
            start = end
            yield
    return b"".join([*pieces, encode(replace(whole, topics=whole.topics[start:]))])


def image_of(snapshot: MetadataSnapshot) -> MetadataImage:
    """Build an image from a snapshot. Raises ValueError if a broker or topic appears twice or a value is missing."""
    configs: dict[ConfigKey, dict[str, str]] = {}
    mirrors: dict[str, dict[str, str]] = {}
    for config in snapshot.configs:
        if config.value is None:
            raise ValueError(f"config {config.key} of {config.resource_name!r} has no value in the snapshot")
        if is_mirror_state(config):
            mirrors.setdefault(config.resource_name, {})[config.key] = config.value
        else:
            configs.setdefault((config.resource_type, config.resource_name), {})[config.key] = config.value
    quotas: dict[QuotaEntity, dict[str, float]] = {}
    for quota in snapshot.client_quotas:
        if quota.value is None:
            raise ValueError(f"client quota {quota.key} has no value in the snapshot")
        quotas.setdefault(quota.entity, {})[quota.key] = quota.value
    image = MetadataImage(
        offset=snapshot.offset,
        controller_epoch=snapshot.controller_epoch,
        cluster_id=snapshot.cluster_id,
        features={feature.name: feature.level for feature in snapshot.features},
        brokers={broker.broker_id: broker for broker in snapshot.brokers},
        topics={topic.topic_id: topic for topic in snapshot.topics},
        topic_ids={topic.name: topic.topic_id for topic in snapshot.topics},
        configs=configs,
        mirrors=mirrors,
        next_producer_id=snapshot.next_producer_id,
        removed_topics={removed.name: removed.leader_epoch for removed in snapshot.removed_topics},
        removed_topic_ids=dict.fromkeys(map(Uuid, snapshot.removed_topic_ids)),
        founding_id=snapshot.founding_id,
        acls=frozenset(snapshot.acls),
        scram_credentials={
            (record.user, record.mechanism): record.credential
            for record in snapshot.scram_credentials
            if record.credential is not None
        },
        client_quotas=quotas,
    )
    if len(image.brokers) < len(snapshot.brokers):
        raise ValueError("the snapshot has a duplicate broker")
    if len(image.topics) < len(snapshot.topics) or len(image.topic_ids) < len(snapshot.topics):
        raise ValueError("the snapshot has a duplicate topic")
    return image
