"""Creates the coordinators' internal topics on first use, and keeps them fully replicated.

Concurrent requests share one controller command. If a topic was created with fewer brokers than its configured
replication factor, replicas are added when more brokers join. Replicas are never removed.
"""

import logging
from collections import Counter
from dataclasses import replace
from typing import Final

from broker.metadata.commands import Controller
from cluster.config.properties import BrokerProperties
from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.commands import (
    AlterPartitionReassignments,
    ConfigValue,
    CreateTopics,
    NewTopic,
    PartitionReassignment,
)
from cluster.metadata.image import MetadataImage, PartitionImage
from cluster.metadata.topic_names import SHARE_GROUP_STATE, TRANSACTION_STATE
from cluster.seams import Clock, Spawner
from cluster.tasks.single_flight import SingleFlight

log = logging.getLogger(__name__)

#: How long a request may wait for the topic.
CREATE_TIMEOUT_MS: Final = 1000
#: How long after this broker's start the creation waits for brokers that are still starting.
STARTUP_WAIT_MS: Final = 10_000
#: How often to check whether a topic lacks replicas.
REPLICATION_CHECK_MS: Final = 5000
#: The timeout of the reassignment command, and the number of partitions in it.
REASSIGNMENT_TIMEOUT_MS: Final = 5000
REASSIGNMENTS_MAX: Final = 1000


def offsets_topic(name: str, properties: BrokerProperties) -> NewTopic:
    """Return the offsets topic as configured."""
    return NewTopic(
        name=name,
        partitions=properties.integer("offsets.topic.num.partitions"),
        replication_factor=properties.integer("offsets.topic.replication.factor"),
        configs=(
            ConfigValue(key="cleanup.policy", value="compact"),
            ConfigValue(key="compression.type", value="producer"),
            ConfigValue(key="segment.bytes", value=str(properties.integer("offsets.topic.segment.bytes"))),
        ),
    )


def transactions_topic(properties: BrokerProperties) -> NewTopic:
    """Return the transaction topic as configured. Unclean leader election is off, as it could lose a decision."""
    return NewTopic(
        name=TRANSACTION_STATE,
        partitions=properties.integer("transaction.state.log.num.partitions"),
        replication_factor=properties.integer("transaction.state.log.replication.factor"),
        configs=(
            ConfigValue(key="cleanup.policy", value="compact"),
            ConfigValue(key="compression.type", value="uncompressed"),
            ConfigValue(key="min.insync.replicas", value=str(properties.integer("transaction.state.log.min.isr"))),
            ConfigValue(key="segment.bytes", value=str(properties.integer("transaction.state.log.segment.bytes"))),
            ConfigValue(key="unclean.leader.election.enable", value="false"),
        ),
    )


def share_state_topic(properties: BrokerProperties) -> NewTopic:
    """Return the topic of the share coordinator as configured."""

    def setting(name: str) -> int:
        return properties.integer(f"share.coordinator.state.topic.{name}")

    return NewTopic(
        name=SHARE_GROUP_STATE,
        partitions=setting("num.partitions"),
        replication_factor=setting("replication.factor"),
        configs=(
            ConfigValue(key="cleanup.policy", value="compact"),
            ConfigValue(key="compression.type", value="producer"),
            ConfigValue(key="min.insync.replicas", value=str(setting("min.isr"))),
            ConfigValue(key="segment.bytes", value=str(setting("segment.bytes"))),
        ),
    )


class InternalTopic:
    """An internal topic that is created on demand. `nodes_expected` is the expected number of brokers."""

    def __init__(
        self,
        *,
        spec: NewTopic,
        broker_id: int,
        controller: Controller,
        clock: Clock,
        spawner: Spawner,
        nodes_expected: int,
    ) -> None:
        self._spec = spec
        self._broker_id = broker_id
        self._controller = controller
        self._clock = clock
        self._nodes_expected = nodes_expected
        self._startup_deadline_ms = clock.now_ms() + STARTUP_WAIT_MS
        self._creation = SingleFlight(
            spawner=spawner, name=f"creation of {spec.name}", work=self._create, fallback=None
        )

    async def create(self) -> None:
        """Return when the creation has succeeded or failed. The caller checks the image for the result."""
        if self._spec.name in self._controller.image.topic_ids:
            return
        await self._creation.result()

    async def _create(self) -> None:
        replicas = self._replication_factor()
        if replicas is None:
            return
        topic = replace(self._spec, replication_factor=replicas)
        try:
            created = await self._controller.submit(CreateTopics(topics=(topic,)), CREATE_TIMEOUT_MS, wait_applied=True)
        except KafkaError as error:
            log.warning("cannot create %s yet: %s", topic.name, error)
            return
        for result in created.topics:
            if result.error_code not in (ErrorCode.NONE, ErrorCode.TOPIC_ALREADY_EXISTS):
                log.warning("cannot create %s: %s", topic.name, result.error_message)

    def _replication_factor(self) -> int | None:
        """Return the replication factor, capped at the active brokers, or None while more brokers are expected."""
        configured = self._spec.replication_factor
        # Differs from Kafka, which does not create the topic until there are enough brokers.
        live = sum(broker.active for broker in self._controller.image.brokers.values())
        if live < min(configured, self._nodes_expected) and self._clock.now_ms() < self._startup_deadline_ms:
            return None
        return max(min(configured, live), 1)

    async def keep_replicated(self) -> None:
        """Add missing replicas whenever there are brokers for them. Never returns."""
        while True:
            await self._clock.sleep_ms(REPLICATION_CHECK_MS)
            await self.replicate()

    async def replicate(self) -> None:
        """Check the topic once. Only the leader of its first partition acts."""
        image, name = self._controller.image, self._spec.name
        topic = image.topic(name)
        if topic is None or topic.partitions[0].leader != self._broker_id:
            return
        reassignments = missing_replicas(image, name, self._spec.replication_factor)[:REASSIGNMENTS_MAX]
        if not reassignments:
            return
        log.info(
            "adding replicas to %d partitions of %s: they have fewer than the configured %d, and more brokers joined",
            len(reassignments), name, self._spec.replication_factor,
        )  # fmt: skip
        try:
            command = AlterPartitionReassignments(partitions=reassignments)
            result = await self._controller.submit(command, REASSIGNMENT_TIMEOUT_MS, wait_applied=True)
        except KafkaError as error:
            log.warning("cannot add replicas to %s yet: %s", name, error)
            return
        failed = [item for item in result.partitions if item.error_code != ErrorCode.NONE]
        if failed:
            log.warning(
                "cannot add replicas to %d partitions of %s yet: %s", len(failed), name, failed[0].error_message
            )


def missing_replicas(image: MetadataImage, name: str, replica_count: int) -> tuple[PartitionReassignment, ...]:
    """Return the reassignments that bring a topic's partitions up to `replica_count` replicas, as far as brokers allow.

    Existing replicas stay. New ones prefer other machines, other racks, and then the brokers with the fewest replicas
    of the topic. Partitions that are being reassigned are skipped.
    """
    topic = image.topic(name)
    if topic is None:
        return ()
    active = sorted(broker_id for broker_id, broker in image.brokers.items() if broker.active)
    load = Counter(replica for partition in topic.partitions for replica in partition.replicas)
    reassignments = []
    for number, partition in enumerate(topic.partitions):
        if partition.adding_replicas or partition.removing_replicas:
            continue
        replicas = _with_added_replicas(image, partition, replica_count, active, load)
        if len(replicas) > len(partition.replicas):
            reassignments.append(PartitionReassignment(topic=name, partition=number, replicas=replicas))
    return tuple(reassignments)


def _with_added_replicas(
    image: MetadataImage, partition: PartitionImage, replica_count: int, active: list[int], load: Counter[int]
) -> tuple[int, ...]:
    replicas = partition.replicas
    while len(replicas) < replica_count:
        racks = {image.brokers[replica].rack for replica in replicas if replica in image.brokers}
        free = [broker_id for broker_id in active if broker_id not in replicas]
        if not free:
            break
        machines = {image.brokers[replica].machine for replica in replicas if replica in image.brokers}
        free = [broker_id for broker_id in free if image.brokers[broker_id].machine not in machines] or free
        best = min(free, key=lambda broker_id: (image.brokers[broker_id].rack in racks, load[broker_id], broker_id))
        load[best] += 1
        replicas = (*replicas, best)
    return replicas
