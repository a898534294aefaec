"""Metadata (3): brokers, topics, leaders.

Versions 0-13.
- An empty topic list means all topics in version 0. Later it means none, and null means all.
- Up to v3 any request for a missing topic may create it. From v4 on the request has a flag for that, and the
  broker can forbid it (KIP-361). Requests for all topics or by id never create one.
- v5 adds offline replicas (KIP-112), v7 leader epochs (KIP-320), v8 authorized operations (KIP-430), v10 topic ids, v12
  lookup by id (KIP-516), v13 a top-level error code, which is not used yet (KIP-1102).
- Partitions without a leader are still listed, each with its own error code.

A large response is built in steps, from one image. Encoded responses are cached until the image changes. When a broker
dies, responses wait until new leaders are elected, and the broker stays listed for a while: see
`broker.metadata.failover`.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from functools import partial
from itertools import starmap
from typing import Final
from weakref import WeakValueDictionary

from broker.api.discovery.auto_create import TopicCreator
from broker.api.operations import CLUSTER_OPERATIONS, OPERATIONS_NOT_REQUESTED, TOPIC_OPERATIONS
from broker.metadata.cluster_view import Images, controller_id, fenced_brokers, leader_error, live_brokers
from broker.metadata.failover import DETECTION_MS, NEW_CLIENT_DETECTION_MS, FailoverTracker
from broker.quotas.mutation_quota import MutationQuota
from broker.requests.registry import serves
from broker.requests.responses import Encoded, HandlerResult, RequestContext, encoded_in_steps, is_librdkafka
from broker.requests.turns import respond_in_turns
from cluster.errors import ErrorCode
from cluster.ids import ZERO_UUID, Uuid
from cluster.metadata.image import MetadataImage, PartitionImage
from cluster.metadata.records import NO_LEADER
from cluster.metadata.topic_names import INTERNAL_TOPICS, is_legal_name
from cluster.tasks.steps import Budget, SharedSteps, Steps, collect
from cluster.tasks.turns import finish
from cluster.wire.messages.metadata import (
    METADATA,
    MetadataRequest,
    MetadataRequestTopic,
    MetadataResponse,
    MetadataResponseBroker,
    MetadataResponsePartition,
    MetadataResponseTopic,
)

#: Limits of the response cache: entries, and bytes in total.
CACHED_RESPONSES_MAX: Final = 256
CACHED_BYTES_MAX: Final = 8 * 1024 * 1024

_JAVA_CLIENT: Final = "apache-kafka-java"
_FIRST_VERSION_WITH_NULL_TOPICS: Final = 1
_FIRST_VERSION_WITH_LISTENER_ERROR: Final = 6
_FIRST_VERSION_BY_ID: Final = 12

#: The name and id of a requested topic. The name is None for a lookup by id.
TopicNameOrId = tuple[str | None, Uuid]
CacheKey = tuple[int, str, bool, bool, bool, tuple[TopicNameOrId, ...] | None, tuple[int, ...]]


class MetadataApi:
    """Handles Metadata. `creator` is None when auto.create.topics.enable is false."""

    def __init__(
        self,
        *,
        broker_id: int,
        images: Images,
        creator: TopicCreator | None,
        quota: MutationQuota,
        default_partitions: int,
        failover: FailoverTracker | None = None,
    ) -> None:
        self._quota = quota
        self._default_partitions = default_partitions
        self._broker_id = broker_id
        self._images = images
        self._creator = creator
        self._failover = failover
        self._cached_image: MetadataImage | None = None
        self._cache: dict[CacheKey, Encoded] = {}
        self._cached_bytes = 0
        #: The responses that are being built from `_cached_image`, each for all clients that wait for it.
        self._building: WeakValueDictionary[CacheKey, SharedSteps[Encoded]] = WeakValueDictionary()

    @serves(METADATA, "0-13")
    def metadata(self, request: MetadataRequest, context: RequestContext) -> HandlerResult[MetadataResponse]:
        return respond_in_turns(self._respond(request, context))

    def _respond(self, request: MetadataRequest, context: RequestContext) -> Steps[HandlerResult[MetadataResponse]]:
        # The guard has checked the creation of the topics that are missing in this image.
        existing = self._images.image.topic_ids
        references = yield from _references(request, context.api_version)
        if self._creator is not None and request.allow_auto_topic_creation and references:
            missing = yield from collect(
                name if name and name not in existing and name not in INTERNAL_TOPICS and is_legal_name(name) else None
                for name, _ in references
            )
            missing, _ = self._quota.split(context, missing, lambda _: self._default_partitions, strict=True)
            if missing:
                return self._create_and_respond(self._creator, missing, request, references, context)
        failover = self._failover
        if failover is None:
            return (yield from self._cached_response(request, references, context))
        cached = None
        if not failover.is_failover_pending:
            cached = yield from self._cached_response(request, references, context)
        # A broker may also have died while a large response was built.
        if cached is None or failover.is_failover_pending:
            return self._respond_after_election(failover, request, references, context)
        if context.close_callbacks is not None:
            context.close_callbacks[failover] = partial(failover.forget, context.client_address)
        may_have_switched = failover.may_have_switched(context.client_address)
        if failover.should_wait(context.client_address, cached.body):
            return self._respond_during_failover(failover, DETECTION_MS, request, references, context)
        if may_have_switched:
            return self._respond_during_failover(failover, NEW_CLIENT_DETECTION_MS, request, references, context)
        return cached

    async def _respond_during_failover(
        self,
        failover: FailoverTracker,
        wait_ms: int,
        request: MetadataRequest,
        references: tuple[TopicNameOrId, ...] | None,
        context: RequestContext,
    ) -> MetadataResponse | Encoded:
        """Respond to a client whose leader may have just died."""
        await failover.wait_for_failure(wait_ms)
        if failover.is_failover_pending:
            return await self._respond_after_election(failover, request, references, context)
        return await finish(self._cached_response(request, references, context))

    async def _respond_after_election(
        self,
        failover: FailoverTracker,
        request: MetadataRequest,
        references: tuple[TopicNameOrId, ...] | None,
        context: RequestContext,
    ) -> MetadataResponse:
        while failover.is_failover_pending:
            await failover.wait_for_recheck()
        builder = _ResponseBuilder(self._images.image, context, self._broker_id, self._listed_fenced(context))
        return await finish(builder.response(request, references))

    async def _create_and_respond(
        self,
        creator: TopicCreator,
        missing: Sequence[str],
        request: MetadataRequest,
        references: tuple[TopicNameOrId, ...] | None,
        context: RequestContext,
    ) -> MetadataResponse:
        failures = await creator.create(missing)
        builder = _ResponseBuilder(self._images.image, context, self._broker_id, creation_errors=failures)
        return await finish(builder.response(request, references))

    def _listed_fenced(self, context: RequestContext) -> tuple[int, ...]:
        """Return the fenced brokers to list. Only librdkafka needs them, and other clients send requests to them."""
        if self._failover is None or not is_librdkafka(context):
            return ()
        return self._failover.recently_fenced()

    def _cached_response(
        self, request: MetadataRequest, references: tuple[TopicNameOrId, ...] | None, context: RequestContext
    ) -> Steps[Encoded]:
        image = self._images.image
        if image is not self._cached_image:
            self._cached_image = image
            self._cache.clear()
            self._building.clear()
            self._cached_bytes = 0
        listed = self._listed_fenced(context)
        key = (
            context.api_version,
            context.listener,
            _is_java(context),
            request.include_cluster_authorized_operations,
            request.include_topic_authorized_operations,
            references,
            listed,
        )
        if (cached := self._cache.get(key)) is not None:
            return cached

        def build() -> Steps[Encoded]:
            response = yield from _ResponseBuilder(image, context, self._broker_id, listed).response(
                request, references
            )
            built = yield from encoded_in_steps(response, context.api_version)
            has_room = (
                len(self._cache) < CACHED_RESPONSES_MAX and self._cached_bytes + len(built.body) <= CACHED_BYTES_MAX
            )
            if has_room and image is self._cached_image:
                self._cache[key] = built
                self._cached_bytes += len(built.body)
            return built

        building = self._building.setdefault(key, SharedSteps(build()))
        return (yield from building.result())


def _references(request: MetadataRequest, version: int) -> Steps[tuple[TopicNameOrId, ...] | None]:
    """Return the requested topics without duplicates, or None for all topics."""
    topics = request.topics
    if topics is None or (version < _FIRST_VERSION_WITH_NULL_TOPICS and not topics):
        return None
    return tuple(dict.fromkeys((yield from collect(requested_topic(topic, version) for topic in topics))))


def requested_topic(topic: MetadataRequestTopic, version: int) -> TopicNameOrId:
    """Return the topic that an entry of a request means, for both the guard and the handler.

    An id decides, whatever the name is: Java sends an empty name beside it, and other clients send null. Versions 10
    and 11 have the id field but do not support it. There, a null name is reported as invalid.
    """
    if version >= _FIRST_VERSION_BY_ID and (topic.topic_id != ZERO_UUID or topic.name is None):
        return None, topic.topic_id
    return topic.name or "", ZERO_UUID


def absent_name(context: RequestContext) -> str | None:
    """Return the name in the entry of a topic id that is unknown or denied.

    Differs from Kafka, which sends null to Java too. The network thread of a consumer with a pattern then fails, and
    loses the other responses that it has just read: it never fetches from their brokers again.
    """
    return "" if _is_java(context) else None


def _is_java(context: RequestContext) -> bool:
    return context.software is not None and context.software.name == _JAVA_CLIENT


class _ResponseBuilder:
    """Builds the response to one client from one image."""

    def __init__(
        self,
        image: MetadataImage,
        context: RequestContext,
        broker_id: int,
        listed: Collection[int] = (),
        creation_errors: Mapping[str, ErrorCode] | None = None,
    ) -> None:
        """`listed` holds fenced brokers that are included in the response anyway."""
        self._image = image
        self._version = context.api_version
        self._listener = context.listener
        self._broker_id = broker_id
        self._listed = listed
        self._absent_name = absent_name(context)
        self._creation_errors = creation_errors or {}
        self._live = live_brokers(image, context.listener)
        self._reachable = frozenset(address.node_id for address in self._live)

    def response(self, request: MetadataRequest, references: Iterable[TopicNameOrId] | None) -> Steps[MetadataResponse]:
        image, live = self._image, self._live
        recently_fenced = [broker for broker in fenced_brokers(image, self._listener) if broker.node_id in self._listed]
        if references is None:
            references = ((name, ZERO_UUID) for name in sorted(image.topic_ids))
        topics, budget = [], Budget()
        for name, topic_id in references:
            topic = yield from self._topic(name, topic_id)
            if request.include_topic_authorized_operations:
                topic.topic_authorized_operations = TOPIC_OPERATIONS
            topics.append(topic)
            if budget.spend(1 + len(topic.partitions)):
                yield
        return MetadataResponse(
            brokers=[
                MetadataResponseBroker(node_id=b.node_id, host=b.host, port=b.port, rack=b.rack)
                for b in sorted((*live, *recently_fenced))
            ],
            cluster_id=image.cluster_id,
            controller_id=controller_id(live, self._broker_id),
            topics=topics,
            cluster_authorized_operations=(
                CLUSTER_OPERATIONS if request.include_cluster_authorized_operations else OPERATIONS_NOT_REQUESTED
            ),
        )

    def _topic(self, name: str | None, topic_id: Uuid) -> Steps[MetadataResponseTopic]:
        topic = self._image.topics.get(topic_id) if name is None else self._image.topic(name)
        if topic is not None:
            partitions = yield from collect(starmap(self._partition, enumerate(topic.partitions)))
            return MetadataResponseTopic(
                name=topic.name,
                topic_id=topic.topic_id,
                is_internal=topic.name in INTERNAL_TOPICS,
                partitions=partitions,
            )
        if name is None:
            return MetadataResponseTopic(
                error_code=ErrorCode.UNKNOWN_TOPIC_ID, name=self._absent_name, topic_id=topic_id
            )
        code = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION if is_legal_name(name) else ErrorCode.INVALID_TOPIC_EXCEPTION
        code = self._creation_errors.get(name, code)
        return MetadataResponseTopic(error_code=code, name=name, is_internal=name in INTERNAL_TOPICS)

    def _partition(self, number: int, partition: PartitionImage) -> MetadataResponsePartition:
        reachable = self._reachable
        leader_known = partition.leader in reachable
        code = ErrorCode.NONE if leader_known else leader_error(self._image, partition, self._listener)
        replicas: Sequence[int] = partition.replicas
        isr: Sequence[int] = partition.isr
        offline = [] if reachable.issuperset(replicas) else [each for each in replicas if each not in reachable]
        if code is ErrorCode.LISTENER_NOT_FOUND and self._version < _FIRST_VERSION_WITH_LISTENER_ERROR:
            # Older clients do not know LISTENER_NOT_FOUND.
            code = ErrorCode.LEADER_NOT_AVAILABLE
        if self._version < _FIRST_VERSION_WITH_NULL_TOPICS:
            # The oldest clients assume that every listed replica is reachable.
            replicas = [replica for replica in replicas if replica not in offline]
            isr = [replica for replica in isr if replica not in offline]
            if leader_known and (len(replicas) < len(partition.replicas) or len(isr) < len(partition.isr)):
                code = ErrorCode.REPLICA_NOT_AVAILABLE
        return MetadataResponsePartition(
            error_code=code,
            partition_index=number,
            leader_id=partition.leader if leader_known else NO_LEADER,
            leader_epoch=partition.leader_epoch,
            replica_nodes=replicas,
            isr_nodes=isr,
            offline_replicas=offline,
        )
