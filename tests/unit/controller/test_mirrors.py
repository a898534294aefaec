"""The states of a mirrored topic, and the releases that may hold one."""

import pytest

from cluster.errors import ErrorCode
from cluster.metadata.commands import (
    AllocateProducerIds,
    ConfigChange,
    ConfigChanges,
    ConfigOperation,
    ConfigReplacement,
    ConfigValue,
    CreatePartitions,
    CreateTopics,
    IncrementalAlterConfigs,
    NewPartitions,
    NewTopic,
    ReplaceConfigs,
    ReserveProducerIds,
)
from cluster.metadata.mirroring import MIRROR_PARTITIONS, MIRROR_SOURCE, MIRROR_SWITCH
from cluster.metadata.records import ResourceType
from cluster.metadata.snapshot import image_of, snapshot_of
from tests.unit.controller.world import World, registration

COPY = {MIRROR_SOURCE: "cluster/topic@host:9092"}
SWITCHED = {**COPY, MIRROR_SWITCH: "1000:5,6"}


def values(config):
    return tuple(ConfigValue(key=key, value=value) for key, value in config.items())


def create(world, config):
    topic = NewTopic(name="t", partitions=2, replication_factor=1, configs=values(config))
    return world.do(CreateTopics(topics=(topic,))).topics[0].error_code


def replace_config(world, config):
    resource = ConfigReplacement(resource_type=ResourceType.TOPIC, resource_name="t", configs=values(config))
    return world.do(ReplaceConfigs(resources=(resource,))).resources[0].error_code


def started(**stamp):
    world = World(**stamp)
    world.start(1)
    return world


@pytest.mark.parametrize("stamp", [{"rules": 6}, {"level": 8}])
def test_a_mirror_is_refused_while_a_node_runs_an_earlier_release(stamp):
    assert create(started(**stamp), COPY) == ErrorCode.INVALID_CONFIG


def test_a_broker_of_an_earlier_release_cannot_join_a_cluster_with_mirrors():
    world = started()
    assert create(world, COPY) == ErrorCode.NONE
    assert "mirrored topics" in world.run(registration(2, level=8)).message


@pytest.mark.parametrize("state", [COPY, SWITCHED])
def test_no_change_of_configs_touches_the_state(state):
    world = started()
    create(world, COPY)
    replace_config(world, state)
    assert replace_config(world, {"retention.ms": "5"}) == ErrorCode.NONE
    assert replace_config(world, {MIRROR_SOURCE: "other/topic@host:1"}) == ErrorCode.INVALID_CONFIG
    deletions = tuple(ConfigChange(key=key, operation=ConfigOperation.DELETE, value=None) for key in state)
    resource = ConfigChanges(resource_type=ResourceType.TOPIC, resource_name="t", changes=deletions)
    world.do(IncrementalAlterConfigs(resources=(resource,)))
    assert (world.image.topic_config("t"), world.image.mirror_state("t")) == ({"retention.ms": "5"}, state)


def test_a_snapshot_carries_the_state_as_the_configs_of_earlier_releases():
    world = started(rules=7)
    create(world, COPY)
    replace_config(world, SWITCHED)
    snapshot = snapshot_of(world.image)
    assert {each.key: each.value for each in snapshot.configs if each.resource_name == "t"} == SWITCHED
    assert (image_of(snapshot).topic_config("t"), image_of(snapshot).mirror_state("t")) == ({}, SWITCHED)


def test_a_copy_gets_more_partitions_only_with_its_source_or_after_the_switch():
    def extend(count):
        return world.do(CreatePartitions(topics=(NewPartitions(name="t", count=count),))).topics[0].error_code

    world = started()
    create(world, {**COPY, MIRROR_PARTITIONS: "2"})
    assert extend(3) == ErrorCode.POLICY_VIOLATION
    replace_config(world, {MIRROR_PARTITIONS: "3"})
    assert extend(3) == ErrorCode.NONE
    replace_config(world, {MIRROR_SWITCH: "1000:5,6,7"})
    assert extend(4) == ErrorCode.NONE


@pytest.mark.parametrize("stamp", [{"rules": 7}, {"level": 9}])
def test_commands_under_the_rules_of_0_5_are_decided_as_that_release_does(stamp):
    world = started(**stamp)
    assert create(world, {**COPY, MIRROR_PARTITIONS: "2"}) == ErrorCode.INVALID_CONFIG
    assert create(world, SWITCHED) == ErrorCode.INVALID_CONFIG
    create(world, COPY)
    for refused in ({}, {MIRROR_SOURCE: "other/topic@host:1"}, {**COPY, MIRROR_SWITCH: "1:5"}):
        assert replace_config(world, refused) == ErrorCode.INVALID_CONFIG
    assert replace_config(world, SWITCHED) == ErrorCode.NONE
    assert replace_config(world, COPY) == ErrorCode.INVALID_CONFIG
    assert replace_config(world, {}) == ErrorCode.NONE
    assert replace_config(world, COPY) == ErrorCode.INVALID_CONFIG


def test_a_switch_raises_the_next_producer_id_of_a_cluster_in_use_but_never_lowers_it():
    world = started()
    world.do(AllocateProducerIds(broker_id=1, broker_epoch=world.epoch(1)))
    create(world, COPY)
    for wanted in (5000, 2000):
        world.do(ReserveProducerIds(next_producer_id=wanted))
        assert world.image.next_producer_id == 5000
