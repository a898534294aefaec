"""The metadata image: all cluster metadata as one immutable value. Applying records to it yields the next image.

Successive images share their unchanged parts, so changes can be found by comparing identity. No I/O. Records that the
controller wrote always apply; a record that does not fit the image is a programming error.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import field, replace
from typing import TypeVar, assert_never

from cluster.ids import Endpoint, Uuid, broker_name
from cluster.metadata.features import ADJUSTABLE_FEATURES, TRANSACTION_VERSION
from cluster.metadata.mirroring import MIRROR_KEY_PREFIX
from cluster.metadata.records import (
    NO_LEADER,
    AclRecord,
    BrokerRegistrationChangeRecord,
    BrokerSetup,
    ClientQuotaRecord,
    ClusterRecord,
    ConfigRecord,
    FeatureLevelRecord,
    Listener,
    MetadataRecord,
    PartitionChangeRecord,
    PartitionRecord,
    ProducerIdsRecord,
    RecoveryState,
    RegisterBrokerRecord,
    RemoteLogRecord,
    RemoveAclRecord,
    RemoveTopicRecord,
    ResourceType,
    ScramCredentialRecord,
    TopicRecord,
    UnregisterBrokerRecord,
)
from cluster.metadata.remote_log import RemoteLog
from cluster.security.acls import Acl
from cluster.security.quotas import QuotaEntity
from cluster.security.scram import ScramCredential, ScramMechanism
from cluster.structures.bounded_dicts import evict_oldest
from cluster.structures.value_class import value_class

K = TypeVar("K")

#: How many names of deleted topics are kept with their last leader epoch. The oldest is evicted first.
REMOVED_TOPICS_MAX = 1000
#: How many ids of deleted topics are kept.
REMOVED_TOPIC_IDS_MAX = 10_000

#: With this many replicas, one can fail while every acknowledged record still has two copies.
SAFE_REPLICA_COUNT = 3


@value_class(frozen=True, slots=True, kw_only=True)
class BrokerImage:
    """One registered broker."""

    broker_id: int
    incarnation_id: Uuid
    broker_epoch: int
    listeners: tuple[Listener, ...]
    node_endpoint: Endpoint
    rack: str | None
    feature_level_max: int
    #: A fenced broker is neither a leader nor an ISR member.
    fenced: bool
    in_controlled_shutdown: bool
    #: None if the stored registration lacks the id.
    directory_id: Uuid | None = None
    #: The broker epoch at which this log directory replaced a previous one, or 0 if no such loss is of interest.
    directory_epoch: int = 0
    #: The value of blumfeld.machine.
    machine_name: str | None = None
    #: Whether the broker refuses appends for lack of space. It then leads only where no other replica can.
    is_disk_full: bool = False
    setup: BrokerSetup | None = None
    #: Whether the directory that was replaced at `directory_epoch` cannot come back; see `lost_disks`.
    is_loss_final: bool = False

    @property
    def name(self) -> str:
        return broker_name(self.broker_id)

    @property
    def machine(self) -> str:
        """The machine that the broker runs on: by default, the host that it advertises to other nodes."""
        return self.machine_name or self.node_endpoint.host

    @property
    def active(self) -> bool:
        """Whether the broker is eligible to lead a partition or join an ISR (KIP-841)."""
        return not (self.fenced or self.in_controlled_shutdown or self.is_disk_full)

    def has_lost_disk(self, directory_id: Uuid | None) -> bool:
        """Return whether registering with the log directory `directory_id` means that the broker lost its data."""
        return None not in (self.directory_id, directory_id) and self.directory_id != directory_id

    def listener(self, name: str) -> Listener | None:
        return next((listener for listener in self.listeners if listener.name == name), None)


@value_class(frozen=True, slots=True, kw_only=True)
class PartitionImage:
    """One partition. `leader` is NO_LEADER or in `isr`; `isr` and `elr` are disjoint subsets of `replicas`."""

    replicas: tuple[int, ...]
    isr: tuple[int, ...]
    leader: int
    #: Incremented at every election. It never decreases, even if the topic is recreated under the same name.
    leader_epoch: int
    #: Incremented at every change of the partition.
    partition_epoch: int
    elr: tuple[int, ...] = ()
    #: The replicas that would be in the ELR if they had not crashed.
    last_known_elr: tuple[int, ...] = ()
    adding_replicas: tuple[int, ...] = ()
    removing_replicas: tuple[int, ...] = ()
    recovery_state: RecoveryState = RecoveryState.RECOVERED
    #: Whether automatic balancing started the reassignment in progress, which then exchanges one replica.
    is_automatic_move: bool = False
    #: None unless the partition is or was tiered.
    remote: RemoteLog | None = None
    #: While there is no leader, the broker that led last. A stored snapshot may lack it.
    last_leader: int | None = None

    @property
    def is_tiered(self) -> bool:
        return self.remote is not None and self.remote.is_enabled

    @property
    def last_eligible(self) -> tuple[int, ...]:
        """The replicas outside the ISR that have every committed record, unless they lost some in a crash."""
        return tuple([each for each in self.replicas if each in self.elr or each in self.last_known_elr])

    @property
    def preferred_leader(self) -> int:
        return self.replicas[0]

    def changed(self, record: PartitionChangeRecord) -> "PartitionImage":
        automatic, next_epoch = record.is_automatic_move, max(self.leader_epoch + 1, record.leader_epoch_min)
        leader = self.leader if record.leader is None else record.leader
        last_leader = self.last_leader if self.leader == NO_LEADER else self.leader
        return PartitionImage(
            replicas=self.replicas if record.replicas is None else record.replicas,
            isr=self.isr if record.isr is None else record.isr,
            leader=leader,
            leader_epoch=self.leader_epoch if record.leader is None else next_epoch,
            partition_epoch=self.partition_epoch + 1,
            elr=self.elr if record.elr is None else record.elr,
            last_known_elr=self.last_known_elr if record.last_known_elr is None else record.last_known_elr,
            adding_replicas=self.adding_replicas if record.adding_replicas is None else record.adding_replicas,
            removing_replicas=self.removing_replicas if record.removing_replicas is None else record.removing_replicas,
            recovery_state=self.recovery_state if record.recovery_state is None else record.recovery_state,
            is_automatic_move=self.is_automatic_move if automatic is None else automatic,
            remote=self.remote,
            last_leader=last_leader if leader == NO_LEADER else None,
        )


@value_class(frozen=True, slots=True, kw_only=True)
class TopicImage:
    """One topic; `partitions[n]` is partition n."""

    topic_id: Uuid
    name: str
    partitions: tuple[PartitionImage, ...] = ()


ConfigKey = tuple[ResourceType, str]


@value_class(frozen=True, slots=True, kw_only=True)
class MetadataImage:
    """All metadata as of `offset`. The mappings must not be modified after construction."""

    #: Offset and controller epoch of the last applied entry; -1 and 0 before the first entry.
    offset: int = -1
    controller_epoch: int = 0
    #: Empty until the cluster has been bootstrapped.
    cluster_id: str = ""
    features: Mapping[str, int] = field(default_factory=dict)
    brokers: Mapping[int, BrokerImage] = field(default_factory=dict)
    topics: Mapping[Uuid, TopicImage] = field(default_factory=dict)
    topic_ids: Mapping[str, Uuid] = field(default_factory=dict)
    #: The explicitly set config keys of each resource. Resources without any are omitted.
    configs: Mapping[ConfigKey, Mapping[str, str]] = field(default_factory=dict)
    #: The state of each topic that is or was a copy, by name; see `mirroring`.
    mirrors: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    next_producer_id: int = 0
    #: For each recently deleted topic name, its highest leader epoch plus one. A topic recreated under that name starts
    #: at this epoch, because clients ignore metadata with a lower leader epoch.
    removed_topics: Mapping[str, int] = field(default_factory=dict)
    #: Ids of recently deleted topics, oldest first. A broker may safely delete the logs of these topics.
    removed_topic_ids: Mapping[Uuid, None] = field(default_factory=dict)
    #: A random id chosen when the cluster was bootstrapped; see `ClusterRecord`.
    founding_id: Uuid | None = None
    acls: frozenset[Acl] = frozenset()
    #: SCRAM credentials by user and mechanism.
    scram_credentials: Mapping[tuple[str, ScramMechanism], ScramCredential] = field(default_factory=dict)
    #: The quota values of each entity, by key. Entities without any are omitted.
    client_quotas: Mapping[QuotaEntity, Mapping[str, float]] = field(default_factory=dict)

    @property
    def transaction_version(self) -> int:
        """The level of `transaction.version`. A cluster whose bootstrap set none has 0 until it is raised."""
        return self.features.get(TRANSACTION_VERSION, 0)

    def feature_level(self, name: str) -> int:
        """Return the level of one of the `ADJUSTABLE_FEATURES`."""
        return self.features.get(name, ADJUSTABLE_FEATURES[name].level_unset)

    @property
    def has_security(self) -> bool:
        """Whether the image has ACLs, SCRAM credentials or quotas."""
        return bool(self.acls or self.scram_credentials or self.client_quotas)

    def supports(self, level: int) -> bool:
        """Return whether every registered broker has at least this `feature_level_max`."""
        return all(broker.feature_level_max >= level for broker in self.brokers.values())

    def topic(self, name: str) -> TopicImage | None:
        topic_id = self.topic_ids.get(name)
        return None if topic_id is None else self.topics[topic_id]

    def partition(self, topic_id: Uuid, partition: int) -> PartitionImage | None:
        topic = self.topics.get(topic_id)
        if topic is None or not 0 <= partition < len(topic.partitions):
            return None
        return topic.partitions[partition]

    def topic_config(self, name: str) -> Mapping[str, str]:
        """Return the topic's config overrides, without defaults."""
        return self.configs.get((ResourceType.TOPIC, name), {})

    def mirror_state(self, topic: str) -> Mapping[str, str]:
        return self.mirrors.get(topic, {})

    def recorded_values(self, kind: ResourceType, name: str) -> Mapping[str, str]:
        """Return all that config records have set for a resource: its configs, and the state of a mirror."""
        values = self.configs.get((kind, name), {})
        return {**values, **self.mirrors[name]} if kind is ResourceType.TOPIC and name in self.mirrors else values

    @property
    def default_replica_count(self) -> int:
        """The replication factor of a new topic if nobody has chosen one."""
        return min(max(self.current_broker_count, 1), SAFE_REPLICA_COUNT)

    @property
    def current_broker_count(self) -> int:
        """The number of brokers, including those that are down but not replaced."""
        return sum(not self._is_replaced(each) for each in self.brokers.values())

    def _is_replaced(self, broker: BrokerImage) -> bool:
        """Return whether a broker with another id has taken the place of this one, which is then not merely down.

        That broker has its address. Or this one had no volume, and that broker is the only one in service and shares no
        partition with it.
        """
        if not broker.fenced:
            return False
        later = [each for each in self.brokers.values() if each.broker_epoch > broker.broker_epoch]
        if any(each.node_endpoint == broker.node_endpoint for each in later):
            return True
        in_service = [each for each in self.brokers.values() if not each.fenced]
        is_ephemeral = broker.setup is not None and broker.setup.is_ephemeral
        if not (is_ephemeral and len(in_service) == 1 and in_service[0].broker_epoch > broker.broker_epoch):
            return False
        both = {broker.broker_id, in_service[0].broker_id}
        partitions = (each for topic in self.topics.values() for each in topic.partitions)
        return not any(both.issubset(each.replicas) and both.isdisjoint(each.adding_replicas) for each in partitions)

    def cluster_value(self, key: str) -> str:
        """Return a value of the cluster-wide dynamic config, or an empty string."""
        return self.configs.get((ResourceType.BROKER, ""), {}).get(key, "")

    def broker_config(self, broker_id: int) -> Mapping[str, str]:
        """Return a broker's dynamic config: the cluster-wide defaults, overridden by the broker's own keys."""
        default = self.configs.get((ResourceType.BROKER, ""), {})
        own = self.configs.get((ResourceType.BROKER, str(broker_id)), {})
        return {**default, **own}

    def partitions(self) -> Iterator[tuple[TopicImage, int, PartitionImage]]:
        """Yield every partition, sorted by topic name."""
        for name in sorted(self.topic_ids):
            topic = self.topics[self.topic_ids[name]]
            for number, partition in enumerate(topic.partitions):
                yield topic, number, partition

    def apply(self, records: Sequence[MetadataRecord], offset: int, controller_epoch: int) -> "MetadataImage":
        """Return the image that results from applying one entry. Each modified mapping is copied shallowly."""
        builder = _Builder(self)
        for record in records:
            builder.apply_record(record)
        return builder.build(offset, controller_epoch)


def is_mirror_state(record: ConfigRecord) -> bool:
    return record.resource_type is ResourceType.TOPIC and record.key.startswith(MIRROR_KEY_PREFIX)


def _set_value(table: dict[K, Mapping[str, str]], owner: K, record: ConfigRecord) -> None:
    values = dict(table.get(owner, {}))
    if record.value is None:
        values.pop(record.key, None)
    else:
        values[record.key] = record.value
    if values:
        table[owner] = values
    else:
        table.pop(owner, None)


class _Builder:
    """Builds the next image from a base image, copying each mapping on its first write."""

    def __init__(self, base: MetadataImage) -> None:
        self._base = base
        self._cluster_id = base.cluster_id
        self._founding_id = base.founding_id
        self._next_producer_id = base.next_producer_id
        self._features = dict(base.features)
        self._brokers: dict[int, BrokerImage] | None = None
        self._topics: dict[Uuid, TopicImage] | None = None
        self._topic_ids: dict[str, Uuid] | None = None
        self._configs: dict[ConfigKey, Mapping[str, str]] | None = None
        self._mirrors: dict[str, Mapping[str, str]] | None = None
        self._removed: dict[str, int] | None = None
        self._removed_ids: dict[Uuid, None] | None = None
        self._acls: set[Acl] | None = None
        self._scram_credentials: dict[tuple[str, ScramMechanism], ScramCredential] | None = None
        self._client_quotas: dict[QuotaEntity, Mapping[str, float]] | None = None
        #: Partitions of the modified topics. `build` converts them to tuples, so each topic is copied only once.
        self._partitions: dict[Uuid, list[PartitionImage]] = {}

    def apply_record(self, record: MetadataRecord) -> None:
        match record:
            case PartitionChangeRecord():
                partitions = self._partitions_of(record.topic_id)
                partitions[record.partition] = partitions[record.partition].changed(record)
            case PartitionRecord():
                self._apply_partition(record)
            case TopicRecord():
                self._writable_topics()[record.topic_id] = TopicImage(topic_id=record.topic_id, name=record.name)
                self._writable_topic_ids()[record.name] = record.topic_id
            case RemoveTopicRecord():
                self._apply_remove_topic(record)
            case RegisterBrokerRecord():
                self._apply_register(record)
            case BrokerRegistrationChangeRecord():
                self._apply_registration_change(record)
            case UnregisterBrokerRecord():
                del self._writable_brokers()[record.broker_id]
            case ConfigRecord():
                self._apply_config(record)
            case ProducerIdsRecord():
                self._next_producer_id = record.next_producer_id
            case FeatureLevelRecord():
                self._features[record.name] = record.level
            case ClusterRecord():
                self._cluster_id = record.cluster_id
                self._founding_id = record.founding_id
            case AclRecord():
                self._writable_acls().add(record.acl)
            case RemoveAclRecord():
                self._writable_acls().discard(record.acl)
            case ScramCredentialRecord():
                self._apply_scram_credential(record)
            case ClientQuotaRecord():
                self._apply_client_quota(record)
            case RemoteLogRecord():
                partitions = self._partitions_of(record.topic_id)
                partitions[record.partition] = replace(partitions[record.partition], remote=record.remote)
            case _:
                assert_never(record)

    def build(self, offset: int, controller_epoch: int) -> MetadataImage:
        for topic_id, partitions in self._partitions.items():
            topics = self._writable_topics()
            topics[topic_id] = replace(topics[topic_id], partitions=tuple(partitions))
        base = self._base
        return MetadataImage(
            offset=offset,
            controller_epoch=controller_epoch,
            cluster_id=self._cluster_id,
            features=self._features if self._features != base.features else base.features,
            brokers=base.brokers if self._brokers is None else self._brokers,
            topics=base.topics if self._topics is None else self._topics,
            topic_ids=base.topic_ids if self._topic_ids is None else self._topic_ids,
            configs=base.configs if self._configs is None else self._configs,
            mirrors=base.mirrors if self._mirrors is None else self._mirrors,
            next_producer_id=self._next_producer_id,
            removed_topics=base.removed_topics if self._removed is None else self._removed,
            removed_topic_ids=base.removed_topic_ids if self._removed_ids is None else self._removed_ids,
            founding_id=self._founding_id,
            acls=base.acls if self._acls is None else frozenset(self._acls),
            scram_credentials=base.scram_credentials if self._scram_credentials is None else self._scram_credentials,
            client_quotas=base.client_quotas if self._client_quotas is None else self._client_quotas,
        )

    def _apply_partition(self, record: PartitionRecord) -> None:
        partitions = self._partitions_of(record.topic_id)
        assert record.partition == len(partitions), "partitions of a topic are created in order"
        partitions.append(
            PartitionImage(
                replicas=record.replicas,
                isr=record.isr,
                leader=record.leader,
                leader_epoch=record.leader_epoch,
                partition_epoch=0,
                elr=record.elr,
                last_known_elr=record.last_known_elr,
                adding_replicas=record.adding_replicas,
                removing_replicas=record.removing_replicas,
            )
        )

    def _apply_remove_topic(self, record: RemoveTopicRecord) -> None:
        partitions = self._partitions.pop(record.topic_id, None)
        topic = self._writable_topics().pop(record.topic_id)
        del self._writable_topic_ids()[topic.name]
        if (ResourceType.TOPIC, topic.name) in (self._configs if self._configs is not None else self._base.configs):
            del self._writable_configs()[(ResourceType.TOPIC, topic.name)]
        if topic.name in (self._mirrors if self._mirrors is not None else self._base.mirrors):
            del self._writable_mirrors()[topic.name]
        highest = max((p.leader_epoch for p in partitions or topic.partitions), default=NO_LEADER)
        if self._removed is None or self._removed_ids is None:
            self._removed = dict(self._base.removed_topics)
            self._removed_ids = dict(self._base.removed_topic_ids)
        self._removed.pop(topic.name, None)
        self._removed[topic.name] = highest + 1
        self._removed_ids[topic.topic_id] = None
        while len(self._removed) > REMOVED_TOPICS_MAX:
            evict_oldest(self._removed)
        while len(self._removed_ids) > REMOVED_TOPIC_IDS_MAX:
            evict_oldest(self._removed_ids)

    def _apply_register(self, record: RegisterBrokerRecord) -> None:
        brokers = self._writable_brokers()
        before = brokers.get(record.broker_id)
        directory_epoch = 0 if before is None else before.directory_epoch
        if before is not None and before.has_lost_disk(record.directory_id):
            directory_epoch = record.broker_epoch
        brokers[record.broker_id] = BrokerImage(
            broker_id=record.broker_id,
            incarnation_id=record.incarnation_id,
            broker_epoch=record.broker_epoch,
            listeners=record.listeners,
            node_endpoint=record.node_endpoint,
            rack=record.rack,
            machine_name=record.machine_name,
            feature_level_max=record.feature_level_max,
            fenced=True,
            in_controlled_shutdown=False,
            directory_id=record.directory_id,
            directory_epoch=directory_epoch,
            setup=record.setup,
            is_loss_final=record.is_loss_final,
        )

    def _apply_registration_change(self, record: BrokerRegistrationChangeRecord) -> None:
        brokers = self._writable_brokers()
        broker = brokers[record.broker_id]
        assert broker.broker_epoch == record.broker_epoch, "a registration change must have the current broker epoch"
        shutdown = record.in_controlled_shutdown
        brokers[record.broker_id] = replace(
            broker,
            fenced=broker.fenced if record.fenced is None else record.fenced,
            in_controlled_shutdown=broker.in_controlled_shutdown if shutdown is None else shutdown,
            is_disk_full=broker.is_disk_full if record.is_disk_full is None else record.is_disk_full,
            setup=record.setup or broker.setup,
            directory_epoch=0 if record.is_disk_restored else broker.directory_epoch,
        )

    def _apply_config(self, record: ConfigRecord) -> None:
        if is_mirror_state(record):
            _set_value(self._writable_mirrors(), record.resource_name, record)
        else:
            _set_value(self._writable_configs(), (record.resource_type, record.resource_name), record)

    def _apply_scram_credential(self, record: ScramCredentialRecord) -> None:
        if self._scram_credentials is None:
            self._scram_credentials = dict(self._base.scram_credentials)
        if record.credential is None:
            self._scram_credentials.pop((record.user, record.mechanism), None)
        else:
            self._scram_credentials[record.user, record.mechanism] = record.credential

    def _apply_client_quota(self, record: ClientQuotaRecord) -> None:
        if self._client_quotas is None:
            self._client_quotas = dict(self._base.client_quotas)
        limits = {key: limit for key, limit in self._client_quotas.get(record.entity, {}).items() if key != record.key}
        if record.value is not None:
            limits[record.key] = record.value
        if limits:
            self._client_quotas[record.entity] = limits
        else:
            self._client_quotas.pop(record.entity, None)

    def _writable_acls(self) -> set[Acl]:
        if self._acls is None:
            self._acls = set(self._base.acls)
        return self._acls

    def _partitions_of(self, topic_id: Uuid) -> list[PartitionImage]:
        partitions = self._partitions.get(topic_id)
        if partitions is None:
            topics = self._base.topics if self._topics is None else self._topics
            partitions = self._partitions[topic_id] = list(topics[topic_id].partitions)
        return partitions

    def _writable_brokers(self) -> dict[int, BrokerImage]:
        if self._brokers is None:
            self._brokers = dict(self._base.brokers)
        return self._brokers

    def _writable_topics(self) -> dict[Uuid, TopicImage]:
        if self._topics is None:
            self._topics = dict(self._base.topics)
        return self._topics

    def _writable_topic_ids(self) -> dict[str, Uuid]:
        if self._topic_ids is None:
            self._topic_ids = dict(self._base.topic_ids)
        return self._topic_ids

    def _writable_mirrors(self) -> dict[str, Mapping[str, str]]:
        if self._mirrors is None:
            self._mirrors = dict(self._base.mirrors)
        return self._mirrors

    def _writable_configs(self) -> dict[ConfigKey, Mapping[str, str]]:
        if self._configs is None:
            self._configs = dict(self._base.configs)
        return self._configs
