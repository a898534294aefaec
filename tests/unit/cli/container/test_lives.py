"""Generated lives of compose files, on the entry point's settings and the controller's state machine.

Disks are only ids here. `deploy/lives.py` runs the same lives in real containers, and also covers lost metadata.
"""

import os
from dataclasses import replace
from itertools import count

import pytest

from broker.maintenance.setup_notices import SetupNotices
from broker.metadata.setup import setup_of
from broker.metadata.topic_defaults import TopicDefaults
from cli.container.inputs import is_within
from cluster.metadata.commands import ElectionType, ElectLeaders
from cluster.metadata.log_ends import BrokerLogs, LogReport
from cluster.metadata.records import NO_LEADER
from cluster.metadata.releases import CURRENT, V0_9
from tests.containers.lives import SHAPES, lives
from tests.unit.cli.container.derived_settings import derive
from tests.unit.controller.commands import MIN_ISR, alter, log_end
from tests.unit.controller.world import World, registration

SEEDS = range(20 if os.environ.get("BLUMFELD_TEST_LEVEL") == "all" else 2)


class Cluster:
    def __init__(self, life):
        self.life, self.services = life, SHAPES[life.shape]
        self.brokers = dict(enumerate((name for name in self.services if self.services[name].is_broker), 1))
        self.is_edited, self.disks, self.files, self.new_disks = False, {}, {}, count(1)
        self.world = World(rules=V0_9.rules)
        self.start(self.services, is_new=True)
        self.world.create("old", tuple(self.brokers))
        self.world.create("single", *((each,) for each in self.brokers))

    def take(self, step):
        verb, _, name = step.partition(" ")
        self.world.rules = CURRENT.rules
        self.is_edited ^= verb == "edit"
        names = {"recreate": [name], "edit": self.brokers.values()}.get(verb, self.services)
        for broker in self.brokers:
            if self.brokers[broker] in names:
                self.world.fence(broker)
        self.start(names, is_new=verb not in ("restart", "kill"), is_clean=verb != "kill")

    def start(self, names, is_new, is_clean=False):
        for name in names:
            volumes = [self.services[name].volume] * (name in self.life.volumes)
            config = derive(self.life.variables(name, is_edited=self.is_edited), volumes).config()
            assert all(is_within(config.log_dir, each) for each in volumes)
            self.files[name] = config.properties
            if name not in self.disks or (is_new and not volumes):
                self.disks[name] = next(self.new_disks)
        for broker, name in self.brokers.items():
            if name in names:
                command = registration(broker, self.world.index % 256, directory=self.disks[name])
                if is_clean:
                    command = replace(command, previous_broker_epoch=self.world.epoch(broker))
                self.world.do(replace(command, setup=setup_of(self.files[name], has_controller=False)))
                self.world.unfence(broker)

    def elect(self, *, by_operator):
        reports = tuple(
            LogReport(topic_id=topic.topic_id, partition=number, leader_epoch=each.leader_epoch, end=log_end(-1, 0))
            for topic, number, each in self.world.image.partitions()
        )
        logs = tuple(
            BrokerLogs(broker_id=it, broker_epoch=self.world.epoch(it), reports=reports) for it in self.brokers
        )
        command = ElectLeaders(election=ElectionType.UNCLEAN, all_partitions=True, logs=logs)
        self.world.do(replace(command, only_where_allowed=not by_operator))

    def log(self):
        notices = (SetupNotices(broker, self.files[name]) for broker, name in self.brokers.items())
        return "\n".join(line for each in notices for line in each.for_log(self.world.image))


@pytest.mark.parametrize("life", [life for seed in SEEDS for life in lives(seed)], ids=str)
def test_every_partition_has_a_leader_and_the_present_file_counts(life):
    cluster = Cluster(life)
    for step in life.steps:
        cluster.take(step)
        cluster.elect(by_operator=False)
        if step == "upgrade" and "cluster give-up" in cluster.log():
            cluster.elect(by_operator=True)
        if step == "upgrade" and f"--unset {MIN_ISR}" in cluster.log():
            alter(cluster.world, MIN_ISR, None)
        image = cluster.world.image
        assert all(each.leader != NO_LEADER for _, _, each in image.partitions()), step
        assert "run: " not in cluster.log()
        asked = TopicDefaults(cluster.files["kafka-1"]).new_topic(image, "new").partitions
        partitions = asked if asked > 0 else int(image.cluster_value("num.partitions") or 1)
        assert (image.cluster_value(MIN_ISR), partitions) == (("1", 1) if cluster.is_edited else ("2", 4)), step
        cluster.world.alter("old", tuple(cluster.brokers))
