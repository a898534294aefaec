"""The share coordinator's state of one share partition."""

import pytest

from broker.coordinator.effects import Now
from broker.coordinator.share_state.shard import SharePartitionKey, ShareStateContext, ShareStateShard
from cluster.errors import ErrorCode, KafkaError
from cluster.wire.messages.share_state import (
    DeliveryState,
    InitializeStatePartition,
    ReadStatePartition,
    StateBatch,
    WriteStatePartition,
)
from tests.unit.broker.api import rig

KEY = SharePartitionKey("workers", rig.topic_id("jobs"), 0)
NOW = Now(0, 1000)


def initialized():
    shard = ShareStateShard(ShareStateContext(rig.cluster_image({"jobs": [rig.partition_image(replicas=(1,))]})))
    shard.initialize(NOW, KEY, InitializeStatePartition(state_epoch=1, start_offset=0), None)
    return shard


def response(effects):
    ((_, result),) = effects.replies
    return result


def test_a_record_counts_as_given_up_only_once_it_has_left_the_lag():
    shard = initialized()
    for state, complete in ((DeliveryState.ARCHIVING, 0), (DeliveryState.ARCHIVED, 2)):
        batches = [StateBatch(first_offset=1, last_offset=2, delivery_state=state, delivery_count=1)]
        write = WriteStatePartition(
            state_epoch=1, delivery_complete_count=complete, state_batches=batches, given_up_count=2
        )
        shard.write(NOW, KEY, write, None)
        summary = response(shard.summarize(0, KEY, None))
        assert (summary.delivery_complete_count, summary.given_up_count) == (complete, complete)


def test_records_count_as_delayed_until_their_time_or_a_later_state():
    shard = initialized()
    for batch in (
        StateBatch(first_offset=0, last_offset=2, delivery_count=1, retry_timestamp=500),
        StateBatch(first_offset=3, last_offset=3, delivery_count=1, retry_timestamp=900),
        StateBatch(first_offset=1, last_offset=1, delivery_count=2, delivery_state=DeliveryState.ACKNOWLEDGED),
    ):
        shard.write(NOW, KEY, WriteStatePartition(state_epoch=1, state_batches=[batch]), None)
    assert [response(shard.summarize(wall_ms, KEY, None)).delayed_count for wall_ms in (499, 500, 900)] == [3, 1, 0]


def test_a_leader_of_a_deleted_group_cannot_write_to_its_successor_with_the_same_epoch():
    shard = initialized()
    loaded = response(shard.read(NOW, KEY, ReadStatePartition(), None))
    write = WriteStatePartition(state_epoch=1, start_offset=9, create_timestamp=loaded.create_timestamp)
    shard.write(NOW, KEY, write, None)
    shard.delete(KEY, None)
    shard.initialize(Now(1, 1001), KEY, InitializeStatePartition(state_epoch=1, start_offset=0), None)
    with pytest.raises(KafkaError) as raised:
        shard.write(NOW, KEY, write, None)
    assert raised.value.code is ErrorCode.FENCED_STATE_EPOCH
