"""The share coordinator's state of one share partition."""

import pytest

from broker.coordinator.effects import Now
from broker.coordinator.share_state.shard import SharePartitionKey, ShareStateContext, ShareStateShard
from cluster.errors import ErrorCode, KafkaError
from cluster.wire.codec import peek_version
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


def with_waiting_jobs(job_count):
    """Return a shard in which every second job waits for a retry, and its log, after each job has failed once more."""
    shard, states = initialized(), (DeliveryState.AVAILABLE, DeliveryState.ACKNOWLEDGED)

    def write(offsets, count):
        batches = [
            StateBatch(first_offset=at, last_offset=at, delivery_state=states[at % 2], delivery_count=count)
            for at in offsets
        ]
        return shard.write(NOW, KEY, WriteStatePartition(state_epoch=1, state_batches=batches), None).records

    log = write(range(2 * job_count), 1)
    for offset in range(0, 2 * job_count, 2):
        log += write([offset], 2)
    return shard, log


def loaded(log, *, compacts=False):
    shard = ShareStateShard(initialized()._context)
    last = {key: index for index, (key, _) in enumerate(log)}
    for index, (key, value) in enumerate(log):
        if not compacts or last[key] == index:
            shard.replay(key, value)
    return shard


def counts(shard):
    batches = response(shard.read(NOW, KEY, ReadStatePartition(), None)).state_batches
    return [each.delivery_count for each in batches[::2]]


@pytest.mark.parametrize("job_count", [100, 1000])
def test_the_stored_bytes_for_each_failure_do_not_grow_with_the_waiting_jobs(job_count):
    _, log = with_waiting_jobs(job_count)
    assert sum(len(key) + len(value) for key, value in log[1:]) / job_count < 350


@pytest.mark.parametrize("compacts", [False, True])
def test_the_changes_are_loaded_with_their_snapshot_and_deleted_with_it(compacts):
    _, log = with_waiting_jobs(100)
    assert counts(shard := loaded(log, compacts=compacts)) == [2] * 100
    assert set(dict(log + shard.delete(KEY, None).records).values()) == {None}


def test_a_broker_that_reads_only_snapshots_gets_an_earlier_state_and_five_seconds_later_all_of_it():
    def snapshots():
        return [record for record in log if peek_version(record.key) == 0]

    shard, log = with_waiting_jobs(100)
    earlier = counts(loaded(snapshots()))
    assert (len(earlier), set(earlier), shard.next_deadline_ms) == (100, {1, 2}, 5000)
    (effects,) = shard.on_time(Now(5000, 6000))
    log += effects.records
    assert (counts(loaded(snapshots())), shard.next_deadline_ms) == ([2] * 100, None)
