"""Which changes of a remote log the controllers commit, and the releases that may hold one."""

from dataclasses import replace

import pytest

from cluster.errors import ErrorCode
from cluster.metadata.commands import AlterRemoteLogs, RemoteLogAlteration
from cluster.metadata.remote_log import EpochStart, Uploaded
from cluster.metadata.snapshot import image_of, snapshot_of
from tests.unit.controller.world import World, registration


def alteration(world, sequence, end_offset, **changes):
    item = RemoteLogAlteration(
        topic_id=world.image.topic("t").topic_id,
        partition=0,
        leader_epoch=world.partition("t").leader_epoch,
        start_offset=0,
        uploaded=Uploaded(manifest=f"m{sequence}", end_offset=end_offset),
        sequence=sequence,
    )
    return replace(item, **changes)


def commit(world, item, broker_id=None):
    broker_id = broker_id or world.partition("t").leader
    command = AlterRemoteLogs(broker_id=broker_id, broker_epoch=world.epoch(broker_id), partitions=(item,))
    return world.do(command).items[0].error_code


@pytest.fixture
def world():
    world = World()
    world.start(1, 2)
    world.create("t", (1, 2), **{"remote.storage.enable": "true"})
    assert commit(world, alteration(world, 1, 10)) == ErrorCode.NONE
    return world


@pytest.mark.parametrize(
    ("sequence", "end_offset", "code"),
    [
        (1, 20, ErrorCode.INVALID_UPDATE_VERSION),
        (3, 20, ErrorCode.INVALID_UPDATE_VERSION),
        (2, 9, ErrorCode.INVALID_REQUEST),
    ],
)
def test_only_the_next_manifest_is_committed_and_it_never_ends_earlier(world, sequence, end_offset, code):
    before = world.partition("t").remote
    assert commit(world, alteration(world, sequence, end_offset)) == code
    assert world.partition("t").remote == before


def test_neither_a_follower_nor_a_leader_of_an_earlier_epoch_commits(world):
    late = alteration(world, 2, 20)
    assert commit(world, late, broker_id=2) == ErrorCode.NOT_LEADER_OR_FOLLOWER
    world.fence(1)
    assert commit(world, late, broker_id=2) == ErrorCode.NOT_LEADER_OR_FOLLOWER
    assert commit(world, alteration(world, 2, 20)) == ErrorCode.NONE


def test_the_log_start_offset_only_rises(world):
    for start_offset, expected in ((4, 4), (2, 4), (15, 15)):
        assert commit(world, alteration(world, 0, 0, uploaded=None, start_offset=start_offset)) == ErrorCode.NONE
        assert world.partition("t").remote.start_offset == expected
    assert world.partition("t").remote.is_empty


def test_a_restored_partition_goes_on_above_the_epochs_of_its_records(world):
    uploaded = Uploaded(manifest="old", end_offset=50, epochs=(EpochStart(7, 0),))
    assert commit(world, alteration(world, 2, 50, uploaded=uploaded, is_restored=True)) == ErrorCode.NONE
    assert world.partition("t").leader_epoch == 8
    assert image_of(snapshot_of(world.image)) == world.image


def test_a_broker_of_an_earlier_release_cannot_join_a_cluster_with_tiered_topics(world):
    assert "tiered topics" in world.run(registration(3, level=9)).message
