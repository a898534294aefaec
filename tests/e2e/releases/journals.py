"""Journals of encoded commands, for comparing what two releases make of them."""

import random

from cluster.config.resource_keys import KEYS_BY_RESOURCE_TYPE
from cluster.ids import TopicPartition
from cluster.metadata.commands import (
    AlterPartitionReassignments,
    AlterPartitions,
    BeginControlledShutdown,
    CommandEnvelope,
    ConfigChange,
    ConfigChanges,
    ConfigOperation,
    CreatePartitions,
    CreateTopics,
    DeleteTopics,
    ElectionType,
    ElectLeaders,
    IncrementalAlterConfigs,
    NewPartitions,
    NewTopic,
    PartitionReassignment,
    TopicReference,
    UnregisterBroker,
)
from cluster.metadata.records import NO_LEADER, ResourceType
from cluster.metadata.serde import codec
from tests.unit.controller.world import World, registration

BROKERS = range(4)


class RecordingWorld(World):
    """Its brokers run this release, so only the stamp holds the rules back."""

    def __init__(self, rules):
        self.journal = []
        super().__init__(rules=rules, min_insync_replicas=2)
        self.start(*BROKERS)
        self.create("a", (0, 1, 2), (1, 2, 3))

    def apply(self, envelope):
        self.journal.append(codec(CommandEnvelope).encode(envelope))
        return super().apply(envelope)


def journal_of_configs(rules):
    """Set every key of this release to valid and invalid values."""
    world = RecordingWorld(rules)
    for kind, keys in KEYS_BY_RESOURCE_TYPE.items():
        name = "" if kind is ResourceType.BROKER else "a"
        for key in keys.values():
            bounds = [bound + step for bound in (key.minimum, key.maximum) if bound is not None for step in (-1, 0, 1)]
            for value in (key.default or "", "text", *key.choices, *map(str, bounds), None):
                operation = ConfigOperation.DELETE if value is None else ConfigOperation.SET
                change = ConfigChange(key=key.name, operation=operation, value=value)
                changes = ConfigChanges(resource_type=kind, resource_name=name, changes=(change,))
                world.run(IncrementalAlterConfigs(resources=(changes,)))
    return world.journal


def random_journal(seed, rules):
    """Brokers come and go, while topics change and their partitions move."""
    rng, world = random.Random(seed), RecordingWorld(rules)
    for life in range(2, 200):
        rng.choice((_change_broker, _change_partition, _change_partition))(world, rng, life)
    return world.journal


def _change_broker(world, rng, life):
    broker_id = rng.choice(BROKERS)
    broker = world.image.brokers.get(broker_id)
    if broker is None or broker.fenced:
        epoch = broker.broker_epoch if broker is not None and rng.random() < 0.5 else -1
        world.run(registration(broker_id, life, previous_epoch=epoch, directory=rng.choice((0, 0, 0, life))))
        world.unfence(broker_id)
    elif rng.random() < 0.3:
        world.run(BeginControlledShutdown(broker_id=broker_id, broker_epoch=broker.broker_epoch))
    else:
        world.fence(broker_id)
        if rng.random() < 0.1:
            world.run(UnregisterBroker(broker_id=broker_id))


def _change_partition(world, rng, _life):
    name, number = rng.choice("aab"), rng.randrange(2)
    topic = world.image.topic(name)
    if topic is None:
        world.run(CreateTopics(topics=(NewTopic(name=name, partitions=2, replication_factor=rng.randint(1, 3)),)))
        return
    partition = topic.partitions[number]
    if partition.leader != NO_LEADER and rng.random() < 0.5:
        running = [broker_id for broker_id, broker in world.image.brokers.items() if not broker.fenced]
        isr = tuple(each for each in partition.replicas if each in running)
        item = world.alteration(name, isr, number)
        leader = partition.leader
        world.run(AlterPartitions(broker_id=leader, broker_epoch=world.epoch(leader), partitions=(item,)))
        return
    target = tuple(rng.sample(BROKERS, rng.randrange(4))) or None
    item = PartitionReassignment(topic=name, partition=number, replicas=target)
    move = AlterPartitionReassignments(partitions=(item,))
    election = ElectLeaders(election=rng.choice(list(ElectionType)), partitions=(TopicPartition(name, number),))
    growth = CreatePartitions(topics=(NewPartitions(name=name, count=3),))
    deletion = DeleteTopics(topics=(TopicReference(name=name),))
    world.run(rng.choices((move, election, growth, deletion), (10, 5, 1, 1))[0])
