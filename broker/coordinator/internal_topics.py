"""The topics in which coordinators keep what they know: made when somebody first needs them, and kept replicated.

Owns the creation that is under way, so that many clients that ask cost one command; and the replicas that a topic lacks
because fewer brokers than configured were there when it was made. Never takes replicas away.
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
from cluster.seams import Clock, Spawner
from cluster.single_flight import SharedWork
from cluster.topic_names import TRANSACTION_STATE

log = logging.getLogger(__name__)

#: How long a client's question may wait for the topic.
CREATE_TIMEOUT_MS: Final = 1000
#: How long after the start of this broker the topic waits for brokers that are still on their way up: the number of its
#: replicas stays what it was at first.
GATHERING_MS: Final = 10_000
#: How often a topic is looked at for replicas that it lacks.
REPLICATION_CHECK_MS: Final = 5000
#: How long the controller may take to begin moving partitions, and how many are moved at a time.
MOVE_TIMEOUT_MS: Final = 5000
MOVED_MAX: Final = 1000


def offsets_topic(name: str, properties: BrokerProperties) -> NewTopic:
    """The topic of groups as configured."""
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
    """The topic of transactions as configured. No broker that missed a decision may ever lead it."""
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


class InternalTopic:
    """`wanted`, made on demand. `nodes_expected` is how many brokers the cluster is known to have."""

    def __init__(
        self,
        *,
        wanted: NewTopic,
        broker_id: int,
        controller: Controller,
        clock: Clock,
        spawner: Spawner,
        nodes_expected: int,
    ) -> None:
        self._wanted = wanted
        self._broker_id = broker_id
        self._controller = controller
        self._clock = clock
        self._nodes_expected = nodes_expected
        self._gathering_until_ms = clock.now_ms() + GATHERING_MS
        self._creation = SharedWork(
            spawner=spawner, name=f"creation of {wanted.name}", work=self._create, otherwise=None
        )

    async def create(self) -> None:
        """Return when the topic was made, or could not be. Whoever asked looks into the image."""
        if self._wanted.name in self._controller.image.topic_ids:
            return
        await self._creation.result()

    async def _create(self) -> None:
        replicas = self._replicas()
        if replicas is None:
            return
        topic = replace(self._wanted, replication_factor=replicas)
        try:
            created = await self._controller.submit(CreateTopics(topics=(topic,)), CREATE_TIMEOUT_MS, wait_applied=True)
        except KafkaError as error:
            log.warning("%s is not made yet: %s", topic.name, error)
            return
        for result in created.topics:
            if result.error_code not in (ErrorCode.NONE, ErrorCode.TOPIC_ALREADY_EXISTS):
                log.warning("%s cannot be made: %s", topic.name, result.error_message)

    def _replicas(self) -> int | None:
        """As many as configured, or as there are brokers; None while more of them are expected."""
        wanted = self._wanted.replication_factor
        # Differs from Kafka, which makes none until there are as many brokers as configured.
        live = sum(broker.active for broker in self._controller.image.brokers.values())
        if live < min(wanted, self._nodes_expected) and self._clock.now_ms() < self._gathering_until_ms:
            return None
        return max(min(wanted, live), 1)

    async def keep_replicated(self) -> None:
        """Give the topic the replicas that it lacks, as soon as there are brokers for them. Never returns."""
        while True:
            await self._clock.sleep_ms(REPLICATION_CHECK_MS)
            await self.replicate()

    async def replicate(self) -> None:
        """One look at it. Of all brokers the leader of the first partition does something."""
        image, name = self._controller.image, self._wanted.name
        topic = image.topic(name)
        if topic is None or topic.partitions[0].leader != self._broker_id:
            return
        moves = missing_replicas(image, name, self._wanted.replication_factor)[:MOVED_MAX]
        if not moves:
            return
        log.info(
            "%d partitions of %s get more replicas: they have fewer than the %d configured, and there are brokers now",
            len(moves), name, self._wanted.replication_factor,
        )  # fmt: skip
        try:
            command = AlterPartitionReassignments(partitions=moves)
            moved = await self._controller.submit(command, MOVE_TIMEOUT_MS, wait_applied=True)
        except KafkaError as error:
            log.warning("%s gets no more replicas yet: %s", name, error)
            return
        refused = [item for item in moved.partitions if item.error_code != ErrorCode.NONE]
        if refused:
            log.warning(
                "%d partitions of %s get no more replicas yet: %s", len(refused), name, refused[0].error_message
            )


def missing_replicas(image: MetadataImage, name: str, wanted: int) -> tuple[PartitionReassignment, ...]:
    """Where the partitions of a topic with fewer than `wanted` replicas get more, as far as there are active brokers.

    What they have stays. New ones go to other racks first, then to where the topic has the fewest replicas. Partitions
    that move already are left alone.
    """
    topic = image.topic(name)
    if topic is None:
        return ()
    active = sorted(broker_id for broker_id, broker in image.brokers.items() if broker.active)
    load = Counter(replica for partition in topic.partitions for replica in partition.replicas)
    moves = []
    for number, partition in enumerate(topic.partitions):
        if partition.adding_replicas or partition.removing_replicas:
            continue
        replicas = _with_more(image, partition, wanted, active, load)
        if len(replicas) > len(partition.replicas):
            moves.append(PartitionReassignment(topic=name, partition=number, replicas=replicas))
    return tuple(moves)


def _with_more(
    image: MetadataImage, partition: PartitionImage, wanted: int, active: list[int], load: Counter[int]
) -> tuple[int, ...]:
    replicas = partition.replicas
    while len(replicas) < wanted:
        racks = {image.brokers[replica].rack for replica in replicas if replica in image.brokers}
        free = [broker_id for broker_id in active if broker_id not in replicas]
        if not free:
            break
        best = min(free, key=lambda broker_id: (image.brokers[broker_id].rack in racks, load[broker_id], broker_id))
        load[best] += 1
        replicas = (*replicas, best)
    return replicas
