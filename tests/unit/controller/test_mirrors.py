"""The states of a mirrored topic, and the releases that may hold one."""

import pytest

from cluster.errors import ErrorCode
from cluster.metadata.commands import (
    AllocateProducerIds,
    ConfigReplacement,
    ConfigValue,
    CreateTopics,
    NewTopic,
    ReplaceConfigs,
    ReserveProducerIds,
)
from cluster.metadata.mirroring import MIRROR_SOURCE, MIRROR_SWITCH
from cluster.metadata.records import ResourceType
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


def test_a_copy_becomes_writable_only_by_a_switch_and_never_read_only_again():
    world = started()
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
